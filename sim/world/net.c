#include <stdlib.h>
#include <string.h>

#include "sim/report/trace.h"
#include "sim/world/net_inner.h"

struct sim_net *sim_net_new(struct sim_queue *queue, const uint64_t *now_us,
                            const struct sim_net_options *options,
                            const struct sim_net_hooks *hooks)
{
    struct sim_net *net = calloc(1, sizeof *net);
    ASSERT(net != NULL);
    net->queue = queue;
    net->now_us = now_us;
    net->options = *options;
    net->hooks = *hooks;
    return net;
}

void sim_net_free(struct sim_net *net)
{
    wire_free_lines(net);
    struct sim_event e;
    while (sim_queue_take(net->queue, UINT64_MAX, &e)) {
        if (e.happen == net_arrive) {
            free((struct net_packet *)(uintptr_t)e.a);
        }
    }
    for (uint32_t i = 0; i < SIM_BLOCKS_MAX; i++) {
        free(net->blocks[i]);
    }
    free(net);
}

/* --- arrivals ------------------------------------------------------------- */

static void reset_from(struct sim_net *net, struct sim_stream *s, uint32_t side,
                       const char *why)
{
    struct net_packet *p =
        wire_packet(s, side, PACKET_RESET, (struct bytes){NULL, 0});
    p->why = why;
    net->stats.resets++;
    wire_send(net, p);
}

static void down(struct sim_net *net, struct sim_stream *s, uint32_t side,
                 const char *why)
{
    bool heard = s->open[side] || (side == 0 && s->dialing);
    s->open[side] = false;
    if (side == 0) {
        s->dialing = false;
    }
    if (heard) {
        net->hooks.down(net->hooks.arg, s, side, why);
    }
}

static void arrive_syn(struct sim_net *net, struct sim_stream *s)
{
    if (!net->hooks.accept(net->hooks.arg, s)) {
        reset_from(net, s, 1, "connection refused");
        return;
    }
    s->open[1] = true;
    wire_send(net, wire_packet(s, 1, PACKET_ACK, (struct bytes){NULL, 0}));
}

static void arrive_frame(struct sim_net *net, struct net_packet *p)
{
    struct sim_stream *s = p->stream;
    uint32_t to = 1 - p->side;
    s->queued[p->side] -= p->n;
    s->frame_us[p->side] = min_u64(s->frame_us[p->side], *net->now_us);
    if (s->wants_room[p->side] && s->open[p->side] &&
        s->queued[p->side] < net->options.queue_bytes[s->kind] / 2) {
        s->wants_room[p->side] = false;
        net->hooks.room(net->hooks.arg, s, p->side);
    }
    trace_fate(net->trace, p->trace, s->open[to] ? TRACE_ARRIVED : TRACE_NOBODY,
               *net->now_us);
    if (s->open[to]) {
        s->arrived_n[p->side] = max_u64(s->arrived_n[p->side], p->end);
        net->hooks.frame(net->hooks.arg, s, to, (struct bytes){p->data, p->n});
    } else if (s->open[p->side]) {
        /* This host doesn't know the stream. */
        reset_from(net, s, to, "connection reset by peer");
    }
}

void net_arrive(void *arg, uint64_t packet, uint64_t unused)
{
    struct sim_net *net = arg;
    struct net_packet *p = (struct net_packet *)(uintptr_t)packet;
    struct sim_stream *s = p->stream;
    (void)unused;
    if (net->off[s->hosts[1 - p->side]]) {
        wire_stick(net, p);
        return;
    }
    switch (p->type) {
    case PACKET_SYN:
        if (s->dialing) {
            arrive_syn(net, s);
        }
        break;
    case PACKET_ACK:
        if (s->dialing) {
            s->dialing = false;
            s->open[0] = true;
            net->hooks.up(net->hooks.arg, s);
        } else {
            reset_from(net, s, 0, "connection reset by peer");
        }
        break;
    case PACKET_FRAME:
        arrive_frame(net, p);
        break;
    case PACKET_RESET:
        down(net, s, 1 - p->side, p->why);
        break;
    }
    free(p);
}

/* --- streams -------------------------------------------------------------- */

struct sim_stream *sim_net_dial(struct sim_net *net, enum sim_stream_kind kind,
                                uint32_t from, uint32_t to, void *user)
{
    ASSERT(from < SIM_HOSTS_MAX && to < SIM_HOSTS_MAX && from != to);
    struct block **b = &net->blocks[net->streams_n / SIM_STREAMS_A_BLOCK];
    ASSERT(b < net->blocks + SIM_BLOCKS_MAX);
    if (*b == NULL) {
        *b = calloc(1, sizeof **b);
        ASSERT(*b != NULL);
    }
    struct sim_stream *s = &(*b)->streams[net->streams_n % SIM_STREAMS_A_BLOCK];
    *s = (struct sim_stream){.id = ++net->streams_n,
                             .kind = kind,
                             .hosts = {from, to},
                             .users = {user, NULL},
                             .dialing = true};
    wire_send(net, wire_packet(s, 0, PACKET_SYN, (struct bytes){NULL, 0}));
    return s;
}

struct sim_stream *sim_net_stream(const struct sim_net *net, uint64_t id)
{
    if (id == 0 || id > net->streams_n) {
        return NULL;
    }
    return &net->blocks[(id - 1) / SIM_STREAMS_A_BLOCK]
                ->streams[(id - 1) % SIM_STREAMS_A_BLOCK];
}

uint64_t sim_net_room(const struct sim_net *net, const struct sim_stream *s,
                      uint32_t side)
{
    uint64_t most = net->options.queue_bytes[s->kind];
    return s->open[side] && s->queued[side] < most ? most - s->queued[side] : 0;
}

bool sim_net_send(struct sim_net *net, struct sim_stream *s, uint32_t side,
                  struct bytes body)
{
    uint64_t record = s->kind == SIM_PEERS ? trace_take(net->trace) : 0;
    if (sim_net_room(net, s, side) < body.n || !s->open[side]) {
        s->wants_room[side] = s->open[side];
        trace_fate(net->trace, record, TRACE_FULL, *net->now_us);
        return false;
    }
    s->sent_n[side] += body.n;
    struct net_packet *p = wire_packet(s, side, PACKET_FRAME, body);
    p->trace = record;
    net->stats.frames++;
    net->stats.bytes += body.n;
    s->queued[side] += body.n;
    s->frame_us[side] = UINT64_MAX;
    wire_send(net, p);
    return true;
}

void sim_net_close(struct sim_net *net, struct sim_stream *s, uint32_t side,
                   const char *why)
{
    if (s->open[side] || (side == 0 && s->dialing)) {
        s->open[side] = false;
        if (side == 0) {
            s->dialing = false;
        }
        reset_from(net, s, side, why);
    }
}

void sim_net_drop_unsent(struct sim_net *net, struct sim_stream *s,
                         uint32_t side)
{
    wire_forget(net, s, side);
}

static bool connects(const struct sim_stream *s, uint32_t from, uint32_t to)
{
    return s->open[0] && s->hosts[0] == from && s->hosts[1] == to;
}

void sim_net_reset(struct sim_net *net, uint32_t from, uint32_t to)
{
    for (uint64_t id = 1; id <= net->streams_n; id++) {
        struct sim_stream *s = sim_net_stream(net, id);
        for (uint32_t side = 0; side < 2 && connects(s, from, to); side++) {
            wire_forget(net, s, side);
            reset_from(net, s, side, "connection reset by peer");
        }
    }
}

bool sim_net_is_connected(const struct sim_net *net, uint32_t from, uint32_t to)
{
    uint64_t id = net->streams_n;
    while (id > 0 && !connects(sim_net_stream(net, id), from, to)) {
        id--;
    }
    return id > 0;
}

void sim_net_process_died(struct sim_net *net, uint32_t host, bool silently)
{
    for (uint64_t id = 1; id <= net->streams_n; id++) {
        struct sim_stream *s = sim_net_stream(net, id);
        for (uint32_t side = 0; side < 2; side++) {
            if (s->hosts[side] != host) {
                continue;
            }
            if (silently) {
                wire_forget(net, s, side);
            } else {
                sim_net_close(net, s, side, "connection reset by peer");
            }
            s->open[side] = false;
            s->dialing = s->dialing && side != 0;
        }
    }
}

void sim_net_machine(struct sim_net *net, uint32_t host, bool on)
{
    ASSERT(host < SIM_HOSTS_MAX);
    net->off[host] = !on;
}

void sim_net_trace(struct sim_net *net, struct sim_trace *trace)
{
    net->trace = trace;
}

void sim_net_stats(const struct sim_net *net, struct sim_net_stats *out)
{
    *out = net->stats;
}
