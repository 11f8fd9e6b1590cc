/* limits - shows and changes the limits of the whole cluster. */
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "client/calls/calls.h"
#include "util/text/digits.h"

#define LIMITS_N 4

static const char *const names[LIMITS_N] = {
    "sessions_max", "leases_max", "namespaces_max", "shared_bytes_max"};

/* One limit, in the order of RoomKind. */
struct limit_row {
    uint64_t value; /* in force */
    uint64_t used;
    uint64_t set;
    const Pb__RoomLimit *lowered; /* NULL: `value` is `set` */
};

static void take_rows(const Pb__StatusResult *s,
                      const uint64_t changed[LIMITS_N],
                      struct limit_row out[LIMITS_N])
{
    const Pb__SetLimits *l = s->limits_set != NULL ? s->limits_set : s->limits;
    const uint64_t used[LIMITS_N] = {s->sessions, s->leases, s->namespaces,
                                     s->shared_bytes};
    const uint64_t set[LIMITS_N] = {l->sessions_max, l->leases_max,
                                    l->namespaces_max, l->shared_bytes_max};
    for (size_t i = 0; i < LIMITS_N; i++) {
        /* The node that answers may not have applied our change yet. */
        const uint64_t value = changed[i] != 0 ? changed[i] : set[i];
        out[i] = (struct limit_row){value, used[i], value, NULL};
    }
    for (size_t i = 0; i < s->n_lowered; i++) {
        const size_t kind = (size_t)s->lowered[i]->kind;
        if (kind < LIMITS_N && s->lowered[i]->max < out[kind].value) {
            out[kind].value = s->lowered[i]->max;
            out[kind].lowered = s->lowered[i];
        }
    }
}

static const char *setting_of(const Pb__RoomLimit *lowered)
{
    return lowered->by_memory ? "memory-mb" : "capacity-percent";
}

static void print_json(const struct limit_row rows[LIMITS_N])
{
    static const char *const counts[LIMITS_N] = {"sessions", "leases",
                                                 "namespaces", "shared_bytes"};
    struct json_writer *w = cli_json_begin();
    for (size_t i = 0; i < LIMITS_N; i++) {
        json_put_number(w, names[i], rows[i].value);
        json_put_number(w, counts[i], rows[i].used);
        if (rows[i].lowered == NULL) {
            continue;
        }
        char name[64];
        (void)snprintf(name, sizeof name, "%s_lowered", names[i]);
        json_key(w, name);
        json_object_begin(w);
        json_put_number(w, "from", rows[i].set);
        json_put_number(w, "node", rows[i].lowered->node);
        json_put_text(w, "setting", setting_of(rows[i].lowered));
        json_object_end(w);
    }
    cli_json_end();
}

static void print_limits(const struct cli *c, const Pb__StatusResult *s,
                         const uint64_t changed[LIMITS_N])
{
    static const char *const heads[] = {"LIMIT", "VALUE", "USED", "LOWERED"};
    struct limit_row rows[LIMITS_N];
    bool lowered = false;
    take_rows(s, changed, rows);
    if (c->json) {
        print_json(rows);
        return;
    }
    for (size_t i = 0; i < LIMITS_N; i++) {
        lowered = lowered || rows[i].lowered != NULL;
    }
    struct cli_table *t = cli_table_make(heads, (int)countof(heads) - !lowered);
    for (size_t i = 0; i < LIMITS_N; i++) {
        cli_table_add(t, "%s", names[i]);
        cli_table_add(t, "%llu", (unsigned long long)rows[i].value);
        cli_table_add(t, "%llu", (unsigned long long)rows[i].used);
        if (rows[i].lowered != NULL) {
            cli_table_add(t, "from %llu, by %s of node %u",
                          (unsigned long long)rows[i].set,
                          setting_of(rows[i].lowered), rows[i].lowered->node);
        } else if (lowered) {
            cli_table_add(t, "-");
        }
    }
    cli_table_print(t, stdout);
    cli_table_free(t);
}

static int show(struct cli *c, const uint64_t changed[LIMITS_N])
{
    Pb__GetStatus op = PB__GET_STATUS__INIT;
    void *memory = NULL;
    int rc = CLI_DONE;
    const Pb__ClientMessage *m = cli_ask(
        c, &op.base, PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT, &memory, &rc);
    if (m != NULL && m->status_result->limits != NULL) {
        print_limits(c, m->status_result, changed);
    } else if (m != NULL && c->argc > 0) {
        cli_say(c, "the limits are set, but this node is too old to show them");
    } else if (m != NULL) {
        rc = cli_fail(c, BATON_UNSUPPORTED,
                      "this node is too old to show its limits: upgrade it");
    }
    free(memory);
    return rc;
}

/* Sends the command without a lease, and so without retries. */
static enum baton_status set_once(struct cli *c, Pb__SetLimits *op,
                                  struct baton_reply *out)
{
    Pb__Command command = PB__COMMAND__INIT;
    command.op_case = PB__COMMAND__OP_SET_LIMITS;
    command.set_limits = op;
    const Pb__ClientRequest request = request_of(&command.base);
    const struct ask ask = {
        .request = &request, .kind = CALL_ONCE, .place = PLACE_LEADER};
    return client_call(c->b, &ask, out);
}

static int set(struct cli *c, const uint64_t values[LIMITS_N])
{
    Pb__SetLimits op = PB__SET_LIMITS__INIT;
    op.sessions_max = values[0];
    op.leases_max = values[1];
    op.namespaces_max = values[2];
    op.shared_bytes_max = values[3];
    struct baton_reply r = {0};
    enum baton_status status = ops_command(c->b, NULL, &op.base, &r);
    if (status == BATON_LIMIT) {
        /* The cluster is at leases_max, and has no lease for us. */
        baton_reply_free(&r);
        status = set_once(c, &op, &r);
    }
    const int rc =
        status == BATON_OK ? CLI_DONE : cli_fail(c, status, r.message);
    baton_reply_free(&r);
    return rc;
}

bool cli_amount(const char *text, bool in_bytes, uint64_t *out)
{
    static const struct decimal_unit units[] = {
        {"KiB", 1u << 10}, {"MiB", 1u << 20}, {"GiB", 1u << 30}, {NULL, 0}};
    return (decimal_read(text, UINT64_MAX, out) ||
            (in_bytes &&
             decimal_read_with_unit(text, units, UINT64_MAX, out))) &&
           *out > 0;
}

static int take_limit(const struct cli *c, const char *arg,
                      uint64_t values[LIMITS_N])
{
    for (size_t i = 0; i < LIMITS_N; i++) {
        const size_t n = strlen(names[i]);
        const bool in_bytes = i == LIMITS_N - 1;
        if (strncmp(arg, names[i], n) != 0 || arg[n] != '=') {
            continue;
        }
        if (values[i] != 0) {
            return cli_usage(c, "%s is given twice", names[i]);
        }
        if (!cli_amount(arg + n + 1, in_bytes, &values[i])) {
            return cli_usage(
                c, "%s must be a whole number from 1%s, not \"%s\"", names[i],
                in_bytes ? ", such as 512MiB" : "", arg + n + 1);
        }
        return CLI_DONE;
    }
    return cli_usage(c,
                     "expected NAME=VALUE with sessions_max, leases_max, "
                     "namespaces_max or shared_bytes_max, not \"%s\"",
                     arg);
}

int cli_limits(struct cli *c)
{
    const struct baton_options acting = {.label = "baton command line"};
    const char *args[CLI_POSITIONAL_MAX];
    uint64_t values[LIMITS_N] = {0};
    int n = 0;
    int rc = cli_parse(c, NULL, CLI_POSITIONAL_MAX, args, &n);
    if (rc == CLI_DONE && n > 0 && (n == 1 || strcmp(args[0], "set") != 0)) {
        return cli_usage(c, "expected nothing, or `set NAME=VALUE...`");
    }
    for (int i = 1; i < n && rc == CLI_DONE; i++) {
        rc = take_limit(c, args[i], values);
    }
    if (rc == CLI_DONE) {
        rc = cli_connect(c, &acting);
    }
    if (rc == CLI_DONE && n > 0) {
        rc = set(c, values);
    }
    return rc == CLI_DONE ? show(c, values) : rc;
}
