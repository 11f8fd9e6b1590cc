#include "sim/relay/relay.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "relay/api/backend.h"
#include "relay/cluster/canonical_names.h"
#include "relay/cluster/uplinks.h"
#include "relay/token/token_rooms.h"
#include "sim/relay/mesh.h"
#include "sim/relay/relay_http.h"
#include "sim/relay/relay_world.h"
#include "sim/relay/room_oracle.h"
#include "sim/relay/system.h"

#define CONNECTIONS_MAX 256u
/* as in baton_relay_main.c and relay_config.c */
#define TTL_MS    5000u
#define DRAIN_MS  5000u
#define LINGER_MS 500u
#define CLOSE_MS  3000u
#define LOOK_MS   1000u
#define SLICE_US  4000u
/* the wall clock at the start of a run, and the end of all tokens */
#define WALL_MS     1800000000000
#define TOKEN_END_S 4000000000
/* hub_check() reads the whole hub */
#define CHECK_PERMILLE 50u

enum relay_phase {
    RELAY_SERVES,
    RELAY_DRAINS,  /* its clients move to other relays */
    RELAY_LINGERS, /* it has closed the others */
    RELAY_LEAVES,  /* it waits for the end of its lease */
};

/* A page's connection. */
struct relay_socket {
    struct sim_stream *stream; /* NULL: unused */
    hub_conn conn;
};

struct sim_relay {
    struct sim_process process;
    struct relay_config config;
    char label[32];
    struct uplinks uplinks;
    struct hub *hub;
    struct backend *backend;
    struct edge *http;
    struct relay_socket sockets[CONNECTIONS_MAX];
    enum relay_phase phase;
    uint64_t phase_ends_ms;
};

/* --- pages ---------------------------------------------------------------- */

static struct token_grant grant_of(const char *user, uint32_t scopes)
{
    struct token_grant grant = {.namespace_name = RELAY_NAMESPACE,
                                .expires_at = TOKEN_END_S,
                                .scopes = scopes};
    (void)snprintf(grant.user, sizeof grant.user, "%s", user);
    return grant;
}

/* A token is a user's name. The result lies in `out`. */
static struct bytes claim_of(const struct sim_world *w, const char *token,
                             struct token_rooms *out)
{
    json_t *claim = json_object();
    for (uint32_t i = 0; w->options.rooms_n > 0 && i < SIM_ROOMS_MAX; i++) {
        const struct room_seat seat = {(uint32_t)strtoul(token + 1, NULL, 10),
                                       RELAY_ROOM(i)};
        if (room_seat_is_claimed(seat)) {
            (void)json_object_set_new(claim, relay_user_name(seat.room).word,
                                      json_string("read write send lead"));
        }
    }
    const char *wrong = token_rooms_read(claim, out);
    ASSERT(wrong == NULL);
    json_decref(claim);
    return (struct bytes){out->data, out->n};
}

static void drop(struct sim_relay *r, struct relay_socket *s)
{
    s->stream->users[1] = NULL;
    process_close(&r->process, &s->stream);
    hub_disconnect(r->hub, s->conn, r->process.now_ms);
    s->conn = 0;
}

static void accept_page(struct sim_relay *r, struct sim_stream *stream)
{
    const hub_conn conn = hub_connect(r->hub, r->process.now_ms);
    if (conn == 0) {
        process_close(&r->process, &stream);
        return;
    }
    hub_note_transport(r->hub, conn, PB__TRANSPORT__TRANSPORT_WEBSOCKET);
    struct relay_socket *s = r->sockets;
    while (s->stream != NULL) {
        s++;
        ASSERT(s < r->sockets + CONNECTIONS_MAX);
    }
    *s = (struct relay_socket){stream, conn};
    stream->users[1] = s;
}

static void take_frame(struct sim_relay *r, const struct relay_socket *s,
                       struct bytes body)
{
    struct sim_process *p = &r->process;
    const char *why = "";
    if (hub_closing(r->hub, s->conn, &why) != PB__CLOSE_CODE__CLOSE_NONE) {
        return;
    }
    Pb__TabFrame *f =
        (Pb__TabFrame *)process_decode(p, &pb__tab_frame__descriptor, body);
    canonical_names_frame(f, &p->world->relays->arena);
    const bool greets = f->op_case == PB__TAB_FRAME__OP_HELLO;
    struct token_rooms rooms;
    struct token_grant grant =
        grant_of(greets ? f->hello->token : "", TOKEN_SCOPE_ALL);
    if (greets) {
        grant.rooms = claim_of(p->world, f->hello->token, &rooms);
    }
    hub_frame(r->hub, s->conn, f, greets ? &grant : NULL, p->now_ms);
}

/* Writes what the stream has room for; PROCESS_ROOM brings the rest. */
static void flush(struct sim_relay *r, struct relay_socket *s)
{
    struct sim_net *net = r->process.world->net;
    struct bytes frame;
    const char *why = "";
    while (s->stream->open[1]) {
        if (sim_net_room(net, s->stream, 1) < HUB_FRAME_BYTES_MAX) {
            s->stream->wants_room[1] = true;
            return;
        }
        if (!hub_next_bytes(r->hub, s->conn, &frame)) {
            break;
        }
        const bool sent = sim_net_send(net, s->stream, 1, frame);
        ASSERT(sent);
    }
    const Pb__CloseCode code = hub_closing(r->hub, s->conn, &why);
    if (code != PB__CLOSE_CODE__CLOSE_NONE) {
        const uint8_t last[RELAY_CLOSE_BYTES] = {
            RELAY_CLOSE_MARK, (uint8_t)(code >> 8), (uint8_t)code};
        process_log(&r->process, "closes p%u with %d: %s",
                    s->stream->hosts[0] - SIM_HOST_OF_PAGE(0), (int)code, why);
        (void)sim_net_send(net, s->stream, 1,
                           (struct bytes){last, sizeof last});
        drop(r, s);
    }
}

static void flush_all(struct sim_relay *r)
{
    for (hub_conn conn = hub_next_ready(r->hub); conn != 0;
         conn = hub_next_ready(r->hub)) {
        for (uint32_t i = 0; i < CONNECTIONS_MAX; i++) {
            if (r->sockets[i].conn == conn) {
                flush(r, &r->sockets[i]);
                break;
            }
        }
    }
}

static void take_page(struct sim_relay *r, const struct process_input *in)
{
    struct relay_socket *s = in->stream->users[1];
    if (in->type == PROCESS_ACCEPTED) {
        accept_page(r, in->stream);
    } else if (s != NULL && in->type == PROCESS_FRAME) {
        take_frame(r, s, in->body);
    } else if (s != NULL && in->type == PROCESS_ROOM) {
        flush(r, s);
    } else if (s != NULL) {
        drop(r, s);
    }
}

/* --- servers -------------------------------------------------------------- */

static void take_server(struct sim_relay *r, const struct process_input *in)
{
    char name[16];
    sim_host_text(in->stream->hosts[0], name, sizeof name);
    const struct token_grant grant = grant_of(name, TOKEN_SCOPE_BACKEND);
    relay_http_take(r->http, in, &grant);
}

/* --- the process ---------------------------------------------------------- */

static void start(struct sim_process *p)
{
    struct sim_relay *r = (struct sim_relay *)p;
    char error[256] = "";
    r->config = (struct relay_config){.ttl_ms = TTL_MS,
                                      .drain_ms = DRAIN_MS,
                                      .payload_kb = HUB_DATA_BYTES_MAX >> 10,
                                      .backplane = "mesh",
                                      .mesh = "default",
                                      .level = LOG_INFO,
                                      .map.clusters_n = 1};
    (void)snprintf(r->config.endpoints, sizeof r->config.endpoints, "%s",
                   p->client->endpoints);
    (void)snprintf(r->label, sizeof r->label, RELAY_LABEL "%u", p->number);
    memset(r->sockets, 0, sizeof r->sockets);
    relay_system_of(p);
    const struct uplinks_options o = {.config = &r->config,
                                      .label = r->label,
                                      .connections_max = CONNECTIONS_MAX,
                                      .seed = sim_random(&p->client->random)};
    const bool opened = uplinks_open(&r->uplinks, &o, error, sizeof error);
    ASSERT(opened);
    r->backend = backend_open(&r->uplinks, error, sizeof error);
    ASSERT(r->backend != NULL);
    r->http = relay_http_open(&r->uplinks, r->backend);
    r->hub = r->uplinks.all[0].hub;
    r->phase = RELAY_SERVES;
    p->listens = true;
}

/* The backend lasts as long as its process, so its memory stays until the run's
 * process ends. */
static void end(struct sim_process *p)
{
    struct sim_relay *r = (struct sim_relay *)p;
    relay_system_of(p);
    relay_http_close(r->http);
    (void)close(backend_fd(r->backend));
    cluster_close(r->uplinks.all[0].cluster);
    hub_close(r->hub);
    backplane_close(r->uplinks.all[0].backplane);
}

static void take(struct sim_process *p, const struct process_input *in)
{
    struct sim_relay *r = (struct sim_relay *)p;
    const uint32_t from = in->stream->hosts[0];
    relay_system_of(p);
    if (r->phase == RELAY_LEAVES) {
        return;
    }
    if (from < SIM_HOST_OF_PAGE(0)) {
        sim_mesh_take(r->uplinks.all[0].backplane, in);
    } else if (from < SIM_HOST_OF_SERVER(0)) {
        take_page(r, in);
    } else {
        take_server(r, in);
    }
}

static void enter(struct sim_relay *r, enum relay_phase phase,
                  uint64_t lasts_ms)
{
    r->phase = phase;
    r->phase_ends_ms = r->process.now_ms + lasts_ms;
}

/* Like uplinks_leave(), which would block. */
static void leave(struct sim_relay *r)
{
    struct baton *b = r->uplinks.all[0].baton;
    const struct baton_call call = {.tag = CLUSTER_TAG_OWN};
    Pb__CloseLease op = PB__CLOSE_LEASE__INIT;
    op.detach = true;
    op.running = true;
    enter(r, RELAY_LEAVES, CLOSE_MS);
    r->process.exits = b->lease.phase != LEASE_LIVE ||
                       ops_command(b, &call, &op.base, NULL) != BATON_OK;
}

static void close_all(struct sim_relay *r)
{
    enter(r, RELAY_LINGERS, LINGER_MS);
    for (uint32_t i = 0; i < CONNECTIONS_MAX; i++) {
        if (r->sockets[i].stream != NULL) {
            hub_close_connection(r->hub, r->sockets[i].conn,
                                 PB__CLOSE_CODE__CLOSE_DRAINING, "it stops");
        }
    }
}

static void stop(struct sim_process *p)
{
    struct sim_relay *r = (struct sim_relay *)p;
    const bool over = p->now_ms >= r->phase_ends_ms;
    const bool empty =
        hub_connections(r->hub) == 0 && backend_is_idle(r->backend);
    relay_system_of(p);
    if (r->phase == RELAY_SERVES) {
        p->world->coverage.relay_drains++;
        p->listens = false;
        uplinks_drain(&r->uplinks, p->now_ms);
        relay_http_drain(r->http, p->now_ms + DRAIN_MS);
        enter(r, RELAY_DRAINS, DRAIN_MS + 1);
    } else if (r->phase == RELAY_LEAVES) {
        p->exits = over;
    } else if (empty || (over && r->phase == RELAY_LINGERS)) {
        leave(r);
    } else if (r->phase == RELAY_DRAINS &&
               (over || uplinks_are_last(&r->uplinks))) {
        close_all(r);
    }
}

/* Nothing but libbaton runs any more. The real relay fetches no event now, so
 * it confirms no loss: its pages and servers may still have their rights. */
static uint64_t await_leave(struct sim_relay *r)
{
    struct sim_process *p = &r->process;
    struct baton_event e;
    for (uint32_t i = 0; i < p->batons_n; i++) {
        while (baton_poll(p->batons[i], 0, &e)) {
            (void)baton_stopping(p->batons[i]);
            p->exits = p->exits || e.tag == CLUSTER_TAG_OWN;
        }
    }
    return r->phase_ends_ms;
}

/* A turn without a slice takes one event and one mail, like that of a busy
 * relay. */
static uint64_t turn(struct sim_process *p)
{
    struct sim_relay *r = (struct sim_relay *)p;
    struct sim_client *c = p->client;
    if (r->phase == RELAY_LEAVES) {
        return await_leave(r);
    }
    const struct slice now = {p->now_ms,
                              sim_chance(&c->random, 200) ? 0 : SLICE_US};
    relay_system_of(p);
    uplinks_wall(&r->uplinks,
                 WALL_MS + (int64_t)(p->world->now_us / SIM_MS) +
                     c->clock.wall_offset_ms,
                 p->now_ms);
    uint64_t next_ms = uplinks_turn(&r->uplinks, now);
    next_ms = min_u64(next_ms, backend_turn(r->backend, p->now_ms));
    flush_all(r);
    next_ms = min_u64(next_ms, relay_http_turn(r->http, now));
    if (sim_chance(&c->random, CHECK_PERMILLE)) {
        hub_check(r->hub);
    }
    if (r->phase != RELAY_SERVES) {
        next_ms = min_u64(next_ms, r->phase_ends_ms);
    }
    next_ms = min_u64(next_ms, sim_mesh_next_ms(r->uplinks.all[0].backplane));
    return min_u64(next_ms, p->now_ms + LOOK_MS);
}

const struct process_kind relay_kind = {
    sizeof(struct sim_relay), start, end, stop, take, turn};
