/* cli_bench.h - the load generator. It must be cheap, because it shares the
 * machine with the nodes that it measures.
 *
 *   template --copy, patch--> link --> node --> link --> a few fields of
 *                     (many frames per write)            the answer
 *                                                           '--> histogram
 *
 * Requests are encoded once, with marks in place of numbers and names. Each
 * request is a copy in which the marks are overwritten by values of the same
 * length. Answers are scanned for a few fields, not decoded. Nothing is
 * allocated during a run. */
#ifndef CLI_BENCH_CLI_BENCH_H
#define CLI_BENCH_CLI_BENCH_H

#include "cli/cli.h"
#include "client/logic/logic_call.h"
#include "client/logic/logic_route.h"

#define BENCH_CLIENTS_MAX 4096
/* less than WINDOW_MAX, the limit of a lease */
#define BENCH_PIPELINE_MAX 8000
#define BENCH_BODY_BYTES   512
#define BENCH_ABSENT       SIZE_MAX

struct histogram {
    uint64_t counts[64 * 32]; /* 32 steps for each power of two, in ns */
    uint64_t n;
    uint64_t max_ns;
};
void histogram_add(struct histogram *h, uint64_t ns);
/* Returns the upper edge of the step that reaches the given part (0.99) of all
 * values. */
uint64_t histogram_at(const struct histogram *h, double part);

struct bench_template {
    uint8_t body[BENCH_BODY_BYTES];
    size_t n;
    /* Offsets of the marks; BENCH_ABSENT: none. */
    size_t id;
    size_t lease;
    size_t sequence;
    size_t first;
    size_t session;
    size_t secret;
    size_t group;
    size_t device;
    size_t tab;
    size_t number;
};

enum bench_kind {
    BENCH_OPEN,
    BENCH_CLOSE,
    BENCH_LEADER,
    BENCH_LEASE,
    BENCH_RENEW,
    BENCH_CLOSE_LEASE,
    BENCH_WATCH,
    BENCH_KINDS,
};

/* A pending request. */
struct bench_slot {
    uint64_t sent_ns;
    uint64_t sequence; /* 0: none */
    uint64_t session;  /* churn: the opened session, to be closed next */
    uint64_t op;
    enum bench_kind kind;
    bool counts;       /* false during the warm-up */
    bool is_postponed; /* the node has asked us to send it again later */
};

struct bench_conn {
    struct link *link;
    uint32_t index;
    bool up;
    bool watching; /* the watch has its state */
    uint64_t lease;
    struct client_window window;
    struct bench_slot *slots;
    uint32_t *free;
    uint32_t free_n;
    uint64_t renew_ns; /* when the next renewal is due */
    uint64_t renew_sent_ns;
    uint64_t renew_number;
    uint64_t retry_ns; /* when to repeat the postponed requests; 0: none */
    /* The clock is read once for the requests that leave together, and once for
     * the answers that arrived together. */
    uint64_t now_ns;
    uint64_t received_n; /* link_received() at the last answer */
};

/* The fields of an answer that matter here. */
struct bench_answer {
    uint64_t id;
    uint64_t reply_id;
    uint32_t status;
    uint32_t reason;
    uint32_t retry_ms;
    uint32_t next_ms;
    struct bytes message;
    bool watch;
};
/* False: malformed. */
bool bench_look(struct bytes body, struct bench_answer *out);

enum bench_phase {
    PHASE_CONNECT, /* open links and leases */
    PHASE_FILL,    /* open the sessions that the operation needs */
    PHASE_RUN,
    PHASE_LEAVE,
    PHASE_OVER,
};

struct bench {
    struct cli *c;
    const char *op;
    uint64_t clients;
    uint64_t total;
    uint64_t pipeline;
    uint64_t sessions;
    uint64_t seconds;
    uint64_t tabs;
    uint64_t devices;
    uint32_t ttl_ms;
    bool keep;

    char endpoint[ROUTE_ADDRESS_BYTES]; /* of the Raft leader */
    /* The Raft leader's commit index before and after the measured
     * operations. */
    uint64_t commit_before;
    uint64_t commit_after;
    struct link_loop *loop;
    struct bench_conn *conns;
    struct bench_template templates[BENCH_KINDS];
    enum bench_phase phase;
    uint32_t run_id;
    uint64_t sent; /* operations in this phase */
    uint64_t done;
    uint64_t warm;   /* operations of the warm-up, which aren't measured */
    uint64_t goal;   /* operations to do in this phase */
    uint64_t filled; /* open sessions */
    uint64_t errors;
    uint64_t begun_ns; /* when the first measured operation was sent */
    uint64_t ended_ns;
    uint64_t until_ns; /* renew: end of the run */
    uint64_t ready;    /* connections ready for the next phase */
    uint64_t *sent_ns; /* watch: send time of each operation */
    struct histogram histogram;
    struct arena arena; /* watch: decodes one part */
    char error[256];    /* the first error */
    bool failed;
};

uint64_t bench_now_ns(void);
/* Returns the Raft leader's commit index; 0: unknown. */
uint64_t bench_commit(struct bench *b);

/* --- cli_bench_wire.c ----------------------------------------------------- */
void bench_templates(struct bench *b);
/* Sends a request on a free slot; one must be free. */
void bench_send(struct bench *b, struct bench_conn *k, enum bench_kind kind,
                uint64_t op, uint64_t session);
/* Sends the request that the slot describes. */
void bench_send_slot(struct bench *b, struct bench_conn *k, uint32_t at);
void bench_send_plain(struct bench *b, struct bench_conn *k,
                      enum bench_kind kind);
void bench_first_error(struct bench *b, const char *what, struct bytes message);

/* Request ids without a slot. */
#define BENCH_ID_LEASE 0x10000001u
#define BENCH_ID_RENEW 0x10000002u
#define BENCH_ID_CLOSE 0x10000003u
#define BENCH_ID_WATCH 0x10000004u

/* --- cli_bench_run.c ------------------------------------------------------ */
/* Runs all phases. False: failed; b->error says why. */
bool bench_run(struct bench *b);

#endif
