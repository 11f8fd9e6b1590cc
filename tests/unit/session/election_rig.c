#include "tests/unit/session/election_rig.h"

#define SECRET 7 /* the first byte of each session's secret */

struct rig *rig_new(void)
{
    struct rig *g = calloc(1, sizeof *g);
    assert_non_null(g);
    kit_init_limits(&g->k, &(struct registry_limits)RIG_LIMITS);
    g->k.unchecked = true; /* noted() checks */
    return g;
}

void rig_free(struct rig *g)
{
    kit_fini(&g->k);
    free(g);
}

Pb__Path *rig_path(struct rig *g, const char *text)
{
    kit_path(&g->path, text);
    return &g->path.path;
}

struct scope_view rig_scope(struct rig *g, const char *path)
{
    struct scope_view view;
    uint32_t reason = REASON_NONE;
    if (registry_scope(g->k.r, rig_path(g, path), &view, &reason) != BATON_OK) {
        assert_int_equal(reason, REASON_NO_HOLDER);
    }
    return view;
}

uint64_t rig_holder(struct rig *g, const char *path)
{
    return rig_scope(g, path).session;
}

struct session_view rig_session(const struct rig *g, uint64_t id)
{
    struct session_view view = {.id = 0};
    (void)!registry_session(g->k.r, id, &view);
    return view;
}

/* --- events as text ------------------------------------------------------- */
static const char *kind_word(enum event_kind kind)
{
    static const char *const words[] = {
        [EVENT_SESSION_OPENED] = "opened",
        [EVENT_SESSION_UPDATED] = "updated",
        [EVENT_SESSION_DETACHED] = "detached",
        [EVENT_SESSION_ATTACHED] = "attached",
        [EVENT_SESSION_CLOSED] = "closed",
        [EVENT_GRANTED] = "granted",
        [EVENT_VACATED] = "vacated",
        [EVENT_BACKUP_CHANGED] = "backup",
        [EVENT_OFFERED] = "offered",
        [EVENT_ACCEPTED] = "accepted",
        [EVENT_HANDOFF_FAILED] = "failed",
        [EVENT_DEMOTED] = "demoted",
        [EVENT_CLAIM_REJECTED] = "claim",
        [EVENT_POLICY_SET] = "policy",
        [EVENT_LEASE_OPENED] = "lease",
        [EVENT_LEASE_ENDED] = "ended",
        [EVENT_NODE_SEEN] = "node",
        [EVENT_STATE_DISCARDED] = "discarded",
    };
    const bool is_known =
        kind > 0 && kind < (int)countof(words) && words[kind] != NULL;
    return is_known ? words[kind] : "?";
}

static const char *reason_word(enum grant_reason reason)
{
    static const char *const words[] = {
        "none",   "first",    "succession", "resigned", "handoff",
        "better", "rotation", "demotion",   "device",   "idle",
    };
    return reason < countof(words) ? words[reason] : "?";
}

static const char *cause_word(enum cause cause)
{
    static const char *const words[] = {
        "",      " closed",   " expired", " grace",  " lapsed", " declined",
        " gone", " replaced", " stale",   " forged", " double",
    };
    return cause < countof(words) ? words[cause] : " ?";
}

/* Appends an event, for example "granted laptop 3 first" for a device's scope
 * or "granted * 3 first" for a group's, followed by the previous holder and the
 * backup. */
static void append_event(struct rig *g, const struct event *e)
{
    size_t used = strlen(g->text);
    char *out = g->text + used;
    size_t room = sizeof g->text - used;
    const char *scope = e->group_scope ? "*" : (const char *)e->device.data;
    int n = 0;
    switch (e->kind) {
    case EVENT_GRANTED:
        n = snprintf(out, room, "granted %s %llu %s from %llu next %llu%s\n",
                     scope, (unsigned long long)e->session,
                     reason_word(e->reason),
                     (unsigned long long)e->previous_session,
                     (unsigned long long)e->backup, cause_word(e->cause));
        break;
    case EVENT_VACATED:
        n = snprintf(out, room, "vacated %s from %llu %s%s\n", scope,
                     (unsigned long long)e->previous_session,
                     reason_word(e->reason), cause_word(e->cause));
        break;
    case EVENT_BACKUP_CHANGED:
        n = snprintf(out, room, "backup %s %llu\n", scope,
                     (unsigned long long)e->backup);
        break;
    case EVENT_OFFERED:
    case EVENT_ACCEPTED:
    case EVENT_HANDOFF_FAILED:
        n = snprintf(out, room, "%s %s %llu by %llu %s%s\n", kind_word(e->kind),
                     scope, (unsigned long long)e->session,
                     (unsigned long long)e->previous_session,
                     reason_word(e->reason), cause_word(e->cause));
        break;
    default:
        n = snprintf(out, room, "%s %llu%s\n", kind_word(e->kind),
                     (unsigned long long)e->session, cause_word(e->cause));
        break;
    }
    assert_true(n > 0 && (size_t)n < room);
}

/* --- commands ------------------------------------------------------------- */
/* The result is valid until the next call. */
static Pb__Command *command_of(Pb__Command__OpCase op, void *message)
{
    static Pb__Command c;
    pb__command__init(&c);
    c.op_case = op;
    c.open_lease = message; /* all operations share this pointer's place */
    return &c;
}

/* Follows each entry. Returns its reply. */
static const struct reply *noted(struct rig *g)
{
    g->text[0] = 0;
    for (uint32_t i = 0; i < g->k.out->events_n; i++) {
        append_event(g, &g->k.out->events[i]);
    }
    if (!g->hurries || g->k.out->events_n > 0) {
        registry_check(g->k.r);
    }
    return &g->k.out->reply;
}

const struct reply *rig_apply(struct rig *g, Pb__Command *c)
{
    (void)kit_apply(&g->k, c);
    return noted(g);
}

const struct reply *rig_client(struct rig *g, Pb__Command *c)
{
    (void)kit_client(&g->k, g->lease, c);
    return noted(g);
}

uint64_t rig_lease(struct rig *g)
{
    g->lease = kit_lease(&g->k, (uint16_t)g->k.index, "relay");
    return noted(g)->id;
}

void rig_checkpoint(struct rig *g)
{
    static uint8_t memory[ROW_BYTES_MAX];
    struct arena arena;
    struct row_change change;
    arena_init(&arena, memory, sizeof memory);
    while (registry_rows_next(g->k.r, &arena, &change)) {
        arena_reset(&arena);
    }
}

void rig_restart(struct rig *g)
{
    struct kit_rows rows = {.rows = NULL};
    struct kit fresh;
    kit_checkpoint(&g->k, &rows);
    kit_restore(&g->k, &rows, &fresh);
    kit_rows_fini(&rows);
    kit_fini(&g->k);
    g->k = fresh;
    g->k.unchecked = true;
}

static void confirm_scope(struct rig *g, struct scope_ref ref)
{
    static struct registry_out out;
    const struct registry *r = g->k.r;
    if (g->deaf || ref.group == 0 || !former_runs(r, scope_at(r, ref))) {
        return;
    }
    const struct former *f = &scope_extra(r, scope_at(r, ref))->former;
    const name_ref names[] = {
        group_namespace(r, ref.group)->name, group_at(r, ref.group)->name,
        ref.device == 0 ? 0 : device_at(r, ref.device)->name};
    Pb__Path path = PB__PATH__INIT;
    path.namespace_ = (char *)name_get(&r->names, names[0]).data;
    path.group = (char *)name_get(&r->names, names[1]).data;
    if (ref.device != 0) {
        path.device = (char *)name_get(&r->names, names[2]).data;
    }
    Pb__Stopped m = PB__STOPPED__INIT;
    m.scope = &path;
    m.session = f->session;
    m.epoch = f->epoch;
    struct registry_out *last = g->k.out;
    g->k.out = &out;
    (void)kit_client(&g->k, f->lease, command_of(PB__COMMAND__OP_STOPPED, &m));
    g->k.out = last;
}

void rig_confirm(struct rig *g)
{
    for (pool_index s = 1; s <= g->k.r->pools[OBJECT_GROUP].high; s++) {
        confirm_scope(g, (struct scope_ref){.group = s});
    }
    for (pool_index s = 1; s <= g->k.r->pools[OBJECT_DEVICE].high; s++) {
        confirm_scope(g, (struct scope_ref){device_at(g->k.r, s)->group, s});
    }
}

uint32_t rig_due(struct rig *g)
{
    static uint8_t memory[1 << 20];
    static char text[RIG_TEXT];
    uint32_t entries = 0;
    size_t used = 0;
    for (rig_confirm(g); registry_due_ms(g->k.r) <= g->k.time_ms;
         rig_confirm(g)) {
        struct arena arena;
        arena_init(&arena, memory, sizeof memory);
        Pb__Command c[1];
        assert_int_equal(registry_due(g->k.r, g->k.time_ms, DUE_SESSIONS_MAX,
                                      (struct due_space){c, 1, &arena}),
                         1);
        c[0].proposer_term = 1;
        c[0].version = g->k.version;
        const struct reply *reply = rig_apply(g, &c[0]);
        /* A deadline of an older policy may not be due any more. The command is
         * then refused, and must not be proposed forever. */
        assert_true(reply->status == BATON_OK ||
                    reply->reason == REASON_NOT_DUE);
        assert_true(++entries < 1000);
        size_t n = strlen(g->text);
        assert_true(used + n < sizeof text);
        memcpy(text + used, g->text, n);
        used += n;
    }
    memcpy(g->text, text, used);
    g->text[used] = 0;
    return entries;
}

uint32_t rig_after(struct rig *g, uint64_t ms)
{
    g->k.time_ms += ms;
    return rig_due(g);
}

void rig_cap(struct rig_caps *caps, enum capability key, int32_t value)
{
    pb__capability__init(&caps->item[caps->n]);
    caps->item[caps->n].key = (Pb__CapabilityKey)key;
    caps->item[caps->n].value = value;
    caps->list[caps->n] = &caps->item[caps->n];
    caps->n++;
}

uint64_t rig_open_caps(struct rig *g, const char *path, struct rig_caps *caps,
                       bool observer)
{
    if (g->lease == 0) {
        (void)rig_lease(g);
    }
    static uint8_t secret[16] = {SECRET};
    Pb__OpenSession m = PB__OPEN_SESSION__INIT;
    m.path = rig_path(g, path);
    m.tab = g->path.tab;
    m.secret.data = secret;
    m.secret.len = sizeof secret;
    m.capabilities = caps->list;
    m.n_capabilities = caps->n;
    m.observer = observer;
    assert_int_equal(
        rig_client(g, command_of(PB__COMMAND__OP_OPEN_SESSION, &m))->status,
        BATON_OK);
    return g->k.out->reply.id;
}

uint64_t rig_open(struct rig *g, const char *path, int32_t priority)
{
    struct rig_caps caps = {.n = 0};
    rig_cap(&caps, CAP_PRIORITY, priority);
    return rig_open_caps(g, path, &caps, false);
}

const struct reply *rig_update(struct rig *g, uint64_t session,
                               enum capability key, int32_t value)
{
    struct rig_caps caps = {.n = 0};
    rig_cap(&caps, key, value);
    Pb__UpdateSession m = PB__UPDATE_SESSION__INIT;
    m.session = session;
    m.capabilities = caps.list;
    m.n_capabilities = caps.n;
    return rig_client(g, command_of(PB__COMMAND__OP_UPDATE_SESSION, &m));
}

const struct reply *rig_observe(struct rig *g, uint64_t session, bool observer)
{
    Pb__UpdateSession m = PB__UPDATE_SESSION__INIT;
    m.session = session;
    m.set_observer = true;
    m.observer = observer;
    return rig_client(g, command_of(PB__COMMAND__OP_UPDATE_SESSION, &m));
}

const struct reply *rig_features(struct rig *g, uint64_t session, char **names,
                                 size_t n)
{
    Pb__UpdateSession m = PB__UPDATE_SESSION__INIT;
    m.session = session;
    m.set_features = true;
    m.features = names;
    m.n_features = n;
    return rig_client(g, command_of(PB__COMMAND__OP_UPDATE_SESSION, &m));
}

const struct reply *rig_close(struct rig *g, uint64_t session,
                              const char *state)
{
    Pb__CloseSession m = PB__CLOSE_SESSION__INIT;
    m.session = session;
    m.state.data = (uint8_t *)(uintptr_t)state;
    m.state.len = strlen(state);
    return rig_client(g, command_of(PB__COMMAND__OP_CLOSE_SESSION, &m));
}

const struct reply *rig_attach(struct rig *g, uint64_t session)
{
    (void)kit_attach(&g->k, g->lease, session, SECRET);
    return noted(g);
}

void rig_close_lease(struct rig *g, bool detach)
{
    (void)kit_close_lease(&g->k, g->lease, detach);
    assert_int_equal(noted(g)->status, BATON_OK);
}

const struct reply *rig_handoff(struct rig *g, const char *path, uint64_t to,
                                uint64_t epoch)
{
    Pb__Handoff m = PB__HANDOFF__INIT;
    m.scope = rig_path(g, path);
    m.to = to;
    m.epoch = epoch;
    return rig_client(g, command_of(PB__COMMAND__OP_HANDOFF, &m));
}

const struct reply *rig_answer(struct rig *g, const char *path,
                               uint64_t session, bool accept)
{
    const uint64_t offer = rig_scope(g, path).offer;
    Pb__AnswerOffer m = PB__ANSWER_OFFER__INIT;
    m.scope = rig_path(g, path);
    m.session = session;
    m.offer = offer;
    m.accept = accept;
    return rig_client(g, command_of(PB__COMMAND__OP_ANSWER_OFFER, &m));
}

const struct reply *rig_yield(struct rig *g, const char *path, uint64_t session,
                              const char *state)
{
    Pb__Yield m = PB__YIELD__INIT;
    m.epoch = rig_scope(g, path).epoch;
    m.scope = rig_path(g, path);
    m.session = session;
    m.state.data = (uint8_t *)(uintptr_t)state;
    m.state.len = strlen(state);
    return rig_client(g, command_of(PB__COMMAND__OP_YIELD, &m));
}

const struct reply *rig_resign(struct rig *g, const char *path, uint64_t epoch,
                               const char *state)
{
    Pb__Resign m = PB__RESIGN__INIT;
    m.epoch = epoch == RIG_ANY ? rig_scope(g, path).epoch : epoch;
    m.scope = rig_path(g, path);
    m.state.data = (uint8_t *)(uintptr_t)state;
    m.state.len = strlen(state);
    return rig_client(g, command_of(PB__COMMAND__OP_RESIGN, &m));
}

const struct reply *rig_demote(struct rig *g, const char *path, uint64_t epoch)
{
    Pb__Demote m = PB__DEMOTE__INIT;
    m.scope = rig_path(g, path);
    m.epoch = epoch;
    m.reason = "too slow for us";
    return rig_client(g, command_of(PB__COMMAND__OP_DEMOTE, &m));
}

const struct reply *rig_policy(struct rig *g, const char *name,
                               Pb__Policy *policy)
{
    if (g->lease == 0) {
        (void)rig_lease(g);
    }
    Pb__SetPolicy m = PB__SET_POLICY__INIT;
    m.namespace_ = (char *)(uintptr_t)name;
    m.policy = policy;
    return rig_client(g, command_of(PB__COMMAND__OP_SET_POLICY, &m));
}

void rig_pass(struct rig *g, const char *path, uint64_t to, const char *state)
{
    uint64_t from = rig_holder(g, path);
    assert_int_equal(rig_answer(g, path, to, true)->status, BATON_OK);
    assert_int_equal(rig_yield(g, path, from, state)->status, BATON_OK);
    assert_int_equal(g->k.out->reply.id, to);
    assert_int_equal(g->k.out->reply.epoch, g->k.index);
}

void rig_refused(const struct reply *reply, enum baton_status status,
                 uint32_t reason)
{
    assert_int_equal(reply->status, status);
    assert_int_equal(reply->reason, reason);
}
