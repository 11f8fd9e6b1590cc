/* group_cache_random_test.c - relays watch a real registry, and clients
 * connect, disconnect and return, also to another relay. When everything has
 * settled, all clients of a group must have the same view, equal to the
 * registry. Each client must learn of every leader of its group once and in
 * order, or learn that it missed some.
 *
 * Each run draws new seeds and prints them. SEED=N replays one, and SEEDS=N
 * runs so many from there on. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include <cmocka.h>

#include "session/table/spelling.h"
#include "session/views.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/node/node_watch_rig.h"
#include "tests/unit/relay/group_cache_model.h"
#include "tests/unit/session/registry_noise.h"

#define RELAYS   3
#define CLIENTS  24
#define STEPS    2000
#define GRACE_MS 12000
#define AWAY     RELAYS
#define GRANTS   4096

static const char *const groups[] = {"alice", "bob", "chatroom-7", "crowd"};

struct relay {
    struct group_cache *views;
    bool watching;
    struct cached_group *held[countof(groups)]; /* those in its set */
    /* wasn't ready at some time since its clients got their last view */
    bool blind[countof(groups)];
};

/* Epochs of a group's scope, as the registry granted them. */
struct grants {
    uint32_t n;
    uint64_t epochs[GRANTS];
};

struct client {
    uint32_t relay;    /* AWAY: not connected */
    uint32_t shown_by; /* the relay of its last view */
    uint32_t at;       /* in `groups` */
    const char *group_name;
    struct grants *grants;
    struct cached_group *group;
    struct model *model;
    uint64_t led;  /* the client knows all leaders up to this epoch */
    uint64_t seen; /* its revision when it connected */
};

struct run {
    struct rig *rig;
    struct noise noise;
    struct relay relays[RELAYS];
    struct client clients[CLIENTS];
    struct grants grants[countof(groups)];
    uint32_t replays;
    uint32_t wholes;
    uint32_t recovered; /* full views without missed leaders */
    uint32_t missed;    /* former leaders that returning clients learned of */
    uint32_t views;
    uint32_t parts;
};

/* --- libbaton's part ------------------------------------------------------ */
static bool is_ready(const struct relay *r, uint32_t at)
{
    return r->held[at] != NULL && group_ready(r->held[at]);
}

/* The node needs space for its answer. */
static void tell_node(struct run *run, uint32_t relay, uint32_t at)
{
    const struct relay *r = &run->relays[relay];
    if (r->watching) {
        run->rig->clients[relay].room += 64;
        rig_put_group(run->rig, relay, groups[at],
                      r->held[at] == NULL ? 0 : group_number(r->held[at]));
    }
}

static void give(struct run *run, uint32_t relay, struct baton_event e,
                 const ProtobufCMessage *raw)
{
    group_cache_event(run->relays[relay].views, "acme", &e, raw,
                      run->rig->kit.time_ms);
    for (uint32_t i = 0; i < countof(groups); i++) {
        run->relays[relay].blind[i] |= !is_ready(&run->relays[relay], i);
    }
}

static void tap(void *arg, uint32_t relay, const Pb__ClientMessage *m)
{
    struct run *run = arg;
    const Pb__WatchPart *p = m->watch;
    uint64_t revision = p->revision;
    run->parts += p->n_loaded == 0 && p->n_sessions > 0;
    if (p->reset) {
        give(run, relay, (struct baton_event){.type = BATON_WATCH_RESET}, NULL);
        run->relays[relay].watching = false;
    }
    for (size_t i = 0; i < p->n_begun; i++) {
        give(run, relay, (struct baton_event){.type = BATON_WATCH_RESET},
             &p->begun[i]->base);
    }
    for (size_t i = 0; i < p->n_sessions; i++) {
        give(run, relay,
             (struct baton_event){.type = BATON_WATCH_SESSION,
                                  .revision = revision},
             &p->sessions[i]->base);
    }
    for (size_t i = 0; i < p->n_scopes; i++) {
        give(run, relay,
             (struct baton_event){.type = BATON_WATCH_SCOPE,
                                  .revision = revision},
             &p->scopes[i]->base);
    }
    for (size_t i = 0; i < p->n_batches; i++) {
        const Pb__EventBatch *b = p->batches[i];
        for (size_t j = 0; j < b->n_events; j++) {
            give(run, relay,
                 (struct baton_event){.type = BATON_WATCH_EVENT,
                                      .revision = b->revision,
                                      .more = j + 1 < b->n_events},
                 &b->events[j]->base);
        }
    }
    for (size_t i = 0; i < p->n_loaded; i++) {
        give(run, relay,
             (struct baton_event){.type = BATON_WATCH_SYNCED,
                                  .revision = revision},
             &p->loaded[i]->base);
    }
    if (p->synced) {
        give(run, relay,
             (struct baton_event){.type = BATON_WATCH_SYNCED,
                                  .revision = revision},
             NULL);
    }
}

/* --- the hub's part: presence between relays ------------------------------ */

/* Returns the group if the relay has a client in it, else NULL. */
static struct cached_group *group_at(const struct run *run, uint32_t relay,
                                     const char *name)
{
    for (uint32_t i = 0; i < CLIENTS; i++) {
        const struct client *c = &run->clients[i];
        if (c->relay == relay && strcmp(c->group_name, name) == 0) {
            return c->group;
        }
    }
    return NULL;
}

static void mail(struct run *run, uint32_t to, const char *name,
                 const struct presence *p)
{
    struct cached_group *g = group_at(run, to, name);
    if (g != NULL) {
        group_presence(run->relays[to].views, g, p, run->rig->kit.time_ms);
    }
}

/* Returns true if there were any. */
static bool share_endings(struct run *run, uint32_t relay)
{
    const struct relay *r = &run->relays[relay];
    struct cached_group *g = NULL;
    struct presence p;
    bool any = false;
    while (group_cache_next_ending(r->views, &g, &p)) {
        const bool tells = group_at(run, relay, group_name(g)) != NULL;
        for (uint32_t to = 0; tells && to < RELAYS; to++) {
            if (to != relay) {
                mail(run, to, group_name(g), &p);
            }
        }
        group_presence(r->views, g, &p, run->rig->kit.time_ms);
        any = true;
    }
    return any;
}

static void tell_all(struct run *run, const struct cached_group *g, uint32_t to)
{
    struct presence p;
    uint64_t cursor = 0;
    while (group_next_presence(g, &cursor, &p)) {
        mail(run, to, group_name(g), &p);
    }
}

/* The relay tells the group's others what it knows, and asks them. */
static void greet(struct run *run, const struct client *c)
{
    for (uint32_t other = 0; other < RELAYS; other++) {
        if (other != c->relay) {
            tell_all(run, c->group, other);
        }
    }
    for (uint32_t other = 0; other < RELAYS; other++) {
        const struct cached_group *g = group_at(run, other, c->group_name);
        if (other != c->relay && g != NULL) {
            tell_all(run, g, c->relay);
        }
    }
}

/* --- clients -------------------------------------------------------------- */

/* Returns the next grant after this epoch, or 0. */
static uint64_t next_grant(const struct grants *g, uint64_t after)
{
    uint32_t i = g->n;
    while (i > 0 && g->epochs[i - 1] > after) {
        i--;
    }
    return i < g->n ? g->epochs[i] : 0;
}

static void take(struct client *c, const Pb__View *view)
{
    Pb__View as = *view;
    /* The revision may only go back on a relay that is behind the previous
     * one, or whose other groups had no later event. */
    assert_true(view->revision == 0 || view->whole ||
                view->revision <= c->seen ||
                view->revision >= c->model->revision ||
                view->stream != c->model->stream);
    if (view_leader_is_old(view, c->seen)) {
        as.leader = NULL;
    }
    model_take(c->model, &as);
    const uint64_t epoch = as.leader != NULL ? as.leader->epoch : 0;
    if (epoch > c->led) {
        assert_int_equal(epoch, next_grant(c->grants, c->led));
        c->led = epoch;
    } else if (epoch != 0) {
        /* The leader is the same. Its backup may have changed. */
        const uint64_t next = next_grant(c->grants, epoch);
        assert_true(next == 0 || next > c->led);
    }
}

/* Sends all views that the client needs after its last one. A hub takes each
 * new connection's cursor for foreign. Here only those that are foreign count,
 * so that the others test the replay of mere changes. */
static void show(struct run *run, struct client *c)
{
    struct group_cache *v = run->relays[c->relay].views;
    struct view_cursor at = {.stream = c->model->stream,
                             .revision = c->model->revision,
                             .may_be_foreign = c->shown_by != c->relay};
    const uint64_t led = c->led;
    const Pb__View *view = NULL;
    bool whole = false;
    bool complete = false;
    bool recovered = false;
    c->seen = 0;
    c->shown_by = c->relay;
    while (group_cache_since(v, c->group, &at, &view)) {
        assert_false(complete);
        whole = whole || view->whole;
        complete = view->revision != 0;
        recovered = view->recovered;
        if (view->whole && !recovered) {
            /* The client missed some leaders and continues with the present
             * one. */
            c->led =
                view->leader->epoch != 0 ? view->leader->epoch - 1 : c->led;
        }
        take(c, view);
    }
    assert_true(complete);
    assert_true(recovered || whole);
    c->seen = max_u64(at.revision, c->model->revision);
    if (!recovered) {
        c->led = max_u64(c->led, c->model->revision);
    }
    run->missed += recovered && c->led > led;
    run->recovered += recovered && whole;
    run->wholes += whole;
    run->replays += !whole;
}

/* The relay may have missed events while it had no watch. So its clients get
 * the same views as returning ones. */
static void show_again(struct run *run, uint32_t relay)
{
    struct relay *r = &run->relays[relay];
    for (uint32_t i = 0; i < CLIENTS; i++) {
        struct client *c = &run->clients[i];
        if (c->relay == relay && r->blind[c->at] && is_ready(r, c->at)) {
            show(run, c);
            greet(run, c);
        }
    }
    for (uint32_t i = 0; i < countof(groups); i++) {
        r->blind[i] = !is_ready(r, i);
    }
}

static void drain(struct run *run, uint32_t relay)
{
    struct cached_group *g = NULL;
    const Pb__View *view = NULL;
    struct group_cache *v = run->relays[relay].views;
    show_again(run, relay);
    (void)share_endings(run, relay);
    while (group_cache_next_change(v, &g, &view)) {
        run->views++;
        for (uint32_t i = 0; i < CLIENTS; i++) {
            if (run->clients[i].relay == relay && run->clients[i].group == g) {
                take(&run->clients[i], view);
            }
        }
    }
}

static void connect_to(struct run *run, struct client *c, uint32_t relay)
{
    struct relay *r = &run->relays[relay];
    struct group_cache *v = r->views;
    if (r->held[c->at] == NULL) {
        r->held[c->at] = group_hold(v, "acme", c->group_name);
        tell_node(run, relay, c->at);
        (void)rig_pump(run->rig);
    }
    if (!is_ready(r, c->at)) {
        return;
    }
    show_again(run, relay);
    const bool first = group_at(run, relay, c->group_name) == NULL;
    c->relay = relay;
    c->group = group_hold(v, "acme", c->group_name);
    if (first) {
        group_missed_presence(c->group, run->rig->kit.time_ms);
    }
    show(run, c);
    if (first) {
        greet(run, c);
    }
}

static void disconnect(struct run *run, struct client *c)
{
    /* A hub shares them in the turn in which they arise. */
    (void)share_endings(run, c->relay);
    const uint32_t relay = c->relay;
    struct relay *r = &run->relays[relay];
    group_release(r->views, c->group);
    c->relay = AWAY;
    if (group_at(run, relay, c->group_name) == NULL &&
        noise_one_in(&run->noise, 2)) {
        group_release(r->views, c->group);
        r->held[c->at] = NULL;
        tell_node(run, relay, c->at);
    }
    c->group = NULL;
}

static void act(struct run *run)
{
    struct client *c = &run->clients[noise_below(&run->noise, CLIENTS)];
    if (c->relay == AWAY) {
        connect_to(run, c, noise_below(&run->noise, RELAYS));
    } else if (noise_one_in(&run->noise, 2)) {
        disconnect(run, c);
    } else if (noise_one_in(&run->noise, 3)) {
        group_pause(c->group);
    } else if (noise_one_in(&run->noise, 3)) {
        group_resume(c->group);
    } else {
        static const char *const devices[] = {"laptop", "phone", "tv"};
        static const char *const activities[] = {NULL, "", "types", "calls"};
        /* Mail between relays reaches all of them. */
        struct presence p = {
            .device = devices[noise_below(&run->noise, 3)],
            .number = run->rig->kit.index * 8 + noise_below(&run->noise, 8),
            .frozen = noise_one_in(&run->noise, 2),
            .gone = noise_one_in(&run->noise, 3),
            .activity = activities[noise_below(&run->noise, 4)],
        };
        for (uint32_t i = 0; i < RELAYS; i++) {
            const struct relay *r = &run->relays[i];
            if (r->held[c->at] != NULL) {
                group_presence(r->views, r->held[c->at], &p,
                               run->rig->kit.time_ms);
            }
        }
    }
}

/* --- the registry --------------------------------------------------------- */
static void note_grants(struct run *run)
{
    const struct registry *r = run->rig->kit.r;
    for (uint32_t i = 0; i < countof(groups); i++) {
        struct grants *g = &run->grants[i];
        struct scope_view scope;
        const uint32_t group = registry_next_by_key(r, codec_text("acme"),
                                                    codec_text(groups[i]), 0);
        if (group != 0 && registry_group_scope(r, group, &scope) &&
            scope.session != 0 &&
            (g->n == 0 || scope.epoch > g->epochs[g->n - 1])) {
            assert_true(g->n < GRANTS);
            g->epochs[g->n++] = scope.epoch;
        }
    }
}

static void apply(struct run *run, const Pb__Command *c)
{
    (void)kit_apply(&run->rig->kit, c);
    note_grants(run);
    noise_note(&run->noise, run->rig->kit.out);
    rig_publish(run->rig);
}

/* Frees the slots of deleted objects. */
static void checkpoint(struct run *run)
{
    static uint8_t memory[ROW_BYTES_MAX];
    struct arena arena;
    struct row_change change;
    arena_init(&arena, memory, sizeof memory);
    while (registry_rows_next(run->rig->kit.r, &arena, &change)) {
        arena_reset(&arena);
    }
}

static void step_registry(struct run *run)
{
    static struct message message;
    struct kit *k = &run->rig->kit;
    if (noise_one_in(&run->noise, 12)) {
        k->time_ms +=
            noise_below(&run->noise, noise_one_in(&run->noise, 9) ? 6000 : 700);
    }
    while (registry_due_ms(k->r) <= k->time_ms &&
           noise_one_in(&run->noise, 2) && kit_due_some(k, 1) == 1) {
        note_grants(run);
        noise_note(&run->noise, k->out);
        rig_publish(run->rig);
    }
    run->noise.term = k->term;
    noise_command(&run->noise, &message);
    apply(run, &message.command);
}

/* Restarts a watch, perhaps in the middle of its state. */
static void watch_again(struct run *run, uint32_t relay)
{
    struct rig *rig = run->rig;
    watches_close_conn(rig->ws, relay + 1);
    give(run, relay, (struct baton_event){.type = BATON_WATCH_RESET}, NULL);
    rig->clients[relay] = (struct rig_client){.takes = true, .room = 64};
    run->relays[relay].watching = true;
    (void)rig_watch(rig, relay, (struct rig_filter){.namespace_name = "acme"});
    for (uint32_t i = 0; i < countof(groups); i++) {
        tell_node(run, relay, i);
    }
}

/* Mail about an end may cause more, but not for ever. */
static void settle_presence(struct run *run)
{
    bool any = true;
    for (uint32_t round = 0; any; round++) {
        assert_true(round < 10);
        any = false;
        for (uint32_t i = 0; i < RELAYS; i++) {
            any = share_endings(run, i) || any;
        }
    }
}

/* Delivers everything and waits until all graces have ended. */
static void rest(struct run *run)
{
    struct kit *k = &run->rig->kit;
    rig_settle(run->rig);
    for (uint32_t i = 0; i < CLIENTS; i++) {
        if (run->clients[i].relay != AWAY) {
            group_resume(run->clients[i].group);
        }
    }
    for (uint32_t i = 0; i < RELAYS; i++) {
        if (!run->relays[i].watching) {
            watch_again(run, i);
            rig_settle(run->rig);
        }
        drain(run, i);
    }
    settle_presence(run);
    k->time_ms += 3 * GRACE_MS;
    for (uint32_t i = 0; i < RELAYS; i++) {
        uint64_t next_ms = group_cache_tick(run->relays[i].views, k->time_ms);
        assert_true(next_ms > k->time_ms);
    }
    settle_presence(run);
    for (uint32_t i = 0; i < RELAYS; i++) {
        drain(run, i);
        group_cache_check(run->relays[i].views);
    }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        const struct client *c = &run->clients[i];
        if (c->relay == AWAY) {
            continue;
        }
        model_check(c->model, k->r, c->group_name);
        assert_int_equal(next_grant(c->grants, c->led), 0);
        for (uint32_t j = 0; j < i; j++) {
            const struct client *other = &run->clients[j];
            if (other->relay != AWAY && other->group_name == c->group_name) {
                assert_true(model_same(c->model, other->model));
            }
        }
    }
}

/* Opens so many sessions that the state needs several parts, with events
 * between them. */
static void crowd(struct run *run)
{
    uint64_t lease = rig_lease(run->rig, 200);
    for (int i = 0; i < 400; i++) {
        char path[64];
        (void)snprintf(path, sizeof path, "acme/crowd/device-%d/tab-%d", i / 2,
                       i);
        (void)rig_quick_session(run->rig, lease, path);
    }
}

static void step(struct run *run)
{
    step_registry(run);
    uint32_t relay = noise_below(&run->noise, RELAYS);
    struct rig_client *told = &run->rig->clients[relay];
    if (noise_one_in(&run->noise, 100) || !run->relays[relay].watching) {
        watch_again(run, relay);
    } else if (noise_one_in(&run->noise, 1000)) {
        watches_reset(run->rig->ws);
    }
    if (noise_one_in(&run->noise, 3)) {
        /* space for one part */
        told->room = WATCH_SPACE_BYTES + noise_below(&run->noise, 4096);
    }
    (void)rig_pump(run->rig);
    if (noise_one_in(&run->noise, 4)) {
        (void)rig_disk(run->rig);
    }
    if (noise_one_in(&run->noise, 3)) {
        (void)group_cache_tick(run->relays[relay].views, run->rig->kit.time_ms);
    }
    if (noise_one_in(&run->noise, 2)) {
        drain(run, relay);
    }
    act(run);
}

/* Returns true if the run has met each situation often enough. */
static bool random_run(void **state, uint64_t seed)
{
    static struct run run;
    run = (struct run){.rig = *state, .noise = {.seed = seed}};
    rig_init(run.rig, &rig_many, 1u << 20);
    run.rig->kit.unchecked = true;
    run.rig->set = true;
    run.rig->tap = tap;
    run.rig->tap_arg = &run;
    run.noise.r = run.rig->kit.r;
    apply(&run, NULL);
    crowd(&run);
    for (uint32_t i = 0; i < RELAYS; i++) {
        const struct group_cache_options o = {.leave_grace_ms = GRACE_MS,
                                              .gone_max = i == 0 ? 2 : 0,
                                              .past_max = i == 1 ? 8 : 0,
                                              .seed = noise_draw(&run.noise)};
        run.relays[i].views = group_cache_open(&o);
    }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        run.clients[i] = (struct client){
            .relay = AWAY,
            .at = i % countof(groups),
            .group_name = groups[i % countof(groups)],
            .grants = &run.grants[i % countof(groups)],
            .model = calloc(1, sizeof(struct model)),
        };
    }
    for (uint32_t i = 1; i <= STEPS; i++) {
        step(&run);
        if (i % 10 == 0) {
            checkpoint(&run);
            group_cache_check(run.relays[i / 10 % RELAYS].views);
        }
        if (noise_one_in(&run.noise, 100) || i == STEPS) {
            rest(&run);
        }
    }
    if (getenv("STATS") != NULL) {
        printf("%u views, %u replays, %u wholes (%u recovered), %u told who "
               "led meanwhile, %u parts\n",
               run.views, run.replays, run.wholes, run.recovered, run.missed,
               run.parts);
    }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        if (run.clients[i].relay != AWAY) {
            disconnect(&run, &run.clients[i]);
        }
        free(run.clients[i].model);
    }
    for (uint32_t i = 0; i < RELAYS; i++) {
        group_cache_check(run.relays[i].views);
        group_cache_close(run.relays[i].views);
    }
    rig_fini(run.rig);
    return run.replays > 50 && run.wholes > 50 && run.parts > 10 &&
           run.missed > 10 && run.recovered > 10;
}

static uint64_t number_in(const char *variable, uint64_t otherwise)
{
    const char *text = getenv(variable);
    return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

static void test_random(void **state)
{
    uint32_t drawn = 0;
    assert_int_equal(getrandom(&drawn, sizeof drawn, 0), sizeof drawn);
    const uint64_t first = number_in("SEED", drawn);
    const uint64_t n = number_in("SEEDS", getenv("SEED") != NULL ? 1 : 3);
    /* A rare seed, such as 545584007, has too few states in several parts. Its
     * run must break no rule either, but the next seed counts in its place. */
    for (uint64_t seed = first, counted = 0; counted < n; seed++) {
        assert_true(seed < first + 2 * n);
        print_message("SEED=%llu\n", (unsigned long long)seed);
        counted += random_run(state, seed);
    }
}

/* In these, a relay misses a short session, gets a presence before the events
 * that led to it, ends a grace later than the others, or holds a group for long
 * without hearing of a frozen device. In the last, past_max is reached while
 * holders are unsent. */
static void test_relays_that_see_different_things(void **state)
{
    static const uint64_t seeds[] = {50,  53,  62,        71,
                                     106, 139, 827755559, 2164050838};
    for (size_t i = 0; getenv("SEED") == NULL && i < countof(seeds); i++) {
        print_message("SEED=%llu\n", (unsigned long long)seeds[i]);
        assert_true(random_run(state, seeds[i]));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_random, rig_make, rig_drop),
        cmocka_unit_test_setup_teardown(test_relays_that_see_different_things,
                                        rig_make, rig_drop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
