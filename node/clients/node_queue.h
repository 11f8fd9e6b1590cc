/* node_queue.h - decides whose request goes next: see node_queue_serve().
 *
 *     a connection's first few commands ---------------------------> the log
 *     its further commands --> its queue --> in turns, while it has space --^
 *     its costly reads ------> its queue --> in turns --> answers
 *
 * A command or read waits behind all entries that aren't applied yet. So the
 * log takes at most bulk-entries *bulk* commands: those of connections that
 * have several there already. A connection's commands keep their order. The
 * node judges a command when it leaves the queue.
 *
 * The cost of a *costly read* depends on the data: a list, an explanation,
 * shared data, a hand-off's state, or past events. A linearizable one comes
 * here after its round. The registry only gets newer while it waits, so R14
 * holds. Look-ups and heartbeats never enter a queue.
 *
 * docs/internals/pacing.md has the rules, and node_queue.c their numbers.
 *
 * Owner of `struct queues`. The records of connections, and the copies of
 * waiting requests, are on the heap. */
#ifndef NODE_CLIENTS_NODE_QUEUE_H
#define NODE_CLIENTS_NODE_QUEUE_H

#include "node/events/node_past.h"
#include "node/reads/node_read.h"
#include "util/growing.h"
#include "util/list.h"

/* A connection has a queue of each kind. In a single one, a relay's reads would
 * wait for space in the log, and its commands for its lists. */
enum queue_kind {
    QUEUE_COMMANDS = 0,
    QUEUE_READS,
    QUEUE_KINDS_N,
};

/* The queues of one kind that aren't empty, in the order of their turns. */
struct queue_ring {
    struct list turns;
    uint32_t items_n;
    size_t bytes_n;
};

struct queues {
    struct map senders;  /* the records of connections, by `conn` */
    struct map commands; /* all that wait, by their keys */
    struct queue_sender *spares;
    uint32_t spares_n;
    struct queue_ring rings[QUEUE_KINDS_N];
    /* in the log; an entry that is large or much watched counts as several */
    uint64_t bulk_n;
    uint64_t shared_until_ms; /* a calm connection writes beside the bulk */
    uint64_t used_until_ms;   /* any client writes */
    int64_t credit;           /* for bulk beyond the limit, as of credit_ms */
    uint64_t credit_ms;
    bool store_lags; /* as of the last turn */
};

/* A logged command's part of its connection's count and of `bulk_n`. All zero:
 * none. */
struct queue_share {
    bool counted;
    uint32_t bulk_n;
};

void node_queue_init(struct node *n);
void node_queue_fini(struct node *n);

/* Call it for each command of a client's own connection. True: it was queued
 * or refused. */
MUST_USE bool node_queue_takes(struct node *n, uint64_t conn,
                               const Pb__ClientRequest *request,
                               struct bytes body);
/* Both copy a costly read. False: too many wait, and the caller refuses it. */
MUST_USE bool node_queue_read(struct node *n, const struct named_read *named);
MUST_USE bool node_queue_history(struct node *n,
                                 const struct history_read *read);

/* Lets the queues of that kind take turns, for one budget. */
void node_queue_serve(struct node *n, enum queue_kind kind);
/* Returns when node_queue_serve() should run; UINT64_MAX: no request waits. */
uint64_t node_queue_deadline_ms(const struct node *n);
/* Handles all of the connection's commands now. This resets `n->input`. */
void node_queue_flush(struct node *n, uint64_t conn);
/* Drops the connection's waiting requests. */
void node_queue_closed(struct node *n, uint64_t conn);

/* The connection's command is the log's last entry now. Give the result to
 * node_queue_answered(). */
MUST_USE struct queue_share node_queue_logged(struct node *n, uint64_t conn,
                                              const Pb__Command *command);
void node_queue_answered(struct node *n, uint64_t conn,
                         struct queue_share share);
/* True if a client's command went to the log within the last second. */
bool node_queue_is_used(const struct node *n);
/* store_lags() or node_peers_lag(), as of the last turn. */
bool node_queue_store_lags(const struct node *n);

#endif
