#include "node/recovery/restore_barrier.h"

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
#define SEEK_MS          3000u
#define ADDRESSES_MAX    8u
#define PARTICIPANTS_MAX TRANSPORT_PEERS_MAX
#define LIST_BYTES       (PARTICIPANTS_MAX * 20)
#define OFFER_BYTES      (3 * CONFIG_BYTES_MAX)

struct participant {
    raft_id id;
    bool up;   /* our stream to it is open */
    bool told; /* it was sent our present state */
    bool heard;
    struct barrier_terms terms; /* its offer, and what it has agreed to */
    bool refuses, prepared, committed; /* as in RestoreOffer */
    struct node_member member;         /* by its own settings */
    /* From our settings, other nodes and the old members. Any may be outdated.
     */
    char addresses[ADDRESSES_MAX][NODE_ADDRESS_BYTES];
    uint32_t addresses_n;
    uint32_t dialled;
    uint64_t dialled_ms; /* or when it was last up */
};

struct restore_barrier {
    struct barrier_options o;
    struct transport *transport;
    struct participant all[PARTICIPANTS_MAX];
    uint32_t n;
    struct participant *self;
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

static void tell_again(struct restore_barrier *b)
{
    for (uint32_t i = 0; i < b->n; i++) {
        b->all[i].told = false;
    }
}

__attribute__((format(printf, 2, 3))) static void
refuse(struct restore_barrier *b, const char *format, ...)
{
    va_list args;
    if (b->error[0] != '\0' || b->self->committed) {
        return;
    }
    va_start(args, format);
    (void)vsnprintf(b->error, BARRIER_ERROR_BYTES, format, args);
    va_end(args);
    b->until_ms = host_now_ms() + LINGER_MS;
    tell_again(b);
}

/* --- the participants ----------------------------------------------------- */

static struct participant *find(struct restore_barrier *b, raft_id id)
{
    for (uint32_t i = 0; i < b->n; i++) {
        if (b->all[i].id == id) {
            return &b->all[i];
        }
    }
    return NULL;
}

/* `address` may be empty. */
static void invite(struct restore_barrier *b, raft_id id, const char *address)
{
    struct participant *a = find(b, id);
    if (a == NULL && b->n == PARTICIPANTS_MAX) {
        refuse(b, "the settings name too many nodes: correct `peers`");
        return;
    }
    if (a == NULL) {
        a = &b->all[b->n++];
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

static void invite_members(struct restore_barrier *b)
{
    const struct old_members *old = &b->o.old;
    raft_id ids[3 * RAFT_NODES_MAX];
    const uint32_t n = config_members(&old->config, ids);
    for (uint32_t i = 0; i < n; i++) {
        invite(b, ids[i], "");
    }
    /* An address in `peers` is the operator's choice. */
    for (uint32_t i = 0; i < old->addresses_n; i++) {
        const struct node_member *one = &old->addresses[i];
        if (old_members_changed(old) && !nodes_has(&b->peers, one->id) &&
            !nodes_has(&b->o.without, one->id)) {
            invite(b, one->id, one->peer);
        }
    }
}

static void dial(struct restore_barrier *b)
{
    struct transport_peer peers[PARTICIPANTS_MAX];
    const uint64_t now_ms = host_now_ms();
    size_t n = 0;
    for (uint32_t i = 0; i < b->n; i++) {
        struct participant *a = &b->all[i];
        if (a == b->self || a->addresses_n == 0) {
            continue;
        }
        if (a->up || b->founders.n > 0) {
            a->dialled_ms = now_ms;
        } else if (now_ms >= a->dialled_ms + SEEK_MS) {
            a->dialled = (a->dialled + 1) % a->addresses_n;
            a->dialled_ms = now_ms;
        }
        peers[n].node = a->id;
        memcpy(peers[n++].address, a->addresses[a->dialled],
               NODE_ADDRESS_BYTES);
    }
    transport_set_peers(b->transport, peers, n);
}

static bool is_present(const struct restore_barrier *b,
                       const struct participant *a)
{
    return a == b->self || (a->heard && a->up);
}

static struct raft_nodes present(const struct restore_barrier *b)
{
    struct raft_nodes nodes = {.n = 0};
    for (uint32_t i = 0; i < b->n; i++) {
        if (is_present(b, &b->all[i])) {
            (void)old_members_insert(&nodes, b->all[i].id);
        }
    }
    return nodes;
}

static bool is_missing(const struct restore_barrier *b,
                       const struct participant *a)
{
    const struct attendance now = {b->peers, present(b)};
    return !nodes_has(&now.present, a->id) &&
           !nodes_has(&b->o.without, a->id) &&
           (a->heard || nodes_has(&b->o.earlier, a->id) ||
            old_members_need(&b->o.old, &now, a->id));
}

static bool is_complete(const struct restore_barrier *b)
{
    for (uint32_t i = 0; i < b->n; i++) {
        if (is_missing(b, &b->all[i])) {
            return false;
        }
    }
    /* A node's data names all members, unless a wiped node has founded a
     * cluster alone. */
    return (b->o.old.from_data && b->n > 1 && present(b).n == b->n) ||
           host_now_ms() >= b->began_ms + LISTEN_MS;
}

static bool is_founder(const struct restore_barrier *b,
                       const struct participant *a)
{
    return nodes_has(&b->founders, a->id);
}

static bool shares_our_hash(const struct restore_barrier *b,
                            const struct participant *a)
{
    return a->terms.agreed != 0 && a->terms.agreed == b->self->terms.agreed;
}

/* --- offers --------------------------------------------------------------- */

static void judge(struct restore_barrier *b, raft_id from,
                  const Pb__RestoreOffer *o)
{
    const char *sha256 = b->o.sha256;
    const uint64_t now_ms = report_now_ms();
    const uint64_t apart_ms =
        max_u64(now_ms, o->now_ms) - min_u64(now_ms, o->now_ms);
    if (strcmp(o->sha256, sha256) != 0) {
        refuse(b,
               "node %u restores another snapshot (SHA-256 %.16s) than this "
               "node (%.16s): copy one file to all nodes",
               from, o->sha256[0] != '\0' ? o->sha256 : "none",
               sha256[0] != '\0' ? sha256 : "none");
    } else if (strcmp(o->version, BATON_VERSION) != 0) {
        refuse(b, "node %u has version %.64s, and this node %s: install one",
               from, o->version, BATON_VERSION);
    } else if (apart_ms > JUMP_SKEW_MS || o->generation > GENERATION_MAX) {
        refuse(b,
               "the clocks of node %u and this node differ by %llu s, and new "
               "epochs follow from them: set them",
               from, (unsigned long long)(apart_ms / 1000));
    }
}

static void learn(struct restore_barrier *b, struct participant *from,
                  const Pb__RestoreOffer *o)
{
    struct old_members theirs;
    for (size_t i = 0; i < o->n_reached; i++) {
        invite(b, o->reached[i]->node, o->reached[i]->peer);
        if (o->reached[i]->node == from->id) {
            from->member = old_members_address(o->reached[i]);
        }
    }
    if (!old_members_decode(codec_bytes(o->config), o->config_index, &theirs)) {
        return;
    }
    theirs.from_data = o->config_from_data;
    if (old_members_merge(&b->o.old, &theirs)) {
        invite_members(b);
        tell_again(b);
    }
}

static void take_offer(struct restore_barrier *b, struct participant *a,
                       const Pb__RestoreOffer *o)
{
    const bool is_new = !a->heard || o->wall_ms != a->terms.wall_ms;
    const bool is_late = b->founders.n > 0 && !is_founder(b, a);
    /* Later frames may have waited while we wrote, so their clock is old. */
    if (is_new && !is_late) {
        judge(b, a->id, o);
    }
    if (o->refuses && !is_late) {
        refuse(b, "node %u refuses: see the output of its command", a->id);
    }
    learn(b, a, o);
    a->heard = true;
    a->terms = (struct barrier_terms){o->generation, o->wall_ms, o->agreed};
    a->refuses = o->refuses;
    a->prepared = o->prepared;
    a->committed = o->committed;
    b->outdated |= is_founder(b, a) &&
                   (is_new || (o->agreed != 0 && !shares_our_hash(b, a)));
}

static void take_frame(struct restore_barrier *b, struct participant *a,
                       struct bytes body)
{
    uint8_t memory[2 * OFFER_BYTES];
    struct arena arena;
    arena_init(&arena, memory, sizeof memory);
    const Pb__PeerFrame *frame = codec_decode_peer(body, &arena);
    if (frame != NULL && frame->restore != NULL) {
        take_offer(b, a, frame->restore);
    }
}

static void take(struct restore_barrier *b, const struct transport_input *input)
{
    if (input->type == TRANSPORT_PEER_FRAME) {
        invite(b, input->node, "");
    }
    struct participant *a = find(b, input->node);
    if (a == NULL || a == b->self) {
        return;
    }
    if (input->type == TRANSPORT_PEER_FRAME) {
        take_frame(b, a, input->body);
    } else if (input->type == TRANSPORT_PEER_UP) {
        a->up = true;
        tell_again(b);
    } else if (input->type == TRANSPORT_PEER_DOWN) {
        a->up = false;
    }
}

/* The cluster that the present nodes would found. */
static void combine(struct restore_barrier *b, struct barrier_result *out)
{
    uint64_t hash = XXH3_64bits(b->o.sha256, strlen(b->o.sha256));
    struct barrier_terms *terms = &out->terms;
    *out = (struct barrier_result){.founders = present(b)};
    for (uint32_t i = 0; i < out->founders.n; i++) {
        const struct participant *a = find(b, out->founders.ids[i]);
        ASSERT(a != NULL);
        const bool learns = nodes_has(&b->o.old.config.learners, a->id);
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

static size_t encode_offer(struct restore_barrier *b, uint8_t out[OFFER_BYTES])
{
    char version[] = BATON_VERSION;
    uint8_t config[CONFIG_BYTES_MAX];
    Pb__Member members[PARTICIPANTS_MAX];
    Pb__Member *reached[PARTICIPANTS_MAX];
    Pb__RestoreOffer offer = PB__RESTORE_OFFER__INIT;
    Pb__PeerFrame frame = PB__PEER_FRAME__INIT;
    for (uint32_t i = 0; i < b->n; i++) {
        struct participant *a = &b->all[i];
        if (a == b->self || a->up) {
            pb__member__init(&members[i]);
            members[i].node = a->id;
            members[i].peer = a->addresses[a->dialled];
            members[i].client = a->member.client;
            members[i].http = a->member.http;
            reached[offer.n_reached++] = &members[i];
        }
    }
    offer.reached = reached;
    offer.sha256 = (char *)(uintptr_t)b->o.sha256; /* encoding only reads it */
    offer.version = version;
    offer.voters = b->peers.ids;
    offer.n_voters = b->peers.n;
    offer.generation = b->self->terms.generation;
    offer.wall_ms = b->self->terms.wall_ms;
    offer.now_ms = report_now_ms();
    offer.agreed = b->self->terms.agreed;
    offer.refuses = b->error[0] != '\0';
    offer.prepared = b->self->prepared;
    offer.committed = b->self->committed;
    offer.config.data = config;
    offer.config.len = encode_old_members(&b->o.old, config);
    offer.config_index = b->o.old.config.index;
    offer.config_from_data = b->o.old.from_data;
    frame.version = PROTOCOL_VERSION;
    frame.restore = &offer;
    return codec_encode(&frame.base, out, (size_t)OFFER_BYTES);
}

static void tell(struct restore_barrier *b)
{
    uint8_t body[OFFER_BYTES];
    const size_t n = encode_offer(b, body);
    ASSERT(n > 0);
    for (uint32_t i = 0; i < b->n; i++) {
        struct participant *a = &b->all[i];
        if (a->up && !a->told) {
            a->told = transport_peer_send(b->transport, a->id,
                                          (struct bytes){body, n});
        }
    }
    transport_flush(b->transport);
}

/* True if the present step can't end because of this node. */
static bool is_awaited(const struct restore_barrier *b,
                       const struct participant *a)
{
    if (b->error[0] != '\0') {
        return a != b->self && !a->told && !a->refuses;
    }
    if (b->founders.n == 0) {
        return is_missing(b, a) || (b->self->terms.agreed != 0 &&
                                    is_present(b, a) && !shares_our_hash(b, a));
    }
    const bool done = b->self->committed ? a->committed : a->prepared;
    return is_founder(b, a) && !(done && shares_our_hash(b, a));
}

static bool awaits_any(const struct restore_barrier *b)
{
    bool any = false;
    for (uint32_t i = 0; i < b->n; i++) {
        any = any || is_awaited(b, &b->all[i]);
    }
    return any;
}

/* --- for the operator ----------------------------------------------------- */

/* Returns `out`, with the nodes for which `counts` is true. */
static const char *list(const struct restore_barrier *b,
                        bool (*counts)(const struct restore_barrier *b,
                                       const struct participant *a),
                        char out[LIST_BYTES])
{
    size_t n = 0;
    out[0] = '\0';
    for (uint32_t i = 0; i < b->n; i++) {
        if (counts(b, &b->all[i])) {
            n += (size_t)snprintf(out + n, (size_t)LIST_BYTES - n, "%snode %u",
                                  n > 0 ? ", " : "", b->all[i].id);
        }
    }
    return out;
}

static void print_missing(struct restore_barrier *b)
{
    char nodes[LIST_BYTES];
    const char *advice = "stop batond there, and run the same command. If a "
                         "node is gone for good, "
                         "press Ctrl-C, and add --without NODE on all others";
    if (b->founders.n > 0 || list(b, is_missing, nodes)[0] == '\0') {
        (void)list(b, is_awaited, nodes);
        advice = "see the command's output there. If it was interrupted, run "
                 "it again";
    }
    const uint64_t hash = XXH3_64bits(nodes, strlen(nodes)) + strlen(advice);
    if (nodes[0] != '\0' && hash != b->printed) {
        b->printed = hash;
        report_line("waiting", "for %s: %s.", nodes, advice);
    }
}

static bool is_left_out(const struct restore_barrier *b,
                        const struct participant *a)
{
    return !is_founder(b, a);
}

static void print_founders(const struct restore_barrier *b)
{
    char nodes[LIST_BYTES];
    report_line("members", "%s", list(b, is_founder, nodes));
    if (list(b, is_left_out, nodes)[0] != '\0') {
        report_line("left out", "%s: never start these with their old data.",
                    nodes);
    }
}

/* The barrier's cluster id would only confuse the operator. The transport logs
 * this reason both when it refuses a peer and when a peer refuses it. */
static const char *in_plain_words(const char *line)
{
    return strstr(line, " reason=cluster ") != NULL
               ? "At an address in `peers`, batond still runs, or the command "
                 "has another `cluster`."
               : line;
}

/* Such as a wrong certificate. A lost stream is none: a command that is done
 * closes its streams, and print_missing() names the others. */
static void print_trouble(void *arg, int level, const char *logged)
{
    struct restore_barrier *b = arg;
    const char *line = in_plain_words(logged);
    const uint64_t hash = XXH3_64bits(line, strlen(line));
    bool known = level > LOG_WARN || b->troubles_n == TROUBLES_MAX ||
                 strstr(line, "peer_down ") == line;
    for (uint32_t i = 0; i < b->troubles_n; i++) {
        known = known || b->troubles[i] == hash;
    }
    if (!known) {
        b->troubles[b->troubles_n++] = hash;
        report_line("network", "%s", line);
    }
}

/* --- all of it ------------------------------------------------------------ */

static bool read_secret(const char *path, struct hello_secret *out, char *error)
{
    return path[0] == '\0' ||
           hello_read_secret(path, out, error, BARRIER_ERROR_BYTES);
}

static bool open_transport(struct restore_barrier *b)
{
    const struct config *c = b->o.config;
    struct hello_secret secret = {.n = 0};
    struct hello_secret other = {.n = 0};
    uint64_t incarnation = 0;
    if (!read_secret(c->secret_file, &secret, b->error) ||
        !read_secret(c->other_secret_file, &other, b->error)) {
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
        .tls_key_file = c->tls_key,
        .connections_max = 1,
        .peer_queue_bytes = c->peer_queue_mb << 20,
        .client_queue_bytes = c->client_queue_mb << 20,
        .log = print_trouble,
        .log_arg = b,
    };
    b->transport = transport_open(&o, b->error, BARRIER_ERROR_BYTES);
    return b->transport != NULL;
}

struct restore_barrier *barrier_open(const struct barrier_options *options,
                                     char error[BARRIER_ERROR_BYTES])
{
    const struct config *c = options->config;
    struct restore_barrier *b = calloc(1, sizeof *b);
    ASSERT(b != NULL);
    b->o = *options;
    b->error = error;
    error[0] = '\0';
    b->self = &b->all[0];
    for (uint32_t i = 0; i < c->members_n; i++) {
        invite(b, c->members[i].id, c->members[i].peer);
        (void)old_members_insert(&b->peers, c->members[i].id);
        b->self = c->members[i].id == c->id ? &b->all[i] : b->self;
    }
    b->self->terms = options->offer;
    b->self->member = *config_self(c);
    for (uint32_t i = 0; i < options->earlier.n; i++) {
        invite(b, options->earlier.ids[i], "");
    }
    invite_members(b);
    (void)signal(SIGPIPE, SIG_IGN);
    if (!open_transport(b)) {
        free(b);
        return NULL;
    }
    return b;
}

static void exchange(struct restore_barrier *b)
{
    struct transport_input input;
    dial(b);
    tell(b);
    transport_wait(b->transport, LOOK_MS);
    while (transport_next(b->transport, &input)) {
        take(b, &input);
    }
}

static void begin_step(struct restore_barrier *b)
{
    b->began_ms = host_now_ms();
    b->printed = 0;
    tell_again(b);
}

static void wait_once(struct restore_barrier *b)
{
    char nodes[LIST_BYTES];
    const uint64_t waited_ms = host_now_ms() - b->began_ms;
    if (waited_ms >= WAIT_MINUTES * 60000ull) {
        refuse(b, "%s didn't take part within %u minutes",
               list(b, is_awaited, nodes), WAIT_MINUTES);
    } else if (waited_ms >= QUIET_MS) {
        print_missing(b);
    }
    exchange(b);
}

/* Lets the others learn of our refusal or commit. */
static void linger(struct restore_barrier *b)
{
    while (awaits_any(b) && host_now_ms() < b->until_ms) {
        exchange(b);
    }
    tell(b);
}

bool barrier_agree(struct restore_barrier *b, struct barrier_result *out)
{
    b->founders.n = 0;
    b->outdated = b->self->prepared = false;
    b->self->terms.agreed = 0;
    for (begin_step(b); b->error[0] == '\0'; wait_once(b)) {
        combine(b, out);
        const uint64_t agreed = is_complete(b) ? out->terms.agreed : 0;
        if (agreed != b->self->terms.agreed) {
            b->self->terms.agreed = agreed;
            tell_again(b);
        }
        if (agreed != 0 && !awaits_any(b)) {
            b->founders = out->founders;
            tell(b);
            return true;
        }
    }
    linger(b);
    return false;
}

enum barrier_outcome barrier_commit(struct restore_barrier *b)
{
    ASSERT(b->founders.n > 0);
    b->self->prepared = true;
    for (begin_step(b);; wait_once(b)) {
        bool committed = b->error[0] == '\0' && !awaits_any(b);
        bool aborted = false;
        for (uint32_t i = 0; i < b->n; i++) {
            const struct participant *a = &b->all[i];
            committed |= shares_our_hash(b, a) && a->committed;
            aborted |= shares_our_hash(b, a) && a->refuses && !a->prepared;
        }
        if (committed) {
            break;
        }
        if (b->error[0] != '\0') {
            linger(b);
            return aborted ? BARRIER_ABORTED : BARRIER_UNKNOWN;
        }
        if (b->outdated) {
            return BARRIER_REPEAT;
        }
    }
    b->error[0] = '\0';
    b->self->committed = true;
    b->until_ms = host_now_ms() + COMMIT_MS;
    tell_again(b);
    linger(b);
    print_founders(b);
    return BARRIER_COMMITTED;
}

void barrier_abort(struct restore_barrier *b)
{
    refuse(b, "this node couldn't write its new data");
    exchange(b); /* streams may have timed out while the caller wrote */
    linger(b);
}

void barrier_close(struct restore_barrier *b)
{
    transport_close(b->transport, CLOSE_MS);
    free(b);
}
