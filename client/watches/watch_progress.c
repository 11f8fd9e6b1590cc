#include "client/watches/watch_progress.h"

#include "client/client.h"
#include "client/watches/group_set.h"

/* After an election, the nodes answer probes again one by one. A watch waits
 * this long for its own, because a move costs the cluster more. */
#define BEHIND_MS 1000

/* True while a state arrives. Another node would send it from its beginning,
 * so on a slow link no node would ever finish. */
static bool is_loading(struct baton *b, const struct watcher *w,
                       uint64_t now_ms)
{
    return (!w->state.synced || (w->set != NULL && group_set_loads(w->set))) &&
           !b->links[w->endpoint].probes.refused &&
           now_ms < links_heard_ms(b, w->endpoint, now_ms) + BEHIND_MS;
}

/* Returns the nodes that the watch needs probed. While the program fetches
 * slowly, answers wait behind events, so a late one is no fault of the node. */
static route_set nodes_to_probe(const struct baton *b, const struct watcher *w,
                                uint64_t now_ms)
{
    if (w->of_lease || now_ms < w->proven_ms + PROBE_OWN_MS) {
        return 0;
    }
    if (now_ms >= w->proven_ms + PROBE_ALL_MS && b->events.n < EVENTS_AHEAD) {
        return ROUTE_ALL;
    }
    return w->id != 0 ? 1u << w->endpoint : 0;
}

bool watch_progress_lags(struct baton *b, struct watcher *w, uint64_t now_ms)
{
    const route_set current =
        nodes_to_probe(b, w, now_ms) == ROUTE_ALL
            ? probes_current(b, w->proven_ms + PROBE_OWN_MS)
            : 0;
    if (current == 0 || (current >> w->endpoint & 1) != 0) {
        w->behind_ms = 0;
        return false;
    }
    w->behind_ms = w->behind_ms == 0 ? now_ms : w->behind_ms;
    return now_ms >= w->behind_ms + BEHIND_MS && !is_loading(b, w, now_ms);
}

void watch_progress_step(struct baton *b, uint64_t now_ms)
{
    route_set wanted = 0;
    for (const struct watcher *w = b->watchers; w != NULL; w = w->after) {
        wanted |= nodes_to_probe(b, w, now_ms);
    }
    probes_send(b, wanted, now_ms);
}

uint64_t watch_progress_next_ms(const struct baton *b, uint64_t now_ms)
{
    uint64_t wake = UINT64_MAX;
    route_set wanted = 0;
    for (const struct watcher *w = b->watchers; w != NULL; w = w->after) {
        wanted |= nodes_to_probe(b, w, now_ms);
        if (!w->of_lease && now_ms < w->proven_ms + PROBE_OWN_MS) {
            wake = min_u64(wake, w->proven_ms + PROBE_OWN_MS);
        }
    }
    return min_u64(wake, probes_next_ms(b, wanted));
}

static bool is_stalled(const struct watcher *w, const Pb__ClientMessage *m)
{
    if (m->result_case != PB__CLIENT_MESSAGE__RESULT_ACCESS) {
        return false;
    }
    for (size_t i = 0; i < m->access->n_stalled_watches; i++) {
        if (m->access->stalled_watches[i] == w->id) {
            return true;
        }
    }
    return false;
}

/* The proof covers the watches that the node had when the probe arrived. A node
 * can keep up in memory while its disk hangs, so the proof doesn't cover a
 * watch that waits for that disk. */
bool watch_progress_take(struct baton *b, uint32_t from,
                         const Pb__ClientMessage *m)
{
    if (!probes_take(b, from, m)) {
        return false;
    }
    const uint64_t proven_ms = b->links[from].probes.proven_ms;
    for (struct watcher *w = b->watchers; w != NULL; w = w->after) {
        if (w->id != 0 && w->endpoint == from && w->opened_ms <= proven_ms &&
            w->proven_ms < proven_ms && !is_stalled(w, m)) {
            w->proven_ms = proven_ms;
            w->search_ms = 0;
        }
    }
    return true;
}

uint64_t watch_progress_age_ms(const struct baton *b, uint64_t tag,
                               uint64_t now_ms)
{
    uint64_t oldest_ms = now_ms;
    for (const struct watcher *w = b->watchers; w != NULL; w = w->after) {
        if (!w->of_lease && !w->removed && (tag == 0 || w->tag == tag)) {
            oldest_ms = min_u64(oldest_ms, w->proven_ms);
        }
    }
    return now_ms - oldest_ms;
}
