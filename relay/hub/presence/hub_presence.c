/* Shares the presence that the cluster's log doesn't hold with the group's
 * other relays: a device's *activity* (a text that the app sets), and whether
 * the device is frozen or gone. hub_presence.h tells the whole story.
 *
 * A report has two independent parts. For `frozen` and `gone`, the report with
 * the highest `number` wins. For the activity, every relay's cache uses the
 * first of these that tells two activities apart (cache_presence.c):
 *
 *   1. stamp         the client's own count, if one running client (the
 *                    *writer*) has set both; the higher count wins
 *   2. order.since   a revision of the cluster at which the activity's
 *                    connection was still in use; the higher wins
 *   3. order.number  about the wall time of that use; the higher wins
 *
 * This file chooses these values. The time of arrival would not do:
 *
 *   the device attaches a tab at relay 1        revision 10
 *   it sets activity A; the frame is delayed
 *   it moves to relay 2, and attaches there     revision 14
 *   it sets activity B                          B has since = 14
 *   A reaches relay 1 at last                   A has since = 10, and loses
 *
 * Relay 1 may know B already when A comes. B is then A's *rival*: A waits, and
 * the relay pings the client. Here no *echo* (answer) comes, so A is never
 * published. An echo would prove that the connection has outlasted B. A would
 * then get B's `since` and a higher order.number, and win.
 *
 * While the cluster is unreachable, no tab attaches. A connection then gets its
 * `since` with an echo: the revision that this relay knew before the ping
 * (state/hub_order.h), or the *cursor*, the last revision that the client has
 * seen, if that is higher. Two connections may get the same `since` that way,
 * and order.number decides.
 *
 * So publish_activity() takes a connection's activity (struct conn_activity)
 * through up to three states:
 *
 *   waiting      `since` is unknown, or a rival's `ping` has no echo yet. The
 *                connection keeps the `text`.
 *   provisional  It is published, but the connection had no session, so `since`
 *                may be too low. The connection still keeps the `text`, and
 *                publishes it again when `since` rises. A new rival makes it
 *                wait again.
 *   final        It was published while the connection had a session. `text` is
 *                NULL, and struct hub_device has the activity. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

/* Two fields of a MailPresence also say what kind of activity it carries:
 *
 *   activity_since  activity_number
 *   above 0         above 0          an activity with this order
 *   0               above 0          none: the sender knows no activity
 *   0               0                an older release's, which has no order
 */

/* Returns this relay's report about its own device. */
static Pb__MailPresence mail_of_device(const struct hub_device *d)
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

/* Returns a report of what the cache knows about any device. `gone` refers to
 * the sender's sessions, so a relay never passes on another relay's `gone`. */
static Pb__MailPresence mail_of_cached(const struct hub *h,
                                       const struct hub_group *g,
                                       const struct presence *known)
{
    const struct hub_device *d = hub_device_find(h, g, known->device);
    Pb__MailPresence p = PB__MAIL_PRESENCE__INIT;
    p.device = (char *)known->device;
    p.number = known->number;
    p.frozen = known->frozen;
    p.gone = d != NULL && d->gone && d->number == known->number;
    if (known->activity == NULL) {
        p.activity_number = 1; /* with activity_since 0: no activity */
        return p;
    }
    p.activity = (char *)known->activity;
    p.activity_since = known->activity_order.since;
    p.activity_writer = known->activity_stamp.writer;
    p.activity_sequence = known->activity_stamp.sequence;
    /* The cache has made up a number for an older release's activity. The mail
     * goes without that number, as the older relay sent it. */
    p.activity_number =
        p.activity_since == 0 ? 0 : known->activity_order.number;
    return p;
}

/* Sends `p` to the relay whose lease has the id `to`, or to all the group's
 * other relays if `to` is 0. */
static void send_presence(struct hub *h, const struct hub_group *g,
                          Pb__MailPresence p, uint64_t to)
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

/* Returns the device if `p` ends its activity although it is connected here;
 * else NULL. An end is the empty text with the order of the activity that it
 * ends. Some relay took the device for offline, so the activity must be
 * published again with a later order. */
static struct hub_device *wrongly_ended(const struct hub *h,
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

/* `from` is the lease of the reporting relay. */
static struct presence presence_of_mail(const Pb__MailPresence *p,
                                        uint64_t from)
{
    const bool lacks_activity =
        p->activity_number != 0 && p->activity_since == 0;
    return (struct presence){
        .device = p->device,
        .number = p->number,
        .frozen = p->frozen,
        .gone = p->gone,
        .lease = from,
        /* A device that is gone may have a newer activity at another relay. */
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
    const Pb__MailPresence p = mail_of_device(d);
    const struct presence reported = presence_of_mail(&p, h->lease);
    group_presence(h->cache, d->group->cached, &reported, h->now_ms);
    send_presence(h, d->group, p, 0);
}

/* Gives a presence to the cache, and keeps this relay's own device in step with
 * the result. `g` is the hub's object for `cached`, or NULL. */
static void apply_presence(struct hub *h, struct cached_group *cached,
                           const struct hub_group *g, const struct presence *p)
{
    struct hub_device *to_republish = g == NULL ? NULL : wrongly_ended(h, g, p);
    group_presence(h->cache, cached, p, h->now_ms);
    if (to_republish != NULL) {
        to_republish->activity_order.number++;
        hub_presence_publish(h, to_republish);
    }
    /* If our activity won by its stamp despite a lower order, the cache has
     * raised that order above the loser's. Our next report must carry the
     * raised order. */
    struct hub_device *d = g == NULL ? NULL : hub_device_find(h, g, p->device);
    if (d != NULL && group_activity_has(cached, d->name, d->activity_stamp)) {
        d->activity_order = group_activity_order(cached, d->name);
    }
}

/* Schedules a ping for now. Its echo proves that the device still used this
 * connection after the activity with the order `rival` was set. A rival that is
 * no later than the previous rival needs no new ping. */
static void ping_against(struct hub *h, struct browser_conn *c,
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

/* True if another relay's activity must stay out of the cache for now, because
 * revisions and clocks disagree. For example, during an outage:
 *
 *   the device sets A at relay 1, which knows revision 12   order (12, 9:00)
 *   it moves here, where it and we know only 10; it sets B  order (10, 9:01)
 *   relay 1's report of A arrives
 *
 * A would replace B, although B is probably newer. So if B isn't final yet,
 * A becomes the rival of B's connection. An echo publishes B again, with A's
 * `since`. If the connection ends instead, hub_activity_leave() asks for A
 * again. */
static bool withhold(struct hub *h, const struct hub_group *g,
                     const struct presence *p)
{
    const struct hub_device *d = hub_device_find(h, g, p->device);
    const struct activity_order reported = p->activity_order;
    if (d == NULL || p->activity == NULL) {
        return false;
    }
    const bool older_by_clock = reported.number < d->activity_order.number;
    const bool wins_by_order =
        activity_is_before(group_activity_order(g->cached, d->name), reported);
    if (!older_by_clock || !wins_by_order) {
        return false;
    }
    for (struct browser_conn *c = g->conns; c != NULL; c = c->group_next) {
        struct conn_activity *a = &c->activity;
        if (c->device == d && a->text != NULL) {
            ping_against(h, c, reported);
            a->withholds = a->ping != 0;
            return a->withholds;
        }
    }
    return false;
}

void hub_presence_take(struct hub *h, const struct hub_group *g,
                       const Pb__MailPresence *p, uint64_t from)
{
    struct presence reported = presence_of_mail(p, from);
    if (withhold(h, g, &reported)) {
        reported.activity = NULL;
    }
    apply_presence(h, g->cached, g, &reported);
}

void hub_presence_endings(struct hub *h)
{
    struct cached_group *cached = NULL;
    struct presence ending;
    while (group_cache_next_ending(h->cache, &cached, &ending)) {
        const struct hub_group *g = group_context(cached);
        /* An idle group (without references) sends the ending with its next
         * exchange of presence. */
        if (g != NULL && g->refs > 0 && wrongly_ended(h, g, &ending) == NULL) {
            send_presence(h, g, mail_of_cached(h, g, &ending), 0);
        }
        apply_presence(h, cached, g, &ending);
    }
}

/* --- activity ------------------------------------------------------------- */

/* True if the cluster has opened or attached a session for this connection. */
static bool has_session(const struct browser_conn *c)
{
    const struct tab *t = c->tabs;
    while (t != NULL && t->attachment.since == 0) {
        t = t->conn_next;
    }
    return t != NULL;
}

/* Publishes the connection's waiting activity, if its order is known and no
 * rival stands against it. Otherwise it asks for an echo, after which it is
 * called again. The cached activity is a rival if its `since` is higher than
 * the connection's, or equal and from another relay. While `since` is unknown
 * (0), any echo will do, so the request for an echo names revision 0. */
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
        ping_against(h, c, known);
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
    /* The wall time of the connection's last proven use, but high enough to
     * beat the cached activity and the rival if `since` is equal. */
    d->activity_order.number =
        max_u64(max_u64(known.number, a->rival.number) + 1,
                hub_wall_ms(h) - (h->now_ms - a->used_ms));
    /* The frame's id is the client's count, so a frame without an id gives no
     * stamp. */
    d->activity_stamp =
        (struct activity_stamp){a->frame_id == 0 ? 0 : a->writer, a->frame_id};
    hub_presence_publish(h, d);
    /* Without a session, the previous connection's revision may be higher. The
     * text then stays, to be published again with a better revision. */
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
    /* The client only repeats a text that it has seen, so the text gets the
     * lowest valid order. */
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
    /* A hello has a cursor for Views, and may have another for kept messages.
     * Each counts only if its stream is this cluster. */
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
    a->used_ms = max_u64(a->used_ms, hub_ping_sent_ms(h, c, seq));
    /* The relay's own revision serves only as a first value (at least 1, since
     * 0 means unknown). If `since` followed it with each echo, the device's
     * next connection, at a relay that lags, might not reach it. */
    if (a->since == 0) {
        a->since = max_u64(c->order.since, 1);
    }
    a->since = max_u64(a->since, a->cursor);
    if (outlasted) {
        /* The connection was in use after the rival was set, and so at the
         * rival's revision. */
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

/* A stale relay, which has lost the cluster, reports no device as gone. The
 * device may have moved to another relay, and without the cluster no session
 * there would show that. */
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
    /* The end of a freeze isn't published here. The cache ends it when the tab
     * has its session (device_attached, group_end_freeze), and
     * hub_presence_endings() shares that. Our later reports just must not
     * repeat the freeze. */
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
        send_presence(h, g, mail_of_cached(h, g, &known), to);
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

void hub_presence_note_relay(struct hub *h, const struct hub_namespace *ns,
                             const Pb__Event *e)
{
    const bool came = e->kind == PB__EVENT_KIND__SESSION_OPENED ||
                      e->kind == PB__EVENT_KIND__SESSION_ATTACHED;
    if (!came || e->lease == h->lease) {
        return;
    }
    const struct hub_group *g = hub_group_find(h, ns->name, e->group);
    if (g == NULL || !g->presence_exchanged) {
        return;
    }
    struct group_tab tab;
    uint64_t cursor = 0;
    while (group_next_tab(g->cached, NULL, &cursor, &tab)) {
        if (tab.lease == e->lease && tab.attached &&
            tab.session != e->session) {
            return; /* that relay got our presence with its earlier session */
        }
    }
    hub_presence_send_known(h, g, e->lease);
}

static bool has_tab_at(const struct hub_group *g, uint64_t lease)
{
    struct group_tab tab;
    uint64_t cursor = 0;
    while (group_next_tab(g->cached, NULL, &cursor, &tab)) {
        if (tab.lease == lease && tab.attached) {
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
        /* Handle each group once, at its first connection. */
        if (g != NULL && g->conns == c && g->presence_exchanged &&
            has_tab_at(g, lease)) {
            hub_presence_send_known(h, g, lease);
        }
    }
}
