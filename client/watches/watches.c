#include "client/watches/watches.h"

#include <string.h>

#include "client/client.h"
#include "client/names/names.h"
#include "client/sessions/own_partitions.h"
#include "client/sessions/roles.h"
#include "client/system.h"
#include "client/watches/group_set.h"
#include "client/watches/watch_events.h"
#include "client/watches/watch_progress.h"
#include "domain/retry.h"
#include "util/backoff.h"

/* A watch may be silent for long because nothing changes, or because its node
 * hangs. So after a silence the client pings the node. Both times together are
 * shorter than the lease. */
#define QUIET_PARTS  2
#define QUIET_MAX_MS 5000
#define PING_PARTS   5
#define PING_MAX_MS  2000
/* A watch looks this long for a node that keeps its next revision. After that,
 * only nodes that have answered a probe count: the others may never answer. */
#define SEARCH_MS 5000

enum baton_status watch_add(struct baton *b, const struct baton_watch *w,
                            bool of_lease)
{
    if (!of_lease && b->watchers_n >= WATCHES_MAX - 1) {
        return BATON_LIMIT;
    }
    struct watcher *made = client_alloc(sizeof *made);
    made->of_lease = of_lease;
    made->proven_ms = client_now_ms();
    if (w != NULL && (!names_keep(w->namespace_name, made->namespace_name) ||
                      !names_keep(w->group, made->group))) {
        free(made);
        return BATON_INVALID;
    }
    made->tag = w != NULL ? w->tag : 0;
    watch_init(&made->state, w != NULL ? w->from : 0);
    made->after = b->watchers;
    b->watchers = made;
    b->watchers_n += !of_lease;
    return BATON_OK;
}

void watch_narrow(struct baton *b, struct watcher *w, struct watch_groups to)
{
    ASSERT(w->id == 0);
    if (to.set) {
        w->set = group_set_open(client_random(b));
        return;
    }
    for (size_t i = 0; i < to.names.n; i++) {
        w->groups_n += to.names.data[i] == '\0';
    }
    w->groups = client_alloc(w->groups_n * sizeof *w->groups + to.names.n);
    char *name = memcpy(w->groups + w->groups_n, to.names.data, to.names.n);
    for (size_t i = 0; i < w->groups_n; i++, name += strlen(name) + 1) {
        w->groups[i] = name;
    }
}

struct watcher *watch_of_tag(const struct baton *b, uint64_t tag)
{
    struct watcher *w = b->watchers;
    while (w != NULL && (w->of_lease || w->tag != tag)) {
        w = w->after;
    }
    return w;
}

static void free_watcher(struct watcher *w)
{
    group_set_close(w->set);
    free((void *)w->groups);
    free(w);
}

static void forget_stream(struct baton *b, struct watcher *w)
{
    if (w->set != NULL) {
        group_set_end(b, w);
    }
    if (w->id != 0) {
        const bool known = map_take(&b->streams, w->id, w);
        ASSERT(known);
        w->id = 0;
    }
}

static void stop_stream(struct baton *b, struct watcher *w)
{
    if (w->id == 0) {
        return;
    }
    Pb__Unwatch op = PB__UNWATCH__INIT;
    op.id = w->id;
    Pb__ClientRequest request = request_of(&op.base);
    /* If the request can't be sent, the link breaks, which ends the watch,
     * too. */
    (void)links_request(b, w->endpoint, &request, b->next_stream_id++);
    forget_stream(b, w);
}

bool watch_remove(struct baton *b, uint64_t tag, bool of_lease)
{
    for (struct watcher **at = &b->watchers; *at != NULL; at = &(*at)->after) {
        struct watcher *w = *at;
        if (w->of_lease == of_lease && w->tag == tag) {
            stop_stream(b, w);
            *at = w->after;
            free_watcher(w);
            b->watchers_n -= !of_lease;
            return true;
        }
    }
    return false;
}

void watches_fini(struct baton *b)
{
    while (b->watchers != NULL) {
        struct watcher *w = b->watchers;
        b->watchers = w->after;
        free_watcher(w);
    }
    map_fini(&b->streams);
}

static struct event_node *watch_event(const struct watcher *w,
                                      enum baton_event_type type,
                                      uint64_t revision)
{
    return watch_event_make(type, (struct watch_place){w->tag, revision});
}

static void begin_again(struct baton *b, struct watcher *w, uint64_t now_ms,
                        uint64_t wait_ms)
{
    forget_stream(b, w);
    w->not_before_ms = now_ms + wait_ms;
}

static void end_search(struct watcher *w)
{
    w->without = 0;
    w->search_ms = 0;
}

static bool search_is_over(const struct watcher *w, uint64_t now_ms)
{
    return w->search_ms != 0 && now_ms >= w->search_ms + SEARCH_MS;
}

static void leave_node(struct baton *b, struct watcher *w, uint64_t now_ms)
{
    w->search_ms = w->search_ms == 0 ? now_ms : w->search_ms;
    stop_stream(b, w);
    begin_again(b, w, now_ms, 0);
}

/* Moves a watch to another node that may keep up, and may keep the next
 * revision. A lease's watch stays at the node that answers renewals. */
static bool move(struct baton *b, struct watcher *w, uint64_t now_ms)
{
    const route_set unproven =
        search_is_over(w, now_ms) ? ~probes_current(b, w->proven_ms) : 0;
    if (w->of_lease ||
        !route_has_other(&b->route, w->without | unproven, now_ms)) {
        end_search(w);
        return false;
    }
    leave_node(b, w, now_ms);
    return true;
}

/* Returns the node for the watch's next stream, or ROUTE_NONE. */
static uint32_t choose_node(struct baton *b, const struct watcher *w,
                            uint64_t now_ms)
{
    /* News of the client's own roles reaches the leader first. A watch that was
     * refused also goes to the leader: the node that refused is still up, and
     * would get the request again and again. */
    if (w->of_lease || w->failures > 0) {
        return probes_leader(b, now_ms);
    }
    const route_set current = probes_current(b, w->proven_ms);
    route_set best = current & ~w->without;
    if (best == 0 && search_is_over(w, now_ms)) {
        best = current;
    }
    return best != 0 ? (uint32_t)__builtin_ctz(best)
                     : route_any(&b->route, w->without, now_ms);
}

/* Any answer will do. Returns the request's id, or 0 if it couldn't be sent. */
static uint64_t ask_status(struct baton *b, uint32_t at)
{
    Pb__GetStatus op = PB__GET_STATUS__INIT;
    Pb__ClientRequest request = request_of(&op.base);
    const uint64_t id = b->next_stream_id++;
    return links_request(b, at, &request, id) ? id : 0;
}

static void open_stream(struct baton *b, struct watcher *w, uint64_t now_ms)
{
    const uint32_t at = choose_node(b, w, now_ms);
    if (at == ROUTE_NONE || !links_ready(b, at, now_ms)) {
        w->not_before_ms = now_ms + 20;
        return;
    }
    /* The watch's revisions would belong to a cluster that we can't name. */
    if (b->links[at].bootstrap.pending) {
        route_alone(&b->route, at, now_ms);
        w->not_before_ms = now_ms + 20;
        return;
    }
    bool reset = false;
    Pb__Watch op = PB__WATCH__INIT;
    op.namespace_ = w->namespace_name;
    op.group = w->group;
    op.lease = w->of_lease ? b->lease.id : 0;
    op.from = watch_start(&w->state, &reset);
    op.seen = w->seen;
    op.set = w->set != NULL;
    op.groups = w->groups;
    op.n_groups = w->groups_n;
    Pb__ClientRequest request = request_of(&op.base);
    uint64_t id = b->next_stream_id++;
    if (!links_request(b, at, &request, id)) {
        w->not_before_ms = now_ms + 20;
        return;
    }
    ASSERT(w->id == 0);
    w->id = id;
    map_put(&b->streams, id, w);
    w->endpoint = at;
    w->opened_ms = now_ms;
    w->behind_ms = 0;
    w->question = w->of_lease ? 0 : ask_status(b, at);
    if (w->set != NULL) {
        group_set_begin(w->set, op.from != 0);
    }
    if (w->of_lease) {
        w->renewed = b->lease.number;
        b->renew_now = true;
    }
    if (w->of_lease && op.from == 0) {
        roles_state_begin(b);
    }
    if (reset && !w->of_lease) {
        event_push(b, watch_event(w, BATON_WATCH_RESET, 0));
    }
}

static void end_removed(struct baton *b)
{
    struct watcher **at = &b->watchers;
    while (*at != NULL) {
        struct watcher *w = *at;
        if (!w->removed) {
            at = &w->after;
            continue;
        }
        stop_stream(b, w);
        *at = w->after;
        free_watcher(w);
        b->watchers_n--;
    }
}

static uint64_t ping_due_ms(const struct baton *b, uint32_t at)
{
    const struct client_link *l = &b->links[at];
    return l->pinged_ms > l->heard_ms
               ? l->pinged_ms +
                     links_timeout_ms(
                         b, at, links_patience_ms(b, PING_PARTS, PING_MAX_MS))
               : l->heard_ms + links_patience_ms(b, QUIET_PARTS, QUIET_MAX_MS);
}

static void ping(struct baton *b, uint32_t at, uint64_t now_ms)
{
    struct client_link *l = &b->links[at];
    const uint64_t heard_ms = links_heard_ms(b, at, now_ms);
    if (!l->up || now_ms < ping_due_ms(b, at)) {
        return;
    }
    if (l->pinged_ms > heard_ms) {
        links_suspect(b, at, now_ms);
        return;
    }
    (void)ask_status(b, at);
    l->pinged_ms = now_ms;
}

static uint64_t unheard_ms(const struct baton *b, const struct watcher *w)
{
    return w->question == 0
               ? UINT64_MAX
               : w->opened_ms +
                     links_timeout_ms(
                         b, w->endpoint,
                         links_patience_ms(b, QUIET_PARTS, QUIET_MAX_MS));
}

void watches_step(struct baton *b, uint64_t now_ms)
{
    end_removed(b);
    bool full = b->events.n >= EVENTS_QUEUED_MAX / 2;
    for (struct watcher *w = b->watchers; w != NULL; w = w->after) {
        /* The application fetches too slowly: the cluster keeps the events
         * until it has caught up. */
        bool paused = full && !w->of_lease;
        if (w->id == 0 && !paused && now_ms >= w->not_before_ms) {
            open_stream(b, w, now_ms);
        } else if (w->id != 0 && !w->of_lease && w->state.synced &&
                   b->events.n >= EVENTS_QUEUED_MAX &&
                   (w->set == NULL || !group_set_loads(w->set))) {
            /* Only a synced watch stops here: one that stops within the state
             * transfer would restart it from the beginning, again and again. */
            stop_stream(b, w);
        } else if (w->id != 0 && now_ms >= unheard_ms(b, w)) {
            links_suspect(b, w->endpoint, now_ms);
        } else if (w->id != 0) {
            ping(b, w->endpoint, now_ms);
        }
        if (w->id != 0 && w->set != NULL && !group_set_step(b, w, now_ms)) {
            w->without |= 1u << w->endpoint;
            (void)move(b, w, now_ms);
        }
        if (w->id != 0 && watch_progress_lags(b, w, now_ms)) {
            route_alone(&b->route, w->endpoint, now_ms);
            w->failures = 0;
            leave_node(b, w, now_ms);
        }
    }
    watch_progress_step(b, now_ms);
}

uint64_t watches_next_ms(const struct baton *b, uint64_t now_ms)
{
    uint64_t wake = watch_progress_next_ms(b, now_ms);
    bool full = b->events.n >= EVENTS_QUEUED_MAX / 2;
    for (const struct watcher *w = b->watchers; w != NULL; w = w->after) {
        if (w->id == 0 && (w->of_lease || !full)) {
            wake = min_u64(wake, w->not_before_ms);
        } else if (w->id != 0 && b->links[w->endpoint].up) {
            wake = min_u64(wake, ping_due_ms(b, w->endpoint));
            wake = min_u64(wake, unheard_ms(b, w));
            wake = w->set == NULL ? wake
                                  : min_u64(wake, group_set_next_ms(w->set));
        }
    }
    return wake;
}

static const char *end_of(const struct baton *b, const struct watcher *w,
                          const Pb__Event *e)
{
    if (!w->of_lease || e->kind != PB__EVENT_KIND__LEASE_ENDED ||
        e->lease != b->lease.id) {
        return NULL;
    }
    return e->cause == PB__CAUSE__CAUSE_EXPIRED
               ? "the lease expired: no renewal reached the cluster for as "
                 "long as its TTL"
               : "the lease was closed";
}

/* Stops at the end of the client's lease, and returns its cause; else NULL. */
static const char *deliver_own(struct baton *b, const struct watcher *w,
                               const Pb__EventBatch *batch)
{
    for (size_t i = 0; i < batch->n_events; i++) {
        const char *ended = end_of(b, w, batch->events[i]);
        if (ended != NULL) {
            return ended;
        }
        Pb__Event copy = *batch->events[i];
        copy.revision = batch->revision;
        roles_event(b, &copy);
    }
    return NULL;
}

static void deliver_batch(struct baton *b, const struct watcher *w,
                          const Pb__EventBatch *batch)
{
    const struct watch_place at = {w->tag, batch->revision};
    const Pb__Event *last = NULL;
    for (size_t i = 0; i < batch->n_events; i++) {
        if (w->set != NULL &&
            !group_set_wants(w->set, batch->events[i], batch->revision)) {
            continue;
        }
        if (last != NULL) {
            watch_event_push(b, at, last, true);
        }
        last = batch->events[i];
    }
    if (last != NULL) {
        watch_event_push(b, at, last, false);
    } else if (batch->n_events == 0 && (w->set != NULL || w->groups_n > 0)) {
        event_push(b, watch_event_make(BATON_WATCH_SYNCED, at));
    }
}

/* Returns why the client's lease has ended, if the part tells; else NULL. */
static const char *deliver_batches(struct baton *b, struct watcher *w,
                                   const Pb__WatchPart *part)
{
    const char *ended = NULL;
    for (size_t i = 0; i < part->n_batches && ended == NULL; i++) {
        const Pb__EventBatch *batch = part->batches[i];
        if (watch_batch(&w->state, batch->revision) != WATCH_DELIVER) {
            continue;
        }
        if (w->of_lease) {
            ended = deliver_own(b, w, batch);
        } else {
            deliver_batch(b, w, batch);
        }
    }
    return ended;
}

static void deliver_rows(struct baton *b, struct watcher *w,
                         const Pb__WatchPart *part)
{
    if (w->set != NULL) {
        group_set_rows(b, w, part);
        return;
    }
    if (part->n_sessions + part->n_scopes + part->n_roles == 0 ||
        watch_row(&w->state) != WATCH_DELIVER) {
        return;
    }
    if (!w->of_lease) {
        Pb__WatchPart shown = *part;
        shown.n_roles = w->with_roles ? part->n_roles : 0;
        watch_rows_push(b, w->tag, &shown);
        return;
    }
    /* The sessions' rows say which one leads. */
    for (size_t i = 0; i < part->n_sessions; i++) {
        roles_row(b, part->sessions[i]);
        own_partitions_row(b, part->sessions[i], part->revision);
    }
}

static void reset(struct baton *b, struct watcher *w)
{
    watch_reset(&w->state);
    if (w->of_lease) {
        roles_state_begin(b);
    } else {
        event_push(b, watch_event(w, BATON_WATCH_RESET, 0));
    }
    bool again = false;
    (void)watch_start(&w->state, &again);
}

static const char *take_part(struct baton *b, struct watcher *w,
                             const Pb__WatchPart *part, uint64_t now_ms)
{
    if (part->alone) {
        probes_behind(b, w->endpoint);
        route_alone(&b->route, w->endpoint, now_ms);
        (void)move(b, w, now_ms);
        return NULL;
    }
    /* This node no longer keeps the next revision, but another one may. */
    if (part->reset && w->state.synced) {
        w->without |= 1u << w->endpoint;
        if (move(b, w, now_ms)) {
            return NULL;
        }
    }
    w->seen = max_u64(w->seen, part->revision);
    /* The empty state of revision 0 is a state, too. Without `seen`, the next
     * node would take the watch for a reader of past events, and skip erased
     * ones without a reset. */
    if (part->synced && w->seen == 0) {
        w->seen = 1;
    }
    if (part->reset) {
        reset(b, w);
    }
    if (part->reset && w->set != NULL) {
        /* The node's set now depends on which changes were under way. */
        stop_stream(b, w);
        begin_again(b, w, now_ms, 0);
        return NULL;
    }
    deliver_rows(b, w, part);
    const char *ended = deliver_batches(b, w, part);
    if (ended != NULL) {
        return ended;
    }
    if (part->n_batches > 0) {
        end_search(w);
    }
    if (part->synced &&
        watch_synced(&w->state, part->revision) == WATCH_DELIVER) {
        if (w->of_lease) {
            roles_state_end(b, part->revision);
        } else {
            event_push(b, watch_event(w, BATON_WATCH_SYNCED, part->revision));
        }
    }
    if (part->lagging) {
        watch_lagging(&w->state);
        stop_stream(b, w);
        begin_again(b, w, now_ms, 0);
    }
    return NULL;
}

/* A watch was refused. COMPACTED restarts it from the full state, a temporary
 * error retries it, and any other error goes to the application. */
static void refused(struct baton *b, struct watcher *w,
                    const Pb__ClientMessage *m, uint64_t now_ms)
{
    static const struct backoff again = {20, 640};
    const bool at_leader = w->of_lease || w->failures > 0;
    uint64_t wait_ms = max_u64(m->retry_ms, backoff_ms(again, ++w->failures));
    /* This node won't give us the next revision. If it still counted as one
     * that may, a leader without that revision would send us back for ever. */
    w->without |= 1u << w->endpoint;
    if (w->set != NULL) {
        stop_stream(b, w); /* the node may have refused only a change */
    }
    if (token_asks_again(b, m, w->opened_ms, at_leader)) {
        begin_again(b, w, now_ms, 0);
        return;
    }
    if (m->status == PB__STATUS__COMPACTED) {
        if (move(b, w, now_ms)) {
            /* so open_stream() may take any node, not only the leader */
            w->failures = 0;
            return;
        }
        reset(b, w);
        w->state.started = false; /* reset() has reported the restart */
        begin_again(b, w, now_ms, 0);
        return;
    }
    if (status_is_temporary((enum baton_status)m->status)) {
        route_no_leader(&b->route, w->endpoint);
        begin_again(b, w, now_ms, wait_ms);
        return;
    }
    if (w->of_lease) {
        /* Only a renewal tells whether the lease lives. Without this watch the
         * client doesn't see its roles and soon loses the right to lead, so it
         * retries. */
        begin_again(b, w, now_ms, max_u64(wait_ms, 500));
        return;
    }
    struct event_node *n = watch_event(w, BATON_WATCH_FAILED, m->revision);
    n->event.status = (enum baton_status)m->status;
    event_set_message(n, m->message);
    event_push(b, n);
    forget_stream(b, w);
    (void)watch_remove(b, w->tag, false);
}

static void question_answered(struct baton *b, uint64_t id)
{
    for (struct watcher *w = b->watchers; w != NULL; w = w->after) {
        if (w->question == id && w->set != NULL) {
            group_set_heard(w->set);
        }
        w->question = w->question == id ? 0 : w->question;
    }
}

const char *watches_message(struct baton *b, uint32_t from,
                            const Pb__ClientMessage *m, uint64_t now_ms)
{
    if (watch_progress_take(b, from, m)) {
        return NULL;
    }
    struct watcher *w = map_get(&b->streams, m->id);
    if (w == NULL) {
        question_answered(b, m->id);
    }
    if (w == NULL || w->removed) {
        return NULL; /* not for a watch, or that has ended meanwhile */
    }
    ASSERT(w->endpoint == from);
    const bool is_part = m->result_case == PB__CLIENT_MESSAGE__RESULT_WATCH;
    if (w->set != NULL && (m->id != w->id || (is_part && m->watch->taken))) {
        group_set_answer(b, w, m, now_ms);
        return NULL;
    }
    if (m->status != PB__STATUS__OK) {
        refused(b, w, m, now_ms);
        return NULL;
    }
    w->failures = 0;
    if (w->set != NULL) {
        group_set_heard(w->set);
    }
    return is_part ? take_part(b, w, m->watch, now_ms) : NULL;
}

bool watches_hear(const struct baton *b, uint32_t from, uint64_t renewal)
{
    for (const struct watcher *w = b->watchers; w != NULL; w = w->after) {
        if (w->of_lease) {
            return w->id != 0 && w->endpoint == from && renewal > w->renewed;
        }
    }
    return false;
}

/* A node other than the leader may lag far behind, because of its disk or a cut
 * link, and still answer. A watch there would report a granted role only once
 * the node has caught up. */
void watches_lease_at(struct baton *b, uint32_t at, uint64_t revision,
                      uint64_t now_ms)
{
    for (struct watcher *w = b->watchers; w != NULL; w = w->after) {
        if (!w->of_lease) {
            continue;
        }
        w->seen = max_u64(w->seen, revision);
        if (w->id != 0 && w->endpoint != at) {
            stop_stream(b, w);
            begin_again(b, w, now_ms, 0);
        }
    }
}

uint64_t watches_lease_seen(const struct baton *b)
{
    const struct watcher *w = b->watchers;
    while (w != NULL && !w->of_lease) {
        w = w->after;
    }
    return w != NULL ? w->seen : 0;
}

void watches_lease_heard(struct baton *b, uint64_t revision)
{
    for (struct watcher *w = b->watchers; w != NULL; w = w->after) {
        if (w->of_lease) {
            watch_told(&w->state, revision);
        }
    }
}

void watches_lease_anew(struct baton *b, uint64_t now_ms)
{
    for (struct watcher *w = b->watchers; w != NULL; w = w->after) {
        if (w->of_lease) {
            stop_stream(b, w);
            watch_reset(&w->state);
            begin_again(b, w, now_ms, 0);
        }
    }
}

void watches_other_cluster(struct baton *b)
{
    for (struct watcher *w = b->watchers; w != NULL; w = w->after) {
        ASSERT(w->id == 0);
        w->seen = 0;
        reset(b, w);
    }
}

void watches_link_down(struct baton *b, uint32_t at, uint64_t now_ms)
{
    for (struct watcher *w = b->watchers; w != NULL; w = w->after) {
        if (w->id != 0 && w->endpoint == at) {
            begin_again(b, w, now_ms, 0);
        }
    }
}
