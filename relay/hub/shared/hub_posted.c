/* Reports the messages that the cluster has accepted from this relay's tabs, so
 * that the app can wake devices which aren't connected. A shared room has no
 * list of devices, so its messages aren't reported. */
#include <stdlib.h>

#include "relay/hub/hub_inner.h"

struct posted {
    struct posted *next;
    struct hub_room *room; /* a reference */
    struct packet *message;
    uint64_t revision;
    bool shown;
};

void hub_posted_add(struct hub *h, struct hub_room *r, struct packet *message,
                    uint64_t revision)
{
    if (!h->o.tell_posted || r->shared) {
        return;
    }
    struct posted *p = hub_alloc(sizeof *p);
    *p = (struct posted){.room = r, .message = message, .revision = revision};
    hub_room_hold(r);
    message->refs++;
    *(h->posted_first == NULL ? &h->posted_first : &h->posted_last->next) = p;
    h->posted_last = p;
}

static void drop_first(struct hub *h)
{
    struct posted *p = h->posted_first;
    h->posted_first = p->next;
    hub_packet_drop(p->message);
    hub_room_drop(h, p->room);
    free(p);
}

bool hub_next_posted(struct hub *h, struct hub_posted *out)
{
    if (h->posted_first != NULL && h->posted_first->shown) {
        drop_first(h);
    }
    struct posted *p = h->posted_first;
    if (p == NULL) {
        return false;
    }
    p->shown = true;
    *out = (struct hub_posted){
        .namespace_name = p->room->ns->name,
        .group = group_name(p->room->group),
        .revision = p->revision,
        .message = (const Pb__KeptMessage *)hub_unpack(
            h, &pb__kept_message__descriptor,
            (struct bytes){p->message->data, p->message->n}),
    };
    return true;
}

void hub_posted_fini(struct hub *h)
{
    while (h->posted_first != NULL) {
        drop_first(h);
    }
}
