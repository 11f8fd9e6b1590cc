/* mesh.c - the mesh backplane's table of other relays (peers). It dials a peer
 * when the first mail for it is sent, queues mail until the stream is open, and
 * redials after failures. mesh.h tells the story; mesh_conn.c handles each
 * stream. A mail is a message between relays, and a relay is known by the id of
 * its lease. mesh_inner.h explains the fields. */
#include "relay/backplane/mesh_inner.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "host/log/log.h"
#include "proto/frame.h"
#include "transport/stream/places.h"
#include "util/text/address.h"

/* how often deadlines are checked */
#define SWEEP_MS 200
/* mails read from one stream in a row while others wait */
#define TURN_MAILS_MAX 64
/* A stream that closes within this time counts as a failed dial, so that the
 * next dial waits for a backoff. */
#define STEADY_MS 1000
/* mesh_test() leaves a new peer, and a new failure, alone for this long. */
#define SETTLE_MS 3000

/* --- peers ---------------------------------------------------------------- */

/* Queues a notice for mesh_next_change(): the stream to that peer has opened,
 * or else the mail that waited for it was dropped. */
static void report_change(struct mesh *m, uint64_t lease, bool open)
{
    struct mesh_change *n = calloc(1, sizeof *n);
    ASSERT(n != NULL);
    n->change = (struct backplane_change){lease, open};
    *(m->changes != NULL ? &m->changes_last->next : &m->changes) = n;
    m->changes_last = n;
}

bool mesh_next_change(struct mesh *m, struct backplane_change *out)
{
    struct mesh_change *n = m->changes;
    if (n == NULL) {
        return false;
    }
    *out = n->change;
    m->changes = n->next;
    free(n);
    return true;
}

static void drop_waiting(struct mesh *m, struct mesh_peer *p)
{
    if (p->waiting_mails > 0) {
        report_change(m, p->lease, false);
    }
    m->counts.dropped += p->waiting_mails;
    p->waiting_mails = 0;
    p->waiting_n = 0;
    buffers_give(&m->env.pool, &p->waiting);
}

/* Closes our stream to the peer on purpose. It is detached first, so that its
 * close neither counts as a failure nor causes a redial. */
static void hang_up(struct mesh_peer *p)
{
    struct mesh_conn *c = p->conn;
    if (c != NULL) {
        c->peer = NULL;
        p->conn = NULL;
        p->up_ms = 0;
        mesh_conn_close(c, "closed here");
    }
}

/* Accepts NULL. */
static void remove_peer(struct mesh *m, struct mesh_peer *p)
{
    if (p == NULL) {
        return;
    }
    net_dial_cancel(&p->dialer);
    hang_up(p);
    drop_waiting(m, p);
    (void)map_take(&m->peers, p->lease, p);
    free(p);
}

/* Closes the streams that the relay with this lease has opened to us. */
static void close_from(struct mesh *m, uint64_t lease)
{
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&m->all); n != NULL; n = next) {
        next = list_after(&m->all, n);
        struct mesh_conn *c = LIST_OWNER(n, struct mesh_conn, in_all);
        if (!c->dialed && c->lease == lease) {
            mesh_conn_close(c, "it's no longer in the registry");
        }
    }
}

static void add_peer(struct mesh *m, uint64_t lease, const char *address)
{
    struct mesh_peer *p = calloc(1, sizeof *p);
    ASSERT(p != NULL);
    p->lease = lease;
    p->added_ms = host_now_ms();
    memcpy(p->address, address, strlen(address) + 1);
    map_put(&m->peers, lease, p);
}

static struct mesh_peer *peer_with_address(struct mesh *m, const char *address)
{
    for (uint32_t i = 0; i < m->peers.size; i++) {
        struct mesh_peer *p = m->peers.entries[i].value;
        if (p != NULL && strcmp(p->address, address) == 0) {
            return p;
        }
    }
    return NULL;
}

void mesh_peer(struct mesh *m, uint64_t lease, const char *address)
{
    struct mesh_peer *known = map_get(&m->peers, lease);
    if (address == NULL) {
        remove_peer(m, known);
        close_from(m, lease);
        return;
    }
    if (known != NULL && strcmp(known->address, address) == 0) {
        return;
    }
    remove_peer(m, known);
    /* Several leases may have one address: a relay that was killed and
     * restarted has two in the registry until the old one expires. The newest
     * lease owns the address. */
    struct mesh_peer *other = peer_with_address(m, address);
    if (other != NULL && other->lease > lease) {
        return;
    }
    remove_peer(m, other);
    if (lease == m->lease) {
        return;
    }
    if (!address_ok(address, false) || strlen(address) > NAME_BYTES_MAX) {
        log_write(LOG_WARN,
                  "mesh_peer lease=%" PRIu64
                  " why=\"its address isn't HOST:PORT\"",
                  lease);
        return;
    }
    add_peer(m, lease, address);
}

/* --- dialling ------------------------------------------------------------- */

/* Handles a failed dial: schedules the next one, and drops the queued mail. */
static void note_failed_dial(struct mesh *m, struct mesh_peer *p,
                             const char *why)
{
    static const struct backoff redial = {50, 1000};
    p->failing_ms = p->failures == 0 ? host_now_ms() : p->failing_ms;
    (void)snprintf(p->why, sizeof p->why, "%s", why);
    p->redial_ms = net_redial_ms(redial, ++p->failures);
    log_write(p->failures == 1 ? LOG_WARN : LOG_DEBUG,
              "mesh_down lease=%" PRIu64 " address=%s dropped=%" PRIu32
              " why=\"%s\"",
              p->lease, p->address, p->waiting_mails, why);
    drop_waiting(m, p);
}

static bool send_over(struct mesh_conn *c, struct bytes mail)
{
    return mail.n <= c->mail_max && stream_send(&c->stream, mail);
}

/* Sends the queued mail over the stream that has just opened. Mail that the
 * stream refuses stays in waiting_mails, and so counts as dropped. */
void mesh_went_up(struct mesh *m, struct mesh_peer *p)
{
    struct bytes in = {p->waiting.data, p->waiting_n};
    struct bytes mail;
    p->up_ms = host_now_ms();
    p->failures = 0;
    size_t consumed = 0;
    while (frame_next(in, BACKPLANE_MAIL_MAX, &mail, &consumed) == FRAME_OK) {
        if (send_over(p->conn, mail)) {
            m->counts.sent++;
            p->waiting_mails--;
        }
        in.data += consumed;
        in.n -= consumed;
    }
    ASSERT(in.n == 0);
    drop_waiting(m, p);
    report_change(m, p->lease, true);
    stream_flush(&p->conn->stream);
}

static void start_dial(struct mesh *m, struct mesh_peer *p)
{
    p->dialer = net_dial(&m->env.inbox,
                         &(struct net_dial_options){.address = p->address,
                                                    .limit_ms = MESH_DIAL_MS,
                                                    .user = p});
}

void mesh_went_down(struct mesh *m, struct mesh_peer *p, const char *why)
{
    uint64_t up_ms = p->up_ms;
    p->up_ms = 0;
    if (up_ms == 0 || host_now_ms() < up_ms + STEADY_MS) {
        note_failed_dial(m, p, why);
        return;
    }
    log_write(LOG_INFO, "mesh_closed lease=%" PRIu64 " address=%s why=\"%s\"",
              p->lease, p->address, why);
    /* Mail may have been lost with the stream. The hub learns that when the
     * next stream opens, so the mesh dials even without new mail. */
    start_dial(m, p);
}

/* The peer has dialled us, so it is reachable, and a redial needn't wait. If
 * its acknowledgements on our own stream are overdue (a faint pulse), that
 * stream is probably dead. */
void mesh_came_in(struct mesh *m, uint64_t lease)
{
    struct mesh_peer *p = map_get(&m->peers, lease);
    if (p == NULL) {
        return;
    }
    if (p->conn != NULL && pulse_is_faint(&p->conn->pulse)) {
        mesh_conn_close(p->conn, "it dialled again");
    }
    p->redial_ms = host_now_ms();
}

/* Handles the end of a dial. A cancelled dial has no peer. */
static void dialed(struct mesh *m, struct net_dialer *d)
{
    nng_stream *nng = NULL;
    int rv = 0;
    struct mesh_peer *p = net_dialed(d, &nng, &rv);
    if (p == NULL) {
        return;
    }
    p->dialer = NULL;
    if (rv != 0) {
        note_failed_dial(m, p, net_error(rv));
    } else if (mesh_conn_open(m, nng, p) == NULL) {
        note_failed_dial(m, p, "out of memory");
    }
}

void mesh_set_lease(struct mesh *m, uint64_t lease)
{
    if (lease == m->lease) {
        return;
    }
    m->lease = lease;
    remove_peer(m, map_get(&m->peers, lease));
    /* The open streams were greeted with the old lease. */
    for (uint32_t i = 0; i < m->peers.size; i++) {
        struct mesh_peer *p = m->peers.entries[i].value;
        if (p == NULL) {
            continue;
        }
        hang_up(p);
        if (p->waiting_mails > 0 && p->dialer == NULL) {
            start_dial(m, p);
        }
    }
}

/* --- sending -------------------------------------------------------------- */

/* Queues the mail until the stream is open. */
static bool queue_mail(struct mesh *m, struct mesh_peer *p, struct bytes mail)
{
    size_t n = FRAME_HEAD_BYTES + mail.n;
    if (p->waiting_n + n > m->queue_bytes) {
        return false;
    }
    struct bytes queued = {p->waiting.data, p->waiting_n};
    if (!buffers_grow(&m->env.pool, &p->waiting, p->waiting_n + n, queued)) {
        return false;
    }
    frame_head(p->waiting.data + p->waiting_n, mail.n);
    memcpy(p->waiting.data + p->waiting_n + FRAME_HEAD_BYTES, mail.data,
           mail.n);
    p->waiting_n += n;
    p->waiting_mails++;
    return true;
}

static enum backplane_result try_send(struct mesh *m, uint64_t lease,
                                      struct bytes mail)
{
    struct mesh_peer *p = map_get(&m->peers, lease);
    if (p == NULL || m->lease == 0 || mail.n == 0 ||
        mail.n > BACKPLANE_MAIL_MAX) {
        return BACKPLANE_DROPPED;
    }
    if (p->conn != NULL && p->conn->state == MESH_OPEN) {
        return send_over(p->conn, mail) ? BACKPLANE_SENT : BACKPLANE_DROPPED;
    }
    /* Mail waits only for a first attempt. After a failure, sweep() redials,
     * and mail is dropped so that its sender gets an error at once. */
    if (p->failures == 0 && p->conn == NULL && p->dialer == NULL) {
        start_dial(m, p);
    }
    return p->failures == 0 && queue_mail(m, p, mail) ? BACKPLANE_WAITS
                                                      : BACKPLANE_DROPPED;
}

enum backplane_result mesh_send(struct mesh *m, uint64_t lease,
                                struct bytes mail)
{
    const enum backplane_result result = try_send(m, lease, mail);
    m->counts.sent += result == BACKPLANE_SENT;
    m->counts.dropped += result == BACKPLANE_DROPPED;
    return result;
}

void mesh_flush(struct mesh *m)
{
    stream_env_flush(&m->env);
}

/* --- the loop ------------------------------------------------------------- */

int mesh_fd(const struct mesh *m)
{
    return m->env.inbox.fd;
}

/* Handles the dials, accepts, reads and writes that NNG's threads have
 * completed. */
static void drain_inbox(struct mesh *m)
{
    struct inbox_node *next = NULL;
    for (struct inbox_node *n = inbox_take(&m->env.inbox); n != NULL;
         n = next) {
        next = n->next;
        if (n->kind == INBOX_DIAL) {
            dialed(m, n->owner);
        } else if (n->kind == INBOX_ACCEPT) {
            nng_stream *nng = NULL;
            if (net_accepted(n->owner, &nng) == 0) {
                (void)mesh_conn_open(m, nng, NULL);
            }
        } else {
            mesh_conn_io_done(((struct stream *)n->owner)->user, n->kind);
        }
    }
}

/* Checks the deadlines of streams and dials, and starts the redials that are
 * due. */
static void sweep(struct mesh *m, uint64_t now_ms)
{
    if (now_ms < m->sweep_ms) {
        return;
    }
    m->sweep_ms = now_ms + SWEEP_MS;
    net_listener_tick(&m->listener, now_ms);
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&m->all); n != NULL; n = next) {
        next = list_after(&m->all, n);
        mesh_conn_sweep(LIST_OWNER(n, struct mesh_conn, in_all), now_ms);
    }
    for (uint32_t i = 0; i < m->peers.size; i++) {
        struct mesh_peer *p = m->peers.entries[i].value;
        if (p == NULL) {
            continue;
        }
        if (p->dialer != NULL && now_ms >= p->dialer->deadline_ms) {
            net_dial_cancel(&p->dialer);
            note_failed_dial(m, p, "nobody answers");
        } else if (p->failures != 0 && p->dialer == NULL && p->conn == NULL &&
                   now_ms >= p->redial_ms) {
            start_dial(m, p);
        }
    }
}

/* Reads the next mail from the streams that have some, in turns. A stream
 * without mail leaves `ready`, so the loop ends. */
static bool next_ready(struct mesh *m, uint64_t *out_from, struct bytes *out)
{
    struct list_node *n = NULL;
    while ((n = list_turn(&m->ready, &m->turn_n, TURN_MAILS_MAX)) != NULL) {
        struct mesh_conn *c = LIST_OWNER(n, struct mesh_conn, in_ready);
        if (mesh_conn_next(c, out)) {
            m->counts.received++;
            *out_from = c->lease;
            return true;
        }
        m->turn_n = 0;
    }
    return false;
}

bool mesh_next(struct mesh *m, uint64_t now_ms, uint64_t *out_from,
               struct bytes *out)
{
    /* NNG's threads queue completed I/O in the inbox. inbox_doze() prepares for
     * sleep, and fails if more has come meanwhile. */
    do {
        drain_inbox(m);
        stream_env_reap(&m->env, mesh_conn_ended);
        sweep(m, now_ms);
        if (next_ready(m, out_from, out)) {
            inbox_rouse(&m->env.inbox); /* more mail may wait */
            return true;
        }
    } while (!inbox_doze(&m->env.inbox));
    return false;
}

struct backplane_counts mesh_count(const struct mesh *m)
{
    struct backplane_counts c = m->counts;
    c.peers = m->peers.n;
    c.receives = true;
    c.sends = true;
    for (uint32_t i = 0; i < m->peers.size; i++) {
        const struct mesh_peer *p = m->peers.entries[i].value;
        c.connected += p != NULL && p->up_ms != 0;
    }
    return c;
}

size_t mesh_test(struct mesh *m, struct backplane_fault *out, size_t max)
{
    const uint64_t now_ms = host_now_ms();
    bool may_dial = m->lease != 0;
    size_t n = 0;
    for (uint32_t i = 0; i < m->peers.size; i++) {
        struct mesh_peer *p = m->peers.entries[i].value;
        if (p == NULL || now_ms < p->added_ms + SETTLE_MS) {
            continue;
        }
        if (p->failures != 0 && now_ms >= p->failing_ms + SETTLE_MS &&
            n < max) {
            out[n++] = (struct backplane_fault){p->lease, p->address, p->why};
        }
        if (may_dial && p->failures == 0 && p->conn == NULL &&
            p->dialer == NULL) {
            may_dial = false;
            start_dial(m, p);
        }
    }
    return n;
}

/* --- opening and closing -------------------------------------------------- */

const char *mesh_address(const struct mesh *m)
{
    return m->address;
}

/* The address for other relays: `advertise`, else `listen`; port 0 is replaced
 * by the port that the system chose. */
static bool make_address(struct mesh *m, const struct backplane_options *o,
                         char *error, size_t error_bytes)
{
    const char *given = o->advertise == NULL ? o->listen : o->advertise;
    const char *colon = strrchr(given, ':');
    int host_n = colon == NULL ? 0 : (int)(colon - given);
    int n = -1;
    if (colon != NULL && strcmp(colon, ":0") == 0) {
        n = snprintf(m->address, sizeof m->address, "%.*s:%u", host_n, given,
                     m->listener.port);
    } else {
        n = snprintf(m->address, sizeof m->address, "%s", given);
    }
    static const char *const any[] = {"0.0.0.0:", "[::]:", "*:"};
    bool ok =
        n > 0 && (size_t)n < sizeof m->address && address_ok(m->address, false);
    for (size_t i = 0; i < countof(any); i++) {
        ok = ok && strncmp(m->address, any[i], strlen(any[i])) != 0;
    }
    if (!ok) {
        (void)snprintf(error, error_bytes,
                       "other relays can't dial %s: set the HOST:PORT at which "
                       "they reach this one",
                       given);
    }
    return ok;
}

static bool open_parts(struct mesh *m, const struct backplane_options *o,
                       char *error, size_t error_bytes)
{
    if (o->secret_file != NULL) {
        if (!hello_read_secret(o->secret_file, &m->secret, error,
                               error_bytes)) {
            return false;
        }
        m->secret_0_1 = hello_read_secret_0_1(o->secret_file);
    }
    /* The relay's certificate may be one for clients only. Other relays then
     * refuse it, but it still serves its own connections. */
    const struct tls_files tls = {.ca = o->tls_ca_file,
                                  .cert_key = o->tls_cert_key_file,
                                  .key = o->tls_key_file,
                                  .dials_only = true};
    if (!net_tls_open(&tls, &m->tls, error, error_bytes)) {
        return false;
    }
    const struct net_listen_options l = {.address = o->listen};
    return net_listen(&m->listener, &m->env.inbox, &l, error, error_bytes) &&
           make_address(m, o, error, error_bytes);
}

bool mesh_check(const struct backplane_options *options, char *error,
                size_t error_bytes)
{
    struct mesh *m = calloc(1, sizeof *m);
    ASSERT(m != NULL);
    m->listener.port = UINT16_MAX; /* in place of the system's choice */
    const bool good = places_check(options->listen, error, error_bytes) &&
                      make_address(m, options, error, error_bytes) &&
                      (options->secret_file == NULL ||
                       hello_read_secret(options->secret_file, &m->secret,
                                         error, error_bytes));
    free(m);
    return good;
}

struct mesh *mesh_open(const struct backplane_options *options, char *error,
                       size_t error_bytes)
{
    ASSERT(options->listen != NULL);
    net_start();
    struct mesh *m = calloc(1, sizeof *m);
    if (m == NULL || !stream_env_init(&m->env)) {
        (void)snprintf(error, error_bytes, "out of memory or descriptors");
        free(m);
        return NULL;
    }
    m->queue_bytes =
        options->queue_bytes == 0 ? 4u << 20 : options->queue_bytes;
    m->answer_ms = options->answer_ms == 0 ? 10000 : options->answer_ms;
    /* mesh_close() may run before the listener has opened. */
    m->listener.closed = true;
    list_init(&m->all);
    list_init(&m->ready);
    arena_init(&m->arena, m->arena_memory, sizeof m->arena_memory);
    if (!open_parts(m, options, error, error_bytes)) {
        mesh_close(m);
        return NULL;
    }
    /* From now on, completed I/O wakes the loop through mesh_fd(). */
    (void)inbox_doze(&m->env.inbox);
    return m;
}

void mesh_close(struct mesh *m)
{
    for (uint32_t i = 0; i < m->peers.size; i++) {
        /* A removal may move another peer into this entry. */
        while (m->peers.entries[i].value != NULL) {
            remove_peer(m, m->peers.entries[i].value);
        }
    }
    /* Taking a change frees it. */
    struct backplane_change change;
    while (mesh_next_change(m, &change)) {
    }
    net_listener_close(&m->listener);
    const uint64_t until = host_now_ms() + NET_CLOSE_MS;
    do {
        drain_inbox(m);
        struct list_node *n = NULL;
        while ((n = list_first(&m->all)) != NULL) {
            mesh_conn_close(LIST_OWNER(n, struct mesh_conn, in_all),
                            "closed here");
        }
        stream_env_reap(&m->env, mesh_conn_ended);
    } while (net_wait_end(&m->env.inbox, until));
    /* NNG hasn't ended all operations in time, and may still write to this
     * memory. So it isn't freed. */
    if (m->env.inbox.users_n > 0) {
        return;
    }
    net_listener_fini(&m->listener);
    tls_close(m->tls);
    stream_env_fini(&m->env);
    map_fini(&m->peers);
    free(m);
}
