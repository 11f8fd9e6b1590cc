/* session_op.h - a request to /v1/sessions, and its part for each session.
 *
 *   OPEN --.    .-- on another lease: ATTACH --.
 *          v    v                              |
 *   -----> READ -------------------------------+--> ACT --> READY <--> waits
 *            '--> ENDED, FAILED, or AWAIT our own close
 *
 * A request goes in rounds: each part makes at most one call, and the last
 * answer wakes the request for its next round.
 *
 * Each right rests on a read from after the request's arrival, which found the
 * session on our lease. A relay that takes the session later waits out a whole
 * right from then on, so ours ends first, even if we never hear of the move.
 * Which baton the right is for may come from a later event. */
#ifndef RELAY_API_SESSIONS_SESSION_OP_H
#define RELAY_API_SESSIONS_SESSION_OP_H

#include "relay/api/sessions/http_session.h"

#define SESSION_DEFAULT_TAB "worker"
/* The cluster takes the first BATON_SECRET_BYTES. */
#define SESSION_SECRET_BYTES 32

enum session_op_stage {
    STAGE_OPEN,
    STAGE_READ,
    STAGE_ATTACH,
    STAGE_AWAIT_CLOSE,
    STAGE_ACT,
    STAGE_READY,
    STAGE_ENDED,
    STAGE_FAILED,
};

/* The commands of a request, in their order. */
enum session_op_action {
    ACT_CLOSE,
    ACT_UPDATE,
    ACT_FEATURES,
    ACT_WEIGHT,
    ACT_YIELD_GROUP,
    ACT_YIELD_DEVICE,
    ACT_CONFIRM_GROUP,
    ACT_CONFIRM_DEVICE,
    ACT_END,
};

/* The predecessor's state for one baton. */
struct predecessor_state {
    uint64_t epoch; /* that it was asked for */
    bool withheld;  /* it doesn't fit, so the grant waits for the next answer */
    uint8_t *data;
    size_t n;
};

struct session_op {
    struct waiter waiter;
    struct session_job *request;
    struct backend_client *client;
    struct session_key key;
    struct seen_roles seen;
    struct http_session_watch watch;
    enum session_op_stage stage;
    enum session_op_action action; /* the next one, or the one under way */
    bool acted;                    /* since the last read */
    bool yielded[BATONS_N];
    bool may_reopen; /* its first open met a session, which isn't ours yet */
    uint8_t attaches_n;
    uint8_t ends;           /* http_session_ends() when the read began */
    uint32_t invalidations; /* the session's, then */
    uint64_t read_ms;       /* when the last read began */
    uint64_t lease;         /* that it found */
    uint64_t renewed_ms;    /* when the first one found the session here */
    uint64_t policy_yield_ms;
    bool policy_read;
    enum session_baton fetching;
    struct predecessor_state states[BATONS_N];
    struct baton_reply *failure; /* only status, reason and message */
};

struct session_job {
    struct list_node woken;
    struct backend_job *job;
    uint64_t arrived_ms;
    uint32_t calls_n;
    uint32_t timer;
    /* not held: it has no place among the waiting renewals */
    struct share_hold waiting_bytes;
    struct share_hold calls; /* of the current round */
    bool crowded;            /* it wanted one */
    bool waited;             /* since its last reads */
    size_t state_bytes;
    uint32_t ops_n;
    struct session_op ops[];
};

static inline const struct api_request *
session_op_request(const struct session_op *p)
{
    return &p->request->job->request;
}

static inline const char *session_op_namespace(const struct session_op *p)
{
    return p->request->job->namespace_name;
}

/* In a worker's request, the partition that it names stands for the device. */
static inline const struct http_role *
session_op_role(const struct session_op *p, enum session_baton baton)
{
    const struct http_session *s = p->watch.session;
    const struct session_request *r = &session_op_request(p)->sessions;
    const struct http_role *named =
        baton == OF_DEVICE && r->partition_name[0] != 0
            ? map_get(&s->partitions, r->partition)
            : NULL;
    static const struct http_role none;
    return !key_is_worker(&p->key) ? &s->roles[baton]
           : named != NULL         ? named
                                   : &none;
}

/* --- session_op.c
 * --------------------------------------------------------------- */
/* Sets the first stage of a part that has its key and client. */
void session_op_begin(struct session_op *p);
/* Makes the part's next call, if it needs one. */
void session_op_step(struct session_op *p);
/* Call it before the answer. If the caller of an open has hung up, the part
 * fails, and ends a session that would hold a baton for nobody. */
void session_op_undo_abandoned(struct session_op *p);
void session_op_fini(struct session_op *p);

/* --- session_op_call.c
 * ---------------------------------------------------------- */
void session_op_secret(const struct session_op *p,
                       uint8_t out[SESSION_SECRET_BYTES]);
void session_op_tab(const struct session_op *p, char out[NAME_BYTES_MAX + 1]);
/* True if the cluster has accepted the part's key for `s`. Accepts NULL. */
bool session_op_owns(const struct session_op *p, const struct http_session *s);
/* `done` begins with session_op_answered(). */
struct baton_call session_op_call(
    struct session_op *p,
    void (*done)(struct waiter *w, const struct baton_reply *reply));
struct session_op *session_op_answered(struct waiter *w);
/* Returns false, and leaves the part alone, if the reply is OK. */
bool session_op_refused(struct session_op *p, const struct baton_reply *reply);
/* Each of these ends the part. A foreign session has another secret. */
void session_op_fail(struct session_op *p, enum baton_status status,
                     const char *message);
void session_op_moved(struct session_op *p);
void session_op_foreign(struct session_op *p);

/* --- session_answer.c
 * ------------------------------------------------------------- */
/* Returns the epoch under which a ready part gets a right; 0: none. */
uint64_t session_op_epoch(const struct session_op *p, enum session_baton baton);
/* True if it gets any right. */
bool session_op_leads(const struct session_op *p);
/* How long after the part's read its rights end at the latest. */
uint64_t session_op_right_ms(const struct session_op *p);
/* True if the answer would tell the caller something new. */
bool session_op_has_news(const struct session_op *p);
/* Gives the rights, and ends the job. */
void sessions_answer(struct session_job *request);

#endif
