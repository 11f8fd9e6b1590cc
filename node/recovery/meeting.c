#include "node/recovery/meeting.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "host/clock.h"
#include "node/recovery/jump.h"
#include "node/recovery/report.h"
#include "store/store_identity.h"
#include "transport/hello.h"

#define WAIT_MINUTES 10u
#define LOOK_MS      100
/* A refusal waits this long for nodes that haven't heard of it. */
#define LINGER_MS 3000u
#define CLOSE_MS  2000u
/* Commands that start together have met by then, and print nothing. */
#define QUIET_MS     1000u
#define TROUBLES_MAX 12u
#define OFFER_BYTES  1024u
#define ARENA_BYTES  16384u

struct attendee {
    raft_id id;
    bool up;   /* our stream to it is open */
    bool told; /* it was sent our present state */
    bool heard;
    struct meeting_terms terms; /* its offer, and what it has agreed to */
};

struct meeting {
    const struct config *config;
    const char *sha256;
    struct transport *transport;
    struct attendee all[RAFT_NODES_MAX]; /* by id, with ourselves */
    uint32_t ids[RAFT_NODES_MAX];
    uint32_t n;
    struct attendee *self;
    char *error; /* not empty: we refuse */
    uint64_t until_ms;
    uint64_t printed; /* hash of the last list of missing nodes */
    uint64_t troubles[TROUBLES_MAX]; /* hashes of printed lines */
    uint32_t troubles_n;
};

static void tell_again(struct meeting *m)
{
    for (uint32_t i = 0; i < m->n; i++) {
        m->all[i].told = false;
    }
}

__attribute__((format(printf, 2, 3))) static void
refuse(struct meeting *m, const char *format, ...)
{
    va_list args;
    if (m->error[0] != '\0') {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(m->error, MEETING_ERROR_BYTES, format, args);
    va_end(args);
    m->until_ms = host_now_ms() + LINGER_MS;
    tell_again(m);
}

/* --- offers --------------------------------------------------------------- */

static void judge(struct meeting *m, raft_id from, const Pb__RestoreOffer *o)
{
    const uint64_t now_ms = report_now_ms();
    const uint64_t apart_ms =
        max_u64(now_ms, o->now_ms) - min_u64(now_ms, o->now_ms);
    if (strcmp(o->sha256, m->sha256) != 0) {
        refuse(m,
               "node %u restores another snapshot (SHA-256 %.16s) than this "
               "node (%.16s): copy one file to all nodes",
               from, o->sha256[0] != '\0' ? o->sha256 : "none",
               m->sha256[0] != '\0' ? m->sha256 : "none");
    } else if (o->n_voters != m->n ||
               memcmp(o->voters, m->ids, m->n * sizeof m->ids[0]) != 0) {
        refuse(m, "node %u has other nodes in `peers`: give all the same",
               from);
    } else if (strcmp(o->version, BATON_VERSION) != 0) {
        refuse(m, "node %u has version %.64s, and this node %s: install one",
               from, o->version, BATON_VERSION);
    } else if (apart_ms > JUMP_SKEW_MS || o->generation > GENERATION_MAX) {
        refuse(m,
               "the clocks of node %u and this node differ by %llu s, and new "
               "epochs follow from them: set them",
               from, (unsigned long long)(apart_ms / 1000));
    } else if (o->refuses) {
        refuse(m, "node %u refuses: see the output of its command", from);
    }
}

static void take_frame(struct meeting *m, struct attendee *a, struct bytes body)
{
    uint8_t memory[ARENA_BYTES];
    struct arena arena;
    arena_init(&arena, memory, sizeof memory);
    const Pb__PeerFrame *frame = codec_decode_peer(body, &arena);
    const Pb__RestoreOffer *o = frame != NULL ? frame->restore : NULL;
    if (o != NULL) {
        judge(m, a->id, o);
        a->heard = true;
        a->terms = (struct meeting_terms){o->generation, o->wall_ms, o->agreed};
    }
}

static void take(struct meeting *m, const struct transport_input *input)
{
    struct attendee *a = NULL;
    for (uint32_t i = 0; i < m->n; i++) {
        a = m->all[i].id == input->node ? &m->all[i] : a;
    }
    if (a == NULL || a == m->self) {
        return;
    }
    if (input->type == TRANSPORT_PEER_FRAME) {
        take_frame(m, a, input->body);
    } else if (input->type == TRANSPORT_PEER_UP) {
        a->up = true;
        a->told = false;
    } else if (input->type == TRANSPORT_PEER_DOWN) {
        a->up = false;
    }
}

/* A command that ends before it has agreed takes its offer along. */
static bool is_present(const struct meeting *m, const struct attendee *a)
{
    return a == m->self || (a->heard && (a->up || a->terms.agreed != 0));
}

/* `agreed` is 0 while an offer is missing. */
static struct meeting_terms combine(const struct meeting *m)
{
    struct meeting_terms out = {0, 0, 0};
    uint64_t hash = XXH3_64bits(m->sha256, strlen(m->sha256));
    for (uint32_t i = 0; i < m->n; i++) {
        const struct attendee *a = &m->all[i];
        const uint64_t offer[] = {a->id, a->terms.generation, a->terms.wall_ms};
        if (!is_present(m, a) || m->error[0] != '\0') {
            return out;
        }
        hash = XXH3_64bits_withSeed(offer, sizeof offer, hash);
        out.generation = max_u64(out.generation, a->terms.generation);
        out.wall_ms = max_u64(out.wall_ms, a->terms.wall_ms);
    }
    out.agreed = hash | 1;
    return out;
}

static void tell(struct meeting *m)
{
    uint8_t body[OFFER_BYTES];
    char version[] = BATON_VERSION;
    Pb__RestoreOffer offer = PB__RESTORE_OFFER__INIT;
    Pb__PeerFrame frame = PB__PEER_FRAME__INIT;
    if (combine(m).agreed != m->self->terms.agreed) {
        m->self->terms.agreed = combine(m).agreed;
        tell_again(m);
    }
    offer.sha256 = (char *)(uintptr_t)m->sha256; /* encoding only reads it */
    offer.version = version;
    offer.voters = m->ids;
    offer.n_voters = m->n;
    offer.generation = m->self->terms.generation;
    offer.wall_ms = m->self->terms.wall_ms;
    offer.now_ms = report_now_ms();
    offer.agreed = m->self->terms.agreed;
    offer.refuses = m->error[0] != '\0';
    frame.version = PROTOCOL_VERSION;
    frame.restore = &offer;
    const size_t n = codec_encode(&frame.base, body, sizeof body);
    ASSERT(n > 0);
    for (uint32_t i = 0; i < m->n; i++) {
        struct attendee *a = &m->all[i];
        if (a->up && !a->told) {
            a->told = transport_peer_send(m->transport, a->id,
                                          (struct bytes){body, n});
        }
    }
    transport_flush(m->transport);
}

static bool is_over(const struct meeting *m)
{
    const bool refuses = m->error[0] != '\0';
    bool over = refuses || m->self->terms.agreed != 0;
    for (uint32_t i = 0; i < m->n; i++) {
        const struct attendee *a = &m->all[i];
        if (a != m->self && refuses) {
            over = over && a->told;
        } else if (a != m->self) {
            over = over && a->terms.agreed == m->self->terms.agreed &&
                   (a->told || !a->up);
        }
    }
    return over;
}

/* --- for the operator ----------------------------------------------------- */

static void list_missing(const struct meeting *m, char *out, size_t out_bytes)
{
    size_t n = 0;
    out[0] = '\0';
    for (uint32_t i = 0; i < m->n; i++) {
        if (!is_present(m, &m->all[i])) {
            n += (size_t)snprintf(out + n, out_bytes - n, "%snode %u",
                                  n > 0 ? ", " : "", m->all[i].id);
        }
    }
}

static void print_missing(struct meeting *m)
{
    char missing[RAFT_NODES_MAX * 20];
    list_missing(m, missing, sizeof missing);
    const uint64_t hash = XXH3_64bits(missing, strlen(missing));
    if (missing[0] != '\0' && hash != m->printed && m->error[0] == '\0') {
        m->printed = hash;
        report_line("waiting",
                    "for %s: stop batond there, and run the same command. "
                    "Until then, Ctrl-C changes nothing.",
                    missing);
    }
}

/* The meeting's cluster id would only confuse the operator. */
static const char *in_plain_words(const char *line)
{
    return strstr(line, " reason=cluster ") != NULL ||
                   strstr(line, "this node is of cluster ") != NULL
               ? "At an address in `peers`, batond still runs, or the command "
                 "has another `cluster`."
               : line;
}

/* Such as a wrong certificate. A lost stream is none: a command that is done
 * closes its streams, and print_missing() names the others. */
static void print_trouble(void *arg, int level, const char *logged)
{
    struct meeting *m = arg;
    const char *line = in_plain_words(logged);
    const uint64_t hash = XXH3_64bits(line, strlen(line));
    bool known = level > LOG_WARN || m->troubles_n == TROUBLES_MAX ||
                 strstr(line, "peer_down ") == line;
    for (uint32_t i = 0; i < m->troubles_n; i++) {
        known = known || m->troubles[i] == hash;
    }
    if (!known) {
        m->troubles[m->troubles_n++] = hash;
        report_line("network", "%s", line);
    }
}

/* --- all of it ------------------------------------------------------------ */

static bool read_secret(const char *path, struct hello_secret *out, char *error)
{
    return path[0] == '\0' ||
           hello_read_secret(path, out, error, MEETING_ERROR_BYTES);
}

static bool open_transport(struct meeting *m)
{
    const struct config *c = m->config;
    struct hello_secret secret = {.n = 0};
    struct hello_secret other = {.n = 0};
    struct transport_peer peers[RAFT_NODES_MAX];
    uint64_t incarnation = 0;
    if (!read_secret(c->secret_file, &secret, m->error) ||
        !read_secret(c->other_secret_file, &other, m->error)) {
        return false;
    }
    const struct transport_options o = {
        .node = (uint32_t)c->id,
        .cluster = ~config_name_id(c),
        .incarnation = store_random(&incarnation) == 0 ? incarnation | 1 : 1,
        .boot = 1,
        .peer_listen = config_listen(c, CONFIG_PEER).address,
        .secret = secret.n > 0 ? (const char *)secret.bytes : NULL,
        .secret_bytes = secret.n,
        .other_secret = {other.bytes, other.n},
        .tls_ca_file = c->tls_ca[0] != 0 ? c->tls_ca : NULL,
        .tls_cert_key_file = c->tls_cert_key[0] != 0 ? c->tls_cert_key : NULL,
        .connections_max = 1,
        .peer_queue_bytes = c->peer_queue_mb << 20,
        .client_queue_bytes = c->client_queue_mb << 20,
        .log = print_trouble,
        .log_arg = m,
    };
    m->transport = transport_open(&o, m->error, MEETING_ERROR_BYTES);
    for (uint32_t i = 0; i < c->members_n; i++) {
        peers[i].node = c->members[i].id;
        memcpy(peers[i].address, c->members[i].peer, sizeof peers[i].address);
    }
    if (m->transport != NULL) {
        transport_set_peers(m->transport, peers, c->members_n);
    }
    return m->transport != NULL;
}

static void invite(struct meeting *m, struct meeting_terms own)
{
    const struct config *c = m->config;
    m->n = c->members_n;
    for (uint32_t i = 0; i < m->n; i++) {
        uint32_t at = 0;
        for (uint32_t j = 0; j < m->n; j++) {
            at += c->members[j].id < c->members[i].id;
        }
        m->ids[at] = m->all[at].id = c->members[i].id;
        m->self = c->members[i].id == c->id ? &m->all[at] : m->self;
    }
    ASSERT(m->self != NULL);
    m->self->terms = (struct meeting_terms){own.generation, own.wall_ms, 0};
}

bool meeting_hold(const struct config *c, const char *sha256,
                  struct meeting_terms *terms, char error[MEETING_ERROR_BYTES])
{
    const uint64_t began_ms = host_now_ms();
    struct meeting m = {.config = c,
                        .sha256 = sha256,
                        .error = error,
                        .until_ms = began_ms + WAIT_MINUTES * 60000ull};
    struct transport_input input;
    char missing[RAFT_NODES_MAX * 20];
    error[0] = '\0';
    invite(&m, *terms);
    (void)signal(SIGPIPE, SIG_IGN);
    if (!open_transport(&m)) {
        return false;
    }
    for (tell(&m); !is_over(&m) && host_now_ms() < m.until_ms; tell(&m)) {
        transport_wait(m.transport, LOOK_MS);
        while (transport_next(m.transport, &input)) {
            take(&m, &input);
        }
        if (host_now_ms() >= began_ms + QUIET_MS) {
            print_missing(&m);
        }
    }
    if (!is_over(&m)) {
        list_missing(&m, missing, sizeof missing);
        refuse(&m, "%s didn't take part within %u minutes",
               missing[0] != '\0' ? missing : "a node", WAIT_MINUTES);
    }
    transport_close(m.transport, CLOSE_MS);
    *terms = combine(&m);
    return error[0] == '\0';
}
