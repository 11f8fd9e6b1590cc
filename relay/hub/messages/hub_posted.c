/* Reports the messages that the cluster has accepted from this relay's tabs, so
 * that the app can wake devices which aren't connected. A shared room has no
 * list of devices, so its messages aren't reported. */
#include <stdlib.h>

#include "relay/hub/hub_inner.h"

struct posted {
    struct posted *next;
    struct hub_group *group; /* a reference */
    struct packet *message;
    uint64_t revision;
    bool shown;
};

void hub_posted_add(struct hub *h, struct hub_group *g, struct packet *message,
                    uint64_t revision)
{
    if (!h->o.tell_posted || g->is_room) {
        return;
    }
    struct posted *p = hub_alloc(sizeof *p);
    *p = (struct posted){.group = g, .message = message, .revision = revision};
    hub_group_hold(g);
    message->refs++;
    *(h->messages.posted_first == NULL ? &h->messages.posted_first
                                       : &h->messages.posted_last->next) = p;
    h->messages.posted_last = p;
}

static void drop_first(struct hub *h)
{
    struct posted *p = h->messages.posted_first;
    h->messages.posted_first = p->next;
    hub_packet_drop(p->message);
    hub_group_drop(h, p->group);
    free(p);
}

bool hub_next_posted(struct hub *h, struct hub_posted *out)
{
    if (h->messages.posted_first != NULL && h->messages.posted_first->shown) {
        drop_first(h);
    }
    struct posted *p = h->messages.posted_first;
    if (p == NULL) {
        return false;
    }
    p->shown = true;
    *out = (struct hub_posted){
        .namespace_name = p->group->ns->name,
        .group = group_name(p->group->cached),
        .revision = p->revision,
        .message = (const Pb__KeptMessage *)hub_unpack(
            h, &pb__kept_message__descriptor,
            (struct bytes){p->message->data, p->message->n}),
    };
    return true;
}

void hub_posted_fini(struct hub *h)
{
    while (h->messages.posted_first != NULL) {
        drop_first(h);
    }
}
