/* group_watch.h - passes the cluster's events about single groups to listeners
 * in the HTTP API.
 *
 *   a namespace's watch --> its groups --> their listeners
 *
 * A libbaton client has only about a thousand watches. So all groups of a
 * namespace share one, which has a set of groups (client/watches/group_set.h).
 * Unlike a change stream (relay/api/watch/), it keeps no state, and also
 * reports hidden keys. */
#ifndef RELAY_API_LEADER_GROUP_WATCH_H
#define RELAY_API_LEADER_GROUP_WATCH_H

#include "client/baton.h"
#include "proto/codec.h"
#include "util/growing.h"
#include "util/list.h"

/* This bit marks the tags of these watches among a client's others. */
#define GROUP_WATCH_TAG (1ull << 63)

struct backend_client;

/* All watches of a relay. */
struct group_watches {
    struct list namespaces;
    struct map by_tag;    /* of the namespaces */
    struct map groups;    /* by a hash of both names */
    uint64_t last_number; /* for tags, and for additions to a set */
    uint64_t next_scan_ms;
};

/* The caller embeds this in its own object, and sets `changed`. */
struct group_listener {
    /* Gets each event of the group, or NULL after events may have been missed
     * and after a failure. It must not add or remove a listener. */
    void (*changed)(struct group_listener *listener, const Pb__Event *e);
    struct list_node node;
    struct watched_group *group;
};

void group_watch_init(struct group_watches *all);
/* From now on, a call of `changed` follows each change of the scope's group. */
void group_watch_add(struct backend_client *c, struct baton_scope scope,
                     struct group_listener *listener);
void group_watch_remove(struct group_listener *listener);
/* Returns why the cluster doesn't report the group's events now; NULL: it does,
 * or hasn't refused yet. A refused watch is retried. */
const char *group_watch_failure(const struct group_listener *listener);

/* Takes an event whose tag has GROUP_WATCH_TAG. */
void group_watch_event(struct backend_client *c, const struct baton_event *e);
/* Drops unused groups, and retries watches. Returns when to call it again. */
uint64_t group_watch_tick(struct group_watches *all, uint64_t now_ms);

#endif
