/* slots - lists the holders of a pool's slots. Their scopes have hashes as
 * names, so an operator can't find them otherwise. */
#include "cli/cli.h"
#include "client/events.h"
#include "client/names/slot_names.h"

int cli_check_pool(const struct cli *c, const struct baton_pool *pool,
                   uint64_t slots)
{
    const char *fault = slot_names_fault(pool);
    if (slots == 0) {
        return cli_usage(c, "--slots N is missing");
    }
    if (slots > BATON_SLOTS_MAX) {
        return cli_usage(c, "--slots must be from 1 to %d, not %llu",
                         BATON_SLOTS_MAX, (unsigned long long)slots);
    }
    return fault == NULL ? CLI_DONE : cli_usage(c, "%s", fault);
}

/* `t` NULL: prints JSON. An empty slot has a reply without a session. */
static void print_slot(struct cli_table *t, uint32_t slot, const char *scope,
                       const struct baton_reply *r)
{
    const char *worker = r->session != 0 ? r->tab : "";
    if (t == NULL) {
        struct json_writer *w = cli_json_begin();
        json_put_number(w, "slot", slot);
        json_put_text(w, "scope", scope);
        json_put_text(w, "worker", worker);
        json_put_id(w, "session", r->session);
        json_put_id(w, "epoch", r->epoch);
        json_put_number(w, "since_ms", r->since_ms);
        cli_json_end();
        return;
    }
    cli_table_add(t, "%u", slot);
    cli_table_add(t, "%s", r->session != 0 ? worker : "-");
    cli_table_add(t, "%llu", (unsigned long long)r->epoch);
    cli_table_add(t, "%s", r->session != 0 ? cli_span(r->since_ms) : "-");
    cli_table_add(t, "%s", scope);
}

static int list_slot(struct cli *c, const struct baton_pool *pool,
                     uint32_t slot, struct cli_table *t)
{
    char group[BATON_SLOT_GROUP_BYTES];
    char scope[SCOPE_BYTES];
    struct baton_query q = {0};
    struct baton_reply r = {0};
    enum baton_status status = baton_slot_scope(pool, slot, group, &q.scope);
    ASSERT(status == BATON_OK);
    (void)snprintf(scope, sizeof scope, "%s/%s/%s", q.scope.namespace_name,
                   q.scope.group, q.scope.device);
    status = baton_leader(c->b, NULL, &q, &r);
    int rc = CLI_DONE;
    if (status == BATON_NOT_FOUND) {
        print_slot(t, slot, scope, &(struct baton_reply){0});
    } else if (status == BATON_OK) {
        print_slot(t, slot, scope, &r);
    } else {
        rc = cli_fail(c, status, r.message);
    }
    baton_reply_free(&r);
    return rc;
}

int cli_slots(struct cli *c)
{
    static const char *const heads[] = {"SLOT", "WORKER", "EPOCH", "HELD",
                                        "SCOPE"};
    struct cli_target target;
    struct baton_pool pool = {target.scope.namespace_name, target.scope.group,
                              NULL};
    uint64_t slots = 0;
    const struct option_row options[] = {{"--slots", CLI_ID, &slots},
                                         {"--pool", OPTION_TEXT, &pool.name},
                                         {NULL, OPTION_FLAG, NULL}};
    int rc = cli_take_scope(c, options, false, &target);
    if (rc == CLI_DONE && target.scope.device[0] != '\0') {
        return cli_usage(c, "slots takes NAMESPACE/GROUP and --slots N, "
                            "without a device");
    }
    if (rc == CLI_DONE) {
        rc = cli_check_pool(c, &pool, slots);
    }
    if (rc == CLI_DONE) {
        rc = cli_connect(c, NULL);
    }
    if (rc != CLI_DONE) {
        return rc;
    }
    struct cli_table *t = cli_table_make(heads, (int)countof(heads));
    for (uint32_t slot = 0; slot < slots && rc == CLI_DONE; slot++) {
        rc = list_slot(c, &pool, slot, c->json ? NULL : t);
    }
    if (rc == CLI_DONE && !c->json) {
        cli_table_print(t, stdout);
    }
    cli_table_free(t);
    return rc;
}
