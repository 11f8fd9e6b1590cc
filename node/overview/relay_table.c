#include "node/overview/relay_table.h"

#include <stdio.h>
#include <stdlib.h>
#include <xxhash.h>

#include "domain/relay_report.h"
#include "util/text/utf8.h"

#define GONE_MS 3600000u
/* A relay without reports died up to a lease's TTL before the node noticed. */
#define UNREPORTED_MS 60000u
/* Longer than a command of `baton` tries with a wrong certificate. */
#define TLS_SERIES_MS 8000u
/* The reports in one list, so that a status fits a frame. */
#define LIST_BYTES_MAX (192u << 10)

void relay_table_fini(struct relay_table *t)
{
    for (uint32_t i = 0; i < t->n; i++) {
        free(t->all[i].report);
    }
    free(t->all);
}

static void remove_at(struct relay_table *t, uint32_t at)
{
    ASSERT(at < t->n);
    free(t->all[at].report);
    memmove(&t->all[at], &t->all[at + 1], (t->n - at - 1) * sizeof *t->all);
    t->n--;
}

static bool is_silent(const struct relay_record *r, uint64_t now_ms)
{
    return now_ms >= r->heard_ms + RELAY_SILENT_MS;
}

static bool has_vanished(const struct relay_record *r, uint64_t now_ms)
{
    return !r->stopped && !r->has_lease && is_silent(r, now_ms);
}

/* --- reports -------------------------------------------------------------- */

/* These texts reach operators' terminals. */
static void make_printable(char *text)
{
    struct bytes rest = codec_text(text);
    while (rest.n > 0) {
        uint32_t point = 0;
        size_t n = utf8_next(rest, &point);
        if (n == 0 || !utf8_is_printable(point)) {
            *text = '?';
            n = 1;
        }
        text += n;
        rest = (struct bytes){rest.data + n, rest.n - n};
    }
}

static void make_links_printable(Pb__BrokenLink **links, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        make_printable(links[i]->address);
        make_printable(links[i]->why);
    }
}

static void make_report_printable(Pb__RelayReport *r)
{
    char *texts[] = {r->name,      r->host,       r->version,
                     r->not_ready, r->keys_error, r->refusal};
    for (size_t i = 0; i < countof(texts); i++) {
        make_printable(texts[i]);
    }
    for (size_t i = 0; i < r->n_certificates; i++) {
        make_printable(r->certificates[i]->what);
    }
    make_links_printable(r->broken_peers, r->n_broken_peers);
    make_links_printable(r->broken_nodes, r->n_broken_nodes);
}

/* In a full table, a relay that is gone gives way. NULL: there is no space. */
static struct relay_record *add_record(struct relay_table *t, uint64_t now_ms)
{
    for (uint32_t i = 0; t->n == RELAYS_MAX && i < t->n; i++) {
        if (t->all[i].stopped || has_vanished(&t->all[i], now_ms)) {
            remove_at(t, i);
        }
    }
    if (t->all == NULL) {
        t->all = malloc(RELAYS_MAX * sizeof *t->all);
    }
    if (t->all == NULL || t->n == RELAYS_MAX) {
        return NULL;
    }
    t->all[t->n] = (struct relay_record){0};
    return &t->all[t->n++];
}

/* The registry may show a relay's new lease before its report does. The record
 * that this has caused is removed here. */
static struct relay_record *find_record(struct relay_table *t,
                                        const Pb__RelayReport *report)
{
    uint32_t own = t->n;
    uint32_t by_lease = t->n;
    for (uint32_t i = 0; i < t->n; i++) {
        const struct relay_record *r = &t->all[i];
        if (r->instance != 0 && report->instance != 0) {
            own = r->instance == report->instance ? i : own;
        } else if (r->lease == report->lease) {
            by_lease = i;
        }
    }
    if (own == t->n) {
        return by_lease == t->n ? NULL : &t->all[by_lease];
    }
    if (by_lease < t->n) {
        remove_at(t, by_lease);
        own -= by_lease < own;
    }
    return &t->all[own];
}

bool relay_table_put(struct relay_table *t, Pb__RelayReport *report,
                     uint64_t now_ms)
{
    ASSERT(report->instance != 0 || report->lease != 0);
    struct relay_record *r = find_record(t, report);
    if (r != NULL && report->instance == 0) {
        return true;
    }
    const size_t bytes = codec_size(&report->base);
    uint8_t *copy = bytes <= RELAY_REPORT_BYTES_MAX ? malloc(bytes + 1) : NULL;
    r = r == NULL && copy != NULL ? add_record(t, now_ms) : r;
    if (r == NULL || copy == NULL) {
        free(copy);
        t->full_until_ms = now_ms + RELAY_SILENT_MS;
        return false;
    }
    make_report_printable(report);
    free(r->report);
    r->report = copy;
    r->report_n = (uint32_t)codec_encode(&report->base, copy, bytes + 1);
    ASSERT(r->report_n == bytes);
    r->instance = report->instance;
    r->lease = report->lease;
    r->name_hash = XXH3_64bits(report->name, strlen(report->name));
    r->host_hash = XXH3_64bits(report->host, strlen(report->host));
    r->started_ms = now_ms - min_u64(report->uptime_ms, now_ms);
    r->heard_ms = now_ms;
    r->stopped = report->stopping;
    return true;
}

void relay_table_lease_closed(struct relay_table *t, uint64_t lease)
{
    for (uint32_t i = 0; i < t->n; i++) {
        t->all[i].stopped |= t->all[i].lease == lease;
    }
}

/* --- relays that are gone ------------------------------------------------- */

static bool replaces_namesake(const struct relay_record *next,
                              const struct relay_record *gone)
{
    if (next->name_hash != gone->name_hash) {
        return false;
    }
    /* After a restart of all machines, the node finds a dead relay's lease. */
    if (gone->instance == 0) {
        return next->lease > gone->lease;
    }
    return next->started_ms >= gone->heard_ms &&
           (next->instance == 0 || next->host_hash == gone->host_hash);
}

/* `next` first waits until a namesake of its own would be silent. */
static bool replaces_any(const struct relay_record *next,
                         const struct relay_record *gone, uint64_t now_ms)
{
    const uint64_t unsure_ms = gone->instance == 0 ? UNREPORTED_MS : 0;
    return has_vanished(gone, now_ms) &&
           next->started_ms + unsure_ms >= gone->heard_ms &&
           (gone->instance != 0 || next->lease > gone->lease) &&
           now_ms >= next->started_ms + RELAY_SILENT_MS;
}

static void remove_replaced(struct relay_table *t, bool by_name,
                            uint64_t now_ms)
{
    for (uint32_t at = t->n; at-- > 0;) {
        const struct relay_record *gone = &t->all[at];
        if (!gone->stopped && !is_silent(gone, now_ms)) {
            continue;
        }
        for (uint32_t i = 0; i < t->n; i++) {
            struct relay_record *next = &t->all[i];
            /* A relay that crashes at each start leaves many namesakes. */
            if (i != at &&
                (by_name ? replaces_namesake(next, gone)
                         : !next->has_replaced && !is_silent(next, now_ms) &&
                               replaces_any(next, gone, now_ms))) {
                next->has_replaced = true;
                remove_at(t, at);
                break;
            }
        }
    }
}

void relay_table_expire(struct relay_table *t, uint64_t now_ms)
{
    for (uint32_t i = 0; i < t->n; i++) {
        if (t->all[i].instance == 0 && t->all[i].has_lease) {
            t->all[i].heard_ms = now_ms;
        }
    }
    remove_replaced(t, true, now_ms);
    remove_replaced(t, false, now_ms);
    bool any_runs = false;
    for (uint32_t i = 0; i < t->n; i++) {
        any_runs |= !t->all[i].stopped && !has_vanished(&t->all[i], now_ms);
    }
    for (uint32_t at = t->n; at-- > 0;) {
        const struct relay_record *r = &t->all[at];
        const uint64_t keep_ms = any_runs ? GONE_MS : RELAYS_MISSED_MS;
        if (!r->has_lease && now_ms >= r->heard_ms + keep_ms) {
            remove_at(t, at);
        }
    }
}

/* --- refusals ------------------------------------------------------------- */

static bool is_over(const struct relay_refusal *r, uint64_t now_ms)
{
    return r->last_ms == 0 || now_ms >= r->last_ms + RELAY_SILENT_MS;
}

static bool is_series(const struct relay_refusal *r, uint64_t now_ms)
{
    return !is_over(r, now_ms) &&
           r->last_ms >=
               r->first_ms + (r->tls ? TLS_SERIES_MS : RELAY_REPORT_MS * 3 / 2);
}

void relay_table_refuse(struct relay_table *t, const Pb__RefusedRelay *refused,
                        uint64_t now_ms)
{
    struct relay_refusal next = {
        .first_ms = now_ms, .last_ms = now_ms, .tls = refused->tls};
    struct relay_refusal *place = NULL;
    (void)snprintf(next.name, sizeof next.name, "%s", refused->name);
    (void)snprintf(next.why, sizeof next.why, "%s", refused->why);
    make_printable(next.name);
    make_printable(next.why);
    for (uint32_t i = 0; i < RELAY_REFUSALS_MAX; i++) {
        struct relay_refusal *r = &t->refusals[i];
        if (is_over(r, now_ms)) {
            place = place == NULL ? r : place;
        } else if (r->tls == next.tls && strcmp(r->name, next.name) == 0) {
            next.first_ms = r->first_ms;
            place = r;
            break;
        }
    }
    if (place != NULL) {
        *place = next;
    } else {
        t->full_until_ms = now_ms + RELAY_SILENT_MS;
    }
}

/* --- results -------------------------------------------------------------- */

bool relay_table_any_runs(const struct relay_table *t, uint64_t now_ms)
{
    bool runs = false;
    for (uint32_t i = 0; i < t->n; i++) {
        runs |= !t->all[i].stopped && !is_silent(&t->all[i], now_ms);
    }
    return runs;
}

/* NULL: the arena is full. */
static Pb__RelayStatus *status_of(const struct relay_record *r, uint64_t now_ms,
                                  struct arena *a)
{
    Pb__RelayStatus *s = arena_alloc(a, sizeof *s);
    if (s == NULL) {
        return NULL;
    }
    pb__relay_status__init(s);
    s->report = (Pb__RelayReport *)codec_decode(
        &pb__relay_report__descriptor, (struct bytes){r->report, r->report_n},
        a);
    s->silent_ms = now_ms - r->heard_ms;
    s->has_lease = r->has_lease;
    s->sessions = r->sessions_n;
    s->vanished = has_vanished(r, now_ms);
    return s->report == NULL ? NULL : s;
}

Pb__RelayList *relay_table_list(struct relay_table *t, uint64_t now_ms,
                                struct arena *a)
{
    Pb__RelayList *list = arena_alloc(a, sizeof *list);
    Pb__RefusedRelay *refused =
        arena_alloc(a, RELAY_REFUSALS_MAX * sizeof *refused);
    ASSERT(list != NULL && refused != NULL);
    pb__relay_list__init(list);
    list->relays = arena_alloc(a, t->n * sizeof(void *));
    list->refused = arena_alloc(a, RELAY_REFUSALS_MAX * sizeof(void *));
    ASSERT(list->relays != NULL && list->refused != NULL);
    list->incomplete = now_ms < t->full_until_ms;
    for (uint32_t i = 0; i < RELAY_REFUSALS_MAX; i++) {
        struct relay_refusal *r = &t->refusals[i];
        if (is_series(r, now_ms)) {
            pb__refused_relay__init(&refused[i]);
            refused[i].name = r->name;
            refused[i].why = r->why;
            refused[i].tls = r->tls;
            refused[i].since_ms = now_ms - r->first_ms;
            list->refused[list->n_refused++] = &refused[i];
        }
    }
    size_t bytes = 0;
    for (uint32_t i = 0; i < t->n; i++) {
        const struct relay_record *r = &t->all[i];
        if (r->stopped && (!r->has_lease || is_silent(r, now_ms))) {
            const uint64_t ago_ms = max_u64(now_ms - r->heard_ms, 1);
            list->stopped_ms = list->stopped_ms == 0
                                   ? ago_ms
                                   : min_u64(list->stopped_ms, ago_ms);
            continue;
        }
        bytes += r->report_n;
        Pb__RelayStatus *s =
            bytes <= LIST_BYTES_MAX ? status_of(r, now_ms, a) : NULL;
        if (s == NULL) {
            list->incomplete = true;
            break;
        }
        list->relays[list->n_relays++] = s;
    }
    return list;
}
