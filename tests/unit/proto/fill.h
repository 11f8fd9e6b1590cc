/* fill.h - all message types of the .proto files, and messages with a value in
 * every field. It uses the descriptors, so tests cover a new field at once. */
#ifndef TESTS_UNIT_PROTO_FILL_H
#define TESTS_UNIT_PROTO_FILL_H

#include <protobuf-c/protobuf-c.h>

#include "util/arena.h"

#define FILL_TYPES_MAX 256

struct fill_types {
    const ProtobufCMessageDescriptor *types[FILL_TYPES_MAX];
    size_t n;
};

/* Returns the top-level messages of streams, log, rows and history, and all
 * types within them, each once. */
struct fill_types fill_types_all(void);

/* Returns a message in arena `a` with every field set. All values differ, and
 * some are extreme. Repeated fields have three elements. `variant` selects the
 * field of each oneof, modulo their number. */
ProtobufCMessage *fill_message(const ProtobufCMessageDescriptor *type,
                               uint32_t variant, struct arena *a);

/* Returns the number of variants that cover every field of every oneof in the
 * type. */
uint32_t fill_variants(const ProtobufCMessageDescriptor *type);

/* Returns the depth of nested messages, including the type itself. Asserts that
 * no type contains itself. */
unsigned fill_depth(const ProtobufCMessageDescriptor *type);

#endif
