#include "node/reads/node_sessions.h"

#include "node/node_state.h"

#define CURSOR_GROUP     (1ull << 32) /* see node_sessions_page() */
#define GROUPS_A_PAGE    65536u       /* groups searched for one page */
#define GROUP_LOOK_BYTES 16u          /* see SESSION_LOOK_BYTES */
#define SKIP_BYTES       64u /* a group's devices lie anywhere in memory */

/* Adds a group's sessions after the first `skip`. Returns how many it looked
 * at. */
static uint32_t page_group(struct node *n, uint32_t group, uint32_t skip,
                           struct session_page *page)
{
    struct session_view view;
    uint64_t cursor = 0;
    uint32_t looked = registry_group_skip(n->registry, group, skip, &cursor);
    turn_worked(n, (uint64_t)looked * SKIP_BYTES);
    while (registry_group_session(n->registry, group, &cursor, &view)) {
        turn_worked(n, SESSION_LOOK_BYTES);
        if (looked >= skip) {
            Pb__SessionInfo *info = page->out->n_sessions == page->limit
                                        ? NULL
                                        : arena_alloc(&n->answer, sizeof *info);
            if (info == NULL) {
                page->full = true;
                return looked;
            }
            answer_session(&view, node_cluster_ms(n), &n->answer, info);
            page->out->sessions[page->out->n_sessions++] = info;
        }
        looked++;
    }
    return looked;
}

/* The cursor has the group's slot above 32 bits, and the number of its sessions
 * already sent below. */
void node_sessions_page(struct node *n, uint64_t cursor,
                        const struct asked *asked, struct session_page *page)
{
    const struct registry *r = n->registry;
    const struct bytes namespace_name = asked->keys[ASKED_NAMESPACE];
    const struct bytes group_name = asked->keys[ASKED_GROUP];
    uint32_t group = (uint32_t)(cursor >> 32);
    uint32_t skip = (uint32_t)cursor;
    group = group == 0 ? 1 : group;
    if (namespace_name.n > 0 && !registry_has_alike(r, namespace_name)) {
        return;
    }
    const uint32_t end = registry_group_slots(r);
    const uint32_t last =
        group > UINT32_MAX - GROUPS_A_PAGE ? UINT32_MAX : group + GROUPS_A_PAGE;
    for (; group <= end; group++) {
        if (group_name.n > 0) {
            const uint32_t next =
                registry_next_alike(r, namespace_name, group_name, group - 1);
            if (next == 0) {
                return;
            }
            skip = next == group ? skip : 0;
            group = next;
        } else if (group == last) {
            page->out->next = group * CURSOR_GROUP;
            return;
        }
        turn_worked(n, GROUP_LOOK_BYTES);
        if (registry_group_namespace(r, group) == 0 ||
            (namespace_name.n > 0 &&
             !registry_is_alike(r, group, namespace_name))) {
            skip = 0;
            continue;
        }
        uint32_t looked = page_group(n, group, skip, page);
        if (page->full) {
            page->out->next = group * CURSOR_GROUP + looked;
            return;
        }
        skip = 0;
    }
}
