#include "health/why/facts.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/jobs.h"
#include "domain/partition.h"
#include "domain/room.h"
#include "util/text/utf8.h"

/* For a run's device, key and error, which make the longest text. */
#define FACT_TEXT_BYTES 600

/* Shared by all empty texts, and never written or freed. */
static const char empty[] = "";
static char *const no_text = (char *)empty;

/* Sets a text that is still empty. */
__attribute__((format(printf, 2, 3))) static void set(char **field,
                                                      const char *format, ...)
{
    char raw[FACT_TEXT_BYTES];
    char shown[FACT_TEXT_BYTES];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(raw, sizeof raw, format, args);
    va_end(args);
    ASSERT(*field == no_text);
    if (raw[0] != '\0') {
        utf8_show(codec_text(raw), shown, sizeof shown);
        *field = strdup(shown);
        ASSERT(*field != NULL);
    }
}

static void drop(const struct fact *f)
{
    char *const texts[] = {f->who, f->baton, f->text, f->actor};
    for (size_t i = 0; i < countof(texts); i++) {
        if (texts[i] != no_text) {
            free(texts[i]);
        }
    }
}

static struct fact *add(struct facts *list, enum fact_kind kind)
{
    if (list->n == list->size) {
        list->size = max_u64(64, 2 * list->size);
        list->all = realloc(list->all, list->size * sizeof *list->all);
        ASSERT(list->all != NULL);
    }
    struct fact *f = &list->all[list->n++];
    *f = (struct fact){.kind = kind,
                       .serial = list->serial++,
                       .who = no_text,
                       .baton = no_text,
                       .text = no_text,
                       .actor = no_text};
    return f;
}

/* --- events --------------------------------------------------------------- */

static bool is_of_partition(const Pb__Event *e)
{
    return e->kind == PB__EVENT_KIND__PARTITION_GRANTED ||
           e->kind == PB__EVENT_KIND__PARTITION_CHANGED;
}

static void name_baton(struct fact *f, const Pb__Event *e)
{
    const Pb__Contender *c = e->contender;
    if (c != NULL) {
        f->level = FACT_OF_ROLE;
        f->announced = c->per_device;
        set(&f->baton, "%s %s%s%s", c->is_role ? "the role" : "slot 0 of",
            c->pool, c->per_device ? " on " : "",
            c->per_device ? c->device : "");
    } else if (is_of_partition(e)) {
        f->level = FACT_OF_PARTITION;
        set(&f->baton, "%s", e->device);
    } else if (!e->group_scope) {
        f->level = FACT_OF_DEVICE;
        set(&f->baton, "the device %s", e->device);
    } else if (room_of_group(e->group) != NULL) {
        set(&f->baton, "the room %s", room_of_group(e->group));
    } else {
        set(&f->baton, "%s/%s", e->namespace_, e->group);
    }
}

static struct fact *add_about(struct facts *list, enum fact_kind kind,
                              const Pb__Event *e)
{
    struct fact *f = add(list, kind);
    f->session = e->session;
    f->epoch = e->epoch;
    if (e->partitions != 0 || is_of_partition(e) || e->device[0] == '\0') {
        set(&f->who, "%s", e->tab);
    } else if (e->tab[0] != '\0') {
        set(&f->who, "%s/%s", e->device, e->tab);
    }
    if (e->epoch != 0) {
        name_baton(f, e);
    }
    return f;
}

static bool kind_of(const Pb__Event *e, enum fact_kind *out)
{
    static const struct {
        Pb__EventKind event;
        enum fact_kind fact;
    } kinds[] = {
        {PB__EVENT_KIND__SESSION_OPENED, FACT_OPENED},
        {PB__EVENT_KIND__SESSION_ATTACHED, FACT_ATTACHED},
        {PB__EVENT_KIND__SESSION_DETACHED, FACT_DETACHED},
        {PB__EVENT_KIND__SESSION_CLOSED, FACT_CLOSED},
        {PB__EVENT_KIND__GRANTED, FACT_BATON},
        {PB__EVENT_KIND__VACATED, FACT_BATON},
        {PB__EVENT_KIND__ROLE_CHANGED, FACT_BATON},
        {PB__EVENT_KIND__PARTITION_GRANTED, FACT_BATON},
        {PB__EVENT_KIND__FORMER_STOPPED, FACT_FORMER_STOPPED},
        {PB__EVENT_KIND__HANDOFF_FAILED, FACT_HANDOFF_FAILED},
        {PB__EVENT_KIND__DEMOTED, FACT_DEMOTED},
        {PB__EVENT_KIND__WORK_FAILED, FACT_WORK_FAILED},
        {PB__EVENT_KIND__STATE_DISCARDED, FACT_STATE_DISCARDED},
        {PB__EVENT_KIND__GROUP_FORGOTTEN, FACT_FORGOTTEN},
        {PB__EVENT_KIND__NAMESPACE_FORGOTTEN, FACT_FORGOTTEN},
    };
    for (size_t i = 0; i < countof(kinds); i++) {
        if (kinds[i].event == e->kind) {
            *out = kinds[i].fact;
            return true;
        }
    }
    *out = FACT_BATON;
    return is_of_partition(e) && e->end_reason != END_REASON(NONE);
}

/* A grant after a vacancy also names the previous holder. */
static bool ends_term(const Pb__Event *e)
{
    return is_of_partition(e) ? e->end_reason != END_REASON(NONE)
                              : e->reason != PB__GRANT_REASON__GRANT_FIRST;
}

static bool is_wanted(const struct facts *list, const Pb__Event *e)
{
    return list->role == NULL || e->epoch == 0 ||
           (e->contender != NULL &&
            strcmp(e->contender->pool, list->role) == 0);
}

/* Returns the round trip for which the cluster has demoted a session. 0: an
 * operator has done it. */
static uint32_t demoting_rtt_ms(const Pb__Event *e)
{
    if (e->actor[0] != '\0' || strcmp(e->text, DEMOTED_FOR_RTT) != 0) {
        return 0;
    }
    for (size_t i = 0; i < e->n_capabilities; i++) {
        if (e->capabilities[i]->key == PB__CAPABILITY_KEY__RTT_MS) {
            return (uint32_t)e->capabilities[i]->value;
        }
    }
    return 0;
}

void facts_add_event(struct facts *list, const Pb__Event *e)
{
    enum fact_kind kind;
    if (!kind_of(e, &kind) || !is_wanted(list, e)) {
        return;
    }
    struct fact *f = add_about(list, kind, e);
    f->revision = e->revision;
    f->wall_ms = e->wall_ms;
    if (kind == FACT_BATON && ends_term(e)) {
        f->previous_session = e->previous_session;
        f->previous_epoch = e->previous_epoch;
    }
    f->reason = e->reason;
    f->cause = e->cause;
    f->end_reason = e->end_reason;
    f->win_reason = e->win_reason;
    f->states_lost = e->states_lost;
    f->states_abandoned = e->states_abandoned;
    f->win_points = e->win_points;
    f->win_capability = e->win_capability;
    f->transport = e->transport;
    f->observer = e->role == PB__ROLE__ROLE_OBSERVER;
    f->waits = e->waits;
    f->rtt_ms = kind == FACT_DEMOTED ? demoting_rtt_ms(e) : 0;
    set(&f->text, "%s", kind == FACT_DEMOTED ? e->text : e->via);
    set(&f->actor, "%s", e->actor);
}

bool facts_reduce(const Pb__Event *e, Pb__Event *out)
{
    enum fact_kind kind;
    if (!kind_of(e, &kind)) {
        return false;
    }
    *out = *e;
    out->revision = out->time_ms = out->wall_ms = out->deadline_ms = 0;
    out->lease = out->previous_lease = out->backup_lease = out->backup = 0;
    out->attachment = out->state_bytes = out->weight = 0;
    out->score = 0;
    out->n_capabilities = kind == FACT_DEMOTED ? e->n_capabilities : 0;
    out->n_features = 0;
    out->vacated.len = 0;
    out->device_key = no_text;
    return true;
}

void facts_add_outage(struct facts *list, const Pb__Outage *outage)
{
    struct fact *f = add(list, FACT_OUTAGE);
    f->revision = outage->revision;
    f->wall_ms = outage->to_ms;
    f->outage_from_ms = min_u64(outage->from_ms, outage->to_ms);
    f->restored = outage->restored;
}

/* --- the present ---------------------------------------------------------- */

static void add_lead(struct facts *list, Pb__Event *e, uint64_t epoch)
{
    e->epoch = epoch;
    if (epoch != 0 && is_wanted(list, e)) {
        (void)add_about(list, FACT_LEADS, e);
    }
}

/* Describes the session by events, so that it gets the same names. */
static void add_session(struct facts *list, const Pb__SessionInfo *s)
{
    Pb__Event e = PB__EVENT__INIT;
    e.namespace_ = s->namespace_;
    e.group = s->group;
    e.session = s->session;
    e.partitions = s->partitions;
    e.contender = s->contender;
    e.device = s->contender != NULL ? s->contender->device : s->device;
    e.tab = s->contender != NULL ? s->contender->tab : s->tab;
    if (s->parent[0] != '\0') {
        /* The group's history has only slot 0 of each pool. */
        add_lead(list, &e,
                 s->contender != NULL && s->contender->slot == 0
                     ? s->device_epoch
                     : 0);
        return;
    }
    (void)add_about(list, FACT_IS_OPEN, &e);
    add_lead(list, &e, s->device_epoch);
    e.group_scope = true;
    add_lead(list, &e, s->group_epoch);
    char name[PARTITION_NAME_BYTES];
    e.kind = PB__EVENT_KIND__PARTITION_GRANTED;
    e.device = name;
    for (size_t i = 0; i < s->n_held; i++) {
        (void)partition_name(s->held[i]->partition % PARTITIONS_MAX, name);
        add_lead(list, &e, s->held[i]->epoch);
    }
}

void facts_add_sessions(struct facts *list, const Pb__SessionsResult *page)
{
    for (size_t i = 0; i < page->n_sessions; i++) {
        add_session(list, page->sessions[i]);
    }
}

static void add_run(struct facts *list, const Pb__JobRun *run, uint64_t epoch)
{
    const bool lost = !run->ended && run->epoch != epoch;
    struct fact *f = add(list, FACT_RUN);
    f->epoch = run->epoch;
    f->wall_ms = run->began_ms;
    set(&f->text, "The run %s began on %s (attempt %u).%s", run->key,
        run->device, run->attempt, lost ? " It never reported its end." : "");
    if (run->ended) {
        f = add(list, FACT_RUN);
        f->epoch = run->epoch;
        f->wall_ms = run->began_ms + run->took_ms;
        set(&f->text, "The run %s %s%s.", run->key,
            run->error[0] != '\0' ? "failed: " : "finished", run->error);
    }
}

void facts_add_runs(struct facts *list, const Pb__JobsResult *jobs)
{
    struct jobs_memory memory;
    const Pb__JobRecord *record =
        jobs->n_jobs == 0
            ? NULL
            : jobs_decode(codec_bytes(jobs->jobs[0]->record), &memory);
    for (size_t i = record == NULL ? 0 : record->n_runs; i > 0; i--) {
        add_run(list, record->runs[i - 1], jobs->jobs[0]->epoch);
    }
}

/* --- the list ------------------------------------------------------------- */

void facts_truncate(struct facts *list, size_t n)
{
    while (list->n > n) {
        drop(&list->all[--list->n]);
    }
}

void facts_keep_ends(struct facts *list, uint64_t revision)
{
    size_t kept_n = 0;
    for (size_t i = 0; i < list->n; i++) {
        const struct fact *f = &list->all[i];
        const uint64_t began =
            f->kind == FACT_CLOSED ? f->session : f->previous_epoch;
        if (f->revision == 0 || f->kind == FACT_FORGOTTEN ||
            f->kind == FACT_OUTAGE || (began != 0 && began < revision)) {
            list->all[kept_n++] = *f;
        } else {
            drop(f);
        }
    }
    list->n = kept_n;
}

static int compare(const void *left, const void *right)
{
    const struct fact *x = left;
    const struct fact *y = right;
    if (x->revision != y->revision) {
        return x->revision < y->revision ? -1 : 1;
    }
    return (x->serial > y->serial) - (x->serial < y->serial);
}

void facts_sort(struct facts *list)
{
    if (list->n > 0) {
        qsort(list->all, list->n, sizeof *list->all, compare);
    }
}

size_t facts_find(const struct facts *list, uint64_t revision)
{
    size_t low = 0;
    size_t high = list->n;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (list->all[middle].revision < revision) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

void facts_fini(struct facts *list)
{
    facts_truncate(list, 0);
    free(list->all);
    *list = (struct facts){0};
}
