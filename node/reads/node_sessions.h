/* node_sessions.h - lists sessions in pages, for GetSessions. Owns no state. */
#ifndef NODE_READS_NODE_SESSIONS_H
#define NODE_READS_NODE_SESSIONS_H

#include "node/node.h"
#include "session/table/alike.h"

/* Cost of looking at one, in bytes. */
#define SESSION_LOOK_BYTES 64u

/* A page being filled. */
struct session_page {
    Pb__SessionsResult *out; /* has room for `limit` sessions */
    uint32_t limit;
    bool full;
};

/* Fills the page at `cursor` with sessions of the asked namespace and group,
 * which live in n->answer. */
void node_sessions_page(struct node *n, uint64_t cursor,
                        const struct asked *asked, struct session_page *page);

#endif
