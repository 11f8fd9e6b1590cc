/* Reports the messages that the cluster has accepted from this relay's tabs, so
 * that the app can wake devices which aren't connected. A shared room has no
 * list of devices, so its messages aren't reported. */
#include <stdlib.h>

#include "relay/hub/hub_inner.h"
#include <string.h>

struct posted {
    struct posted *next;
    struct hub_group *group; /* a reference */
    struct packet *message;
    uint64_t revision;
    bool shown;
};

void hub_report_kept(struct hub *h, struct hub_group *g, struct packet *message,
                     uint64_t revision)
{
    if (!h->o.reports_kept || g->is_room) {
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

bool hub_next_kept_report(struct hub *h, struct hub_kept_report *out)
{
    if (h->messages.posted_first != NULL && h->messages.posted_first->shown) {
        drop_first(h);
    }
    struct posted *p = h->messages.posted_first;
    if (p == NULL) {
        return false;
    }
    p->shown = true;
    *out = (struct hub_kept_report){
        .namespace_name = p->group->ns->name,
        .group = group_name(p->group->cached),
        .revision = p->revision,
        .message = (const Pb__KeptMessage *)hub_unpack(
            h, &pb__kept_message__descriptor,
            (struct bytes){p->message->data, p->message->n}),
    };
    return true;
}

void hub_reports_fini(struct hub *h)
{
    while (h->messages.posted_first != NULL) {
        drop_first(h);
    }
}

/* Notes each step of a message with a correlation id, for the relay's log. */

void hub_report_step(struct hub *h, const char *what, const Pb__Delivery *d,
                     uint64_t revision)
{
    struct hub_step_report step = {.what = what, .revision = revision};
    if (!h->o.reports_steps ||
        d->correlation_id.len != sizeof step.correlation) {
        return;
    }
    memcpy(step.correlation, d->correlation_id.data, sizeof step.correlation);
    struct step_queue *s = &h->messages.steps;
    if (s->n == s->size) {
        s->size = s->size == 0 ? 64 : s->size * 2;
        s->list = realloc(s->list, s->size * sizeof *s->list);
        ASSERT(s->list != NULL);
    }
    s->list[s->n] = step;
    s->n++;
}

bool hub_next_step_report(struct hub *h, struct hub_step_report *out)
{
    struct step_queue *s = &h->messages.steps;
    if (s->at == s->n) {
        s->at = 0;
        s->n = 0;
        return false;
    }
    *out = s->list[s->at];
    s->at++;
    return true;
}
