#include "node/events/node_why.h"

#include <stdlib.h>

#include "domain/period.h"
#include "health/why/story.h"
#include "node/node_state.h"
#include "session/shared/jobs.h"

/* The story is made within one turn, and these keep that short. */
#define WHY_EVENTS_MAX   1000u
#define WHY_SESSIONS_MAX 1000u
/* This much of the request's time is left for the look-ups. */
#define LOOKUPS_MS 1000u

struct why_read {
    struct history_read next; /* `conn` is the ticket, and `id` our serial */
    struct why_search search;
};

static void release(struct why_read **place)
{
    facts_fini(&(*place)->search.facts);
    free(*place);
    *place = NULL;
}

static void finish(struct node *n, struct why_read **place)
{
    struct why_read *w = *place;
    struct story story;
    why_search_stop(&w->search);
    story_init(&story, &w->search);
    turn_charge(n, WORK_STEP, w->search.facts.n);
    node_http_story(n, w->next.conn, &story);
    story_fini(&story);
    release(place);
}

static void advance(struct node *n, struct why_read **place)
{
    struct why_read *w = *place;
    struct why_range range;
    if (n->now_ms + LOOKUPS_MS >= w->next.deadline_ms) {
        why_search_stop(&w->search);
    }
    const bool more = why_search_next(&w->search, &range);
    w->next.from = range.from;
    w->next.to = range.to;
    if (!more || !node_queue_history(n, &w->next)) {
        finish(n, place);
    }
}

/* False: some sessions didn't fit. */
static bool add_sessions(struct node *n, const struct asked *asked,
                         bool contenders, struct facts *facts)
{
    Pb__SessionInfo *sessions[WHY_SESSIONS_MAX];
    Pb__SessionsResult result = PB__SESSIONS_RESULT__INIT;
    result.sessions = sessions;
    struct session_page page = {.out = &result, .limit = WHY_SESSIONS_MAX};
    (contenders ? node_sessions_contenders : node_sessions_page)(n, 0, asked,
                                                                 &page);
    facts_add_sessions(facts, &result);
    return result.next == 0;
}

static void add_present(struct node *n, const struct asked *asked,
                        struct why_search *search)
{
    Pb__GetJobs get = PB__GET_JOBS__INIT;
    Pb__JobsResult jobs;
    get.namespace_ = asked->parts[ASKED_NAMESPACE];
    get.job = asked->parts[ASKED_GROUP];
    turn_charge(n, WORK_STEP,
                registry_jobs(n->registry, &get, &n->answer, &jobs));
    facts_add_runs(&search->facts, &jobs);
    search->lacks_sessions = !add_sessions(n, asked, false, &search->facts);
    search->lacks_sessions |= !add_sessions(n, asked, true, &search->facts);
}

void node_why_request(struct node *n, const struct read *read,
                      const Pb__Path *path)
{
    struct asked asked;
    struct refusal r = {BATON_OK, REASON_NONE, 0};
    asked_of(&asked, path);
    r.status = registry_ask(n->registry, &asked, &r.reason, &r.detail);
    size_t i = 0;
    while (i < WHY_READS_MAX && n->why.all[i] != NULL) {
        i++;
    }
    if (i == WHY_READS_MAX) {
        r = (struct refusal){BATON_BUSY, REASON_READS_NODE, WHY_READS_MAX};
    }
    if (r.status != BATON_OK ||
        !node_map_serves(n, asked.keys[ASKED_NAMESPACE], &r)) {
        node_http_refuse(n, read->conn, r.status, r.reason, r.detail);
        return;
    }
    const uint64_t last_ms = read->since != 0 ? read->since : PERIOD_HOUR_MS;
    struct why_read *w = malloc(sizeof *w);
    ASSERT(w != NULL);
    *w = (struct why_read){
        .next = {.used = true,
                 .for_why = true,
                 .conn = read->conn,
                 .id = ++n->why.serial,
                 .deadline_ms = read->deadline_ms,
                 .limit = WHY_EVENTS_MAX},
        .search = {.since_ms = n->wall_ms - min_u64(last_ms, n->wall_ms),
                   .until_ms = UINT64_MAX,
                   .now_ms = n->wall_ms,
                   .events_max = WHY_EVENTS_MAX},
    };
    n->why.all[i] = w;
    spelling_copy(asked.keys[ASKED_NAMESPACE], w->next.namespace_name);
    spelling_copy(asked.keys[ASKED_GROUP], w->next.group);
    w->next.wish =
        timeline_has_group(w->next.group) ? HISTORY_STORY : HISTORY_EVENTS;
    add_present(n, &asked, &w->search);
    why_search_begin(&w->search, n->applied);
    advance(n, &n->why.all[i]);
}

void node_why_page(struct node *n, const struct history_read *h,
                   enum baton_status status, const Pb__EventsResult *page)
{
    for (size_t i = 0; i < WHY_READS_MAX; i++) {
        struct why_read *w = n->why.all[i];
        if (w == NULL || w->next.id != h->id) {
            continue;
        }
        if (status == BATON_OK) {
            why_search_take(&w->search, page);
        } else if (status == BATON_COMPACTED) {
            why_search_compacted(&w->search, node_history_from(n, h->wish));
        } else {
            finish(n, &n->why.all[i]);
            return;
        }
        advance(n, &n->why.all[i]);
    }
}

void node_why_tick(struct node *n)
{
    for (size_t i = 0; i < WHY_READS_MAX; i++) {
        if (n->why.all[i] != NULL &&
            n->why.all[i]->next.deadline_ms <= n->now_ms) {
            finish(n, &n->why.all[i]);
        }
    }
}

void node_why_fini(struct node *n)
{
    for (size_t i = 0; i < WHY_READS_MAX; i++) {
        if (n->why.all[i] != NULL) {
            release(&n->why.all[i]);
        }
    }
}
