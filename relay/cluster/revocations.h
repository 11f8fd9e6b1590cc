/* revocations.h - keeps a relay's copy of one cluster's revocations up to date
 * (proto/revocation.h).
 *
 * The relay has those of all namespaces. So it judges a token without a call,
 * also the first one of a namespace, and while the cluster is away.
 *
 *   any node's list --> linearizable, five times a second --> ...
 *          ^------------------ no answer ---'
 *
 * Times are those of the relay's loop. */
#ifndef RELAY_CLUSTER_REVOCATIONS_H
#define RELAY_CLUSTER_REVOCATIONS_H

#include "client/baton.h"
#include "proto/placement.h"
#include "relay/token/token_revoked.h"

/* The stored cluster map, which comes with the revocations (mapping.h). */
struct revocations_map {
    uint64_t revision;
    uint64_t read_n;                        /* how often it has changed */
    char text[PLACEMENT_MAP_BYTES_MAX + 1]; /* "": none */
    char home[PLACEMENT_HOME_BYTES_MAX + 1];
};

struct revocations {
    struct token_revoked set;
    uint64_t read_n;   /* revocations that came from the cluster */
    uint64_t cluster;  /* whose revision `since` is */
    uint64_t since;    /* the last one read */
    uint64_t asked_ms; /* when the pending read was sent; 0: none */
    uint64_t next_ms;  /* of the next read */
    uint64_t known_ms; /* the set has all that were made before */
    uint64_t took_ms;  /* for the last answer, without pauses of this process */
    uint64_t trying_ms; /* since then no answer has come; 0: none is awaited */
    uint64_t turn_ms;   /* of the last revocations_tick() */
    bool confirms;      /* the pending or next read is linearizable */
    /* A majority has confirmed the list in an earlier turn, so the pages that
     * came before it have been judged. */
    bool in_force;
    bool unsupported; /* the nodes are too old to have any */
    struct revocations_map map;
};

/* Reads from the cluster if that is due. Returns true if the list has just come
 * into force, so that calls may be waiting. */
bool revocations_tick(struct revocations *r, struct baton *b, uint64_t now_ms);
/* Returns the latest time for the next tick. */
uint64_t revocations_next_ms(const struct revocations *r, uint64_t now_ms);
/* Offers it the event that baton_poll() has just returned. True: it was its
 * own. */
bool revocations_event(struct revocations *r, struct baton *b,
                       const struct baton_event *e);

/* True if a page's token should wait, because the set is old and the cluster
 * may still answer. That lasts a second at most: devices must be able to
 * connect while the cluster is away. */
bool revocations_are_late(const struct revocations *r, uint64_t now_ms);

/* True if the set has all revocations that had returned at that time. */
bool revocations_cover(const struct revocations *r, uint64_t at_ms);
/* True if the set is as new as the cluster's speed allows. With a slow cluster,
 * it never covers the present. */
bool revocations_keep_up(const struct revocations *r, uint64_t now_ms);

#endif
