/* inbox.h - how other threads and readable sockets notify the loop.
 *
 *    NNG's callbacks, the thread of the handshakes
 *        --inbox_post()--> [ node, node, ... ] --inbox_take()--> the loop
 *    sockets --inbox_sleep()--^
 *
 * A node is part of its object: a stream's receive or send, an accept, a dial.
 * It is posted once for each operation, and its owner starts the next operation
 * only after taking it. So the queue is limited by the number of open objects
 * and needs no memory.
 *
 * The eventfd is written only if the loop sleeps. A quiet post doesn't wake it,
 * because there is nothing to do: a write was completed, and no data waits.
 * inbox_want() changes that for one post.
 *
 * The loop watches sockets itself, because data that passes through NNG's
 * threads wakes two of them first (docs/internals/design/dependencies.md).
 */
#ifndef TRANSPORT_STREAM_INBOX_H
#define TRANSPORT_STREAM_INBOX_H

#include <pthread.h>
#include <stdatomic.h>

#include "util/base.h"
#include "util/growing.h"

enum inbox_kind {
    INBOX_STREAM_RX = 1,
    INBOX_STREAM_TX,
    INBOX_ACCEPT,
    INBOX_DIAL,
    INBOX_HTTP,
};

struct inbox_node {
    struct inbox_node *next;
    void *owner;
    enum inbox_kind kind;
    bool queued; /* under the lock */
    bool wanted; /* under the lock: even a quiet post wakes the loop */
};

/* For the loop's thread. A zeroed one isn't watched. */
struct inbox_socket {
    struct inbox_node *node; /* NULL: not watched */
    int fd;
    bool readable; /* a read would return data, the end or an error */
    bool ending;   /* the end or an error follows the data */
    bool awaited;  /* `node` is posted as soon as it's readable */
};

struct inbox {
    pthread_mutex_t lock;
    struct inbox_node *head;
    struct inbox_node *tail;
    bool asleep;       /* under the lock */
    atomic_bool any;   /* head != NULL, readable without the lock */
    atomic_bool woken; /* inbox_wake() was called */
    bool dozing; /* for the loop's thread: `fd` stays unreadable until a post */
    /* Streams, dials and accepts that may still post. For the loop's thread. */
    uint32_t users_n;
    struct map sockets; /* by descriptor; for the loop's thread */
    bool rung;          /* bell_fd was seen readable */
    bool look_due;      /* inbox_take() looks at the sockets first */
    int fd;             /* an epoll of the sockets and the next two */
    int bell_fd;        /* the eventfd */
    int alarm_fd;       /* -1: none */
};

/* Returns false if no file descriptor is available. */
bool inbox_init(struct inbox *in);
void inbox_fini(struct inbox *in);

void inbox_node_init(struct inbox_node *n, enum inbox_kind kind, void *owner);

/* For any thread. */
void inbox_post(struct inbox *in, struct inbox_node *n, bool quiet);

/* For the loop's thread: the next post of n wakes the loop. Valid until n is
 * taken. */
void inbox_want(struct inbox *in, struct inbox_node *n);

/* For the loop's thread: returns all posted nodes, oldest first, or NULL. Read
 * a node's `next` before handling it, since it may be posted again. */
struct inbox_node *inbox_take(struct inbox *in);

/* For the loop's thread: posts the nodes of readable sockets. Returns when a
 * node is posted, or after timeout_ms (-1: no limit), or earlier. Call it once
 * a turn, with 0 if work is left. */
void inbox_sleep(struct inbox *in, int timeout_ms);
/* inbox_sleep() also returns while `fd` is readable (-1: none). */
void inbox_set_alarm(struct inbox *in, int fd);

/* The next six are for the loop's thread. `fd` must stay open until
 * inbox_unwatch(). False: the kernel watches no more. */
MUST_USE bool inbox_watch(struct inbox *in, struct inbox_socket *s, int fd,
                          struct inbox_node *node);
/* The same, but "readable" then means that a write wouldn't block. */
MUST_USE bool inbox_watch_writes(struct inbox *in, struct inbox_socket *s,
                                 int fd, struct inbox_node *node);
bool inbox_watches(const struct inbox *in, int fd);
/* Posts the socket's node once, when it's readable or no longer watched. */
void inbox_await(struct inbox *in, struct inbox_socket *s);
/* A read returned less than it asked for. */
void inbox_emptied(struct inbox_socket *s);
/* Accepts a socket that isn't watched. */
void inbox_unwatch(struct inbox *in, struct inbox_socket *s);

/* For a caller that waits for `fd` in its own event loop, instead of
 * inbox_sleep(). True: the inbox is empty, and the next post makes `fd`
 * readable. False: a node was posted meanwhile, and `fd` is readable. */
bool inbox_doze(struct inbox *in);
/* Makes `fd` readable until inbox_doze(), because there may be work left. */
void inbox_rouse(struct inbox *in);

/* For any thread and for signal handlers. */
void inbox_wake(struct inbox *in);

/* Returns whether inbox_wake() was called since the last call. */
bool inbox_woken(struct inbox *in);

#endif
