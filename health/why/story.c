#include "health/why/story.h"

#include <stdlib.h>
#include <string.h>

#include "domain/order.h"
#include "health/why/sentences.h"
#include "util/growing.h"

/* A goodbye follows its attach after one round trip and one commit. */
#define GOODBYE_MS 2000
/* A session that an outage has cost its lease ends within this time. */
#define AFTER_OUTAGE_MS 60000

/* The state while a story is made. */
struct narrator {
    struct story *story;
    const struct facts *facts;
    struct map names;    /* by session */
    struct map sessions; /* their spans */
    struct map terms;    /* the spans that last, by session */
    struct map holders;  /* the same, by the baton's hash */
};

static const char *name_of(const struct narrator *n, uint64_t session)
{
    const char *name = map_get(&n->names, session);
    return name != NULL ? name : "an unknown session";
}

static void learn_name(struct narrator *n, const struct fact *f)
{
    /* A vacant role names its last holder. */
    const uint64_t session = f->session != 0 ? f->session : f->previous_session;
    if (session != 0 && f->who[0] != '\0' &&
        map_get(&n->names, session) == NULL) {
        map_put(&n->names, session, f->who);
    }
}

/* Finds a fact of that revision by kind, level, and the sessions that `like`
 * has. Of several partitions, it takes the first, whose reasons are the same.
 */
static const struct fact *find(const struct narrator *n,
                               const struct fact *like)
{
    for (size_t i = facts_find(n->facts, like->revision);
         i < n->facts->n && n->facts->all[i].revision == like->revision; i++) {
        const struct fact *f = &n->facts->all[i];
        if (f->kind == like->kind && f->level == like->level &&
            (like->session == 0 || f->session == like->session) &&
            (like->previous_session == 0 ||
             f->previous_session == like->previous_session)) {
            return f;
        }
    }
    return NULL;
}

static const struct fact *find_opening(const struct narrator *n,
                                       uint64_t session)
{
    return find(n, &(struct fact){.kind = FACT_OPENED,
                                  .revision = session,
                                  .session = session});
}

/* Each waiter of these commands leads its own host, which means nothing. */
static bool is_trivial(const struct narrator *n, const struct fact *about,
                       uint64_t session)
{
    const struct fact *opened = find_opening(n, session);
    return about->level == FACT_OF_DEVICE && opened != NULL &&
           (strcmp(opened->text, "baton elect") == 0 ||
            strcmp(opened->text, "baton once") == 0);
}

/* --- spans ---------------------------------------------------------------- */

static struct story_span *add_span(const struct narrator *n,
                                   const struct fact *about, uint64_t session)
{
    struct story_span *span = &n->story->spans[n->story->spans_n++];
    *span = (struct story_span){.session = session,
                                .who = name_of(n, session),
                                .about = about,
                                .to_ms = UINT64_MAX};
    return span;
}

static struct story_span *session_of(struct narrator *n, const struct fact *f)
{
    struct story_span *span = map_get(&n->sessions, f->session);
    if (span == NULL) {
        span = add_span(n, f, f->session);
        span->begin = find_opening(n, f->session);
        map_put(&n->sessions, f->session, span);
    }
    return span;
}

static void end_term(struct narrator *n, struct story_span *term,
                     const struct fact *end)
{
    term->end = end;
    term->to_ms = end->wall_ms;
    (void)map_take(&n->terms, term->session, term);
    (void)map_take(&n->holders, order_name(0, term->about->baton), term);
}

/* Returns the lasting term of the fact's session, or of its previous one. */
static struct story_span *term_of(struct narrator *n, const struct fact *f,
                                  bool previous)
{
    const uint64_t session = previous ? f->previous_session : f->session;
    const uint64_t epoch = previous ? f->previous_epoch : f->epoch;
    const uint64_t key = order_name(0, f->baton);
    struct story_span *term = map_get(&n->holders, key);
    if (term != NULL && term->session == session) {
        return term;
    }
    if (term != NULL) {
        /* Its end was erased together with a member of the room. */
        end_term(n, term, f);
        term->end = NULL;
    }
    term = add_span(n, f, session);
    term->epoch = epoch;
    term->begin = find(n, &(struct fact){.kind = FACT_BATON,
                                         .level = f->level,
                                         .revision = epoch,
                                         .session = session});
    map_put(&n->terms, session, term);
    map_put(&n->holders, key, term);
    return term;
}

/* A worker's partitions end with it, and have no events of their own. Call it
 * after the other facts of the revision. */
static void end_remaining_terms(struct narrator *n, const struct fact *closed)
{
    struct story_span *term = NULL;
    while ((term = map_get(&n->terms, closed->session)) != NULL) {
        end_term(n, term, closed);
    }
}

/* --- lines ---------------------------------------------------------------- */

static void add_line(const struct narrator *n, struct story_line line,
                     const char *text)
{
    struct story *s = n->story;
    /* A later erasure explains why the story is empty. */
    if (line.wall_ms < s->from_ms || (line.wall_ms > s->search->until_ms &&
                                      line.fact->kind != FACT_FORGOTTEN)) {
        return;
    }
    line.place = s->lines_n;
    line.text = strdup(text);
    ASSERT(line.text != NULL);
    s->lines[s->lines_n++] = line;
}

/* True for a device's baton, if the line about the group's says the same. */
static bool is_implied(const struct narrator *n, const struct fact *f,
                       bool is_loss)
{
    if (f->level != FACT_OF_DEVICE) {
        return false;
    }
    const struct fact *of_group =
        find(n, &(struct fact){.kind = f->kind,
                               .revision = f->revision,
                               .session = is_loss ? 0 : f->session,
                               .previous_session =
                                   is_loss ? f->previous_session : 0});
    return is_trivial(n, f, is_loss ? f->previous_session : f->session) ||
           (of_group != NULL &&
            (is_loss || of_group->win_reason != WIN_REASON(SAME_DEVICE)));
}

static void tell(const struct narrator *n, const struct fact *f)
{
    const char *who = f->session != 0 ? name_of(n, f->session) : "";
    if (!is_implied(n, f, false)) {
        add_line(
            n,
            (struct story_line){.wall_ms = f->wall_ms, .fact = f, .who = who},
            sentence_of_fact(f, who).text);
    }
}

static void tell_loss(const struct narrator *n, const struct fact *f)
{
    const struct story *s = n->story;
    const struct fact *last =
        s->lines_n > 0 ? s->lines[s->lines_n - 1].fact : f;
    const bool follows =
        last->kind == FACT_CLOSED && last->session == f->previous_session;
    const char *who = name_of(n, f->previous_session);
    if (!is_implied(n, f, true)) {
        add_line(
            n,
            (struct story_line){
                .wall_ms = f->wall_ms, .fact = f, .is_loss = true, .who = who},
            sentence_of_loss(f, who, follows).text);
    }
}

/* A run's times are from another reading of the clock than those of events, so
 * they may lie just outside its term. */
static void tell_run(const struct narrator *n, const struct fact *f)
{
    uint64_t wall_ms = f->wall_ms;
    for (size_t i = 0; i < n->story->spans_n; i++) {
        const struct story_span *term = &n->story->spans[i];
        if (term->epoch == f->epoch && term->begin != NULL) {
            wall_ms = max_u64(min_u64(wall_ms, term->to_ms - 1),
                              term->begin->wall_ms);
        }
    }
    add_line(n, (struct story_line){.wall_ms = wall_ms, .fact = f, .who = ""},
             f->text);
}

/* --- facts ---------------------------------------------------------------- */

static void take_loss(struct narrator *n, const struct fact *f)
{
    struct story_span *term = term_of(n, f, true);
    /* An idle holder gets a new epoch with its first work, which is no news.
     * After until_ms, the search has dropped the end of that epoch. */
    if (f->session == f->previous_session &&
        f->wall_ms <= n->story->search->until_ms) {
        term->epoch = f->epoch;
        return;
    }
    end_term(n, term, f);
    tell_loss(n, f);
}

/* To report a crash, another tab first resumes the dead tab's session. */
static bool reports_crash(const struct narrator *n, const struct fact *attach)
{
    const struct fact *end = n->facts->all + n->facts->n;
    for (const struct fact *f = attach + 1;
         f < end && f->wall_ms <= attach->wall_ms + GOODBYE_MS; f++) {
        if (f->kind <= FACT_CLOSED && f->session == attach->session) {
            return f->end_reason == END_REASON(CRASHED);
        }
    }
    return false;
}

static void take_session(struct narrator *n, const struct fact *f)
{
    struct story_span *span = session_of(n, f);
    /* Each renewal over HTTP may reach another relay. An attach without an
     * origin only delivers a goodbye. */
    const bool is_routine =
        f->kind == FACT_ATTACHED && !span->detached &&
        (f->transport == PB__TRANSPORT__TRANSPORT_HTTP_API ||
         f->text[0] == '\0');
    span->detached = f->kind == FACT_DETACHED;
    if (f->kind == FACT_CLOSED) {
        span->end = f;
        span->to_ms = f->wall_ms;
    }
    if (!is_routine && !(f->kind == FACT_ATTACHED && reports_crash(n, f))) {
        tell(n, f);
    }
}

/* Tells the facts of one revision: causes and losses first, then grants. */
static void take_revision(struct narrator *n, const struct fact *first,
                          const struct fact *end)
{
    for (const struct fact *f = first; f < end; f++) {
        if (f->kind <= FACT_CLOSED) {
            take_session(n, f);
        } else if (f->previous_session != 0) {
            take_loss(n, f);
        } else if (f->kind == FACT_FORGOTTEN ||
                   (f->kind != FACT_BATON && f->session != 0)) {
            tell(n, f);
        }
    }
    for (const struct fact *f = first; f < end; f++) {
        if (f->kind == FACT_CLOSED) {
            end_remaining_terms(n, f);
        } else if (f->kind == FACT_BATON && f->session != 0 &&
                   f->session != f->previous_session) {
            (void)term_of(n, f, false);
            tell(n, f);
        }
    }
}

static void take_facts(struct narrator *n)
{
    const struct fact *all = n->facts->all;
    const size_t present_n = facts_find(n->facts, 1);
    const uint64_t known_from = n->story->search->known_from;
    for (size_t i = 0; i < n->facts->n; i++) {
        learn_name(n, &all[i]);
    }
    for (size_t i = 0; i < present_n; i++) {
        if (all[i].kind == FACT_IS_OPEN && all[i].session < known_from) {
            (void)session_of(n, &all[i]);
        } else if (all[i].kind == FACT_LEADS && all[i].epoch < known_from) {
            (void)term_of(n, &all[i], false);
        }
    }
    for (size_t i = facts_find(n->facts, known_from); i < n->facts->n;) {
        const size_t end = facts_find(n->facts, all[i].revision + 1);
        take_revision(n, &all[i], &all[end]);
        i = end;
    }
    for (size_t i = 0; i < present_n; i++) {
        if (all[i].kind == FACT_RUN) {
            tell_run(n, &all[i]);
        }
    }
}

static void keep_relevant_spans(const struct narrator *n)
{
    struct story *s = n->story;
    const struct why_range ms = {s->from_ms, s->search->until_ms};
    size_t kept_n = 0;
    for (size_t i = 0; ms.from <= ms.to && i < s->spans_n; i++) {
        const struct story_span *span = &s->spans[i];
        /* Such a beginning was erased, or lies after until_ms. */
        const bool is_orphan =
            span->begin == NULL &&
            max_u64(span->session, span->about->previous_epoch) >=
                s->search->known_from;
        if (story_span_overlaps(span, ms) && !is_orphan &&
            !is_trivial(n, span->about, span->session)) {
            s->spans[kept_n++] = *span;
        }
    }
    s->spans_n = kept_n;
}

/* Outages alone make no story: the name may be misspelled. */
static void tell_outages(const struct narrator *n)
{
    for (size_t i = 0; n->story->spans_n > 0 && i < n->facts->n; i++) {
        const struct fact *f = &n->facts->all[i];
        if (f->kind == FACT_OUTAGE) {
            struct story_line line = {
                .wall_ms = f->outage_from_ms, .fact = f, .who = ""};
            add_line(n, line, sentence_of_outage(f).text);
            line.wall_ms = f->wall_ms;
            add_line(n, line, sentence_of_fact(f, "").text);
        }
    }
}

static int rank_of(const struct story_line *line)
{
    if (line->fact->kind != FACT_OUTAGE) {
        return 0;
    }
    return line->wall_ms == line->fact->wall_ms ? -1 : 1;
}

static int compare_lines(const void *left, const void *right)
{
    const struct story_line *x = left;
    const struct story_line *y = right;
    if (x->wall_ms != y->wall_ms) {
        return x->wall_ms < y->wall_ms ? -1 : 1;
    }
    /* An outage begins after all else of its time, and ends before. */
    const int order = rank_of(x) - rank_of(y);
    return order != 0 ? order : (x->place > y->place) - (x->place < y->place);
}

/* A tab that contends only for named roles observes the built-in ones. The
 * history doesn't record who contends, so no tab is called an observer then. */
static void hide_observers_beside_roles(struct facts *facts)
{
    bool has_roles = facts->role != NULL;
    for (size_t i = 0; i < facts->n; i++) {
        has_roles |= facts->all[i].level == FACT_OF_ROLE;
    }
    for (size_t i = 0; has_roles && i < facts->n; i++) {
        facts->all[i].observer = false;
    }
}

/* The cluster sees only that a session has stopped answering. */
static void blame_outages(struct facts *facts)
{
    uint64_t until_ms = 0;
    for (size_t i = 0; i < facts->n; i++) {
        struct fact *f = &facts->all[i];
        if (f->kind == FACT_OUTAGE && !f->restored) {
            until_ms = f->wall_ms + AFTER_OUTAGE_MS;
        }
        f->follows_outage = f->wall_ms < until_ms &&
                            (f->end_reason == END_REASON(SILENT) ||
                             f->end_reason == END_REASON(DISCONNECTED) ||
                             f->end_reason == END_REASON(RELAY_LOST) ||
                             f->end_reason == END_REASON(LEASE_EXPIRED));
    }
}

void story_init(struct story *story, struct why_search *search)
{
    ASSERT(search->extent != WHY_SEARCHING);
    facts_sort(&search->facts);
    hide_observers_beside_roles(&search->facts);
    blame_outages(&search->facts);
    /* A fact can end one term and begin another. */
    const size_t most = 2 * search->facts.n + 1;
    *story = (struct story){
        .search = search,
        .from_ms = search->extent == WHY_COMPLETE ? search->since_ms
                                                  : search->known_from_ms,
        .spans = calloc(most, sizeof *story->spans),
        .lines = calloc(most, sizeof *story->lines),
    };
    ASSERT(story->spans != NULL && story->lines != NULL);
    struct narrator n = {.story = story, .facts = &search->facts};
    take_facts(&n);
    keep_relevant_spans(&n);
    tell_outages(&n);
    qsort(story->lines, story->lines_n, sizeof *story->lines, compare_lines);
    map_fini(&n.names);
    map_fini(&n.sessions);
    map_fini(&n.terms);
    map_fini(&n.holders);
}

void story_fini(struct story *story)
{
    for (size_t i = 0; i < story->lines_n; i++) {
        free(story->lines[i].text);
    }
    free(story->lines);
    free(story->spans);
    *story = (struct story){0};
}
