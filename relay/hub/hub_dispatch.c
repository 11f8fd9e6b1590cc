/* Gives the hub's queued calls (hub_call.h) to the code that sends them to the
 * cluster, and routes each answer to the feature that made the call.
 *
 * hub_next_call() turns a pending_call into the struct hub_call of
 * hub_uplink.h. The pending_call then waits in hub.calls, until hub_call_done()
 * finds it by the tag of the answer. */
#include <stdlib.h>

#include "domain/retry.h"
#include "relay/hub/hub_inner.h"
#include "util/backoff.h"

/* The longest wait between two probes (the single calls that try a failing
 * cluster), so that tabs get their sessions soon after an outage. */
#define PROBE_MAX_MS 2000
/* How often an ATTACH checks whether it must still wait (see must_wait()). */
#define ATTACH_AGAIN_MS 20

/* True if a read is for one member's rights in a room. A catch-up read serves
 * the whole group, and so names no connection. */
static bool reads_admission(const struct pending_call *c)
{
    return c->conn != 0;
}

void hub_call_free(struct hub *h, struct pending_call *c)
{
    hub_call_end(h, c);
    free(c->device);
    free(c->group_name);
    free((void *)(uintptr_t)c->state.data);
    if (c->group != NULL) {
        hub_group_drop(h, c->group);
    }
    free(c);
}

/* --- giving out ----------------------------------------------------------- */

static void fill_call(struct hub *h, const struct pending_call *c,
                      struct hub_call *out)
{
    *out = (struct hub_call){
        .type = c->type,
        .tag = c->tag,
        .scope.group = c->group_name,
        .session = c->session,
        .epoch = c->epoch,
        .watch = c->watch,
        .group_number = c->group_number,
        .accept = c->accept,
        .failing = c->failing,
        .state = c->state,
        .correlation = c->correlation.known ? c->correlation.id : NULL,
    };
    if (c->reservation != NULL) {
        hub_reservation_fill(h, c->reservation, out);
    }
    if (c->ns != NULL) {
        out->scope.namespace_name = c->ns->name;
    }
    if (c->group != NULL) {
        out->scope = (struct baton_scope){
            c->group->ns->name, group_name(c->group->cached), c->device};
    }
}

/* Adds the tab's capabilities whose bits are in `which`; bit i stands for the
 * key i + 1. They count as sent from now on, so that a later change causes
 * another call. */
static void fill_capabilities(struct hub *h, struct pending_call *c,
                              uint16_t which, struct hub_call *out)
{
    struct tab *t = c->tab;
    size_t n = 0;
    for (uint32_t i = 0; i < HUB_CAPABILITIES; i++) {
        if ((which & (1u << i)) != 0) {
            h->sessions.shown_capabilities[n] = (struct baton_capability){
                (enum baton_capability_key)(i + 1), t->capabilities.values[i]};
            n++;
        }
    }
    t->capabilities.changed = 0;
    out->capabilities = h->sessions.shown_capabilities;
    out->capabilities_n = n;
    if ((which & HUB_IDLE) != 0) {
        /* HUB_IDLE stands for the tab's report that it has no work as a
         * leader. */
        hub_idle_fill(h, c, out);
    }
}

/* Fills a call from the tab's current state, and lets the tab wait for it. */
static void fill_session_call(struct hub *h, struct pending_call *c,
                              struct hub_call *out)
{
    struct tab *t = c->tab;
    c->session = t->state.session;
    /* The tab may have another connection by the time of the answer. */
    c->serial = t->attachment.conn_serial;
    c->correlation = t->call.correlation;
    t->call.correlation.known = false;
    t->call.tag = c->tag;
    fill_call(h, c, out);
    out->scope = (struct baton_scope){t->device->group->ns->name,
                                      group_name(t->device->group->cached),
                                      t->device->name};
    out->tab = t->name;
    out->parent = t->device->parent;
    out->device_key = t->conn != NULL ? hub_device_key(h, t->conn->id) : NULL;
    out->transport = (Pb__Transport)t->transport;
    out->secret = t->secret;
    out->long_right_ms = t->right.long_ms;
    out->observer = t->capabilities.observer;
    switch (c->type) {
    case HUB_OPEN:
        if (tab_is_contender(t) && t->contender->real.pool[0] != '\0') {
            out->contender = &t->contender->real;
        }
        fill_capabilities(h, c, t->capabilities.known, out);
        t->capabilities.features_changed = t->capabilities.features != NULL;
        break;
    case HUB_ATTACH:
        /* By the attachment's number, the cluster refuses a late attach from a
         * connection that the tab has left. A tab that said goodbye attaches
         * only to close its session, which any connection may do. */
        out->attachment = tab_is_open(&t->state) ? t->attachment.number : 0;
        out->to_close = !tab_is_open(&t->state);
        c->reopens = tab_needs_reopen_mark(&t->state);
        out->reopens = c->reopens;
        break;
    case HUB_UPDATE:
        out->set_observer = (t->capabilities.changed & HUB_OBSERVER) != 0;
        out->set_failing = (t->capabilities.changed & HUB_FAILING) != 0;
        out->failing = t->capabilities.failing;
        fill_capabilities(h, c, t->capabilities.changed, out);
        break;
    case HUB_LONG_RIGHT:
        out->attachment = t->attachment.number;
        out->long_right_ms = hub_long_right_change(h, t);
        c->long_right_ms = (uint16_t)out->long_right_ms;
        break;
    case HUB_FEATURES:
        hub_features_fill(h, c, out);
        break;
    case HUB_CLOSE:
        out->state = t->last_will.state;
        out->end_reason = (Pb__EndReason)t->end_reason;
        break;
    default:
        break;
    }
}

/* Builds a read or write for the feature that has queued it. Returns NULL if
 * the call is no longer needed. */
static ProtobufCMessage *shared_begin(struct hub *h, struct pending_call *c)
{
    if (c->writes != NULL) {
        return hub_write_begin(h, c);
    }
    return reads_admission(c) ? hub_admission_begin(h, c)
                              : hub_catchup_begin(h, c);
}

/* An ATTACH waits until the session's YIELD or RESIGN is answered. The tab may
 * have led again at another relay since it gave up. If the session were back on
 * this lease, the cluster would take that old call as proof that the tab has
 * stopped, and let the successor begin at once. */
static bool must_wait(const struct hub *h, const struct tab *t,
                      enum hub_call_type type)
{
    return type == HUB_ATTACH &&
           map_get(&h->sessions.give_ups, t->state.session) != NULL;
}

/* The content of a call for a session or for shared data is chosen only now, so
 * that one call covers all that happened while it waited. False: the call is no
 * longer needed. */
static bool begin_call(struct hub *h, struct pending_call *c,
                       struct hub_call *out)
{
    if (c->class == CALLS_SESSIONS) {
        const bool is_needed = hub_session_next(h, c->tab, &c->type);
        c->tab->call.delayed = is_needed && must_wait(h, c->tab, c->type);
        if (c->tab->call.delayed) {
            (void)hub_call_later(h, c, ATTACH_AGAIN_MS);
            return false;
        }
        c->tab->call.queued = false;
        if (is_needed) {
            fill_session_call(h, c, out);
            return true;
        }
        /* The tab needs no call, or its call must wait until the client answers
         * a ping. */
        hub_session_ping_if_needed(h, c->tab);
        hub_tab_free_if_idle(h, c->tab);
        return false;
    }
    fill_call(h, c, out);
    if (c->class == CALLS_URGENT) {
        return true;
    }
    out->op = shared_begin(h, c);
    return out->op != NULL;
}

bool hub_next_call(struct hub *h, struct hub_call *out)
{
    if (h->one_way_call != NULL) {
        hub_call_free(h, h->one_way_call);
        h->one_way_call = NULL;
    }
    struct pending_call *c;
    while ((c = hub_call_take(h)) != NULL && !begin_call(h, c, out)) {
        hub_call_free(h, c);
    }
    if (c == NULL) {
        return false;
    }
    if (c->type == HUB_WATCH || c->type == HUB_UNWATCH ||
        c->type == HUB_GROUP_SET) {
        /* No answer will come, but *out still points into the call. */
        h->one_way_call = c;
    } else {
        map_put(&h->calls, c->tag, c);
    }
    h->counts.calls += c->type != HUB_GROUP_SET;
    return true;
}

/* --- answers -------------------------------------------------------------- */

/* Even a refusal proves that the cluster works. Only temporary failures make
 * the calls for sessions back off. */
static void count_outcome(struct hub *h, enum baton_status status)
{
    if (!status_is_temporary(status)) {
        h->failures = 0;
        hub_answered(h);
        return;
    }
    h->counts.calls_failed++;
    h->failed_ms = h->now_ms;
    const struct backoff probe = {HUB_AGAIN_MS, PROBE_MAX_MS};
    h->probe_ms = h->now_ms + backoff_ms(probe, ++h->failures);
}

/* Routes the answer to a read or write. It skips count_outcome(), because a
 * failure here must not slow down the calls for sessions. */
static void shared_done(struct hub *h, const struct pending_call *c,
                        const struct baton_reply *r,
                        const ProtobufCMessage *raw)
{
    const Pb__ClientMessage *m = (const Pb__ClientMessage *)raw;
    const bool read = r->status == BATON_OK && m != NULL &&
                      m->result_case == PB__CLIENT_MESSAGE__RESULT_SHARED;
    const Pb__SharedResult *page = read ? m->shared : NULL;
    if (r->status == BATON_OK) {
        hub_answered(h);
    }
    h->counts.calls_failed += status_is_temporary(r->status);
    if (c->writes != NULL) {
        hub_write_done(h, c, r, page);
    } else if (reads_admission(c)) {
        hub_member_read(h, c, r, page);
    } else {
        hub_catchup_done(h, c, r, page);
    }
}

void hub_call_done(struct hub *h, const struct baton_event *e,
                   const ProtobufCMessage *raw)
{
    struct pending_call *c = map_get(&h->calls, e->tag);
    if (!map_take(&h->calls, e->tag, c) || e->reply == NULL) {
        return;
    }
    struct tab *t = c->tab;
    if (c->type == HUB_CLUSTER) {
        /* Any node answers this, so it doesn't show that a majority works. */
        hub_cluster_done(h, c, e->reply, raw);
    } else if (c->type == HUB_READ || c->type == HUB_WRITE) {
        shared_done(h, c, e->reply, raw);
    } else if (t != NULL) {
        ASSERT(t->call.tag == c->tag);
        count_outcome(h, e->reply->status);
        if (!t->call.correlation.known) {
            /* A retry of the call belongs to the same action. */
            t->call.correlation = c->correlation;
        }
        t->call.tag = 0;
        hub_session_done(h, t, c, e->reply);
    } else {
        count_outcome(h, e->reply->status);
        h->correlation = c->correlation;
        if (c->reservation != NULL) {
            hub_reservation_done(h, c->reservation, c, e->reply, raw);
        } else {
            hub_lead_done(h, c, e->reply);
        }
        h->correlation.known = false;
    }
    hub_call_free(h, c);
}
