/* Rules about the whole cluster: its limits, its set-up and its recent past. */
#include "health/rules.h"
#include "util/text/span.h"

#define NEAR_PERCENT  80u
#define HOUR_MS       3600000u
#define FAILOVERS_MAX 3u /* in an hour */
#define CLAIM_MS      600000u

static void examine_past(const Pb__Overview *o, struct findings *f)
{
    uint32_t failovers_n = 0;
    for (size_t i = 0; i < o->n_elections; i++) {
        const Pb__RaftElection *e = o->elections[i];
        /* A transfer of leadership leaves no such gap. */
        failovers_n += e->previous != 0 && e->gap_ms >= o->election_ms &&
                       o->wall_ms < e->wall_ms + HOUR_MS;
    }
    if (failovers_n > FAILOVERS_MAX) {
        findings_add(f, FINDING_ELECTIONS, 0,
                     "The cluster had %u failovers in the last hour.",
                     failovers_n);
    }
    if (o->n_claims > 0 && o->wall_ms < o->claims[0]->wall_ms + CLAIM_MS) {
        const uint64_t ago_ms =
            o->wall_ms - min_u64(o->claims[0]->wall_ms, o->wall_ms);
        findings_add(f, FINDING_FALSE_CLAIM, 0,
                     "The cluster refused a client's claim to lead, %s ago.",
                     span_text(ago_ms).text);
    }
}

static void examine_limits(const Pb__StatusResult *s, struct findings *f)
{
    if (s->limits == NULL) {
        return;
    }
    const struct {
        const char *name;
        uint64_t used;
        uint64_t most;
    } limits[] = {
        {"sessions_max", s->sessions, s->limits->sessions_max},
        {"leases_max", s->leases, s->limits->leases_max},
        {"namespaces_max", s->namespaces, s->limits->namespaces_max},
        {"shared_bytes_max", s->shared_bytes, s->limits->shared_bytes_max},
    };
    for (size_t i = 0; i < countof(limits); i++) {
        if (limits[i].most > 0 &&
            limits[i].used * 100 > limits[i].most * NEAR_PERCENT) {
            findings_add(f, FINDING_LIMIT, 0,
                         "The cluster uses %llu of the %llu that %s allows.",
                         (unsigned long long)limits[i].used,
                         (unsigned long long)limits[i].most, limits[i].name);
        }
    }
}

void rules_cluster(const struct cluster_status *cs, const struct health *h,
                   struct findings *f)
{
    const uint32_t voters_n = h->voters_n;
    const Pb__Checkup *c = cs->best->checkup;
    bool saves = false;
    for (size_t i = 0; i < cs->nodes_n; i++) {
        const struct status_node *n = &cs->nodes[i];
        /* A member that doesn't answer may be the one. */
        saves |= health_member(cs, n->id) != NULL &&
                 (n->status == NULL || n->status->backup != NULL);
    }
    if (!saves && cs->overview != NULL) {
        findings_add(f, FINDING_NO_BACKUP, 0,
                     "No node saves backups, so nothing could undo a mistake "
                     "or the loss of all disks.");
    }
    examine_limits(cs->best, f);
    if (cs->overview != NULL) {
        examine_past(cs->overview, f);
    }
    if (voters_n > 2 && voters_n % 2 == 0) {
        findings_add(
            f, FINDING_EVEN_VOTERS, 0,
            "%u nodes have a vote, but survive no more failures than %u.",
            voters_n, voters_n - 1);
    }
    /* Without a leader, a node may not have applied the rules yet. */
    if (cs->leader != 0 && c != NULL && c->n_settings > 0 && !c->access_on) {
        findings_add(
            f, FINDING_NO_ACCESS, 0,
            "Every client may change every namespace, and remove nodes.");
    }
}
