/* session_op.h - the state of an HTTP request to /v1/sessions (struct
 * session_job), and of its *operations*, one for each of its sessions.
 *
 * An HTTP caller has no connection to the cluster. So the relay keeps the
 * caller's session on *our lease*, that of one of its own libbaton clients.
 * Suppose a caller opened session 42 at another relay, and now renews it here.
 * The operation passes these stages:
 *
 *   READ    It asks the cluster for the description of session 42, its *row*.
 *           The row shows that the session is on the other relay's lease.
 *   ATTACH  It asks the cluster to move the session to our lease.
 *   READ    The new row shows our lease, and that the session leads. The
 *           operation copies the roles into this relay's *record* of the
 *           session (http_session.h), and postpones the record's expiry.
 *   ACT     It sends no command. An update, yield or close would be sent here.
 *   READY   The HTTP answer gives the caller a *right*: a time, such as 3 s,
 *           for which it may work as the leader without asking again.
 *
 * The next renewal here needs only READ, ACT and READY. An operation returns to
 * READ whenever its row may be out of date, for example after its own commands.
 * Any stage can lead to ENDED or FAILED.
 *
 * A request runs in *rounds*: each operation makes at most one call to the
 * cluster, and the last reply wakes the request for its next round. sessions.h
 * explains why the rights of two callers never overlap. */
#ifndef RELAY_API_SESSIONS_SESSION_OP_H
#define RELAY_API_SESSIONS_SESSION_OP_H

#include "relay/api/sessions/http_session.h"

enum session_op_stage {
    STAGE_OPEN,   /* creates the session; only a request to open begins here */
    STAGE_OPENED, /* skips the read if the new session leads at once */
    STAGE_READ,   /* reads the session's row, to learn its lease and roles */
    STAGE_ATTACH, /* moves the session to our lease */
    /* The request came too late: this relay is already closing the expired
     * session. The operation waits for the outcome. */
    STAGE_AWAIT_CLOSE,
    STAGE_ACT,    /* sends the request's commands */
    STAGE_READY,  /* fetches the policy and states that the answer needs */
    STAGE_ENDED,  /* the session is gone, or isn't the caller's */
    STAGE_FAILED, /* `failure` says why */
};

/* The commands of STAGE_ACT, in the order in which they are sent. An operation
 * skips the commands that its request doesn't need. */
enum session_op_action {
    ACT_CLOSE,
    ACT_UPDATE,
    ACT_FEATURES,
    ACT_WEIGHT,
    /* These hand a baton over, after the cluster has asked the session for
     * it. */
    ACT_YIELD_GROUP,
    ACT_YIELD_DEVICE,
    ACT_YIELD_PARTITION,
    /* These replace the yield if there is nothing to hand over, as when the
     * cluster has already taken the baton away. They report that the caller has
     * stopped working, which the next holder may be waiting for. */
    ACT_CONFIRM_GROUP,
    ACT_CONFIRM_DEVICE,
    ACT_CONFIRM_PARTITION,
    ACT_END,
};

/* The application's data that a baton's former holder has left for this
 * session. */
struct predecessor_state {
    /* The epoch of the grant for which we have requested the state. */
    uint64_t epoch;
    /* The HTTP answer has no space left for the data. So it doesn't show that
     * the session holds the baton, either; a later answer has both. */
    bool withheld;
    uint8_t *data;
    size_t n;
};

struct session_op {
    struct waiter waiter; /* receives the reply to the current call */
    struct session_job *request;
    struct backend_client *client; /* the libbaton client with our lease */
    struct session_key key;        /* the session's id, secret and options */
    /* The roles that the caller knows from its last answer. */
    struct seen_roles seen;
    /* Points to the record, and wakes the request when the record changes. */
    struct http_session_watch watch;
    enum session_op_stage stage;
    /* The command that is under way, or the next one to consider. */
    enum session_op_action action;
    /* A command has ended since the last read, so the row is stale. */
    bool acted;
    /* The cluster has accepted this operation's yield of that baton. */
    bool yielded[BATONS_N];
    /* The cluster has accepted a yield or close with the request's state. */
    bool passed_state;
    /* The cluster refused this operation's first open, because a session with
     * that tab name exists, perhaps from the caller's earlier attempt. If that
     * session ends before we have renewed it, the operation opens again. */
    bool may_reopen;
    /* The number of attaches that this operation has sent. */
    uint8_t attaches_n;
    /* Copies of two counters, taken when the last read began. If a counter has
     * changed since, the operation reads again.
     *
     * The first, http_session_end_count(), rises when this relay frees the
     * record or fails to close the session. The second, the record's
     * `invalidations`, rises with each event that leaves the roles
     * uncertain. */
    uint8_t end_count_at_read;
    uint32_t invalidations_at_read;
    /* When the last read or open was sent. The session may have moved away at
     * any later moment, so a right of 3 s must end by read_ms + 3 s. */
    uint64_t read_ms;
    /* The id of our lease when we opened the session, or a read last found it
     * there. If that lease has ended by the time of the answer, the caller gets
     * no right. */
    uint64_t lease;
    /* When a read first found the session on our lease; 0: not yet. */
    uint64_t renewed_ms;
    /* How long the namespace's policy lets a holder take to yield; valid only
     * if policy_read is set. It limits the right of a plain session, one
     * without the newer options (session_request.h). */
    uint64_t policy_yield_ms;
    bool policy_read;
    /* The baton whose state the current call fetches. */
    enum session_baton fetching;
    struct predecessor_state states[BATONS_N];
    /* Allocated in STAGE_FAILED. It has only a status, a message, and perhaps
     * REASON_HELD. */
    struct baton_reply *failure;
    uint32_t retry_ms; /* not 0: the failure is a rate limit */
};

/* A request to /v1/sessions, from its start until its answer. */
struct session_job {
    /* The node in sessions_route.woken (sessions.h) while a round is due. */
    struct list_node woken;
    struct backend_job *job;
    uint64_t arrived_ms;
    uint64_t number; /* higher for each later request at this relay */
    /* The number of this round's calls that wait for their reply. */
    uint32_t calls_n;
    /* The request's position in the heap sessions_route.deadlines. */
    uint32_t timer;
    /* A renewal may ask to wait until a role changes (a long poll). If the
     * relay allows that, this counts the request's memory against a limit. */
    struct share_hold waiting_bytes;
    /* Counts this round's calls against the caller's share of a limit. */
    struct share_hold calls;
    /* The renewal asked to wait, but too many others wait already. */
    bool crowded;
    /* The renewal has waited since its reads. A right counts from the read, so
     * the sessions that lead may need another read before the answer. */
    bool waited;
    /* The size of all predecessors' states that were fetched for the answer. */
    size_t state_bytes;
    uint32_t states_lost; /* by its closes */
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

/* Returns the record's role for that baton, or else an empty role, with epoch
 * 0. The partition is the one that the request names. op->watch.session must be
 * set. */
static inline const struct http_role *
session_op_role(const struct session_op *op, enum session_baton baton)
{
    static const struct http_role none;
    const struct http_session *s = op->watch.session;
    const struct session_request *r = &session_op_params(op)->sessions;
    if (baton != OF_PARTITION) {
        return key_is_worker(&op->key) ? &none : &s->roles[baton];
    }
    const struct http_role *named = r->partition_name[0] != 0
                                        ? map_get(&s->partitions, r->partition)
                                        : NULL;
    return named != NULL ? named : &none;
}

/* --- session_op.c --------------------------------------------------------- */
/* Sets the first stage of an operation that has its request, key and client. */
void session_op_begin(struct session_op *op);
/* Makes the operation's next call to the cluster, if it needs one. */
void session_op_step(struct session_op *op);
/* Call it before the answer. If the caller has hung up, or its `try` has got no
 * right, the session could later hold a baton for nobody. Then the operation
 * fails, and the relay closes the session. */
void session_op_conclude(struct session_op *op);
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
