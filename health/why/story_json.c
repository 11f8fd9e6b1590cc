#include <string.h>

#include "health/why/sentences.h"
#include "health/why/story.h"

/* The keys, numbers and fixed words of one object. */
#define OBJECT_BYTES 512

static void put_known(struct json_writer *w, const char *key, const char *text)
{
    if (text[0] != '\0') {
        json_put_text(w, key, text);
    }
}

static void put_span(struct json_writer *w, const struct story_span *span)
{
    static const char *const levels[] = {[FACT_OF_GROUP] = "group",
                                         [FACT_OF_DEVICE] = "device",
                                         [FACT_OF_ROLE] = "role",
                                         [FACT_OF_PARTITION] = "partition"};
    json_object_begin(w);
    json_put_text(w, "who", span->who);
    json_put_id(w, "session", span->session);
    if (span->epoch != 0) {
        json_put_text(w, "level", levels[span->about->level]);
        json_put_text(w, "baton", span->about->baton);
        json_put_id(w, "epoch", span->epoch);
    }
    if (span->begin != NULL) {
        json_put_number(w, "from_ms", span->begin->wall_ms);
        put_known(w, "transport",
                  session_transport_name(span->begin->transport));
        put_known(w, "via", span->begin->text);
        put_known(w, "win_reason", win_reason_name(span->begin->win_reason));
    }
    if (span->to_ms != UINT64_MAX) {
        json_put_number(w, "to_ms", span->to_ms);
    }
    if (span->end != NULL) {
        put_known(w, "end_reason", end_reason_name(span->end->end_reason));
    }
    json_object_end(w);
}

static void put_line(struct json_writer *w, const struct story_line *line)
{
    const struct fact *f = line->fact;
    json_object_begin(w);
    json_put_number(w, "wall_ms", line->wall_ms);
    if (f->revision != 0) {
        json_put_id(w, "revision", f->revision);
    }
    put_known(w, "who", line->who);
    if (f->kind == FACT_BATON && !line->is_loss) {
        put_known(w, "win_reason", win_reason_name(f->win_reason));
    } else {
        put_known(w, "end_reason", end_reason_name(f->end_reason));
    }
    const uint32_t lost_n = sentence_states_lost(f, line->is_loss);
    if (lost_n != 0) {
        json_put_number(w, "states_lost", lost_n);
    }
    json_put_text(w, "text", line->text);
    json_object_end(w);
}

/* The texts are printable, so escapes at most double them. */
size_t story_json_bytes(const struct story *story)
{
    size_t texts_n = 0;
    for (size_t i = 0; i < story->lines_n; i++) {
        texts_n += strlen(story->lines[i].who) + strlen(story->lines[i].text);
    }
    for (size_t i = 0; i < story->spans_n; i++) {
        const struct story_span *span = &story->spans[i];
        texts_n += strlen(span->who) + strlen(span->about->baton) +
                   (span->begin != NULL ? strlen(span->begin->text) : 0);
    }
    size_t objects_n = story->lines_n + story->spans_n + 1;
    for (size_t i = 0; i < story->search->facts.n; i++) {
        objects_n += story->search->facts.all[i].kind == FACT_OUTAGE;
    }
    return 2 * texts_n + OBJECT_BYTES * objects_n;
}

void story_json_terms(struct json_writer *w, const struct story *story,
                      struct why_range ms)
{
    json_array_begin(w);
    for (size_t i = 0; i < story->spans_n; i++) {
        if (story->spans[i].epoch != 0 &&
            story_span_overlaps(&story->spans[i], ms)) {
            put_span(w, &story->spans[i]);
        }
    }
    json_array_end(w);
}

static void put_outages(struct json_writer *w, const struct story *story)
{
    const struct why_range ms = {story->from_ms, story->search->until_ms};
    json_array_begin(w);
    for (size_t i = 0; i < story->search->facts.n; i++) {
        const struct fact *f = &story->search->facts.all[i];
        if (story_is_outage_in(f, ms)) {
            json_object_begin(w);
            json_put_number(w, "from_ms", f->outage_from_ms);
            json_put_number(w, "to_ms", f->wall_ms);
            json_put_flag(w, "restored", f->restored);
            json_object_end(w);
        }
    }
    json_array_end(w);
}

void story_json(struct json_writer *w, const struct story *story)
{
    json_put_number(w, "from_ms", story->from_ms);
    json_put_number(w, "to_ms",
                    min_u64(story->search->until_ms, story->search->now_ms));
    json_put_flag(w, "compacted", story->search->extent == WHY_COMPACTED);
    json_put_flag(w, "truncated",
                  story->search->extent == WHY_TRUNCATED ||
                      story->search->lacks_sessions);
    json_key(w, "sessions");
    json_array_begin(w);
    for (size_t i = 0; i < story->spans_n; i++) {
        if (story->spans[i].epoch == 0) {
            put_span(w, &story->spans[i]);
        }
    }
    json_array_end(w);
    json_key(w, "terms");
    story_json_terms(w, story, (struct why_range){0, UINT64_MAX});
    json_key(w, "outages");
    put_outages(w, story);
    json_key(w, "changes");
    json_array_begin(w);
    for (size_t i = 0; i < story->lines_n; i++) {
        put_line(w, &story->lines[i]);
    }
    json_array_end(w);
}
