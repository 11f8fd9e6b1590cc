/* cli_forget.c - baton forget, of a group or a namespace. */
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/state/cli_keys.h"
#include "client/calls/calls.h"
#include "client/names/names.h"
#include "client/system.h"

#define FORGET_LOOK_MS 20
#define PROGRESS_MS    1000

static void tell_done(struct cli *c, const struct cli_scope *scope,
                      uint64_t revision)
{
    const bool whole = scope->group[0] == '\0';
    char form[NAME_BYTES_MAX + 1];
    names_form(scope->namespace_name, form);
    const char *name = whole ? form : cli_scope_text(scope);
    if (c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, whole ? "namespace" : "group", name);
        json_put_id(w, "revision", revision);
        cli_json_end();
    } else {
        (void)printf("%s is forgotten, revision %llu\n", name,
                     (unsigned long long)revision);
    }
}

/* --- a group -------------------------------------------------------------- */

/* The cluster closes a large group's sessions in parts. */
static int await_forgotten(struct cli *c, struct baton_scope group)
{
    const struct baton_read read = {.scope = group, .limit_bytes = 1};
    const uint64_t until_ms = client_now_ms() + c->timeout_ms;
    do {
        struct baton_reply r = {0};
        const bool done = baton_changes(c->b, NULL, &read, &r) == BATON_OK &&
                          !baton_shared_of(&r)->forgetting;
        baton_reply_free(&r);
        if (done) {
            return CLI_DONE;
        }
        (void)poll(NULL, 0, FORGET_LOOK_MS);
    } while (client_now_ms() < until_ms);
    return cli_fail(c, BATON_UNKNOWN,
                    "the cluster has begun, and will finish by itself: baton "
                    "events then shows group_forgotten");
}

static int forget_group(struct cli *c, const struct cli_scope *scope)
{
    const struct baton_scope group = cli_scope_view(scope);
    struct baton_reply r = {0};
    int rc = CLI_DONE;
    if (baton_forget(c->b, NULL, &group, &r) != BATON_OK) {
        rc = cli_fail_shared(c, &r);
    } else if (r.detail != 0) {
        rc = await_forgotten(c, group);
    }
    if (rc == CLI_DONE) {
        tell_done(c, scope, r.revision);
    }
    baton_reply_free(&r);
    return rc;
}

/* --- a namespace ---------------------------------------------------------- */

static int confirm(const struct cli *c, const char *name)
{
    char line[8];
    if (!isatty(STDIN_FILENO)) {
        return cli_usage(c,
                         "nothing was changed: give NAMESPACE/GROUP, or --yes "
                         "to erase all groups of \"%s\"",
                         name);
    }
    (void)fprintf(stderr,
                  "This erases all groups of the namespace \"%s\", its "
                  "policy, and if you are an admin its quotas. You can't undo "
                  "it.\nType yes to do this: ",
                  name);
    if (fgets(line, sizeof line, stdin) == NULL || strcmp(line, "yes\n") != 0) {
        cli_say(c, "nothing was changed");
        return CLI_USAGE;
    }
    return CLI_DONE;
}

static void tell_progress(const struct cli *c, const Pb__PolicyRow *row)
{
    char text[128];
    (void)snprintf(text, sizeof text,
                   "erasing: %llu groups with sessions and %llu with data "
                   "are left",
                   (unsigned long long)row->groups_left,
                   (unsigned long long)row->shelves_left);
    cli_say(c, text);
}

/* The timeout counts for each look, since the whole may take minutes. */
static int await_namespace(struct cli *c, const char *name, uint64_t began)
{
    Pb__GetPolicy op = PB__GET_POLICY__INIT;
    uint64_t tell_ms = 0;
    bool runs = true;
    int rc = CLI_DONE;
    op.namespace_ = (char *)name;
    while (runs) {
        void *memory = NULL;
        (void)poll(NULL, 0, FORGET_LOOK_MS);
        const Pb__ClientMessage *m = cli_ask(
            c, &op.base, PB__CLIENT_MESSAGE__RESULT_POLICY, &memory, &rc);
        runs = m != NULL && m->policy->forgetting == began;
        if (runs && client_now_ms() >= tell_ms) {
            tell_progress(c, m->policy);
            tell_ms = client_now_ms() + PROGRESS_MS;
        }
        free(memory);
    }
    if (rc != CLI_DONE) {
        cli_say(c, "the cluster has begun, and will finish by itself: baton "
                   "events then shows namespace_forgotten");
    }
    return rc;
}

static int forget_namespace(struct cli *c, const struct cli_scope *scope)
{
    Pb__ForgetNamespace op = PB__FORGET_NAMESPACE__INIT;
    struct baton_reply r = {0};
    op.namespace_ = (char *)scope->namespace_name;
    const int rc = ops_command(c->b, NULL, &op.base, &r) == BATON_OK
                       ? await_namespace(c, scope->namespace_name, r.id)
                       : cli_fail_shared(c, &r);
    if (rc == CLI_DONE) {
        tell_done(c, scope, r.revision);
    }
    baton_reply_free(&r);
    return rc;
}

int cli_forget(struct cli *c)
{
    const char *args[CLI_POSITIONAL_MAX] = {NULL};
    struct cli_scope scope;
    bool yes = false;
    const struct option_row options[] = {{"--yes", OPTION_FLAG, &yes}, {0}};
    int n = 0;
    int rc = cli_parse(c, options, 1, args, &n);
    rc = rc == CLI_DONE ? cli_parse_group(c, args[0], 1, &scope) : rc;
    const bool whole = rc == CLI_DONE && scope.group[0] == '\0';
    rc = whole && !yes ? confirm(c, scope.namespace_name) : rc;
    rc = rc == CLI_DONE ? cli_connect_acting(c) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    return whole ? forget_namespace(c, &scope) : forget_group(c, &scope);
}
