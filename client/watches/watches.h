/* watches.h - streams of events from nodes: the application's watches, and
 * one of the client's own, which reports the roles of its sessions.
 *
 * client/logic/logic_watch.h decides where each continues. The lease's watch
 * follows the node that acknowledges renewals. Any other watch leaves a node
 * that has fallen behind another one (watch_progress.h). */
#ifndef CLIENT_WATCHES_WATCHES_H
#define CLIENT_WATCHES_WATCHES_H

#include "client/baton.h"
#include "client/logic/logic_route.h"
#include "client/logic/logic_watch.h"
#include "proto/codec.h"

/* One of them is the lease's own watch. A node accepts this many per
 * connection. */
#define WATCHES_MAX 1024

struct watcher {
    struct watcher *after;
    uint64_t id; /* of the request on the stream; 0: no stream */
    uint64_t tag;
    bool of_lease;   /* the client's own, for roles */
    bool with_roles; /* its state has BATON_WATCH_ROLE, as a set's always has */
    bool removed;    /* removed by the application: ends at the next step */
    uint32_t endpoint;
    uint64_t not_before_ms;
    uint32_t failures;
    /* Id of the question sent right behind the watch; 0: it was answered. If
     * only our side of the connection is cut, the node still sends other news,
     * but never gets this watch. */
    uint64_t question;
    uint64_t opened_ms;
    uint64_t renewed; /* of_lease: the renewal sent just before the watch */
    /* The newest revision that the watch reported, or of_lease: at which a
     * renewal was acknowledged. An older state would restore roles that have
     * ended. */
    uint64_t seen;
    route_set without; /* nodes that no longer keep the next revision */
    uint64_t
        search_ms; /* since when it looks for another node; 0: it doesn't */
    /* Its node had all that was committed before this time (probes.h). At
     * first, the time at which the watch was added. */
    uint64_t proven_ms;
    /* since when another node keeps up, and its own doesn't; 0: not so */
    uint64_t behind_ms;
    struct client_watch state;
    char namespace_name[NAME_BYTES_MAX + 1];
    char group[NAME_BYTES_MAX + 1];
    struct group_set *set; /* NULL: none */
    char **groups;         /* as in Watch; one allocation with the names */
    size_t groups_n;
};

/* Narrows a watch of a namespace, by one of the fields. */
struct watch_groups {
    bool set; /* see group_set.h */
    /* As Watch.groups. The watch is BATON_WATCH_SYNCED again when it has
     * passed revisions without events. */
    struct bytes names; /* each with its NUL */
};

void watches_step(struct baton *b, uint64_t now_ms);
uint64_t watches_next_ms(const struct baton *b, uint64_t now_ms);
/* Returns why the client's lease has ended, if the message tells; else NULL. */
const char *watches_message(struct baton *b, uint32_t from,
                            const Pb__ClientMessage *m, uint64_t now_ms);
void watches_link_down(struct baton *b, uint32_t at, uint64_t now_ms);
/* True if the watch of the client's own roles was open at `from` when that
 * renewal arrived there. A node refuses a watch at once but accepts it
 * silently, so the client sends a renewal right behind it. */
bool watches_hear(const struct baton *b, uint32_t from, uint64_t renewal);
/* The node at `at` was the leader at that revision: moves the watch of the
 * client's own roles there, from no earlier state. */
void watches_lease_at(struct baton *b, uint32_t at, uint64_t revision,
                      uint64_t now_ms);
/* Roles from a revision before this one may have ended. 0: no lease. */
uint64_t watches_lease_seen(const struct baton *b);
/* An acknowledgement that proves a right to lead follows all news of the
 * client's roles up to its revision. On another node the watch resumes there,
 * and not at the last news, which may be hours old. */
void watches_lease_heard(struct baton *b, uint64_t revision);
/* Restarts the watch of the client's own roles from the full state. */
void watches_lease_anew(struct baton *b, uint64_t now_ms);
/* Restarts every watch from the full state. */
void watches_other_cluster(struct baton *b);
enum baton_status watch_add(struct baton *b, const struct baton_watch *w,
                            bool of_lease);
/* For a watch that has no stream yet. */
void watch_narrow(struct baton *b, struct watcher *w, struct watch_groups to);
/* Returns the program's watch; NULL: none. */
struct watcher *watch_of_tag(const struct baton *b, uint64_t tag);
bool watch_remove(struct baton *b, uint64_t tag, bool of_lease);
void watches_fini(struct baton *b);

#endif
