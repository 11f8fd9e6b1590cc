/* Explains why the holder leads: each candidate's score in parts, and what
 * would have to happen for the baton to move. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "session/election/ranking.h"
#include "session/election/settle.h"
#include "session/partition/partitions.h"
#include "session/table/extras.h"
#include "session/table/features.h"
#include "session/table/find.h"
#include "session/views.h"

#define TEXT_MAX 400

/* The contenders shown: at most `max`, best first. */
struct shown {
    pool_index *contenders;
    uint32_t n;
    uint32_t max;
};

static char *text_of(struct arena *arena, struct bytes b)
{
    struct bytes copy = arena_copy(arena, b);
    return copy.data == NULL ? (char *)(uintptr_t)"" : (char *)copy.data;
}

__attribute__((format(printf, 2, 3))) static char *
format(struct arena *arena, const char *pattern, ...)
{
    char text[TEXT_MAX];
    va_list list;
    va_start(list, pattern);
    int n = vsnprintf(text, sizeof text, pattern, list);
    va_end(list);
    ASSERT(n >= 0);
    size_t used = (size_t)n < sizeof text ? (size_t)n : sizeof text - 1;
    return text_of(arena, (struct bytes){(const uint8_t *)text, used});
}

/* Returns 0 for the holder and for candidates, 1 for a session that can't lead,
 * 2 for a device without a leader tab. */
static int class_of(const struct registry *r, struct scope_ref ref,
                    pool_index m)
{
    if (scope_session_index(r, ref, m) == 0) {
        return 2;
    }
    bool can = m == scope_at(r, ref)->holder || contender_may_lead(r, ref, m);
    return can ? 0 : 1;
}

static bool shown_before(const struct registry *r, struct scope_ref ref,
                         pool_index x, pool_index y)
{
    int class_x = class_of(r, ref, x);
    int class_y = class_of(r, ref, y);
    if (class_x != class_y) {
        return class_x < class_y;
    }
    if (class_x == 2) {
        /* No entry creates two devices. */
        return device_at(r, x)->born < device_at(r, y)->born;
    }
    return contender_before(r, ref, x, y);
}

static void show(const struct registry *r, struct scope_ref ref,
                 struct shown *shown, pool_index m)
{
    uint32_t at = 0;
    for (uint32_t end = shown->n; at < end;) {
        const uint32_t middle = (at + end) / 2;
        if (shown_before(r, ref, m, shown->contenders[middle])) {
            end = middle;
        } else {
            at = middle + 1;
        }
    }
    if (at < shown->max) {
        shown->n += shown->n < shown->max;
        memmove(&shown->contenders[at + 1], &shown->contenders[at],
                (shown->n - 1 - at) * sizeof *shown->contenders);
        shown->contenders[at] = m;
    }
}

static void show_all(const struct registry *r, struct scope_ref ref,
                     struct shown *shown)
{
    for (pool_index m = contender_first(r, ref); m != 0;
         m = contender_next(r, ref, m)) {
        show(r, ref, shown, m);
    }
}

/* The tree has the candidates. Only the others need a walk. */
static void show_ranked(const struct registry *r, struct scope_ref ref,
                        struct shown *shown)
{
    const pool_index holder = scope_at(r, ref)->holder;
    shown->n = ranking_top(r, ref, shown->contenders, shown->max);
    const uint32_t looks_max = shown->n < shown->max ? EXPLAIN_LOOKS_MAX : 0;
    if (holder != 0 && !contender_may_lead(r, ref, holder)) {
        show(r, ref, shown, holder);
    }
    pool_index m = contender_first(r, ref);
    for (uint32_t i = 0; m != 0 && i < looks_max; i++) {
        if (m != holder && !contender_may_lead(r, ref, m)) {
            show(r, ref, shown, m);
        }
        m = contender_next(r, ref, m);
    }
}

static const char *const key_names[CAP_SCORED_END] = {
    [CAP_BATTERY] = "battery",   [CAP_CHARGING] = "charging",
    [CAP_KIND] = "kind",         [CAP_NETWORK] = "network",
    [CAP_RTT_MS] = "rtt_ms",     [CAP_VISIBLE] = "visible",
    [CAP_CORES] = "cores",       [CAP_MEMORY_MB] = "memory_mb",
    [CAP_PRIORITY] = "priority",
};

static void fill_parts(const struct registry *r, pool_index session,
                       struct arena *arena, Pb__Candidate *out)
{
    const struct session *s = session_at(r, session);
    const struct policy *policy = &session_namespace(r, session)->policy;
    const size_t caps_n = CAP_SCORED_END - 1;
    const size_t n = caps_n + policy_features_n(policy);
    Pb__ScorePart *items = arena_alloc(arena, n * sizeof *items);
    Pb__ScorePart **list = arena_alloc(arena, n * sizeof(void *));
    if (items == NULL || list == NULL) {
        return;
    }
    for (size_t i = 0; i < n; i++) {
        pb__score_part__init(&items[i]);
        list[i] = &items[i];
    }
    for (size_t i = caps_n; i < n; i++) {
        const struct feature_weight *feature = &policy->features[i - caps_n];
        items[i].name = format(arena, "feature %s", feature->name);
        items[i].known = features_have(features_of(r, s), feature->name);
        items[i].value = items[i].known;
        items[i].points = items[i].known ? feature->weight : 0;
    }
    for (size_t i = 0; i < caps_n; i++) {
        enum capability key = (enum capability)(i + 1);
        items[i].name = (char *)(uintptr_t)key_names[key];
        items[i].value = capability_value(&s->caps, key);
        items[i].points = score_part(policy, &s->caps, key);
        items[i].known = (s->caps.known & (1u << key)) != 0;
    }
    items[CAP_PRIORITY - 1].points += score_role_bonus(r, session);
    out->parts = list;
    out->n_parts = n;
}

/* Describes other facts that decide about a session. */
static char *note_of(const struct registry *r, const struct session *s,
                     struct arena *arena)
{
    const struct session_extra *e = session_extra(r, s);
    uint16_t flags = s->object.flags;
    if ((flags & FLAG_OBSERVER) != 0) {
        return format(arena, "observer: never leads");
    }
    if ((flags & FLAG_HOLDER_GRACE_OVER) != 0) {
        return format(
            arena, "detached: its relay or program is gone, its grace is over");
    }
    if ((flags & FLAG_DETACHED) != 0) {
        return format(arena, "detached: its relay or program is gone");
    }
    if (e != NULL && e->cooldown_until_ms != 0) {
        uint64_t left_ms =
            max_u64(e->cooldown_until_ms, r->time_ms) - r->time_ms;
        return format(arena, "in cooldown for %llu ms more",
                      (unsigned long long)left_ms);
    }
    if (e != NULL && e->demoted_until_ms != 0) {
        return format(arena, "demoted%s: ranks behind all others",
                      e->slow_since_ms != 0 ? ", and still slow" : "");
    }
    if (e != NULL && e->slow_since_ms != 0) {
        return format(arena, "slow for %llu ms",
                      (unsigned long long)(r->time_ms - e->slow_since_ms));
    }
    return (char *)(uintptr_t)"";
}

static enum role role_in(const struct registry *r, struct scope_ref ref,
                         pool_index contender)
{
    const struct scope *scope = scope_at(r, ref);
    if (contender == scope->holder) {
        return ROLE_LEADER;
    }
    if (contender == scope->backup) {
        return ROLE_BACKUP;
    }
    pool_index s = scope_session_index(r, ref, contender);
    if (s != 0 && (session_at(r, s)->object.flags & FLAG_OBSERVER) != 0) {
        return ROLE_OBSERVER;
    }
    return contender_may_lead(r, ref, contender) ? ROLE_CANDIDATE : ROLE_NONE;
}

static void fill_candidate(const struct registry *r, struct scope_ref ref,
                           pool_index contender, struct arena *arena,
                           Pb__Candidate *out)
{
    pb__candidate__init(out);
    out->role = (Pb__Role)role_in(r, ref, contender);
    pool_index device = ref.device != 0 ? ref.device : contender;
    out->device =
        text_of(arena, name_get(&r->names, device_at(r, device)->name));
    pool_index session = scope_session_index(r, ref, contender);
    if (session == 0) {
        out->note = format(arena, "none of its tabs can lead it");
        return;
    }
    const struct session *s = session_at(r, session);
    out->session = s->id;
    out->tab = text_of(arena, name_get(&r->names, s->tab));
    out->score = s->score;
    out->note = note_of(r, s, arena);
    if (out->note[0] == '\0' && contender_is_idle(r, ref, contender)) {
        out->note = format(arena, "idle: ranks behind all that have work");
    }
    fill_parts(r, session, arena, out);
}

static const char *reason_text(enum grant_reason reason)
{
    switch (reason) {
    case GRANT_FIRST:
        return "it was the best candidate when the scope was vacant";
    case GRANT_SUCCESSION:
        return "the previous holder closed, was detached for too long or "
               "became an observer, and it was the backup";
    case GRANT_RESIGNED:
        return "the previous holder resigned, and it was the backup";
    case GRANT_HANDOFF:
        return "a hand-off named it";
    case GRANT_BETTER:
        return "its score exceeded the previous holder's by more than the "
               "margin";
    case GRANT_ROTATION:
        return "the previous holder had led for the maximum tenure";
    case GRANT_DEMOTION:
        return "the previous holder was demoted";
    case GRANT_DEVICE:
        return "its device leads, and it became the device's leader tab";
    case GRANT_IDLE:
        return "it has work for the scope, and the previous holder had none";
    case GRANT_NONE:
        break;
    }
    return "it was never granted";
}

static char *why_vacant(const struct scope *scope, struct arena *arena)
{
    if (scope->epoch == 0) {
        return format(arena, "No session has led yet: there is no candidate.");
    }
    const char *what = "can't continue";
    if (scope->reason == GRANT_RESIGNED) {
        what = "resigned";
    }
    return format(arena,
                  "No session can lead: session %llu %s, and there is no other "
                  "candidate.",
                  (unsigned long long)scope->previous_session, what);
}

/* Returns a phrase that follows "demoted"; empty if the session isn't slow. */
static char *slowness_of(const struct registry *r, const struct session *s,
                         struct arena *arena)
{
    const struct session_extra *e = session_extra(r, s);
    return e != NULL && e->slow_since_ms != 0
               ? format(arena, " for its round-trip time (rtt_ms %u)",
                        s->caps.rtt_ms)
               : (char *)(uintptr_t)"";
}

/* Describes what keeps the backup from getting the baton. */
static char *why_not_backup(const struct registry *r, struct scope_ref ref,
                            struct arena *arena)
{
    const struct scope *scope = scope_at(r, ref);
    const struct policy *p = policy_of(r, ref.group);
    if (scope->phase != PHASE_IDLE) {
        const struct scope_extra *e = scope_extra(r, scope);
        return format(arena, " It is being handed to session %llu: %s.",
                      (unsigned long long)e->offer_session,
                      scope->phase == PHASE_OFFERED
                          ? "waiting for its answer"
                          : "waiting for the holder to yield");
    }
    if (scope->backup == 0) {
        return format(arena, " There is no other candidate.");
    }
    const struct session *b =
        session_at(r, scope_session_index(r, ref, scope->backup));
    const struct session *h =
        session_at(r, scope_session_index(r, ref, scope->holder));
    if (contender_tier(r, ref, scope->backup) >
        contender_tier(r, ref, scope->holder)) {
        const bool idle =
            !scope->idle && contender_is_idle(r, ref, scope->backup);
        return format(arena,
                      " Session %llu is next, but %s%s: it leads only if "
                      "the holder can't continue.",
                      (unsigned long long)b->id, idle ? "idle" : "demoted",
                      idle ? "" : slowness_of(r, b, arena));
    }
    long long lead = (long long)b->score - h->score;
    const char *side = lead < 0 ? "behind" : "ahead of";
    unsigned long long points = (unsigned long long)(lead < 0 ? -lead : lead);
    if (p->max_tenure_ms == 0 &&
        !contender_beats(r, ref, scope->backup, scope->holder)) {
        return format(arena,
                      " Session %llu is next, %llu points %s it: to move the "
                      "baton it must lead by more than %lu.",
                      (unsigned long long)b->id, points, side,
                      (unsigned long)p->margin);
    }
    uint64_t at_ms = scope_move_ms(r, ref);
    if (at_ms == UINT64_MAX) {
        return format(arena,
                      " Session %llu is next; one of the two has no score "
                      "under the new policy yet.",
                      (unsigned long long)b->id);
    }
    return format(
        arena,
        " Session %llu is next, %llu points %s it: the baton moves in %llu ms, "
        "when tenure and breaker allow it.",
        (unsigned long long)b->id, points, side,
        (unsigned long long)(max_u64(at_ms, r->time_ms) - r->time_ms));
}

/* Names the previous holder's round trip, if that is why it can't lead. Its
 * relay may have closed it for silence first. Then it is back as a new session,
 * and why_not_backup() describes it. */
static char *why_previous(const struct registry *r, const struct scope *scope,
                          struct arena *arena)
{
    const pool_index previous = scope->reason == GRANT_DEMOTION
                                    ? find_session(r, scope->previous_session)
                                    : 0;
    return previous != 0 ? slowness_of(r, session_at(r, previous), arena)
                         : (char *)(uintptr_t)"";
}

static char *why_of(const struct registry *r, struct scope_ref ref,
                    struct arena *arena)
{
    const struct scope *scope = scope_at(r, ref);
    if (scope_is_workers(r, ref) || scope_is_partition(r, ref)) {
        return format(arena, "The cluster shares out this group's partitions "
                             "by the workers' weights, not by scores.");
    }
    if (scope->holder == 0) {
        return why_vacant(scope, arena);
    }
    return format(arena, "Session %llu leads because %s%s.%s",
                  (unsigned long long)scope->holder_session,
                  reason_text((enum grant_reason)scope->reason),
                  why_previous(r, scope, arena), why_not_backup(r, ref, arena));
}

static void fill_path(const struct registry *r, struct scope_ref ref,
                      struct arena *arena, Pb__ExplainResult *out)
{
    Pb__Path *path = arena_alloc(arena, sizeof *path);
    if (path == NULL) {
        return;
    }
    pb__path__init(path);
    path->namespace_ = text_of(
        arena, name_get(&r->names, group_namespace(r, ref.group)->name));
    path->group =
        text_of(arena, name_get(&r->names, group_at(r, ref.group)->name));
    if (ref.device != 0) {
        path->device =
            text_of(arena, name_get(&r->names, device_at(r, ref.device)->name));
    }
    out->scope = path;
}

static void fill_candidates(const struct registry *r, struct scope_ref ref,
                            struct shown *shown, struct arena *arena,
                            Pb__ExplainResult *out)
{
    if (scope_at(r, ref)->ranked) {
        show_ranked(r, ref, shown);
    } else {
        show_all(r, ref, shown);
    }
    Pb__Candidate *items = arena_alloc(arena, shown->n * sizeof *items);
    Pb__Candidate **list = arena_alloc(arena, shown->n * sizeof(void *));
    if (items == NULL || list == NULL) {
        return;
    }
    for (uint32_t i = 0; i < shown->n; i++) {
        fill_candidate(r, ref, shown->contenders[i], arena, &items[i]);
        list[i] = &items[i];
    }
    out->candidates = list;
    out->n_candidates = shown->n;
}

/* NOLINTNEXTLINE(readability-function-size): six parameters of six types */
enum baton_status registry_explain(const struct registry *r,
                                   const Pb__Path *path, uint32_t max,
                                   struct arena *arena, Pb__ExplainResult *out,
                                   uint32_t *out_reason)
{
    struct scope_ref ref = {0, 0};
    enum baton_status status = find_scope(r, path, &ref, out_reason);
    if (status != BATON_OK) {
        return status;
    }
    const struct scope *scope = scope_at(r, ref);
    struct shown shown = {.max = (uint32_t)min_u64(max, contenders_n(r, ref))};
    shown.contenders = arena_alloc(arena, shown.max * sizeof(pool_index));
    pb__explain_result__init(out);
    fill_path(r, ref, arena, out);
    out->epoch = scope->epoch;
    out->session = scope->holder_session;
    out->reason = (Pb__GrantReason)scope->reason;
    out->why = why_of(r, ref, arena);
    if (shown.contenders != NULL) {
        fill_candidates(r, ref, &shown, arena, out);
    }
    out->left_out = contenders_n(r, ref) - (uint32_t)out->n_candidates;
    return BATON_OK;
}
