/* digest.h - stands for a group whose name must not be kept: the SHA-256 of
 * "NAMESPACE/GROUP". Someone who knows the name can find its records, with
 * `printf NAMESPACE/GROUP | sha256sum`. */
#ifndef SESSION_SHARED_DIGEST_H
#define SESSION_SHARED_DIGEST_H

#include "proto/protocol.h"
#include "util/base.h"

#define DIGEST_BYTES      32
#define DIGEST_TEXT_BYTES (2 * DIGEST_BYTES + 1)
#define DIGEST_INPUT_MAX  (2 * NAME_BYTES_MAX + 1)

/* The SHA-256 of 1 to DIGEST_INPUT_MAX bytes. Tokens are hashed by it, too. */
void digest_bytes(struct bytes in, uint8_t out[DIGEST_BYTES]);
/* Both names have at most NAME_BYTES_MAX. */
void digest_group(struct bytes namespace_name, struct bytes group,
                  uint8_t out[DIGEST_BYTES]);
/* The same in hex with a NUL, as in the event GROUP_FORGOTTEN. */
void digest_group_text(struct bytes namespace_name, struct bytes group,
                       char out[DIGEST_TEXT_BYTES]);
/* Its first 16 bytes; neither half is 0. A search can find a name that matches
 * the head of some user's digest, so the head alone must erase nothing. With an
 * empty group, it stands for the namespace. */
struct short_digest {
    uint64_t head;
    uint64_t rest;
};
struct short_digest digest_short(struct bytes namespace_name,
                                 struct bytes group);
/* The head, as sessions and events name their parent. */
uint64_t digest_parent(struct bytes namespace_name, struct bytes group);
uint64_t digest_namespace(struct bytes name);

#endif
