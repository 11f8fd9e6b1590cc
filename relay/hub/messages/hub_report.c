/* Queues two kinds of reports about messages. The hub does no I/O, so its
 * caller fetches the reports. hub_messages.h tells the story.
 *
 * A kept report says that the cluster has accepted a message from a tab of this
 * relay. The webhook uses it, so that the app can wake absent devices.
 *
 * A step report says that a message with a correlation id was sent, kept,
 * delivered, recovered or lost. The relay logs it, so that an operator can
 * follow the message. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

/* --- kept messages, for the webhook --------------------------------------- */

struct queued_report {
    struct queued_report *next;
    struct hub_group *group; /* a reference */
    struct packet *message;  /* a reference to an encoded KeptMessage */
    uint64_t revision;
    /* The caller has got this report, whose names point into the group. So only
     * the next hub_next_kept_report() frees it. */
    bool returned;
};

void hub_report_kept(struct hub *h, struct hub_group *g, struct packet *message,
                     uint64_t revision)
{
    /* A room has no list of devices, so no device counts as absent. */
    if (!h->o.reports_kept || g->is_room) {
        return;
    }
    struct queued_report *report = hub_alloc(sizeof *report);
    *report = (struct queued_report){
        .group = g, .message = message, .revision = revision};
    hub_group_hold(g);
    message->refs++;
    *(h->messages.reports_first == NULL ? &h->messages.reports_first
                                        : &h->messages.reports_last->next) =
        report;
    h->messages.reports_last = report;
}

static void drop_first(struct hub *h)
{
    struct queued_report *report = h->messages.reports_first;
    h->messages.reports_first = report->next;
    hub_packet_drop(report->message);
    hub_group_drop(h, report->group);
    free(report);
}

bool hub_next_kept_report(struct hub *h, struct hub_kept_report *out)
{
    if (h->messages.reports_first != NULL &&
        h->messages.reports_first->returned) {
        drop_first(h);
    }
    struct queued_report *report = h->messages.reports_first;
    if (report == NULL) {
        return false;
    }
    report->returned = true;
    *out = (struct hub_kept_report){
        .namespace_name = report->group->ns->name,
        .group = group_name(report->group->cached),
        .revision = report->revision,
        .message = (const Pb__KeptMessage *)hub_unpack(
            h, &pb__kept_message__descriptor,
            (struct bytes){report->message->data, report->message->n}),
    };
    return true;
}

void hub_reports_fini(struct hub *h)
{
    while (h->messages.reports_first != NULL) {
        drop_first(h);
    }
}

/* --- steps, for the log --------------------------------------------------- */

void hub_report_step(struct hub *h, const char *what, const Pb__Delivery *d,
                     uint64_t revision)
{
    struct hub_step_report step = {.what = what, .revision = revision};
    if (!h->o.reports_steps ||
        d->correlation_id.len != sizeof step.correlation) {
        return;
    }
    memcpy(step.correlation, d->correlation_id.data, sizeof step.correlation);
    struct step_queue *queue = &h->messages.steps;
    if (queue->n == queue->size) {
        queue->size = queue->size == 0 ? 64 : queue->size * 2;
        queue->list = realloc(queue->list, queue->size * sizeof *queue->list);
        ASSERT(queue->list != NULL);
    }
    queue->list[queue->n] = step;
    queue->n++;
}

bool hub_next_step_report(struct hub *h, struct hub_step_report *out)
{
    struct step_queue *queue = &h->messages.steps;
    if (queue->at == queue->n) {
        queue->at = 0;
        queue->n = 0;
        return false;
    }
    *out = queue->list[queue->at];
    queue->at++;
    return true;
}
