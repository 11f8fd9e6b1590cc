/* node_sessions.h - lists sessions in pages, for GetSessions.
 *
 * The node remembers where recent pages ended. The next page continues there,
 * so its cost doesn't grow with the group, and sessions that opened or closed
 * before that place don't shift the list.
 *
 * Owner of `struct bookmarks`. */
#ifndef NODE_READS_NODE_SESSIONS_H
#define NODE_READS_NODE_SESSIONS_H

#include "node/node.h"
#include "session/table/spelling.h"

#define BOOKMARKS_N 256u

/* A place in a group's sessions. */
struct bookmark {
    uint32_t group;
    uint32_t sent_n;
    uint64_t walk;    /* the cursor of registry_group_session() */
    uint64_t session; /* the last one sent */
};

struct bookmarks {
    struct bookmark all[BOOKMARKS_N];
    uint32_t last;
};

/* A page being filled. */
struct session_page {
    Pb__SessionsResult *out; /* has space for `limit` sessions */
    uint32_t limit;
    bool with_held;        /* workers come with their partitions */
    uint32_t partitions_n; /* looked at for that */
    uint32_t contenders_n;
};

/* Fills the page at `cursor` with sessions of the asked namespace and group,
 * which live in n->answer. */
void node_sessions_page(struct node *n, uint64_t cursor,
                        const struct asked *asked, struct session_page *page);
/* The same with the contenders for the asked group's slots, newest first. The
 * cursor is the last session that was sent. */
void node_sessions_contenders(struct node *n, uint64_t cursor,
                              const struct asked *asked,
                              struct session_page *page);

#endif
