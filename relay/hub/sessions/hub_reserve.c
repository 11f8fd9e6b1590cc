/* Reserves a key for exactly one tab of a group, for some time. The cluster
 * decides: a tab's name is unique on its device, so the first tab to open the
 * key's session wins.
 *
 *   OPEN --ok--> won; closed when its time is over
 *     |
 *   taken
 *     '--> SESSION: its age, duration, owner?
 *            |--young-----------> lost; won if the same tab asked before
 *            |                    and its answer was lost
 *            '--past its time---> its relay is dead: ATTACH, CLOSE, OPEN again
 *
 * All relays know the secret of such a session. It leads nothing, so its
 * capabilities are free to describe the reservation. The round trip holds the
 * duration. The registry rounds it down to a power of two, so a reservation
 * that nobody closed may block others for up to twice its time. The other
 * capabilities hold the owner. */
#include "relay/hub/sessions/hub_reserve.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "proto/text/canon.h"
#include "relay/hub/hub_inner.h"

#define TTL_MAX_MS 600000
#define ROUNDS_MAX 4 /* others may be as fast */

struct reservation {
    uint32_t timer; /* must be first: hub_reservation_due() casts it back */
    struct reservation *next;
    struct reservation **at;
    struct hub_group *group; /* counts it, and stays meanwhile */
    uint64_t key; /* in h->sessions.reservations from the win until the close */
    uint64_t session;
    uint64_t asked_ms;
    uint64_t tab;    /* the asking tab: hash of its device and name */
    uint32_t ttl_ms; /* counted from asked_ms */
    uint32_t rounds;
    hub_conn conn;
    uint32_t serial;
    uint32_t re;
    bool ending;
    bool attached;
    bool forgotten; /* its group was erased, so it has no time left */
    uint8_t secret[BATON_SECRET_BYTES];
    char group_name[NAME_BYTES_MAX + 1];
    char device[NAME_BYTES_MAX + 1];
    char owner[]; /* name of the asking device */
};

/* How many values of each capability the registry keeps without rounding. */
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
_Static_assert(countof(digits) + 1 == HUB_CAPABILITIES,
               "all of them, with the round trip");

/* Writes 27 bits of the tab's hash. Two tabs at different relays look the same
 * once in 160 million cases. */
static void put_tab(uint64_t tab, struct baton_capability *out)
{
    for (size_t i = 0; i < countof(digits); i++) {
        const struct digit *d = &digits[i];
        const int32_t n = (int32_t)(tab % d->values);
        tab /= d->values;
        out[i].key = d->key;
        out[i].value = d->step == 0 ? d->first << n : d->first + n * d->step;
    }
}

static bool is_by(const Pb__SessionInfo *s, uint64_t tab)
{
    struct baton_capability own[countof(digits)];
    put_tab(tab, own);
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
    h->sessions.shown_capabilities[0] =
        (struct baton_capability){BATON_RTT_MS, (int32_t)reservation->ttl_ms};
    put_tab(reservation->tab, h->sessions.shown_capabilities + 1);
    out->capabilities = h->sessions.shown_capabilities;
    out->capabilities_n = out->type == HUB_OPEN ? HUB_CAPABILITIES : 0;
}

static void step(struct hub *h, struct reservation *reservation,
                 enum hub_call_type type)
{
    const struct pending_call c = {.type = type, .reservation = reservation};
    (void)hub_call(h, &c);
}

static void end(struct hub *h, struct reservation *reservation)
{
    heap_drop(&h->timers, &reservation->timer);
    (void)map_take(&h->sessions.reservations, reservation->key, reservation);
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
        end(h, h->sessions.reservations_first);
    }
    map_fini(&h->sessions.reservations);
}

/* --- names ---------------------------------------------------------------- */

/* Writes `text` itself if it's a name and can't be mistaken for a hash; else
 * its hash. */
static void name_of(const char *text, char out[NAME_BYTES_MAX + 1])
{
    const size_t n = strlen(text);
    struct canon_fault fault;
    const struct canon_room room = {(uint8_t *)out, NAME_BYTES_MAX + 1};
    const struct bytes name = canon_name(codec_text(text), room, &fault);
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

static uint64_t key_of(const char *scope)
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
    reservation->key = key_of(path);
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

/* Answers with the key's owner, or with NULL if this relay doesn't know it. A
 * tab that asks twice still has the key. */
static void tell(struct hub *h, const struct reservation *asked,
                 const struct reservation *has)
{
    struct browser_conn *c = reply_to(h, asked);
    if (c == NULL) {
        return;
    }
    Pb__Claimed claimed = PB__CLAIMED__INIT;
    if (has != NULL) {
        claimed.won = has->tab == asked->tab;
        claimed.device = (char *)has->owner;
        claimed.left_ms = (uint32_t)left_ms(h, has);
    }
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.re = asked->re;
    frame.body_case = PB__RELAY_FRAME__BODY_CLAIMED;
    frame.claimed = &claimed;
    (void)hub_send(h, c, HUB_CONTROL, &frame);
}

/* Returns the owner on this relay; NULL: none, or its time is over. */
static const struct reservation *holder_of(const struct hub *h, uint64_t key)
{
    const struct reservation *has = map_get(&h->sessions.reservations, key);
    return has != NULL && left_ms(h, has) > 0 ? has : NULL;
}

static void lose(struct hub *h, struct reservation *reservation)
{
    tell(h, reservation, holder_of(h, reservation->key));
    end(h, reservation);
}

static void set_timer(struct hub *h, struct reservation *reservation)
{
    heap_put(&h->timers,
             (struct heap_item){h->now_ms + left_ms(h, reservation),
                                HUB_TIMER_RESERVATION, &reservation->timer});
}

static void win(struct hub *h, struct reservation *reservation,
                uint64_t session)
{
    reservation->session = session;
    const uint64_t key = reservation->key;
    (void)map_take(&h->sessions.reservations, key,
                   map_get(&h->sessions.reservations, key));
    map_put(&h->sessions.reservations, key, reservation);
    set_timer(h, reservation);
    tell(h, reservation, reservation);
}

static void refuse(struct hub *h, struct reservation *reservation,
                   const struct baton_reply *r)
{
    struct browser_conn *c = reply_to(h, reservation);
    if (c != NULL) {
        hub_answer(h, c, reservation->re, r->status, r->message);
    }
    end(h, reservation);
}

/* --- steps ---------------------------------------------------------------- */

static void opened(struct hub *h, struct reservation *reservation,
                   const struct baton_reply *r)
{
    if (r->status == BATON_OK) {
        win(h, reservation, r->id);
    } else if (r->status == BATON_CONFLICT && r->detail > 0) {
        reservation->session = (uint64_t)r->detail;
        step(h, reservation, HUB_SESSION);
    } else if ((r->status == BATON_UNKNOWN || r->status == BATON_EXPIRED) &&
               reservation->rounds < ROUNDS_MAX) {
        reservation->rounds++;
        step(h, reservation, HUB_OPEN);
    } else {
        refuse(h, reservation, r);
    }
}

/* The longest time that it may have been reserved for. */
static uint64_t ttl_of(const Pb__SessionInfo *s)
{
    for (size_t i = 0; i < s->n_capabilities; i++) {
        if (s->capabilities[i]->key == PB__CAPABILITY_KEY__RTT_MS) {
            return 2 * (uint64_t)s->capabilities[i]->value;
        }
    }
    return TTL_MAX_MS;
}

/* The tab already has the session: it asked twice, or the answer to this
 * relay's call was lost. Its time counts from the opening, as it does for
 * others. */
static void win_again(struct hub *h, struct reservation *reservation,
                      const Pb__SessionInfo *s)
{
    const struct reservation *known =
        map_get(&h->sessions.reservations, reservation->key);
    const uint64_t ttl_ms = min_u64(reservation->ttl_ms, ttl_of(s));
    reservation->ttl_ms = (uint32_t)(ttl_ms - min_u64(ttl_ms, s->opened_ms));
    if ((known != NULL && known->session == s->session) ||
        left_ms(h, reservation) == 0) {
        lose(h,
             reservation); /* unless the map shows that the tab still has it */
    } else if (s->lease == h->lease) {
        win(h, reservation, s->session);
    } else {
        tell(h, reservation, reservation);
        end(h, reservation); /* the relay that opened the session closes it */
    }
}

static void looked(struct hub *h, struct reservation *reservation,
                   const struct baton_reply *r, const ProtobufCMessage *raw)
{
    const Pb__ClientMessage *m = (const Pb__ClientMessage *)raw;
    const Pb__SessionInfo *s = NULL;
    if (m != NULL && m->base.descriptor == &pb__client_message__descriptor &&
        m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS &&
        m->sessions->n_sessions > 0) {
        s = m->sessions->sessions[0];
    }
    reservation->rounds++;
    /* others were faster each time */
    const bool late = reservation->rounds >= ROUNDS_MAX;
    const bool young = s != NULL && s->opened_ms < ttl_of(s);
    if (status_is_temporary(r->status)) {
        refuse(h, reservation, r);
    } else if (s == NULL && !late) {
        reservation->session = 0;
        step(h, reservation, HUB_OPEN); /* it has just ended */
    } else if (young && is_by(s, reservation->tab)) {
        win_again(h, reservation, s);
    } else if (late || young) {
        lose(h, reservation);
    } else {
        step(h, reservation, HUB_ATTACH);
    }
}

/* The expired session is closed: open the next one. */
static void closed(struct hub *h, struct reservation *reservation,
                   const struct baton_reply *r)
{
    if (!reservation->ending) {
        reservation->session = 0;
        step(h, reservation, HUB_OPEN);
    } else if (status_is_temporary(r->status)) {
        const struct pending_call c = {.type = HUB_CLOSE,
                                       .reservation = reservation};
        (void)hub_call_again(h, &c);
    } else if (r->status == BATON_NOT_ALLOWED && !reservation->attached) {
        /* The lease that the session was opened on is gone. */
        reservation->attached = true;
        step(h, reservation, HUB_ATTACH);
    } else {
        end(h, reservation);
    }
}

void hub_reservation_done(struct hub *h, struct reservation *reservation,
                          const struct pending_call *call,
                          const struct baton_reply *r,
                          const ProtobufCMessage *raw)
{
    switch (call->type) {
    case HUB_OPEN:
        opened(h, reservation, r);
        break;
    case HUB_SESSION:
        looked(h, reservation, r, raw);
        break;
    case HUB_ATTACH:
        step(h, reservation, HUB_CLOSE);
        break;
    case HUB_CLOSE:
        closed(h, reservation, r);
        break;
    default:
        ASSERT(!"a call that no reservation makes");
    }
}

void hub_reservation_due(struct hub *h, uint32_t *timer)
{
    struct reservation *reservation = (struct reservation *)(void *)timer;
    reservation->ending = true;
    step(h, reservation, HUB_CLOSE);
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
        if (!r->ending && map_get(&h->sessions.reservations, r->key) == r) {
            heap_drop(&h->timers, &r->timer);
            set_timer(h, r);
        }
    }
}

void hub_reservation_closed(struct hub *h, const struct baton_event *e)
{
    struct reservation *r =
        map_get(&h->sessions.reservations, key_of(e->scope));
    /* Without a revision the lease has ended, and the session is still there.
     */
    if (r != NULL && r->session == e->session && !r->ending &&
        e->revision != 0) {
        end(h, r);
    }
}

/* --- requests ------------------------------------------------------------- */

static const char *fault_of(const struct browser_conn *c,
                            const Pb__TabClaim *ask, enum baton_status *status)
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
    if (ask->key[0] == '\0' || strlen(ask->key) > HUB_KEY_BYTES_MAX) {
        return "a claim's key has 1 to 256 bytes";
    }
    if (ask->ttl_ms == 0 || ask->ttl_ms > TTL_MAX_MS) {
        return "a claim lasts for 1 to 600,000 ms";
    }
    return NULL;
}

void hub_reserve(struct hub *h, struct browser_conn *c,
                 const Pb__TabFrame *frame)
{
    const Pb__TabClaim *ask = frame->claim;
    const struct tab *t = hub_tab_of(c, ask->tab);
    enum baton_status status;
    const char *fault = fault_of(c, ask, &status);
    if (fault == NULL && ask->tab != 0 && t == NULL) {
        status = BATON_NOT_FOUND;
        fault = hub_no_tab;
    }
    if (fault != NULL) {
        hub_answer(h, c, frame->id, status, fault);
        return;
    }
    const size_t n = strlen(c->device->name) + 1;
    struct reservation *reservation = hub_alloc(sizeof *reservation + n);
    memcpy(reservation->owner, c->device->name, n);
    reservation->asked_ms = h->now_ms;
    reservation->tab = tab_hash(c->device, t);
    reservation->ttl_ms = ask->ttl_ms;
    reservation->conn = c->id;
    reservation->serial = c->serial;
    reservation->re = frame->id;
    reservation->group = c->group;
    c->group->reservations_n++;
    name_reservation(reservation, c->group, ask->key);
    reservation->next = h->sessions.reservations_first;
    reservation->at = &h->sessions.reservations_first;
    if (reservation->next != NULL) {
        reservation->next->at = &reservation->next;
    }
    h->sessions.reservations_first = reservation;
    if (holder_of(h, reservation->key) != NULL) {
        lose(h, reservation);
    } else {
        step(h, reservation, HUB_OPEN);
    }
}
