#include <stdlib.h>
#include <string.h>

#include "relay/hub/presence/cache_state.h"

#define OF_GROUP_MAX 32

/* Drops the group's oldest former holder. Cursors from before it can't be
 * recovered any more. */
static void forget_oldest(struct cached_group *g)
{
    struct past **at = &g->past;
    while ((*at)->before != NULL) {
        at = &(*at)->before;
    }
    struct past *p = *at;
    *at = NULL;
    g->lost = max_u64(g->lost, p->epoch);
    list_remove(&p->in_past);
    ASSERT(g->ns->views->past_n > 0);
    g->ns->views->past_n--;
    free(p);
}

static uint32_t count(const struct cached_group *g)
{
    uint32_t n = 0;
    for (const struct past *p = g->past; p != NULL; p = p->before) {
        n++;
    }
    return n;
}

static void add(struct cached_group *g, const Pb__PastHolder *holder)
{
    struct group_cache *v = g->ns->views;
    const size_t device_n = strlen(holder->device) + 1;
    const size_t tab_n = strlen(holder->tab) + 1;
    struct past *p =
        group_cache_alloc(offsetof(struct past, names) + device_n + tab_n);
    memcpy(p->names, holder->device, device_n);
    memcpy(p->names + device_n, holder->tab, tab_n);
    p->group = g;
    p->session = holder->session;
    p->epoch = holder->epoch;
    p->before = g->past;
    g->past = p;
    list_append(&v->past, &p->in_past);
    v->past_n++;
    if (count(g) > OF_GROUP_MAX) {
        forget_oldest(g);
    }
    if (v->past_n > v->options.past_max) {
        forget_oldest(
            LIST_OWNER(list_first(&v->past), struct past, in_past)->group);
    }
}

void past_add(struct cached_group *g)
{
    const struct holder *h = &g->holder;
    if (!group_ready(g) || h->session == 0 ||
        (g->past != NULL && g->past->epoch >= h->epoch)) {
        return;
    }
    struct cached_session *s = session_find(g->ns->views, h->session);
    if (s == NULL) {
        g->lost = max_u64(g->lost, h->epoch);
        return;
    }
    add(g, &(Pb__PastHolder){.session = s->id,
                             .epoch = h->epoch,
                             .device = s->device->name,
                             .tab = s->tab});
}

const struct past *past_after(const struct cached_group *g, uint64_t epoch)
{
    const struct past *next = NULL;
    for (const struct past *p = g->past; p != NULL && p->epoch > epoch;
         p = p->before) {
        next = p;
    }
    return next;
}

void past_clear(struct cached_group *g)
{
    while (g->past != NULL) {
        forget_oldest(g);
    }
}

void past_begin(struct cached_group *g, const Pb__GroupMark *mark)
{
    ASSERT(g->past == NULL);
    uint64_t oldest = g->state_at;
    for (const struct cached_device *d = g->devices; d != NULL; d = d->next) {
        for (const struct cached_session *s = d->sessions; s != NULL;
             s = s->next) {
            oldest = min_u64(oldest, s->id);
        }
    }
    g->lost = min_u64(max_u64(g->lost, oldest), mark->holders_since);
    for (size_t i = 0; i < mark->n_holders; i++) {
        if (g->holder.session == 0 ||
            mark->holders[i]->epoch != g->holder.epoch) {
            add(g, mark->holders[i]);
        }
    }
}
