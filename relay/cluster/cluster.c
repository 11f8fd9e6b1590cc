/* cluster.c - translates a hub's calls into calls of libbaton, and passes
 * libbaton's events and other relays' mail back to the hub. It also sets up the
 * namespace in which pages reserve keys with claim(). cluster.h tells the
 * story. */
#include "relay/cluster/cluster.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/baton.h"
#include "client/calls/calls.h"
#include "client/calls/token.h"
#include "client/client.h"
#include "client/events.h"
#include "client/watches/watches.h"
#include "host/log/log.h"
#include "relay/cluster/canonical_names.h"
#include "relay/cluster/discovery.h"
#include "transport/stream/net.h"
#include "util/text/digits.h"

#define REFUSAL_MS   5000 /* between log lines about access control */
#define WATCH_AGE_MS 100  /* between looks at the age of all watches */
#define MAIL_ARENA   (256u << 10)

/* The policy of CLAIMS_NAMESPACE. A page's claim() reserves a key by opening a
 * session there, with a group for the user and a device for the key
 * (hub/sessions/hub_reserve.h).
 *
 * The grace keeps that session after its relay has died. A reservation lasts up
 * to 10 minutes, but other relays know only its rounded duration, and may
 * honour it for twice as long: hence 20 minutes.
 *
 * The limit on devices caps one user's reserved keys, so that one user can't
 * take all the sessions that the relay's lease may have. */
#define CLAIMS_GRACE    "\"session_grace_ms\":1200000"
#define CLAIMS_POLICY   "{" CLAIMS_GRACE ",\"devices_per_group_max\":1024}"
#define CLAIMS_RETRY_MS 5000
#define TAG_GET_POLICY  (CLUSTER_TAG_OWN + 16)
#define TAG_SET_POLICY  (CLUSTER_TAG_OWN + 17)
#define TAG_PROBE       (CLUSTER_TAG_OWN + 18)
#define PROBE_MS        1000 /* between probes, and the timeout of each */

/* A command whose answer is timed for the metrics. Its index is its tag modulo
 * TIMED_MAX. If that entry is in use, the new command isn't timed: replacing
 * the older one would hide the slow answers. */
#define TIMED_MAX 4096u
struct timed_command {
    uint64_t tag; /* 0: free */
    uint64_t sent_ms;
};

/* At at_ms, libbaton said that the lease's right to lead lasts until until_ms.
 * It had then queued events_n events in all. See advance_right(). */
struct right_reading {
    uint64_t until_ms;
    /* The events that must reach the hub before this reading applies. */
    uint64_t events_n;
    uint64_t at_ms;
};

struct cluster {
    struct cluster_options o;
    struct discovery *discovery; /* NULL: no backplane */
    uint64_t lease;
    /* The right of the newest reading whose earlier events have all reached the
     * hub, and the next reading, which waits for its events. */
    uint64_t right_until_ms;
    struct right_reading reading;
    bool claims_ready;          /* CLAIMS_NAMESPACE has its policy */
    uint32_t recreations;       /* client_recreations() when that was checked */
    uint64_t next_policy_ms;    /* when to read that policy again */
    uint64_t next_probe_ms;     /* no probe is sent before */
    uint64_t next_refusal_ms;   /* no refusal is logged before */
    uint64_t next_watch_age_ms; /* when hub_watch_age() is next due */
    uint8_t *arena_memory;
    struct arena arena;
    struct timed_command timed[TIMED_MAX];
    struct durations command_times;
    uint8_t mail[BACKPLANE_MAIL_MAX]; /* a buffer for encoding one mail */
};

struct cluster *cluster_open(const struct cluster_options *options)
{
    struct cluster *c = calloc(1, sizeof *c);
    if (c == NULL) {
        return NULL;
    }
    c->o = *options;
    c->arena_memory = malloc(MAIL_ARENA);
    if (options->backplane != NULL) {
        c->discovery =
            discovery_open(options->baton, options->backplane, options->mesh);
    }
    if (c->arena_memory == NULL ||
        (options->backplane != NULL && c->discovery == NULL)) {
        cluster_close(c);
        return NULL;
    }
    arena_init(&c->arena, c->arena_memory, MAIL_ARENA);
    client_repeat_grants(options->baton);
    return c;
}

void cluster_close(struct cluster *c)
{
    if (c->discovery != NULL) {
        discovery_close(c->discovery);
    }
    free(c->arena_memory);
    free(c);
}

bool cluster_ready(const struct cluster *c)
{
    return c->claims_ready;
}

uint64_t cluster_lease(const struct cluster *c)
{
    return c->lease;
}

/* --- the time of commands ------------------------------------------------- */

const struct durations *cluster_command_times(const struct cluster *c)
{
    return &c->command_times;
}

/* True for the calls whose duration counts as that of a command. */
static bool is_command(enum hub_call_type type)
{
    switch (type) {
    case HUB_OPEN:
    case HUB_ATTACH:
    case HUB_UPDATE:
    case HUB_FEATURES:
    case HUB_LONG_RIGHT:
    case HUB_CLOSE:
    case HUB_ANSWER:
    case HUB_YIELD:
    case HUB_RESIGN:
    case HUB_STOPPED:
    case HUB_HANDOFF:
    case HUB_WRITE:
        return true;
    case HUB_ACCUSE:
    case HUB_STATE:
    case HUB_SESSION:
    case HUB_CLUSTER:
    case HUB_READ:
    case HUB_GROUP_SET:
    case HUB_WATCH:
    case HUB_UNWATCH:
        break;
    }
    return false;
}

static void time_call(struct cluster *c, const struct hub_call *request,
                      uint64_t now_ms)
{
    struct timed_command *t = &c->timed[request->tag % TIMED_MAX];
    if (t->tag == 0 && is_command(request->type)) {
        *t = (struct timed_command){request->tag, now_ms};
    }
}

static void time_answer(struct cluster *c, const struct baton_event *e,
                        uint64_t now_ms)
{
    struct timed_command *t = &c->timed[e->tag % TIMED_MAX];
    if (e->type == BATON_DONE && t->tag != 0 && t->tag == e->tag) {
        durations_add(&c->command_times, now_ms - min_u64(now_ms, t->sent_ms));
        t->tag = 0;
    }
}

/* --- the hub's calls ------------------------------------------------------ */

static enum baton_status open_session(struct baton *b,
                                      const struct baton_call *call,
                                      const struct hub_call *request)
{
    const struct baton_session_options o = {
        .scope = request->scope,
        .tab = request->tab,
        .secret = request->secret,
        .capabilities = request->capabilities,
        .capabilities_n = request->capabilities_n,
        .observer = request->observer,
    };
    const struct ops_opening more = {.parent = request->parent,
                                     .contender = request->contender,
                                     .parent_namespace =
                                         request->parent_namespace,
                                     .device_key = request->device_key,
                                     .transport = request->transport,
                                     .long_right_ms = request->long_right_ms};
    return ops_open(b, call, &o, more, NULL);
}

static enum baton_status attach_session(struct baton *b,
                                        const struct baton_call *call,
                                        const struct hub_call *request)
{
    Pb__AttachSession op = PB__ATTACH_SESSION__INIT;
    op.session = request->session;
    op.secret =
        codec_binary((struct bytes){request->secret, BATON_SECRET_BYTES});
    op.attachment = request->attachment;
    op.long_right_ms = request->long_right_ms;
    op.reopens = request->reopens;
    op.to_close = request->to_close;
    op.transport = request->transport;
    if (request->device_key != NULL) {
        op.device_key = (char *)request->device_key;
    }
    return ops_command(b, call, &op.base, NULL);
}

static enum baton_status close_session(struct baton *b,
                                       const struct baton_call *call,
                                       const struct hub_call *request)
{
    if (request->state.n > BATON_STATE_BYTES_MAX) {
        return BATON_LIMIT;
    }
    Pb__CloseSession op = PB__CLOSE_SESSION__INIT;
    op.session = request->session;
    op.state = codec_binary(request->state);
    op.end_reason = request->end_reason;
    return ops_command(b, call, &op.base, NULL);
}

static enum baton_status update_session(struct baton *b,
                                        const struct baton_call *call,
                                        const struct hub_call *request)
{
    const struct baton_session_changes changes = {
        .capabilities = request->capabilities,
        .capabilities_n = request->capabilities_n,
        .set_observer = request->set_observer,
        .observer = request->observer,
    };
    return ops_update(b, call, request->session, &changes,
                      request->set_failing ? &request->failing : NULL);
}

static enum baton_status set_long_right(struct baton *b,
                                        const struct baton_call *call,
                                        const struct hub_call *request)
{
    Pb__UpdateSession op = PB__UPDATE_SESSION__INIT;
    op.session = request->session;
    op.attachment = request->attachment;
    op.set_long_right = true;
    op.long_right_ms = request->long_right_ms;
    return ops_command(b, call, &op.base, NULL);
}

/* Accepts or declines an offer to lead. libbaton expects the offer's event, so
 * that is rebuilt from the call. */
static enum baton_status answer_offer(struct baton *b,
                                      const struct baton_call *call,
                                      const struct hub_call *request)
{
    char scope[SCOPE_BYTES];
    const char *device =
        request->scope.device == NULL ? "" : request->scope.device;
    (void)snprintf(scope, sizeof scope, "%s/%s%s%s",
                   request->scope.namespace_name, request->scope.group,
                   device[0] == 0 ? "" : "/", device);
    const struct baton_event offered = {.type = BATON_OFFERED,
                                        .session = request->session,
                                        .epoch = request->epoch,
                                        .scope = scope};
    return baton_answer(b, call, &offered, request->accept);
}

static enum baton_status ask_session(struct baton *b,
                                     const struct baton_call *call,
                                     const struct hub_call *request)
{
    const struct baton_query q = {.scope = request->scope,
                                  .session = request->session};
    return baton_sessions(b, call, &q, NULL);
}

static enum baton_status watch(struct baton *b, const struct hub_call *request)
{
    const struct baton_watch w = {
        .tag = request->tag, .namespace_name = request->scope.namespace_name};
    /* The watch covers no group until HUB_GROUP_SET adds one. */
    return ops_watch(b, &w, &(struct watch_groups){.set = true});
}

/* Starts one call of the hub. Its answer arrives as an event with its tag. */
static enum baton_status start_call(struct baton *b,
                                    const struct hub_call *request)
{
    struct baton_call call = {.tag = request->tag};
    const struct baton_handover handover = {.scope = request->scope,
                                            .session = request->session,
                                            .epoch = request->epoch,
                                            .state = request->state.data,
                                            .state_n = request->state.n};
    if (request->correlation != NULL) {
        call.correlated = true;
        memcpy(call.correlation_id, request->correlation,
               sizeof call.correlation_id);
    }
    switch (request->type) {
    case HUB_OPEN:
        return open_session(b, &call, request);
    case HUB_ATTACH:
        return attach_session(b, &call, request);
    case HUB_UPDATE:
        return update_session(b, &call, request);
    case HUB_CLOSE:
        return close_session(b, &call, request);
    case HUB_ANSWER:
        return answer_offer(b, &call, request);
    case HUB_YIELD:
        return baton_yield(b, &call, &handover, NULL);
    case HUB_RESIGN:
        return ops_resign(b, &call, &handover, request->failing, NULL);
    case HUB_STOPPED:
        return baton_stopped(b, &call, &handover);
    case HUB_HANDOFF:
        return baton_handoff(b, &call, &request->scope, request->session, NULL);
    case HUB_ACCUSE:
        /* A tab wrongly says that it leads. Making that claim for the tab
         * records it in the cluster's history. */
        return baton_claim(b, &call, &handover, NULL);
    case HUB_STATE:
        return baton_state(b, &call, &handover, NULL);
    case HUB_SESSION:
        return ask_session(b, &call, request);
    case HUB_CLUSTER:
        return baton_cluster(b, &call, NULL);
    case HUB_LONG_RIGHT:
        return set_long_right(b, &call, request);
    case HUB_FEATURES:
        return baton_session_features(b, &call, request->session,
                                      request->features, request->features_n);
    case HUB_READ:
        return ops_query(b, &call, request->op, NULL);
    case HUB_WRITE:
        return ops_command(b, &call, request->op, NULL);
    case HUB_GROUP_SET:
        ops_watch_group(b, request->watch, request->scope.group,
                        request->group_number);
        return BATON_OK;
    case HUB_UNWATCH:
        /* the watch may have ended already */
        (void)baton_unwatch(b, request->watch);
        return BATON_OK;
    case HUB_WATCH:
        return watch(b, request);
    }
    ASSERT(!"a call that the hub doesn't have");
    return BATON_INVALID;
}

/* If libbaton refuses a call, the hub gets that as the cluster's answer. */
static void refuse(const struct cluster *c, const struct hub_call *request,
                   enum baton_status status, uint64_t now_ms)
{
    struct baton_reply reply = {.status = status};
    (void)snprintf(reply.message, sizeof reply.message,
                   "this relay can't ask the cluster now: %s",
                   status_name(status));
    const struct baton_event e = {
        .type = request->type == HUB_WATCH ? BATON_WATCH_FAILED : BATON_DONE,
        .status = status,
        .tag = request->tag,
        .scope = "",
        .device = "",
        .tab = "",
        .kind = "",
        .json = "",
        .message = reply.message,
        .reply = &reply,
    };
    hub_event(c->o.hub, &e, NULL, now_ms);
}

/* The hub's calls wait for the first complete list of revocations, because
 * until then any page may have a revoked token. */
static bool knows_revocations(const struct cluster *c)
{
    return c->o.revocations == NULL || c->o.revocations->in_force;
}

/* Returns true if the hub had a call. */
static bool send_calls(struct cluster *c, uint64_t now_ms)
{
    struct hub_call call;
    bool any = false;
    while (knows_revocations(c) && hub_next_call(c->o.hub, &call)) {
        ASSERT(call.tag < CLUSTER_TAG_OWN);
        enum baton_status status = start_call(c->o.baton, &call);
        if (status != BATON_OK) {
            refuse(c, &call, status, now_ms);
        } else {
            time_call(c, &call, now_ms);
        }
        any = true;
    }
    return any;
}

/* --- the policy for reservations ------------------------------------------ */

static const struct baton_query claims_query = {
    .scope = {.namespace_name = CLAIMS_NAMESPACE}};

/* Reads the reservations' policy until it is known to be set. */
static void poll_policy(struct cluster *c, uint64_t now_ms)
{
    const struct baton_call call = {.tag = TAG_GET_POLICY};
    const uint32_t recreations = client_recreations(c->o.baton);
    if (recreations != c->recreations) {
        c->recreations = recreations;
        c->claims_ready = false;
        c->next_policy_ms = now_ms;
    }
    if (!c->claims_ready && now_ms >= c->next_policy_ms) {
        c->next_policy_ms = now_ms + CLAIMS_RETRY_MS;
        (void)baton_policy(c->o.baton, &call, &claims_query, NULL);
    }
}

/* Tests for the hub whether a majority answers. The probe reads the same
 * policy, because every relay may read it and every node knows the request. */
static void probe_if_wanted(struct cluster *c, uint64_t now_ms)
{
    const struct baton_call call = {.tag = TAG_PROBE, .timeout_ms = PROBE_MS};
    if (now_ms >= c->next_probe_ms && hub_wants_probe(c->o.hub)) {
        c->next_probe_ms = now_ms + PROBE_MS;
        (void)baton_policy(c->o.baton, &call, &claims_query, NULL);
    }
}

/* Handles the answer to a read or a write of the reservations' policy. Writes
 * the policy if the read shows that it is missing. */
static void take_policy(struct cluster *c, const struct baton_event *e)
{
    const struct baton_call call = {.tag = TAG_SET_POLICY};
    if (e->status != BATON_OK) {
        log_write(LOG_WARN,
                  "not_ready status=%s why=\"%s\" action=\"the rules of %s are "
                  "set again in %d s\"",
                  status_name(e->status), e->reply->message, CLAIMS_NAMESPACE,
                  CLAIMS_RETRY_MS / 1000);
        return;
    }
    c->claims_ready = e->tag == TAG_SET_POLICY ||
                      strstr(e->reply->json, CLAIMS_GRACE) != NULL;
    if (!c->claims_ready) {
        (void)baton_policy_set(c->o.baton, &call, CLAIMS_NAMESPACE,
                               CLAIMS_POLICY, NULL);
    }
}

/* --- events of the cluster ------------------------------------------------ */

static void take_lease(struct cluster *c, const struct baton_event *e)
{
    if (e->type == BATON_LEASE_OPENED) {
        c->lease = e->session;
        log_write(LOG_INFO, "lease_opened lease=%llu",
                  (unsigned long long)e->session);
        if (c->o.backplane != NULL) {
            backplane_set_lease(c->o.backplane, e->session);
        }
    } else if (e->type == BATON_LEASE_ENDED) {
        log_write(LOG_WARN, "lease_ended lease=%llu why=\"%s\"",
                  (unsigned long long)c->lease, e->message);
        c->lease = 0;
        c->right_until_ms = 0;
        c->reading.until_ms = 0;
    }
}

/* Takes a new reading of the lease's right to lead, which ends at until_ms. The
 * right must not overtake libbaton's events, or this could happen:
 *
 *   1. A tab loses its leadership; that event waits in libbaton's queue.
 *   2. libbaton renews the lease, or opens a new one.
 *   3. The hub gets the longer right, and lets the tab lead on.
 *
 * So the right's end, as read from libbaton, waits in c->reading. It moves to
 * c->right_until_ms once we have fetched all events that were queued at the
 * time of that reading. */
static void advance_right(struct cluster *c, uint64_t until_ms, uint64_t now_ms)
{
    const struct event_counts events = client_event_counts(c->o.baton);
    /* An empty queue has no event to overtake, so the newest value needn't
     * wait. */
    if (events.fetched_n == events.pushed_n) {
        c->reading.until_ms = until_ms;
    }
    if (events.fetched_n >= c->reading.events_n) {
        c->right_until_ms = c->reading.until_ms;
        c->reading = (struct right_reading){until_ms, events.pushed_n, now_ms};
    }
}

/* Gives the hub the lease's right, from which it grants rights to tabs. */
static void pass_right(struct cluster *c, uint64_t now_ms)
{
    const uint64_t until_ms = now_ms + baton_right_ms(c->o.baton);
    advance_right(c, until_ms, now_ms);
    /* Only an extension waits. A right that has become shorter applies at once.
     */
    const uint64_t sure_ms = min_u64(c->right_until_ms, until_ms);
    hub_right(c->o.hub, max_u64(sure_ms, now_ms) - now_ms, now_ms);
}

static bool is_of_watch(const struct baton_event *e)
{
    return e->type >= BATON_WATCH_SESSION;
}

/* Returns the event's message if the hub needs it: for watches, and for answers
 * with sessions, shared data or JSON. Other answers are complete in the reply.
 */
static const ProtobufCMessage *message_of(struct baton *b,
                                          const struct baton_event *e)
{
    const struct baton_reply *r = e->reply;
    const bool needed =
        is_of_watch(e) || (r != NULL && (r->sessions_n > 0 || r->json != NULL ||
                                         baton_shared_of(r)->versions != NULL));
    return needed ? client_polled(b) : NULL;
}

/* True if the cluster's access control has refused a call. */
static bool is_denied_call(const struct baton_event *e)
{
    return e->status == BATON_NOT_ALLOWED && e->reply != NULL &&
           token_is_refusal(e->reply->reason);
}

static bool is_watch_error(const struct baton_event *e)
{
    return e->type == BATON_WATCH_FAILED ||
           (e->type == BATON_WATCH_RESET && e->status != BATON_OK) ||
           (is_of_watch(e) && e->status == BATON_NOT_ALLOWED);
}

static void log_refusal(struct cluster *c, const char *message, uint64_t now_ms)
{
    if (now_ms < c->next_refusal_ms) {
        return;
    }
    char why[BATON_MESSAGE_BYTES];
    (void)snprintf(why, sizeof why, "%s", message);
    for (char *at = strchr(why, '"'); at != NULL; at = strchr(at, '"')) {
        *at = '\'';
    }
    c->next_refusal_ms = now_ms + REFUSAL_MS;
    log_write(LOG_WARN, "cluster_refused why=\"%s\"", why);
}

static void pass_event(struct cluster *c, struct baton_event e,
                       const ProtobufCMessage *m, uint64_t now_ms)
{
    ASSERT(e.tag < CLUSTER_TAG_OWN);
    time_answer(c, &e, now_ms);
    const bool denied = is_denied_call(&e);
    if (denied || is_watch_error(&e)) {
        log_refusal(c, e.message, now_ms);
    }
    /* REASON_VERB is final: the relay's roles don't allow the call. The other
     * reasons concern the relay's own token or lease, and may pass. The hub
     * gets those as an outage, so that pages wait instead of giving up. */
    struct baton_reply outage;
    if (denied && e.reply->reason != REASON_VERB) {
        outage = *e.reply;
        outage.status = BATON_UNAVAILABLE;
        e.status = BATON_UNAVAILABLE;
        e.reply = &outage;
    }
    arena_reset(&c->arena);
    /* The message has no other reader, so its names may change in place. */
    canonical_names_event(&e, (ProtobufCMessage *)(uintptr_t)m, &c->arena);
    hub_event(c->o.hub, &e, m, now_ms);
}

/* True if a source that has given n items in this turn may give another. */
static bool has_time(uint32_t n, uint64_t until_us)
{
    return n == 0 || host_now_us() < until_us;
}

static void receive_events(struct cluster *c, struct slice slice)
{
    struct baton *b = c->o.baton;
    struct baton_event e;
    const uint64_t now_ms = slice.now_ms;
    const uint64_t until_us = host_now_us() + slice.us;
    for (uint32_t n = 0; has_time(n, until_us) && baton_poll(b, 0, &e); n++) {
        take_lease(c, &e);
        if (e.type == BATON_LOST) {
            /* Only the hub knows when the tab has stopped, so libbaton must not
             * report that by itself. */
            (void)baton_stopping(b);
        }
        const ProtobufCMessage *m = message_of(b, &e);
        if ((c->discovery != NULL && discovery_event(c->discovery, &e, m)) ||
            revocations_event(c->o.revocations, b, &e)) {
            continue;
        }
        if (e.tag == TAG_GET_POLICY || e.tag == TAG_SET_POLICY) {
            take_policy(c, &e);
        } else if (e.tag == TAG_PROBE) {
            hub_probed(c->o.hub, e.status == BATON_OK, now_ms);
        } else {
            pass_event(c, e, m, now_ms);
        }
    }
}

/* --- mail ----------------------------------------------------------------- */

/* Reports to the hub which links to other relays have opened or failed, and
 * which relays can be dialled now. Returns true if there were any. */
static bool pass_link_changes(struct cluster *c, uint64_t now_ms)
{
    bool any = false;
    struct backplane_change change;
    while (c->o.backplane != NULL &&
           backplane_next_change(c->o.backplane, &change)) {
        any = true;
        hub_link_changed(c->o.hub, change.lease, change.open, now_ms);
    }
    uint64_t lease = 0;
    while (c->discovery != NULL && discovery_next_new(c->discovery, &lease)) {
        any = true;
        hub_relay_found(c->o.hub, lease, now_ms);
    }
    return any;
}

/* Sends the hub's mail to other relays, which are addressed by their leases.
 * Returns true if there was any. */
static bool send_mail(struct cluster *c)
{
    uint8_t *bytes = c->mail;
    const Pb__RelayMail *mail = NULL;
    uint64_t lease = 0;
    bool any = false;
    while (hub_next_mail(c->o.hub, &lease, &mail)) {
        any = true;
        size_t n = codec_encode(&mail->base, bytes, BACKPLANE_MAIL_MAX);
        if (n == 0 || c->o.backplane == NULL) {
            hub_mailed(c->o.hub, BATON_NOT_FOUND);
            continue;
        }
        switch (
            backplane_send(c->o.backplane, lease, (struct bytes){bytes, n})) {
        case BACKPLANE_DROPPED:
            hub_mailed(c->o.hub, BATON_UNAVAILABLE);
            break;
        case BACKPLANE_SENT:
            hub_mailed(c->o.hub, BATON_OK);
            break;
        case BACKPLANE_WAITS:
            hub_mail_waits(c->o.hub);
            break;
        }
    }
    return any;
}

static void receive_mail(struct cluster *c, struct slice slice)
{
    struct bytes in;
    uint64_t from = 0;
    const uint64_t until_us = host_now_us() + slice.us;
    for (uint32_t n = 0;
         has_time(n, until_us) &&
         backplane_next(c->o.backplane, host_now_ms(), &from, &in);
         n++) {
        arena_reset(&c->arena);
        Pb__RelayMail *mail = (Pb__RelayMail *)codec_decode(
            &pb__relay_mail__descriptor, in, &c->arena);
        if (mail == NULL) {
            continue;
        }
        mail->from = from;
        canonical_names_mail(mail, &c->arena);
        if (c->discovery == NULL || !discovery_mail(c->discovery, mail)) {
            hub_mail(c->o.hub, mail, slice.now_ms);
        }
    }
}

/* Writes the debug log's lines about messages, since the hub does no I/O. */
static void log_steps(const struct cluster *c)
{
    struct hub_step_report step;
    while (hub_next_step_report(c->o.hub, &step)) {
        char hex[2 * sizeof step.correlation + 1];
        hex_write(hex, step.correlation, sizeof step.correlation);
        log_write(LOG_DEBUG, "message step=%s correlation=%s revision=%llu",
                  step.what, hex, (unsigned long long)step.revision);
    }
}

void cluster_take(struct cluster *c, struct slice slice)
{
    /* While a longer right waits for events (advance_right()), they get more
     * time, so that the tabs' rights don't run out. */
    const bool behind =
        client_event_counts(c->o.baton).fetched_n < c->reading.events_n;
    receive_events(c, behind ? slice_for(slice, c->reading.at_ms) : slice);
    if (c->o.backplane != NULL) {
        receive_mail(c, slice);
    }
    pass_right(c, slice.now_ms);
    if (slice.now_ms >= c->next_watch_age_ms) {
        c->next_watch_age_ms = slice.now_ms + WATCH_AGE_MS;
        /* The tag 0 asks for the highest lag of all watches. */
        hub_watch_age(c->o.hub, baton_watch_age_ms(c->o.baton, 0));
    }
    cluster_give(c, slice.now_ms);
}

void cluster_give(struct cluster *c, uint64_t now_ms)
{
    bool any = true;
    /* A refused call can cause mail, and refused mail a call. The limit is a
     * safeguard against endless rounds. */
    for (uint32_t round = 0; any && round < 8; round++) {
        any = send_calls(c, now_ms);
        any = pass_link_changes(c, now_ms) || any;
        any = send_mail(c) || any;
    }
    log_steps(c);
    poll_policy(c, now_ms);
    probe_if_wanted(c, now_ms);
    if (c->discovery != NULL) {
        discovery_tick(c->discovery, now_ms);
    }
    if (c->o.backplane != NULL) {
        backplane_flush(c->o.backplane);
    }
}

void cluster_stop(struct cluster *c)
{
    if (c->discovery != NULL) {
        discovery_stop(c->discovery);
        backplane_flush(c->o.backplane);
    }
}

bool cluster_is_last(const struct cluster *c)
{
    return c->discovery != NULL && discovery_is_last(c->discovery);
}
