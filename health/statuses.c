#include "health/statuses.h"

#include <string.h>

bool health_same(const char *a, const char *b)
{
    return strlen(a) == strlen(b) && memcmp(a, b, strlen(a)) == 0;
}

const struct status_node *cluster_status_find(const struct cluster_status *cs,
                                              uint32_t id)
{
    for (size_t i = 0; i < cs->nodes_n; i++) {
        if (cs->nodes[i].status != NULL && cs->nodes[i].id == id) {
            return &cs->nodes[i];
        }
    }
    return NULL;
}

const struct status_node *cluster_status_leader(const struct cluster_status *cs)
{
    return cluster_status_find(cs, cs->leader);
}

bool cluster_status_has_data(const struct cluster_status *cs)
{
    return cs->best != NULL && cs->best->self->log_last > 1;
}

const char *cluster_status_refusal(const struct cluster_status *cs)
{
    for (size_t i = 0; !cluster_status_has_data(cs) && i < cs->nodes_n; i++) {
        if (cs->nodes[i].refused) {
            return cs->nodes[i].why;
        }
    }
    return NULL;
}

static void find_best(struct cluster_status *cs)
{
    uint64_t term = 0;
    for (size_t i = 0; i < cs->nodes_n; i++) {
        struct status_node *n = &cs->nodes[i];
        if (n->status == NULL) {
            continue;
        }
        cs->reached_n++;
        const Pb__StatusResult *s = n->status;
        /* The newest term has the current Raft leader. */
        if (s->leader != 0 && s->self->term >= term) {
            cs->leader = s->leader;
            term = s->self->term;
        }
        bool better = cs->best == NULL || s->node == s->leader ||
                      (cs->best->node != cs->best->leader &&
                       s->self->applied > cs->best->self->applied);
        if (better) {
            cs->best = s;
        }
    }
}

static void hide_repeated(struct cluster_status *cs)
{
    for (size_t i = 0; i < cs->nodes_n; i++) {
        for (size_t j = 0; j < cs->nodes_n; j++) {
            struct status_node *n = &cs->nodes[i];
            const struct status_node *other = &cs->nodes[j];
            bool same = i != j && n->id != 0 && n->id == other->id;
            bool lesser = (n->status == NULL && other->status != NULL) ||
                          (!n->status == !other->status && i > j);
            n->hidden |= same && lesser;
        }
    }
}

/* A removed node may never get the entry that removes it, so the Raft leader's
 * list decides. */
static void mark_removed(struct cluster_status *cs)
{
    const struct status_node *leader = cluster_status_leader(cs);
    if (leader == NULL || !health_same(leader->status->self->role, "leader")) {
        return;
    }
    const Pb__StatusResult *l = leader->status;
    for (size_t i = 0; i < cs->nodes_n; i++) {
        struct status_node *n = &cs->nodes[i];
        bool member = n->id == l->node;
        for (size_t j = 0; j < l->n_nodes; j++) {
            member |= l->nodes[j]->id == n->id;
        }
        n->removed = !member && n->status != NULL && n->status->config != 0 &&
                     n->status->config <= l->config;
    }
}

void cluster_status_settle(struct cluster_status *cs)
{
    ASSERT(cs->reached_n == 0);
    find_best(cs);
    hide_repeated(cs);
    mark_removed(cs);
}
