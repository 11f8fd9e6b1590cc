/* A program that speaks only HTTP may never hear that it should stop. If the
 * cluster takes its baton away, the successor begins at the latest when the
 * last `leads_ms` has run out. */
#include <stdlib.h>
#include <string.h>

#include "client/events.h"
#include "relay/api/backend_inner.h"

struct late_stop {
    struct waiter waiter;
    uint32_t timer;
    uint64_t session;
    uint64_t epoch;
    char scope[SCOPE_BYTES]; /* NAMESPACE/GROUP, perhaps with /DEVICE */
};

void stops_add(struct backend_client *c, const struct baton_event *lost,
               uint64_t at_ms)
{
    struct late_stop *s = calloc(1, sizeof *s);
    ASSERT(s != NULL);
    s->session = lost->session;
    s->epoch = lost->epoch;
    memcpy(s->scope, lost->scope, strnlen(lost->scope, sizeof s->scope - 1));
    heap_put(&c->stops, (struct heap_item){at_ms, 0, &s->timer});
}

/* After a failure, the successor waits until the cluster's own time is over. */
static void on_stopped(struct waiter *w, const struct baton_reply *reply)
{
    (void)reply;
    free(LIST_OWNER(w, struct late_stop, waiter));
}

uint64_t stops_tick(struct backend_client *c, uint64_t now_ms)
{
    struct heap_item due;
    while (heap_take(&c->stops, now_ms, &due)) {
        struct late_stop *s = LIST_OWNER(due.place, struct late_stop, timer);
        char *group = strchr(s->scope, '/');
        ASSERT(group != NULL);
        *group++ = '\0';
        char *device = strchr(group, '/');
        if (device != NULL) {
            *device++ = '\0';
        }
        const struct baton_handover h = {.scope = {s->scope, group, device},
                                         .session = s->session,
                                         .epoch = s->epoch};
        const struct baton_call call = waiter_call(&s->waiter, on_stopped);
        waiter_submitted(&s->waiter, baton_stopped(c->baton, &call, &h));
    }
    return heap_at(&c->stops, 1);
}
