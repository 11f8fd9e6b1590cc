#include "health/members.h"

#include <stdio.h>
#include <string.h>

#include "domain/older_texts.h"
#include "util/text/span.h"

#define WRITE_MS_MAX 1000u
/* A transaction has thousands of writes, and a thread of low priority. */
#define DATABASE_MS_MAX 5000u
#define SPACE_MS_MAX    30000u
#define VOTERS_MAX      16u
/* After so many election timeouts, no node has a stream to a silent one. */
#define STREAM_TIMEOUTS 5u

/* --- one node ------------------------------------------------------------- */

const Pb__MemberState *health_member(const struct cluster_status *cs,
                                     uint32_t id)
{
    for (size_t i = 0; cs->overview != NULL && i < cs->overview->n_members;
         i++) {
        if (cs->overview->members[i]->node == id) {
            return cs->overview->members[i];
        }
    }
    return NULL;
}

static bool is_down(const struct cluster_status *cs, const Pb__MemberState *m)
{
    /* Other nodes follow this leader, so the asking node is the one cut off. */
    if (cs->asked_by != 0 && m->node == cs->leader &&
        cluster_status_find(cs, cs->asked_by)->status->leader == 0) {
        return false;
    }
    return !m->connected || m->silent_ms > cs->overview->election_ms;
}

/* Without an overview, each endpoint may be one. */
static bool is_member(const struct cluster_status *cs,
                      const struct status_node *n)
{
    return !n->hidden && !n->removed &&
           (cs->overview == NULL || health_member(cs, n->id) != NULL);
}

/* A node that has just started may be connected before it hears the leader. */
static bool misses_leader(const struct cluster_status *cs,
                          const struct status_node *n)
{
    return cs->leader != 0 && n->status->leader != cs->leader &&
           is_member(cs, n);
}

uint64_t health_lag(const struct cluster_status *cs, const Pb__NodeStatus *node)
{
    const uint64_t commit = cs->best->self->commit;
    return commit - min_u64(node->applied, commit);
}

/* Without `join`, an empty node writes the first entry itself. */
bool health_is_empty(const struct status_node *n)
{
    return n->status->self->log_last <= 1 && n->status->leader == 0;
}

struct health_hang health_hang(const Pb__StatusResult *s)
{
    const Pb__Checkup *c = s->checkup;
    if (s->self->disk_ms > WRITE_MS_MAX) {
        return (struct health_hang){s->self->disk_ms, "A write"};
    }
    if (c != NULL && c->database_ms > DATABASE_MS_MAX) {
        return (struct health_hang){c->database_ms, "The database (data.mdb)"};
    }
    if (c != NULL && c->space_ms > SPACE_MS_MAX) {
        return (struct health_hang){c->space_ms, "A query of the free space"};
    }
    return (struct health_hang){0, ""};
}

bool health_is_disk_full(const Pb__StatusResult *s)
{
    return s->checkup != NULL && s->checkup->disk_size_bytes != 0 &&
           s->checkup->disk_free_bytes < HEALTH_FREE_BYTES_MIN;
}

struct health_note health_note(const struct cluster_status *cs,
                               const struct status_node *n)
{
    const Pb__MemberState *m = health_member(cs, n->id);
    const Pb__NodeStatus *self = n->status->self;
    struct health_note out = {
        .note = self->note[0] != '\0' || m == NULL ? self->note : m->note};
    const uint32_t from = m != NULL && is_down(cs, m) ? cs->overview->seen_by
                          : misses_leader(cs, n)      ? cs->leader
                                                      : 0;
    out.cut_off = from != 0;
    const uint64_t hang_ms = health_hang(n->status).ms;
    if (hang_ms > 0) {
        (void)snprintf(out.trouble, sizeof out.trouble, "disk hangs for %s",
                       span_text(hang_ms).text);
        return out;
    }
    if (health_is_disk_full(n->status)) {
        (void)snprintf(out.trouble, sizeof out.trouble, "disk is full%s",
                       out.cut_off ? ", " : "");
    }
    const size_t used = strlen(out.trouble);
    if (out.cut_off) {
        (void)snprintf(out.trouble + used, sizeof out.trouble - used,
                       "cut off from node %u", from);
    }
    return out;
}

/* --- one member ----------------------------------------------------------- */

uint64_t health_member_lag(const struct cluster_status *cs,
                           const Pb__MemberState *m)
{
    const struct status_node *n = cluster_status_find(cs, m->node);
    return max_u64(m->measured ? m->lag : 0,
                   n != NULL ? health_lag(cs, n->status->self) : 0);
}

/* An older node doesn't tell. */
static bool reaches(const struct status_node *from, uint32_t to)
{
    const Pb__Checkup *c = from != NULL ? from->status->checkup : NULL;
    bool found = c == NULL || from->id == to;
    for (size_t i = 0; !found && i < c->n_reaches; i++) {
        found = c->reaches[i] == to;
    }
    return found;
}

/* A node can't ask across its own broken link, but a third node may still
 * reach the other end. */
static bool runs_for_others(const struct cluster_status *cs,
                            const Pb__MemberState *m)
{
    if (cs->asked_by == 0 ||
        m->silent_ms < STREAM_TIMEOUTS * cs->overview->election_ms) {
        return false;
    }
    for (const struct status_node *n = cs->nodes; n < cs->nodes + cs->nodes_n;
         n++) {
        if (n->status != NULL && n->status->checkup != NULL &&
            reaches(n, m->node)) {
            return true;
        }
    }
    return false;
}

/* Returns why the member takes no part, whatever its disk does. */
static enum finding_kind absence_of(const struct cluster_status *cs,
                                    const Pb__MemberState *m)
{
    const struct status_node *n = cluster_status_find(cs, m->node);
    if (health_same(m->role, "quarantined") ||
        (n != NULL && n->status->self->quarantined)) {
        return FINDING_QUARANTINED;
    }
    if (!is_down(cs, m) && (n == NULL || !misses_leader(cs, n))) {
        return FINDING_NONE;
    }
    if (n == NULL) {
        return runs_for_others(cs, m) ? FINDING_CUT_OFF : FINDING_DOWN;
    }
    return health_is_empty(n) && cluster_status_has_data(cs) ? FINDING_NO_DATA
                                                             : FINDING_CUT_OFF;
}

enum finding_kind health_fault(const struct cluster_status *cs,
                               const Pb__MemberState *m)
{
    const struct status_node *n = cluster_status_find(cs, m->node);
    const enum finding_kind absence = absence_of(cs, m);
    /* A node answers no leader until it has stored that leader's term. */
    if (n != NULL && health_hang(n->status).ms > 0 &&
        (absence == FINDING_NONE || absence == FINDING_CUT_OFF)) {
        return FINDING_DISK_HANGS;
    }
    if (absence != FINDING_NONE) {
        return absence;
    }
    /* A node that is stopping refuses to answer. */
    if (n == NULL && cs->asked_by == 0) {
        return FINDING_UNREACHABLE;
    }
    if (n != NULL && health_is_disk_full(n->status)) {
        return FINDING_DISK_FULL;
    }
    return health_member_lag(cs, m) > HEALTH_LAG_MAX ||
                   member_receives_snapshot(m)
               ? FINDING_BEHIND
               : FINDING_NONE;
}

bool health_is_up(const struct cluster_status *cs, const Pb__MemberState *m)
{
    return absence_of(cs, m) == FINDING_NONE;
}

/* Both must be fit. */
static bool are_linked(const struct cluster_status *cs, uint32_t a, uint32_t b)
{
    return reaches(cluster_status_find(cs, a), b) &&
           reaches(cluster_status_find(cs, b), a);
}

uint32_t health_unlinked(const struct cluster_status *cs,
                         const Pb__MemberState *m)
{
    ASSERT(health_fault(cs, m) == FINDING_NONE);
    for (size_t i = 0; i < cs->overview->n_members; i++) {
        const Pb__MemberState *other = cs->overview->members[i];
        if (health_fault(cs, other) == FINDING_NONE &&
            !are_linked(cs, m->node, other->node)) {
            return other->node;
        }
    }
    return 0;
}

/* --- the cluster ---------------------------------------------------------- */

bool health_is_changing(const struct cluster_status *cs)
{
    const Pb__StatusResult *s = cs->best;
    return s->config > s->self->commit ||
           (s->checkup != NULL && s->checkup->joint);
}

uint32_t health_count_linked(const struct cluster_status *cs)
{
    uint32_t fit[VOTERS_MAX];
    uint32_t links[VOTERS_MAX] = {0}; /* a bit for each of `fit` */
    uint32_t fit_n = 0;
    uint32_t most = 0;
    for (size_t i = 0; i < cs->overview->n_members && fit_n < countof(fit);
         i++) {
        const Pb__MemberState *m = cs->overview->members[i];
        if (m->voter && health_fault(cs, m) == FINDING_NONE) {
            fit[fit_n++] = m->node;
        }
    }
    for (uint32_t i = 0; i < fit_n * fit_n; i++) {
        links[i / fit_n] |= are_linked(cs, fit[i / fit_n], fit[i % fit_n])
                                ? 1u << i % fit_n
                                : 0;
    }
    for (uint32_t set = 1; set < 1u << fit_n; set++) {
        uint32_t common = set;
        uint32_t size = 0;
        for (uint32_t i = 0; i < fit_n; i++) {
            common &= (set >> i & 1) != 0 ? links[i] : set;
            size += set >> i & 1;
        }
        if (common == set) {
            most = (uint32_t)max_u64(most, size);
        }
    }
    return most;
}

/* The nodes' own answers are newer than the leader's knowledge of them. */
static bool answers_are_good(const struct cluster_status *cs)
{
    bool good = cluster_status_leader(cs) != NULL || cs->asked_by != 0;
    for (size_t i = 0; good && i < cs->nodes_n; i++) {
        const struct status_node *n = &cs->nodes[i];
        if (is_member(cs, n) && n->status == NULL) {
            good = cs->overview != NULL;
        } else if (is_member(cs, n)) {
            good = !misses_leader(cs, n) && !n->status->self->quarantined &&
                   health_lag(cs, n->status->self) <= HEALTH_LAG_MAX;
        }
    }
    return good;
}

bool health_all_fit(const struct cluster_status *cs)
{
    for (size_t i = 0; cs->overview != NULL && i < cs->overview->n_members;
         i++) {
        const Pb__MemberState *m = cs->overview->members[i];
        if (health_fault(cs, m) != FINDING_NONE ||
            health_unlinked(cs, m) != 0) {
            return false;
        }
    }
    return answers_are_good(cs);
}
