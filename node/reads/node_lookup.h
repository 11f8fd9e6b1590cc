/* node_lookup.h - a shortcut for the most frequent question: who leads?
 *
 *    request --lookup_parse()--> node_read.h's ring --lookup_encode()--> answer
 *
 * Both skip protobuf-c's structs, which would take most of a look-up's time.
 * They cover only the usual case, and leave all else to the general path. Their
 * results equal the general path's (tests/unit/node/node_lookup_test.c). Owns
 * no state. */
#ifndef NODE_READS_NODE_LOOKUP_H
#define NODE_READS_NODE_LOOKUP_H

#include "session/table/spelling.h"
#include "session/views.h"

#define CORRELATION_BYTES 16u

/* A linearizable GetLeader. The names point into the request. */
struct lookup_request {
    uint64_t id;
    uint32_t timeout_ms;
    struct bytes names[ASKED_TAB]; /* the device may be empty */
};

/* False for any other request, and for one with a fault, a name that isn't in
 * its canonical form, `pass_on`, or fields in an unusual order. */
MUST_USE bool lookup_parse(struct bytes body, struct lookup_request *out);

/* The answer to it, if the scope has a holder. */
struct lookup_answer {
    uint64_t id;
    uint64_t revision;
    uint64_t since_ms;
    const struct scope_view *scope;
};

/* Enough for the longest names. */
#define LOOKUP_ANSWER_BYTES (6 * (NAME_BYTES_MAX + 3) + 128)

/* Writes the ClientMessage, and returns its length. */
size_t lookup_encode(const struct lookup_answer *answer,
                     uint8_t out[LOOKUP_ANSWER_BYTES]);

#endif
