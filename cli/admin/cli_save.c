#include "cli/admin/cli_save.h"

#include <stdlib.h>
#include <time.h>

#include "cli/cli_signals.h"
#include "cli/status/cluster_status.h"
#include "client/calls/calls.h"
#include "client/client.h"
#include "client/system.h"
#include "store/snapshot/snapshot_fetch.h"

#define STATUS_MS 1000u /* a dead node delays the save by this much */
#define PAUSE_MS  50
/* A follower learns of a commit with the next heartbeat. */
#define NODE_TRIES 10
/* Saves that may break off after their first page. */
#define BEGINS_MAX 3

struct save {
    struct cli *c;
    struct snapshot_file file;
    bool needs_key;
    bool stale;
    uint64_t seen; /* the snapshot must have this revision */
    struct snapshot_writer writer;
    uint32_t begins_n;
    uint64_t cluster;
    uint64_t stream; /* client_stream() */
    uint64_t revision;
    uint32_t endpoint; /* that sends the rows */
    /* The last answer; its message is NULL unless a node sent it. */
    struct answer answer;
    void *memory;
    const Pb__ClientMessage *m;
};

static enum baton_status ask_for(struct save *s, Pb__GetSnapshot *op,
                                 enum call_place place, uint32_t endpoint)
{
    const Pb__ClientRequest request = request_of(&op->base);
    const struct ask ask = {.request = &request,
                            .kind = CALL_READ,
                            .place = place,
                            .endpoint = endpoint};
    struct answer answer;
    void *memory = NULL;
    (void)client_ask(s->c->b, &ask, &answer);
    /* Only now, because `op` may point into the last answer. */
    answer_free(&s->answer);
    free(s->memory);
    s->m = answer_decode(&answer, &memory);
    s->answer = answer;
    s->memory = memory;
    return answer.status;
}

static bool goes_on(const struct save *s)
{
    return s->writer.error == 0 && !s->needs_key && cli_signalled() == 0;
}

static bool has_result(struct save *s, Pb__ClientMessage__ResultCase want)
{
    if (s->answer.status == BATON_OK &&
        (s->m == NULL || s->m->result_case != want)) {
        answer_set(&s->answer, BATON_UNSUPPORTED,
                   "the node's answer has an unexpected type");
    }
    return s->answer.status == BATON_OK;
}

/* Rows come from one node, and events from any. */
static const Pb__ClientMessage *next_page(void *arg, Pb__GetSnapshot *op)
{
    struct save *s = arg;
    if (!goes_on(s)) {
        return NULL;
    }
    const bool rows = op->events == NULL;
    (void)ask_for(s, op, rows ? PLACE_NODE : PLACE_ANY, rows ? s->endpoint : 0);
    (void)has_result(s, rows ? PB__CLIENT_MESSAGE__RESULT_SNAPSHOT
                             : PB__CLIENT_MESSAGE__RESULT_EVENTS);
    return s->m;
}

/* --- rows ----------------------------------------------------------------- */

static void write_head(struct save *s, const Pb__StatusResult *node)
{
    Pb__SnapshotHead head = PB__SNAPSHOT_HEAD__INIT;
    Pb__SnapshotPart part = PB__SNAPSHOT_PART__INIT;
    s->begins_n++;
    s->revision = s->m->snapshot->index;
    head.cluster = s->cluster;
    head.cluster_name = node->cluster_name;
    head.node = node->node;
    head.revision = s->revision;
    head.state_hash = s->m->snapshot->hash;
    head.config = s->m->snapshot->config;
    head.config_index = s->m->snapshot->config_index;
    head.saved_ms = (uint64_t)time(NULL) * 1000;
    head.stale = s->stale;
    head.version = node->self->version;
    part.head = &head;
    snapshot_writer_fini(&s->writer);
    snapshot_write_begin(&s->writer, s->file);
    snapshot_write(&s->writer, &part);
}

static bool is_not_ready(const struct save *s)
{
    return s->answer.status == BATON_BUSY ||
           (s->m != NULL && s->m->reason == REASON_BEHIND);
}

/* Returns true if the file has all rows of that endpoint's node. */
static bool save_rows(struct save *s, const struct cluster_status *cs,
                      uint32_t at)
{
    Pb__GetSnapshot op = PB__GET_SNAPSHOT__INIT;
    op.seen = s->stale ? cs->nodes[at].status->self->applied : s->seen;
    (void)ask_for(s, &op, PLACE_NODE, at);
    for (int i = 1; i < NODE_TRIES && is_not_ready(s); i++) {
        client_sleep_ms(PAUSE_MS);
        (void)ask_for(s, &op, PLACE_NODE, at);
    }
    if (!has_result(s, PB__CLIENT_MESSAGE__RESULT_SNAPSHOT) || !goes_on(s)) {
        return false;
    }
    write_head(s, cs->nodes[at].status);
    s->endpoint = at;
    return snapshot_fetch_rows(
        &s->writer, (struct snapshot_source){next_page, s}, s->m->snapshot);
}

static bool is_better(const struct save *s, const Pb__StatusResult *x,
                      const Pb__StatusResult *y)
{
    const bool x_leads = x->node == x->leader;
    if (!s->stale && x_leads != (y->node == y->leader)) {
        return !x_leads;
    }
    return x->self->applied > y->self->applied;
}

/* A node of another bootstrap answers questions about itself, too. Older
 * releases report no bootstrap id. */
static bool is_outsider(const struct save *s, const Pb__StatusResult *node)
{
    return node->bootstrap_id != 0 &&
           bootstrap_stream(node->cluster, node->bootstrap_id) != s->stream;
}

/* Returns the best endpoint that isn't in `tried`; STATUS_NODES_MAX: none. */
static uint32_t choose(const struct save *s, const struct cluster_status *cs,
                       const bool tried[STATUS_NODES_MAX])
{
    uint32_t best = STATUS_NODES_MAX;
    for (uint32_t i = 0; i < cs->nodes_n; i++) {
        const Pb__StatusResult *node = cs->nodes[i].status;
        if (node != NULL && !tried[i] && !node->self->quarantined &&
            !is_outsider(s, node) &&
            (best == STATUS_NODES_MAX ||
             is_better(s, node, cs->nodes[best].status))) {
            best = i;
        }
    }
    return best;
}

static bool try_nodes(struct save *s, uint32_t status_ms)
{
    bool tried[STATUS_NODES_MAX] = {false};
    bool done = false;
    struct cluster_status cs;
    cluster_status_take(s->c, status_ms, &cs);
    s->needs_key = s->file.keys == NULL && cluster_status_is_encrypted(&cs);
    if (s->stale) {
        s->cluster = client_cluster(s->c->b);
        s->stream = client_stream(s->c->b);
    }
    answer_set(&s->answer, BATON_NO_QUORUM,
               "no node answered: is the cluster running, and are the "
               "endpoints right (--endpoints, BATON_ENDPOINTS)?");
    for (uint32_t at = choose(s, &cs, tried);
         !done && at != STATUS_NODES_MAX && goes_on(s);
         at = choose(s, &cs, tried)) {
        tried[at] = true;
        done = save_rows(s, &cs, at);
    }
    cluster_status_free(&cs);
    return done;
}

static bool save_any_rows(struct save *s)
{
    const uint32_t timeout_ms = s->c->timeout_ms;
    uint64_t until_ms = client_now_ms() + timeout_ms;
    uint32_t status_ms = (uint32_t)min_u64(STATUS_MS, timeout_ms);
    for (uint32_t begins_n = 0; !try_nodes(s, status_ms);
         begins_n = s->begins_n) {
        if (s->begins_n > begins_n) {
            until_ms = client_now_ms() + timeout_ms;
        }
        if (!goes_on(s) || s->begins_n >= BEGINS_MAX ||
            client_now_ms() >= until_ms ||
            s->answer.status == BATON_NOT_ALLOWED ||
            s->answer.status == BATON_UNSUPPORTED) {
            return false;
        }
        status_ms = timeout_ms;
        client_sleep_ms(PAUSE_MS);
    }
    return true;
}

/* --- all of it ------------------------------------------------------------ */

static bool confirm(struct save *s)
{
    Pb__GetSnapshot op = PB__GET_SNAPSHOT__INIT;
    op.confirm = true;
    if (ask_for(s, &op, PLACE_LEADER, 0) != BATON_OK || s->m == NULL) {
        return false;
    }
    s->seen = s->m->revision;
    s->cluster = client_cluster(s->c->b);
    s->stream = client_stream(s->c->b);
    return true;
}

static const char *advice(const struct save *s)
{
    if (s->answer.status == BATON_UNSUPPORTED) {
        return "upgrade all nodes first";
    }
    if (!s->stale && s->seen == 0 &&
        cli_exit_of(s->answer.status) == CLI_NO_QUORUM) {
        return "without a majority, --stale saves what one node has";
    }
    if (s->answer.status == BATON_BUSY) {
        return "another save may be running, or a node may be catching up";
    }
    return s->stale && is_not_ready(s)
               ? "this node has applied nothing since its start, but batond "
                 "recover can read its log"
               : "no file was written";
}

static void explain(const struct save *s, const char *name,
                    struct cli_save_failure *out)
{
    if (s->needs_key) {
        out->status = BATON_INVALID;
        (void)snprintf(out->text, sizeof out->text,
                       "this cluster encrypts its data: give --data-key-file "
                       "for the snapshot, or --unencrypted");
        return;
    }
    if (s->writer.error != 0) {
        out->status = BATON_INVALID;
        (void)snprintf(out->text, sizeof out->text,
                       "%.500s can't be written: %s", name,
                       strerror(s->writer.error));
        return;
    }
    out->status = s->answer.status;
    (void)snprintf(out->text, sizeof out->text, "%s (%s)", s->answer.message,
                   advice(s));
}

bool cli_save(struct cli *c, struct cli_save_file file, bool stale,
              struct cli_save_failure *out_failure)
{
    struct save s = {.c = c, .file = {file.fd, file.keys}, .stale = stale};
    bool done = (stale || confirm(&s)) && save_any_rows(&s) &&
                snapshot_fetch_events(&s.writer,
                                      (struct snapshot_source){next_page, &s},
                                      s.revision) &&
                goes_on(&s);
    if (done && client_stream(c->b) != s.stream) {
        answer_set(&s.answer, BATON_CONFLICT,
                   "another cluster has replaced ours meanwhile");
        done = false;
    }
    done = done && snapshot_write_end(&s.writer) == 0;
    if (!done) {
        explain(&s, file.name, out_failure);
    }
    snapshot_writer_fini(&s.writer);
    answer_free(&s.answer);
    free(s.memory);
    return done;
}
