/* Gives the waiting frames to the edge, and refills a queue that has room
 * again. */
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "relay/hub/upcalls/hub_upcall.h"

hub_conn hub_next_ready(struct hub *h)
{
    hub_tell_changes(h);
    while (h->ready_at < h->ready_n) {
        struct browser_conn *c = h->conns[h->ready[h->ready_at]];
        h->ready_at++;
        if (c != NULL && c->ready) {
            c->ready = false;
            return c->id;
        }
    }
    h->ready_at = 0;
    h->ready_n = 0;
    return 0;
}

static void call(char **device, const struct browser_conn *c)
{
    if (strcmp(*device, c->device->name) == 0) {
        *device = c->spelling;
    }
}

static void call_writers(Pb__KeyState *const *keys, size_t n,
                         const struct browser_conn *c)
{
    for (size_t i = 0; i < n; i++) {
        call(&keys[i]->writer, c);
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
        call(&f->welcome->device, c);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_DELIVERY) {
        call(&f->delivery->device, c);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_CLAIMED) {
        call(&f->claimed->device, c);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_SHARED) {
        call_writers(f->shared->keys, f->shared->n_keys, c);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_VERSIONS) {
        call_writers(f->versions->versions, f->versions->n_versions, c);
    } else if (f->body_case == PB__RELAY_FRAME__BODY_VIEW) {
        for (size_t i = 0; i < f->view->n_devices; i++) {
            call(&f->view->devices[i]->device, c);
        }
        if (f->view->leader != NULL) {
            call(&f->view->leader->device, c);
            call(&f->view->leader->backup_device, c);
        }
    }
    struct packet *made = hub_packet(&f->base);
    hub_packet_drop(p);
    return made;
}

bool hub_next_bytes(struct hub *h, hub_conn id, struct bytes *out)
{
    struct browser_conn *c = hub_conn_of(h, id);
    if (h->packet != NULL) {
        hub_packet_drop(h->packet);
        h->packet = NULL;
    }
    if (c == NULL) {
        return false;
    }
    if (c->out == NULL && c->room != NULL && !c->viewed) {
        hub_show_room(h, c);
    }
    if (c->out == NULL) {
        return false;
    }
    bool made_room;
    h->packet = hub_queue_take(h, c, &made_room);
    if (made_room) {
        hub_writer_wake(h, c->writer);
        hub_feed_wake(h, c);
        hub_upcalls_wake(h, c);
    }
    if (c->spelling != NULL) {
        h->packet = respell(h, c, h->packet);
    }
    h->counts.frames_out++;
    *out = (struct bytes){h->packet->data, h->packet->n};
    return true;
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
