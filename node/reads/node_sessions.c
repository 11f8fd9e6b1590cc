#include "node/reads/node_sessions.h"

#include "node/node_state.h"

/* A cursor has the group's slot in its upper half. Below are the number of a
 * bookmark, and how many of the group's sessions were sent. */
#define CURSOR_GROUP      (1ull << 32)
#define CURSOR_BOOKMARK   (CURSOR_GROUP / BOOKMARKS_N)
#define GROUPS_A_PAGE     65536u /* groups searched for one page */
#define PARTITIONS_A_PAGE 65536u /* likewise, for the workers of one group */
/* So many fit into a frame, also with the longest names. */
#define CONTENDERS_A_PAGE 512u

/* Returns the cursor of the next page. */
static uint64_t leave(struct node *n, const struct bookmark *at)
{
    struct bookmarks *b = &n->bookmarks;
    const uint64_t cursor =
        at->group * CURSOR_GROUP + min_u64(at->sent_n, CURSOR_BOOKMARK - 1);
    if (at->sent_n == 0 ||
        registry_command_version(n->registry) < COMMAND_VERSION_BOOKMARKS) {
        return cursor;
    }
    b->last = (b->last + 1) % BOOKMARKS_N;
    b->all[b->last] = *at;
    return cursor + b->last * CURSOR_BOOKMARK;
}

/* Without its bookmark, a page has to count from the group's start. */
static struct bookmark resume(struct node *n, uint64_t cursor)
{
    const struct bookmark *b =
        &n->bookmarks.all[cursor / CURSOR_BOOKMARK % BOOKMARKS_N];
    const uint32_t sent_n = (uint32_t)(cursor % CURSOR_BOOKMARK);
    struct bookmark at = {.group = (uint32_t)(cursor / CURSOR_GROUP)};
    struct session_view view;
    if (b->group == at.group && b->sent_n == sent_n &&
        registry_group_resumes(n->registry, b->group, b->walk, b->session)) {
        return *b;
    }
    at.sent_n = registry_group_skip(n->registry, at.group, sent_n, &at.walk);
    while (at.sent_n < sent_n &&
           registry_group_session(n->registry, at.group, &at.walk, &view)) {
        at.sent_n++;
    }
    /* A skip costs a row, since a group's devices lie anywhere in memory. */
    turn_charge(n, WORK_ROW, at.sent_n);
    return at;
}

/* False: the answer has no space for it. */
static bool fill(struct node *n, const struct session_view *view,
                 struct session_page *page, Pb__SessionInfo *out)
{
    answer_session(view, node_cluster_ms(n), &n->answer, out);
    page->contenders_n += out->contender != NULL;
    if (!page->with_held) {
        return true;
    }
    page->partitions_n += out->partitions;
    turn_charge(n, WORK_LOOK, out->partitions);
    return answer_held(n->registry, node_cluster_ms(n), &n->answer, out);
}

/* Adds a group's sessions. False: the page is full. */
static bool page_group(struct node *n, struct bookmark at,
                       struct session_page *page)
{
    struct session_view view;
    uint64_t walk = at.walk;
    while (registry_group_session(n->registry, at.group, &walk, &view)) {
        const bool full = page->out->n_sessions == page->limit ||
                          page->contenders_n == CONTENDERS_A_PAGE ||
                          page->partitions_n >= PARTITIONS_A_PAGE;
        Pb__SessionInfo *info =
            full ? NULL : arena_alloc(&n->answer, sizeof *info);
        turn_charge(n, WORK_ROW, 1);
        if (info == NULL || !fill(n, &view, page, info)) {
            page->out->next = leave(n, &at);
            return false;
        }
        page->out->sessions[page->out->n_sessions++] = info;
        at = (struct bookmark){at.group, at.sent_n + 1, walk, view.id};
    }
    return true;
}

void node_sessions_page(struct node *n, uint64_t cursor,
                        const struct asked *asked, struct session_page *page)
{
    const struct registry *r = n->registry;
    const struct bytes namespace_name = asked->keys[ASKED_NAMESPACE];
    const struct bytes group_name = asked->keys[ASKED_GROUP];
    const uint32_t resumed = (uint32_t)(cursor / CURSOR_GROUP);
    uint32_t group = resumed == 0 ? 1 : resumed;
    page->with_held = group_name.n > 0;
    if (namespace_name.n > 0 &&
        !registry_has_namespace_key(r, namespace_name)) {
        return;
    }
    const uint32_t end = registry_group_index_max(r);
    const uint32_t last =
        group > UINT32_MAX - GROUPS_A_PAGE ? UINT32_MAX : group + GROUPS_A_PAGE;
    for (; group <= end; group++) {
        if (group_name.n > 0) {
            const uint32_t next =
                registry_next_by_key(r, namespace_name, group_name, group - 1);
            if (next == 0) {
                return;
            }
            group = next;
        } else if (group == last) {
            page->out->next = group * CURSOR_GROUP;
            return;
        }
        turn_charge(n, WORK_LOOK, 1);
        if (registry_group_namespace(r, group) == 0 ||
            (namespace_name.n > 0 &&
             !registry_is_in_namespace(r, group, namespace_name))) {
            continue;
        }
        const struct bookmark at = group == resumed
                                       ? resume(n, cursor)
                                       : (struct bookmark){.group = group};
        if (!page_group(n, at, page)) {
            return;
        }
    }
}

void node_sessions_contenders(struct node *n, uint64_t cursor,
                              const struct asked *asked,
                              struct session_page *page)
{
    const uint64_t max = min_u64(page->limit, CONTENDERS_A_PAGE);
    uint64_t ids[CONTENDERS_A_PAGE + 1] = {0}; /* the highest, descending */
    uint64_t found_n = 0;
    struct contender_walk walk = {0};
    struct session_view view;
    Pb__Path group = PB__PATH__INIT;
    group.namespace_ = asked->parts[ASKED_NAMESPACE];
    group.group = answer_text(asked->keys[ASKED_GROUP]);
    while (registry_contender(n->registry, &group, &walk, &view)) {
        turn_charge(n, WORK_ROW, 1);
        if (cursor != 0 && view.id >= cursor) {
            continue;
        }
        /* The walk mostly goes from new to old, so few ids move. */
        uint64_t at = min_u64(found_n++, max);
        for (; at > 0 && ids[at - 1] < view.id; at--) {
            ids[at] = ids[at - 1];
        }
        ids[at] = view.id;
    }
    for (uint64_t i = 0; i < min_u64(found_n, max); i++) {
        Pb__SessionInfo *info = arena_alloc(&n->answer, sizeof *info);
        const enum baton_status status =
            registry_session(n->registry, ids[i], &view);
        ASSERT(info != NULL);
        ASSERT(status == BATON_OK);
        answer_session(&view, node_cluster_ms(n), &n->answer, info);
        page->out->sessions[page->out->n_sessions++] = info;
    }
    page->out->next = found_n > max ? ids[max - 1] : 0;
}
