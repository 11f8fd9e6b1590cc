#include "sim/library/shared_renewals.h"

#include <stdlib.h>
#include <string.h>

#include "sim/relay/relay_world.h"
#include "sim/workers/handover_oracle.h"
#include "sim/workers/worker_oracle.h"

/* as in the libraries */
#define GATHER_MS     20u
#define ITEM_RETRY_MS 100u
/* of the lists: they also name a closed session */
#define CLOSED_PERMILLE 100u

void shared_renewals_init(struct shared_renewals *all,
                          const struct relay_route *route)
{
    *all = (struct shared_renewals){.send_ms = 0};
    for (size_t i = 0; i < countof(all->lists); i++) {
        all->lists[i].route = *route;
    }
}

static void put(struct shared_renewal *renewal, struct shared_renewal **place)
{
    if (renewal->place != NULL) {
        *renewal->place = NULL;
    }
    renewal->place = place;
    if (place != NULL) {
        *place = renewal;
    }
}

void shared_renewals_add(struct shared_renewals *all,
                         struct shared_renewal *renewal)
{
    size_t at = 0;
    while (all->queue[at] != NULL) {
        at++;
        ASSERT(at < countof(all->queue));
    }
    put(renewal, &all->queue[at]);
    renewal->route->due_ms = UINT64_MAX;
    if (all->send_ms == 0) {
        all->send_ms = renewal->route->process->now_ms + GATHER_MS;
    }
}

void shared_renewal_leave(struct shared_renewal *renewal)
{
    if (renewal->place != NULL) {
        put(renewal, NULL);
        renewal->route->due_ms = renewal->route->process->now_ms;
    }
}

/* Makes a route without a request go on from where another one is. */
static void follow(struct relay_route *route, const struct relay_route *other)
{
    if (route->relay != other->relay) {
        relay_route_abort(route);
        route->relay = other->relay;
    }
    route->timeouts_n = other->timeouts_n;
}

/* --- requests ------------------------------------------------------------- */

static bool is_wanted(const struct renewal_list *list)
{
    bool wanted = false;
    for (uint32_t i = 0; i < list->sessions_n; i++) {
        wanted = wanted || list->renewals[i] != NULL;
    }
    return wanted;
}

/* A queued session is in no list, so not all lists are wanted. */
static struct renewal_list *spare_list(struct shared_renewals *all)
{
    struct renewal_list *spare = NULL;
    for (size_t i = 0; i < countof(all->lists); i++) {
        if (all->lists[i].sessions_n == 0) {
            return &all->lists[i];
        }
        spare = is_wanted(&all->lists[i]) ? spare : &all->lists[i];
    }
    ASSERT(spare != NULL);
    relay_route_abort(&spare->route);
    spare->sessions_n = 0;
    return spare;
}

static void append(struct renewal_list *list, json_t *items, const char *handle,
                   const char *seen)
{
    list->sessions[list->sessions_n++] = strtoull(handle, NULL, 10);
    (void)json_array_append_new(
        items, json_pack("{s:s, s:s*}", "session", handle, "seen", seen));
}

/* Waits end on a common grid, so that short lists return together and merge. */
static uint64_t wait_ms_of(const struct shared_renewal *renewal)
{
    const uint64_t now_ms = renewal->route->process->now_ms;
    return renewal->seen != NULL ? renewal->wait_ms - now_ms % renewal->wait_ms
                                 : 0;
}

static void send_queue(struct shared_renewals *all,
                       const struct relay_route *first)
{
    struct renewal_list *list = spare_list(all);
    json_t *items = json_array();
    uint64_t wait_ms = UINT64_MAX;
    uint64_t patience_ms = 0;
    if (all->closed[0] != 0 &&
        process_chance(first->process, CLOSED_PERMILLE)) {
        append(list, items, all->closed, NULL);
    }
    for (size_t i = 0; i < countof(all->queue); i++) {
        struct shared_renewal *renewal = all->queue[i];
        if (renewal != NULL) {
            put(renewal, &list->renewals[list->sessions_n]);
            append(list, items, renewal->handle, renewal->seen);
            wait_ms = min_u64(wait_ms, wait_ms_of(renewal));
            patience_ms = max_u64(patience_ms, renewal->patience_ms);
        }
    }
    follow(&list->route, first);
    relay_route_write(&list->route, "/v1/sessions",
                      json_pack("{s:s, s:o, s:I}", "op", "renew", "sessions",
                                items, "wait_ms", (json_int_t)wait_ms));
    relay_route_ask(&list->route, wait_ms + patience_ms);
}

/* --- answers -------------------------------------------------------------- */

/* Takes a session out of its list. NULL: it has left before. */
static struct shared_renewal *release(struct renewal_list *list, uint32_t at)
{
    struct shared_renewal *renewal = list->renewals[at];
    if (renewal != NULL) {
        put(renewal, NULL);
        follow(renewal->route, &list->route);
        renewal->route->sent_ms = list->route.sent_ms;
        renewal->route->due_ms = list->route.due_ms;
    }
    return renewal;
}

/* Without an answer, each session repeats its renewal at the next relay. */
static void end_if_failed(struct renewal_list *list)
{
    if (!list->route.waits) {
        for (uint32_t i = 0; i < list->sessions_n; i++) {
            (void)release(list, i);
        }
        list->sessions_n = 0;
    }
}

static bool has_expired(const json_t *item)
{
    return strcmp(relay_route_text(item, "error"), "EXPIRED") == 0;
}

/* W19: the relay has reported the end of a session that is still renewed. */
static void check_expired(const struct renewal_list *list, uint64_t session)
{
    struct sim_world *w = list->route.process->world;
    if (!worker_oracle_calm_since(w, w->now_us)) {
        return;
    }
    if (handover_oracle_was_erased(w->relays->handovers, session)) {
        w->coverage.excused_session_erased++;
        return;
    }
    sim_world_fail(w, SIM_NOT_LIVE, "W19",
                   "no fault is active, but session %llu has expired in a list "
                   "of %u renewals",
                   (unsigned long long)session, list->sessions_n);
}

/* W19 */
static void check_items(const struct renewal_list *list, const json_t *items)
{
    struct sim_world *w = list->route.process->world;
    uint32_t expired_n = 0;
    for (uint32_t i = 0; i < list->sessions_n; i++) {
        const json_t *item = json_array_get(items, i);
        const unsigned long long id = list->sessions[i];
        if (strtoull(relay_route_text(item, "session"), NULL, 10) != id) {
            sim_world_fail(w, SIM_UNSAFE, "W19",
                           "the answer to a list of %u renewals lacks session "
                           "%llu in place %u",
                           list->sessions_n, id, i);
        } else if (has_expired(item) && list->renewals[i] != NULL) {
            check_expired(list, id);
        }
        expired_n += has_expired(item);
    }
    w->coverage.lists_renewed += list->sessions_n > 1;
    w->coverage.lists_partly_expired +=
        expired_n > 0 && expired_n < list->sessions_n;
}

static void give_item(struct shared_renewal *renewal, json_t *item)
{
    if (json_object_get(item, "error") == NULL) {
        renewal->answered(renewal, &(struct route_answer){ROUTE_OK, item});
    } else if (has_expired(item)) {
        renewal->answered(renewal, &(struct route_answer){ROUTE_GONE, item});
    } else {
        renewal->route->due_ms += ITEM_RETRY_MS;
    }
}

static void take_answer(struct renewal_list *list,
                        const struct route_answer *answer)
{
    const json_t *items = json_object_get(answer->json, "sessions");
    if (answer->status == ROUTE_OK || answer->status == ROUTE_GONE) {
        check_items(list, items);
    }
    for (uint32_t i = 0; i < list->sessions_n; i++) {
        struct shared_renewal *renewal = release(list, i);
        if (renewal != NULL && i < json_array_size(items)) {
            give_item(renewal, json_array_get(items, i));
        } else if (renewal != NULL && answer->status != ROUTE_OK) {
            renewal->answered(renewal, answer);
        }
    }
}

void shared_renewals_take(struct shared_renewals *all,
                          const struct process_input *in)
{
    for (size_t i = 0; i < countof(all->lists); i++) {
        struct renewal_list *list = &all->lists[i];
        struct route_answer answer;
        if (relay_route_take_answer(&list->route, in, &answer)) {
            take_answer(list, &answer);
            json_decref(answer.json);
        }
        end_if_failed(list);
    }
}

/* --- the turn ------------------------------------------------------------- */

static void send_if_due(struct shared_renewals *all, uint64_t now_ms)
{
    if (all->send_ms == 0 || now_ms < all->send_ms) {
        return;
    }
    all->send_ms = 0;
    for (size_t i = 0; i < countof(all->queue); i++) {
        if (all->queue[i] != NULL) {
            send_queue(all, all->queue[i]->route);
        }
    }
}

uint64_t shared_renewals_turn(struct shared_renewals *all)
{
    send_if_due(all, all->lists[0].route.process->now_ms);
    uint64_t next_ms = all->send_ms != 0 ? all->send_ms : UINT64_MAX;
    for (size_t i = 0; i < countof(all->lists); i++) {
        struct renewal_list *list = &all->lists[i];
        if (list->sessions_n > 0) {
            (void)relay_route_is_due(&list->route);
            end_if_failed(list);
            next_ms = min_u64(next_ms, list->route.due_ms);
        }
    }
    return next_ms;
}
