/* events.h - the queue of baton_poll(). */
#ifndef CLIENT_EVENTS_H
#define CLIENT_EVENTS_H

#include <time.h>

#include "client/baton.h"
#include "proto/codec.h"
#include "util/list.h"

/* Events that wait for baton_poll(); at this limit, watches pause. */
#define EVENTS_QUEUED_MAX 65536
/* From this many on, a client that only watches reads on in steps. They
 * grow with the queue, up to EVENTS_STEP. */
#define EVENTS_AHEAD    4096
#define EVENTS_STEP     1024
#define SCOPE_BYTES     (3 * NAME_BYTES_MAX + 3)
#define SMALL_RAW_BYTES 256 /* enough for an event with usual names */

enum raw_type {
    RAW_NONE,
    RAW_ANSWER,
    RAW_EVENT,
    RAW_SESSION,
    RAW_SCOPE,
    RAW_ROLE,
    RAW_MARK
};

struct event_node {
    struct list_node node;
    struct baton_event event;
    char *message;     /* NULL: empty, which is usual */
    struct stop *stop; /* of a BATON_LOST that a successor waits for */
    bool repeats;      /* a grant that the program may have had to ignore */
    enum raw_type raw_type;
    /* By the client's clock; event.deadline_ms is computed when the event is
     * fetched. */
    uint64_t wall_deadline_ms;
    uint8_t *raw; /* `small_raw`, or allocated */
    size_t raw_n;
    /* event_make() doesn't clear the rest, most of which stays unused. */
    uint8_t small_raw[SMALL_RAW_BYTES];
    char scope[SCOPE_BYTES];
    char names[2][NAME_BYTES_MAX + 1]; /* device, tab */
};

/* Memory that grows and is reused. All zero: none. */
struct event_buffer {
    void *at;
    size_t n;
};

struct events {
    struct list queue;
    /* These events wait for the answer that names their session. */
    struct list buffered;
    uint32_t n; /* in `queue` */
    uint64_t pushed_n;
    uint64_t step_n; /* pushed since events_await_fetching() */
    int fd; /* readable while n > 0, once the application asked for it */
    bool fd_asked;
    struct event_node *polled; /* the event that baton_poll() returned last */
    struct baton_reply polled_reply;
    /* the text and the message of `polled`, reused for the next event */
    struct event_buffer json;
    struct event_buffer memory;
    const ProtobufCMessage *polled_raw; /* NULL: none, or not decoded yet */
    bool without_json;
    bool waiting;       /* a thread is in baton_poll() */
    uint64_t polled_ms; /* when baton_poll() was called last */
    /* when `fd` was made readable to test whether the application reacts; 0: it
     * wasn't */
    uint64_t nudged_ms;
};

struct event_node *event_make(enum baton_event_type type);
void event_push(struct baton *b, struct event_node *n);
void event_set_scope(struct event_node *n, const char *namespace_name,
                     const char *group, const char *device);
void event_set_names(struct event_node *n, const char *device, const char *tab);
void event_set_message(struct event_node *n, const char *text);
void event_set_raw(struct event_node *n, enum raw_type type,
                   const ProtobufCMessage *m);
/* An application that waits for `fd` fetches nothing while no events come. This
 * makes `fd` readable, so that the application can show that it isn't hung. */
void events_nudge(struct baton *b, uint64_t now_ms);
/* When events_nudge() is due; UINT64_MAX: never. */
uint64_t events_nudge_ms(const struct baton *b);
/* True if the application has fetched nothing for so long that it must be
 * hung. */
bool events_stalled(const struct baton *b, uint64_t now_ms);
/* The deadline for a wait on one of the client's conditions. */
struct timespec events_later(int timeout_ms);
/* Releases the lock until the application has caught up, or for a moment. */
void events_await_fetching(struct baton *b);
struct event_counts {
    uint64_t pushed_n;
    uint64_t fetched_n; /* or dropped; the others wait */
};
/* Takes the lock. */
struct event_counts client_event_counts(struct baton *b);

/* --- poll.c --------------------------------------------------------------- */
/* The program is done with the event that it fetched last. */
void events_forget_polled(struct baton *b);
void events_fini(struct baton *b);
/* The message behind the event that baton_poll() returned last, valid as long
 * as that event; NULL if it has none. */
const ProtobufCMessage *client_polled(struct baton *b);
/* Hands that message's memory to the caller, which frees it. */
void *client_keep_polled(struct baton *b);

#endif
