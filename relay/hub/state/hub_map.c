/* Sends the group's map to a client, as Shared frames. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

static void send_part(struct hub *h, struct browser_conn *c,
                      const Pb__SharedResult *page)
{
    const struct map_cursor *m = c->map;
    Pb__KeyState *keys = hub_alloc((page->n_keys + 1) * sizeof *keys);
    Pb__Shared part = PB__SHARED__INIT;
    part.keys = hub_alloc((page->n_keys + 1) * sizeof *part.keys);
    for (size_t i = 0; i < page->n_keys; i++) {
        const Pb__KeyVersion *v = page->keys[i];
        if (v->revision > m->at.revision && !hub_key_is_own(v->key)) {
            keys[i] = hub_key_state(v);
            part.keys[part.n_keys] = &keys[i];
            part.n_keys++;
        }
    }
    part.stream = m->at.stream;
    part.first = m->page == 0;
    part.whole = part.first && m->at.revision == 0;
    part.since = part.first ? m->at.revision : 0;
    if (page->next == 0) {
        part.revision = page->revision;
        part.wall_ms = hub_wall_ms(h);
        part.prune = page->prune;
        part.live = page->live;
        part.n_live = page->n_live;
    }
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_SHARED;
    frame.shared = &part;
    (void)hub_send(h, c, HUB_SHARED, &frame);
    free((void *)part.keys);
    free(keys);
}

void hub_map_page(struct hub *h, struct browser_conn *c, uint64_t since,
                  const Pb__SharedResult *page)
{
    struct map_cursor *m = c->map;
    m->at.asked = false;
    m->refused = false;
    if (m->at.revision > page->revision) {
        *m = (struct map_cursor){.at = {.stream = h->cluster, .behind = true}};
        return;
    }
    send_part(h, c, page);
    m->since = since;
    m->page = page->next;
    if (page->next == 0) {
        m->at.revision = page->revision;
    } else {
        m->at.behind = true;
    }
}

void hub_map_refused(struct hub *h, struct browser_conn *c,
                     const struct baton_reply *r)
{
    if (c->map->refused) {
        return;
    }
    c->map->refused = true;
    Pb__Shared none = PB__SHARED__INIT;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.status = (Pb__Status)r->status;
    frame.message = (char *)r->message;
    frame.body_case = PB__RELAY_FRAME__BODY_SHARED;
    frame.shared = &none;
    (void)hub_send(h, c, HUB_SHARED, &frame);
}
