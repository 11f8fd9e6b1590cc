/* baton why: reads a group's present and history, and prints their story
 * (health/why/). */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/cli_roles.h"
#include "cli/cli_time.h"
#include "client/calls/calls.h"
#include "client/names/names.h"
#include "client/system.h"
#include "health/why/sentences.h"
#include "health/why/story.h"
#include "host/system_clock.h"

#define AROUND_MS        300000u /* before and after --at */
#define STORY_EVENTS_MAX 20000u
/* A node that has heard no leader for so long may lack the newest events. */
#define OLD_VIEW_MS  3000u
#define COPY_POLL_MS 100

struct why_question {
    struct cli *c;
    struct cli_scope scope;
    struct why_range at; /* in ms; zeros: no --at */
    struct why_search search;
    Pb__Consistency consistency; /* of the reads of the present */
    uint64_t head;
    uint64_t cursor;      /* of the next page of sessions */
    uint64_t deadline_ms; /* of the wait for nodes that copy the history */
    bool is_copying;      /* that wait ended before the copy did */
    struct cli_age age;   /* of the node's view; set with `head` */
    bool is_quiet;        /* the caller can do without an answer */
};

/* --- reading -------------------------------------------------------------- */

static void take_result(struct why_question *q, const Pb__ClientMessage *m)
{
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_EVENTS) {
        why_search_take(&q->search, m->events);
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_JOBS) {
        facts_add_runs(&q->search.facts, m->jobs);
    } else {
        const Pb__SessionsResult *page = m->sessions;
        if (q->head == 0) {
            q->age = cli_age(page->age_ms, page->age_unknown);
        }
        if (q->head == 0 && (page->age_unknown || page->age_ms > OLD_VIEW_MS)) {
            cli_one_view(q->c, q->age);
        }
        facts_add_sessions(&q->search.facts, page);
        q->head = max_u64(q->head, m->revision);
        q->cursor = page->next;
    }
}

/* Just after a rolling reboot, all nodes may still be copying a part of the
 * history. Returns true if the same range should be requested again. */
static bool awaits_copy(struct why_question *q, const Pb__ClientMessage *m)
{
    if (m->reason != REASON_BEHIND) {
        return false;
    }
    if (client_now_ms() < q->deadline_ms) {
        (void)poll(NULL, 0, COPY_POLL_MS);
        return true;
    }
    q->is_copying = true;
    return false;
}

/* Unlike for cli_ask(), a compacted history is no failure, nor is a cluster
 * that is too old for jobs. */
static int fetch(struct why_question *q, ProtobufCMessage *op,
                 Pb__ClientMessage__ResultCase want)
{
    const Pb__ClientRequest request = request_of(op);
    struct ask ask = ask_of(&request);
    struct answer answer;
    void *memory = NULL;
    const enum baton_status status = client_ask(q->c->b, &ask, &answer);
    const Pb__ClientMessage *m = answer_decode(&answer, &memory);
    const bool fits = m != NULL && m->result_case == want;
    int rc = CLI_DONE;
    if (status == BATON_OK && fits) {
        take_result(q, m);
    } else if (status == BATON_COMPACTED && fits &&
               want == PB__CLIENT_MESSAGE__RESULT_EVENTS) {
        if (!awaits_copy(q, m)) {
            why_search_compacted(&q->search, m->events->horizon);
        }
    } else if (status == BATON_OK) {
        rc = cli_fail(q->c, BATON_UNSUPPORTED,
                      "the node's answer has an unexpected type");
    } else if (status != BATON_UNSUPPORTED ||
               want != PB__CLIENT_MESSAGE__RESULT_JOBS) {
        rc = q->is_quiet ? cli_exit_of(status)
                         : cli_fail(q->c, status, answer.message);
    }
    answer_free(&answer);
    free(memory);
    return rc;
}

static int read_present(struct why_question *q)
{
    int rc = CLI_DONE;
    Pb__GetSessions sessions = PB__GET_SESSIONS__INIT;
    sessions.namespace_ = q->scope.namespace_name;
    sessions.group = q->scope.group;
    sessions.consistency = q->consistency;
    for (int list = 0; rc == CLI_DONE && list < 2; list += q->cursor == 0) {
        sessions.contenders = list == 1;
        sessions.cursor = q->cursor;
        rc = fetch(q, &sessions.base, PB__CLIENT_MESSAGE__RESULT_SESSIONS);
    }
    Pb__GetJobs jobs = PB__GET_JOBS__INIT;
    jobs.namespace_ = q->scope.namespace_name;
    jobs.job = q->scope.group;
    jobs.consistency = q->consistency;
    return rc != CLI_DONE
               ? rc
               : fetch(q, &jobs.base, PB__CLIENT_MESSAGE__RESULT_JOBS);
}

static int read_history(struct why_question *q)
{
    int rc = CLI_DONE;
    struct why_range range;
    Pb__GetEvents op = PB__GET_EVENTS__INIT;
    op.namespace_ = q->scope.namespace_name;
    op.group = q->scope.group;
    op.seen = q->head;
    op.timeline = true;
    q->deadline_ms = client_now_ms() + q->c->timeout_ms;
    why_search_begin(&q->search, q->head);
    while (rc == CLI_DONE && why_search_next(&q->search, &range)) {
        op.from = range.from;
        op.to = range.to;
        rc = fetch(q, &op.base, PB__CLIENT_MESSAGE__RESULT_EVENTS);
    }
    return rc;
}

static int read_all(struct why_question *q, Pb__Consistency consistency)
{
    q->consistency = consistency;
    const int rc = read_present(q);
    return rc == CLI_DONE ? read_history(q) : rc;
}

static bool is_empty(const struct story *story)
{
    return story->lines_n == 0 && story->spans_n == 0;
}

static bool has_story(struct why_question *q)
{
    struct story story;
    story_init(&story, &q->search);
    const bool found = !is_empty(&story);
    story_fini(&story);
    return found;
}

/* The reads are stale ones, because people also ask why during an outage. But
 * a node that has just started may not have applied its log yet, so an empty
 * story is read again through the Raft leader. If there is none, only a node
 * that has had one since its start may say that there was no session. */
static int read_story(struct why_question *q)
{
    struct why_question again = *q;
    int rc = read_all(q, PB__CONSISTENCY__STALE);
    const bool had_leader = q->age.kind != CLI_AGE_UNKNOWN;
    if (rc != CLI_DONE || q->is_copying || has_story(q) ||
        (had_leader && q->age.ms > OLD_VIEW_MS)) {
        return rc;
    }
    again.is_quiet = had_leader;
    rc = read_all(&again, PB__CONSISTENCY__LINEARIZABLE);
    if (rc != CLI_DONE) {
        facts_fini(&again.search.facts);
        return had_leader ? CLI_DONE : rc;
    }
    facts_fini(&q->search.facts);
    *q = again;
    return CLI_DONE;
}

/* --- printing ------------------------------------------------------------- */

static bool is_same_day(uint64_t x_ms, uint64_t y_ms)
{
    return strcmp(cli_time_local(x_ms, TIME_DAY).text,
                  cli_time_local(y_ms, TIME_DAY).text) == 0;
}

static struct time_text time_near(uint64_t wall_ms, uint64_t asked_ms)
{
    return cli_time_local(wall_ms, is_same_day(wall_ms, asked_ms) ? TIME_CLOCK
                                                                  : TIME_FULL);
}

static void print_edge(const char *word, uint64_t wall_ms, uint64_t asked_ms,
                       const char *why)
{
    (void)printf("    %s %s: %s\n", word, time_near(wall_ms, asked_ms).text,
                 why);
}

static void print_term(const struct why_question *q,
                       const struct story_span *term)
{
    const uint64_t asked_ms = q->at.from != 0 ? q->at.from : q->search.now_ms;
    (void)printf("  %s %s %s (session %llu, epoch %llu)\n", term->who,
                 q->at.from != 0 ? "led" : "leads", term->about->baton,
                 (unsigned long long)term->session,
                 (unsigned long long)term->epoch);
    if (term->begin != NULL) {
        print_edge("since", term->begin->wall_ms, asked_ms,
                   sentence_why_won(term->begin).text);
    }
    if (term->to_ms != UINT64_MAX) {
        print_edge("until", term->to_ms, asked_ms,
                   term->end != NULL ? sentence_why_ended(term->end).text
                                     : "at the latest; its end was erased");
    }
}

static struct why_range moment_of(const struct why_question *q)
{
    return q->at.from != 0 ? q->at : (struct why_range){UINT64_MAX, UINT64_MAX};
}

static void print_outages(const struct why_question *q)
{
    for (size_t i = 0; i < q->search.facts.n; i++) {
        const struct fact *f = &q->search.facts.all[i];
        if (!story_is_outage_in(f, moment_of(q))) {
            continue;
        }
        (void)printf(
            f->restored ? "  The history from %s until the restore at %s is "
                          "lost.\n  These were the leaders before:\n"
                        : "  The cluster had an outage between %s and %s.\n"
                          "  Leaders kept their terms in it, but stopped their "
                          "work when their leases ran out:\n",
            time_near(f->outage_from_ms, q->at.from).text,
            time_near(f->wall_ms, q->at.from).text);
    }
}

static void print_leaders(const struct why_question *q,
                          const struct story *story)
{
    static const enum fact_level order[] = {FACT_OF_GROUP, FACT_OF_ROLE,
                                            FACT_OF_PARTITION, FACT_OF_DEVICE};
    if (q->at.from == 0) {
        (void)printf("\nNow\n");
    } else {
        (void)printf("\nAt %s", cli_time_local(q->at.from, TIME_FULL).text);
        if (q->at.to - q->at.from > 1000) {
            (void)printf(", up to %s",
                         cli_time_local(q->at.to, TIME_CLOCK).text);
        }
        (void)printf("\n");
    }
    print_outages(q);
    size_t n = 0;
    for (size_t level = 0; level < countof(order); level++) {
        for (size_t i = 0; i < story->spans_n; i++) {
            const struct story_span *term = &story->spans[i];
            if (term->epoch != 0 && term->about->level == order[level] &&
                story_span_overlaps(term, moment_of(q))) {
                print_term(q, term);
                n++;
            }
        }
    }
    if (n == 0) {
        (void)printf(q->at.from != 0 ? "  The history shows no leader.\n"
                                     : "  Nobody leads.\n");
        if (q->c->role.name != NULL) {
            cli_roles_advise(q->c);
        }
    }
}

static void print_text(const struct why_question *q, const struct story *story)
{
    for (size_t i = 0; i < story->lines_n; i++) {
        const struct story_line *line = &story->lines[i];
        if (i == 0 || !is_same_day(line->wall_ms, line[-1].wall_ms)) {
            (void)printf("%s\n", cli_time_local(line->wall_ms, TIME_DAY).text);
        }
        const bool is_asked =
            line->wall_ms >= q->at.from && line->wall_ms <= q->at.to;
        (void)printf("%c %s  %s\n", is_asked ? '>' : ' ',
                     cli_time_local(line->wall_ms, TIME_CLOCK).text,
                     line->text);
    }
    if (story->lines_n == 0) {
        (void)printf("Nothing changed from %s until %s.\n",
                     cli_time_local(story->from_ms, TIME_FULL).text,
                     q->search.until_ms < q->search.now_ms
                         ? cli_time_local(q->search.until_ms, TIME_FULL).text
                         : "now");
    }
    print_leaders(q, story);
}

/* A story can exceed the buffer of cli_json_begin(). */
static void print_json(const struct why_question *q, const struct story *story)
{
    const size_t bytes = 2 * story_json_bytes(story);
    char *text = malloc(bytes);
    ASSERT(text != NULL);
    struct json_writer w;
    json_init(&w, text, bytes);
    json_object_begin(&w);
    story_json(&w, story);
    json_key(&w, "leaders");
    story_json_terms(&w, story, moment_of(q));
    json_object_end(&w);
    const size_t n = json_finish(&w);
    ASSERT(n > 0);
    (void)puts(text);
    free(text);
}

/* Without a session, the story tells no restore, but one may hide a session. */
static void name_lost_history(const struct why_question *q,
                              const struct story *story, char *out,
                              size_t out_bytes)
{
    const struct why_range asked = {story->from_ms, q->search.until_ms};
    for (size_t i = 0; i < q->search.facts.n; i++) {
        const struct fact *f = &q->search.facts.all[i];
        if (story_is_outage_in(f, asked) && f->restored) {
            (void)snprintf(
                out, out_bytes,
                "The history from %s until the restore at %s is lost, so a "
                "session of that time is unknown.",
                cli_time_local(f->outage_from_ms, TIME_FULL).text,
                cli_time_local(f->wall_ms, TIME_FULL).text);
        }
    }
}

/* Says why the story only begins at `from`. */
static void explain_gap(const struct why_question *q, const char *from,
                        char *out, size_t out_bytes)
{
    if (q->search.extent != WHY_COMPACTED) {
        (void)snprintf(out, out_bytes,
                       "There are too many changes, so those before %s are "
                       "left out: use --at with an earlier time.",
                       from);
    } else if (q->is_copying) {
        (void)snprintf(out, out_bytes,
                       "The nodes are still copying the history before %s: try "
                       "again later to see it.",
                       from);
    } else {
        (void)snprintf(out, out_bytes,
                       "The history before %s was compacted (events-keep, "
                       "events-keep-hours).",
                       from);
    }
}

static int print_story(const struct why_question *q, const struct story *story)
{
    char gap[200] = "";
    const struct time_text from = cli_time_local(story->from_ms, TIME_FULL);
    const bool compacted = q->search.extent == WHY_COMPACTED;
    if (q->search.extent != WHY_COMPLETE) {
        explain_gap(q, from.text, gap, sizeof gap);
    }
    if (moment_of(q).to < story->from_ms) {
        return cli_fail(q->c, compacted ? BATON_COMPACTED : BATON_LIMIT, gap);
    }
    if (is_empty(story)) {
        char text[1100];
        char lost[256] = "";
        name_lost_history(q, story, lost, sizeof lost);
        (void)snprintf(
            text, sizeof text,
            "%s had no session %s %s: check the name, or try --since "
            "7d%s%s%s%s",
            cli_scope_text(&q->scope), q->at.from != 0 ? "around" : "since",
            q->at.from != 0 ? cli_time_local(q->at.from, TIME_FULL).text
                            : from.text,
            gap[0] != '\0' || lost[0] != '\0' ? ". " : "", gap,
            gap[0] != '\0' && lost[0] != '\0' ? " " : "", lost);
        return cli_fail(q->c, BATON_NOT_FOUND, text);
    }
    if (q->c->json) {
        print_json(q, story);
    } else {
        (void)printf("%s%s", gap, gap[0] != '\0' ? "\n\n" : "");
        print_text(q, story);
    }
    return CLI_DONE;
}

/* --- arguments ------------------------------------------------------------ */

static int take_time(struct why_question *q, const char *text, bool is_moment)
{
    const char *flag = is_moment ? "--at" : "--since";
    struct typed_time time;
    if (!cli_time_read(text, q->search.now_ms, &time)) {
        return cli_usage(q->c,
                         "%s must be a time such as 14:02, \"yesterday 9:30\", "
                         "2027-01-31T14:02:07Z or 90m, not \"%.64s\"",
                         flag, text);
    }
    if (time.ms > q->search.now_ms) {
        return cli_usage(q->c, "%s %s is in the future: it is %s", flag, text,
                         cli_time_local(q->search.now_ms, TIME_FULL).text);
    }
    q->search.since_ms = time.ms;
    q->search.until_ms = UINT64_MAX;
    if (is_moment) {
        q->at = (struct why_range){time.ms, time.ms + time.length_ms - 1};
        q->search.since_ms -= min_u64(time.ms, AROUND_MS);
        q->search.until_ms = q->at.to + AROUND_MS;
    }
    return CLI_DONE;
}

static int take_args(struct why_question *q)
{
    const char *at = NULL;
    const char *since = NULL;
    const struct option_row options[] = {
        {"--at", OPTION_TEXT, &at},
        {"--since", OPTION_TEXT, &since},
        {"--role", OPTION_TEXT, &q->c->role.name},
        {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX] = {NULL};
    int n = 0;
    int rc = cli_parse(q->c, options, 1, args, &n);
    if (rc == CLI_DONE) {
        rc = n == 0 ? cli_usage(q->c, "NAMESPACE/GROUP is missing")
                    : cli_parse_group(q->c, args[0], 2, &q->scope);
    }
    if (rc != CLI_DONE) {
        return rc;
    }
    q->search.facts.role = q->c->role.name;
    names_form(q->scope.group, q->c->role.parent);
    if (at != NULL) {
        return since != NULL ? cli_usage(q->c, "give --at or --since, not both")
                             : take_time(q, at, true);
    }
    return take_time(q, since != NULL ? since : "1h", false);
}

int cli_why(struct cli *c)
{
    struct why_question q = {
        .c = c,
        .search = {.now_ms = system_clock_ms(CLOCK_REALTIME),
                   .events_max = STORY_EVENTS_MAX}};
    int rc = take_args(&q);
    rc = rc == CLI_DONE ? cli_connect(c, NULL) : rc;
    rc = rc == CLI_DONE ? read_story(&q) : rc;
    if (rc == CLI_DONE) {
        struct story story;
        story_init(&story, &q.search);
        rc = print_story(&q, &story);
        story_fini(&story);
    }
    facts_fini(&q.search.facts);
    return rc;
}
