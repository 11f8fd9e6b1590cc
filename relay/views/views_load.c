/* Replaces a namespace's rows by the state of a new watch, without visiting
 * them all in one call.
 *
 *   load_begin()   gives the load a number; rows of earlier loads stay
 *   the state      gives its sessions that number
 *   load_end()     and then load_sweep() remove the other sessions, some groups
 *                  at a time; events continue meanwhile
 *
 * Swept groups go to the end of the namespace's list, where new ones go, too.
 * The namespace is ready when its first group is a swept one. */
#include "relay/views/views_state.h"

void load_begin(struct namespace_view *ns)
{
    ns->load++;
    ns->ready = false;
    ns->sweeps = false;
    ns->open = false;
}

void load_group(struct view_group *g)
{
    if (g->load != g->ns->load) {
        g->load = g->ns->load;
        g->swept = false;
        past_clear(g);
        g->lost = 0;
    }
}

/* Removes the device's sessions of earlier loads. If its holder isn't among
 * the others, it has no holder any more. */
static void sweep_device(struct view_device *d, uint64_t now_ms)
{
    struct view_group *g = d->group;
    const uint64_t revision = g->ns->revision;
    bool holder_stays = false;
    struct view_session *next = NULL;
    for (struct view_session *s = d->sessions; s != NULL; s = next) {
        next = s->next;
        if (s->load != g->ns->load) {
            session_remove(s, revision, now_ms);
        } else {
            holder_stays = holder_stays || s->id == d->holder.session;
        }
    }
    if (d->holder.session != 0 && !holder_stays) {
        scope_put(g->ns, g->name, d->name, (struct holder){0}, revision);
    }
    if (d->sessions_n == 0) {
        device_place(d, revision, now_ms);
    }
}

/* May drop the group. */
static void sweep_group(struct view_group *g, uint64_t now_ms)
{
    struct namespace_view *ns = g->ns;
    load_group(g);
    for (struct view_device *d = g->devices; d != NULL; d = d->next) {
        sweep_device(d, now_ms);
    }
    struct group_tab holder;
    if (g->holder.session != 0 &&
        !group_find_tab(g, g->holder.session, &holder)) {
        scope_put(ns, g->name, "", (struct holder){0}, ns->revision);
    }
    past_begin(g, ns->revision);
    g->swept = true;
    list_remove(&g->in_namespace);
    list_append(&ns->groups, &g->in_namespace);
    (void)group_drop_unused(g);
}

uint64_t load_sweep(struct namespace_view *ns, uint64_t rows_max,
                    uint64_t now_ms)
{
    ASSERT(ns->sweeps);
    uint64_t rows = 0;
    for (struct list_node *n = list_first(&ns->groups); n != NULL;
         n = list_first(&ns->groups)) {
        struct view_group *g = LIST_OWNER(n, struct view_group, in_namespace);
        if (g->load == ns->load && g->swept) {
            break;
        }
        if (rows >= rows_max) {
            return rows;
        }
        rows += 1 + g->sessions_n;
        sweep_group(g, now_ms);
    }
    ns->sweeps = false;
    ns->ready = true;
    ns->lost = ns->revision;
    ns->since = ns->revision;
    ns->shown_until_ms =
        now_ms + 2 * (uint64_t)ns->views->options.leave_grace_ms;
    return rows;
}

void load_end(struct namespace_view *ns, uint64_t revision, uint64_t now_ms)
{
    ns->sweeps = true;
    ns->open = false;
    ns->revision = revision;
    (void)load_sweep(ns, ns->views->options.step_rows, now_ms);
}
