/* revocations.h - keeps a relay's copy of one cluster's revocations of tokens
 * up to date (domain/revocation.h). relay/edge/edge_revoke.c applies them.
 *
 * The copy covers all namespaces. So the relay checks a token without a call,
 * even the first token of a namespace, and even while the cluster is
 * unreachable.
 *
 * The relay polls for new revocations:
 *
 *   stale read, from any node --> linearizable reads, five a second
 *          ^------------------------- no answer ---'
 *
 * Only a linearizable read proves that the copy is complete. A stale read needs
 * no majority, so it gets what one node knows during an outage.
 *
 * Times are those of the relay's loop. A zeroed struct is ready for use. */
#ifndef RELAY_CLUSTER_REVOCATIONS_H
#define RELAY_CLUSTER_REVOCATIONS_H

#include "client/baton.h"
#include "domain/placement.h"
#include "relay/token/token_revoked.h"

/* The stored cluster map, which comes with the revocations (mapping.h). */
struct revocations_map {
    uint64_t revision;
    uint64_t read_n;                        /* how often it has changed */
    char text[PLACEMENT_MAP_BYTES_MAX + 1]; /* "": none */
    char home[PLACEMENT_HOME_BYTES_MAX +
              1]; /* the default cluster's endpoints */
};

struct revocations {
    struct token_revoked set;
    /* The number of revocations read so far. When it changes, the edge checks
     * its tokens again. */
    uint64_t read_n;
    /* The id of the cluster that answered last, and the revision of the newest
     * revocation from it. The next read continues there. */
    uint64_t cluster;
    uint64_t since;
    uint64_t sent_ms; /* when the pending read was sent; 0: none */
    /* Twice the duration of the last read, whether it was answered or not. */
    uint64_t patience_ms;
    /* When the next read is due. */
    uint64_t next_ms;
    /* When the last successful linearizable read was sent. The set has all
     * revocations that were made before; 0: no such read yet. */
    uint64_t known_ms;
    uint64_t took_ms; /* how long that read took, without pauses */
    /* Since when the relay has been trying to get an answer, across retries. It
     * is 0 between polls, and restarts after a pause of this process. */
    uint64_t trying_ms;
    /* When revocations_tick() last ran. */
    uint64_t turn_ms;
    bool linearizable; /* the consistency of the pending or next read */
    /* A majority has confirmed the list in an earlier turn, so the edge has
     * checked the pages that connected before. Until then, the hub's calls
     * wait. */
    bool in_force;
    bool unsupported; /* the nodes are too old to know revocations */
    struct revocations_map map;
};

/* Reads from the cluster if that is due. Returns true if the list has just come
 * into force, so that calls may be waiting. */
bool revocations_tick(struct revocations *r, struct baton *b, uint64_t now_ms);
/* Returns the latest time for the next tick. */
uint64_t revocations_next_ms(const struct revocations *r, uint64_t now_ms);
/* Must see each event right after baton_poll(). Returns true if the event
 * answered this module's read. */
bool revocations_event(struct revocations *r, struct baton *b,
                       const struct baton_event *e);

/* True if a page's token should wait, because the set is old and the cluster
 * may still answer. That lasts a second at most: devices must be able to
 * connect while the cluster is away. */
bool revocations_are_late(const struct revocations *r, uint64_t now_ms);

/* True if the set has every revocation whose call had returned by at_ms. A
 * revoking call waits at least REVOKE_FRESH_MS before it returns, so the set
 * may be that much older than at_ms. */
bool revocations_cover(const struct revocations *r, uint64_t at_ms);
/* Like revocations_cover() for the present, but allows for the round trips of a
 * slow cluster, with which the set would never cover the present. */
bool revocations_keep_up(const struct revocations *r, uint64_t now_ms);

#endif
