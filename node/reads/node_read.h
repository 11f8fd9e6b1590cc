/* node_read.h - questions to the registry, and heartbeats that need a round.
 *
 *   node_read_request --> at once: stale reads, or by the quorum lease
 *                     '-> the ring --> round confirmed and applied --> answer
 *
 * Costly reads then wait for their turn (node/clients/node_queue.h). A read
 * that meets an expired key is deferred until the log may have that expiry, and
 * then enters the ring again.
 *
 * A client goes to the leader, but an HTTP request waits in the ring of any
 * node. Instead of a round, that node asks the leader for a linearizable
 * revision, and answers once it has applied that (Raft thesis 6.4).
 *
 * Owner of `struct reads`. */
#ifndef NODE_READS_NODE_READ_H
#define NODE_READS_NODE_READ_H

#include "node/clients/node_access.h"
#include "node/node.h"
#include "node/reads/node_lookup.h"
#include "proto/codec.h"
#include "session/table/spelling.h"
#include "util/list.h"

/* The longest names of a read: namespace, group, no device, a key; each with a
 * NUL. */
#define READ_TEXT_BYTES (2 * NAME_BYTES_MAX + KEY_BYTES_MAX + 4)
static_assert(KEY_BYTES_MAX >= NAME_BYTES_MAX, "a device fits instead");

enum read_kind {
    READ_LEADER = 1,
    READ_SESSIONS,
    READ_EXPLAIN,
    READ_VERIFY,
    READ_CLAIM,
    READ_POLICY,
    READ_POLICIES,
    READ_NAMESPACES,
    READ_USAGE,
    READ_REVOCATIONS,
    READ_CLUSTER_MAP,
    READ_STATE,
    READ_SHARED,
    READ_JOBS,
    READ_REVISION, /* answered with nothing else */
    READ_RENEW,
    READ_UPDATED, /* an update that changes nothing; epoch: the attachment */
    READ_WHY,     /* only over HTTP, and never waits here (node_why.h) */
};

/* A waiting read. An HTTP request has `http` and a ticket in `conn`. */
struct read {
    union {
        uint64_t ticket;  /* of its round */
        raft_index index; /* once that is confirmed: what it must see */
    };
    uint64_t conn;
    uint64_t id;
    uint64_t deadline_ms;
    uint64_t received_ms;
    uint64_t session;
    union {
        uint64_t epoch;
        uint64_t term; /* RENEW: the term in which it arrived */
        /* SHARED at a follower: the leader's cluster time after its arrival */
        uint64_t leader_ms;
    };
    union {
        uint64_t lease;
        uint64_t digest; /* JOBS: see GetJobs */
    };
    uint64_t cursor; /* RENEW: its number */
    /* SHARED, like the last four: see GetShared. USAGE, JOBS: `place` */
    uint64_t since;
    uint64_t seen;        /* REVOCATIONS: map_known, or UINT64_MAX for no map */
    struct viewer viewer; /* unless `http` */
    uint32_t limit;
    uint8_t kind;
    uint8_t consistency;
    bool http;
    bool done;
    bool keys;
    bool messages;
    bool prefix;
    bool versions;
    bool contenders; /* SESSIONS: see GetSessions */
    bool of_role;    /* LEADER over HTTP: name the tab behind the contender */
};

/* A backup's READ_REVISION waits like an HTTP request, but on a connection. */
static inline bool read_is_answered_by_http(const struct read *read)
{
    return read->http && read->kind != READ_REVISION;
}

/* Namespace, group and device as given. The registry's spelling is looked up
 * when the read is served. */
struct read_names {
    uint8_t n[ASKED_TAB];
    bool plain;         /* all are in their canonical form */
    uint16_t key_bytes; /* SHARED: its key follows, with a NUL; else 0 */
    char text[READ_TEXT_BYTES]; /* each is followed by a NUL */
};

struct named_read {
    struct read read;
    struct read_names names;
};

/* The leader's revision and cluster time, for the reads before `until`. */
struct index_answer {
    uint64_t until;
    raft_index index;
    uint64_t time_ms; /* 0: an older leader doesn't tell it */
};

/* The last question to the leader, for the reads before `until`. */
struct index_question {
    raft_id leader; /* 0: it has answered */
    uint64_t until;
    uint64_t at_ms;
};

struct reads {
    struct named_read *ring; /* options.reads_max */
    /* The part of the ring in use, a power of two. It grows when it is full, so
     * that the reads of a normal load stay in the processor's cache. */
    uint64_t size;
    uint64_t head;      /* counts reads without wrapping */
    uint64_t confirmed; /* a majority answered the rounds of those before it */
    uint64_t tail;
    uint64_t roundless; /* the reads from here on have a round of ours */
    struct index_question asked;
    struct list deferred;
    uint32_t deferred_n; /* they count towards options.reads_max */
    uint64_t scan_ms;
    bool more; /* some waiting reads can continue at once */
};

/* False: no memory. */
MUST_USE bool node_reads_init(struct node *n);
void node_reads_fini(struct node *n);
void node_read_request(struct node *n, const struct read *want,
                       const Pb__Path *path);
/* The same for a look-up that access control has admitted. */
void node_read_leader(struct node *n, uint64_t conn,
                      const struct lookup_request *lookup,
                      uint64_t deadline_ms);
/* The same for READ_SHARED. */
void node_read_shared(struct node *n, const struct read *want,
                      const Pb__Path *group, const char *key);
/* The size of its used part. */
size_t node_read_bytes(const struct named_read *named);
/* Answers a costly read whose turn has come. */
void node_read_continue(struct node *n, struct named_read *named);
/* A majority answered the round of these reads, which must see `index`. */
void node_reads_confirmed(struct node *n, uint64_t ticket, raft_index index);
/* The leader has confirmed some reads. */
void node_reads_indexed(struct node *n, struct index_answer answer);
/* Reads up to this one lost their round, because we lost leadership. */
void node_reads_failed(struct node *n, uint64_t ticket);
/* True if reads wait; if some of them can continue at once. */
bool node_reads_wait(const struct node *n);
bool node_reads_more(const struct node *n);
void node_reads_serve(struct node *n);
void node_reads_tick(struct node *n);

#endif
