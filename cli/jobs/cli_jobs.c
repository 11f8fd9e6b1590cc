/* jobs - shows the last runs of jobs, or retires one. */
#include <stdlib.h>
#include <string.h>

#include "cli/state/cli_keys.h"
#include "domain/jobs.h"

/* In the table of a whole namespace; enough for the usual attempts of a key. */
#define LISTED_RUNS_MAX 3u
/* See session/shared/progress.h. */
#define PROGRESS_KEY ".baton/saved/"

struct job_listing {
    const struct cli *c;
    struct cli_table *table;
    size_t runs_max;
    uint64_t wall_ms;
    size_t jobs_n;
};

static void add_run(const struct job_listing *l, const Pb__JobRun *run,
                    uint64_t epoch)
{
    struct cli_table *t = l->table;
    const uint64_t so_far_ms = l->wall_ms - min_u64(l->wall_ms, run->began_ms);
    cli_table_add(t, "%s", cli_shown(run->key));
    cli_table_add(t, "%u", run->attempt);
    cli_table_add(t, "%llu", (unsigned long long)run->epoch);
    cli_table_add(t, "%s", run->device[0] != 0 ? cli_shown(run->device) : "-");
    cli_table_add_time(t, run->began_ms);
    if (run->ended || run->epoch == epoch) {
        cli_table_add(t, "%s", cli_span(run->ended ? run->took_ms : so_far_ms));
    } else {
        cli_table_add(t, "-");
    }
    cli_table_add(t, "%s%s%s", jobs_outcome(run, epoch),
                  run->error[0] != 0 ? ": " : "", cli_shown(run->error));
}

static void add_job(const struct job_listing *l, const Pb__JobInfo *info)
{
    struct jobs_memory memory;
    const Pb__JobRecord *record =
        jobs_decode(codec_bytes(info->record), &memory);
    if (record == NULL) {
        (void)fprintf(stderr, "baton: %s has a damaged record: retire it\n",
                      cli_shown(info->job));
        return;
    }
    const bool overdue = jobs_overdue_ms(record, l->wall_ms) != 0;
    for (size_t i = 0; i < min_u64(record->n_runs, l->runs_max); i++) {
        cli_table_add(l->table, "%s", cli_shown(info->job));
        cli_table_add(l->table, "%s%s",
                      record->every_ms != 0 ? cli_span(record->every_ms) : "-",
                      overdue ? ", overdue" : "");
        add_run(l, record->runs[i], info->epoch);
    }
}

static void take_page(struct job_listing *l, const Pb__JobsResult *page)
{
    l->wall_ms = page->wall_ms;
    for (size_t i = 0; i < page->n_jobs; i++) {
        if (page->jobs[i]->revision == 0) {
            continue;
        }
        l->jobs_n++;
        if (l->c->json) {
            jobs_json(cli_json_begin(), page->jobs[i], page->wall_ms,
                      JOBS_EPOCH_STRINGS);
            cli_json_end();
        } else {
            add_job(l, page->jobs[i]);
        }
    }
}

static int fail_without_record(const struct cli *c)
{
    return cli_fail(c, BATON_NOT_FOUND,
                    "the job has no record: it never ran, or was retired");
}

static int list(struct cli *c, struct cli_scope *scope)
{
    static const char *const heads[] = {"JOB",     "EVERY", "KEY",
                                        "ATTEMPT", "EPOCH", "DEVICE",
                                        "BEGAN",   "TOOK",  "OUTCOME"};
    const bool one = scope->group[0] != '\0';
    struct job_listing l = {.c = c,
                            .table = cli_table_make(heads, (int)countof(heads)),
                            .runs_max = one ? JOBS_RUNS_MAX : LISTED_RUNS_MAX};
    Pb__GetJobs op = PB__GET_JOBS__INIT;
    int rc = CLI_DONE;
    op.namespace_ = scope->namespace_name;
    op.job = scope->group;
    do {
        void *memory = NULL;
        const Pb__ClientMessage *m =
            cli_ask(c, &op.base, PB__CLIENT_MESSAGE__RESULT_JOBS, &memory, &rc);
        if (m != NULL) {
            take_page(&l, m->jobs);
            op.cursor = m->jobs->next;
            op.place = m->jobs->place;
        }
        free(memory);
    } while (rc == CLI_DONE && op.cursor != 0);
    if (rc == CLI_DONE && one && l.jobs_n == 0) {
        rc = fail_without_record(c);
    }
    if (rc == CLI_DONE && !c->json) {
        cli_table_print(l.table, stdout);
    }
    cli_table_free(l.table);
    return rc;
}

static int delete_version(struct cli *c, const struct cli_scope *job,
                          const struct baton_version *v)
{
    const struct baton_write w = {.scope = cli_scope_view(job),
                                  .key = v->key,
                                  .conditional = true,
                                  .expected = v->revision,
                                  .writer = "baton"};
    struct baton_reply r = {0};
    const int rc = baton_key_delete(c->b, NULL, &w, &r) == BATON_OK
                       ? CLI_DONE
                       : cli_fail_shared(c, &r);
    baton_reply_free(&r);
    return rc;
}

/* Longer keys belong to the group's partitions and slots. */
static int erase_progress(struct cli *c, const struct cli_scope *job)
{
    const struct baton_read read = {
        .scope = cli_scope_view(job), .key = PROGRESS_KEY, .prefix = true};
    struct cli_keys keys = {NULL, 0};
    int rc = cli_read_keys(c, read, &keys);
    if (rc == CLI_DONE && keys.n > 0 &&
        strcmp(keys.all[0].key, PROGRESS_KEY) == 0) {
        rc = delete_version(c, job, &keys.all[0]);
    }
    cli_keys_free(&keys);
    return rc;
}

/* The record sorts first, and pages count for nothing without it. The
 * conditions keep the record of a run that has begun meanwhile. */
static int retire(struct cli *c, const struct cli_scope *job)
{
    const struct baton_read read = {
        .scope = cli_scope_view(job), .key = JOBS_RECORD_KEY, .prefix = true};
    struct cli_keys keys = {NULL, 0};
    int rc = cli_read_keys(c, read, &keys);
    if (rc == CLI_DONE && keys.n == 0) {
        rc = fail_without_record(c);
    }
    /* The progress goes first, so that a repeat still finds the record. */
    rc = rc == CLI_DONE ? erase_progress(c, job) : rc;
    for (size_t i = 0; rc == CLI_DONE && i < keys.n; i++) {
        rc = delete_version(c, job, &keys.all[i]);
    }
    cli_keys_free(&keys);
    if (rc == CLI_DONE && c->json) {
        json_put_text(cli_json_begin(), "retired", cli_scope_text(job));
        cli_json_end();
    } else if (rc == CLI_DONE) {
        (void)printf("%s is retired\n", cli_scope_text(job));
    }
    return rc;
}

int cli_jobs(struct cli *c)
{
    bool retires = false;
    const struct option_row options[] = {{"--retire", OPTION_FLAG, &retires},
                                         {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX] = {NULL};
    struct cli_scope scope;
    int n = 0;
    int rc = cli_parse(c, options, 1, args, &n);
    if (rc == CLI_DONE) {
        rc = cli_parse_group(c, args[0], retires ? 2 : 1, &scope);
    }
    rc = rc == CLI_DONE ? cli_connect_acting(c) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    return retires ? retire(c, &scope) : list(c, &scope);
}
