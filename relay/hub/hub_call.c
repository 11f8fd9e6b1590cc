/* Queues the hub's calls to the cluster, and decides which call may start next,
 * so that no user and no kind of work delays the others for long. hub_call.h
 * describes the classes and the turns. */
#include "relay/hub/hub_call.h"

#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

/* Limits the bytes of the writes that are *out*: sent, and not yet answered.
 * The cluster takes a relay's commands in order, so even a hand-off waits for
 * the bytes before it. */
#define OUT_BYTES_MAX (1u << 20)
/* A small write is exempt from that limit, or one user's large writes could
 * delay it. At most 256 writes are out, so small writes add at most
 * OUT_BYTES_MAX. */
#define SMALL_BYTES_MAX (OUT_BYTES_MAX / 256)
/* The cost of a call without its data: roughly its names and its answer. */
#define CALL_BYTES 256

/* The most calls of each class that are out at once. Reads and writes have a
 * lower limit, because each can occupy the memory of a whole page of
 * results. */
static const uint32_t out_max[CALL_CLASSES] = {[CALLS_URGENT] = UINT32_MAX,
                                               [CALLS_SESSIONS] = 2048,
                                               [CALLS_WRITES] = 256,
                                               [CALLS_READS] = 256};

static struct pending_call *copy_call(struct hub *h,
                                      const struct pending_call *c)
{
    struct pending_call *copy = hub_alloc(sizeof *copy);
    *copy = *c;
    copy->next = NULL;
    copy->state = hub_copy(c->state);
    if (!c->correlation.known) {
        copy->correlation = h->correlation;
    }
    if (c->device != NULL) {
        copy->device = strdup(c->device);
        ASSERT(copy->device != NULL);
    }
    if (c->group_name != NULL) {
        copy->group_name = strdup(c->group_name);
        ASSERT(copy->group_name != NULL);
    }
    if (c->group != NULL) {
        hub_group_hold(c->group);
    }
    h->tag++;
    copy->tag = h->tag;
    if (hub_call_gives_up(copy)) {
        map_put(&h->sessions.give_ups, copy->session, copy);
    }
    return copy;
}

struct pending_call *hub_call(struct hub *h, const struct pending_call *c)
{
    struct pending_call *copy = copy_call(h, c);
    hub_call_due(h, copy);
    return copy;
}

struct pending_call *hub_call_again(struct hub *h, const struct pending_call *c)
{
    return hub_call_later(h, c, HUB_AGAIN_MS);
}

struct pending_call *hub_call_later(struct hub *h, const struct pending_call *c,
                                    uint32_t delay_ms)
{
    struct pending_call *copy = copy_call(h, c);
    copy->timer = 0;
    heap_put(&h->timers, (struct heap_item){h->now_ms + delay_ms,
                                            HUB_TIMER_CALL, &copy->timer});
    return copy;
}

struct pending_call hub_lead_call(const struct tab *t, enum hub_call_type type,
                                  Pb__Level level)
{
    return (struct pending_call){
        .type = type,
        .level = level,
        .group = t->device->group,
        .device = level == PB__LEVEL__LEVEL_GROUP ? NULL : t->device->name,
        .session = t->state.session,
        .epoch = t->lead[level - 1].epoch, /* levels count from 1 */
        .failing = t->capabilities.failing,
    };
}

/* --- turns ---------------------------------------------------------------- */

/* Returns the call's queue. A group has none for CALLS_URGENT (0), so its array
 * begins with class 1. */
static struct user_calls *user_of(struct hub *h, const struct pending_call *c)
{
    return c->class == CALLS_URGENT ? &h->urgent
                                    : &c->group->calls[c->class - 1];
}

/* Lets the user wait for a turn, if the user has a call, may start it, and
 * isn't waiting already. */
static void offer_turn(struct hub *h, struct user_calls *user)
{
    const struct pending_call *c = user->first;
    if (c != NULL && user->position == 0 &&
        (c->class != CALLS_SESSIONS || user->out < USER_JOBS_OUT_MAX)) {
        /* The 0 sets no lower bound for the user's turn
         * (relay/common/fair.h). */
        (void)fair_put(&h->classes[c->class].users, &user->position,
                       CALL_BYTES + c->write_bytes, 0);
    }
}

void hub_call_due(struct hub *h, struct pending_call *c)
{
    struct user_calls *user = user_of(h, c);
    *(user->first == NULL ? &user->first : &user->last->next) = c;
    user->last = c;
    offer_turn(h, user);
}

/* While the cluster doesn't answer, a single call for a session probes it,
 * instead of one for each tab. */
static bool may_start(const struct hub *h, const struct pending_call *c)
{
    const struct class_calls *calls = &h->classes[c->class];
    if (c->class == CALLS_SESSIONS && h->failures > 0) {
        return calls->out == 0 && h->now_ms >= h->probe_ms;
    }
    return calls->out < out_max[c->class] &&
           (c->write_bytes <= SMALL_BYTES_MAX ||
            calls->out_bytes + c->write_bytes <= OUT_BYTES_MAX);
}

bool hub_call_has_spare(const struct hub *h, const struct hub_group *g,
                        uint32_t write_bytes)
{
    const struct class_calls *calls = &h->classes[CALLS_WRITES];
    const uint32_t free_n = out_max[CALLS_WRITES] - calls->out;
    return g->calls[CALLS_WRITES - 1].out < free_n &&
           calls->out_bytes + write_bytes <= OUT_BYTES_MAX / 2;
}

struct pending_call *hub_call_take(struct hub *h)
{
    for (struct class_calls *calls = h->classes;
         calls < h->classes + CALL_CLASSES; calls++) {
        uint32_t *position = fair_first(&calls->users);
        struct user_calls *user =
            position == NULL
                ? NULL
                : LIST_OWNER(position, struct user_calls, position);
        if (user != NULL && may_start(h, user->first)) {
            struct pending_call *c = user->first;
            fair_take(&calls->users);
            user->first = c->next;
            user->out++;
            calls->out++;
            calls->out_bytes += c->write_bytes;
            offer_turn(h, user);
            return c;
        }
    }
    return NULL;
}

void hub_call_end(struct hub *h, const struct pending_call *c)
{
    struct user_calls *user = user_of(h, c);
    ASSERT(user->out > 0);
    if (hub_call_gives_up(c)) {
        (void)map_take(&h->sessions.give_ups, c->session, c);
    }
    user->out--;
    h->classes[c->class].out--;
    h->classes[c->class].out_bytes -= c->write_bytes;
    offer_turn(h, user);
}
