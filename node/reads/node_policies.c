#include "node/reads/node_policies.h"

#include "node/node_state.h"
#include "session/namespaces.h"

#define POLICIES_A_PAGE 256u

/* The oldest namespaces after the cursor, in order. Slots differ between nodes,
 * so the cursor is the index that created the last namespace of a page. */
struct oldest_namespaces {
    struct namespace_summary all[POLICIES_A_PAGE];
    uint32_t n;
    uint32_t limit;
    bool more;
};

static bool is_listed(const struct node *n, const struct read *read,
                      const struct namespace_summary *ns)
{
    return ns->policy_revision != 0 && ns->born > read->cursor &&
           (read->http || node_access_shows(n, read->viewer, ns->name));
}

static void keep_if_old(struct oldest_namespaces *o,
                        const struct namespace_summary *ns)
{
    if (o->n == o->limit) {
        o->more = true;
        if (ns->born > o->all[o->n - 1].born) {
            return;
        }
        o->n--;
    }
    uint32_t at = o->n++;
    for (; at > 0 && o->all[at - 1].born > ns->born; at--) {
        o->all[at] = o->all[at - 1];
    }
    o->all[at] = *ns;
}

static Pb__Policy *policy_of(struct node *n, struct bytes namespace_name)
{
    Pb__Policy *policy = arena_alloc(&n->answer, sizeof *policy);
    ASSERT(policy != NULL);
    const enum baton_status status =
        registry_policy(n->registry, namespace_name, &n->answer, policy);
    ASSERT(status == BATON_OK);
    return policy;
}

static Pb__PolicyInfo *info_of(struct node *n,
                               const struct namespace_summary *ns)
{
    Pb__PolicyInfo *info = arena_alloc(&n->answer, sizeof *info);
    char *name = arena_alloc(&n->answer, NAME_BYTES_MAX + 1);
    ASSERT(info != NULL && name != NULL);
    spelling_copy(ns->name, name);
    pb__policy_info__init(info);
    info->namespace_ = name;
    info->policy = policy_of(n, ns->name);
    info->revision = ns->policy_revision;
    info->sessions = ns->sessions_n;
    info->groups = ns->groups_n;
    return info;
}

void node_policies_page(struct node *n, const struct read *read,
                        Pb__PoliciesResult *out)
{
    struct oldest_namespaces oldest = {.limit = POLICIES_A_PAGE};
    if (read->limit != 0 && read->limit < POLICIES_A_PAGE) {
        oldest.limit = read->limit;
    }
    const uint32_t end = registry_namespace_index_max(n->registry);
    for (uint32_t at = 1; at <= end; at++) {
        struct namespace_summary ns;
        if (registry_namespace_at(n->registry, at, &ns) &&
            is_listed(n, read, &ns)) {
            keep_if_old(&oldest, &ns);
        }
    }
    turn_charge(n, WORK_LOOK, end);
    pb__policies_result__init(out);
    out->policies = arena_alloc(&n->answer, oldest.limit * sizeof(void *));
    ASSERT(out->policies != NULL);
    for (uint32_t i = 0; i < oldest.n; i++) {
        out->policies[out->n_policies++] = info_of(n, &oldest.all[i]);
    }
    out->next = oldest.more ? oldest.all[oldest.n - 1].born : 0;
    /* No namespace has the empty name. */
    out->defaults = policy_of(n, codec_text(""));
    out->age_ms = node_lag_ms(n);
    out->age_unknown = answer_age_unknown(n);
}
