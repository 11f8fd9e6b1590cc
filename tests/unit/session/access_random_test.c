/* access_random_test.c - random changes of identities and roles, some of them
 * malformed, among random other commands. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "session/access/judge.h"
#include "session/table/state.h"
#include "session/views.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"
#include "tests/unit/session/registry_noise.h"

#define SEEDS    6
#define STEPS    1200
#define TOKENS_N 12
#define KINDS_N  (PB__ACCESS_CHANGE__ACCESS_RECOVER + 1)

struct random_change {
    Pb__Command command;
    Pb__ChangeAccess change;
    Pb__AccessGrant grants[2];
    Pb__AccessGrant *grant_list[2];
    char *roles[2];
    struct credential token;
    struct credential caller;
};

static char *one_of(struct noise *noise, const char *const *texts, size_t n)
{
    return (char *)(uintptr_t)texts[noise_below(noise, (uint32_t)n)];
}

static struct credential token_number(uint32_t number)
{
    struct credential c = {.has_token = false};
    char text[16];
    (void)snprintf(text, sizeof text, "token-%u", number);
    credential_set_token(&c, codec_text(text));
    return c;
}

static bool is_admin(const struct registry *r, const struct credential *c)
{
    return (access_verbs(r, access_identify(r, c), codec_text("")) &
            VERB_ADMIN) != 0;
}

/* Mostly an admin's token, if there is one. */
static struct credential draw_caller(struct noise *noise)
{
    const uint32_t first = noise_below(noise, TOKENS_N);
    for (uint32_t i = 0; i < TOKENS_N && !noise_one_in(noise, 30); i++) {
        const struct credential c = token_number((first + i) % TOKENS_N);
        if (is_admin(noise->r, &c)) {
            return c;
        }
    }
    return token_number(first);
}

static void draw_change(struct noise *noise, struct random_change *m)
{
    static const char *const names[] = {"a", "b", "c", "d", "admin", "", "x y"};
    static const char *const patterns[] = {"*", "*", "ns", "n*", "a*b", ""};
    static const char *const certificates[] = {"", "", "one", "two", "\n"};
    Pb__ChangeAccess *c = &m->change;
    pb__change_access__init(c);
    c->change = (Pb__AccessChange)noise_below(noise, KINDS_N + 1);
    const bool nameless = c->change == PB__ACCESS_CHANGE__ACCESS_ENABLE ||
                          c->change == PB__ACCESS_CHANGE__ACCESS_DISABLE;
    if (!nameless || noise_one_in(noise, 10)) {
        c->name = one_of(noise, names, countof(names));
    }
    for (size_t i = 0; i < countof(m->grants); i++) {
        pb__access_grant__init(&m->grants[i]);
        m->grants[i].namespaces = one_of(noise, patterns, countof(patterns));
        m->grants[i].verbs = noise_below(noise, VERBS_ALL + 9);
        m->grant_list[i] = &m->grants[i];
        m->roles[i] = one_of(noise, names, 5);
    }
    c->grants = m->grant_list;
    c->n_grants = noise_below(noise, 3);
    c->roles = m->roles;
    c->n_roles = noise_below(noise, 3);
    c->certificate = one_of(noise, certificates, countof(certificates));
    m->token = token_number(noise_below(noise, TOKENS_N));
    m->caller = draw_caller(noise);
    c->token_hash = codec_binary((struct bytes){
        m->token.token_hash, noise_one_in(noise, 10) ? 5 : TOKEN_HASH_BYTES});
    c->caller_token_hash =
        codec_binary((struct bytes){m->caller.token_hash, TOKEN_HASH_BYTES});
    pb__command__init(&m->command);
    m->command.op_case = PB__COMMAND__OP_CHANGE_ACCESS;
    m->command.change_access = c;
    m->command.rules = access_rules(noise->r);
}

/* Returns the kind of the change if it took effect; else 0. */
static int change_once(struct kit *k, struct kit *twin, struct noise *noise,
                       uint64_t lease)
{
    struct random_change m;
    draw_change(noise, &m);
    const uint64_t rules = access_rules(k->r);
    const bool own = m.change.change == PB__ACCESS_CHANGE__ACCESS_RECOVER;
    const struct reply *reply =
        own ? kit_leader(k, &m.command) : kit_client(k, lease, &m.command);
    (void)kit_apply(twin, &m.command);
    const bool done = reply->status == BATON_OK;
    assert_int_equal(access_rules(k->r), done ? k->index : rules);
    if (done && access_is_on(k->r)) {
        assert_true(is_admin(k->r, own ? &m.token : &m.caller));
    }
    return done ? (int)m.change.change : 0;
}

/* Other commands take effect only under the rules that they name. */
static void other_once(struct kit *k, struct kit *twin, struct noise *noise)
{
    static struct message m;
    noise_command(noise, &m);
    const bool old = access_rules(k->r) != 0 && noise_one_in(noise, 4);
    m.command.rules = access_rules(k->r) - old;
    m.command.actor = (char *)(uintptr_t)"a";
    (void)kit_apply(k, &m.command);
    (void)kit_apply(twin, &m.command);
    noise_note(noise, k->out);
    if (old && m.command.lease != 0) {
        assert_int_not_equal(k->out->reply.status, BATON_OK);
        assert_int_equal(k->out->events_n, 0);
    }
}

static void run_seed(uint64_t seed, uint32_t done[KINDS_N])
{
    struct kit k;
    struct kit twin; /* loaded from rows now and then */
    struct kit_rows rows = {.rows = NULL};
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 250, "");
    kit_checkpoint(&k, &rows);
    kit_restore(&k, &rows, &twin);
    struct noise noise = {.seed = seed, .r = k.r, .term = k.term};
    for (int i = 1; i <= STEPS; i++) {
        if (noise_one_in(&noise, 5)) {
            other_once(&k, &twin, &noise);
        } else {
            done[change_once(&k, &twin, &noise, lease)]++;
        }
        assert_true(kit_same_out(k.out, twin.out));
        if (i % 40 == 0) {
            kit_checkpoint(&k, &rows);
            kit_fini(&twin);
            kit_restore(&k, &rows, &twin);
        }
    }
    kit_rows_fini(&rows);
    kit_fini(&twin);
    kit_fini(&k);
}

static void test_replicas_agree_and_an_admin_remains(void **state)
{
    (void)state;
    uint32_t done[KINDS_N] = {0};
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        run_seed(seed, done);
    }
    for (int kind = 0; kind < KINDS_N; kind++) {
        assert_true(done[kind] > 0);
    }
}

static void test_the_limit_leaves_a_way_back(void **state)
{
    (void)state;
    struct kit k;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "");
    Pb__ChangeAccess change = PB__CHANGE_ACCESS__INIT;
    Pb__Command command = PB__COMMAND__INIT;
    char name[16];
    struct credential token;
    command.op_case = PB__COMMAND__OP_CHANGE_ACCESS;
    command.change_access = &change;
    change.change = PB__ACCESS_CHANGE__ACCESS_ADD_IDENTITY;
    change.name = name;
    change.token_hash =
        (ProtobufCBinaryData){TOKEN_HASH_BYTES, token.token_hash};
    uint32_t n = 0;
    do {
        (void)snprintf(name, sizeof name, "i%u", n);
        token = token_number(n++);
        command.rules = access_rules(k.r);
    } while (kit_client(&k, lease, &command)->status == BATON_OK);
    assert_int_equal(k.out->reply.reason, REASON_ACCESS_CLUSTER);
    assert_int_equal(k.out->reply.detail, n - 1);
    change.change = PB__ACCESS_CHANGE__ACCESS_RECOVER;
    command.lease = 0;
    assert_int_equal(kit_leader(&k, &command)->status, BATON_OK);
    assert_true(is_admin(k.r, &token));
    kit_fini(&k);
}

/* Returns the identity "relay". It may lead in the namespaces "ok*", and
 * observe in "see*". */
static uint32_t add_relay(struct kit *k, uint64_t lease)
{
    Pb__AccessGrant grants[] = {PB__ACCESS_GRANT__INIT, PB__ACCESS_GRANT__INIT};
    Pb__ChangeAccess change = PB__CHANGE_ACCESS__INIT;
    Pb__Command command = PB__COMMAND__INIT;
    struct credential token = token_number(1);
    grants[0].namespaces = "ok*";
    grants[0].verbs = VERB_REGISTER | VERB_LEAD;
    grants[1].namespaces = "see*";
    grants[1].verbs = VERB_REGISTER;
    command.op_case = PB__COMMAND__OP_CHANGE_ACCESS;
    command.change_access = &change;
    change.change = PB__ACCESS_CHANGE__ACCESS_SET_ROLE;
    change.name = "relay";
    change.grants = (Pb__AccessGrant *[]){&grants[0], &grants[1]};
    change.n_grants = 2;
    assert_int_equal(kit_client(k, lease, &command)->status, BATON_OK);
    change.change = PB__ACCESS_CHANGE__ACCESS_ADD_IDENTITY;
    change.n_grants = 0;
    change.roles = &change.name;
    change.n_roles = 1;
    change.token_hash =
        (ProtobufCBinaryData){TOKEN_HASH_BYTES, token.token_hash};
    command.rules = access_rules(k->r);
    assert_int_equal(kit_client(k, lease, &command)->status, BATON_OK);
    k->r->access_on = true; /* the command for that needs an admin */
    return access_identify(k->r, &token);
}

/* The plain way: true if a session of the lease is one too many for "relay". */
static bool has_offender(const struct kit *k, uint64_t lease)
{
    struct session_view s;
    for (uint32_t at = 1; at <= registry_session_index_max(k->r); at++) {
        if (registry_session_at(k->r, at, &s) && s.lease == lease &&
            s.namespace_name.data[0] != 'o' &&
            (s.namespace_name.data[0] != 's' || !s.observer)) {
            return true;
        }
    }
    return false;
}

/* Opens a session in one of eleven namespaces, or closes it, or turns it into
 * an observer or back. */
static void change_session(struct kit *k, struct noise *noise, uint64_t lease,
                           uint64_t ids[12])
{
    const uint32_t i = noise_below(noise, 12);
    Pb__UpdateSession update = PB__UPDATE_SESSION__INIT;
    Pb__OpenSession open = PB__OPEN_SESSION__INIT;
    Pb__CloseSession close = PB__CLOSE_SESSION__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    struct kit_path path;
    char text[32] = "";
    (void)snprintf(text, sizeof text, "%s%u/g/d/t%u",
                   i < 9    ? "ok"
                   : i < 11 ? "see"
                            : "no",
                   i < 9 ? i : 0, i);
    kit_path(&path, text);
    open.path = &path.path;
    open.tab = path.tab;
    open.secret = codec_binary((struct bytes){(const uint8_t *)text, 16});
    open.observer = update.observer = noise_one_in(noise, 2);
    update.set_observer = true;
    update.session = close.session = ids[i];
    c.rules = access_rules(k->r);
    if (ids[i] == 0) {
        c.op_case = PB__COMMAND__OP_OPEN_SESSION;
        c.open_session = &open;
    } else if (noise_one_in(noise, i < 9 ? 5 : 2)) {
        c.op_case = PB__COMMAND__OP_CLOSE_SESSION;
        c.close_session = &close;
    } else {
        c.op_case = PB__COMMAND__OP_UPDATE_SESSION;
        c.update_session = &update;
    }
    const struct reply *reply = kit_client(k, lease, &c);
    assert_int_equal(reply->status, BATON_OK);
    ids[i] = c.op_case == PB__COMMAND__OP_CLOSE_SESSION ? 0 : reply->id;
}

static void test_a_lease_is_judged_by_all_its_sessions(void **state)
{
    (void)state;
    static struct lease_memos memos;
    struct kit_rows rows = {.rows = NULL};
    struct noise noise = {.seed = 1};
    uint64_t ids[12] = {0};
    uint32_t refused_n = 0;
    struct kit k;
    struct registry_limits limits = KIT_LIMITS;
    limits.namespaces_n = 32;
    kit_init_limits(&k, &limits);
    const struct judging j = {k.r, add_relay(&k, kit_lease(&k, 1, "")), &memos};
    Pb__OpenLease open = PB__OPEN_LEASE__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    open.nonce = codec_binary(codec_text("sixteen letters."));
    open.ttl_ms = 10000;
    c.version = k.version;
    c.rules = access_rules(k.r);
    c.actor = "relay";
    c.op_case = PB__COMMAND__OP_OPEN_LEASE;
    c.open_lease = &open;
    Pb__Renew renew = PB__RENEW__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    renew.lease = kit_apply(&k, &c)->id;
    request.op_case = PB__CLIENT_REQUEST__OP_RENEW;
    request.renew = &renew;
    for (int i = 0; i < STEPS; i++) {
        change_session(&k, &noise, renew.lease, ids);
        kit_checkpoint(&k, &rows);
        const bool refused = access_judge(&j, &request).status != BATON_OK;
        assert_int_equal(refused, has_offender(&k, renew.lease));
        refused_n += refused;
    }
    assert_in_range(refused_n, STEPS / 10, STEPS - STEPS / 10);
    kit_rows_fini(&rows);
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replicas_agree_and_an_admin_remains),
        cmocka_unit_test(test_the_limit_leaves_a_way_back),
        cmocka_unit_test(test_a_lease_is_judged_by_all_its_sessions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
