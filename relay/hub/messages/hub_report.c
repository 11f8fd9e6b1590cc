/* Queues three kinds of reports about messages. The hub does no I/O, so its
 * caller fetches the reports. hub_messages.h tells the story.
 *
 * A kept report says that the cluster has accepted a message from a tab of this
 * relay. The webhook uses it, so that the app can wake absent devices.
 *
 * A step report says that a message with a correlation id was sent, kept,
 * delivered, recovered or lost. The relay logs it, so that an operator can
 * follow the message.
 *
 * An access report names the sender and the target of a message that the
 * cluster never sees, or a room that has refused a device. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/room.h"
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

/* --- senders and refusals, for the access log ----------------------------- */

struct queued_access {
    struct queued_access *next;
    struct hub_access_report report;
};

/* A refused frame's name may have any length. */
static void copy_name(char out[NAME_BYTES_MAX + 1], const char *name)
{
    (void)snprintf(out, NAME_BYTES_MAX + 1, "%s", name);
}

/* Queues a report about that group, which may be a room's. */
static struct hub_access_report *add_access_report(struct hub *h,
                                                   const struct hub_group *g)
{
    struct queued_access *queued = hub_alloc(sizeof *queued);
    *(h->messages.access_first == NULL ? &h->messages.access_first
                                       : &h->messages.access_last->next) =
        queued;
    h->messages.access_last = queued;
    struct hub_access_report *r = &queued->report;
    const char *name = group_name(g->cached);
    copy_name(r->namespace_name, g->ns->name);
    copy_name(g->is_room ? r->room : r->user,
              g->is_room ? room_of_group(name) : name);
    return r;
}

void hub_report_send(struct hub *h, const struct browser_conn *c,
                     const Pb__TabSend *send, enum baton_status status,
                     const char *why)
{
    if (!h->o.reports_access) {
        return;
    }
    const struct browser_conn *outer = c->is_member ? c->member->outer : c;
    const struct tab *t = hub_tab_of(c, send->tab);
    struct hub_access_report *r = add_access_report(h, c->group);
    copy_name(r->user, group_name(outer->group->cached));
    copy_name(r->device, outer->device->name);
    copy_name(r->tab, t != NULL ? t->name : "");
    r->target = send->target;
    copy_name(r->to_device, send->device);
    copy_name(r->to_tab, send->name);
    copy_name(r->to_role, send->role);
    r->bytes = send->data.len;
    r->status = status;
    copy_name(r->why, why);
}

void hub_report_backend_send(struct hub *h, const struct hub_group *g,
                             const Pb__KeptMessage *m)
{
    if (!h->o.reports_access) {
        return;
    }
    struct hub_access_report *r = add_access_report(h, g);
    r->from_backend = true;
    r->target = m->target;
    copy_name(r->to_device, m->to_device);
    copy_name(r->to_tab, m->to_tab);
    copy_name(r->to_role, m->delivery->role);
    r->bytes = m->delivery->data.len;
}

void hub_report_room(struct hub *h, const struct browser_conn *outer,
                     const char *room, Pb__CloseCode code, const char *why)
{
    /* The end of a connection ends its memberships, and has its own line. */
    if (!h->o.reports_access || conn_is_closing(outer)) {
        return;
    }
    struct hub_access_report *r = add_access_report(h, outer->group);
    copy_name(r->device, outer->device->name);
    copy_name(r->room, room);
    r->closed = code;
    copy_name(r->why, why);
}

bool hub_next_access_report(struct hub *h, struct hub_access_report *out)
{
    struct queued_access *first = h->messages.access_first;
    if (first == NULL) {
        return false;
    }
    *out = first->report;
    h->messages.access_first = first->next;
    free(first);
    return true;
}

void hub_reports_fini(struct hub *h)
{
    while (h->messages.reports_first != NULL) {
        drop_first(h);
    }
    while (h->messages.access_first != NULL) {
        struct hub_access_report unread;
        (void)hub_next_access_report(h, &unread);
    }
}
