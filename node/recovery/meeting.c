#include "node/recovery/meeting.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "host/clock.h"
#include "node/recovery/jump.h"
#include "node/recovery/report.h"
#include "raft/config.h"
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
/* Nodes that we don't wait for have this long to call; they dial each second.
 */
#define LISTEN_MS 3000u
/* A commit waits this long for nodes that may not know of it. */
#define COMMIT_MS 10000u
/* A node that doesn't answer for this long is dialled at its next address. */
#define SEEK_MS       3000u
#define ADDRESSES_MAX 8u
#define ATTENDEES_MAX TRANSPORT_PEERS_MAX
#define LIST_BYTES    (ATTENDEES_MAX * 20)
#define OFFER_BYTES   (3 * CONFIG_BYTES_MAX)

struct attendee {
    raft_id id;
    bool up;   /* our stream to it is open */
    bool told; /* it was sent our present state */
    bool heard;
    struct meeting_terms terms; /* its offer, and what it has agreed to */
    bool refuses, prepared, committed; /* as in RestoreOffer */
    struct node_member member;         /* by its own settings */
    /* From our settings, other nodes and the old members. Any may be outdated.
     */
    char addresses[ADDRESSES_MAX][NODE_ADDRESS_BYTES];
    uint32_t addresses_n;
    uint32_t dialled;
    uint64_t dialled_ms; /* or when it was last up */
};

struct meeting {
    struct meeting_options o;
    struct transport *transport;
    struct attendee all[ATTENDEES_MAX];
    uint32_t n;
    struct attendee *self;
    struct raft_nodes peers;
    /* Not empty: we have agreed with these nodes, and ignore all others. */
    struct raft_nodes founders;
    bool outdated;     /* a founder has left that agreement */
    uint64_t began_ms; /* of the present step */
    char *error;       /* not empty: we refuse */
    uint64_t until_ms; /* of linger() */
    uint64_t printed;  /* hash of the last list of missing nodes */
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
    if (m->error[0] != '\0' || m->self->committed) {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(m->error, MEETING_ERROR_BYTES, format, args);
    va_end(args);
    m->until_ms = host_now_ms() + LINGER_MS;
    tell_again(m);
}

/* --- the attendees -------------------------------------------------------- */

static struct attendee *find(struct meeting *m, raft_id id)
{
    for (uint32_t i = 0; i < m->n; i++) {
        if (m->all[i].id == id) {
            return &m->all[i];
        }
    }
    return NULL;
}

/* `address` may be empty. */
static void invite(struct meeting *m, raft_id id, const char *address)
{
    struct attendee *a = find(m, id);
    if (a == NULL && m->n == ATTENDEES_MAX) {
        refuse(m, "the settings name too many nodes: correct `peers`");
        return;
    }
    if (a == NULL) {
        a = &m->all[m->n++];
        a->id = a->member.id = id;
    }
    bool skip = address[0] == '\0' || a->addresses_n == ADDRESSES_MAX;
    for (uint32_t i = 0; i < a->addresses_n; i++) {
        skip = skip || strcmp(a->addresses[i], address) == 0;
    }
    if (!skip) {
        a->dialled_ms = a->addresses_n == 0 ? host_now_ms() : a->dialled_ms;
        (void)snprintf(a->addresses[a->addresses_n++], NODE_ADDRESS_BYTES, "%s",
                       address);
    }
}

static void invite_members(struct meeting *m)
{
    const struct old_members *old = &m->o.old;
    raft_id ids[3 * RAFT_NODES_MAX];
    const uint32_t n = config_members(&old->config, ids);
    for (uint32_t i = 0; i < n; i++) {
        invite(m, ids[i], "");
    }
    /* An address in `peers` is the operator's choice. */
    for (uint32_t i = 0; i < old->addresses_n; i++) {
        const struct node_member *one = &old->addresses[i];
        if (old_members_changed(old) && !nodes_has(&m->peers, one->id) &&
            !nodes_has(&m->o.without, one->id)) {
            invite(m, one->id, one->peer);
        }
    }
}

static void dial(struct meeting *m)
{
    struct transport_peer peers[ATTENDEES_MAX];
    const uint64_t now_ms = host_now_ms();
    size_t n = 0;
    for (uint32_t i = 0; i < m->n; i++) {
        struct attendee *a = &m->all[i];
        if (a == m->self || a->addresses_n == 0) {
            continue;
        }
        if (a->up || m->founders.n > 0) {
            a->dialled_ms = now_ms;
        } else if (now_ms >= a->dialled_ms + SEEK_MS) {
            a->dialled = (a->dialled + 1) % a->addresses_n;
            a->dialled_ms = now_ms;
        }
        peers[n].node = a->id;
        memcpy(peers[n++].address, a->addresses[a->dialled],
               NODE_ADDRESS_BYTES);
    }
    transport_set_peers(m->transport, peers, n);
}

static bool is_present(const struct meeting *m, const struct attendee *a)
{
    return a == m->self || (a->heard && a->up);
}

static struct raft_nodes present(const struct meeting *m)
{
    struct raft_nodes nodes = {.n = 0};
    for (uint32_t i = 0; i < m->n; i++) {
        if (is_present(m, &m->all[i])) {
            (void)old_members_insert(&nodes, m->all[i].id);
        }
    }
    return nodes;
}

static bool is_missing(const struct meeting *m, const struct attendee *a)
{
    const struct attendance now = {m->peers, present(m)};
    return !nodes_has(&now.present, a->id) &&
           !nodes_has(&m->o.without, a->id) &&
           (a->heard || nodes_has(&m->o.earlier, a->id) ||
            old_members_need(&m->o.old, &now, a->id));
}

static bool is_complete(const struct meeting *m)
{
    for (uint32_t i = 0; i < m->n; i++) {
        if (is_missing(m, &m->all[i])) {
            return false;
        }
    }
    /* A node's data names all members, unless a wiped node has founded a
     * cluster alone. */
    return (m->o.old.from_data && m->n > 1 && present(m).n == m->n) ||
           host_now_ms() >= m->began_ms + LISTEN_MS;
}

static bool is_founder(const struct meeting *m, const struct attendee *a)
{
    return nodes_has(&m->founders, a->id);
}

static bool shares_our_hash(const struct meeting *m, const struct attendee *a)
{
    return a->terms.agreed != 0 && a->terms.agreed == m->self->terms.agreed;
}

/* --- offers --------------------------------------------------------------- */

static void judge(struct meeting *m, raft_id from, const Pb__RestoreOffer *o)
{
    const char *sha256 = m->o.sha256;
    const uint64_t now_ms = report_now_ms();
    const uint64_t apart_ms =
        max_u64(now_ms, o->now_ms) - min_u64(now_ms, o->now_ms);
    if (strcmp(o->sha256, sha256) != 0) {
        refuse(m,
               "node %u restores another snapshot (SHA-256 %.16s) than this "
               "node (%.16s): copy one file to all nodes",
               from, o->sha256[0] != '\0' ? o->sha256 : "none",
               sha256[0] != '\0' ? sha256 : "none");
    } else if (strcmp(o->version, BATON_VERSION) != 0) {
        refuse(m, "node %u has version %.64s, and this node %s: install one",
               from, o->version, BATON_VERSION);
    } else if (apart_ms > JUMP_SKEW_MS || o->generation > GENERATION_MAX) {
        refuse(m,
               "the clocks of node %u and this node differ by %llu s, and new "
               "epochs follow from them: set them",
               from, (unsigned long long)(apart_ms / 1000));
    }
}

static void learn(struct meeting *m, struct attendee *from,
                  const Pb__RestoreOffer *o)
{
    struct old_members theirs;
    for (size_t i = 0; i < o->n_reached; i++) {
        invite(m, o->reached[i]->node, o->reached[i]->peer);
        if (o->reached[i]->node == from->id) {
            from->member = old_members_address(o->reached[i]);
        }
    }
    if (!old_members_decode(codec_bytes(o->config), o->config_index, &theirs)) {
        return;
    }
    theirs.from_data = o->config_from_data;
    if (old_members_merge(&m->o.old, &theirs)) {
        invite_members(m);
        tell_again(m);
    }
}

static void take_offer(struct meeting *m, struct attendee *a,
                       const Pb__RestoreOffer *o)
{
    const bool is_new = !a->heard || o->wall_ms != a->terms.wall_ms;
    const bool is_late = m->founders.n > 0 && !is_founder(m, a);
    /* Later frames may have waited while we wrote, so their clock is old. */
    if (is_new && !is_late) {
        judge(m, a->id, o);
    }
    if (o->refuses && !is_late) {
        refuse(m, "node %u refuses: see the output of its command", a->id);
    }
    learn(m, a, o);
    a->heard = true;
    a->terms = (struct meeting_terms){o->generation, o->wall_ms, o->agreed};
    a->refuses = o->refuses;
    a->prepared = o->prepared;
    a->committed = o->committed;
    m->outdated |= is_founder(m, a) &&
                   (is_new || (o->agreed != 0 && !shares_our_hash(m, a)));
}

static void take_frame(struct meeting *m, struct attendee *a, struct bytes body)
{
    uint8_t memory[2 * OFFER_BYTES];
    struct arena arena;
    arena_init(&arena, memory, sizeof memory);
    const Pb__PeerFrame *frame = codec_decode_peer(body, &arena);
    if (frame != NULL && frame->restore != NULL) {
        take_offer(m, a, frame->restore);
    }
}

static void take(struct meeting *m, const struct transport_input *input)
{
    if (input->type == TRANSPORT_PEER_FRAME) {
        invite(m, input->node, "");
    }
    struct attendee *a = find(m, input->node);
    if (a == NULL || a == m->self) {
        return;
    }
    if (input->type == TRANSPORT_PEER_FRAME) {
        take_frame(m, a, input->body);
    } else if (input->type == TRANSPORT_PEER_UP) {
        a->up = true;
        tell_again(m);
    } else if (input->type == TRANSPORT_PEER_DOWN) {
        a->up = false;
    }
}

/* The cluster that the present nodes would found. */
static void combine(struct meeting *m, struct meeting_result *out)
{
    uint64_t hash = XXH3_64bits(m->o.sha256, strlen(m->o.sha256));
    struct meeting_terms *terms = &out->terms;
    *out = (struct meeting_result){.founders = present(m)};
    for (uint32_t i = 0; i < out->founders.n; i++) {
        const struct attendee *a = find(m, out->founders.ids[i]);
        ASSERT(a != NULL);
        const bool learns = nodes_has(&m->o.old.config.learners, a->id);
        const uint64_t offer[] = {a->id, a->terms.generation, a->terms.wall_ms,
                                  learns};
        hash = XXH3_64bits_withSeed(offer, sizeof offer, hash);
        terms->generation = max_u64(terms->generation, a->terms.generation);
        terms->wall_ms = max_u64(terms->wall_ms, a->terms.wall_ms);
        out->members[i] = a->member;
        memcpy(out->members[i].peer, a->addresses[a->dialled],
               NODE_ADDRESS_BYTES);
        if (learns) {
            out->learners.ids[out->learners.n++] = a->id;
        }
    }
    if (out->learners.n == out->founders.n) {
        out->learners.n = 0; /* a cluster needs a voter */
    }
    terms->agreed = hash | 1;
}

static size_t encode_old_members(const struct old_members *old,
                                 uint8_t out[CONFIG_BYTES_MAX])
{
    uint8_t memory[CONFIG_BYTES_MAX];
    struct arena scratch;
    const struct wire_members with = {old->addresses, old->addresses_n, 0};
    arena_init(&scratch, memory, sizeof memory);
    return wire_config(&old->config, with, out, CONFIG_BYTES_MAX, &scratch);
}

static size_t encode_offer(struct meeting *m, uint8_t out[OFFER_BYTES])
{
    char version[] = BATON_VERSION;
    uint8_t config[CONFIG_BYTES_MAX];
    Pb__Member members[ATTENDEES_MAX];
    Pb__Member *reached[ATTENDEES_MAX];
    Pb__RestoreOffer offer = PB__RESTORE_OFFER__INIT;
    Pb__PeerFrame frame = PB__PEER_FRAME__INIT;
    for (uint32_t i = 0; i < m->n; i++) {
        struct attendee *a = &m->all[i];
        if (a == m->self || a->up) {
            pb__member__init(&members[i]);
            members[i].node = a->id;
            members[i].peer = a->addresses[a->dialled];
            members[i].client = a->member.client;
            members[i].http = a->member.http;
            reached[offer.n_reached++] = &members[i];
        }
    }
    offer.reached = reached;
    offer.sha256 = (char *)(uintptr_t)m->o.sha256; /* encoding only reads it */
    offer.version = version;
    offer.voters = m->peers.ids;
    offer.n_voters = m->peers.n;
    offer.generation = m->self->terms.generation;
    offer.wall_ms = m->self->terms.wall_ms;
    offer.now_ms = report_now_ms();
    offer.agreed = m->self->terms.agreed;
    offer.refuses = m->error[0] != '\0';
    offer.prepared = m->self->prepared;
    offer.committed = m->self->committed;
    offer.config.data = config;
    offer.config.len = encode_old_members(&m->o.old, config);
    offer.config_index = m->o.old.config.index;
    offer.config_from_data = m->o.old.from_data;
    frame.version = PROTOCOL_VERSION;
    frame.restore = &offer;
    return codec_encode(&frame.base, out, (size_t)OFFER_BYTES);
}

static void tell(struct meeting *m)
{
    uint8_t body[OFFER_BYTES];
    const size_t n = encode_offer(m, body);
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

/* True if the present step can't end because of this node. */
static bool is_awaited(const struct meeting *m, const struct attendee *a)
{
    if (m->error[0] != '\0') {
        return a != m->self && !a->told && !a->refuses;
    }
    if (m->founders.n == 0) {
        return is_missing(m, a) || (m->self->terms.agreed != 0 &&
                                    is_present(m, a) && !shares_our_hash(m, a));
    }
    const bool done = m->self->committed ? a->committed : a->prepared;
    return is_founder(m, a) && !(done && shares_our_hash(m, a));
}

static bool awaits_any(const struct meeting *m)
{
    bool any = false;
    for (uint32_t i = 0; i < m->n; i++) {
        any = any || is_awaited(m, &m->all[i]);
    }
    return any;
}

/* --- for the operator ----------------------------------------------------- */

/* Returns `out`, with the nodes for which `counts` is true. */
static const char *list(const struct meeting *m,
                        bool (*counts)(const struct meeting *m,
                                       const struct attendee *a),
                        char out[LIST_BYTES])
{
    size_t n = 0;
    out[0] = '\0';
    for (uint32_t i = 0; i < m->n; i++) {
        if (counts(m, &m->all[i])) {
            n += (size_t)snprintf(out + n, (size_t)LIST_BYTES - n, "%snode %u",
                                  n > 0 ? ", " : "", m->all[i].id);
        }
    }
    return out;
}

static void print_missing(struct meeting *m)
{
    char nodes[LIST_BYTES];
    const char *advice = "stop batond there, and run the same command. If a "
                         "node is gone for good, "
                         "press Ctrl-C, and add --without NODE on all others";
    if (m->founders.n > 0 || list(m, is_missing, nodes)[0] == '\0') {
        (void)list(m, is_awaited, nodes);
        advice = "see the command's output there. If it was interrupted, run "
                 "it again";
    }
    const uint64_t hash = XXH3_64bits(nodes, strlen(nodes)) + strlen(advice);
    if (nodes[0] != '\0' && hash != m->printed) {
        m->printed = hash;
        report_line("waiting", "for %s: %s.", nodes, advice);
    }
}

static bool is_left_out(const struct meeting *m, const struct attendee *a)
{
    return !is_founder(m, a);
}

static void print_founders(const struct meeting *m)
{
    char nodes[LIST_BYTES];
    report_line("members", "%s", list(m, is_founder, nodes));
    if (list(m, is_left_out, nodes)[0] != '\0') {
        report_line("left out", "%s: never start these with their old data.",
                    nodes);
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
    const struct config *c = m->o.config;
    struct hello_secret secret = {.n = 0};
    struct hello_secret other = {.n = 0};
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
    return m->transport != NULL;
}

struct meeting *meeting_open(const struct meeting_options *options,
                             char error[MEETING_ERROR_BYTES])
{
    const struct config *c = options->config;
    struct meeting *m = calloc(1, sizeof *m);
    ASSERT(m != NULL);
    m->o = *options;
    m->error = error;
    error[0] = '\0';
    m->self = &m->all[0];
    for (uint32_t i = 0; i < c->members_n; i++) {
        invite(m, c->members[i].id, c->members[i].peer);
        (void)old_members_insert(&m->peers, c->members[i].id);
        m->self = c->members[i].id == c->id ? &m->all[i] : m->self;
    }
    m->self->terms = options->offer;
    m->self->member = *config_self(c);
    for (uint32_t i = 0; i < options->earlier.n; i++) {
        invite(m, options->earlier.ids[i], "");
    }
    invite_members(m);
    (void)signal(SIGPIPE, SIG_IGN);
    if (!open_transport(m)) {
        free(m);
        return NULL;
    }
    return m;
}

static void exchange(struct meeting *m)
{
    struct transport_input input;
    dial(m);
    tell(m);
    transport_wait(m->transport, LOOK_MS);
    while (transport_next(m->transport, &input)) {
        take(m, &input);
    }
}

static void begin_step(struct meeting *m)
{
    m->began_ms = host_now_ms();
    m->printed = 0;
    tell_again(m);
}

static void wait_once(struct meeting *m)
{
    char nodes[LIST_BYTES];
    const uint64_t waited_ms = host_now_ms() - m->began_ms;
    if (waited_ms >= WAIT_MINUTES * 60000ull) {
        refuse(m, "%s didn't take part within %u minutes",
               list(m, is_awaited, nodes), WAIT_MINUTES);
    } else if (waited_ms >= QUIET_MS) {
        print_missing(m);
    }
    exchange(m);
}

/* Lets the others learn of our refusal or commit. */
static void linger(struct meeting *m)
{
    while (awaits_any(m) && host_now_ms() < m->until_ms) {
        exchange(m);
    }
    tell(m);
}

bool meeting_agree(struct meeting *m, struct meeting_result *out)
{
    m->founders.n = 0;
    m->outdated = m->self->prepared = false;
    m->self->terms.agreed = 0;
    for (begin_step(m); m->error[0] == '\0'; wait_once(m)) {
        combine(m, out);
        const uint64_t agreed = is_complete(m) ? out->terms.agreed : 0;
        if (agreed != m->self->terms.agreed) {
            m->self->terms.agreed = agreed;
            tell_again(m);
        }
        if (agreed != 0 && !awaits_any(m)) {
            m->founders = out->founders;
            tell(m);
            return true;
        }
    }
    linger(m);
    return false;
}

enum meeting_outcome meeting_commit(struct meeting *m)
{
    ASSERT(m->founders.n > 0);
    m->self->prepared = true;
    for (begin_step(m);; wait_once(m)) {
        bool committed = m->error[0] == '\0' && !awaits_any(m);
        bool aborted = false;
        for (uint32_t i = 0; i < m->n; i++) {
            const struct attendee *a = &m->all[i];
            committed |= shares_our_hash(m, a) && a->committed;
            aborted |= shares_our_hash(m, a) && a->refuses && !a->prepared;
        }
        if (committed) {
            break;
        }
        if (m->error[0] != '\0') {
            linger(m);
            return aborted ? MEETING_ABORTED : MEETING_UNKNOWN;
        }
        if (m->outdated) {
            return MEETING_REPEAT;
        }
    }
    m->error[0] = '\0';
    m->self->committed = true;
    m->until_ms = host_now_ms() + COMMIT_MS;
    tell_again(m);
    linger(m);
    print_founders(m);
    return MEETING_COMMITTED;
}

void meeting_abort(struct meeting *m)
{
    refuse(m, "this node couldn't write its new data");
    exchange(m); /* streams may have timed out while the caller wrote */
    linger(m);
}

void meeting_close(struct meeting *m)
{
    transport_close(m->transport, CLOSE_MS);
    free(m);
}
