#include <stdlib.h>
#include <string.h>

#include "raft/message.h"
#include "sim/report/trace.h"
#include "sim/world/net_inner.h"
#include "sim/world/peek.h"

/* The first and the longest pause of TCP's retries. */
#define RETRY_MIN_US 200000u
#define RETRY_MAX_US 120000000u
#define SYN_AGAIN_US 250000u
/* The headers of TCP, IP and Ethernet, for each packet. */
#define HEAD_BYTES 66u
/* A narrow link transmits long packets in pieces. */
#define PIECES_A_SECOND 10u

/* Numbers the links for their packets' fates. Another value changes all runs;
 * two links with one number only have the same delays. */
#define FATE_HOSTS 64u

/* Field numbers of a PeerFrame and of a LogEntry. */
#define FIELD_TYPE    2u
#define FIELD_ENTRIES 12u
#define FIELD_DATA    6u

static void line_put(struct sim_line *l, struct net_packet *p)
{
    p->after = NULL;
    if (l->first == NULL) {
        l->end = &l->first;
    }
    *l->end = p;
    l->end = &p->after;
}

static struct net_packet *line_take(struct sim_line *l)
{
    struct net_packet *p = l->first;
    ASSERT(p != NULL);
    l->first = p->after;
    return p;
}

static void line_free(struct sim_line *l)
{
    while (l->first != NULL) {
        free(line_take(l));
    }
}

void wire_free_lines(struct sim_net *net)
{
    for (uint32_t a = 0; a < SIM_HOSTS_MAX; a++) {
        for (uint32_t b = 0; b < SIM_HOSTS_MAX; b++) {
            line_free(&net->wires[a][b].held);
            line_free(&net->wires[a][b].narrow);
        }
    }
    for (uint64_t id = 1; id <= net->streams_n; id++) {
        struct sim_stream *s = sim_net_stream(net, id);
        line_free(&s->stuck[0]);
        line_free(&s->stuck[1]);
    }
}

/* --- packets -------------------------------------------------------------- */

static struct net_wire *wire_of(struct sim_net *net, const struct sim_stream *s,
                                uint32_t side)
{
    return &net->wires[s->hosts[side]][s->hosts[1 - side]];
}

static uint64_t delay_of(struct sim_net *net, const struct net_wire *w,
                         uint64_t fate)
{
    const struct sim_net_options *o = &net->options;
    uint64_t span = o->delay_max_us - o->delay_min_us + 1;
    return o->delay_min_us + fate % span + w->extra_us;
}

/* Returns a number that decides the packet's delay and damage. It depends on
 * the seed, the link, and how many packets the link had before. */
static uint64_t fate_of(struct sim_net *net, const struct net_packet *p)
{
    const uint32_t from = p->stream->hosts[p->side];
    const uint32_t to = p->stream->hosts[1 - p->side];
    return sim_mix(net->options.seed, from * FATE_HOSTS + to,
                   ++net->wires[from][to].packets_n);
}

static void fly(struct sim_net *net, struct net_packet *p, uint64_t at_us)
{
    sim_queue_put(net->queue, &(struct sim_event){.at_us = at_us,
                                                  .happen = net_arrive,
                                                  .arg = net,
                                                  .a = (uintptr_t)p});
}

struct net_packet *wire_packet(struct sim_stream *s, uint32_t side,
                               enum packet_type type, struct bytes body)
{
    struct net_packet *p = malloc(sizeof *p + body.n);
    ASSERT(p != NULL);
    *p = (struct net_packet){.stream = s,
                             .type = type,
                             .side = side,
                             .n = body.n,
                             .number = ++s->packets_n[side],
                             .end = s->sent_n[side]};
    if (body.n > 0) {
        memcpy(p->data, body.data, body.n);
    }
    return p;
}

/* Returns when the packet arrives: never before the side's earlier packets. */
static uint64_t in_order(struct sim_net *net, struct net_packet *p,
                         uint64_t delay)
{
    uint64_t *last = &p->stream->last_us[p->side];
    uint64_t at_us = *net->now_us + delay;
    *last = max_u64(*last, at_us);
    return *last;
}

static void go_out(struct sim_net *net, struct net_packet *p)
{
    fly(net, p,
        p->overtaken ? *net->now_us + p->delay_us
                     : in_order(net, p, p->delay_us));
}

static void gone_out(void *arg, uint64_t wire, uint64_t rates_n);

/* A long packet passes in pieces, so that the receiver's progress can be
 * seen. */
static size_t piece_of(const struct net_wire *w, const struct net_packet *p)
{
    const size_t left = p->n + HEAD_BYTES - p->gone;
    const uint64_t most = max_u64(w->rate / PIECES_A_SECOND, HEAD_BYTES);
    return (size_t)min_u64(left, most);
}

/* Starts to transmit the first packet that waits at a narrow link. */
static void next_out(struct sim_net *net, struct net_wire *w)
{
    const struct net_packet *p = w->narrow.first;
    if (p != NULL) {
        const uint64_t us = piece_of(w, p) * 1000000 / w->rate;
        sim_queue_put(net->queue,
                      &(struct sim_event){.at_us = *net->now_us + us,
                                          .happen = gone_out,
                                          .arg = net,
                                          .a = (uintptr_t)w,
                                          .b = w->rates_n});
    }
}

static void gone_out(void *arg, uint64_t wire, uint64_t rates_n)
{
    struct sim_net *net = arg;
    struct net_wire *w = (struct net_wire *)(uintptr_t)wire;
    if (w->rates_n != rates_n) {
        return;
    }
    struct net_packet *p = w->narrow.first;
    uint64_t *arrived = &p->stream->arrived_n[p->side];
    p->gone += piece_of(w, p);
    if (p->gone == p->n + HEAD_BYTES) {
        go_out(net, line_take(&w->narrow));
    } else if (p->gone < p->n) {
        *arrived = max_u64(*arrived, p->end - p->n + p->gone);
    }
    next_out(net, w);
}

/* Transmits the packet, at once or when the narrow link is free. It arrives
 * delay_us after that. */
static void depart(struct sim_net *net, struct net_packet *p, uint64_t delay_us)
{
    struct net_wire *w = wire_of(net, p->stream, p->side);
    const bool idle = w->narrow.first == NULL;
    p->delay_us = delay_us;
    if (w->rate == 0) {
        go_out(net, p);
        return;
    }
    line_put(&w->narrow, p);
    if (idle) {
        next_out(net, w);
    }
}

static bool is_hostile(const struct sim_hostility *h)
{
    return h->loss + h->twice + h->overtaken + h->damaged > 0;
}

/* Flips a bit in the data of the packet's first log entry, if it has one. */
static void damage(struct sim_net *net, struct net_packet *p,
                   struct sim_random *r)
{
    struct bytes entry = {NULL, 0};
    struct bytes data = {NULL, 0};
    if (peek_inner((struct bytes){p->data, p->n}, FIELD_ENTRIES, &entry) &&
        peek_inner(entry, FIELD_DATA, &data) && data.n > 0) {
        p->data[(size_t)(data.data - p->data) + sim_below(r, data.n)] ^=
            (uint8_t)(1u << sim_below(r, 8));
        net->stats.damaged++;
    }
}

/* Applies the hostility of links between nodes. Returns true if the packet was
 * handled. */
static bool send_hostile(struct sim_net *net, struct net_packet *p)
{
    const struct sim_net_options *o = &net->options;
    struct net_wire *w = wire_of(net, p->stream, p->side);
    const struct sim_hostility *h =
        is_hostile(&w->flaky) ? &w->flaky : &o->hostility;
    const bool spared = h == &o->hostility && w->spared == net->hostile_n;
    if (!is_hostile(h) || spared || p->type != PACKET_FRAME ||
        p->stream->kind != SIM_PEERS || w->held.first != NULL) {
        return false;
    }
    struct sim_random r = {fate_of(net, p)};
    if (sim_chance(&r, h->loss)) {
        net->stats.lost++;
        trace_fate(net->trace, p->trace, TRACE_LOST, *net->now_us);
        p->stream->queued[p->side] -= p->n;
        free(p);
        return true;
    }
    if (sim_chance(&r, h->twice)) {
        net->stats.doubled++;
        struct net_packet *again = wire_packet(p->stream, p->side, p->type,
                                               (struct bytes){p->data, p->n});
        again->trace = trace_again(net->trace, p->trace);
        p->stream->queued[p->side] += p->n;
        uint64_t delay = delay_of(net, w, sim_random(&r));
        delay += sim_seldom(&r, 20 * o->delay_max_us);
        fly(net, again, *net->now_us + delay);
    }
    uint64_t delay_us = delay_of(net, w, sim_random(&r));
    if (h->damaged > 0 && sim_chance(&r, h->damaged)) {
        damage(net, p, &r);
    }
    if (sim_chance(&r, h->overtaken)) {
        net->stats.overtaken++;
        trace_flag(net->trace, p->trace, TRACE_OVERTAKEN);
        p->overtaken = true;
        const bool is_call =
            o->call_us > 0 && peek_value((struct bytes){p->data, p->n},
                                         FIELD_TYPE) == RAFT_TIMEOUT_NOW;
        delay_us += sim_seldom(&r, is_call ? o->call_us : 10 * o->delay_max_us);
    }
    depart(net, p, delay_us);
    return true;
}

/* --- packets sent into a cut ---------------------------------------------- */

static bool reaches(const struct sim_net *net, const struct sim_stream *s,
                    uint32_t side)
{
    const uint32_t to = s->hosts[1 - side];
    return !net->wires[s->hosts[side]][to].cut && !net->off[to];
}

static void retry(void *arg, uint64_t stream, uint64_t side);

/* While a dial waits, further SYNs follow at a fixed pause
 * (transport/stream/net_dial.c). */
static void retry_later(struct sim_net *net, struct sim_stream *s,
                        uint32_t side)
{
    uint64_t *pause_us = &s->retry_us[side];
    *pause_us = s->dialing       ? SYN_AGAIN_US
                : *pause_us == 0 ? RETRY_MIN_US
                                 : min_u64(2 * *pause_us, RETRY_MAX_US);
    sim_queue_put(net->queue,
                  &(struct sim_event){.at_us = *net->now_us + *pause_us,
                                      .happen = retry,
                                      .arg = net,
                                      .a = s->id,
                                      .b = side});
}

void wire_stick(struct sim_net *net, struct net_packet *p)
{
    struct sim_stream *s = p->stream;
    struct sim_line *stuck = &s->stuck[p->side];
    if (s->retry_us[p->side] == 0) {
        retry_later(net, s, p->side);
    }
    net->stats.held += wire_of(net, s, p->side)->cut;
    trace_flag(net->trace, p->trace, TRACE_HELD);
    struct net_packet **at = &stuck->first;
    while (*at != NULL && (*at)->number < p->number) {
        at = &(*at)->after;
    }
    p->after = *at;
    *at = p;
    if (p->after == NULL) {
        stuck->end = &p->after;
    }
}

static void note_arrival(const struct net_packet *p, uint64_t at_us)
{
    struct sim_stream *s = p->stream;
    if (p->type == PACKET_FRAME) {
        s->frame_us[p->side] = at_us;
    } else if (p->type == PACKET_RESET && s->reset_us[p->side] == 0) {
        s->reset_us[p->side] = at_us;
    }
}

/* Hands the packet to the receiver's kernel, which keeps it while the process
 * doesn't read. */
static void pass(struct sim_net *net, struct net_packet *p)
{
    struct net_wire *w = wire_of(net, p->stream, p->side);
    const uint64_t fate = fate_of(net, p);
    if (w->unread || w->held.first != NULL) {
        trace_flag(net->trace, p->trace, TRACE_HELD);
        note_arrival(p, *net->now_us + delay_of(net, w, fate));
        line_put(&w->held, p);
        return;
    }
    depart(net, p, delay_of(net, w, fate));
}

static void retry(void *arg, uint64_t stream, uint64_t side_n)
{
    struct sim_net *net = arg;
    const uint32_t side = (uint32_t)side_n;
    struct sim_stream *s = sim_net_stream(net, stream);
    struct sim_line *stuck = &s->stuck[side];
    if (stuck->first != NULL && stuck->first->type == PACKET_SYN &&
        !s->dialing) {
        wire_forget(net, s, side);
    }
    if (stuck->first != NULL && !reaches(net, s, side)) {
        retry_later(net, s, side);
        return;
    }
    s->retry_us[side] = 0;
    while (stuck->first != NULL) {
        wire_of(net, s, side)->released_n++;
        net->stats.released++;
        pass(net, line_take(stuck));
    }
}

void wire_send(struct sim_net *net, struct net_packet *p)
{
    const struct sim_stream *s = p->stream;
    if (s->stuck[p->side].first != NULL || !reaches(net, s, p->side)) {
        wire_stick(net, p);
    } else if (!send_hostile(net, p)) {
        pass(net, p);
    }
}

void wire_forget(struct sim_net *net, struct sim_stream *s, uint32_t side)
{
    struct sim_line *stuck = &s->stuck[side];
    while (stuck->first != NULL) {
        struct net_packet *p = line_take(stuck);
        s->queued[side] -= p->type == PACKET_FRAME ? p->n : 0;
        trace_fate(net->trace, p->trace, TRACE_NOBODY, *net->now_us);
        free(p);
    }
}

/* --- faults --------------------------------------------------------------- */

/* A receiver that reads again gets all waiting packets at once. */
static void release(struct sim_net *net, struct net_wire *w)
{
    while (w->held.first != NULL) {
        struct net_packet *p = line_take(&w->held);
        w->released_n++;
        net->stats.released++;
        depart(net, p, delay_of(net, w, p->number));
    }
}

uint64_t sim_net_released(const struct sim_net *net, uint32_t from, uint32_t to)
{
    ASSERT(from < SIM_HOSTS_MAX && to < SIM_HOSTS_MAX);
    return net->wires[from][to].released_n;
}

void sim_net_cut(struct sim_net *net, uint32_t from, uint32_t to, bool cut)
{
    ASSERT(from < SIM_HOSTS_MAX && to < SIM_HOSTS_MAX);
    net->wires[from][to].cut = cut;
}

void sim_net_unread(struct sim_net *net, uint32_t host, bool unread)
{
    ASSERT(host < SIM_HOSTS_MAX);
    for (uint32_t from = 0; from < SIM_HOSTS_MAX; from++) {
        struct net_wire *w = &net->wires[from][host];
        w->unread = unread;
        if (!unread) {
            release(net, w);
        }
    }
}

bool sim_net_is_cut(const struct sim_net *net, uint32_t from, uint32_t to)
{
    return net->wires[from][to].cut;
}

void sim_net_slow(struct sim_net *net, uint32_t from, uint32_t to,
                  uint64_t extra_us)
{
    net->wires[from][to].extra_us = extra_us;
}

void sim_net_narrow(struct sim_net *net, uint32_t from, uint32_t to,
                    uint64_t rate)
{
    ASSERT(from < SIM_HOSTS_MAX && to < SIM_HOSTS_MAX);
    struct net_wire *w = &net->wires[from][to];
    if (w->rate == rate) {
        return;
    }
    w->rate = rate;
    w->rates_n++;
    while (rate == 0 && w->narrow.first != NULL) {
        go_out(net, line_take(&w->narrow));
        w->released_n++;
        net->stats.released++;
    }
    if (rate != 0) {
        next_out(net, w);
    }
}

uint64_t sim_net_rate(const struct sim_net *net, uint32_t from, uint32_t to)
{
    return net->wires[from][to].rate;
}

void sim_net_hostile(struct sim_net *net, const struct sim_hostility *h)
{
    net->options.hostility = *h;
    net->hostile_n++;
}

void sim_net_spare(struct sim_net *net, uint32_t from, uint32_t to)
{
    ASSERT(from < SIM_HOSTS_MAX && to < SIM_HOSTS_MAX);
    net->wires[from][to].spared = net->hostile_n;
}

void sim_net_flaky(struct sim_net *net, uint32_t from, uint32_t to,
                   const struct sim_hostility *h)
{
    struct sim_hostility *now = &net->wires[from][to].flaky;
    net->flaky_n += (uint32_t)is_hostile(h) - (uint32_t)is_hostile(now);
    *now = *h;
}

bool sim_net_is_flaky(const struct sim_net *net, uint32_t from, uint32_t to)
{
    return is_hostile(&net->wires[from][to].flaky);
}

bool sim_net_is_hostile(const struct sim_net *net)
{
    return is_hostile(&net->options.hostility) || net->flaky_n > 0;
}

uint64_t sim_net_extra_us(const struct sim_net *net, uint32_t from, uint32_t to)
{
    return net->wires[from][to].extra_us;
}
