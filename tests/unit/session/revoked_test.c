/* revoked_test.c - revocations in the registry, and a relay's copy of them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "domain/revocation.h"
#include "relay/token/token_revoked.h"
#include "session/access/revoked.h"
#include "tests/unit/assert_stub.h"
#include "tests/unit/session/registry_kit.h"

#define WALL_MS   1800000000500ull
#define BEFORE_MS (WALL_MS + REVOKE_AHEAD_MS)
#define MINUTE_MS 60000ull

static const struct reply *revoke_of(struct kit *k, uint64_t lease,
                                     const char *whose, uint64_t keep_ms)
{
    struct kit_path path;
    Pb__RevokeTokens op = PB__REVOKE_TOKENS__INIT;
    Pb__Command c = PB__COMMAND__INIT;
    kit_path(&path, whose);
    op.whose = &path.path;
    op.keep_ms = keep_ms;
    op.lift = keep_ms == REVOKE_KEEP_LIFT_MS;
    c.version = COMMAND_VERSION;
    c.op_case = PB__COMMAND__OP_REVOKE;
    c.revoke = &op;
    revoked_seal(&c, WALL_MS);
    return kit_client(k, lease, &c);
}

static const struct reply *revoke_nth(struct kit *k, uint64_t lease, uint32_t n,
                                      uint64_t keep_ms)
{
    char whose[32];
    (void)snprintf(whose, sizeof whose, "acme-%u/user", n);
    return revoke_of(k, lease, whose, keep_ms);
}

/* The page lasts until the next call. */
static Pb__RevocationsResult page_after(const struct kit *k, uint64_t since)
{
    static uint8_t memory[1u << 20];
    struct arena arena;
    Pb__RevocationsResult page;
    arena_init(&arena, memory, sizeof memory);
    (void)revoked_read(k->r, since, &arena, &page);
    return page;
}

static uint64_t hash_now(const struct kit *k)
{
    static uint8_t memory[ROW_BYTES_MAX];
    struct arena arena;
    struct row_change change;
    arena_init(&arena, memory, sizeof memory);
    while (registry_rows_next(k->r, &arena, &change)) {
        arena_reset(&arena);
    }
    return registry_hash(k->r);
}

static void test_a_repeat_never_shortens(void **state)
{
    struct kit k;
    (void)state;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "");
    (void)revoke_of(&k, lease, "acme/alice", 2 * MINUTE_MS);
    const uint64_t cursor =
        revoke_of(&k, lease, "acme/bob", MINUTE_MS)->revision;
    const struct reply *again = revoke_of(&k, lease, "acme/alice", MINUTE_MS);
    assert_int_equal(again->detail, BEFORE_MS + 2 * MINUTE_MS);
    assert_int_equal(page_after(&k, 0).n_revocations, 2);
    assert_int_equal(page_after(&k, cursor).n_revocations, 1);
    assert_int_equal(page_after(&k, cursor).revocations[0]->user,
                     token_digest("acme", "alice"));
    k.time_ms += 2 * MINUTE_MS + REVOKE_LEEWAY_MS - 1;
    (void)kit_apply(&k, NULL);
    assert_int_equal(page_after(&k, 0).n_revocations, 1);
    k.time_ms++;
    (void)kit_apply(&k, NULL);
    assert_int_equal(page_after(&k, 0).n_revocations, 0);
    kit_fini(&k);
}

static void test_replicas_agree_at_the_limit(void **state)
{
    const struct registry_limits limits = KIT_LIMITS;
    const uint32_t most = limits.sessions_n / 2;
    struct kit k[2];
    struct kit_rows rows = {0};
    (void)state;
    kit_init(&k[0]);
    const uint64_t lease = kit_lease(&k[0], 1, "");
    for (uint32_t n = 0; n < most; n++) {
        const uint64_t keep_ms = (1 + n % 2) * MINUTE_MS;
        assert_int_equal(revoke_nth(&k[0], lease, n, keep_ms)->status, 0);
    }
    kit_checkpoint(&k[0], &rows);
    kit_restore(&k[0], &rows, &k[1]);
    kit_rows_fini(&rows);
    for (size_t i = 0; i < countof(k); i++) {
        assert_int_equal(revoke_nth(&k[i], lease, most, 0)->reason,
                         REASON_REVOCATIONS);
        assert_int_equal(revoke_nth(&k[i], lease, 0, 0)->status, BATON_OK);
        k[i].time_ms += MINUTE_MS + REVOKE_LEEWAY_MS;
        assert_int_equal(revoke_nth(&k[i], lease, most, 0)->status, BATON_OK);
        /* An entry removes only some of those that are over together. */
        assert_in_range(page_after(&k[i], 0).n_revocations, most / 2 + 3,
                        most - 1);
    }
    assert_int_equal(hash_now(&k[0]), hash_now(&k[1]));
    kit_fini(&k[0]);
    kit_fini(&k[1]);
}

static void test_pages_have_each_one_once(void **state)
{
    struct registry_limits limits = KIT_LIMITS;
    struct kit k;
    (void)state;
    limits.sessions_n = 4 * REVOKED_PAGE;
    limits.session_extras_n = limits.sessions_n;
    kit_init_limits(&k, &limits);
    k.unchecked = true;
    const uint64_t lease = kit_lease(&k, 1, "");
    for (uint32_t n = 0; n <= REVOKED_PAGE; n++) {
        assert_int_equal(revoke_nth(&k, lease, n, 0)->status, BATON_OK);
    }
    Pb__RevocationsResult page = page_after(&k, 0);
    assert_true(page.more);
    assert_int_equal(page.n_revocations, REVOKED_PAGE);
    page = page_after(&k, page.revocations[REVOKED_PAGE - 1]->revision);
    assert_false(page.more);
    assert_int_equal(page.n_revocations, 1);
    assert_int_equal(page.revocations[0]->revision, k.index);
    kit_fini(&k);
}

static void test_a_relay_judges_tokens(void **state)
{
    const uint64_t end_ms = BEFORE_MS + MINUTE_MS;
    static const struct {
        const char *user;
        const char *dev; /* in the token */
        const char *device;
        uint64_t issued_ms;
        uint64_t lasts_s;  /* from WALL_MS on */
        uint64_t later_ms; /* than the revocations' end; 0: at their end */
        enum token_status status;
    } cases[] = {
        {"alice", "", "tv", BEFORE_MS, 99, 0, TOKEN_STATUS_REVOKED},
        {"alice", "tv", "tv", 0, 99, 0, TOKEN_STATUS_REVOKED},
        {"alice", "", "tv", BEFORE_MS + 1, 99, 0, TOKEN_STATUS_GOOD},
        {"alice", "", "tv", 1, 99, 1, TOKEN_STATUS_GOOD},
        {"alice", "", "tv", 1, 59, 1, TOKEN_STATUS_REVOKED}, /* in its leeway */
        {"bob", "phone", "phone", 1, 99, 0, TOKEN_STATUS_REVOKED},
        {"bob", "", "phone", 1, 99, 0, TOKEN_STATUS_REVOKED},
        {"bob", "", "tv", 1, 99, 0, TOKEN_STATUS_SUSPECT},
        {"bob", "", "tv", BEFORE_MS + 1, 99, 0, TOKEN_STATUS_GOOD},
        {"bob", "tv", "tv", 1, 99, 0, TOKEN_STATUS_GOOD},
        {"carol", "", "phone", 0, 99, 0, TOKEN_STATUS_GOOD},
    };
    struct token_revoked set = {0};
    struct kit k;
    (void)state;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "");
    (void)revoke_of(&k, lease, "acme/alice", MINUTE_MS);
    (void)revoke_of(&k, lease, "acme/bob/phone", MINUTE_MS);
    const Pb__RevocationsResult page = page_after(&k, 0);
    for (size_t i = 0; i < page.n_revocations; i++) {
        token_revoked_add(&set, page.revocations[i]);
    }
    for (size_t i = 0; i < countof(cases); i++) {
        const uint32_t leeway_s = 30;
        const uint64_t now_ms = end_ms + cases[i].later_ms;
        struct token_grant grant = {
            .namespace_name = "acme",
            .issued_ms = cases[i].issued_ms,
            .expires_at =
                (int64_t)(WALL_MS / 1000 + cases[i].lasts_s + leeway_s)};
        (void)snprintf(grant.user, sizeof grant.user, "%s", cases[i].user);
        (void)snprintf(grant.device, sizeof grant.device, "%s", cases[i].dev);
        const struct token_stamp stamp =
            token_stamp_of(&grant, cases[i].device, leeway_s);
        token_revoked_expire(&set, now_ms);
        assert_int_equal(token_revoked_judge(&set, &stamp, now_ms).status,
                         cases[i].status);
    }
    token_revoked_expire(&set, end_ms + REVOKE_LEEWAY_MS);
    assert_int_equal(set.by_digests.n, 0);
    token_revoked_fini(&set);
    kit_fini(&k);
}

/* Updates the set, and judges Bob's token without `iat` and `dev`. */
static struct token_judgement
judge_bob(const struct kit *k, struct token_revoked *set, const char *device)
{
    const struct token_grant grant = {
        .namespace_name = "acme", .user = "bob", .expires_at = UINT32_MAX};
    const struct token_stamp stamp = token_stamp_of(&grant, device, 0);
    const Pb__RevocationsResult page = page_after(k, 0);
    for (size_t i = 0; i < page.n_revocations; i++) {
        token_revoked_add(set, page.revocations[i]);
    }
    return token_revoked_judge(set, &stamp, WALL_MS);
}

static void test_a_lift_ends_one_revocation(void **state)
{
    struct token_revoked set = {0};
    struct kit k;
    (void)state;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "");
    (void)revoke_of(&k, lease, "acme/bob/phone", 2 * MINUTE_MS);
    (void)revoke_of(&k, lease, "acme/bob/tv", MINUTE_MS);
    assert_int_equal(revoke_of(&k, lease, "acme/bob", REVOKE_KEEP_LIFT_MS)->id,
                     0);
    assert_int_equal(judge_bob(&k, &set, "phone").status, TOKEN_STATUS_REVOKED);
    (void)revoke_of(&k, lease, "acme/bob/phone", REVOKE_KEEP_LIFT_MS);
    assert_int_equal(judge_bob(&k, &set, "phone").status, TOKEN_STATUS_SUSPECT);
    assert_int_equal(judge_bob(&k, &set, "phone").until_ms,
                     BEFORE_MS + MINUTE_MS);
    (void)revoke_of(&k, lease, "acme/bob/tv", REVOKE_KEEP_LIFT_MS);
    assert_int_equal(judge_bob(&k, &set, "phone").status, TOKEN_STATUS_GOOD);
    assert_int_equal(set.by_digests.n, 0);
    token_revoked_fini(&set);
    kit_fini(&k);
}

static void test_a_relay_misses_the_lift_before_a_revocation(void **state)
{
    struct token_revoked set = {0};
    struct kit_rows rows = {0};
    struct kit k;
    struct kit restarted;
    (void)state;
    kit_init(&k);
    const uint64_t lease = kit_lease(&k, 1, "");
    (void)revoke_of(&k, lease, "acme/bob", 0);
    assert_int_equal(judge_bob(&k, &set, "tv").status, TOKEN_STATUS_REVOKED);
    (void)revoke_of(&k, lease, "acme/bob", REVOKE_KEEP_LIFT_MS);
    (void)revoke_of(&k, lease, "acme/bob", MINUTE_MS);
    kit_checkpoint(&k, &rows);
    kit_restore(&k, &rows, &restarted);
    assert_int_equal(judge_bob(&restarted, &set, "tv").until_ms,
                     BEFORE_MS + MINUTE_MS);
    token_revoked_fini(&set);
    kit_rows_fini(&rows);
    kit_fini(&restarted);
    kit_fini(&k);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_repeat_never_shortens),
        cmocka_unit_test(test_replicas_agree_at_the_limit),
        cmocka_unit_test(test_pages_have_each_one_once),
        cmocka_unit_test(test_a_relay_judges_tokens),
        cmocka_unit_test(test_a_lift_ends_one_revocation),
        cmocka_unit_test(test_a_relay_misses_the_lift_before_a_revocation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
