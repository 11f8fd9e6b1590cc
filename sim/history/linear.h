/* linear.h - checks whether the answers about one scope are linearizable. It
 * uses only calls, answers and their times, never logs, revisions or nodes.
 *
 * A history is linearizable if its calls have one order in which each answer is
 * right, and a call that was answered before another began comes first. The
 * search is that of Wing and Gong (1993) with the cache by Lowe (2017). A scope
 * has these states:
 *
 *   no holder --granted: an epoch above all before--> held (epoch, session)
 *       ^---------- expired, passed on, given up -----------'
 *
 * The cluster chooses holders and ends leases by itself. So a holder may lose
 * the baton, and any existing session may get it, at any time. These rules
 * remain:
 *
 *   - Each grant has a higher epoch than all before. An epoch belongs to
 *     one session.
 *   - A linearizable or leased answer is right at its point in the order.
 *     So is "this epoch is (not) the current one".
 *   - A session that resigned, yielded or was demoted stops holding at that
 *     point. A successor named in the answer holds from there on.
 *   - A session holds nothing before its open or after its close, and is
 *     closed once.
 *   - A stale answer, or an event about a grant, reports an earlier grant.
 *
 * So a history becomes a row of states with rising epochs, and calls that are
 * right in some of them. It's split where no call is pending, which keeps long
 * runs cheap.
 *
 * A call with an unknown result may take effect at any later time, or never.
 * The cluster may do the same by itself, so such a call restricts nothing. The
 * exception is an open: its session doesn't exist before. */
#ifndef SIM_HISTORY_LINEAR_H
#define SIM_HISTORY_LINEAR_H

#include "util/base.h"

enum linear_call {
    LINEAR_OPEN,
    LINEAR_TOUCH, /* update or attach: the session must exist */
    LINEAR_CLOSE,
    LINEAR_LEADER,
    LINEAR_LEADER_STALE,
    LINEAR_GRANTED, /* an event; its time counts as call and answer */
    LINEAR_VERIFY,
    LINEAR_CLAIM,
    LINEAR_HANDOFF,
    LINEAR_DEMOTE,
    LINEAR_RESIGN,
    LINEAR_YIELD,
};

enum linear_answer {
    LINEAR_DONE,
    LINEAR_NOBODY, /* no holder, or no such scope */
    LINEAR_STALE,  /* not the current epoch; that is in told.epoch, if known */
    LINEAR_NO_SESSION, /* no such session, or closed */
    LINEAR_REFUSED,    /* no effect, and no statement about the scope */
    LINEAR_LOST,       /* unknown result; it may take effect later */
};

/* session 0: unknown; epoch 0: no holder */
struct linear_holder {
    uint64_t session;
    uint64_t epoch;
};

struct linear_op {
    uint64_t asked_us;
    uint64_t answered_us; /* ignored for LINEAR_LOST */
    uint32_t client;
    enum linear_call call;
    enum linear_answer answer;
    /* the session that is opened, touched or closed, or that claims or
     * yields */
    uint64_t session;
    uint64_t epoch; /* in verify, claim, resign, yield */
    /* leader, granted, verify, claim, handoff: the holder; demote, resign,
     * yield: the next holder. */
    struct linear_holder told;
    bool valid; /* for verify and claim */
};

/* Limits are counts, not times, so that results don't depend on the machine. */
struct linear_limits {
    uint64_t steps;  /* calls to try */
    uint32_t states; /* states to remember at once */
};
extern const struct linear_limits linear_limits_default;

enum linear_verdict {
    LINEAR_OK,
    LINEAR_BAD,
    LINEAR_UNKNOWN, /* a limit was reached; this doesn't mean OK */
};

#define LINEAR_WITNESS_MAX 8u

struct linear_report {
    uint64_t steps;
    uint32_t pieces; /* parts between times without pending calls */
    uint32_t widest; /* largest number of calls in one part */
    /* BAD: ordered by answer, the calls before ops[misfit] are linearizable,
     * but not with it. */
    uint32_t prefix_n;
    uint32_t misfit;
    /* The smallest set of earlier calls that contradicts it. */
    uint32_t against[LINEAR_WITNESS_MAX];
    uint32_t against_n;
    bool against_more; /* the set was truncated */
    char text[384];    /* the same as text */
};

/* Checks the calls of one scope, in any order. */
enum linear_verdict linear_check(const struct linear_op *ops, uint32_t n,
                                 const struct linear_limits *limits,
                                 struct linear_report *out);

/* Describes a call and its answer; returns snprintf()'s result. */
int linear_op_text(const struct linear_op *op, char *out, size_t n);

#endif
