#include "relay/hub/hub_call.h"

#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

/* The cluster takes a relay's commands in order, so each one waits for the
 * bytes before it. */
#define OUT_BYTES_MAX (1u << 20)
/* A small write needs no room, or one user's large ones could hold it up. All
 * small writes that are out have at most OUT_BYTES_MAX more. */
#define SMALL_BYTES_MAX (OUT_BYTES_MAX / 256)
/* the cost of a call without its data: about its names and its answer */
#define CALL_BYTES 256

/* Calls that are out at once. A read or write can have a page of memory. */
static const uint32_t out_max[CALL_CLASSES] = {[CALLS_URGENT] = UINT32_MAX,
                                               [CALLS_SESSIONS] = 2048,
                                               [CALLS_WRITES] = 256,
                                               [CALLS_READS] = 256};

static struct pending_call *copy_call(struct hub *h,
                                      const struct pending_call *c)
{
    struct pending_call *made = hub_alloc(sizeof *made);
    *made = *c;
    made->next = NULL;
    made->state = hub_copy(c->state);
    if (!c->correlation.known) {
        made->correlation = h->correlation;
    }
    if (c->device != NULL) {
        made->device = strdup(c->device);
        ASSERT(made->device != NULL);
    }
    if (c->group_name != NULL) {
        made->group_name = strdup(c->group_name);
        ASSERT(made->group_name != NULL);
    }
    if (c->group != NULL) {
        hub_group_hold(c->group);
    }
    h->tag++;
    made->tag = h->tag;
    return made;
}

struct pending_call *hub_call(struct hub *h, const struct pending_call *c)
{
    struct pending_call *made = copy_call(h, c);
    hub_call_due(h, made);
    return made;
}

struct pending_call *hub_call_again(struct hub *h, const struct pending_call *c)
{
    return hub_call_later(h, c, HUB_AGAIN_MS);
}

struct pending_call *hub_call_later(struct hub *h, const struct pending_call *c,
                                    uint32_t delay_ms)
{
    struct pending_call *made = copy_call(h, c);
    made->timer = 0;
    heap_put(&h->timers, (struct heap_item){h->now_ms + delay_ms,
                                            HUB_TIMER_CALL, &made->timer});
    return made;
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
        .epoch = t->lead[level - 1].epoch,
    };
}

/* --- turns ---------------------------------------------------------------- */

static struct user_calls *user_of(struct hub *h, const struct pending_call *c)
{
    return c->class == CALLS_URGENT ? &h->urgent
                                    : &c->group->calls[c->class - 1];
}

/* Gives the user a turn if it has a call and may start it. */
static void offer_turn(struct hub *h, struct user_calls *u)
{
    const struct pending_call *c = u->first;
    if (c != NULL && u->position == 0 &&
        (c->class != CALLS_SESSIONS || u->out < USER_JOBS_OUT_MAX)) {
        (void)fair_put(&h->classes[c->class].users, &u->position,
                       CALL_BYTES + c->write_bytes, 0);
    }
}

void hub_call_due(struct hub *h, struct pending_call *c)
{
    struct user_calls *u = user_of(h, c);
    *(u->first == NULL ? &u->first : &u->last->next) = c;
    u->last = c;
    offer_turn(h, u);
}

/* While the cluster doesn't answer, one call for a session probes it. */
static bool may_start(const struct hub *h, const struct pending_call *c)
{
    const struct class_calls *k = &h->classes[c->class];
    if (c->class == CALLS_SESSIONS && h->failures > 0) {
        return k->out == 0 && h->now_ms >= h->probe_ms;
    }
    return k->out < out_max[c->class] &&
           (c->write_bytes <= SMALL_BYTES_MAX ||
            k->out_bytes + c->write_bytes <= OUT_BYTES_MAX);
}

struct pending_call *hub_call_take(struct hub *h)
{
    for (struct class_calls *k = h->classes; k < h->classes + CALL_CLASSES;
         k++) {
        uint32_t *position = fair_first(&k->users);
        struct user_calls *u =
            position == NULL
                ? NULL
                : LIST_OWNER(position, struct user_calls, position);
        if (u != NULL && may_start(h, u->first)) {
            struct pending_call *c = u->first;
            fair_take(&k->users);
            u->first = c->next;
            u->out++;
            k->out++;
            k->out_bytes += c->write_bytes;
            offer_turn(h, u);
            return c;
        }
    }
    return NULL;
}

void hub_call_end(struct hub *h, const struct pending_call *c)
{
    struct user_calls *u = user_of(h, c);
    ASSERT(u->out > 0);
    u->out--;
    h->classes[c->class].out--;
    h->classes[c->class].out_bytes -= c->write_bytes;
    offer_turn(h, u);
}
