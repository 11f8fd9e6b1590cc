/* watch_state.h - the internal state of watches.h, for watches.c (the table),
 * watch_publish.c (new events), watch_walk.c (state and catching up alone),
 * watch_catchup.c (catching up together), watch_change.c (a client's groups)
 * and watch_pump.c (whose turn it is). */
#ifndef NODE_EVENTS_WATCH_STATE_H
#define NODE_EVENTS_WATCH_STATE_H

#include "node/events/watch_quota.h"
#include "node/events/watch_set.h"
#include "node/events/watches.h"
#include "node/work.h"
#include "session/views.h"
#include "util/list.h"

enum watch_kind {
    WATCH_ALL = 0,
    WATCH_NAMESPACE,
    WATCH_GROUP,
    WATCH_LEASE,
    WATCH_SET,   /* Watch.set */
    WATCH_NAMED, /* Watch.groups */
};

enum watch_phase {
    WATCH_FREE = 0,
    WATCH_STATE,
    WATCH_LIVE,
    WATCH_LAGGING,
    WATCH_READING,
    WATCH_BATCHED,
    WATCH_WAITING, /* for its catch-up batch's next pass */
    WATCH_FILLING, /* for the groups that its client keeps */
};

enum catchup_batch_kind {
    CATCHUP_LEASES = 0, /* heartbeats wait for them, so they go apart */
    CATCHUP_OTHERS,
    CATCHUP_BATCHES_N,
};

#define WATCH_CROWD_N 64u /* so many in one chain are a crowd */
#define WATCH_CHAINS  4096u
/* Disk reads that may be pending. All answers are handled in one turn, and the
 * store keeps their memory. */
#define WATCH_READS_MAX 16u

/* After this many revisions without events, a watch receives its position. */
#define WATCH_QUIET_MAX 32768u

struct watch {
    uint64_t conn;
    uint64_t id;
    uint64_t lease;
    uint64_t account;      /* see watch_quota.h */
    struct watch_set *set; /* of WATCH_SET and WATCH_NAMED; else NULL */
    /* all earlier events were sent; LIVE: a lower bound */
    uint64_t next_revision;
    uint64_t asked_to; /* READING: last revision requested from the disk */
    /* revision that the client has seen on another node; no older state is
     * sent */
    uint64_t seen;
    uint64_t serial; /* number of its read, to recognize late answers */
    /* STATE, or for a set's due member: group slots 1 .. walked were sent */
    uint32_t walked;
    /* STATE: a group that was sent in part; for a lease: the slot of the last
     * session sent */
    uint32_t walking;
    uint64_t told_session;       /* the last session sent */
    uint64_t told_cursor;        /* its cursor in the group */
    struct contender_walk roles; /* of its group, or its set's due member */
    /* for WATCH_AHEAD_BYTES */
    uint64_t ahead_to;    /* its last part's end in the connection's output */
    uint64_t ahead_bytes; /* sent since it last had nothing in that queue */
    uint32_t chain;
    uint32_t next; /* in the hash chain, unless it is catching up */
    uint32_t prev;
    uint32_t conn_next;        /* in its connection's hash chain */
    struct list_node in_turns; /* of `fresh` or `active` */
    struct list_node in_catchup_batch;
    char digest[8];    /* of its group, as a GROUP_FORGOTTEN's text begins */
    uint64_t alone_to; /* it may join a catch-up batch after this revision */
    uint8_t catchup_batch; /* BATCHED, WAITING: which one */
    uint8_t told_n;        /* batches that it got there as one of a crowd */
    uint8_t kind;
    uint8_t phase;
    bool tell_reset;
    bool has_state; /* its client may keep a copy of the state */
    char namespace_name[NAME_BYTES_MAX + 1];
    char group[NAME_BYTES_MAX + 1];
    /* during publish: the events of the batch for this watch */
    uint64_t hits[EVENTS_MAX / 64];
    bool hit;
};

/* Watches that pass through the history together. */
struct catchup_batch {
    uint32_t heads[WATCH_CHAINS];
    struct list members;
    struct list waiting;
    uint32_t n;        /* in both lists */
    uint64_t from;     /* the first revision that a member may lack */
    uint64_t asked_to; /* last revision requested from the disk; 0: no read */
};

struct watches {
    uint32_t watches_max;
    uint32_t per_connection_max;
    uint32_t high; /* slots 1 .. high have been used */
    uint32_t free_head;
    uint32_t n;
    uint32_t live_n;
    uint64_t serials;
    struct watch_counts counts;
    uint32_t heads[WATCH_CHAINS];
    struct catchup_batch catchup_batches[CATCHUP_BATCHES_N];
    struct sets sets;
    uint32_t lengths[WATCH_CHAINS];
    uint32_t crowds_n;
    uint32_t conns[WATCH_CHAINS]; /* chains by connection */
    struct watch *slots;
    /* The watches that continue one by one, in the order of their turns. */
    struct list fresh; /* before their first turn */
    struct list active;
    uint32_t active_n; /* in both lists */
    uint32_t quiet_n;  /* slots 1 .. quiet_n may still need their position */
    uint64_t quiet_period; /* in which sets last got theirs */
    uint32_t idle_n;       /* watches in a row that couldn't continue */
    uint64_t left;         /* of the running budget */
    uint32_t reads_n;      /* pending disk reads */
    /* since when the disk has answered none of the pending reads, also of
     * catch-up batches; 0: none is pending */
    uint64_t unanswered_ms;
    uint32_t *hits; /* during publish: slots with events */
    uint32_t hits_n;
    uint64_t looked_n; /* see watches_looked() */
};

/* Returns the hash chain of watches with the same filter. */
uint32_t watch_chain_of(enum watch_kind kind, struct bytes namespace_name,
                        struct bytes group, uint64_t lease);
/* Returns the slot of that watch; 0: none. */
uint32_t watch_find(const struct watches *ws, struct watch_asker asker);
/* Gives the watch the next turn, if it needs one. */
void watch_hurry(struct watches *ws, uint32_t slot);
/* Changes the phase, and updates `active` and the chains. */
void watch_phase_set(struct watches *ws, uint32_t slot, enum watch_phase phase);
/* Sends one part. Returns false if there is no space; then nothing was sent. */
bool watch_send(const struct watch_env *env, const struct watch *w,
                Pb__WatchPart *part, uint64_t revision);
/* True if the watch can't continue before the disk has answered a read. */
bool watch_waits_for_disk(const struct watches *ws, const struct watch_env *env,
                          const struct watch *w);
/* Continues one watch that isn't LIVE. Returns true if it could do more. */
bool watch_advance(struct watches *ws, const struct watch_env *env,
                   uint32_t slot);
void watch_begin_state(struct watches *ws, uint32_t slot, bool reset);

/* Gives a new watch of WATCH_SET or WATCH_NAMED its set. LIMIT or INVALID: the
 * caller closes the watch. */
MUST_USE enum baton_status watch_open_set(struct watches *ws,
                                          const struct watch_env *env,
                                          uint32_t slot, const Pb__Watch *watch,
                                          struct watch_refusal *out);

/* True if the event matches the watch's filter, and its set if it has one. */
bool watch_wants(const struct watches *ws, const struct watch *w,
                 const Pb__Event *event);
/* Adds the watches of these chains that get event `e`, the i-th of the batch,
 * to `hits`. */
void watch_hit(struct watches *ws, const uint32_t *heads, uint32_t i,
               const struct event *e, const Pb__EventBatch *batch);
/* The same for one watch. */
void watch_hit_one(struct watches *ws, uint32_t slot, uint32_t i,
                   const struct event *e, const Pb__EventBatch *batch);
/* Sends one of them its events, or lets it lag. `encoded`: at first no bytes;
 * the watches of a batch share it. */
void watch_tell(struct watches *ws, const struct watch_env *env, uint32_t slot,
                const Pb__EventBatch *batch, struct bytes *encoded);
/* The watch continues at this batch, alone. */
void watch_lag(struct watches *ws, uint32_t slot, const Pb__EventBatch *batch);

/* Returns false if the lagging watch has to continue alone. */
bool catchup_batch_join(struct watches *ws, const struct watch_env *env,
                        uint32_t slot);
/* Continues a catch-up batch while work is `left`. Returns true if it could do
 * more. */
bool catchup_batch_advance(struct watches *ws, const struct watch_env *env,
                           enum catchup_batch_kind kind);
/* Handles the answer to its read from the disk. */
void catchup_batch_read(struct watches *ws, const struct watch_env *env,
                        enum catchup_batch_kind kind,
                        const struct store_event *event);

#endif
