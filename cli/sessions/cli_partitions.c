/* partitions - lists the holders of a group's partitions. */
#include <stdlib.h>
#include <string.h>

#include <jansson.h>

#include "cli/sessions/cli_worker.h"
#include "cli/state/cli_keys.h"
#include "client/events.h"
#include "util/text/digits.h"
#include "util/text/utf8.h"

#define FAILING_PARTITION FAILING_KEY_PREFIX "partition-"

struct partition_row {
    char worker[NAME_BYTES_MAX + 1];
    const char *state; /* NULL: vacant */
    uint64_t session;
    uint64_t epoch;
    uint64_t failures_n; /* 0: its work hasn't failed lately */
    char error[256];
};

struct partition_holders {
    uint32_t n; /* 0: the group has no workers */
    struct partition_row all[BATON_PARTITIONS_MAX];
};

static const char *state_of(const Pb__SessionInfo *worker,
                            const Pb__HeldPartition *held)
{
    if (worker->detached) {
        return "detached";
    }
    if (held->waits) {
        return "waiting";
    }
    return held->yield_ms != 0 ? "yielding" : "held";
}

/* A partition that moves between two pages can appear in both. */
static void take_worker(struct partition_holders *out,
                        const Pb__SessionInfo *worker)
{
    if (worker->partitions != 0) {
        out->n = (uint32_t)min_u64(worker->partitions, countof(out->all));
    }
    for (size_t i = 0; i < worker->n_held; i++) {
        const Pb__HeldPartition *held = worker->held[i];
        if (held->partition < out->n &&
            held->epoch > out->all[held->partition].epoch) {
            struct partition_row *h = &out->all[held->partition];
            (void)snprintf(h->worker, sizeof h->worker, "%s", worker->tab);
            h->state = state_of(worker, held);
            h->session = worker->session;
            h->epoch = held->epoch;
        }
    }
}

static int read_holders(struct cli *c, struct cli_scope *group,
                        struct partition_holders *out)
{
    Pb__GetSessions op = PB__GET_SESSIONS__INIT;
    int rc = CLI_DONE;
    op.namespace_ = group->namespace_name;
    op.group = group->group;
    do {
        void *memory = NULL;
        const Pb__ClientMessage *m = cli_ask(
            c, &op.base, PB__CLIENT_MESSAGE__RESULT_SESSIONS, &memory, &rc);
        if (m == NULL) {
            return rc;
        }
        for (size_t i = 0; i < m->sessions->n_sessions; i++) {
            take_worker(out, m->sessions->sessions[i]);
        }
        op.cursor = m->sessions->next;
        free(memory);
    } while (op.cursor != 0);
    return out->n > 0 ? CLI_DONE
                      : cli_fail(c, BATON_NOT_FOUND,
                                 "the group has no workers, so it has no "
                                 "partitions");
}

/* Any writer of the group can set such a key, so other forms are ignored. */
static void take_failure(struct partition_holders *out,
                         const struct baton_version *v)
{
    uint64_t number = 0;
    json_t *value =
        json_loadb((const char *)v->value, v->value_n, JSON_ALLOW_NUL, NULL);
    const json_int_t failures_n =
        json_integer_value(json_object_get(value, "failures"));
    const char *error = json_string_value(json_object_get(value, "error"));
    if (failures_n > 0 && error != NULL &&
        decimal_read(v->key + strlen(FAILING_PARTITION), out->n - 1, &number)) {
        struct partition_row *h = &out->all[number];
        h->failures_n = (uint64_t)failures_n;
        utf8_show(codec_text(error), h->error, sizeof h->error);
    }
    json_decref(value);
}

static int read_failures(struct cli *c, const struct cli_scope *group,
                         struct partition_holders *out)
{
    const struct baton_read read = {.scope = cli_scope_view(group),
                                    .key = FAILING_PARTITION,
                                    .prefix = true};
    struct cli_keys keys = {NULL, 0};
    const int rc = cli_read_keys(c, read, &keys);
    for (size_t i = 0; i < keys.n; i++) {
        take_failure(out, &keys.all[i]);
    }
    cli_keys_free(&keys);
    return rc;
}

static void print_failures(const struct partition_holders *holders)
{
    for (uint32_t i = 0; i < holders->n; i++) {
        const struct partition_row *h = &holders->all[i];
        if (h->failures_n != 0) {
            (void)printf("partition %u is failing (%llu in a row): %s\n", i,
                         (unsigned long long)h->failures_n, h->error);
        }
    }
}

/* `t` NULL: prints JSON. */
static void print_holder(struct cli_table *t, const char *group,
                         uint32_t number, const struct partition_row *h)
{
    char name[BATON_PARTITION_NAME_BYTES];
    char scope[SCOPE_BYTES];
    const char *state = h->state != NULL ? h->state : "vacant";
    (void)snprintf(scope, sizeof scope, "%s/%s", group,
                   baton_partition_name(number, name));
    if (t == NULL) {
        struct json_writer *w = cli_json_begin();
        json_put_number(w, "partition", number);
        json_put_text(w, "scope", scope);
        json_put_text(w, "worker", h->worker);
        json_put_id(w, "session", h->session);
        json_put_id(w, "epoch", h->epoch);
        json_put_text(w, "state", state);
        if (h->failures_n != 0) {
            json_put_number(w, "failures", h->failures_n);
            json_put_text(w, "error", h->error);
        }
        cli_json_end();
        return;
    }
    cli_table_add(t, "%u", number);
    cli_table_add(t, "%s", h->state != NULL ? h->worker : "-");
    cli_table_add(t, "%llu", (unsigned long long)h->epoch);
    cli_table_add(t, "%s", state);
    cli_table_add(t, "%s", scope);
}

int cli_partitions(struct cli *c)
{
    static const char *const heads[] = {"PARTITION", "WORKER", "EPOCH", "STATE",
                                        "SCOPE"};
    static struct partition_holders holders;
    const struct option_row options[] = {{NULL, OPTION_FLAG, NULL}};
    struct cli_target target;
    int rc = cli_take_scope(c, options, false, &target);
    if (rc == CLI_DONE && target.scope.device[0] != '\0') {
        return cli_usage(c, "partitions takes NAMESPACE/GROUP, without a "
                            "device");
    }
    if (rc == CLI_DONE) {
        rc = cli_connect(c, NULL);
    }
    if (rc == CLI_DONE) {
        rc = read_holders(c, &target.scope, &holders);
    }
    if (rc == CLI_DONE) {
        rc = read_failures(c, &target.scope, &holders);
    }
    if (rc != CLI_DONE) {
        return rc;
    }
    struct cli_table *t = cli_table_make(heads, (int)countof(heads));
    const char *group = cli_scope_text(&target.scope);
    for (uint32_t i = 0; i < holders.n; i++) {
        print_holder(c->json ? NULL : t, group, i, &holders.all[i]);
    }
    if (!c->json) {
        cli_table_print(t, stdout);
        print_failures(&holders);
    }
    cli_table_free(t);
    return CLI_DONE;
}
