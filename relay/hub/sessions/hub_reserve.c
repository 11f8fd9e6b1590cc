/* Reserves a key for one tab of a group, by opening a session that is named
 * after the key. hub_reserve.h explains the idea and shows the steps.
 *
 * The session leads nothing, so its capabilities are free to describe the
 * reservation to other relays. The round-trip capability holds the duration.
 * The cluster rounds that down to a power of two, so a reservation whose relay
 * has died may block the key for up to twice its time. The other capabilities
 * hold a hash of the owning tab. */
#include "relay/hub/sessions/hub_reserve.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "domain/canon.h"
#include "domain/retry.h"
#include "relay/hub/hub_inner.h"

#define TTL_MAX_MS 600000
/* Other relays may win each race for the key, so a request gives up after this
 * many rounds. */
#define ROUNDS_MAX 4

/* One TabClaim, from its arrival until it has lost or its session is closed. */
struct reservation {
    uint32_t timer; /* must be first: hub_reservation_due() casts it back */
    struct reservation *next;
    struct reservation **at; /* the pointer to this entry in the list */
    /* The group counts its reservations, and isn't freed while it has any. */
    struct hub_group *group;
    /* The hash of the session's namespace, group and device. A winner is found
     * under this hash in hub_sessions.reservations. */
    uint64_t scope_hash;
    /* The reservation's own session, or the session that blocks the key. */
    uint64_t session;
    uint64_t asked_ms;
    uint64_t tab;    /* the asking tab: hash of its device and name */
    uint32_t ttl_ms; /* counted from asked_ms */
    uint32_t rounds; /* tries so far, up to ROUNDS_MAX */
    /* The reply address: the connection, its serial, and the frame's id. */
    hub_conn conn;
    uint32_t serial;
    uint32_t re;
    /* The reservation's time is over, and its own session is being closed. */
    bool ending;
    /* That CLOSE was refused, and the one ATTACH to repair it has been
     * tried. */
    bool attached;
    bool forgotten; /* its group was erased, so it has no time left */
    /* The session's secret, group and device. Each relay derives the same
     * values from the user and the key. */
    uint8_t secret[BATON_SECRET_BYTES];
    char group_name[NAME_BYTES_MAX + 1];
    char device[NAME_BYTES_MAX + 1];
    char owner[]; /* name of the asking device */
};

/* The owner's hash is stored as a number with one digit in each capability. A
 * digit uses only the values that the cluster keeps without rounding: `values`
 * of them, from `first` on. For example, the battery is a digit of base 21,
 * written as 0, 5, ... 100. */
static const struct digit {
    enum baton_capability_key key;
    uint32_t values;
    int32_t first;
    int32_t step; /* 0: each value is twice the one before */
} digits[] = {
    {BATON_BATTERY, 21, 0, 5},   {BATON_CHARGING, 2, 0, 1},
    {BATON_KIND, 5, 1, 1},       {BATON_NETWORK, 6, 1, 1},
    {BATON_VISIBLE, 2, 0, 1},    {BATON_CORES, 13, 1, 0},
    {BATON_MEMORY_MB, 25, 1, 0}, {BATON_PRIORITY, 201, -100, 1},
};
static_assert(countof(digits) + 1 == HUB_CAPABILITIES,
              "all of them, with the round trip");

/* Encodes 27 bits of the tab's hash as capabilities. Two tabs at different
 * relays look the same once in 160 million cases. */
static void encode_owner(uint64_t tab, struct baton_capability *out)
{
    for (size_t i = 0; i < countof(digits); i++) {
        const struct digit *d = &digits[i];
        const int32_t n = (int32_t)(tab % d->values);
        tab /= d->values;
        out[i].key = d->key;
        out[i].value = d->step == 0 ? d->first << n : d->first + n * d->step;
    }
}

/* True if the session's capabilities encode the hash `tab`. */
static bool is_owned_by(const Pb__SessionInfo *s, uint64_t tab)
{
    struct baton_capability own[countof(digits)];
    encode_owner(tab, own);
    size_t same = 0;
    for (size_t i = 0; i < s->n_capabilities; i++) {
        for (size_t j = 0; j < countof(own); j++) {
            same += (int)s->capabilities[i]->key == (int)own[j].key &&
                    s->capabilities[i]->value == own[j].value;
        }
    }
    return same == countof(own);
}

void hub_reservation_fill(struct hub *h, const struct reservation *reservation,
                          struct hub_call *out)
{
    out->scope = (struct baton_scope){CLAIMS_NAMESPACE, reservation->group_name,
                                      reservation->device};
    out->tab = "claim";
    out->parent = group_name(reservation->group->cached);
    out->parent_namespace = reservation->group->ns->name;
    out->secret = reservation->secret;
    out->observer = true;
    out->session = reservation->session;
    /* The round-trip capability carries the reservation's duration. */
    h->sessions.shown_capabilities[0] =
        (struct baton_capability){BATON_RTT_MS, (int32_t)reservation->ttl_ms};
    encode_owner(reservation->tab, h->sessions.shown_capabilities + 1);
    out->capabilities = h->sessions.shown_capabilities;
    out->capabilities_n = out->type == HUB_OPEN ? HUB_CAPABILITIES : 0;
}

/* Queues the reservation's next call; hub_reservation_done() gets the
 * answer. */
static void queue_call(struct hub *h, struct reservation *reservation,
                       enum hub_call_type type)
{
    const struct pending_call c = {.type = type, .reservation = reservation};
    (void)hub_call(h, &c);
}

static void free_reservation(struct hub *h, struct reservation *reservation)
{
    heap_drop(&h->timers, &reservation->timer);
    (void)map_take(&h->sessions.reservations, reservation->scope_hash,
                   reservation);
    *reservation->at = reservation->next;
    if (reservation->next != NULL) {
        reservation->next->at = reservation->at;
    }
    reservation->group->reservations_n--;
    free(reservation);
}

void hub_reservations_fini(struct hub *h)
{
    while (h->sessions.reservations_first != NULL) {
        free_reservation(h, h->sessions.reservations_first);
    }
    map_fini(&h->sessions.reservations);
}

/* --- names ---------------------------------------------------------------- */

/* Turns any text into a valid name: its canonical form if it has one that can't
 * be mistaken for a hash, else "#" and the text's hash. */
static void name_of(const char *text, char out[NAME_BYTES_MAX + 1])
{
    const size_t n = strlen(text);
    struct canon_fault error;
    const struct canon_buffer space = {(uint8_t *)out, NAME_BYTES_MAX + 1};
    const struct bytes name = canon_name(codec_text(text), space, &error);
    if (name.data != NULL && text[0] != '#') {
        memmove(out, name.data, name.n);
        out[name.n] = '\0';
        return;
    }
    const XXH128_hash_t hash = XXH3_128bits(text, n);
    (void)snprintf(out, NAME_BYTES_MAX + 1, "#%016llx%016llx",
                   (unsigned long long)hash.high64,
                   (unsigned long long)hash.low64);
}

/* `t` is NULL if the whole device asks. */
static uint64_t tab_hash(const struct hub_device *d, const struct tab *t)
{
    char path[2 * NAME_BYTES_MAX + 2];
    const int n =
        snprintf(path, sizeof path, "%s/%s", d->name, t == NULL ? "" : t->name);
    return XXH3_64bits(path, (size_t)n);
}

static void name_group(const char *namespace_name, const char *group,
                       char out[NAME_BYTES_MAX + 1])
{
    /* Names have no '/', so different groups have different paths. The path
     * isn't a valid name, so it's hashed. */
    char path[2 * NAME_BYTES_MAX + 2];
    (void)snprintf(path, sizeof path, "%s/%s", namespace_name, group);
    name_of(path, out);
}

/* The lowest bit is set so that the hash is never 0. */
static uint64_t hash_scope(const char *scope)
{
    return XXH3_64bits(scope, strlen(scope)) | 1;
}

static void name_reservation(struct reservation *reservation,
                             const struct hub_group *g, const char *key)
{
    char path[2 * NAME_BYTES_MAX + HUB_KEY_BYTES_MAX + 3];
    name_group(g->ns->name, group_name(g->cached), reservation->group_name);
    name_of(key, reservation->device);
    int n = snprintf(path, sizeof path, "%s/%s/%s", g->ns->name,
                     group_name(g->cached), key);
    const XXH128_hash_t hash = XXH3_128bits(path, (size_t)n);
    memcpy(reservation->secret, &hash, sizeof reservation->secret);
    (void)snprintf(path, sizeof path, CLAIMS_NAMESPACE "/%s/%s",
                   reservation->group_name, reservation->device);
    reservation->scope_hash = hash_scope(path);
}

/* --- answers -------------------------------------------------------------- */

/* NULL: the asking connection is gone. */
static struct browser_conn *reply_to(const struct hub *h,
                                     const struct reservation *reservation)
{
    struct browser_conn *c = hub_conn_of(h, reservation->conn);
    return c != NULL && c->serial == reservation->serial ? c : NULL;
}

static uint64_t left_ms(const struct hub *h,
                        const struct reservation *reservation)
{
    const uint64_t end_ms = reservation->asked_ms + reservation->ttl_ms;
    return reservation->forgotten ? 0 : end_ms - min_u64(end_ms, h->now_ms);
}

/* Answers the request `asked`. `holder` is the reservation that holds the key,
 * or NULL if this relay doesn't know it. A tab that asks twice wins twice. */
static void send_claimed(struct hub *h, const struct reservation *asked,
                         const struct reservation *holder)
{
    struct browser_conn *c = reply_to(h, asked);
    if (c == NULL) {
        return;
    }
    Pb__Claimed claimed = PB__CLAIMED__INIT;
    if (holder != NULL) {
        claimed.won = holder->tab == asked->tab;
        claimed.device = (char *)holder->owner;
        claimed.left_ms = (uint32_t)left_ms(h, holder);
    }
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.re = asked->re;
    frame.body_case = PB__RELAY_FRAME__BODY_CLAIMED;
    frame.claimed = &claimed;
    (void)hub_send(h, c, HUB_CONTROL, &frame);
}

/* Returns the reservation that holds the key at this relay. NULL: there is
 * none, or its time is over. */
static const struct reservation *holder_of(const struct hub *h, uint64_t hash)
{
    const struct reservation *holder = map_get(&h->sessions.reservations, hash);
    return holder != NULL && left_ms(h, holder) > 0 ? holder : NULL;
}

/* Ends a request that gets no session of its own. The answer still says "won"
 * if an earlier request of the same tab holds the key at this relay. */
static void lose(struct hub *h, struct reservation *reservation)
{
    send_claimed(h, reservation, holder_of(h, reservation->scope_hash));
    free_reservation(h, reservation);
}

static void set_timer(struct hub *h, struct reservation *reservation)
{
    heap_put(&h->timers,
             (struct heap_item){h->now_ms + left_ms(h, reservation),
                                HUB_TIMER_RESERVATION, &reservation->timer});
}

/* Makes the reservation the key's holder. It replaces an earlier holder that is
 * still in the map, for example while that holder's session is closed. */
static void win(struct hub *h, struct reservation *reservation,
                uint64_t session)
{
    reservation->session = session;
    const uint64_t hash = reservation->scope_hash;
    (void)map_take(&h->sessions.reservations, hash,
                   map_get(&h->sessions.reservations, hash));
    map_put(&h->sessions.reservations, hash, reservation);
    set_timer(h, reservation);
    send_claimed(h, reservation, reservation);
}

static void refuse(struct hub *h, struct reservation *reservation,
                   const struct baton_reply *r)
{
    struct browser_conn *c = reply_to(h, reservation);
    if (c != NULL) {
        hub_answer(h, c, reservation->re, r->status, r->message);
    }
    free_reservation(h, reservation);
}

/* --- steps ---------------------------------------------------------------- */

/* Takes the answer to OPEN. A lost answer is safe to retry: the retry then
 * finds the session, and recognizes its own tab there. */
static void open_done(struct hub *h, struct reservation *reservation,
                      const struct baton_reply *r)
{
    if (r->status == BATON_OK) {
        win(h, reservation, r->id);
    } else if (r->status == BATON_CONFLICT && r->detail > 0) {
        /* The detail is the id of the session that has the name already. */
        reservation->session = (uint64_t)r->detail;
        queue_call(h, reservation, HUB_SESSION);
    } else if ((r->status == BATON_UNKNOWN || r->status == BATON_EXPIRED) &&
               reservation->rounds < ROUNDS_MAX) {
        reservation->rounds++;
        queue_call(h, reservation, HUB_OPEN);
    } else {
        refuse(h, reservation, r);
    }
}

/* Returns the longest duration that the session's rounded capability can stand
 * for. */
static uint64_t ttl_of(const Pb__SessionInfo *s)
{
    for (size_t i = 0; i < s->n_capabilities; i++) {
        if (s->capabilities[i]->key == PB__CAPABILITY_KEY__RTT_MS) {
            return 2 * (uint64_t)s->capabilities[i]->value;
        }
    }
    return TTL_MAX_MS;
}

/* The session belongs to the asking tab: the tab has asked twice, or the answer
 * to this relay's OPEN was lost. Asking again must not extend a reservation, so
 * the session's age (opened_ms) is deducted. */
static void win_again(struct hub *h, struct reservation *reservation,
                      const Pb__SessionInfo *s)
{
    const struct reservation *known =
        map_get(&h->sessions.reservations, reservation->scope_hash);
    const uint64_t ttl_ms = min_u64(reservation->ttl_ms, ttl_of(s));
    reservation->ttl_ms = (uint32_t)(ttl_ms - min_u64(ttl_ms, s->opened_ms));
    /* If an earlier request here owns the session, this request isn't needed;
     * lose() still answers "won" while that earlier request has time left. */
    if ((known != NULL && known->session == s->session) ||
        left_ms(h, reservation) == 0) {
        lose(h, reservation);
    } else if (s->lease == h->lease) {
        win(h, reservation, s->session);
    } else {
        send_claimed(h, reservation, reservation);
        /* The relay that opened the session closes it. */
        free_reservation(h, reservation);
    }
}

/* Takes the answer to HUB_SESSION, which describes the session that blocks the
 * key. */
static void lookup_done(struct hub *h, struct reservation *reservation,
                        const struct baton_reply *r,
                        const ProtobufCMessage *raw)
{
    /* `raw` is the cluster's whole answer, with the session's age (opened_ms)
     * and capabilities. */
    const Pb__ClientMessage *m = (const Pb__ClientMessage *)raw;
    const Pb__SessionInfo *s = NULL;
    if (m != NULL && m->base.descriptor == &pb__client_message__descriptor &&
        m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS &&
        m->sessions->n_sessions > 0) {
        s = m->sessions->sessions[0];
    }
    reservation->rounds++;
    const bool out_of_rounds = reservation->rounds >= ROUNDS_MAX;
    const bool running = s != NULL && s->opened_ms < ttl_of(s);
    if (status_is_temporary(r->status)) {
        refuse(h, reservation, r);
    } else if (s == NULL && !out_of_rounds) {
        reservation->session = 0;
        queue_call(h, reservation, HUB_OPEN); /* the session has just ended */
    } else if (running && is_owned_by(s, reservation->tab)) {
        win_again(h, reservation, s);
    } else if (out_of_rounds || running) {
        lose(h, reservation);
    } else {
        /* The session has outlived its time. Only the relay that has a session
         * may close it, so this relay takes it over first. */
        queue_call(h, reservation, HUB_ATTACH);
    }
}

/* Takes the answer to CLOSE. The call was for an expired session that blocked
 * the key, or, with `ending`, for the reservation's own session. */
static void close_done(struct hub *h, struct reservation *reservation,
                       const struct baton_reply *r)
{
    if (!reservation->ending) {
        reservation->session = 0;
        queue_call(h, reservation, HUB_OPEN);
    } else if (status_is_temporary(r->status)) {
        const struct pending_call c = {.type = HUB_CLOSE,
                                       .reservation = reservation};
        (void)hub_call_again(h, &c);
    } else if (r->status == BATON_NOT_ALLOWED && !reservation->attached) {
        /* The lease that the session was opened on is gone. */
        reservation->attached = true;
        queue_call(h, reservation, HUB_ATTACH);
    } else {
        free_reservation(h, reservation);
    }
}

void hub_reservation_done(struct hub *h, struct reservation *reservation,
                          const struct pending_call *call,
                          const struct baton_reply *r,
                          const ProtobufCMessage *raw)
{
    switch (call->type) {
    case HUB_OPEN:
        open_done(h, reservation, r);
        break;
    case HUB_SESSION:
        lookup_done(h, reservation, r, raw);
        break;
    case HUB_ATTACH:
        queue_call(h, reservation, HUB_CLOSE);
        break;
    case HUB_CLOSE:
        close_done(h, reservation, r);
        break;
    default:
        ASSERT(!"a call that no reservation makes");
    }
}

void hub_reservation_due(struct hub *h, uint32_t *timer)
{
    struct reservation *reservation = (struct reservation *)(void *)timer;
    reservation->ending = true;
    queue_call(h, reservation, HUB_CLOSE);
}

void hub_reservations_forget(struct hub *h, const char *namespace_name,
                             const char *group)
{
    for (struct reservation *r = h->sessions.reservations_first; r != NULL;
         r = r->next) {
        if (strcmp(group_name(r->group->cached), group) != 0 ||
            strcmp(r->group->ns->name, namespace_name) != 0) {
            continue;
        }
        r->forgotten = true;
        if (!r->ending &&
            map_get(&h->sessions.reservations, r->scope_hash) == r) {
            heap_drop(&h->timers, &r->timer);
            set_timer(h, r);
        }
    }
}

void hub_reservation_closed(struct hub *h, const struct baton_event *e)
{
    struct reservation *r =
        map_get(&h->sessions.reservations, hash_scope(e->scope));
    /* An event without a revision only reports the end of the relay's lease.
     * The session then still exists, and still blocks the key. */
    if (r != NULL && r->session == e->session && !r->ending &&
        e->revision != 0) {
        free_reservation(h, r);
    }
}

/* --- requests ------------------------------------------------------------- */

/* Checks a TabClaim. Returns NULL, or the refusal's message with its
 * *status. */
static const char *request_error(const struct browser_conn *c,
                                 const Pb__TabClaim *claim,
                                 enum baton_status *status)
{
    *status = BATON_UNSUPPORTED;
    if (c->group->is_room) {
        return "a room has no reserved keys: write its state conditionally";
    }
    *status = BATON_NOT_ALLOWED;
    if ((c->scopes & TOKEN_SCOPE_CLAIM) == 0) {
        return "the token doesn't allow claims";
    }
    *status = BATON_INVALID;
    if (claim->key[0] == '\0' || strlen(claim->key) > HUB_KEY_BYTES_MAX) {
        return "a claim's key has 1 to 256 bytes";
    }
    if (claim->ttl_ms == 0 || claim->ttl_ms > TTL_MAX_MS) {
        return "a claim lasts for 1 to 600,000 ms";
    }
    return NULL;
}

void hub_reserve(struct hub *h, struct browser_conn *c,
                 const Pb__TabFrame *frame)
{
    const Pb__TabClaim *claim = frame->claim;
    const struct tab *t = hub_tab_of(c, claim->tab);
    enum baton_status status;
    const char *error = request_error(c, claim, &status);
    if (error == NULL && claim->tab != 0 && t == NULL) {
        status = BATON_NOT_FOUND;
        error = hub_no_tab;
    }
    if (error != NULL) {
        hub_answer(h, c, frame->id, status, error);
        return;
    }
    const size_t n = strlen(c->device->name) + 1;
    struct reservation *reservation = hub_alloc(sizeof *reservation + n);
    memcpy(reservation->owner, c->device->name, n);
    reservation->asked_ms = h->now_ms;
    reservation->tab = tab_hash(c->device, t);
    reservation->ttl_ms = claim->ttl_ms;
    reservation->conn = c->id;
    reservation->serial = c->serial;
    reservation->re = frame->id;
    reservation->group = c->group;
    c->group->reservations_n++;
    name_reservation(reservation, c->group, claim->key);
    reservation->next = h->sessions.reservations_first;
    reservation->at = &h->sessions.reservations_first;
    if (reservation->next != NULL) {
        reservation->next->at = &reservation->next;
    }
    h->sessions.reservations_first = reservation;
    if (holder_of(h, reservation->scope_hash) != NULL) {
        lose(h, reservation);
    } else {
        queue_call(h, reservation, HUB_OPEN);
    }
}
