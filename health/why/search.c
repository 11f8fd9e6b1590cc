#include "health/why/search.h"

#define CHUNK_FIRST 256u
/* Chunks grow until they take this many pages. They must grow fast, because a
 * recovery leaves a huge gap between revisions. */
#define CHUNK_PAGES 4u
/* Each costs a round trip. Beyond them, a story only lacks old beginnings. */
#define LOOKUPS_MAX 256u

/* Finds the newest beginning before `below` to which a fact refers. */
static void plan_lookup(struct why_search *s, uint64_t below)
{
    s->lookup = 0;
    for (size_t i = 0; s->lookups_n < LOOKUPS_MAX && i < s->facts.n; i++) {
        const struct fact *f = &s->facts.all[i];
        if (f->kind == FACT_RUN ||
            (f->revision != 0 && f->revision < s->known_from)) {
            continue;
        }
        const uint64_t begins[] = {f->session, f->epoch, f->previous_epoch};
        for (size_t j = 0; j < countof(begins); j++) {
            if (begins[j] < below && begins[j] >= s->horizon) {
                s->lookup = max_u64(s->lookup, begins[j]);
            }
        }
    }
    s->lookups_n++;
}

static void end_chunks(struct why_search *s, enum why_extent extent)
{
    s->extent = extent;
    plan_lookup(s, s->known_from);
}

static void begin_chunk(struct why_search *s)
{
    if (s->known_from <= s->horizon) {
        end_chunks(s, s->horizon > 1 ? WHY_COMPACTED : WHY_COMPLETE);
        return;
    }
    s->chunk.length = min_u64(s->chunk.length, s->known_from - s->horizon);
    s->chunk.from = s->known_from - s->chunk.length;
    s->chunk.next = s->chunk.from;
    s->chunk.from_ms = 0;
    s->chunk.pages_n = 0;
    s->chunk.facts_before_n = s->facts.n;
}

static void end_chunk(struct why_search *s)
{
    s->known_from = s->chunk.from;
    if (s->chunk.from_ms != 0) {
        s->known_from_ms = s->chunk.from_ms;
    }
    if (s->chunk.from_ms > s->until_ms) {
        facts_keep_ends(&s->facts, s->known_from);
    }
    if (s->known_from_ms < s->since_ms) {
        end_chunks(s, WHY_COMPLETE);
        return;
    }
    s->chunk.length *= s->chunk.pages_n < CHUNK_PAGES ? 2 : 1;
    begin_chunk(s);
}

static void shrink_chunk(struct why_search *s)
{
    facts_truncate(&s->facts, s->chunk.facts_before_n);
    s->chunk.length /= 4;
    if (s->chunk.length == 0) {
        end_chunks(s, WHY_TRUNCATED);
    } else {
        begin_chunk(s);
    }
}

void why_search_begin(struct why_search *s, uint64_t head)
{
    s->known_from = head + 1;
    s->known_from_ms = s->now_ms;
    s->horizon = 1;
    s->present_n = s->facts.n;
    s->chunk.length = CHUNK_FIRST;
    begin_chunk(s);
}

bool why_search_next(const struct why_search *s, struct why_range *out)
{
    *out = s->extent == WHY_SEARCHING
               ? (struct why_range){s->chunk.next, s->known_from - 1}
               : (struct why_range){s->lookup, s->lookup};
    return out->from != 0;
}

/* Of a look-up, the story needs only beginnings, and only so many. */
static bool is_wanted(const struct why_search *s, const Pb__Event *e)
{
    return s->extent == WHY_SEARCHING ||
           ((e->session == e->revision || e->epoch == e->revision) &&
            s->facts.n - s->present_n < 2 * s->events_max);
}

void why_search_take(struct why_search *s, const Pb__EventsResult *page)
{
    uint64_t from_ms = page->from_wall_ms;
    for (size_t i = 0; i < page->n_batches; i++) {
        for (size_t j = 0; j < page->batches[i]->n_events; j++) {
            const Pb__Event *e = page->batches[i]->events[j];
            /* An older node doesn't say where its search began. */
            from_ms = from_ms != 0 ? from_ms : e->wall_ms;
            if (is_wanted(s, e)) {
                facts_add_event(&s->facts, e);
            }
        }
    }
    for (size_t i = 0; s->extent == WHY_SEARCHING && i < page->n_outages; i++) {
        if (page->outages[i]->from_ms <= s->until_ms) {
            facts_add_outage(&s->facts, page->outages[i]);
        }
    }
    s->horizon = max_u64(s->horizon, page->horizon);
    if (s->extent != WHY_SEARCHING) {
        plan_lookup(s, s->lookup);
        return;
    }
    s->chunk.from_ms = s->chunk.from_ms != 0 ? s->chunk.from_ms : from_ms;
    s->chunk.next = page->next;
    s->chunk.pages_n++;
    if (s->facts.n - s->present_n > s->events_max) {
        shrink_chunk(s);
    } else if (page->next == 0) {
        end_chunk(s);
    }
}

void why_search_compacted(struct why_search *s, uint64_t horizon)
{
    if (s->extent != WHY_SEARCHING) {
        s->lookup = 0; /* the others are older still */
        return;
    }
    s->horizon = max_u64(horizon, s->chunk.next + 1);
    facts_truncate(&s->facts, s->chunk.facts_before_n);
    begin_chunk(s);
}

void why_search_stop(struct why_search *s)
{
    if (s->extent == WHY_SEARCHING) {
        facts_truncate(&s->facts, s->chunk.facts_before_n);
        end_chunks(s, WHY_TRUNCATED);
    }
}
