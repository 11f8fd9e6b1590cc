#include "sim/relay/process.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/loop.h"
#include "client/system.h"
#include "sim/relay/ending_oracle.h"
#include "sim/relay/relay_world.h"
#include "sim/tenants/tenants.h"
#include "sim/world/link.h"

/* how long a turn takes */
#define TURN_US 50u

struct process_waiting {
    struct process_waiting *after;
    struct process_input input;
    uint8_t data[];
};

struct sim_process *process_new(struct sim_world *w,
                                const struct process_kind *kind, uint32_t host)
{
    struct sim_process *p = calloc(1, kind->bytes);
    ASSERT(p != NULL);
    p->client = sim_client_new(w, host - SIM_HOST_OF_CLIENT(0));
    p->client->process = p;
    p->world = w;
    p->kind = kind;
    p->inbox_end = &p->inbox;
    sim_world_set_clock(w, p->client);
    return p;
}

void process_enter(struct sim_process *p)
{
    sim_system_of(p->client);
    sim_link_owner(p->client);
    p->now_ms = client_now_ms();
}

uint64_t process_sometime_ms(struct sim_process *p, uint64_t mean_ms)
{
    return p->now_ms + 1 + sim_seldom(&p->client->random, mean_ms);
}

bool process_has_load(const struct sim_process *p)
{
    return (!p->world->quiet || p->world->epilogue) && !p->world->load_off;
}

bool process_chance(struct sim_process *p, uint32_t permille)
{
    return process_has_load(p) && sim_chance(&p->client->random, permille);
}

void process_log(const struct sim_process *p, const char *format, ...)
{
    char line[600];
    va_list args;
    if (p->world->log == NULL) {
        return;
    }
    sim_host_text(p->client->host, line, sizeof line);
    size_t n = strlen(line);
    line[n++] = ':';
    line[n++] = ' ';
    va_start(args, format);
    (void)vsnprintf(line + n, sizeof line - n, format, args);
    va_end(args);
    p->world->log(p->world, 0, line);
}

/* --- streams -------------------------------------------------------------- */

static uint32_t side_of(const struct sim_process *p, const struct sim_stream *s)
{
    return s->hosts[1] == p->client->host;
}

bool process_send(struct sim_process *p, struct sim_stream *s,
                  const ProtobufCMessage *m)
{
    const size_t n = codec_size(m);
    uint8_t *bytes = malloc(n + 1);
    ASSERT(bytes != NULL);
    const size_t written = codec_encode(m, bytes, n);
    ASSERT(written == n);
    const bool sent =
        sim_net_send(p->world->net, s, side_of(p, s), (struct bytes){bytes, n});
    free(bytes);
    return sent;
}

ProtobufCMessage *process_decode(struct sim_process *p,
                                 const ProtobufCMessageDescriptor *type,
                                 struct bytes body)
{
    struct arena *a = &p->world->relays->arena;
    arena_reset(a);
    const ProtobufCMessage *m = codec_decode(type, body, a);
    ASSERT(m != NULL);
    return (ProtobufCMessage *)(uintptr_t)m;
}

void process_close(struct sim_process *p, struct sim_stream **s)
{
    if (*s != NULL) {
        sim_net_close(p->world->net, *s, side_of(p, *s), "closed");
        *s = NULL;
    }
}

struct sim_stream *process_dial_relay(struct sim_process *p, uint32_t relay)
{
    return sim_net_dial(p->world->net, SIM_RELAY, p->client->host,
                        SIM_HOST_OF_RELAY(relay % p->world->options.relays_n),
                        NULL);
}

void process_input(struct sim_process *p, const struct process_input *in)
{
    if (!p->client->up) {
        return;
    }
    struct process_waiting *one = malloc(sizeof *one + in->body.n);
    ASSERT(one != NULL);
    one->after = NULL;
    one->input = *in;
    one->input.body.data = one->data;
    if (in->body.n > 0) {
        memcpy(one->data, in->body.data, in->body.n);
    }
    *p->inbox_end = one;
    p->inbox_end = &one->after;
    sim_client_wake(p->client, p->world->now_us);
}

bool process_accept(struct sim_process *p, struct sim_stream *s)
{
    if (!p->client->up || !p->listens) {
        return false;
    }
    process_input(
        p, &(struct process_input){.type = PROCESS_ACCEPTED, .stream = s});
    return true;
}

/* Returns the oldest input, to be freed; NULL: none. */
static struct process_waiting *next_input(struct sim_process *p)
{
    struct process_waiting *one = p->inbox;
    p->inbox = one == NULL ? NULL : one->after;
    p->inbox_end = p->inbox == NULL ? &p->inbox : p->inbox_end;
    return one;
}

/* --- start and end -------------------------------------------------------- */

void process_opened(struct sim_process *p, struct baton *b)
{
    ASSERT(p->batons_n < PROCESS_BATONS_MAX);
    p->batons[p->batons_n++] = b;
    tenants_opened(p->world->tenants, p);
}

static void end(struct sim_process *p)
{
    struct sim_client *c = p->client;
    if (!c->up) {
        return;
    }
    sim_net_unread(p->world->net, c->host, false);
    c->up = false;
    c->paused = false;
    sim_queue_drop(&p->world->queue, &c->run_place);
    if (p->kind->end != NULL) {
        p->kind->end(p);
    }
    while (p->batons_n > 0) {
        const enum baton_status status =
            baton_close(p->batons[--p->batons_n], BATON_LEAVE_ABANDON, 0);
        ASSERT(status == BATON_OK);
    }
    while (p->inbox != NULL) {
        free(next_input(p));
    }
    sim_net_process_died(p->world->net, c->host, false);
}

static void start(struct sim_process *p)
{
    struct sim_client *c = p->client;
    if (c->leaves && c->up) {
        /* Its supervisor has lost patience. */
        const struct sim_action kill = {.verb = SIM_CRASH, .a = c->host};
        ending_oracle_action(p->world->relays->endings, &kill);
        end(p);
    }
    if (c->up) {
        return;
    }
    c->up = true;
    c->leaves = false;
    c->run_us = UINT64_MAX;
    p->exits = false;
    p->kind->start(p);
}

static void set_paused(struct sim_process *p, bool paused)
{
    struct sim_client *c = p->client;
    if (c->up && c->paused != paused) {
        c->paused = paused;
        c->run_us = UINT64_MAX;
        sim_queue_drop(&p->world->queue, &c->run_place);
        sim_net_unread(p->world->net, c->host, paused);
    }
}

void process_act(struct sim_process *p, enum sim_verb verb)
{
    struct sim_client *c = p->client;
    process_enter(p);
    if (verb == SIM_CRASH || verb == SIM_POWER) {
        end(p);
    } else if (verb == SIM_START) {
        start(p);
    } else if (verb == SIM_STOP) {
        c->leaves = c->up; /* a paused process sees the signal later */
    } else if (verb == SIM_PAUSE || verb == SIM_SUSPEND || verb == SIM_RESUME) {
        set_paused(p, verb != SIM_RESUME);
    }
    sim_client_wake(c, p->world->now_us);
}

char *process_text(struct bytes frame)
{
    char *text = calloc(1, frame.n + 1);
    ASSERT(text != NULL);
    return memcpy(text, frame.data, frame.n);
}

void process_free(struct sim_process *p)
{
    process_act(p, SIM_CRASH);
    sim_client_free(p->client);
    free(p);
}

/* --- turns ---------------------------------------------------------------- */

/* Does the work of a libbaton thread. Returns when it, or the process, has
 * more. */
static uint64_t work(const struct sim_process *p, struct baton *b)
{
    const int wait_ms = loop_work(b);
    const struct event_counts events = client_event_counts(b);
    if (b->calls.changed || sim_link_waiting(b->loop) ||
        events.fetched_n < events.pushed_n) {
        return p->now_ms;
    }
    return wait_ms < 0 ? UINT64_MAX : p->now_ms + (uint64_t)wait_ms;
}

void process_turn(struct sim_process *p)
{
    struct sim_client *c = p->client;
    process_enter(p);
    for (uint32_t i = 0; i < p->batons_n; i++) {
        (void)loop_take(p->batons[i]);
    }
    while (p->inbox != NULL) {
        struct process_waiting *one = next_input(p);
        p->kind->take(p, &one->input);
        free(one);
    }
    if (c->leaves) {
        p->kind->stop(p);
    }
    uint64_t next_ms = p->kind->turn(p);
    for (uint32_t i = 0; i < p->batons_n; i++) {
        next_ms = min_u64(next_ms, work(p, p->batons[i]));
    }
    if (p->exits) {
        end(p);
    } else if (next_ms != UINT64_MAX) {
        const uint64_t soon_us = p->world->now_us + TURN_US;
        sim_client_wake(
            c, next_ms <= p->now_ms
                   ? soon_us
                   : max_u64(sim_clock_when_us(&c->clock, next_ms), soon_us));
    }
}
