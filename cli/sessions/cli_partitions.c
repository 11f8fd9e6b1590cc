/* partitions - lists the holders of a group's partitions. */
#include <stdlib.h>

#include "cli/cli.h"
#include "client/events.h"

struct partition_row {
    char worker[NAME_BYTES_MAX + 1];
    const char *state; /* NULL: vacant */
    uint64_t session;
    uint64_t epoch;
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
    }
    cli_table_free(t);
    return CLI_DONE;
}
