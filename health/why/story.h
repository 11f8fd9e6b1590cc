/* story.h - a group's sessions, terms and changes within a time, from the facts
 * of a finished search.
 *
 * A story owns its lists, and points into the search, which must outlast it.
 *
 * If a session goes silent within a minute after an outage, the story names the
 * outage as a possible cause. After all nodes crashed, the real outage may have
 * begun up to 15 s later than reported, and a wrong clock can hide or invent an
 * outage. After a restore, the story shows the times of the backup and of the
 * restore. Erasing a user removes the user's names and reasons, but in a room
 * the next leader's entry still says why "an unknown session" stopped
 * leading. */
#ifndef HEALTH_WHY_STORY_H
#define HEALTH_WHY_STORY_H

#include "health/why/search.h"
#include "util/text/json.h"

/* A session, or a holder's term. */
struct story_span {
    uint64_t session;
    uint64_t epoch; /* 0: the span is the session itself */
    const char *who;
    const struct fact *about; /* has a term's `baton` and `level` */
    const struct fact *begin; /* NULL: it isn't known any more */
    const struct fact *end;   /* NULL: it lasts, or its end was erased */
    uint64_t to_ms;           /* UINT64_MAX: it lasts */
    bool detached;
};

struct story_line {
    uint64_t wall_ms;
    size_t place; /* orders the lines of one time */
    const struct fact *fact;
    bool is_loss; /* it tells the term that the fact ends */
    const char *who;
    char *text;
};

struct story {
    const struct why_search *search;
    uint64_t from_ms; /* since_ms, or later if the search ended early */
    struct story_span *spans;
    size_t spans_n;
    struct story_line *lines; /* by time */
    size_t lines_n;
};

void story_init(struct story *story, struct why_search *search);
void story_fini(struct story *story);

static inline bool story_span_overlaps(const struct story_span *span,
                                       struct why_range ms)
{
    return span->to_ms >= ms.from &&
           (span->begin == NULL || span->begin->wall_ms <= ms.to);
}

static inline bool story_is_outage_in(const struct fact *f, struct why_range ms)
{
    return f->kind == FACT_OUTAGE && f->wall_ms >= ms.from &&
           f->outage_from_ms <= ms.to;
}

/* --- story_json.c --------------------------------------------------------- */
/* An upper bound for story_json(). */
size_t story_json_bytes(const struct story *story);
/* Writes the story's fields into an open object (docs/operate/why.md). */
void story_json(struct json_writer *w, const struct story *story);
/* Writes the array of the terms that overlap these times. */
void story_json_terms(struct json_writer *w, const struct story *story,
                      struct why_range ms);

#endif
