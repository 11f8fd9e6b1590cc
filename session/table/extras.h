/* extras.h - data that few scopes and sessions need, such as a running
 * hand-off. */
#ifndef SESSION_TABLE_EXTRAS_H
#define SESSION_TABLE_EXTRAS_H

#include "domain/feature.h"
#include "session/registry.h"
#include "session/table/objects.h"
#include "session/table/pool.h"

/* A former holder whose right may still run: see session/election/former.h. */
struct former {
    uint64_t session; /* 0: unknown, so only time ends the wait */
    uint64_t epoch;
    uint64_t lease;    /* under which it lost the baton */
    uint64_t until_ms; /* its right ends by then; 0: there is none */
    uint64_t ttl_ms;   /* of that lease; 0 once until_ms is final */
};

static inline bool former_is(const struct former *x, const struct former *y)
{
    return x->session == y->session && x->epoch == y->epoch &&
           x->lease == y->lease;
}

/* The last state that a holder wrote: see session/handover/handover.h. */
struct state_record {
    /* The term that wrote it; 0: an entry before version 12 did. */
    uint64_t writer_epoch;
    /* The term that may read it; 0: it waits for the next holder with work. */
    uint64_t reader_epoch;
    /* struct state_blob; 0: the bytes are in the key, or lost */
    pool_index blob;
    /* The writer's work ran to completion, rather than being interrupted. */
    bool finished;
    uint8_t reserved[3];
};

struct scope_extra {
    uint64_t offer;          /* index of the entry that offered */
    uint64_t offer_session;  /* the successor */
    uint64_t deadline_ms;    /* deadline of the phase */
    uint64_t moves_since_ms; /* start of the breaker's window */
    uint64_t breaker_until_ms;
    uint64_t audited_session; /* last false claim on record */
    uint64_t audited_epoch;
    struct state_record state;
    struct former former;
    pool_index offer_to; /* contender */
    pool_index delegate; /* of a device; 0: its leader tab */
    uint32_t moves;
    uint8_t offer_reason;
    uint8_t reserved[3];
};

struct state_blob {
    uint32_t n;
    pool_index namespace_; /* which counts it */
    uint8_t data[STATE_BYTES_MAX];
};

struct feature_list {
    uint32_t n;
    uint8_t names[FEATURES_BYTES_MAX]; /* each with a NUL after it */
};

struct session_extra {
    uint64_t detached_ms; /* stamp; valid if FLAG_DETACHED */
    /* Not chosen until this ends: it resigned or declined. 0: no cooldown. */
    uint64_t cooldown_until_ms;
    uint64_t demoted_until_ms; /* ranks last until then; 0: not demoted */
    /* Since when the rtt has been too high; 0: not slow. */
    uint64_t slow_since_ms;
    struct parent parent; /* see parents.h */
    pool_index parent_next;
    pool_index parent_prev;
    pool_index features; /* struct feature_list; 0: none */
    struct worker worker;
    uint16_t long_right_ms; /* as in OpenSession */
    uint16_t share_at;      /* in struct shares, within one entry */
    uint32_t process; /* these two spread a worker's group: see shares.h */
    uint32_t rotation;
    uint32_t stop_ms; /* as in OpenSession */
    /* Only a contender for a slot has it, to find its saved progress. */
    name_ref parent_name;
    pool_index contender; /* see slot_contenders.h; 0: none */
};

/* NULL: none, which means the same as all zero. */
const struct session_extra *session_extra(const struct registry *r,
                                          const struct session *s);
const struct scope_extra *scope_extra(const struct registry *r,
                                      const struct scope *scope);
/* Returns the size of the state that was handed to the scope's holder. */
uint32_t scope_state_bytes(const struct registry *r, const struct scope *scope);
/* Returns the extra, creating a zeroed one if needed. */
struct session_extra *session_extra_need(struct registry *r, struct session *s);
struct scope_extra *scope_extra_need(struct registry *r, struct scope *scope);
/* Give the extra a blob for a state, and take it away. */
void state_take(struct registry *r, struct scope_extra *e,
                pool_index namespace_);
void state_give(struct registry *r, pool_index state);
/* Free the extra if it is all zero. */
void session_extra_trim(struct registry *r, struct session *s);
void scope_extra_trim(struct registry *r, struct scope *scope);
/* Free the extra with its state, whatever it contains. */
void session_extra_drop(struct registry *r, struct session *s);
void scope_extra_drop(struct registry *r, struct scope *scope);

#endif
