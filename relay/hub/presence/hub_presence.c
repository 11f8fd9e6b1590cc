/* Shares presence that the cluster's log doesn't hold: a device's activity, and
 * whether it's frozen. Each relay sends it to the other relays of the group and
 * asks for theirs. It also shares the ends that it sees
 * (relay/hub/presence/group_cache.h).
 *
 * A relay can't tell how long a frame has waited. So an activity is ordered by
 * a revision at which its connection was still in use: that of a tab's open or
 * attach, or one that was known before an answered ping (hub_order.h). A later
 * connection attaches after the device has left the earlier one, so its
 * activity wins.
 *
 * Without the cluster, it begins at its hello's cursor, since its relay may
 * lag. The time of the last answered ping decides between equal revisions.
 * Both are estimates, so the client's own stamp overrules them (views.h). */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

static Pb__MailPresence presence_of(const struct hub_device *d)
{
    Pb__MailPresence p = PB__MAIL_PRESENCE__INIT;
    p.device = (char *)d->name;
    p.number = d->number;
    p.frozen = d->frozen;
    p.gone = d->gone;
    p.activity = d->activity == NULL ? (char *)"" : d->activity;
    p.activity_since = d->activity_order.since;
    p.activity_number = max_u64(d->activity_order.number, 1);
    p.activity_writer = d->activity_stamp.writer;
    p.activity_sequence = d->activity_stamp.sequence;
    return p;
}

/* The same for what this relay knows of any device. */
static Pb__MailPresence known_of(const struct hub *h, const struct hub_group *g,
                                 const struct presence *known)
{
    const struct hub_device *d = hub_device_find(h, g, known->device);
    Pb__MailPresence p = PB__MAIL_PRESENCE__INIT;
    p.device = (char *)known->device;
    p.number = known->number;
    p.frozen = known->frozen;
    p.gone = d != NULL && d->gone && d->number == known->number;
    if (known->activity == NULL) {
        p.activity_number = 1;
        return p;
    }
    p.activity = (char *)known->activity;
    p.activity_since = known->activity_order.since;
    p.activity_writer = known->activity_stamp.writer;
    p.activity_sequence = known->activity_stamp.sequence;
    /* An older relay's activity is passed on as that relay sent it. */
    p.activity_number =
        p.activity_since == 0 ? 0 : known->activity_order.number;
    return p;
}

/* `to`: a relay's lease; 0: all relays of the group. */
static void post(struct hub *h, const struct hub_group *g, Pb__MailPresence p,
                 uint64_t to)
{
    Pb__RelayMail mail = hub_mail_about(h, g);
    mail.mail_case = PB__RELAY_MAIL__MAIL_PRESENCE;
    mail.presence = &p;
    if (to == 0) {
        hub_mail_broadcast(h, g, &mail);
        return;
    }
    struct packet *packet = hub_packet(&mail.base);
    hub_mail_send(h, to, packet, NULL);
    hub_packet_drop(packet);
}

/* Returns the device if `p` ends its activity, although it is connected here.
 * A relay took it for offline, so the activity needs a later order. */
static struct hub_device *outlives(const struct hub *h,
                                   const struct hub_group *g,
                                   const struct presence *p)
{
    struct hub_device *d = hub_device_find(h, g, p->device);
    const bool ended = d != NULL && p->activity != NULL &&
                       p->activity[0] == '\0' &&
                       p->activity_order.since == d->activity_order.since &&
                       p->activity_order.number == d->activity_order.number;
    return ended && d->activity != NULL && d->activity[0] != '\0' &&
                   hub_device_has_tab_here(d)
               ? d
               : NULL;
}

static struct presence told_by(const Pb__MailPresence *p, uint64_t from)
{
    const bool lacks_activity =
        p->activity_number != 0 && p->activity_since == 0;
    return (struct presence){
        .device = p->device,
        .number = p->number,
        .frozen = p->frozen,
        .gone = p->gone,
        .lease = from,
        /* It may have a newer one at another relay. */
        .activity = p->gone || lacks_activity ? NULL : p->activity,
        .activity_order = {p->activity_since, p->activity_number},
        .activity_stamp = {p->activity_writer, p->activity_sequence},
    };
}

void hub_presence_publish(struct hub *h, struct hub_device *d)
{
    /* Numbers follow the wall clock, so that the device's current relay wins.
     * They also rise if the previous relay's clock was ahead. */
    const uint64_t wall_ms = hub_wall_ms(h);
    const uint64_t known = group_presence_number(d->group->cached, d->name);
    d->number = max_u64(max_u64(d->number, known) + 1, wall_ms);
    const Pb__MailPresence p = presence_of(d);
    const struct presence told = told_by(&p, h->lease);
    group_presence(h->cache, d->group->cached, &told, h->now_ms);
    post(h, d->group, p, 0);
}

/* `r`: NULL if this relay has no client in the group. */
static void take(struct hub *h, struct cached_group *g,
                 const struct hub_group *group, const struct presence *p)
{
    struct hub_device *d = group == NULL ? NULL : outlives(h, group, p);
    group_presence(h->cache, g, p, h->now_ms);
    if (d != NULL) {
        d->activity_order.number++;
        hub_presence_publish(h, d);
    }
    /* Our device's activity may have moved above an older one. */
    d = group == NULL ? NULL : hub_device_find(h, group, p->device);
    if (d != NULL && group_activity_has(g, d->name, d->activity_stamp)) {
        d->activity_order = group_activity_order(g, d->name);
    }
}

/* Asks for an echo, which shows that the connection has outlasted `rival`. */
static void contest(struct hub *h, struct browser_conn *c,
                    struct activity_order rival)
{
    struct conn_activity *a = &c->activity;
    if (activity_is_before(a->rival, rival)) {
        a->rival = rival;
        a->ping = c->pings + 1;
        c->next_ping_ms = h->now_ms;
        hub_conn_schedule(h, c);
    }
}

/* An earlier connection may have had a revision that neither its client nor
 * this relay has seen. So if the clocks call its activity older, it waits for
 * the echo or the end of a connection that hasn't attached yet. */
static bool withhold(struct hub *h, const struct hub_group *g,
                     const struct presence *p)
{
    const struct hub_device *d = hub_device_find(h, g, p->device);
    const struct activity_order told = p->activity_order;
    if (d == NULL || p->activity == NULL ||
        told.number >= d->activity_order.number ||
        !activity_is_before(group_activity_order(g->cached, d->name), told)) {
        return false;
    }
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        struct conn_activity *a = &c->activity;
        if (c->device == d && a->text != NULL) {
            contest(h, c, told);
            a->withholds = a->ping != 0;
            return a->withholds;
        }
    }
    return false;
}

void hub_presence_take(struct hub *h, const struct hub_group *g,
                       const Pb__MailPresence *p, uint64_t from)
{
    struct presence told = told_by(p, from);
    if (withhold(h, g, &told)) {
        told.activity = NULL;
    }
    take(h, g->cached, g, &told);
}

void hub_presence_endings(struct hub *h)
{
    struct cached_group *g = NULL;
    struct presence ending;
    while (group_cache_next_ending(h->cache, &g, &ending)) {
        const struct hub_group *group = group_context(g);
        /* Without a room, its next greeting tells the others. */
        if (group != NULL && group->refs > 0 &&
            outlives(h, group, &ending) == NULL) {
            post(h, group, known_of(h, group, &ending), 0);
        }
        take(h, g, group, &ending);
    }
}

/* --- activity ------------------------------------------------------------- */

static bool has_session(const struct browser_conn *c)
{
    const struct tab *t = c->tabs;
    while (t != NULL && t->attachment.since == 0) {
        t = t->conn_next;
    }
    return t != NULL;
}

static void publish_activity(struct hub *h, struct browser_conn *c)
{
    struct conn_activity *a = &c->activity;
    struct hub_device *d = c->device;
    if (a->text == NULL) {
        return;
    }
    const struct activity_order known =
        group_activity_order(d->group->cached, d->name);
    const bool is_ours = known.since == d->activity_order.since &&
                         known.number == d->activity_order.number;
    if (known.since > a->since || (known.since == a->since && !is_ours)) {
        contest(h, c, known);
    }
    if (a->since == 0) {
        hub_order_request_echo(h, c, 0);
    }
    if (a->since == 0 || a->ping != 0) {
        return;
    }
    free(d->activity);
    d->activity = strdup(a->text);
    ASSERT(d->activity != NULL);
    d->activity_order.since = a->since;
    d->activity_order.number =
        max_u64(max_u64(known.number, a->rival.number) + 1,
                hub_wall_ms(h) - (h->now_ms - a->used_ms));
    d->activity_stamp =
        (struct activity_stamp){a->frame_id == 0 ? 0 : a->writer, a->frame_id};
    hub_presence_publish(h, d);
    /* Without a session, the previous connection's revision may be higher. */
    if (has_session(c)) {
        free(a->text);
        a->text = NULL;
    }
}

void hub_activity_set(struct hub *h, struct browser_conn *c, const char *text,
                      uint32_t frame_id)
{
    c->activity.frame_id = frame_id;
    free(c->activity.text);
    c->activity.text = strdup(text);
    ASSERT(c->activity.text != NULL);
    publish_activity(h, c);
}

void hub_activity_seen(struct hub *h, struct hub_device *d, const char *text)
{
    if (d->activity != NULL) {
        return;
    }
    d->activity = strdup(text);
    ASSERT(d->activity != NULL);
    d->activity_order = (struct activity_order){1, 1};
    hub_presence_publish(h, d);
}

void hub_activity_since(struct hub *h, struct browser_conn *c,
                        uint64_t revision)
{
    if (revision > c->activity.since) {
        c->activity.since = revision;
        publish_activity(h, c);
    }
}

void hub_activity_hello(const struct hub *h, struct browser_conn *c,
                        const Pb__TabHello *hello)
{
    struct conn_activity *a = &c->activity;
    a->used_ms = h->now_ms;
    a->writer = hello->writer;
    a->cursor = hello->stream == h->cluster ? hello->revision : 0;
    if (hello->kept != NULL && hello->kept->stream == h->cluster) {
        a->cursor = max_u64(a->cursor, hello->kept->revision);
    }
}

void hub_activity_echo(struct hub *h, struct browser_conn *c, uint32_t seq)
{
    struct conn_activity *a = &c->activity;
    const uint64_t before = a->since;
    const bool outlasted = a->ping != 0 && seq >= a->ping;
    if (seq + HUB_PINGS > c->pings) {
        a->used_ms = max_u64(a->used_ms, c->ping_ms[seq % HUB_PINGS]);
    }
    /* Without need, it stays low: the next connection has to exceed it. */
    if (a->since == 0) {
        a->since = max_u64(c->order.since, 1);
    }
    a->since = max_u64(a->since, a->cursor);
    if (outlasted) {
        a->since = max_u64(a->since, a->rival.since);
        a->ping = 0;
        a->withholds = false;
    }
    if (outlasted || a->since > before) {
        publish_activity(h, c);
    }
}

void hub_activity_leave(struct hub *h, const struct browser_conn *c)
{
    if (c->activity.withholds) {
        hub_presence_exchange(h, c->group);
    }
}

/* --- devices that come and go --------------------------------------------- */

bool hub_device_has_tab_here(const struct hub_device *d)
{
    const struct tab *t = d->tabs;
    while (t != NULL && t->conn == NULL) {
        t = t->device_next;
    }
    return t != NULL;
}

void hub_device_disconnected(struct hub *h, struct hub_device *d)
{
    if (d->tabs != NULL && !hub_device_has_tab_here(d)) {
        heap_put(&h->timers, (struct heap_item){h->now_ms + h->o.close_grace_ms,
                                                HUB_TIMER_DEVICE, &d->timer});
    }
}

/* Without the cluster, a device that moved to another relay can't show it. */
void hub_device_gone(struct hub *h, struct hub_device *d)
{
    if (!d->gone && !d->frozen && !h->stale) {
        d->gone = true;
        hub_presence_publish(h, d);
    }
}

void hub_device_back(struct hub *h, struct hub_device *d)
{
    heap_drop(&h->timers, &d->timer);
    d->frozen = false;
    if (d->gone) {
        d->gone = false;
        hub_presence_publish(h, d);
    }
}

void hub_presence_send_known(struct hub *h, const struct hub_group *g,
                             uint64_t to)
{
    struct presence known;
    uint64_t cursor = 0;
    while (group_next_presence(g->cached, &cursor, &known)) {
        post(h, g, known_of(h, g, &known), to);
    }
}

void hub_presence_exchange(struct hub *h, const struct hub_group *g)
{
    Pb__MailAsk ask = PB__MAIL_ASK__INIT;
    Pb__RelayMail mail = hub_mail_about(h, g);
    mail.mail_case = PB__RELAY_MAIL__MAIL_ASK;
    mail.ask = &ask;
    hub_mail_broadcast(h, g, &mail);
    hub_presence_send_known(h, g, 0);
}

void hub_presence_exchange_once(struct hub *h, struct hub_group *g)
{
    if (!g->presence_exchanged) {
        g->presence_exchanged = true;
        hub_presence_exchange(h, g);
    }
}

void hub_presence_note_relay(struct hub *h, const struct hub_namespace *s,
                             const Pb__Event *e)
{
    const bool came = e->kind == PB__EVENT_KIND__SESSION_OPENED ||
                      e->kind == PB__EVENT_KIND__SESSION_ATTACHED;
    if (!came || e->lease == h->lease) {
        return;
    }
    const struct hub_group *g = hub_group_find(h, s->name, e->group);
    if (g == NULL || !g->presence_exchanged) {
        return;
    }
    struct group_tab m;
    uint64_t cursor = 0;
    while (group_next_tab(g->cached, NULL, &cursor, &m)) {
        if (m.lease == e->lease && m.attached && m.session != e->session) {
            return; /* that relay has it already */
        }
    }
    hub_presence_send_known(h, g, e->lease);
}

static bool has_part_at(const struct hub_group *g, uint64_t lease)
{
    struct group_tab m;
    uint64_t cursor = 0;
    while (group_next_tab(g->cached, NULL, &cursor, &m)) {
        if (m.lease == lease && m.attached) {
            return true;
        }
    }
    return false;
}

void hub_presence_resend(struct hub *h, uint64_t lease)
{
    for (hub_conn i = 1; i <= h->ids_n; i++) {
        const struct browser_conn *c = h->conns[i];
        const struct hub_group *g = c == NULL ? NULL : c->group;
        /* Handle each room once, at its first connection. */
        if (g != NULL && g->conns == c && g->presence_exchanged &&
            has_part_at(g, lease)) {
            hub_presence_send_known(h, g, lease);
        }
    }
}
