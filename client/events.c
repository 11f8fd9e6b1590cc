#include "client/events.h"

#include <string.h>
#include <sys/eventfd.h>

#include "client/client.h"

struct event_node *event_make(enum baton_event_type type)
{
    struct event_node *n = malloc(sizeof *n);
    ASSERT(n != NULL);
    memset(n, 0, offsetof(struct event_node, small_raw));
    n->scope[0] = '\0';
    n->names[0][0] = '\0';
    n->names[1][0] = '\0';
    n->event.type = type;
    return n;
}

/* Appends text to the n bytes in `out`, truncated to fit. Returns the new
 * length. printf() would take most of the time per event. */
static size_t put(char *out, size_t out_bytes, size_t n, const char *text)
{
    const size_t more = strnlen(text, out_bytes - n - 1);
    memcpy(out + n, text, more);
    out[n + more] = '\0';
    return n + more;
}

void event_set_scope(struct event_node *n, const char *namespace_name,
                     const char *group, const char *device)
{
    const size_t space = sizeof n->scope;
    size_t used = put(n->scope, space, 0, namespace_name);
    used = put(n->scope, space, used, "/");
    used = put(n->scope, space, used, group);
    n->event.group_scope = device == NULL || device[0] == '\0';
    if (!n->event.group_scope) {
        used = put(n->scope, space, used, "/");
        (void)put(n->scope, space, used, device);
    }
}

void event_set_names(struct event_node *n, const char *device, const char *tab)
{
    (void)put(n->names[0], sizeof n->names[0], 0, device);
    (void)put(n->names[1], sizeof n->names[1], 0, tab);
}

void event_set_message(struct event_node *n, const char *text)
{
    ASSERT(n->message == NULL);
    if (text[0] != '\0') {
        size_t bytes = strnlen(text, BATON_MESSAGE_BYTES - 1) + 1;
        n->message = client_alloc(bytes);
        memcpy(n->message, text, bytes - 1);
    }
}

void event_set_raw(struct event_node *n, enum raw_type type,
                   const ProtobufCMessage *m)
{
    ASSERT(n->raw == NULL);
    n->raw_type = type;
    n->raw = n->small_raw;
    n->raw_n = codec_encode(m, n->raw, sizeof n->small_raw);
    if (n->raw_n == 0) {
        const size_t bytes = codec_size(m);
        n->raw = client_alloc(bytes + 1);
        n->raw_n = codec_encode(m, n->raw, bytes + 1);
        ASSERT(n->raw_n == bytes);
    }
}

void event_push(struct baton *b, struct event_node *n)
{
    struct events *q = &b->events;
    list_append(&q->queue, &n->node);
    q->n++;
    q->pushed_n++;
    q->step_n++;
    if (q->n == 1 && q->fd_asked) {
        (void)eventfd_write(q->fd, 1);
    }
    (void)pthread_cond_signal(&b->arrived);
}

struct timespec events_later(int timeout_ms)
{
    struct timespec t;
    int rc = clock_gettime(CLOCK_MONOTONIC, &t);
    ASSERT(rc == 0);
    t.tv_sec += timeout_ms / 1000;
    t.tv_nsec += (long)(timeout_ms % 1000) * 1000000;
    if (t.tv_nsec >= 1000000000) {
        t.tv_nsec -= 1000000000;
        t.tv_sec++;
    }
    return t;
}

/* A namespace's state arrives faster than most programs fetch it, and a waiting
 * row takes a kilobyte. The wait is short, because a node keeps the revisions
 * behind a state only for so long: a slow program gets its state buffered. */
void events_await_fetching(struct baton *b)
{
    const struct timespec until = events_later(10);
    b->events.step_n = 0;
    (void)pthread_cond_timedwait(&b->fetched, &b->lock, &until);
}

struct event_counts client_event_counts(struct baton *b)
{
    const struct events *q = &b->events;
    (void)pthread_mutex_lock(&b->lock);
    const struct event_counts counts = {q->pushed_n, q->pushed_n - q->n};
    (void)pthread_mutex_unlock(&b->lock);
    return counts;
}

uint64_t events_nudge_ms(const struct baton *b)
{
    const struct events *q = &b->events;
    return b->options.stall_ms == 0 || !q->fd_asked || q->waiting ||
                   q->nudged_ms != 0
               ? UINT64_MAX
               : q->polled_ms + b->options.stall_ms / 2;
}

void events_nudge(struct baton *b, uint64_t now_ms)
{
    if (now_ms >= events_nudge_ms(b)) {
        b->events.nudged_ms = now_ms;
        (void)eventfd_write(b->events.fd, 1);
    }
}

bool events_stalled(const struct baton *b, uint64_t now_ms)
{
    const struct events *q = &b->events;
    const uint32_t stall_ms = b->options.stall_ms;
    if (stall_ms == 0 || q->waiting || now_ms <= q->polled_ms + stall_ms) {
        return false;
    }
    /* We may be late ourselves, so count from the wake-up. */
    return !q->fd_asked ||
           (q->nudged_ms != 0 && now_ms > q->nudged_ms + stall_ms / 2);
}
