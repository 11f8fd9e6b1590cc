#include "client/logic/logic_cluster.h"

/* A cluster that is recreated after a recovery has generation 0 again. Only its
 * bootstrap time shows that it isn't the cluster which the recovery replaced.
 */
static bool is_recovery_of(uint64_t later, uint64_t earlier,
                           struct bootstrap of_earlier)
{
    return generation_follows(later, earlier) &&
           later - earlier >= bootstrap_time(of_earlier.id);
}

/* A node that is left over from the previous bootstrap has no leader. It must
 * neither attract clients nor keep them from the working cluster. */
static bool takes_over(const struct cluster_meeting *m)
{
    return !m->theirs.leaderless && !m->has_leader;
}

static enum cluster_verdict judge_bootstrap(const struct cluster_meeting *m)
{
    if (m->ours.pending) {
        return CLUSTER_SAME;
    }
    if (m->theirs.pending) {
        return CLUSTER_OUTSIDER;
    }
    if (m->ours.id == m->theirs.id) {
        return CLUSTER_SAME;
    }
    return takes_over(m) ? CLUSTER_REPLACED : CLUSTER_OUTSIDER;
}

enum cluster_verdict cluster_judge(const struct cluster_meeting *m)
{
    const uint64_t ours = m->our_cluster;
    const uint64_t theirs = m->their_cluster;
    ASSERT(m->connected || !m->has_leader);
    if (ours == 0) {
        return CLUSTER_SAME;
    }
    if (ours == theirs) {
        return judge_bootstrap(m);
    }
    /* The cluster before a recovery never returns: its epochs are lower. */
    if (is_recovery_of(ours, theirs, m->theirs)) {
        return CLUSTER_OBSOLETE;
    }
    if (is_recovery_of(theirs, ours, m->ours)) {
        return CLUSTER_REPLACED;
    }
    const bool same_name =
        generation_follows(ours, theirs) || generation_follows(theirs, ours);
    const bool replaced = same_name ? takes_over(m) : !m->connected;
    return replaced ? CLUSTER_REPLACED : CLUSTER_OTHER;
}
