/* Gives the queued frames (hub_queue.h) to the edge, which writes them to the
 * sockets. The edge asks hub_next_ready() for a connection, and
 * hub_next_bytes() or hub_next_frame() for its frames; hub.h has the contracts.
 *
 * On the way out, this file merges the queues of a device's rooms into its one
 * connection (rooms/hub_member.h), and wakes the features that waited for space
 * in a queue. */
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "relay/hub/messages/hub_upcall.h"

/* The edge gets a membership's frames through its *outer* connection, the
 * device's real one. They wait in the queue of the membership's own, *inner*
 * connection. */
static void pass_outward(struct hub *h, struct membership *m)
{
    if (conn_is_closing(m->inner)) {
        hub_member_close(h, m);
        return;
    }
    hub_queue_offer_turn(m);
    hub_make_ready(h, m->outer);
}

/* Takes the queue's next connection that still exists; NULL: none. */
static struct browser_conn *pop_conn(const struct hub *h, struct conn_queue *q)
{
    struct browser_conn *c = NULL;
    while (c == NULL && q->at < q->n) {
        c = h->conns[q->ids[q->at]];
        q->at++;
    }
    if (q->at == q->n) {
        q->at = 0;
        q->n = 0;
    }
    return c;
}

/* Views (frames that show a group) of new changes are built only here, after a
 * round of inputs, so that one View covers all changes of the round. */
hub_conn hub_next_ready(struct hub *h)
{
    hub_view_send_changes(h);
    struct browser_conn *c = NULL;
    while ((c = pop_conn(h, &h->ready)) != NULL) {
        if (!c->ready) {
            continue;
        }
        c->ready = false;
        if (!c->is_member) {
            return c->id;
        }
        pass_outward(h, c->member);
    }
    while ((c = pop_conn(h, &h->can_wait)) != NULL) {
        if (c->can_wait) {
            c->can_wait = false;
            return c->id;
        }
    }
    return 0;
}

bool hub_rest_can_wait(const struct hub *h)
{
    return h->ready.n == 0 && h->can_wait.n > 0;
}

static void respell_name(char **device, const struct browser_conn *c)
{
    if (strcmp(*device, c->device->name) == 0) {
        *device = c->spelling;
    }
}

/* KeyState.writer is the name of the device that wrote the key. */
static void respell_writers(Pb__KeyState *const *keys, size_t n,
                            const struct browser_conn *c)
{
    for (size_t i = 0; i < n; i++) {
        respell_name(&keys[i]->writer, c);
    }
}

/* A client recognizes its own device by the name that it sent, which may differ
 * from the canonical form. So its frames get that name. */
static struct packet *respell(struct hub *h, const struct browser_conn *c,
                              struct packet *p)
{
    const Pb__RelayFrame *f = (const Pb__RelayFrame *)hub_unpack(
        h, &pb__relay_frame__descriptor, (struct bytes){p->data, p->n});
    if (f->body_case == PB__RELAY_FRAME__BODY_WELCOME) {
        respell_name(&f->welcome->device, c);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_DELIVERY) {
        respell_name(&f->delivery->device, c);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_CLAIMED) {
        respell_name(&f->claimed->device, c);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_SHARED) {
        respell_writers(f->shared->keys, f->shared->n_keys, c);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_VERSIONS) {
        respell_writers(f->versions->versions, f->versions->n_versions, c);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_VIEW) {
        for (size_t i = 0; i < f->view->n_devices; i++) {
            respell_name(&f->view->devices[i]->device, c);
        }
        for (size_t i = 0; i < f->view->n_roles; i++) {
            respell_name(&f->view->roles[i]->device, c);
        }
        if (f->view->leader != NULL) {
            respell_name(&f->view->leader->device, c);
            respell_name(&f->view->leader->backup_device, c);
        }
    }
    struct packet *made = hub_packet(&f->base);
    hub_packet_drop(p);
    return made;
}

/* Takes the next frame of the connection's own queue; NULL: it has none. The
 * caller drops the packet. A client whose Views were dropped catches up here,
 * once it has read everything else. */
static struct packet *take_packet(struct hub *h, struct browser_conn *c)
{
    if (c->out == NULL && c->group != NULL && !c->has_view) {
        hub_view_catch_up(h, c);
    }
    if (c->out == NULL) {
        return NULL;
    }
    bool made_space;
    struct packet *p = hub_queue_take(h, c, &made_space);
    if (made_space) {
        /* Writes, reads and backend calls pause while the queue has no space
         * for their results. */
        hub_writes_wake(h, c->writes);
        hub_catchup_wake(h, c);
        hub_upcalls_wake(h, c);
    }
    return c->spelling != NULL ? respell(h, c, p) : p;
}

/* --- memberships ---------------------------------------------------------- */

/* Ranks a queue by its first frame: control, urgent, or any other. The lowest
 * rank goes first. */
static enum hub_class rank_of(const struct browser_conn *c)
{
    enum hub_class class = HUB_CONTROL;
    while (class <= HUB_URGENT &&
           (c->out == NULL || c->out->lists[class].n == 0)) {
        class ++;
    }
    return class;
}

/* Returns the membership whose frame is next; NULL: the outer connection's.
 * Pings and urgent messages of any room come first, and equals take turns. */
static struct membership *next_turn(struct browser_conn *outer)
{
    struct list *ready = &outer->rooms->ready;
    struct membership *best = NULL;
    for (struct list_node *n = list_first(ready); n != NULL;
         n = list_after(ready, n)) {
        struct membership *m = LIST_OWNER(n, struct membership, in_ready);
        if (best == NULL || rank_of(m->inner) < rank_of(best->inner)) {
            best = m;
        }
    }
    if (best == NULL || outer->out == NULL) {
        return best;
    }
    if (rank_of(outer) != rank_of(best->inner)) {
        return rank_of(outer) < rank_of(best->inner) ? NULL : best;
    }
    outer->rooms->own_turn = !outer->rooms->own_turn;
    return outer->rooms->own_turn ? NULL : best;
}

/* Takes the next frame of the connection or of any of its memberships. A
 * membership that had its turn moves to the end of the list. *out gets the
 * frame's bytes, which are inside the packet. */
static struct packet *take_any(struct hub *h, struct browser_conn *outer,
                               struct bytes *out)
{
    /* A closing connection needs only the frames of its own queue, not those of
     * its rooms. */
    const bool has_rooms = outer->rooms != NULL && !conn_is_closing(outer);
    /* As in take_packet(), which busy rooms could keep the outer connection
     * from reaching. */
    if (has_rooms && outer->out == NULL && !outer->has_view) {
        hub_view_catch_up(h, outer);
    }
    struct membership *m = NULL;
    while (has_rooms && (m = next_turn(outer)) != NULL) {
        struct packet *p = take_packet(h, m->inner);
        list_remove(&m->in_ready);
        if (p != NULL) {
            list_append(&outer->rooms->ready, &m->in_ready);
            *out = hub_packet_in_room(p, m->number);
            return p;
        }
    }
    struct packet *p = take_packet(h, outer);
    if (p != NULL) {
        *out = (struct bytes){p->data, p->n};
    }
    return p;
}

/* --- the edge's calls ----------------------------------------------------- */

bool hub_next_bytes(struct hub *h, hub_conn id, struct bytes *out)
{
    struct browser_conn *c = hub_conn_of(h, id);
    if (h->packet != NULL) {
        hub_packet_drop(h->packet);
    }
    h->packet = c == NULL ? NULL : take_any(h, c, out);
    if (h->packet == NULL) {
        return false;
    }
    h->counts.frames_out++;
    return true;
}

/* Marks one queue as held back for a slow link, and merges its Views. Returns
 * true if its next frame must be sent all the same. */
static bool hold_back(struct hub *h, struct browser_conn *c)
{
    const bool merges = c->out != NULL && hub_queue_merge_views(c);
    /* Unlike take_packet(), this doesn't wait for an empty queue, because the
     * client's own messages wait until it has a View. */
    if (c->group != NULL && !c->has_view &&
        (c->out == NULL || c->out->lists[HUB_PRESENCE].n == 0)) {
        hub_view_catch_up(h, c);
    }
    if (c->out == NULL) {
        return false;
    }
    if (merges && c->out->lists[HUB_PRESENCE].n == 1) {
        /* The View that replaced the others may be replaced in turn, even if it
         * has the group's whole state, which is otherwise never merged. */
        const uint32_t link = c->out->lists[HUB_PRESENCE].first;
        c->out->items[link - 1].packet->replaceable = true;
    }
    c->out->held_back = true;
    return hub_queue_must_send(h, c);
}

bool hub_hold_back(struct hub *h, hub_conn id)
{
    struct browser_conn *c = hub_conn_of(h, id);
    bool must_send = hold_back(h, c);
    for (struct membership *m = hub_first_member(c); m != NULL; m = m->next) {
        /* A membership outside the list has no frames, or is about to become
         * ready. */
        if (list_is_in(&m->in_ready)) {
            must_send = hold_back(h, m->inner) || must_send;
        }
    }
    return must_send;
}

static uint32_t waiting_bytes(const struct browser_conn *c)
{
    uint32_t n = 0;
    for (int i = 0; c->out != NULL && i < HUB_CLASSES; i++) {
        n += c->out->lists[i].bytes;
    }
    return n;
}

uint32_t hub_waiting_bytes(const struct hub *h, hub_conn id)
{
    const struct browser_conn *c = hub_conn_of(h, id);
    uint64_t n = waiting_bytes(c);
    for (struct membership *m = hub_first_member(c); m != NULL; m = m->next) {
        n += waiting_bytes(m->inner);
    }
    return (uint32_t)min_u64(n, UINT32_MAX);
}

void hub_wake(struct hub *h, hub_conn id)
{
    hub_make_ready(h, hub_conn_of(h, id));
}

bool hub_next_frame(struct hub *h, hub_conn id, const Pb__RelayFrame **out)
{
    struct bytes bytes;
    if (!hub_next_bytes(h, id, &bytes)) {
        return false;
    }
    *out = (const Pb__RelayFrame *)hub_unpack(h, &pb__relay_frame__descriptor,
                                              bytes);
    return true;
}
