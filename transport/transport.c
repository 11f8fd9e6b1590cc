#include "transport/transport.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/frame.h"
#include "transport/internal.h"

/* --- open ----------------------------------------------------------------- */

static const char *copy_string(const char *s, bool *failed)
{
    char *copy = s == NULL ? NULL : strdup(s);
    *failed = *failed || (s != NULL && copy == NULL);
    return copy;
}

static void free_string(const char *s)
{
    free((void *)(uintptr_t)s);
}

/* Copies the caller's data. Sets *failed if memory is short. */
static struct bytes copy_bytes(struct bytes b, bool *failed)
{
    uint8_t *made = b.n == 0 ? NULL : malloc(b.n);
    if (made == NULL) {
        *failed = *failed || b.n > 0;
        return (struct bytes){NULL, 0};
    }
    memcpy(made, b.data, b.n);
    return (struct bytes){made, b.n};
}

static bool copy_options(struct transport *t, const struct transport_options *o)
{
    bool failed = false;
    t->o = *o;
    t->o.peer_listen = copy_string(o->peer_listen, &failed);
    t->o.client_listen = copy_string(o->client_listen, &failed);
    t->o.admin_path = copy_string(o->admin_path, &failed);
    t->o.client_advertise = NULL; /* in `self`, or no longer needed */
    t->o.http_advertise = NULL;
    t->o.tls_ca_file = NULL;
    t->o.tls_cert_key_file = NULL;
    t->o.tls_key_file = NULL;
    memset((void *)t->o.listen_names, 0, sizeof t->o.listen_names);
    t->o.secret = NULL;
    if (t->o.clients_queue_bytes == 0) {
        t->o.clients_queue_bytes = UINT64_MAX;
    }
    if (t->o.hello_ms == 0) {
        t->o.hello_ms = 5000;
    }
    if (t->o.answer_ms == 0) {
        t->o.answer_ms = 10000;
    }
    if (t->o.stall_ms == 0) {
        t->o.stall_ms = 10000;
    }
    const struct bytes secret = {(const uint8_t *)o->secret,
                                 o->secret == NULL ? 0 : o->secret_bytes};
    t->secret = copy_bytes(secret, &failed);
    t->secret_0_1 = copy_bytes(o->secret_0_1, &failed);
    t->other_secret = copy_bytes(o->other_secret, &failed);
    t->arena_memory = malloc(HELLO_ARENA_BYTES);
    if (failed || t->arena_memory == NULL) {
        return false;
    }
    arena_init(&t->arena, t->arena_memory, HELLO_ARENA_BYTES);
    return true;
}

static bool make_self(struct transport *t, const struct transport_options *o,
                      char *error, size_t error_bytes)
{
    const char *fault = t->secret.n > 0 ? tls_library_fault() : NULL;
    if (fault != NULL) {
        (void)snprintf(error, error_bytes, "%s", fault);
        return false;
    }
    t->self = (struct hello){
        .version = PROTOCOL_VERSION,
        .cluster = o->cluster,
        .node = o->node,
        .incarnation = o->incarnation,
        .boot = o->boot,
        .lineage = o->lineage,
        .commands = o->commands,
        .answer_ms = t->o.answer_ms / PULSE_ANSWERS,
        .checks = true,
    };
    if (o->settings != NULL) {
        ASSERT(strlen(o->settings) < sizeof t->self.settings);
        memcpy(t->self.settings, o->settings, strlen(o->settings) + 1);
    }
    const struct {
        const char *from;
        char *to;
    } texts[] = {{o->client_advertise, t->self.endpoint},
                 {o->http_advertise, t->self.http}};
    for (size_t i = 0; i < countof(texts); i++) {
        const char *from = texts[i].from == NULL ? "" : texts[i].from;
        if (strlen(from) >= sizeof t->self.endpoint) {
            (void)snprintf(error, error_bytes,
                           "%s is too long for an address (at most %zu bytes)",
                           from, sizeof t->self.endpoint - 1);
            return false;
        }
        memcpy(texts[i].to, from, strlen(from) + 1);
    }
    return true;
}

static bool open_listeners(struct transport *t, const char *const *names,
                           char *error, size_t error_bytes)
{
    const struct {
        struct net_listener *listener;
        struct net_listen_options options;
    } all[TRANSPORT_LISTENERS] = {
        [TRANSPORT_LISTEN_PEER] = {&t->peer_listener,
                                   {.address = t->o.peer_listen, .user = t}},
        [TRANSPORT_LISTEN_CLIENT] = {&t->client_listener,
                                     {.address = t->o.client_listen,
                                      .user = t}},
        [TRANSPORT_LISTEN_ADMIN] = {&t->admin_listener,
                                    {.address = t->o.admin_path,
                                     .ipc = true,
                                     .user = t}},
    };
    for (size_t i = 0; i < countof(all); i++) {
        char why[512] = "";
        if (all[i].options.address != NULL &&
            !net_listen(all[i].listener, &t->env.inbox, &all[i].options, why,
                        sizeof why)) {
            (void)snprintf(error, error_bytes, "%s%s%s",
                           names[i] == NULL ? "" : names[i],
                           names[i] == NULL ? "" : ": ", why);
            return false;
        }
    }
    return true;
}

struct transport *transport_open(const struct transport_options *options,
                                 char *error, size_t error_bytes)
{
    ASSERT(options->connections_max <= CONNS_MAX / 2);
    net_start();
    struct transport *t = calloc(1, sizeof *t);
    if (t == NULL || !stream_env_init(&t->env)) {
        (void)snprintf(error, error_bytes, "out of memory or descriptors");
        free(t);
        return NULL;
    }
    t->env.pool.keeps_parts = true;
    list_init(&t->all);
    ready_init(t);
    accept_init(t);
    const struct tls_files tls = {.ca = options->tls_ca_file,
                                  .cert_key = options->tls_cert_key_file,
                                  .key = options->tls_key_file,
                                  .to_nodes = true};
    if (!copy_options(t, options)) {
        (void)snprintf(error, error_bytes, "out of memory");
    } else if (make_self(t, options, error, error_bytes) &&
               net_tls_open(&tls, &t->tls, error, error_bytes) &&
               open_listeners(t, options->listen_names, error, error_bytes)) {
        return t;
    }
    transport_close(t, 0);
    return NULL;
}

struct tls_identity *transport_tls(struct transport *t)
{
    return t->tls;
}

/* --- results from the inbox ----------------------------------------------- */

static void drain_inbox(struct transport *t)
{
    struct inbox_node *next = NULL;
    for (struct inbox_node *n = inbox_take(&t->env.inbox); n != NULL;
         n = next) {
        next = n->next;
        switch (n->kind) {
        case INBOX_STREAM_RX:
        case INBOX_STREAM_TX:
            ready_posted(((struct stream *)n->owner)->user, n->kind);
            break;
        case INBOX_ACCEPT:
            accept_later(t, n->owner);
            break;
        case INBOX_DIAL:
            peer_dialed(t, n->owner);
            break;
        case INBOX_HTTP:
            t->http_ready = true;
            break;
        }
    }
}

/* --- waiting -------------------------------------------------------------- */

static void tick(struct transport *t)
{
    uint64_t now = host_now_ms();
    struct net_listener *listeners[] = {&t->peer_listener, &t->client_listener,
                                        &t->admin_listener};
    for (size_t i = 0; i < countof(listeners); i++) {
        net_listener_tick(listeners[i], now);
    }
    peers_tick(t, now);
    if (now < t->sweep_ms) {
        return;
    }
    t->sweep_ms = now + SWEEP_MS;
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&t->all); n != NULL; n = next) {
        next = list_after(&t->all, n);
        conn_sweep(LIST_OWNER(n, struct conn, in_all), now);
    }
}

/* Returns when tick() is next needed. */
static uint64_t due_ms(struct transport *t)
{
    uint64_t due = t->closing ? UINT64_MAX : peers_due_ms(t);
    if (list_first(&t->all) != NULL) {
        due = min_u64(due, t->sweep_ms);
    }
    const struct net_listener *listeners[] = {
        &t->peer_listener, &t->client_listener, &t->admin_listener};
    for (size_t i = 0; i < countof(listeners); i++) {
        if (listeners[i]->retry_ms != 0) {
            due = min_u64(due, listeners[i]->retry_ms);
        }
    }
    return due;
}

static bool has_ready(struct transport *t)
{
    return ready_any(t) || t->http_ready || accept_any(t);
}

void transport_wait(struct transport *t, int timeout_ms)
{
    ready_turn(t);
    drain_inbox(t);
    uint64_t wait = 0;
    if (!has_ready(t) && timeout_ms != 0) {
        uint64_t now = host_now_ms();
        uint64_t due = due_ms(t);
        wait = due > now ? due - now : 0;
        if (timeout_ms > 0) {
            wait = min_u64(wait, (uint64_t)timeout_ms);
        }
    }
    inbox_sleep(&t->env.inbox, wait > INT32_MAX ? -1 : (int)wait);
    drain_inbox(t);
    accept_all(t);
    tick(t);
}

void transport_wake(struct transport *t)
{
    inbox_wake(&t->env.inbox);
}

/* --- inputs --------------------------------------------------------------- */

static bool next_http(struct transport *t, struct transport_input *out)
{
    if (!t->http_ready || t->http == NULL) {
        return false;
    }
    *out = (struct transport_input){0};
    t->http_ready = t->http_next(t->http, out);
    return t->http_ready;
}

bool transport_next(struct transport *t, struct transport_input *out)
{
    drain_inbox(t);
    conn_reap(t);
    if (inbox_woken(&t->env.inbox)) {
        *out = (struct transport_input){.type = TRANSPORT_WAKE};
        return true;
    }
    for (;;) {
        struct conn *c = ready_next(t);
        bool client = c == NULL || c->kind == CONN_CLIENT;
        /* HTTP requests share the clients' turns: one after each client. */
        if (client && (c == NULL || c->turn_n == 0) && !t->http_turn &&
            next_http(t, out)) {
            t->http_turn = true;
            return true;
        }
        t->http_turn = false;
        if (c == NULL) {
            return next_http(t, out);
        }
        if (conn_serve(c, out)) {
            ready_served(c);
            out->with_last = out->type == TRANSPORT_CLIENT_FRAME &&
                             t->bytes_seen == t->env.bytes_in;
            t->bytes_seen = t->env.bytes_in;
            return true;
        }
        t->current = NULL;
    }
}

/* --- sending -------------------------------------------------------------- */

static struct conn *find_open(struct transport *t, uint64_t id)
{
    struct conn *c = conn_find(t, id);
    bool ours = c != NULL && c->state == CONN_OPEN &&
                (c->kind == CONN_CLIENT || c->kind == CONN_ADMIN);
    return ours ? c : NULL;
}

bool transport_send(struct transport *t, uint64_t conn, struct bytes body)
{
    ASSERT(body.n <= FRAME_CLIENT_BYTES_MAX);
    struct conn *c = find_open(t, conn);
    if (c == NULL) {
        return false;
    }
    if (!stream_send(&c->stream, body)) {
        t->stats.queue_full++;
        stream_want_room(&c->stream);
        return false;
    }
    return true;
}

uint64_t transport_room(const struct transport *t, uint64_t conn)
{
    /* The result is only read. */
    const struct conn *c = find_open((struct transport *)(uintptr_t)t, conn);
    if (c == NULL) {
        return 0;
    }
    uint64_t space = stream_room(&c->stream);
    if (c->kind != CONN_CLIENT || stream_queued(&c->stream) == 0) {
        return space;
    }
    uint64_t max = t->o.clients_queue_bytes;
    return min_u64(space,
                   max > t->clients_queued ? max - t->clients_queued : 0);
}

struct transport_output transport_output(const struct transport *t,
                                         uint64_t conn)
{
    /* The result is only read. */
    const struct conn *c = find_open((struct transport *)(uintptr_t)t, conn);
    if (c == NULL) {
        return (struct transport_output){0, 0};
    }
    const uint64_t sent_n = c->stream.sent_n;
    return (struct transport_output){sent_n,
                                     sent_n - stream_queued(&c->stream)};
}

void transport_want_room(struct transport *t, uint64_t conn)
{
    struct conn *c = find_open(t, conn);
    if (c != NULL) {
        stream_want_room(&c->stream);
    }
}

void transport_conn_close(struct transport *t, uint64_t conn,
                          const char *reason)
{
    struct conn *c = find_open(t, conn);
    if (c == NULL) {
        return;
    }
    note_line(t, NOTE_CLOSED, 2,
              "transport_closed conn=%llu kind=%s reason=\"%s\"",
              (unsigned long long)conn, conn_kind_name(c->kind), reason);
    conn_goodbye(c, BATON_OK, reason, false);
}

void transport_set_mapped(struct transport *t, bool mapped)
{
    t->self.mapped = mapped;
}

static void for_all(struct transport *t, void (*act)(struct conn *c))
{
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&t->all); n != NULL; n = next) {
        next = list_after(&t->all, n);
        act(LIST_OWNER(n, struct conn, in_all));
    }
}

void transport_set_bootstrap(struct transport *t, struct bootstrap bootstrap)
{
    const bool is_new = bootstrap.id != t->self.bootstrap.id;
    t->self.bootstrap = bootstrap;
    if (is_new) {
        for_all(t, greet_update);
    }
}

void transport_set_members(struct transport *t, const struct member_list *list)
{
    if (!member_list_equal(&t->members, list)) {
        t->members = *list;
        t->members_version++;
    }
}

void transport_clients_pause(struct transport *t, bool pause)
{
    t->paused = pause;
}

static int longer_queue_first(const void *a, const void *b)
{
    const uint64_t x = stream_queued(&(*(struct conn *const *)a)->stream);
    const uint64_t y = stream_queued(&(*(struct conn *const *)b)->stream);
    return (x < y) - (x > y);
}

/* Too much data waits for all clients: closes the slowest readers, which can
 * reconnect. A last message would have to wait behind the rest. */
static void close_fullest(struct transport *t)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < t->slots_n; i++) {
        struct conn *c = t->slots[i];
        if (c != NULL && c->kind == CONN_CLIENT && c->state != CONN_CLOSED &&
            stream_queued(&c->stream) > 0) {
            t->by_queue[n++] = c;
        }
    }
    qsort((void *)t->by_queue, n, sizeof *t->by_queue, longer_queue_first);
    for (uint32_t i = 0; t->clients_queued > t->o.clients_queue_bytes; i++) {
        ASSERT(i < n);
        struct conn *c = t->by_queue[i];
        note_line(t, NOTE_FULLEST, 1,
                  "transport_closed conn=%llu kind=client queued=%llu "
                  "reason=\"the queues of all clients exceed output-queue-mb, "
                  "and this one is the longest\"",
                  (unsigned long long)c->id,
                  (unsigned long long)stream_queued(&c->stream));
        conn_close(c);
    }
}

void transport_flush(struct transport *t)
{
    /* No client is closed for output that we haven't tried to write. */
    ready_flush(t, t->clients_queued > t->o.clients_queue_bytes);
    if (t->clients_queued > t->o.clients_queue_bytes) {
        close_fullest(t);
    }
}

bool transport_shrink(struct transport *t)
{
    return buffers_shrink(&t->env.pool);
}

void transport_http_reply(struct transport *t, uint64_t ticket, uint32_t status,
                          const char *content_type, struct bytes body)
{
    if (t->http != NULL) {
        t->http_reply(t->http, ticket, status, content_type, body);
    }
}

/* --- getters -------------------------------------------------------------- */

uint16_t transport_client_port(const struct transport *t)
{
    return t->client_listener.port;
}

uint16_t transport_peer_port(const struct transport *t)
{
    return t->peer_listener.port;
}

void transport_stats(const struct transport *t, struct transport_stats *out)
{
    *out = t->stats;
    out->client_refusals = t->client_refusals;
    const struct tls_end own = tls_own_end(t->tls);
    out->tls_ends_s = own.at_s;
    out->tls_from_s = own.from_s;
    const struct tls_end end = tls_first_end(t->tls);
    out->tls_first_end_s = end.at_s;
    out->tls_first_from_s = end.from_s;
    out->tls_first_end_of = end.what;
    out->tls_first_is_other = end.is_other;
    for (size_t i = 0; i < TRANSPORT_PEERS_MAX; i++) {
        const struct conn *c = t->peers[i].out;
        out->peers_connected += c != NULL && c->state == CONN_OPEN;
    }
    out->clients = t->kinds_n[CONN_CLIENT] - t->refusing_n;
    out->frames_in = t->env.frames_in;
    out->frames_out = t->env.frames_out;
    out->bytes_in = t->env.bytes_in;
    out->bytes_out = t->env.bytes_out;
    out->queued_bytes = t->env.queued_bytes;
}

/* --- close ---------------------------------------------------------------- */

/* Processes all inputs without returning them, because the caller is
 * closing. */
static void serve_nobody(struct transport *t)
{
    drain_inbox(t);
    accept_all(t);
    struct conn *c = NULL;
    t->paused = false;
    while ((c = ready_next(t)) != NULL) {
        struct transport_input ignored;
        while (conn_serve(c, &ignored)) {
        }
        t->current = NULL;
    }
    conn_reap(t);
}

static void close_listeners(struct transport *t)
{
    struct net_listener *all[] = {&t->peer_listener, &t->client_listener,
                                  &t->admin_listener};
    for (size_t i = 0; i < countof(all); i++) {
        if (all[i]->places_n > 0) {
            net_listener_close(all[i]);
        }
    }
}

static void say_goodbye(struct conn *c)
{
    conn_goodbye(c, BATON_OK, "the node is stopping", true);
}

/* Processes inputs until all connections have ended, or until a time. */
static void serve_until_idle(struct transport *t, uint64_t until_ms)
{
    do {
        serve_nobody(t);
    } while (net_wait_end(&t->env.inbox, until_ms));
}

void transport_close(struct transport *t, uint32_t timeout_ms)
{
    ASSERT(t->http == NULL); /* call http_close() first */
    t->closing = true;
    uint64_t now = host_now_ms();
    close_listeners(t);
    peers_cancel(t);
    for_all(t, say_goodbye);
    serve_until_idle(t, now + timeout_ms);
    for_all(t, conn_close);
    serve_until_idle(t, host_now_ms() + NET_CLOSE_MS);
    if (t->env.inbox.users_n > 0) {
        return;
    }
    net_listener_fini(&t->peer_listener);
    net_listener_fini(&t->client_listener);
    net_listener_fini(&t->admin_listener);
    tls_close(t->tls);
    /* HTTP's node, in case its thread posted it */
    (void)inbox_take(&t->env.inbox);
    stream_env_fini(&t->env);
    free_string(t->o.peer_listen);
    free_string(t->o.client_listen);
    free_string(t->o.admin_path);
    free((void *)(uintptr_t)t->secret.data);
    free((void *)(uintptr_t)t->secret_0_1.data);
    free((void *)(uintptr_t)t->other_secret.data);
    free(t->arena_memory);
    free((void *)t->slots);
    free(t->generations);
    free(t->free_slots);
    free((void *)t->by_queue);
    free(t);
}
