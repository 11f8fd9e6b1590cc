/* poll.c - the program's end of the queue of events. */
#include <stdio.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "client/client.h"
#include "client/sessions/roles.h"
#include "client/system.h"
#include "util/text/json.h"

static struct event_node *pop(struct events *q)
{
    struct list_node *first = list_first(&q->queue);
    if (first == NULL) {
        return NULL;
    }
    /* list_remove() does this, too, but clang-tidy can't follow it there. */
    q->queue.head.next = first->next;
    list_remove(first);
    if (--q->n == 0 && q->fd_asked) {
        eventfd_t count = 0;
        (void)eventfd_read(q->fd, &count);
    }
    return LIST_OWNER(first, struct event_node, node);
}

static void event_free(struct event_node *n)
{
    stop_cancel(n->stop); /* the program never handled it */
    stop_drop(NULL, n->stop);
    free(n->message);
    free(n->raw != n->small_raw ? n->raw : NULL);
    free(n);
}

/* Returns the first event that still applies; NULL: none. */
static struct event_node *take(struct baton *b)
{
    struct event_node *n = pop(&b->events);
    while (n != NULL && !roles_fetch(b, n)) {
        event_free(n);
        n = pop(&b->events);
    }
    return n;
}

void events_forget_polled(struct baton *b)
{
    struct events *q = &b->events;
    if (q->polled == NULL) {
        return;
    }
    stop_drop(b, q->polled->stop);
    q->polled->stop = NULL;
    if (q->polled->event.type == BATON_DONE) {
        baton_reply_free(&q->polled_reply);
    }
    event_free(q->polled);
    q->polled = NULL;
    q->polled_raw = NULL;
}

/* Leaves the list unusable. */
static void free_all(struct list *events)
{
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(events); n != NULL; n = next) {
        next = list_after(events, n);
        event_free(LIST_OWNER(n, struct event_node, node));
    }
}

void events_fini(struct baton *b)
{
    struct events *q = &b->events;
    if (q->fd < 0) {
        return;
    }
    events_forget_polled(b);
    free_all(&q->buffered);
    free_all(&q->queue);
    free(q->json.at);
    free(q->memory.at);
    (void)close(q->fd);
}

/* Returns room for at least n bytes; the old content is lost. */
static void *make_space(struct event_buffer *r, size_t n)
{
    if (r->n < n) {
        free(r->at);
        *r = (struct event_buffer){client_alloc(n), n};
    }
    return r->at;
}

static const ProtobufCMessageDescriptor *raw_descriptor(enum raw_type type)
{
    switch (type) {
    case RAW_EVENT:
        return &pb__event__descriptor;
    case RAW_SESSION:
        return &pb__session_info__descriptor;
    case RAW_SCOPE:
        return &pb__leader_result__descriptor;
    case RAW_ROLE:
        return &pb__role_holder__descriptor;
    case RAW_MARK:
        return &pb__group_mark__descriptor;
    case RAW_NONE:
    case RAW_ANSWER:
        break;
    }
    return NULL;
}

/* Decodes the message that the event has kept as bytes; NULL: none. */
static const ProtobufCMessage *unfold(struct events *q)
{
    const struct event_node *n = q->polled;
    const ProtobufCMessageDescriptor *type = raw_descriptor(n->raw_type);
    if (type == NULL || q->polled_raw != NULL) {
        return q->polled_raw;
    }
    size_t bytes = 65536 + n->raw_n * 16;
    struct arena arena;
    arena_init(&arena, make_space(&q->memory, bytes), bytes);
    q->polled_raw =
        codec_decode(type, (struct bytes){n->raw, n->raw_n}, &arena);
    ASSERT(q->polled_raw != NULL); /* encoded by us */
    return q->polled_raw;
}

static const char *text_of(struct events *q)
{
    const ProtobufCMessage *m = unfold(q);
    if (m == NULL) {
        return "";
    }
    size_t bytes = 4096 + q->polled->raw_n * 12;
    char *text = make_space(&q->json, bytes);
    return json_write(m, JSON_SKIP_DEFAULTS, text, bytes) > 0 ? text : "";
}

static struct answer answer_in(const struct event_node *n)
{
    struct answer a = {
        .status = n->event.status, .body = n->raw, .body_n = n->raw_n};
    (void)snprintf(a.message, sizeof a.message, "%s",
                   n->message != NULL ? n->message : "");
    return a;
}

static void give_out(struct events *q, struct baton_event *out)
{
    struct event_node *n = q->polled;
    *out = n->event;
    out->json = q->without_json ? "" : text_of(q);
    out->scope = n->scope;
    out->device = n->names[0];
    out->tab = n->names[1];
    out->message = n->message != NULL ? n->message : "";
    out->kind = n->event.kind != NULL ? n->event.kind : "";
    if (n->wall_deadline_ms != 0) {
        uint64_t now_ms = client_now_ms();
        out->deadline_ms =
            n->wall_deadline_ms > now_ms ? n->wall_deadline_ms - now_ms : 0;
    }
    if (n->event.type == BATON_DONE) {
        struct answer a = answer_in(n);
        reply_fill(&q->polled_reply, &a);
        out->reply = &q->polled_reply;
    }
}

bool baton_poll(struct baton *b, int timeout_ms, struct baton_event *out)
{
    if (client_is_inherited(b)) {
        /* A loop around this call shouldn't spin. */
        client_sleep_ms(timeout_ms > 0 ? timeout_ms : 0);
        return false;
    }
    struct timespec until = {0};
    if (timeout_ms > 0) {
        until = events_later(timeout_ms);
    }
    (void)pthread_mutex_lock(&b->lock);
    struct events *q = &b->events;
    events_forget_polled(b);
    q->waiting = true;
    const bool full = q->n >= EVENTS_QUEUED_MAX / 2;
    int rc = 0;
    while ((q->polled = take(b)) == NULL && timeout_ms != 0 && rc == 0) {
        rc = timeout_ms < 0
                 ? client_wait(&b->arrived, &b->lock)
                 : pthread_cond_timedwait(&b->arrived, &b->lock, &until);
    }
    q->waiting = false;
    if (q->n == EVENTS_AHEAD - EVENTS_STEP) {
        (void)pthread_cond_signal(&b->fetched);
    }
    q->polled_ms = b->options.stall_ms != 0 ? client_now_ms() : 0;
    if (q->nudged_ms != 0 && q->n == 0) {
        eventfd_t nudge = 0;
        (void)eventfd_read(q->fd, &nudge);
    }
    q->nudged_ms = 0;
    const bool paused = full && q->n < EVENTS_QUEUED_MAX / 2;
    (void)pthread_mutex_unlock(&b->lock);
    if (paused) {
        link_loop_wake(b->loop);
    }
    if (q->polled == NULL) {
        return false;
    }
    /* The event left the queue, so no other thread uses it. */
    give_out(q, out);
    return true;
}

int baton_fd(struct baton *b)
{
    if (client_is_inherited(b)) {
        return -1;
    }
    struct events *q = &b->events;
    (void)pthread_mutex_lock(&b->lock);
    if (!q->fd_asked && q->n > 0) {
        (void)eventfd_write(q->fd, 1);
    }
    q->fd_asked = true;
    (void)pthread_mutex_unlock(&b->lock);
    return q->fd;
}

const ProtobufCMessage *client_polled(struct baton *b)
{
    struct events *q = &b->events;
    if (q->polled_raw == NULL && q->polled != NULL &&
        q->polled->raw_type == RAW_ANSWER) {
        struct answer a = answer_in(q->polled);
        free(q->memory.at);
        q->memory = (struct event_buffer){NULL, 0};
        Pb__ClientMessage *m = answer_decode(&a, &q->memory.at);
        q->polled_raw = m != NULL ? &m->base : NULL;
    }
    return q->polled != NULL ? unfold(q) : NULL;
}

void *client_keep_polled(struct baton *b)
{
    void *memory = b->events.memory.at;
    b->events.memory = (struct event_buffer){NULL, 0};
    return memory;
}
