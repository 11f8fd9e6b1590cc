#include "node/reads/node_usage.h"

#include "node/node_state.h"

#define PAGE_SLOTS_N 1024u

static void *take(struct arena *a, size_t bytes_n)
{
    void *at = arena_alloc(a, bytes_n);
    ASSERT(at != NULL); /* a page is far smaller than the arena */
    return at;
}

static char *copy_name(struct arena *a, struct bytes name)
{
    char *copy = take(a, NAME_BYTES_MAX + 1);
    spelling_copy(name, copy);
    return copy;
}

struct usage node_usage_of(const struct node *n, struct bytes namespace_name)
{
    struct usage u = registry_usage(n->registry, namespace_name);
    const struct share_use watches = watches_use(n->watches, namespace_name);
    u.used.of[QUOTA_WATCHES] = watches.own;
    if (u.quota.of[QUOTA_WATCHES] == 0) {
        u.limit.of[QUOTA_WATCHES] = max_u64(share_max(watches), 1);
    }
    u.used.of[QUOTA_WRITES] = node_meters_rate(n, namespace_name);
    return u;
}

Pb__NamespaceUsage *node_usage_message(const struct usage *u, struct arena *a)
{
    Pb__NamespaceUsage *m = take(a, sizeof *m);
    Pb__Quota *parts = take(a, 3 * sizeof *parts);
    parts[0] = quota_to_message(&u->used);
    parts[1] = quota_to_message(&u->quota);
    parts[2] = quota_to_message(&u->limit);
    pb__namespace_usage__init(m);
    m->namespace_ = copy_name(a, u->name);
    m->used = &parts[0];
    m->quota = &parts[1];
    m->limit = &parts[2];
    return m;
}

/* --- all namespaces ------------------------------------------------------- */

void node_usage_list(struct node *n, const struct read *read,
                     Pb__NamespacesResult *out)
{
    const uint32_t slots_n = registry_usage_index_max(n->registry);
    const uint32_t after = (uint32_t)min_u64(read->cursor, slots_n);
    const uint32_t end = (uint32_t)min_u64(after + PAGE_SLOTS_N, slots_n);
    pb__namespaces_result__init(out);
    out->namespaces = take(&n->answer, PAGE_SLOTS_N * sizeof(void *));
    for (uint32_t at = after + 1; at <= end; at++) {
        char name[NAME_BYTES_MAX + 1];
        if (registry_usage_name(n->registry, at, name) &&
            node_access_shows(n, read->viewer, codec_text(name))) {
            const struct usage u = node_usage_of(n, codec_text(name));
            out->namespaces[out->n_namespaces++] =
                node_usage_message(&u, &n->answer);
        }
    }
    turn_charge(n, WORK_STEP, end - after);
    out->next = end < slots_n ? end : 0;
    out->age_ms = node_lag_ms(n);
    out->age_unknown = answer_age_unknown(n);
}

/* --- one namespace -------------------------------------------------------- */

static Pb__GroupUsage **groups_of(const struct largest *l, struct arena *a)
{
    Pb__GroupUsage **list = take(a, LARGEST_N * sizeof *list);
    for (uint32_t i = 0; i < l->n; i++) {
        list[i] = take(a, sizeof **list);
        pb__group_usage__init(list[i]);
        list[i]->group = copy_name(a, codec_text(l->groups[i].name));
        list[i]->amount = l->groups[i].amount;
    }
    return list;
}

void node_usage_page(struct node *n, const struct read *read,
                     struct bytes namespace_name, Pb__UsageResult *out)
{
    const struct usage u = node_usage_of(n, namespace_name);
    struct largest_page page;
    const struct largest_cursor from = {read->cursor, (uint32_t)read->since};
    registry_largest(n->registry, namespace_name, from, &page);
    turn_charge(n, WORK_ROW, page.looked_n);
    pb__usage_result__init(out);
    out->usage = node_usage_message(&u, &n->answer);
    out->by_sessions = groups_of(&page.by_sessions, &n->answer);
    out->n_by_sessions = page.by_sessions.n;
    out->by_shared_bytes = groups_of(&page.by_shared_bytes, &n->answer);
    out->n_by_shared_bytes = page.by_shared_bytes.n;
    out->next = page.next.at;
    out->place = page.next.place;
    out->age_ms = node_lag_ms(n);
    out->age_unknown = answer_age_unknown(n);
}
