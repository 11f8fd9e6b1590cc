/* cli_state.c - baton state with its actions that write. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli_roles.h"
#include "cli/state/cli_keys.h"
#include "client/calls/calls.h"
#include "client/names/names.h"
#include "util/text/digits.h"

#define LABEL        "baton command line"
#define ANY_REVISION UINT64_MAX

static int connect_writing(struct cli *c)
{
    const struct baton_options options = {.label = LABEL};
    return cli_connect(c, &options);
}

/* --- arguments ------------------------------------------------------------ */

static int take_ttl(const struct cli *c, const char *text, uint64_t *out_ms)
{
    return cli_long_duration(text, out_ms)
               ? CLI_DONE
               : cli_usage(c,
                           "--ttl must be a duration from 1ms to 3650d, such "
                           "as 10s, 12h or 30d, not \"%s\"",
                           text);
}

/* Reads --fence or --role into args->fence. The group's own scope is left out,
 * because only then does the epoch count for the leader's keys. */
static int take_fence(struct cli *c, const char *text, uint64_t epoch,
                      struct cli_key_arguments *args)
{
    struct cli_scope fence;
    struct cli parsing = *c;
    parsing.room = NULL;
    args->fence = (struct cli_scope){.group = ""};
    if (c->role.name != NULL) {
        args->fence = args->scope;
        cli_roles_resolve(c, &args->fence);
        return text == NULL && epoch != 0
                   ? CLI_DONE
                   : cli_usage(c, "--role needs --epoch, and takes no --fence");
    }
    if (text == NULL) {
        cli_roles_resolve(c, &args->scope);
        return CLI_DONE;
    }
    const int rc = cli_parse_scope(&parsing, text, NULL, 2, &fence);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (epoch == 0 ||
        !names_same(fence.namespace_name, args->scope.namespace_name)) {
        return cli_usage(
            c, "--fence needs --epoch, and a scope in the key's namespace");
    }
    if (fence.device[0] != '\0' ||
        !names_same(fence.group, args->scope.group)) {
        args->fence = fence;
    }
    return CLI_DONE;
}

/* Reads the arguments of an action that writes. `last` names its argument after
 * KEY; without one, it deletes. *out refers to *args. */
static int take_write(struct cli *c, const char *last,
                      struct cli_key_arguments *args, struct baton_write *out)
{
    const char *ttl = NULL;
    const char *fence = NULL;
    *out = (struct baton_write){.writer = "baton", .expected = ANY_REVISION};
    const struct option_row options[] = {
        {"--if-revision", CLI_U64, &out->expected},
        {"--epoch", CLI_ID, &out->epoch},
        {"--fence", CLI_SCOPE, &fence},
        {"--role", OPTION_TEXT, &c->role.name},
        {"--writer", OPTION_TEXT, &out->writer},
        {last != NULL ? "--ttl" : NULL, OPTION_TEXT, &ttl},
        {"--leader-only", OPTION_FLAG, &out->leader_only},
        {NULL, OPTION_FLAG, NULL}};
    int rc = cli_take_key(c, options, (struct cli_key_form){true, last}, args);
    rc = rc == CLI_DONE ? take_fence(c, fence, out->epoch, args) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    if (out->leader_only && out->epoch == 0) {
        return cli_usage(c, "--leader-only needs --epoch, the group's current "
                            "one");
    }
    out->scope = cli_scope_view(&args->scope);
    out->key = args->key;
    out->conditional = out->expected != ANY_REVISION;
    out->base = out->conditional ? out->expected : 0;
    return ttl != NULL ? take_ttl(c, ttl, &out->ttl_ms) : CLI_DONE;
}

/* --- set, delete, restore ------------------------------------------------- */

/* Sets or deletes, and prints the result. */
static int write_key(struct cli *c, const struct cli_key_arguments *args,
                     const struct baton_write *w, bool deletes)
{
    struct baton_reply r = {0};
    const struct baton_scope fence = cli_scope_view(&args->fence);
    Pb__WriteOrder order = ops_write_order(c->b, w->writer, w->key);
    const struct ops_ordered how = {
        .order = &order, .fence = args->fence.group[0] != '\0' ? &fence : NULL};
    const enum baton_status status =
        (deletes ? ops_delete : ops_set)(c->b, how, w, &r);
    int rc = CLI_DONE;
    if (status == BATON_STALE_EPOCH) {
        rc = cli_fail(c, status, cli_roles_refusal(c, r.reason, r.message));
    } else if (status != BATON_OK) {
        rc = cli_fail_shared(c, &r);
    }
    if (rc == CLI_DONE && c->json) {
        struct json_writer *json = cli_json_begin();
        json_put_text(json, "group", cli_scope_text(&args->scope));
        json_put_text(json, "key", w->key);
        json_put_id(json, "revision", r.id);
        json_put_flag(json, "deleted", deletes);
        cli_json_end();
    } else if (rc == CLI_DONE && r.id == 0) {
        (void)printf("%s was absent\n", w->key);
    } else if (rc == CLI_DONE) {
        (void)printf("%s is %s, revision %llu\n", w->key,
                     deletes ? "deleted" : "set", (unsigned long long)r.id);
    }
    baton_reply_free(&r);
    return rc;
}

static int state_set(struct cli *c)
{
    /* With one byte more, so that the library refuses a longer value. */
    static uint8_t input[BATON_VALUE_BYTES_MAX + 1];
    struct cli_key_arguments args;
    struct baton_write w;
    int rc = take_write(c, "VALUE", &args, &w);
    if (rc != CLI_DONE) {
        return rc;
    }
    w.value = args.last;
    w.value_n = strlen(args.last);
    if (strcmp(args.last, "-") == 0) {
        w.value = input;
        w.value_n = fread(input, 1, sizeof input, stdin);
        if (ferror(stdin)) {
            return cli_usage(c, "standard input can't be read: %s",
                             strerror(errno));
        }
    }
    rc = connect_writing(c);
    return rc == CLI_DONE ? write_key(c, &args, &w, false) : rc;
}

static int state_delete(struct cli *c)
{
    struct cli_key_arguments args;
    struct baton_write w;
    int rc = take_write(c, NULL, &args, &w);
    rc = rc == CLI_DONE ? connect_writing(c) : rc;
    return rc == CLI_DONE ? write_key(c, &args, &w, true) : rc;
}

static int restore(struct cli *c, const struct cli_key_arguments *args,
                   struct baton_write w, const struct cli_keys *versions,
                   uint64_t revision)
{
    char text[BATON_MESSAGE_BYTES];
    for (size_t i = 0; i < versions->n; i++) {
        const struct baton_version *v = &versions->all[i];
        if (v->revision == revision) {
            w.value = v->value;
            w.value_n = v->value_n;
            w.base = versions->all[versions->n - 1].revision;
            return write_key(c, args, &w, v->deleted);
        }
    }
    (void)snprintf(text, sizeof text,
                   "\"%s\" has no kept version of revision %llu: baton state "
                   "history lists them",
                   w.key, (unsigned long long)revision);
    return cli_fail(c, BATON_NOT_FOUND, text);
}

static int state_restore(struct cli *c)
{
    struct cli_key_arguments args;
    struct baton_write w;
    struct cli_keys versions = {NULL, 0};
    uint64_t revision = 0;
    int rc = take_write(c, "REVISION", &args, &w);
    if (rc == CLI_DONE && !decimal_read(args.last, UINT64_MAX, &revision)) {
        return cli_usage(c, "REVISION must be a whole number, not \"%s\"",
                         args.last);
    }
    rc = rc == CLI_DONE ? connect_writing(c) : rc;
    if (rc == CLI_DONE) {
        const struct baton_read read = {.scope = w.scope, .key = w.key};
        rc = cli_read_versions(c, read, &versions);
    }
    if (rc == CLI_DONE) {
        rc = restore(c, &args, w, &versions, revision);
    }
    cli_keys_free(&versions);
    return rc;
}

int cli_state(struct cli *c)
{
    static const struct {
        const char *name;
        int (*run)(struct cli *c);
    } actions[] = {{"get", cli_state_get},         {"set", state_set},
                   {"delete", state_delete},       {"watch", cli_state_watch},
                   {"history", cli_state_history}, {"restore", state_restore}};
    for (size_t i = 0; c->argc > 0 && i < countof(actions); i++) {
        if (strcmp(c->argv[0], actions[i].name) == 0) {
            c->action = actions[i].name;
            c->argc--;
            c->argv++;
            return actions[i].run(c);
        }
    }
    return cli_usage(c, "expected get, set, delete, watch, history or restore "
                        "after state");
}
