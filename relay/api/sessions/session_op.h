/* session_op.h - a request to /v1/sessions, and its operations.
 *
 * A request may name many sessions, or open one for each slot of a pool. An
 * operation does the request's work for one session, in these stages:
 *
 *   (OPEN) --> READ --> ACT --> READY --> the answer
 *
 * These are the detours:
 *
 *   READ --> ATTACH --> READ       the session isn't on our lease, or the
 *                                  cluster must check the caller's handle
 *   READ --> AWAIT_CLOSE --> READ  the relay is closing the expired session
 *   READ --> READ                  a close may have overtaken the read
 *   ACT --> READ                   a command has changed the session, a close
 *                                  found it moved, or its record was freed
 *   READY --> READ                 an event or a wait has made the row stale
 *   any stage --> ENDED, FAILED    also ENDED after a successful close
 *   ENDED --> OPEN                 at most once; see `may_reopen`
 *
 * The *row* is the cluster's description of the session, and the *record* is
 * this relay's (http_session.h). A close may begin at ACT if there is a record.
 *
 * A request runs in rounds: each operation makes at most one call to the
 * cluster, and the last reply wakes the request for its next round.
 *
 * The constants OP_OPEN, OP_RENEW and so on are the request's field `op`, which
 * is the same for all its operations. sessions.h has the numbered rules. */
#ifndef RELAY_API_SESSIONS_SESSION_OP_H
#define RELAY_API_SESSIONS_SESSION_OP_H

#include "relay/api/sessions/http_session.h"

enum session_op_stage {
    STAGE_OPEN,
    STAGE_READ,   /* reads the session's row, to learn its lease and roles */
    STAGE_ATTACH, /* moves the session to our lease */
    STAGE_AWAIT_CLOSE, /* waits for the outcome of the relay's own close */
    STAGE_ACT,         /* sends the request's commands */
    STAGE_READY,       /* fetches the policy and states that the answer needs */
    STAGE_ENDED,       /* the session is gone, or isn't the caller's */
    STAGE_FAILED,      /* `failure` says why */
};

/* The commands that a request may need, in the order in which they are sent. */
enum session_op_action {
    ACT_CLOSE,
    ACT_UPDATE,
    ACT_FEATURES,
    ACT_WEIGHT,
    ACT_YIELD_GROUP,
    ACT_YIELD_DEVICE,
    /* The caller has stopped, but no hand-off took its yield. A successor may
     * still wait for this confirmation. */
    ACT_CONFIRM_GROUP,
    ACT_CONFIRM_DEVICE,
    ACT_END,
};

/* The state that the former holder of a baton has left for this session. */
struct predecessor_state {
    /* The epoch of the grant for which we have requested the state. */
    uint64_t epoch;
    /* The answer has no space left for this state. So it hides the grant, too,
     * and a later answer has both. */
    bool withheld;
    uint8_t *data;
    size_t n;
};

struct session_op {
    struct waiter waiter;
    struct session_job *request;
    struct backend_client *client;
    struct session_key key; /* the caller's handle, parsed */
    /* The roles that the caller knows from its last answer. */
    struct seen_roles seen;
    struct http_session_watch watch;
    enum session_op_stage stage;
    /* The command that is under way, or the next one to consider. */
    enum session_op_action action;
    /* A command has ended since the last read, so the row is stale. */
    bool acted;
    /* The cluster has accepted this operation's yield of that baton. */
    bool yielded[BATONS_N];
    /* The first open has found a session with the same tab. If that session
     * ends before we have renewed it, the operation opens once more. */
    bool may_reopen;
    /* The number of attaches that this operation has sent. */
    uint8_t attaches_n;
    /* http_session_end_count() and the session's count of invalidations when
     * the last read began. If either has changed since, the row may be
     * stale. */
    uint8_t end_count_at_read;
    uint32_t invalidations_at_read;
    /* When the last read began. No right counts from a later time (rule 2). */
    uint64_t read_ms;
    /* Our lease, as the last read found the session on it. The operation gives
     * no right once the client has lost that lease. */
    uint64_t lease;
    /* When a read first found the session on our lease; 0: not yet. */
    uint64_t renewed_ms;
    /* The namespace's time for a yield, which limits a plain session's right.
     * It's current only if policy_read is set. */
    uint64_t policy_yield_ms;
    bool policy_read;
    /* The baton whose state the current call fetches. */
    enum session_baton fetching;
    struct predecessor_state states[BATONS_N];
    /* Allocated in STAGE_FAILED. Only its status and message are set. */
    struct baton_reply *failure;
};

/* A request to /v1/sessions, from its start until its answer. */
struct session_job {
    /* Is in the route's `woken` while the next round is due. */
    struct list_node woken;
    struct backend_job *job;
    uint64_t arrived_ms;
    /* The number of this round's calls that wait for their reply. */
    uint32_t calls_n;
    /* The request's position in the route's `deadlines`. */
    uint32_t timer;
    /* Counts the request's memory. It's held only by a renewal that was
     * admitted to wait. */
    struct share_hold waiting_bytes;
    /* Counts this round's calls against the owner's share. */
    struct share_hold calls;
    /* The renewal asked to wait, but too many others wait already. */
    bool crowded;
    /* The request has waited since its reads, so their rights have shrunk. */
    bool waited;
    /* The size of all predecessors' states that were fetched for the answer. */
    size_t state_bytes;
    uint32_t ops_n;
    struct session_op ops[];
};

/* Returns the parsed body of the operation's request. */
static inline const struct api_request *
session_op_params(const struct session_op *op)
{
    return &op->request->job->request;
}

static inline const char *session_op_namespace(const struct session_op *op)
{
    return op->request->job->namespace_name;
}

/* Returns the role for that baton; the operation must watch a record. For a
 * worker, the partition that the request names stands for the device's
 * baton. */
static inline const struct http_role *
session_op_role(const struct session_op *op, enum session_baton baton)
{
    const struct http_session *s = op->watch.session;
    const struct session_request *r = &session_op_params(op)->sessions;
    const struct http_role *named =
        baton == OF_DEVICE && r->partition_name[0] != 0
            ? map_get(&s->partitions, r->partition)
            : NULL;
    static const struct http_role none;
    return !key_is_worker(&op->key) ? &s->roles[baton]
           : named != NULL          ? named
                                    : &none;
}

/* --- session_op.c --------------------------------------------------------- */
/* Sets the first stage of an operation that has its request, key and client. */
void session_op_begin(struct session_op *op);
/* Makes the operation's next call to the cluster, if it needs one. */
void session_op_step(struct session_op *op);
/* Call it before the answer. If the caller of an open has hung up, the
 * operation fails, and closes the session, which would hold a baton for
 * nobody. */
void session_op_undo_abandoned(struct session_op *op);
void session_op_fini(struct session_op *op);

/* --- session_answer.c ----------------------------------------------------- */
/* Returns the epoch under which a ready operation gives a right; 0: none. */
uint64_t session_op_epoch(const struct session_op *op,
                          enum session_baton baton);
/* True if a ready operation gives a right to any baton or partition. */
bool session_op_leads(const struct session_op *op);
/* Returns how long after the operation's read its rights end at the latest. */
uint64_t session_op_right_ms(const struct session_op *op);
/* True if the answer would differ from the roles that the caller has seen. */
bool session_op_has_news(const struct session_op *op);
/* Gives the rights, and ends the job with its answer. */
void sessions_answer(struct session_job *request);

#endif
