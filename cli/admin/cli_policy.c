/* `baton policy`: reads, sets and lists the policies of namespaces. */
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "domain/policy.h"
#include "host/settings/file.h"

#define DIFFERENCES_SHOWN 400
#define POLICY_BYTES_MAX  ((size_t)1 << 20)

/* --- one policy ----------------------------------------------------------- */

static void policy_weights(struct json_writer *w, const Pb__Policy *p)
{
    json_key(w, "weights");
    json_object_begin(w);
    for (size_t i = 0; i < p->n_weights; i++) {
        json_key(w, cli_enum(&pb__capability_key__descriptor,
                             (int)p->weights[i]->key));
        json_i64(w, p->weights[i]->weight);
    }
    json_object_end(w);
    json_key(w, "feature_weights");
    json_object_begin(w);
    for (size_t i = 0; i < p->n_feature_weights; i++) {
        json_key(w, p->feature_weights[i]->name);
        json_i64(w, p->feature_weights[i]->weight);
    }
    json_object_end(w);
}

static uint64_t policy_value(const Pb__Policy *p,
                             const ProtobufCFieldDescriptor *d)
{
    const uint8_t *at = (const uint8_t *)p + d->offset;
    uint64_t wide = 0;
    uint32_t narrow = 0;
    if (d->type == PROTOBUF_C_TYPE_UINT32) {
        memcpy(&narrow, at, sizeof narrow);
        return narrow;
    }
    memcpy(&wide, at, sizeof wide);
    return wide;
}

void cli_json_policy(struct json_writer *w, const Pb__Policy *p)
{
    policy_weights(w, p);
    for (unsigned i = 0; i < pb__policy__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *d = &pb__policy__descriptor.fields[i];
        if (d->type != PROTOBUF_C_TYPE_MESSAGE) {
            json_put_number(w, d->name, policy_value(p, d));
        }
    }
}

/* Prints the policy in the format of `policy set`: several lines for people,
 * one for scripts. */
static void policy_print(const struct cli *c, const Pb__Policy *p)
{
    if (c->json) {
        cli_json_policy(cli_json_begin(), p);
        cli_json_end();
        return;
    }
    (void)printf("{\n  \"weights\": {");
    for (size_t i = 0; i < p->n_weights; i++) {
        (void)printf(
            "%s\n    \"%s\": %d", i == 0 ? "" : ",",
            cli_enum(&pb__capability_key__descriptor, (int)p->weights[i]->key),
            p->weights[i]->weight);
    }
    (void)printf("%s}", p->n_weights == 0 ? "" : "\n  ");
    (void)printf(",\n  \"feature_weights\": {");
    for (size_t i = 0; i < p->n_feature_weights; i++) {
        (void)printf("%s\"%s\": %d", i == 0 ? "" : ", ",
                     p->feature_weights[i]->name,
                     p->feature_weights[i]->weight);
    }
    (void)printf("}");
    for (unsigned i = 0; i < pb__policy__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *d = &pb__policy__descriptor.fields[i];
        if (d->type != PROTOBUF_C_TYPE_MESSAGE) {
            (void)printf(",\n  \"%s\": %llu", d->name,
                         (unsigned long long)policy_value(p, d));
        }
    }
    (void)printf("\n}\n");
}

static int policy_get(struct cli *c, const char *namespace_name)
{
    Pb__GetPolicy op = PB__GET_POLICY__INIT;
    op.namespace_ = (char *)namespace_name;
    void *memory = NULL;
    int rc = CLI_DONE;
    const Pb__ClientMessage *m =
        cli_ask(c, &op.base, PB__CLIENT_MESSAGE__RESULT_POLICY, &memory, &rc);
    if (m != NULL && m->policy->policy != NULL) {
        policy_print(c, m->policy->policy);
    }
    free(memory);
    return rc;
}

static int policy_set(struct cli *c, const char *namespace_name,
                      const char *path)
{
    static const struct file_limit limit = {"a policy", POLICY_BYTES_MAX};
    char error[1024];
    struct file_text file;
    if (!file_read(strcmp(path, "-") == 0 ? NULL : path, limit, &file,
                   (struct file_error){error, sizeof error})) {
        return cli_usage(c, "%s", error);
    }
    struct baton_reply r = {0};
    enum baton_status status =
        baton_policy_set(c->b, NULL, namespace_name, file.text, &r);
    file_free(&file);
    if (status == BATON_INVALID && !c->json) {
        (void)fprintf(stderr, "baton: %s is refused, nothing was changed:\n",
                      path);
    }
    int rc = status == BATON_OK ? CLI_DONE : cli_fail(c, status, r.message);
    baton_reply_free(&r);
    return rc == CLI_DONE ? policy_get(c, namespace_name) : rc;
}

/* --- all policies --------------------------------------------------------- */

static void print_differences(FILE *to, const Pb__Policy *p,
                              const Pb__Policy *defaults)
{
    for (size_t i = 0; i < p->n_weights; i++) {
        const Pb__Weight *w = p->weights[i];
        if (i >= defaults->n_weights ||
            w->weight != defaults->weights[i]->weight) {
            (void)fprintf(
                to, " weights.%s=%d",
                cli_enum(&pb__capability_key__descriptor, (int)w->key),
                w->weight);
        }
    }
    for (size_t i = 0; i < p->n_feature_weights; i++) {
        (void)fprintf(to, " feature_weights.%s=%d", p->feature_weights[i]->name,
                      p->feature_weights[i]->weight);
    }
    for (unsigned i = 0; i < pb__policy__descriptor.n_fields; i++) {
        const ProtobufCFieldDescriptor *d = &pb__policy__descriptor.fields[i];
        if (d->type != PROTOBUF_C_TYPE_MESSAGE &&
            policy_value(p, d) != policy_value(defaults, d)) {
            (void)fprintf(to, " %s=%llu", d->name,
                          (unsigned long long)policy_value(p, d));
        }
    }
}

static void list_row(struct cli_table *t, const Pb__PolicyInfo *info,
                     const Pb__Policy *defaults)
{
    char *text = NULL;
    size_t n = 0;
    FILE *memory = open_memstream(&text, &n);
    ASSERT(memory != NULL);
    print_differences(memory, info->policy, defaults);
    (void)fclose(memory);
    cli_table_add(t, "%s", info->namespace_);
    cli_table_add(t, "%llu", (unsigned long long)info->revision);
    cli_table_add(t, "%llu", (unsigned long long)info->sessions);
    cli_table_add(t, "%llu", (unsigned long long)info->groups);
    cli_table_add(t, "%.*s%s", DIFFERENCES_SHOWN, n == 0 ? "-" : text + 1,
                  n > DIFFERENCES_SHOWN + 1 ? "..." : "");
    free(text);
}

static void list_json(const Pb__PolicyInfo *info,
                      const Pb__PoliciesResult *page, bool stale)
{
    struct json_writer *w = cli_json_begin();
    json_put_text(w, "namespace", info->namespace_);
    json_put_id(w, "revision", info->revision);
    json_put_number(w, "sessions", info->sessions);
    json_put_number(w, "groups", info->groups);
    json_key(w, "policy");
    json_object_begin(w);
    cli_json_policy(w, info->policy);
    json_object_end(w);
    if (stale) {
        cli_json_one_view(w, cli_age(page->age_ms, page->age_unknown));
    }
    cli_json_end();
}

/* Returns the number of policies that it listed. */
static size_t list_page(const struct cli *c, struct cli_table *t,
                        const Pb__PoliciesResult *page, bool stale)
{
    size_t n = 0;
    for (size_t i = 0; i < page->n_policies; i++) {
        const Pb__PolicyInfo *info = page->policies[i];
        if (info->policy == NULL || page->defaults == NULL) {
            continue;
        }
        if (c->json) {
            list_json(info, page, stale);
        } else {
            list_row(t, info, page->defaults);
        }
        n++;
    }
    return n;
}

static int policy_list(struct cli *c, bool stale)
{
    static const char *const heads[] = {"NAMESPACE", "SET AT", "SESSIONS",
                                        "GROUPS", "DIFFERS FROM THE DEFAULTS"};
    int rc = cli_connect(c, NULL);
    if (rc != CLI_DONE) {
        return rc;
    }
    struct cli_table *t = cli_table_make(heads, (int)countof(heads));
    Pb__GetPolicies op = PB__GET_POLICIES__INIT;
    op.consistency = cli_consistency(stale);
    size_t n = 0;
    do {
        void *memory = NULL;
        const Pb__ClientMessage *m = cli_ask(
            c, &op.base, PB__CLIENT_MESSAGE__RESULT_POLICIES, &memory, &rc);
        n += m == NULL ? 0 : list_page(c, t, m->policies, stale);
        op.cursor = m == NULL ? 0 : m->policies->next;
        free(memory);
    } while (op.cursor != 0);
    if (rc == CLI_DONE && !c->json && n > 0) {
        cli_table_print(t, stdout);
    } else if (rc == CLI_DONE && !c->json) {
        (void)printf("no namespace has a policy of its own\n");
    }
    cli_table_free(t);
    return rc;
}

/* Prints the table of docs/reference/policy.md. */
static int policy_fields(void)
{
    (void)printf("| Field | Default | Range | Description |\n"
                 "| --- | --- | --- | --- |\n");
    for (unsigned i = 0; i < pb__policy__descriptor.n_fields; i++) {
        const struct policy_field *f =
            policy_field(pb__policy__descriptor.fields[i].id);
        if (f->unit == NULL) {
            (void)printf("| `%s` |  |  | %s |\n", f->name, f->meaning);
            continue;
        }
        (void)printf("| `%s` | %llu | %llu to %llu %s%s | %s |\n", f->name,
                     (unsigned long long)f->usual, (unsigned long long)f->min,
                     (unsigned long long)f->max, f->unit,
                     f->zero_is_off ? ", or 0 for off" : "", f->meaning);
    }
    return CLI_DONE;
}

int cli_policy(struct cli *c)
{
    bool stale = false;
    const struct option_row options[] = {{"--stale", OPTION_FLAG, &stale},
                                         {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    int n = 0;
    int rc = cli_parse(c, options, CLI_POSITIONAL_MAX, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (n > 0 && strcmp(args[0], "list") == 0) {
        return n > 1 ? cli_surplus(c, args[1]) : policy_list(c, stale);
    }
    if (stale) {
        return cli_usage(c, "--stale is only for list");
    }
    if (n > 0 && strcmp(args[0], "fields") == 0) {
        return n > 1 ? cli_surplus(c, args[1]) : policy_fields();
    }
    bool get = n == 2 && strcmp(args[0], "get") == 0;
    bool set = n == 3 && strcmp(args[0], "set") == 0;
    if (!get && !set) {
        return cli_usage(c, "expected `get NAMESPACE` or `set NAMESPACE FILE`, "
                            "or `list` or `fields`");
    }
    struct cli_scope scope;
    rc = cli_parse_scope(c, args[1], NULL, 1, &scope);
    if (rc == CLI_DONE && scope.group[0] != '\0') {
        return cli_usage(c, "expected a NAMESPACE without a group, not \"%s\"",
                         args[1]);
    }
    if (rc == CLI_DONE) {
        rc = get ? cli_connect(c, NULL) : cli_connect_acting(c);
    }
    if (rc != CLI_DONE) {
        return rc;
    }
    return get ? policy_get(c, scope.namespace_name)
               : policy_set(c, scope.namespace_name, args[2]);
}
