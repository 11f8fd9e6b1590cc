#include "node/backup/node_backup.h"

#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

#include "node/node_state.h"
#include "util/text/utf8.h"

void node_backup_request(struct node *n, uint64_t conn, Pb__GetSnapshot *get)
{
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_SNAPSHOT;
    request.get_snapshot = get;
    n->backups.conn = conn;
    node_access_admit_own(n, conn);
    /* A snapshot without the first identities would admit nobody. */
    if (n->quarantined || n->stopping || node_access_is_closed(n)) {
        answer_refuse(n, conn, 0,
                      (struct refusal){BATON_UNAVAILABLE, REASON_NONE, 0});
    } else if (get->confirm) {
        const struct read read = {.kind = READ_REVISION,
                                  .conn = conn,
                                  .http = true,
                                  .deadline_ms = node_deadline_of(n, &request),
                                  .received_ms = n->now_ms};
        node_read_request(n, &read, NULL);
    } else {
        node_save_request(n, conn, &request);
    }
}

static void drop_oldest(struct backups *b)
{
    ASSERT(b->unrecorded_n > 0);
    b->unrecorded_n--;
    memmove(b->unrecorded, b->unrecorded + 1,
            b->unrecorded_n * sizeof b->unrecorded[0]);
    b->ask_ms = 0;
}

void node_backup_reported(struct node *n,
                          const struct node_backup_report *report)
{
    struct backups *b = &n->backups;
    if (report->saved_n > b->report.saved_n) {
        node_log(n, 2,
                 "backup_saved file=%s revision=%" PRIu64 " bytes=%" PRIu64,
                 report->file, report->revision, report->bytes);
        if (b->unrecorded_n == BACKUP_EVENTS_MAX) {
            drop_oldest(b);
        }
        (void)snprintf(b->unrecorded[b->unrecorded_n++],
                       sizeof b->unrecorded[0],
                       "backup %s saved at revision %" PRIu64, report->file,
                       report->revision);
        b->ask_ms = 0;
    }
    if (report->error[0] != '\0' && report->failures_n > b->report.failures_n) {
        node_log(n, 0, "backup_failed reason=\"%s\"", report->error);
        /* The transport doesn't tell when an admin's connection closes. */
        node_save_closed(n, b->conn);
    }
    b->report = *report;
}

/* --- the event ------------------------------------------------------------ */

/* An entry of our term is committed unless the term ends. So each text is
 * proposed once in a term. */
static void record(struct node *n, raft_id node, const char *text,
                   uint64_t *recorded)
{
    char actor[32];
    const uint64_t hash =
        XXH3_64bits_withSeed(text, strlen(text), raft_term_now(n->raft));
    if (hash == *recorded || !node_leads(n) || n->stopping) {
        return;
    }
    (void)snprintf(actor, sizeof actor, "node:%u", node);
    if (node_actions_record(n, actor, text)) {
        *recorded = hash;
    }
}

void node_backup_send(struct node *n, raft_id to, Pb__PeerFrame *frame)
{
    struct backups *b = &n->backups;
    if (b->unrecorded_n > 0 && to == raft_leader(n->raft) &&
        n->now_ms >= b->ask_ms) {
        b->ask_ms = n->now_ms + n->options.election_ms;
        frame->backup_saved = b->unrecorded[0];
    }
}

void node_backup_heard(struct node *n, struct catchup *c,
                       const Pb__PeerFrame *frame)
{
    if (frame->backup_saved[0] != '\0' && node_is_member(n, c->node) &&
        utf8_is_text(codec_text(frame->backup_saved),
                     sizeof n->backups.unrecorded[0])) {
        record(n, c->node, frame->backup_saved, &c->backup_recorded);
    }
}

void node_backup_tick(struct node *n)
{
    struct backups *b = &n->backups;
    if (b->unrecorded_n > 0) {
        record(n, n->options.id, b->unrecorded[0], &b->recorded);
    }
}

void node_backup_applied(struct node *n, const Pb__Command *command)
{
    struct backups *b = &n->backups;
    if (command->op_case == PB__COMMAND__OP_RECORD_ACTION &&
        b->unrecorded_n > 0 &&
        strcmp(command->record_action->text, b->unrecorded[0]) == 0) {
        drop_oldest(b);
    }
}

/* --- status and metrics --------------------------------------------------- */

Pb__BackupStatus *node_backup_status(struct node *n, struct arena *a)
{
    struct node_backup_report *r = &n->backups.report;
    if (n->options.backup_every_ms == 0) {
        return NULL;
    }
    Pb__BackupStatus *out = arena_alloc(a, sizeof *out);
    ASSERT(out != NULL);
    pb__backup_status__init(out);
    out->every_ms = n->options.backup_every_ms;
    out->keep = n->options.backup_keep;
    out->file = r->file;
    out->saved_ms = r->saved_ms;
    out->age_ms =
        r->saved_ms == 0 ? 0 : n->wall_ms - min_u64(n->wall_ms, r->saved_ms);
    out->revision = r->revision;
    out->bytes = r->bytes;
    out->error = r->error;
    return out;
}

void node_backup_metrics(const struct node *n, struct exposition *x)
{
    const struct node_backup_report *r = &n->backups.report;
    const struct metric every = {"backup_interval_seconds",
                                 "backup-every; 0: the node saves no backups.",
                                 n->options.backup_every_ms * 1000};
    const struct metric metrics[] = {
        {"backup_last_success_timestamp_seconds",
         "When the last good backup began, since 1970; 0: there is none.",
         r->saved_ms / 1000},
        {"backup_bytes", "Size of the last good backup.", r->bytes},
        {"backup_failures_total", "Attempts at a backup that failed.",
         r->failures_n},
    };
    exposition_put_us(x, &every);
    exposition_put_all(x, metrics, countof(metrics));
}
