/* cli_revoke.c - baton revoke. */
#include <poll.h>
#include <time.h>

#include "cli/state/cli_keys.h"
#include "client/calls/calls.h"
#include "client/system.h"
#include "domain/revocation.h"

static int take_arguments(struct cli *c, struct cli_scope *out_scope,
                          Pb__RevokeTokens *out_op)
{
    bool lift = false;
    const char *device = NULL;
    const char *keep = NULL;
    const struct option_row options[] = {{"--device", CLI_NAME, &device},
                                         {"--ttl", OPTION_TEXT, &keep},
                                         {"--lift", OPTION_FLAG, &lift},
                                         {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX] = {NULL};
    int n = 0;
    const int rc = cli_parse(c, options, 1, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (lift && keep != NULL) {
        return cli_usage(c,
                         "--lift ends a revocation now, so it takes no --ttl");
    }
    out_op->lift = lift;
    out_op->keep_ms = lift ? REVOKE_KEEP_LIFT_MS : 0;
    if (keep != NULL && (!cli_long_duration(keep, &out_op->keep_ms) ||
                         out_op->keep_ms < REVOKE_KEEP_MIN_MS)) {
        return cli_usage(c,
                         "--ttl must be a duration from 1s to 3650d, such as "
                         "10m, 12h or 90d, not \"%s\"",
                         keep);
    }
    return cli_parse_scope(c, args[0], device, 2, out_scope);
}

static void settle(uint64_t before_ms)
{
    const uint64_t until_ms = client_now_ms() + revoke_settle_ms(before_ms);
    for (uint64_t now_ms = client_now_ms(); now_ms <= until_ms;
         now_ms = client_now_ms()) {
        (void)poll(NULL, 0, (int)(until_ms - now_ms) + 1);
    }
}

static void print(const struct cli *c, const struct cli_scope *scope,
                  const struct baton_reply *r)
{
    if (c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, "scope", cli_scope_text(scope));
        json_put_id(w, "revision", r->revision);
        json_put_number(w, "before_ms", r->id);
        json_put_number(w, "until_ms", (uint64_t)r->detail);
        cli_json_end();
        return;
    }
    char until[32] = "";
    struct tm parts;
    const time_t seconds = (time_t)(r->detail / 1000);
    if (gmtime_r(&seconds, &parts) != NULL) {
        (void)strftime(until, sizeof until, "%Y-%m-%d %H:%M:%S", &parts);
    }
    (void)printf("the tokens of %s are revoked until %s UTC, revision %llu\n",
                 cli_scope_text(scope), until, (unsigned long long)r->revision);
    (void)printf("new tokens without iat are refused until then, too, because "
                 "they look like old ones:\n"
                 "add that claim, or end the revocation with --lift\n");
}

static void print_lifted(const struct cli *c, const struct cli_scope *scope,
                         const struct baton_reply *r)
{
    if (c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, "scope", cli_scope_text(scope));
        json_put_id(w, "revision", r->revision);
        json_put_flag(w, "lifted", r->id != 0);
        cli_json_end();
    } else if (r->id != 0) {
        (void)printf("the revocation of %s is lifted, revision %llu: its old "
                     "tokens work again, too\n",
                     cli_scope_text(scope), (unsigned long long)r->revision);
    } else {
        (void)printf("%s has no revocation; those of a user and of each "
                     "--device are separate\n",
                     cli_scope_text(scope));
    }
}

int cli_revoke(struct cli *c)
{
    struct cli_scope scope;
    Pb__RevokeTokens op = PB__REVOKE_TOKENS__INIT;
    int rc = take_arguments(c, &scope, &op);
    rc = rc == CLI_DONE ? cli_connect_acting(c) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    Pb__Path whose = PB__PATH__INIT;
    whose.namespace_ = scope.namespace_name;
    whose.group = scope.group;
    whose.device = scope.device;
    op.whose = &whose;
    struct baton_reply r = {0};
    if (ops_command(c->b, NULL, &op.base, &r) == BATON_OK) {
        settle(r.id);
        (op.lift ? print_lifted : print)(c, &scope, &r);
    } else if (op.lift && r.reason == REASON_REVOKE_KEEP) {
        rc = cli_fail(c, BATON_UNSUPPORTED,
                      "The nodes are too old to lift a revocation: finish "
                      "upgrading the cluster.");
    } else {
        rc = cli_fail_shared(c, &r);
    }
    baton_reply_free(&r);
    return rc;
}
