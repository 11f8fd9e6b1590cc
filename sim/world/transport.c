#include "sim/world/transport.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/rules/cover.h"
#include "sim/rules/oracle.h"
#include "sim/tenants/tenants.h"
#include "sim/world/visitor.h"
#include "transport/transport.h"

/* how often peers are checked */
#define SWEEP_US (200 * SIM_MS)

struct sim_input {
    struct sim_input *after;
    struct transport_input input;
    char settings[NODE_SETTINGS_BYTES];
    uint8_t data[];
};

struct transport {
    struct sim_node *node;
    struct sim_input *shown; /* returned last */
    bool unflushed;          /* frames were sent without a flush */
};

void sim_address(uint32_t node, uint32_t port, char out[SIM_ADDRESS_BYTES])
{
    (void)snprintf(out, SIM_ADDRESS_BYTES, "10.0.0.%u:%u", node, port);
}

uint32_t sim_address_node(const char *address)
{
    static const char prefix[] = "10.0.0.";
    if (strncmp(address, prefix, sizeof prefix - 1) != 0) {
        return 0;
    }
    unsigned long n = strtoul(address + sizeof prefix - 1, NULL, 10);
    return n >= 1 && n <= SIM_NODES_MAX ? (uint32_t)n : 0;
}

static void sweep(void *arg, uint64_t serial, uint64_t unused);

static void sweep_later(struct sim_node *n)
{
    sim_world_later(
        n->world, SWEEP_US,
        &(struct sim_event){.happen = sweep, .arg = n, .a = n->sweeps});
}

struct transport *sim_transport_new(struct sim_node *n)
{
    struct transport *t = calloc(1, sizeof *t);
    ASSERT(t != NULL);
    t->node = n;
    memset(n->peers, 0, sizeof n->peers);
    n->sweeps++;
    sweep_later(n);
    return t;
}

void sim_transport_free(struct transport *t)
{
    struct sim_node *n = t->node;
    while (n->inputs != NULL) {
        struct sim_input *i = n->inputs;
        n->inputs = i->after;
        free(i);
    }
    n->inputs_end = &n->inputs;
    free(t->shown);
    free(t);
    /* Redials that are still planned do nothing. */
    for (uint32_t p = 1; p <= SIM_NODES_MAX; p++) {
        n->peers[p].wanted = false;
    }
}

/* --- incoming ------------------------------------------------------------- */

static struct sim_input *push(struct sim_node *n,
                              const struct transport_input *input)
{
    struct sim_input *i = malloc(sizeof *i + input->body.n);
    ASSERT(i != NULL);
    i->after = NULL;
    i->input = *input;
    i->settings[0] = 0;
    i->input.settings = i->settings;
    i->input.body = (struct bytes){i->data, input->body.n};
    if (input->body.n > 0) {
        memcpy(i->data, input->body.data, input->body.n);
    }
    *n->inputs_end = i;
    n->inputs_end = &i->after;
    sim_node_wake(n, n->world->now_us);
    return i;
}

static void push_peer(struct sim_node *n, enum transport_input_type type,
                      raft_id peer)
{
    struct transport_input input = {.type = type, .node = peer};
    const struct sim_node *other = &n->world->nodes[peer];
    sim_disk_identity(other->disk, &input.incarnation, &input.boot,
                      &input.lineage);
    input.commands = other->commands;
    struct sim_input *i = push(n, &input);
    memcpy(i->settings, other->settings, sizeof i->settings);
}

void sim_transport_http(struct sim_node *n, uint64_t ticket, const char *path)
{
    (void)push(n, &(struct transport_input){.type = TRANSPORT_HTTP,
                                            .conn = ticket,
                                            .body = codec_text(path)});
}

static bool is_clients(const struct sim_input *i)
{
    return i->input.type == TRANSPORT_CLIENT_FRAME ||
           i->input.type == TRANSPORT_CLIENT_OPEN;
}

bool sim_transport_next(struct transport *t, bool clients,
                        struct transport_input *out)
{
    struct sim_node *n = t->node;
    struct sim_input **at = &n->inputs;
    while (*at != NULL && !clients && is_clients(*at)) {
        at = &(*at)->after;
    }
    struct sim_input *i = *at;
    if (i == NULL) {
        return false;
    }
    *at = i->after;
    if (*at == NULL && n->inputs_end == &i->after) {
        n->inputs_end = at;
    }
    free(t->shown);
    t->shown = i;
    *out = i->input;
    return true;
}

/* --- peers ---------------------------------------------------------------- */

static void dial(struct sim_node *n, raft_id peer);

static void redial(void *arg, uint64_t peer, uint64_t serial)
{
    struct sim_node *n = arg;
    struct sim_peer *p = &n->peers[peer];
    if (n->up && p->wanted && p->out == NULL && p->dial_serial == serial) {
        dial(n, (raft_id)peer);
    }
}

static uint64_t now_ms(const struct sim_node *n)
{
    return n->world->now_us / SIM_MS;
}

static void redial_later(struct sim_node *n, raft_id peer)
{
    struct sim_peer *p = &n->peers[peer];
    redial_ended(&p->redial, now_ms(n));
    const uint64_t us = backoff_ms(REDIAL_WAITS, p->redial.failures) * SIM_MS;
    sim_world_later(
        n->world, us / 2 + sim_below(&n->random, us / 2 + 1),
        &(struct sim_event){
            .happen = redial, .arg = n, .a = peer, .b = ++p->dial_serial});
}

static uint32_t limit_ms(const struct sim_node *n)
{
    return pulse_limit_ms(n->election_ms);
}

/* The dial got no answer in time. */
static void give_up(void *arg, uint64_t peer, uint64_t stream)
{
    struct sim_node *n = arg;
    struct sim_peer *p = &n->peers[peer];
    if (n->up && p->out != NULL && p->out->id == stream && p->out->dialing) {
        sim_net_close(n->world->net, p->out, 0, "no connection in time");
        p->out = NULL;
        p->redial.unreachable = true;
        redial_later(n, (raft_id)peer);
    }
}

static void dial(struct sim_node *n, raft_id peer)
{
    struct sim_peer *p = &n->peers[peer];
    ASSERT(p->out == NULL);
    p->dial_serial++;
    p->redial.dialed_ms = now_ms(n);
    p->out = sim_net_dial(n->world->net, SIM_PEERS, n->id, peer, n);
    sim_world_later(
        n->world, limit_ms(n) * SIM_MS,
        &(struct sim_event){
            .happen = give_up, .arg = n, .a = peer, .b = p->out->id});
}

/* --- pulses: as in transport/conn.c --------------------------------------- */

/* The body of a question; an answer has 8 bytes. The turn's frames never begin
 * with a 0. */
static const uint8_t question[] = {0};

static void answer(struct sim_node *n, struct sim_peer *p)
{
    if (p->in != NULL &&
        pulse_answer(&p->answers, p->in->arrived_n[0], now_ms(n))) {
        const uint64_t arrived = p->answers.told;
        (void)sim_net_send(
            n->world->net, p->in, 1,
            (struct bytes){(const uint8_t *)&arrived, sizeof arrived});
    }
}

/* Closes the stream that this node dialled. */
static void hang_up(struct sim_node *n, raft_id peer, const char *why)
{
    struct sim_peer *p = &n->peers[peer];
    struct sim_stream *out = p->out;
    const bool told = out->open[0];
    p->out = NULL;
    sim_net_close(n->world->net, out, 0, why);
    if (told) {
        push_peer(n, TRANSPORT_PEER_DOWN, peer);
    }
}

static void lose(struct sim_node *n, raft_id peer, const char *why)
{
    hang_up(n, peer, why);
    redial_later(n, peer);
}

void sim_transport_reset(struct sim_node *n, raft_id peer)
{
    if (n->up && n->peers[peer].out != NULL) {
        lose(n, peer, "reset");
    }
}

static void feel_pulse(struct sim_node *n, raft_id peer)
{
    struct sim_peer *p = &n->peers[peer];
    if (p->out == NULL || !p->out->open[0]) {
        return;
    }
    switch (pulse_look(&p->pulse, p->out->sent_n[0], now_ms(n))) {
    case PULSE_BEATS:
        break;
    case PULSE_ASK:
        (void)sim_net_send(n->world->net, p->out, 0,
                           (struct bytes){question, sizeof question});
        break;
    case PULSE_LOST:
        n->world->coverage.peers_silent++;
        lose(n, peer, "it doesn't answer");
        break;
    }
}

static void sweep(void *arg, uint64_t serial, uint64_t unused)
{
    struct sim_node *n = arg;
    (void)unused;
    if (!n->up || n->sweeps != serial) {
        return;
    }
    for (raft_id peer = 1; peer <= SIM_NODES_MAX && !n->paused; peer++) {
        answer(n, &n->peers[peer]);
        feel_pulse(n, peer);
    }
    sweep_later(n);
}

/* The peer just connected to this node. */
static void dial_again(struct sim_node *n, raft_id peer)
{
    struct sim_peer *p = &n->peers[peer];
    if (p->wanted && redial_is_faster(&p->redial, p->out != NULL, &p->pulse,
                                      limit_ms(n), now_ms(n))) {
        p->redial.failures = 0;
        if (p->out != NULL) {
            lose(n, peer, "it dialled again");
        } else {
            redial_later(n, peer);
        }
    }
}

/* --- functions for the turn ----------------------------------------------- */

void transport_set_peers(struct transport *t,
                         const struct transport_peer *peers, size_t peers_n)
{
    struct sim_node *n = t->node;
    bool wanted[SIM_NODES_MAX + 1] = {false};
    for (size_t i = 0; i < peers_n; i++) {
        ASSERT(peers[i].node >= 1 && peers[i].node <= SIM_NODES_MAX);
        wanted[peers[i].node] = peers[i].node != n->id;
    }
    for (raft_id id = 1; id <= SIM_NODES_MAX; id++) {
        struct sim_peer *p = &n->peers[id];
        if (p->wanted && !wanted[id] && p->out != NULL) {
            hang_up(n, id, "not wanted any more");
        }
        bool begin = wanted[id] && !p->wanted;
        p->wanted = wanted[id];
        if (begin && p->out == NULL) {
            p->redial.failures = 0;
            dial(n, id);
        }
    }
}

bool transport_peer_send(struct transport *t, uint32_t node, struct bytes body)
{
    struct sim_node *n = t->node;
    ASSERT(node >= 1 && node <= SIM_NODES_MAX);
    struct sim_peer *p = &n->peers[node];
    if (p->out == NULL || !p->out->open[0]) {
        return false;
    }
    if (!n->world->epilogue) {
        oracle_peer_send(n, node, body);
    }
    t->unflushed = true;
    return sim_net_send(n->world->net, p->out, 0, body);
}

/* Unread frames of a stream are dropped with the stream. */
static void drop_frames(struct sim_node *n, uint32_t peer)
{
    struct sim_input **at = &n->inputs;
    while (*at != NULL) {
        struct sim_input *i = *at;
        if (i->input.type != TRANSPORT_PEER_FRAME || i->input.node != peer) {
            at = &i->after;
            continue;
        }
        *at = i->after;
        free(i);
    }
    n->inputs_end = at;
}

void transport_peer_refuse(struct transport *t, uint32_t node,
                           const char *reason)
{
    struct sim_node *n = t->node;
    struct sim_peer *p = &n->peers[node];
    (void)reason;
    n->world->coverage.amnesia_refused++;
    drop_frames(n, node);
    if (p->in != NULL) {
        sim_net_close(n->world->net, p->in, 1, "refused");
        p->in = NULL;
    }
    if (p->out != NULL) {
        lose(n, node, "refused");
    }
}

/* --- events from the net -------------------------------------------------- */

bool sim_node_accept(struct sim_node *n, struct sim_stream *s)
{
    if (!n->up) {
        return false;
    }
    /* The greeting refuses a peer of another cluster (transport/greet.c). */
    if (s->kind == SIM_PEERS &&
        n->world->nodes[s->hosts[0]].generation != n->generation) {
        n->world->coverage.old_nodes_refused++;
        return false;
    }
    s->cluster = SIM_CLUSTER + n->generation;
    s->users[1] = n;
    if (s->kind == SIM_CLIENT) {
        const struct bytes name =
            tenants_certificate(n->world->tenants, s->hosts[0]);
        (void)push(n, &(struct transport_input){.type = TRANSPORT_CLIENT_OPEN,
                                                .conn = s->id,
                                                .body = name});
        return true;
    }
    struct sim_peer *p = &n->peers[s->hosts[0]];
    if (p->in != NULL) {
        sim_net_close(n->world->net, p->in, 1, "a newer stream came");
    }
    p->in = s;
    p->answers = (struct pulse_answers){
        .every_ms = limit_ms(&n->world->nodes[s->hosts[0]]) / PULSE_ANSWERS};
    push_peer(n, TRANSPORT_PEER_HELLO, s->hosts[0]);
    dial_again(n, s->hosts[0]);
    return true;
}

void sim_node_up(struct sim_node *n, struct sim_stream *s)
{
    struct sim_peer *p = &n->peers[s->hosts[1]];
    if (!n->up || p->out != s) {
        return;
    }
    p->redial.up_ms = max_u64(now_ms(n), 1);
    p->redial.unreachable = false;
    pulse_begin(&p->pulse, limit_ms(n), now_ms(n));
    push_peer(n, TRANSPORT_PEER_UP, s->hosts[1]);
}

/* Returns false if the frame was a pulse. */
static bool take_peers(struct sim_node *n, struct sim_stream *s, uint32_t side,
                       struct bytes body)
{
    struct sim_peer *p = &n->peers[s->hosts[1 - side]];
    uint64_t arrived = 0;
    if (side == 0 && p->out == s) {
        ASSERT(body.n == sizeof arrived);
        memcpy(&arrived, body.data, sizeof arrived);
        bool possible = pulse_arrived(&p->pulse, arrived, s->sent_n[0]);
        ASSERT(possible);
    } else if (side == 1 && p->in == s) {
        answer(n, p);
    }
    return side == 1 && body.data[0] != question[0];
}

void sim_node_frame(struct sim_node *n, struct sim_stream *s, uint32_t side,
                    struct bytes body)
{
    if (!n->up) {
        return;
    }
    struct transport_input input = {
        .type = TRANSPORT_PEER_FRAME, .node = s->hosts[0], .body = body};
    if (s->kind == SIM_CLIENT) {
        input.type = TRANSPORT_CLIENT_FRAME;
        input.node = 0;
        input.conn = s->id;
    } else if (!take_peers(n, s, side, body)) {
        return;
    }
    (void)push(n, &input);
    n->frames[input.node].waited += n->paused;
}

void sim_node_room(struct sim_node *n, struct sim_stream *s)
{
    if (n->up && s->kind == SIM_CLIENT) {
        cover_room(n);
        (void)push(n, &(struct transport_input){.type = TRANSPORT_CLIENT_ROOM,
                                                .conn = s->id});
    }
}

void sim_node_down(struct sim_node *n, struct sim_stream *s, uint32_t side,
                   const char *why)
{
    (void)why;
    if (!n->up) {
        return;
    }
    if (s->kind == SIM_CLIENT) {
        (void)push(n, &(struct transport_input){.type = TRANSPORT_CLIENT_CLOSED,
                                                .conn = s->id});
        return;
    }
    struct sim_peer *p = &n->peers[s->hosts[1 - side]];
    if (side == 1) {
        p->in = p->in == s ? NULL : p->in;
        return;
    }
    if (p->out != s) {
        return;
    }
    p->out = NULL;
    p->redial.unreachable = p->redial.up_ms == 0;
    push_peer(n, TRANSPORT_PEER_DOWN, s->hosts[1]);
    if (p->wanted) {
        redial_later(n, s->hosts[1]);
    }
}

/* --- clients -------------------------------------------------------------- */

static struct sim_stream *client_of(const struct transport *t, uint64_t conn)
{
    struct sim_stream *s = sim_net_stream(t->node->world->net, conn);
    return s != NULL && s->kind == SIM_CLIENT && s->open[1] &&
                   s->hosts[1] == t->node->id
               ? s
               : NULL;
}

bool transport_send(struct transport *t, uint64_t conn, struct bytes body)
{
    struct sim_stream *s = client_of(t, conn);
    if (s == NULL) {
        return false;
    }
    if (!t->node->world->epilogue) {
        oracle_client_send(t->node, s, body);
        tenants_answer(t->node->world->tenants, t->node, conn, body);
    }
    t->unflushed = true;
    return sim_net_send(t->node->world->net, s, 1, body);
}

uint64_t transport_room(const struct transport *t, uint64_t conn)
{
    const struct sim_stream *s = client_of(t, conn);
    return s == NULL ? 0 : sim_net_room(t->node->world->net, s, 1);
}

struct transport_output transport_output(const struct transport *t,
                                         uint64_t conn)
{
    const struct sim_stream *s = client_of(t, conn);
    if (s == NULL) {
        return (struct transport_output){0, 0};
    }
    return (struct transport_output){s->sent_n[1], s->sent_n[1] - s->queued[1]};
}

void transport_want_room(struct transport *t, uint64_t conn)
{
    struct sim_stream *s = client_of(t, conn);
    if (s != NULL) {
        s->wants_room[1] = true;
    }
}

void transport_conn_close(struct transport *t, uint64_t conn,
                          const char *reason)
{
    struct sim_stream *s = client_of(t, conn);
    (void)reason;
    if (s != NULL) {
        sim_net_close(t->node->world->net, s, 1, "closed by the node");
    }
}

void transport_clients_pause(struct transport *t, bool pause)
{
    (void)t;
    (void)pause; /* sim_transport_next() has a parameter for it */
}

void transport_flush(struct transport *t)
{
    t->unflushed = false;
}

bool sim_transport_flushed(const struct transport *t)
{
    return !t->unflushed;
}

void transport_http_reply(struct transport *t, uint64_t ticket, uint32_t status,
                          const char *content_type, struct bytes body)
{
    (void)status;
    (void)content_type;
    sim_visitor_answered(t->node, ticket, body);
}

void transport_stats(const struct transport *t, struct transport_stats *out)
{
    (void)t;
    *out = (struct transport_stats){0};
}
