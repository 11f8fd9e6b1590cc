#include "sim/relay/mesh.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "relay/daemon/relay_config.h"
#include "sim/relay/system.h"

/* Each restart and each lost lease of a relay makes a new peer. */
#define PEERS_MAX 64u
#define DIAL_MS   5000u
#define REDIAL_MS 500u
#define SWEEP_MS  200u

/* A mail, a greeting, or a change of a way. */
struct mesh_item {
    struct mesh_item *after;
    uint64_t lease;
    struct sim_stream *stream; /* of a greeting; NULL: it was replaced */
    bool open;
    size_t n;
    uint8_t data[];
};

struct mesh_line {
    struct mesh_item *first;
    struct mesh_item *last;
};

struct sim_mesh_peer {
    uint64_t lease; /* 0: unused */
    uint32_t relay;
    struct sim_stream *stream; /* NULL: none */
    bool open;                 /* the greeting was answered */
    bool failed;               /* the last dial */
    /* with a stream: when to give it up; else when to dial again */
    uint64_t due_ms;
    uint64_t arrived_n; /* bytes, at the last sweep */
    struct mesh_line waiting;
};

struct greeting {
    uint64_t from;
    uint64_t to;
};

struct backplane {
    struct sim_process *process;
    char address[16];
    uint64_t lease;
    uint32_t answer_ms;
    uint64_t sweep_ms;
    struct sim_mesh_peer peers[PEERS_MAX];
    struct map senders; /* the greeting of each accepted stream, by its id */
    struct mesh_line greetings; /* owns those */
    struct mesh_line mail;
    struct mesh_line ways;
    struct mesh_item *shown;
};

static struct mesh_item *put(struct mesh_line *l, uint64_t lease,
                             struct bytes data)
{
    struct mesh_item *item = calloc(1, sizeof *item + data.n);
    ASSERT(item != NULL);
    item->lease = lease;
    item->n = data.n;
    if (data.n > 0) {
        memcpy(item->data, data.data, data.n);
    }
    *(l->first == NULL ? &l->first : &l->last->after) = item;
    l->last = item;
    return item;
}

/* Returns the first item, to be freed; NULL: none. */
static struct mesh_item *next_of(struct mesh_line *l)
{
    struct mesh_item *item = l->first;
    l->first = item == NULL ? NULL : item->after;
    return item;
}

static void empty(struct mesh_line *l)
{
    while (l->first != NULL) {
        free(next_of(l));
    }
}

/* --- peers ---------------------------------------------------------------- */

static struct sim_mesh_peer *peer_of(struct backplane *b, uint64_t lease)
{
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        if (b->peers[i].lease == lease) {
            return &b->peers[i];
        }
    }
    return NULL;
}

static void tell_way(struct backplane *b, uint64_t lease, bool open)
{
    put(&b->ways, lease, (struct bytes){NULL, 0})->open = open;
}

static void hang_up(struct backplane *b, struct sim_mesh_peer *p)
{
    if (p->stream != NULL) {
        p->stream->users[0] = NULL;
    }
    process_close(b->process, &p->stream);
    p->open = false;
}

static void dial(struct backplane *b, struct sim_mesh_peer *p)
{
    hang_up(b, p);
    p->stream = process_dial_relay(b->process, p->relay);
    p->stream->users[0] = p;
    p->due_ms = b->process->now_ms + DIAL_MS;
}

static void fail(struct backplane *b, struct sim_mesh_peer *p)
{
    hang_up(b, p);
    if (p->waiting.first != NULL) {
        tell_way(b, p->lease, false);
    }
    empty(&p->waiting);
    p->failed = true;
    p->due_ms = b->process->now_ms + REDIAL_MS;
}

/* Mail may have been lost with an open stream: the next one reports that. */
static void lose(struct backplane *b, struct sim_mesh_peer *p)
{
    b->process->world->coverage.relay_mesh_lost++;
    if (p->open) {
        dial(b, p);
    } else {
        fail(b, p);
    }
}

static bool send_over(const struct backplane *b, const struct sim_mesh_peer *p,
                      struct bytes mail)
{
    return sim_net_send(b->process->world->net, p->stream, 0, mail);
}

static void went_up(struct backplane *b, struct sim_mesh_peer *p)
{
    p->open = true;
    p->failed = false;
    p->due_ms = b->process->now_ms + b->answer_ms;
    while (p->waiting.first != NULL) {
        struct mesh_item *mail = next_of(&p->waiting);
        (void)send_over(b, p, (struct bytes){mail->data, mail->n});
        free(mail);
    }
    tell_way(b, p->lease, true);
}

static void sweep(struct backplane *b, struct sim_mesh_peer *p)
{
    const uint64_t now_ms = b->process->now_ms;
    const struct sim_stream *s = p->stream;
    if (p->open && (s->queued[0] == 0 || s->arrived_n[0] != p->arrived_n)) {
        p->arrived_n = s->arrived_n[0];
        p->due_ms = now_ms + b->answer_ms;
    } else if (s != NULL && now_ms >= p->due_ms) {
        lose(b, p);
    } else if (p->failed && now_ms >= p->due_ms) {
        dial(b, p);
    }
}

/* --- input ---------------------------------------------------------------- */

static void take_own(struct backplane *b, struct sim_mesh_peer *p,
                     enum process_input_type type)
{
    const struct greeting greeting = {b->lease, p->lease};
    if (type == PROCESS_UP) {
        (void)send_over(
            b, p, (struct bytes){(const uint8_t *)&greeting, sizeof greeting});
    } else if (type == PROCESS_FRAME) {
        went_up(b, p);
    } else if (type == PROCESS_DOWN) {
        lose(b, p);
    }
}

static void take_frame(struct backplane *b, struct sim_stream *s,
                       struct bytes body)
{
    const struct mesh_item *sender = map_get(&b->senders, s->id);
    struct greeting greeting;
    if (sender != NULL) {
        if (sender->stream != NULL) {
            (void)put(&b->mail, sender->lease, body);
        }
        return;
    }
    ASSERT(body.n == sizeof greeting);
    memcpy(&greeting, body.data, sizeof greeting);
    if (greeting.to != b->lease) {
        process_close(b->process, &s);
        return;
    }
    /* Late mail on a former stream would arrive out of order. */
    for (struct mesh_item *old = b->greetings.first; old != NULL;
         old = old->after) {
        if (old->lease == greeting.from) {
            process_close(b->process, &old->stream);
        }
    }
    struct mesh_item *item =
        put(&b->greetings, greeting.from, (struct bytes){NULL, 0});
    item->stream = s;
    map_put(&b->senders, s->id, item);
    (void)sim_net_send(b->process->world->net, s, 1, body);
}

void sim_mesh_take(struct backplane *b, const struct process_input *in)
{
    struct sim_stream *s = in->stream;
    if (s->hosts[0] != b->process->client->host) {
        if (in->type == PROCESS_FRAME) {
            take_frame(b, s, in->body);
        }
    } else if (s->users[0] != NULL) {
        take_own(b, s->users[0], in->type);
    }
}

uint64_t sim_mesh_next_ms(const struct backplane *b)
{
    return b->mail.first != NULL || b->ways.first != NULL ? 0 : b->sweep_ms;
}

/* --- backplane.h ---------------------------------------------------------- */

/* The mesh names its own address, so the settings don't matter. */
void relay_config_mesh_address(const char *address, uint32_t at,
                               char out[SETTINGS_PATH_BYTES])
{
    ASSERT(at == 0);
    (void)snprintf(out, SETTINGS_PATH_BYTES, "%s", address);
}

struct backplane *backplane_open(const struct backplane_options *options,
                                 char *error, size_t error_bytes)
{
    struct backplane *b = calloc(1, sizeof *b);
    if (b == NULL) {
        (void)snprintf(error, error_bytes, "out of memory");
        return NULL;
    }
    b->process = relay_system_now();
    b->answer_ms = options->answer_ms;
    sim_host_text(b->process->client->host, b->address, sizeof b->address);
    return b;
}

/* The simulated mesh takes any options. */
bool backplane_check(const struct backplane_options *options, char *error,
                     size_t error_bytes)
{
    (void)options;
    (void)snprintf(error, error_bytes, "%s", "");
    return true;
}

void backplane_close(struct backplane *b)
{
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        hang_up(b, &b->peers[i]);
        empty(&b->peers[i].waiting);
    }
    map_fini(&b->senders);
    empty(&b->greetings);
    empty(&b->mail);
    empty(&b->ways);
    free(b->shown);
    free(b);
}

const char *backplane_address(const struct backplane *b)
{
    return b->address;
}

/* The open streams were greeted with the old lease. */
void backplane_set_lease(struct backplane *b, uint64_t lease)
{
    b->lease = lease;
    for (uint32_t i = 0; i < PEERS_MAX; i++) {
        hang_up(b, &b->peers[i]);
        if (b->peers[i].waiting.first != NULL) {
            dial(b, &b->peers[i]);
        }
    }
}

/* The relay's own earlier leases have its address, and can't be reached. */
void backplane_peer(struct backplane *b, uint64_t lease, const char *address)
{
    struct sim_mesh_peer *p = peer_of(b, lease);
    if (p != NULL) {
        fail(b, p);
        *p = (struct sim_mesh_peer){0};
    }
    if (address != NULL && strcmp(address, b->address) != 0) {
        p = peer_of(b, 0);
        ASSERT(p != NULL);
        p->lease = lease;
        p->relay = (uint32_t)strtoul(address + 1, NULL, 10);
    }
}

enum backplane_result backplane_send(struct backplane *b, uint64_t lease,
                                     struct bytes mail)
{
    struct sim_mesh_peer *p = lease == 0 ? NULL : peer_of(b, lease);
    if (p == NULL || p->failed || b->lease == 0) {
        return BACKPLANE_DROPPED;
    }
    if (p->open) {
        return send_over(b, p, mail) ? BACKPLANE_SENT : BACKPLANE_DROPPED;
    }
    if (p->stream == NULL) {
        dial(b, p);
    }
    (void)put(&p->waiting, lease, mail);
    return BACKPLANE_WAITS;
}

bool backplane_next_change(struct backplane *b, struct backplane_change *out)
{
    struct mesh_item *way = next_of(&b->ways);
    if (way == NULL) {
        return false;
    }
    *out = (struct backplane_change){way->lease, way->open};
    free(way);
    return true;
}

bool backplane_next(struct backplane *b, uint64_t now_ms, uint64_t *out_from,
                    struct bytes *out)
{
    if (now_ms >= b->sweep_ms) {
        b->sweep_ms = now_ms + SWEEP_MS;
        for (uint32_t i = 0; i < PEERS_MAX; i++) {
            sweep(b, &b->peers[i]);
        }
    }
    free(b->shown);
    b->shown = next_of(&b->mail);
    if (b->shown == NULL) {
        return false;
    }
    b->process->world->coverage.relay_mails++;
    *out_from = b->shown->lease;
    *out = (struct bytes){b->shown->data, b->shown->n};
    return true;
}

/* Mail has left when backplane_send() returns. */
void backplane_flush(struct backplane *b)
{
    (void)b;
}
