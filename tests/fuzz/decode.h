/* decode.h - checks the decoding and encoding of arbitrary bytes. */
#ifndef TESTS_FUZZ_DECODE_H
#define TESTS_FUZZ_DECODE_H

#include <protobuf-c/protobuf-c.h>

#include "util/base.h"

/* Decodes the bytes. If they are a message, asserts that:
 *
 * - protobuf-c decodes and encodes it the same way
 * - decoding and encoding the result again doesn't change it
 * - its JSON fits the buffer
 * - decoding with too little memory returns NULL */
void decode_and_use(const ProtobufCMessageDescriptor *type, struct bytes in);

#endif
