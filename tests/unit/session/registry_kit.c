#include "tests/unit/session/registry_kit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "session/shared/shared.h"
#include "session/table/state.h"
#include "session/views.h"

#define SCRATCH_BYTES (1u << 20)

/* Ends the test if it can't be set up. */
static void must(bool good, const char *what)
{
    if (!good) {
        (void)fprintf(stderr, "kit: %s\n", what);
        abort();
    }
}

static void *must_alloc(size_t n)
{
    void *at = calloc(1, n);
    must(at != NULL, "no memory");
    return at;
}

void kit_init_limits(struct kit *k, const struct registry_limits *limits)
{
    size_t n = registry_bytes(limits);
    void *memory = aligned_alloc(64, n);
    must(memory != NULL, "no memory");
    memset(memory, 0, n);
    *k = (struct kit){
        .r = registry_init(memory, limits),
        .out = must_alloc(sizeof(struct registry_out)),
        .term = 1,
        .time_ms = 1000000,
        .version = COMMAND_VERSION,
    };
    /* Each registry gets another seed, because no compared result may depend on
     * it. */
    static uint64_t seed;
    registry_seed(k->r, ++seed * 0x9E3779B97F4A7C15ull);
}

void kit_init(struct kit *k)
{
    struct registry_limits limits = KIT_LIMITS;
    kit_init_limits(k, &limits);
}

void kit_fini(struct kit *k)
{
    free(k->r);
    free(k->out);
    *k = (struct kit){.r = NULL};
}

const struct reply *kit_apply(struct kit *k, const Pb__Command *command)
{
    struct registry_entry entry = {
        .index = ++k->index,
        .term = k->term,
        .time_ms = k->time_ms,
        .command = command,
    };
    registry_apply(k->r, &entry, k->out);
    if (!k->unchecked) {
        registry_check(k->r);
    }
    if (k->after != NULL) {
        k->after(k, command);
    }
    return &k->out->reply;
}

const struct reply *kit_client(struct kit *k, uint64_t lease, Pb__Command *c)
{
    c->version = k->version;
    c->lease = lease;
    c->sequence = ++k->sequence;
    c->first_outstanding = c->sequence > 8 ? c->sequence - 8 : 0;
    return kit_apply(k, c);
}

const struct reply *kit_leader(struct kit *k, Pb__Command *c)
{
    c->version = k->version;
    c->proposer_term = k->term;
    return kit_apply(k, c);
}

uint32_t kit_due(struct kit *k)
{
    return kit_due_some(k, DUE_MAX);
}

static int by_names(const void *a, const void *b)
{
    const Pb__ExpireShared *x = ((const Pb__Command *)a)->expire_shared;
    const Pb__ExpireShared *y = ((const Pb__Command *)b)->expire_shared;
    int order = strcmp(x->group->namespace_, y->group->namespace_);
    order = order != 0 ? order : strcmp(x->group->group, y->group->group);
    return order != 0 ? order : strcmp(x->key, y->key);
}

/* They come last. */
static void sort_expiries(Pb__Command *commands, uint32_t n)
{
    uint32_t at = n;
    while (at > 0 &&
           commands[at - 1].op_case == PB__COMMAND__OP_EXPIRE_SHARED) {
        at--;
    }
    qsort(commands + at, n - at, sizeof *commands, by_names);
}

uint32_t kit_due_some(struct kit *k, uint32_t max)
{
    struct arena arena;
    uint8_t *memory = must_alloc(SCRATCH_BYTES);
    Pb__Command *commands = must_alloc(DUE_MAX * sizeof *commands);
    arena_init(&arena, memory, SCRATCH_BYTES);
    uint32_t n = registry_due(k->r, k->time_ms, DUE_SESSIONS_MAX,
                              (struct due_space){commands, max, &arena});
    if (k->sorts_expiries) {
        sort_expiries(commands, n);
    }
    for (uint32_t i = 0; i < n; i++) {
        /* Encode and decode the command as nodes do, because it refers to
         * memory of the registry. */
        uint8_t bytes[8192];
        commands[i].version = k->version;
        commands[i].proposer_term = k->term;
        size_t size = codec_encode(&commands[i].base, bytes, sizeof bytes);
        must(size > 0, "a due command doesn't encode");
        struct arena copy;
        uint8_t *copy_memory = must_alloc(SCRATCH_BYTES);
        arena_init(&copy, copy_memory, SCRATCH_BYTES);
        Pb__Command *c =
            codec_decode_command((struct bytes){bytes, size}, &copy);
        must(c != NULL, "a due command doesn't decode");
        (void)kit_apply(k, c);
        free(copy_memory);
    }
    free(commands);
    free(memory);
    return n;
}

void kit_wait(struct kit *k, uint64_t ms)
{
    uint64_t until = k->time_ms + ms;
    for (int i = 0; registry_due_ms(k->r) <= until; i++) {
        must(i < 10000, "something is due for ever");
        k->time_ms = max_u64(k->time_ms, registry_due_ms(k->r));
        (void)kit_due(k);
    }
    k->time_ms = until;
}

uint64_t kit_lease(struct kit *k, uint16_t nonce, const char *label)
{
    uint8_t bytes[16] = {(uint8_t)nonce, (uint8_t)(nonce >> 8)};
    Pb__Command c = PB__COMMAND__INIT;
    Pb__OpenLease m = PB__OPEN_LEASE__INIT;
    m.nonce = codec_binary((struct bytes){bytes, sizeof bytes});
    m.ttl_ms = 10000;
    m.label = (char *)(uintptr_t)label;
    c.version = k->version;
    c.op_case = PB__COMMAND__OP_OPEN_LEASE;
    c.open_lease = &m;
    const struct reply *reply = kit_apply(k, &c);
    must(reply->status == BATON_OK, "OpenLease was refused");
    return reply->id;
}

void kit_path(struct kit_path *out, const char *text)
{
    pb__path__init(&out->path);
    out->tab = out->path.device;
    must(strlen(text) < sizeof out->text, "a path is too long");
    memcpy(out->text, text, strlen(text) + 1);
    char **parts[] = {&out->path.namespace_, &out->path.group,
                      &out->path.device, &out->tab};
    char *at = out->text;
    for (size_t i = 0; i < countof(parts) && at != NULL; i++) {
        *parts[i] = at;
        at = strchr(at, '/');
        if (at != NULL) {
            *at++ = 0;
        }
    }
}

const struct reply *kit_open(struct kit *k, uint64_t lease, const char *path,
                             int priority, uint8_t secret)
{
    uint8_t bytes[16] = {secret};
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__OpenSession m = PB__OPEN_SESSION__INIT;
    Pb__Capability cap = PB__CAPABILITY__INIT;
    Pb__Capability *caps[] = {&cap};
    kit_path(&p, path);
    cap.key = PB__CAPABILITY_KEY__PRIORITY;
    cap.value = priority;
    m.path = &p.path;
    m.tab = p.tab;
    m.secret = codec_binary((struct bytes){bytes, sizeof bytes});
    m.n_capabilities = 1;
    m.capabilities = caps;
    c.op_case = PB__COMMAND__OP_OPEN_SESSION;
    c.open_session = &m;
    return kit_client(k, lease, &c);
}

uint64_t kit_session(struct kit *k, uint64_t lease, const char *path,
                     int priority)
{
    const struct reply *reply = kit_open(k, lease, path, priority, 7);
    must(reply->status == BATON_OK, "OpenSession was refused");
    return reply->id;
}

const struct reply *kit_attach(struct kit *k, uint64_t lease, uint64_t session,
                               uint8_t secret)
{
    uint8_t bytes[16] = {secret};
    Pb__Command c = PB__COMMAND__INIT;
    Pb__AttachSession m = PB__ATTACH_SESSION__INIT;
    m.session = session;
    m.secret = codec_binary((struct bytes){bytes, sizeof bytes});
    c.op_case = PB__COMMAND__OP_ATTACH_SESSION;
    c.attach_session = &m;
    return kit_client(k, lease, &c);
}

const struct reply *kit_close(struct kit *k, uint64_t lease, uint64_t session,
                              uint32_t attachment)
{
    Pb__Command c = PB__COMMAND__INIT;
    Pb__CloseSession m = PB__CLOSE_SESSION__INIT;
    m.session = session;
    m.attachment = attachment;
    c.op_case = PB__COMMAND__OP_CLOSE_SESSION;
    c.close_session = &m;
    return kit_client(k, lease, &c);
}

const struct reply *kit_close_lease(struct kit *k, uint64_t lease, bool detach)
{
    Pb__Command c = PB__COMMAND__INIT;
    Pb__CloseLease m = PB__CLOSE_LEASE__INIT;
    m.detach = detach;
    c.op_case = PB__COMMAND__OP_CLOSE_LEASE;
    c.close_lease = &m;
    return kit_client(k, lease, &c);
}

const struct reply *kit_expire(struct kit *k, uint64_t lease)
{
    Pb__Command c = PB__COMMAND__INIT;
    Pb__ExpireLease m = PB__EXPIRE_LEASE__INIT;
    struct lease_view view = {.renewals = 0};
    must(registry_lease(k->r, lease, &view) == BATON_OK, "no such lease");
    m.lease = lease;
    m.renewals = view.renewals;
    c.op_case = PB__COMMAND__OP_EXPIRE_LEASE;
    c.expire_lease = &m;
    return kit_leader(k, &c);
}

uint64_t kit_holder(struct kit *k, const char *path)
{
    struct kit_path p;
    struct scope_view view = {.session = 0};
    uint32_t reason = 0;
    kit_path(&p, path);
    (void)!registry_scope(k->r, &p.path, &view, &reason);
    return view.session;
}

uint64_t kit_epoch(struct kit *k, const char *path)
{
    struct kit_path p;
    struct scope_view view = {.session = 0};
    uint32_t reason = 0;
    kit_path(&p, path);
    (void)!registry_scope(k->r, &p.path, &view, &reason);
    return view.epoch;
}

uint32_t kit_events(const struct kit *k, enum event_kind kind)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < k->out->events_n; i++) {
        n += k->out->events[i].kind == kind;
    }
    return n;
}

/* --- rows ----------------------------------------------------------------- */
static void put_row(struct kit_rows *rows, const struct row_change *change)
{
    must(change->key.n > 0 && change->key.n <= sizeof rows->rows[0].key,
         "a row's key is too long");
    uint32_t i = 0;
    while (i < rows->n &&
           (rows->rows[i].key_n != change->key.n ||
            memcmp(rows->rows[i].key, change->key.data, change->key.n) != 0)) {
        i++;
    }
    if (change->value.n == 0) {
        must(i < rows->n, "a row is deleted that isn't there");
        free(rows->rows[i].value);
        rows->n--;
        memmove(&rows->rows[i], &rows->rows[i + 1],
                (rows->n - i) * sizeof rows->rows[0]);
        return;
    }
    if (i == rows->n && rows->n == rows->capacity) {
        rows->capacity = rows->capacity * 2 + 64;
        rows->rows = realloc(rows->rows, rows->capacity * sizeof rows->rows[0]);
        must(rows->rows != NULL, "no memory");
    }
    struct kit_row *row = &rows->rows[i];
    if (i == rows->n) {
        rows->n++;
        *row = (struct kit_row){.key_n = (uint32_t)change->key.n};
        memcpy(row->key, change->key.data, change->key.n);
    }
    free(row->value);
    row->value = must_alloc(change->value.n);
    row->value_n = (uint32_t)change->value.n;
    memcpy(row->value, change->value.data, change->value.n);
}

void kit_checkpoint(struct kit *k, struct kit_rows *rows)
{
    struct arena arena;
    uint8_t *memory = must_alloc(ROW_BYTES_MAX);
    struct row_change change;
    arena_init(&arena, memory, ROW_BYTES_MAX);
    while (registry_rows_next(k->r, &arena, &change)) {
        put_row(rows, &change);
        arena_reset(&arena);
    }
    free(memory);
    registry_check(k->r);
}

static int by_key(const void *x, const void *y)
{
    const struct kit_row *a = x;
    const struct kit_row *b = y;
    size_t n = a->key_n < b->key_n ? a->key_n : b->key_n;
    int order = memcmp(a->key, b->key, n);
    return order != 0 ? order : (int)a->key_n - (int)b->key_n;
}

/* Marks all loaded rows as changed and writes them again. */
static void rewrite_all(struct kit *k)
{
    struct arena arena;
    uint8_t *memory = must_alloc(ROW_BYTES_MAX);
    struct row_change change;
    for (int kind = 0; kind < OBJECT_KINDS; kind++) {
        for (pool_index s = 1;
             kind != OBJECT_RECORD && s <= k->r->pools[kind].high; s++) {
            dirty_mark(k->r, (enum object_kind)kind, s);
        }
    }
    for (pool_index s = 0; (s = shared_record_after(k->r, s)) != 0;) {
        dirty_mark(k->r, OBJECT_RECORD, s);
    }
    arena_init(&arena, memory, ROW_BYTES_MAX);
    while (registry_rows_next(k->r, &arena, &change)) {
        must(change.value.n > 0, "a row is deleted after loading");
        arena_reset(&arena);
    }
    free(memory);
}

void kit_restore(const struct kit *from, struct kit_rows *rows, struct kit *out)
{
    struct arena arena;
    uint8_t *memory = must_alloc(SCRATCH_BYTES);
    arena_init(&arena, memory, SCRATCH_BYTES);
    /* Even small scopes have indexes here, to compare them with the walks. */
    struct registry_limits limits = from->r->limits;
    limits.large_from = 1 + (uint32_t)(from->index % 3);
    kit_init_limits(out, &limits);
    out->index = from->index;
    out->term = from->term;
    out->time_ms = from->time_ms;
    out->sequence = from->sequence;
    qsort(rows->rows, rows->n, sizeof rows->rows[0], by_key);
    for (uint32_t i = 0; i < rows->n; i++) {
        const struct kit_row *row = &rows->rows[i];
        must(registry_load_row(out->r, (struct bytes){row->key, row->key_n},
                               (struct bytes){row->value, row->value_n},
                               &arena) == BATON_OK,
             "a row isn't taken");
    }
    must(registry_load_end(out->r, out->index) == BATON_OK,
         "the rows aren't a registry");
    registry_check(out->r);
    must(registry_hash(out->r) == registry_hash(from->r),
         "the hash isn't the same after loading");
    rewrite_all(out);
    must(registry_hash(out->r) == registry_hash(from->r),
         "what was loaded isn't written as it was");
    free(memory);
}

void kit_rows_fini(struct kit_rows *rows)
{
    for (uint32_t i = 0; i < rows->n; i++) {
        free(rows->rows[i].value);
    }
    free(rows->rows);
    *rows = (struct kit_rows){.rows = NULL};
}

/* --- sample content ------------------------------------------------------- */

static void node_seen(struct kit *k)
{
    Pb__Command c = PB__COMMAND__INIT;
    Pb__TermStart start = PB__TERM_START__INIT;
    Pb__NodeSeen seen = PB__NODE_SEEN__INIT;
    start.wall_ms = 1700000000000;
    c.op_case = PB__COMMAND__OP_TERM_START;
    c.term_start = &start;
    (void)kit_leader(k, &c);
    seen.node = 3;
    seen.incarnation = 77;
    seen.own = 9;
    seen.boot = 5;
    seen.commands = 2;
    c.op_case = PB__COMMAND__OP_NODE_SEEN;
    c.node_seen = &seen;
    (void)kit_leader(k, &c);
}

void kit_set_policy(struct kit *k, uint64_t lease, Pb__Policy *policy)
{
    Pb__Command c = PB__COMMAND__INIT;
    Pb__SetPolicy m = PB__SET_POLICY__INIT;
    m.namespace_ = "ns";
    m.policy = policy;
    c.op_case = PB__COMMAND__OP_SET_POLICY;
    c.set_policy = &m;
    ASSERT(kit_client(k, lease, &c)->status == BATON_OK);
}

/* The holder resigns and leaves a state. Its successor gets a request to hand
 * the scope over to `to`. */
static void hand_over(struct kit *k, uint64_t lease, const char *path,
                      uint64_t to)
{
    struct kit_path p;
    Pb__Command c = PB__COMMAND__INIT;
    Pb__Resign resign = PB__RESIGN__INIT;
    Pb__Handoff handoff = PB__HANDOFF__INIT;
    uint8_t state[] = "cart of 3";
    kit_path(&p, path);
    resign.scope = &p.path;
    resign.epoch = kit_epoch(k, path);
    resign.state = codec_binary((struct bytes){state, sizeof state});
    c.op_case = PB__COMMAND__OP_RESIGN;
    c.resign = &resign;
    must(kit_client(k, lease, &c)->status == BATON_OK, "Resign was refused");
    handoff.scope = &p.path;
    handoff.to = to;
    c.op_case = PB__COMMAND__OP_HANDOFF;
    c.handoff = &handoff;
    must(kit_client(k, lease, &c)->status == BATON_OK, "Handoff was refused");
}

void kit_fill(struct kit *k)
{
    kit_init(k);
    node_seen(k);
    uint64_t lease = kit_lease(k, 1, "relay-1");
    Pb__Policy policy = PB__POLICY__INIT;
    policy.session_grace_ms = 60000;
    policy.holder_grace_ms = 2000;
    kit_set_policy(k, lease, &policy);
    uint64_t away = kit_lease(k, 2, "relay-2");
    (void)kit_session(k, lease, "ns/g/laptop/t1", 10);
    (void)kit_session(k, lease, "ns/g/laptop/t2", 5);
    uint64_t next = kit_session(k, lease, "ns/g/laptop/t3", 0);
    (void)kit_session(k, away, "ns/g/phone/t1", 5);
    (void)kit_session(k, away, "other/g/phone/t1", 5);
    hand_over(k, lease, "ns/g/laptop", next);
    (void)kit_expire(k, away);
}

/* --- comparison ----------------------------------------------------------- */
static bool same_text(struct bytes x, struct bytes y)
{
    return x.n == y.n && (x.n == 0 || memcmp(x.data, y.data, x.n) == 0);
}

static bool same_caps(const struct capabilities *x,
                      const struct capabilities *y)
{
    return x->known == y->known && x->rtt_ms == y->rtt_ms &&
           x->memory_mb == y->memory_mb && x->cores == y->cores &&
           x->battery == y->battery && x->charging == y->charging &&
           x->kind == y->kind && x->network == y->network &&
           x->visible == y->visible && x->priority == y->priority;
}

static bool same_claim(const struct claim *x, const struct claim *y)
{
    return x->session == y->session && x->epoch == y->epoch &&
           x->lease == y->lease && same_text(x->relay, y->relay) &&
           x->time_ms == y->time_ms;
}

static bool same_numbers(const struct event *x, const struct event *y)
{
    return x->kind == y->kind && x->reason == y->reason &&
           x->cause == y->cause && x->role == y->role &&
           x->group_scope == y->group_scope && x->session == y->session &&
           x->lease == y->lease && x->previous_lease == y->previous_lease &&
           x->backup_lease == y->backup_lease && x->epoch == y->epoch &&
           x->previous_epoch == y->previous_epoch &&
           x->previous_session == y->previous_session &&
           x->backup == y->backup && x->deadline_ms == y->deadline_ms &&
           x->score == y->score && x->attachment == y->attachment &&
           x->state_bytes == y->state_bytes &&
           (x->group_index == 0) == (y->group_index == 0);
}

static bool same_outcome(struct outcome x, struct outcome y)
{
    return x.end_reason == y.end_reason && x.win_reason == y.win_reason &&
           x.win_points == y.win_points && x.states_lost == y.states_lost &&
           x.states_abandoned == y.states_abandoned &&
           x.win_capability == y.win_capability;
}

static bool same_by_kind(const struct event *x, const struct event *y)
{
    if (x->kind == EVENT_ROLE_CHANGED || x->of_role) {
        return same_text(x->contender.pool, y->contender.pool) &&
               x->contender.is_role == y->contender.is_role;
    }
    if (x->kind == EVENT_SESSION_OPENED || x->kind == EVENT_SESSION_ATTACHED) {
        return same_text(x->origin.via, y->origin.via) &&
               x->origin.transport == y->origin.transport;
    }
    return same_claim(&x->claims[0], &y->claims[0]) &&
           same_claim(&x->claims[1], &y->claims[1]);
}

static bool same_event(const struct event *x, const struct event *y)
{
    return same_numbers(x, y) &&
           same_text(x->namespace_name, y->namespace_name) &&
           same_text(x->group, y->group) && same_text(x->device, y->device) &&
           same_text(x->tab, y->tab) && same_text(x->text, y->text) &&
           same_text(x->vacated, y->vacated) && same_caps(&x->caps, &y->caps) &&
           same_outcome(x->outcome, y->outcome) && same_by_kind(x, y);
}

static bool same_reply(const struct reply *x, const struct reply *y)
{
    return x->status == y->status && x->reason == y->reason && x->id == y->id &&
           x->epoch == y->epoch && x->revision == y->revision &&
           x->detail == y->detail;
}

bool kit_same_out(const struct registry_out *x, const struct registry_out *y)
{
    if (x->has_reply != y->has_reply || x->duplicate != y->duplicate ||
        !same_reply(&x->reply, &y->reply)) {
        (void)fprintf(stderr, "replies differ: %d/%u and %d/%u\n",
                      (int)x->reply.status, x->reply.reason,
                      (int)y->reply.status, y->reply.reason);
        return false;
    }
    if (x->events_n != y->events_n) {
        (void)fprintf(stderr, "%u and %u events\n", x->events_n, y->events_n);
        return false;
    }
    for (uint32_t i = 0; i < x->events_n; i++) {
        if (!same_event(&x->events[i], &y->events[i])) {
            (void)fprintf(stderr, "event %u differs: kinds %d and %d\n", i,
                          (int)x->events[i].kind, (int)y->events[i].kind);
            return false;
        }
    }
    return true;
}
