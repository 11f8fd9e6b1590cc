/* quota, namespaces, usage - set and show the limits of namespaces. */
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "client/calls/calls.h"
#include "domain/quota.h"

#define LARGEST_SHOWN 10u

/* A copy of a NamespaceUsage. */
struct tenant {
    char name[NAME_BYTES_MAX + 1];
    struct quota used;
    struct quota quota;
    struct quota limit;
};

static struct tenant tenant_of(const Pb__NamespaceUsage *m)
{
    struct tenant s = {.name = ""};
    if (m != NULL) {
        (void)snprintf(s.name, sizeof s.name, "%s", m->namespace_);
        s.used = quota_from_message(m->used);
        s.quota = quota_from_message(m->quota);
        s.limit = quota_from_message(m->limit);
    }
    return s;
}

static uint64_t percent_of(const struct tenant *s, enum quota_kind kind)
{
    const uint64_t limit = s->limit.of[kind];
    return limit == 0 ? 0 : s->used.of[kind] * 100 / limit;
}

static uint64_t fullness_of(const struct tenant *s)
{
    uint64_t most = 0;
    for (enum quota_kind kind = 0; kind < QUOTA_KINDS; kind++) {
        most = max_u64(most, percent_of(s, kind));
    }
    return most;
}

static void json_limit(struct json_writer *w, const char *key, uint64_t value)
{
    if (value != 0) {
        json_put_number(w, key, value);
    } else {
        json_key(w, key);
        json_nothing(w);
    }
}

static void json_tenant(struct json_writer *w, const struct tenant *s)
{
    json_put_text(w, "namespace", s->name);
    for (enum quota_kind kind = 0; kind < QUOTA_KINDS; kind++) {
        json_key(w, quota_name(kind));
        json_object_begin(w);
        json_put_number(w, "used", s->used.of[kind]);
        json_limit(w, "quota", s->quota.of[kind]);
        json_limit(w, "limit", s->limit.of[kind]);
        json_object_end(w);
    }
}

static int take_namespace(struct cli *c, const char *arg, struct cli_scope *out)
{
    const int rc = cli_parse_scope(c, arg, NULL, 1, out);
    if (rc == CLI_DONE && out->group[0] != '\0') {
        return cli_usage(c, "expected a NAMESPACE without a group, not \"%s\"",
                         arg);
    }
    return rc;
}

/* --- namespaces ----------------------------------------------------------- */

static int fuller_first(const void *x, const void *y)
{
    const struct tenant *a = x;
    const struct tenant *b = y;
    if (fullness_of(a) != fullness_of(b)) {
        return fullness_of(a) > fullness_of(b) ? -1 : 1;
    }
    return strcmp(a->name, b->name);
}

static void list_table(const struct tenant *all, size_t n)
{
    static const char *const heads[] = {"NAMESPACE",    "FULL",    "SESSIONS",
                                        "SHARED BYTES", "WATCHES", "WRITES/S"};
    if (n == 0) {
        (void)printf("no namespace is in use\n");
        return;
    }
    struct cli_table *t = cli_table_make(heads, (int)countof(heads));
    for (const struct tenant *s = all; s < all + n; s++) {
        cli_table_add(t, "%s", s->name);
        cli_table_add(t, "%llu%%", (unsigned long long)fullness_of(s));
        for (size_t kind = 0; kind < QUOTA_KINDS; kind++) {
            cli_table_add(t, s->limit.of[kind] == 0 ? "%llu" : "%llu/%s%llu",
                          (unsigned long long)s->used.of[kind],
                          s->quota.of[kind] != s->limit.of[kind] ? "~" : "",
                          (unsigned long long)s->limit.of[kind]);
        }
    }
    cli_table_print(t, stdout);
    cli_table_free(t);
}

static void list(const struct cli *c, struct tenant *all, size_t n,
                 struct cli_age age)
{
    if (n > 0) {
        qsort(all, n, sizeof *all, fuller_first);
    }
    if (!c->json) {
        list_table(all, n);
        return;
    }
    for (size_t i = 0; i < n; i++) {
        struct json_writer *w = cli_json_begin();
        json_tenant(w, &all[i]);
        if (age.kind != CLI_AGE_UNTOLD) {
            cli_json_one_view(w, age);
        }
        cli_json_end();
    }
}

int cli_namespaces(struct cli *c)
{
    bool stale = false;
    const struct option_row options[] = {{"--stale", OPTION_FLAG, &stale},
                                         {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    int args_n = 0;
    int rc = cli_parse(c, options, 0, args, &args_n);
    rc = rc == CLI_DONE ? cli_connect(c, NULL) : rc;
    Pb__GetNamespaces op = PB__GET_NAMESPACES__INIT;
    op.consistency = cli_consistency(stale);
    struct cli_age age = {.kind = CLI_AGE_UNTOLD};
    struct tenant *all = NULL;
    size_t n = 0;
    for (bool more = rc == CLI_DONE; more;) {
        void *memory = NULL;
        const Pb__ClientMessage *m = cli_ask(
            c, &op.base, PB__CLIENT_MESSAGE__RESULT_NAMESPACES, &memory, &rc);
        const Pb__NamespacesResult *page = m == NULL ? NULL : m->namespaces;
        if (page != NULL) {
            all = realloc(all, (n + page->n_namespaces + 1) * sizeof *all);
            ASSERT(all != NULL);
            for (size_t i = 0; i < page->n_namespaces; i++) {
                all[n++] = tenant_of(page->namespaces[i]);
            }
            age = stale ? cli_age(page->age_ms, page->age_unknown) : age;
            op.cursor = page->next;
        }
        more = page != NULL && page->next != 0;
        free(memory);
    }
    if (rc == CLI_DONE) {
        list(c, all, n, age);
    }
    free(all);
    return rc;
}

/* --- usage ---------------------------------------------------------------- */

/* The largest groups of all pages so far, the largest first. */
struct ranking {
    size_t n;
    struct ranked {
        uint64_t amount;
        char name[NAME_BYTES_MAX + 1];
    } groups[LARGEST_SHOWN + 1];
};

struct usage_report {
    struct tenant tenant;
    struct ranking largest[2]; /* by QUOTA_SESSIONS and QUOTA_SHARED_BYTES */
    struct cli_age age;
};

static void rank(struct ranking *r, const Pb__GroupUsage *group)
{
    for (size_t i = 0; i < r->n; i++) {
        if (strcmp(r->groups[i].name, group->group) == 0) {
            return;
        }
    }
    size_t at = r->n;
    for (; at > 0 && r->groups[at - 1].amount < group->amount; at--) {
        r->groups[at] = r->groups[at - 1];
    }
    r->groups[at].amount = group->amount;
    (void)snprintf(r->groups[at].name, sizeof r->groups[at].name, "%s",
                   group->group);
    r->n = min_u64(r->n + 1, LARGEST_SHOWN);
}

/* Without `whole`, it reads only the first page. */
static int read_usage(struct cli *c, Pb__GetUsage *op, bool whole,
                      struct usage_report *out)
{
    int rc = CLI_DONE;
    do {
        void *memory = NULL;
        const Pb__ClientMessage *m = cli_ask(
            c, &op->base, PB__CLIENT_MESSAGE__RESULT_USAGE, &memory, &rc);
        op->cursor = m == NULL ? 0 : m->usage->next;
        if (m != NULL) {
            const Pb__UsageResult *page = m->usage;
            op->place = page->place;
            out->tenant = tenant_of(page->usage);
            out->age = cli_age(page->age_ms, page->age_unknown);
            for (size_t i = 0; i < page->n_by_sessions; i++) {
                rank(&out->largest[QUOTA_SESSIONS], page->by_sessions[i]);
            }
            for (size_t i = 0; i < page->n_by_shared_bytes; i++) {
                rank(&out->largest[QUOTA_SHARED_BYTES],
                     page->by_shared_bytes[i]);
            }
        }
        free(memory);
    } while (whole && op->cursor != 0);
    return rc;
}

static const char *limiter_of(const struct tenant *s, enum quota_kind kind)
{
    if (s->limit.of[kind] == 0) {
        return "-";
    }
    if (s->quota.of[kind] == 0) {
        return "share";
    }
    return s->quota.of[kind] == s->limit.of[kind] ? "quota" : "cluster";
}

static void print_tenant(const struct tenant *s)
{
    static const char *const heads[] = {"NAME", "USED", "LIMIT", "FULL", "BY"};
    struct cli_table *t = cli_table_make(heads, (int)countof(heads));
    for (enum quota_kind kind = 0; kind < QUOTA_KINDS; kind++) {
        const bool limited = s->limit.of[kind] != 0;
        cli_table_add(t, "%s", quota_name(kind));
        cli_table_add(t, "%llu", (unsigned long long)s->used.of[kind]);
        cli_table_add(t, limited ? "%llu" : "none",
                      (unsigned long long)s->limit.of[kind]);
        cli_table_add(t, limited ? "%llu%%" : "-",
                      (unsigned long long)percent_of(s, kind));
        cli_table_add(t, "%s", limiter_of(s, kind));
    }
    cli_table_print(t, stdout);
    cli_table_free(t);
}

static void print_ranking(const struct ranking *r, const char *head)
{
    const char *const heads[] = {"GROUP", head};
    if (r->n == 0) {
        return;
    }
    struct cli_table *t = cli_table_make(heads, (int)countof(heads));
    for (size_t i = 0; i < r->n; i++) {
        cli_table_add(t, "%s", r->groups[i].name);
        cli_table_add(t, "%llu", (unsigned long long)r->groups[i].amount);
    }
    (void)printf("\n");
    cli_table_print(t, stdout);
    cli_table_free(t);
}

static void json_largest(struct json_writer *w, const struct usage_report *u)
{
    json_key(w, "largest");
    json_object_begin(w);
    for (enum quota_kind kind = 0; kind < countof(u->largest); kind++) {
        const struct ranking *r = &u->largest[kind];
        json_key(w, quota_name(kind));
        json_array_begin(w);
        for (size_t i = 0; i < r->n; i++) {
            json_object_begin(w);
            json_put_text(w, "group", r->groups[i].name);
            json_put_number(w, "used", r->groups[i].amount);
            json_object_end(w);
        }
        json_array_end(w);
    }
    json_object_end(w);
}

int cli_usage_of(struct cli *c)
{
    bool stale = false;
    const struct option_row options[] = {{"--stale", OPTION_FLAG, &stale},
                                         {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    struct cli_scope scope;
    struct usage_report u = {.tenant.name = ""};
    int n = 0;
    int rc = cli_parse(c, options, 1, args, &n);
    if (rc == CLI_DONE && n == 0) {
        return cli_usage(c, "expected a NAMESPACE");
    }
    rc = rc == CLI_DONE ? take_namespace(c, args[0], &scope) : rc;
    rc = rc == CLI_DONE ? cli_connect(c, NULL) : rc;
    Pb__GetUsage op = PB__GET_USAGE__INIT;
    op.namespace_ = scope.namespace_name;
    op.consistency = cli_consistency(stale);
    rc = rc == CLI_DONE ? read_usage(c, &op, true, &u) : rc;
    if (rc == CLI_DONE && c->json) {
        struct json_writer *w = cli_json_begin();
        json_tenant(w, &u.tenant);
        json_largest(w, &u);
        if (stale) {
            cli_json_one_view(w, u.age);
        }
        cli_json_end();
    } else if (rc == CLI_DONE) {
        print_tenant(&u.tenant);
        print_ranking(&u.largest[QUOTA_SESSIONS], "SESSIONS");
        print_ranking(&u.largest[QUOTA_SHARED_BYTES], "SHARED BYTES");
    }
    return rc;
}

/* --- quota ---------------------------------------------------------------- */

static int take_quota(const struct cli *c, const char *arg, struct quota *quota,
                      uint32_t *fields)
{
    for (enum quota_kind kind = 0; kind < QUOTA_KINDS; kind++) {
        const char *name = quota_name(kind);
        const bool in_bytes = kind == QUOTA_SHARED_BYTES;
        if (strncmp(arg, name, strlen(name)) != 0 || arg[strlen(name)] != '=') {
            continue;
        }
        const char *value = arg + strlen(name) + 1;
        if ((*fields >> kind & 1) != 0) {
            return cli_usage(c, "%s is given twice", name);
        }
        if (strcmp(value, "none") != 0 &&
            !cli_amount(value, in_bytes, &quota->of[kind])) {
            return cli_usage(
                c, "%s must be none or a whole number from 1%s, not \"%s\"",
                name, in_bytes ? ", such as 64MiB" : "", value);
        }
        *fields |= 1u << kind;
        return CLI_DONE;
    }
    return cli_usage(c,
                     "expected NAME=VALUE with sessions, shared_bytes, watches "
                     "or writes_per_second, not \"%s\"",
                     arg);
}

static int set_quota(struct cli *c, Pb__SetQuota *set)
{
    struct usage_report u = {.tenant.name = ""};
    struct baton_reply r = {0};
    const enum baton_status status = ops_command(c->b, NULL, &set->base, &r);
    int rc = status == BATON_OK ? CLI_DONE : cli_fail(c, status, r.message);
    baton_reply_free(&r);
    Pb__GetUsage op = PB__GET_USAGE__INIT;
    op.namespace_ = set->namespace_;
    rc = rc == CLI_DONE ? read_usage(c, &op, false, &u) : rc;
    if (rc == CLI_DONE && c->json) {
        json_tenant(cli_json_begin(), &u.tenant);
        cli_json_end();
    } else if (rc == CLI_DONE) {
        print_tenant(&u.tenant);
    }
    return rc;
}

int cli_quota(struct cli *c)
{
    const char *args[CLI_POSITIONAL_MAX];
    struct cli_scope scope;
    struct quota quota = {{0}};
    Pb__SetQuota set = PB__SET_QUOTA__INIT;
    int n = 0;
    int rc = cli_parse(c, NULL, CLI_POSITIONAL_MAX, args, &n);
    if (rc == CLI_DONE && (n < 3 || strcmp(args[0], "set") != 0)) {
        return cli_usage(c, "expected `set NAMESPACE NAME=VALUE...`; baton "
                            "usage shows the quotas");
    }
    rc = rc == CLI_DONE ? take_namespace(c, args[1], &scope) : rc;
    for (int i = 2; i < n && rc == CLI_DONE; i++) {
        rc = take_quota(c, args[i], &quota, &set.fields);
    }
    rc = rc == CLI_DONE ? cli_connect_acting(c) : rc;
    Pb__Quota message = quota_to_message(&quota);
    set.namespace_ = scope.namespace_name;
    set.quota = &message;
    return rc == CLI_DONE ? set_quota(c, &set) : rc;
}
