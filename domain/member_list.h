/* member_list.h - the members of a cluster, as a node tells them to its clients
 * (MemberList in client.proto). Owns no memory. */
#ifndef DOMAIN_MEMBER_LIST_H
#define DOMAIN_MEMBER_LIST_H

#include "proto/codec.h"

#define MEMBER_LIST_MAX       16
#define MEMBER_ENDPOINT_BYTES 128
/* Limit for the encoded message. */
#define MEMBER_LIST_BYTES (64 + MEMBER_LIST_MAX * (MEMBER_ENDPOINT_BYTES + 32))

struct member_endpoint {
    uint32_t node;
    /* Identifies the member's data directory. A cluster's id wouldn't do,
     * because it is equal for all clusters of one name. */
    uint64_t incarnation;
    char address[MEMBER_ENDPOINT_BYTES];
};

struct member_list {
    uint64_t config; /* the index of their configuration; higher is newer */
    uint32_t n;
    struct member_endpoint members[MEMBER_LIST_MAX];
};

/* Skips a member that lacks a number or an address, or doesn't fit. */
void member_list_add(struct member_list *list, uint32_t node,
                     uint64_t incarnation, const char *address);
bool member_list_has(const struct member_list *list, uint64_t incarnation);
bool member_list_equal(const struct member_list *a,
                       const struct member_list *b);

/* Writes a ClientMessage, and returns its length. */
size_t member_list_encode(const struct member_list *list,
                          uint8_t out[MEMBER_LIST_BYTES]);
void member_list_decode(const Pb__MemberList *m, struct member_list *out);

#endif
