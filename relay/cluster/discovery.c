/* discovery.c - lists this relay in the cluster's registry, and keeps the
 * backplane's list of other relays equal to the registry's. discovery.h
 * explains how. */
#include "relay/cluster/discovery.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/client.h"
#include "client/system.h"
#include "host/log/log.h"
#include "proto/codec.h"
#include "relay/cluster/cluster.h"

#define TAG_WATCH (CLUSTER_TAG_OWN + 1)
#define TAG_OPEN  (CLUSTER_TAG_OWN + 2)
#define RETRY_MS  1000
/* A relay that uses Redis doesn't listen, so it registers this word as its
 * address. Older releases register BACKPLANE_OLDER_REDIS. */
#define REDIS_ADDRESS "redis-2"

/* Another relay's session. */
struct known_relay {
    uint64_t session;
    uint64_t lease;
    bool is_new;   /* discovery_next_new() hasn't reported it yet */
    bool detached; /* the relay has left, so its lease is void */
    bool stops;    /* it has announced that it stops */
};

struct discovery {
    struct baton *b;
    struct backplane *backplane;
    char mesh[NAME_BYTES_MAX + 1];
    uint64_t session; /* this relay's; 0: none */
    bool opening;     /* the call that opens it awaits its answer */
    bool watching;
    bool synced; /* `known` is complete */
    bool stops;  /* this relay stops */
    uint64_t retry_ms;
    struct known_relay *known;
    uint32_t known_n;
    uint32_t known_max;
};

struct discovery *discovery_open(struct baton *b, struct backplane *backplane,
                                 const char *mesh)
{
    struct discovery *d = calloc(1, sizeof *d);
    if (d == NULL) {
        return NULL;
    }
    d->b = b;
    d->backplane = backplane;
    (void)snprintf(d->mesh, sizeof d->mesh, "%s", mesh);
    return d;
}

void discovery_close(struct discovery *d)
{
    free(d->known);
    free(d);
}

/* --- other relays --------------------------------------------------------- */

static struct known_relay *find(const struct discovery *d, uint64_t session)
{
    for (uint32_t i = 0; i < d->known_n; i++) {
        if (d->known[i].session == session) {
            return &d->known[i];
        }
    }
    return NULL;
}

/* Forgets a relay. A NULL address removes it from the backplane's peers. */
static void remove_relay(struct discovery *d, uint64_t session)
{
    struct known_relay *k = find(d, session);
    if (k != NULL) {
        if (!k->detached) {
            backplane_peer(d->backplane, k->lease, NULL);
        }
        *k = d->known[--d->known_n];
    }
}

static void announce_stop(const struct discovery *d,
                          const struct known_relay *k)
{
    uint8_t bytes[64];
    Pb__MailStops stops = PB__MAIL_STOPS__INIT;
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.mail_case = PB__RELAY_MAIL__MAIL_STOPS;
    mail.stops = &stops;
    mail.cluster = client_cluster(d->b);
    size_t n = codec_encode(&mail.base, bytes, sizeof bytes);
    ASSERT(n > 0);
    /* If this mail is lost and the other relay stops too, it only waits in vain
     * for its clients to move here. */
    (void)backplane_send(d->backplane, k->lease, (struct bytes){bytes, n});
}

static void add_relay(struct discovery *d, uint64_t session, uint64_t lease,
                      const char *address)
{
    if (session == d->session || find(d, session) != NULL) {
        return;
    }
    if (d->known_n == d->known_max) {
        uint32_t max = d->known_max == 0 ? 16 : d->known_max * 2;
        struct known_relay *more = realloc(d->known, max * sizeof *more);
        if (more == NULL) {
            /* mail to that relay is dropped, as if it were unreachable */
            return;
        }
        d->known = more;
        d->known_max = max;
    }
    d->known[d->known_n++] = (struct known_relay){
        .session = session, .lease = lease, .is_new = true};
    backplane_peer(d->backplane, lease,
                   strcmp(address, REDIS_ADDRESS) == 0 ? "" : address);
    if (d->stops) {
        announce_stop(d, &d->known[d->known_n - 1]);
    }
}

static void detach(struct discovery *d, uint64_t session)
{
    struct known_relay *k = find(d, session);
    if (k != NULL && !k->detached) {
        backplane_peer(d->backplane, k->lease, NULL);
        k->detached = true;
    }
}

/* In a relay's session, the field `device` holds the relay's address. */
static void take_change(struct discovery *d, const Pb__Event *e)
{
    switch ((int)e->kind) {
    case PB__EVENT_KIND__SESSION_OPENED:
        add_relay(d, e->session, e->lease, e->device);
        break;
    case PB__EVENT_KIND__SESSION_CLOSED:
        remove_relay(d, e->session);
        break;
    case PB__EVENT_KIND__SESSION_DETACHED:
        detach(d, e->session);
        break;
    default:
        break;
    }
}

static void take_watch(struct discovery *d, const struct baton_event *e,
                       const ProtobufCMessage *m)
{
    const Pb__SessionInfo *row = (const Pb__SessionInfo *)m;
    switch ((int)e->type) {
    case BATON_WATCH_SESSION:
        if (row != NULL && !row->detached) {
            add_relay(d, row->session, row->lease, row->device);
        }
        break;
    case BATON_WATCH_EVENT:
        if (m != NULL) {
            take_change(d, (const Pb__Event *)m);
        }
        break;
    case BATON_WATCH_SYNCED:
        d->synced = true;
        break;
    case BATON_WATCH_RESET:
        d->synced = false;
        while (d->known_n > 0) {
            remove_relay(d, d->known[0].session);
        }
        break;
    case BATON_WATCH_FAILED:
        log_write(LOG_WARN, "relays_unknown status=%s why=\"%s\"",
                  status_name(e->status), e->message);
        d->watching = false;
        d->synced = false;
        break;
    default:
        break;
    }
}

bool discovery_next_new(struct discovery *d, uint64_t *out_lease)
{
    for (uint32_t i = 0; i < d->known_n; i++) {
        if (d->known[i].is_new) {
            d->known[i].is_new = false;
            *out_lease = d->known[i].lease;
            return true;
        }
    }
    return false;
}

bool discovery_mail(struct discovery *d, const Pb__RelayMail *mail)
{
    if (mail->mail_case != PB__RELAY_MAIL__MAIL_STOPS) {
        return false;
    }
    /* Redis' channels are named by lease, and two clusters may give out the
     * same lease id. So this mail may be meant for another cluster's relay. */
    if (mail->cluster != 0 && mail->cluster != client_cluster(d->b)) {
        return true;
    }
    for (uint32_t i = 0; i < d->known_n; i++) {
        d->known[i].stops |= d->known[i].lease == mail->from;
    }
    return true;
}

bool discovery_is_last(const struct discovery *d)
{
    bool last = d->synced;
    for (uint32_t i = 0; i < d->known_n; i++) {
        last = last && (d->known[i].detached || d->known[i].stops);
    }
    return last;
}

/* --- this relay ----------------------------------------------------------- */

static void take_opened(struct discovery *d, const struct baton_event *e)
{
    d->opening = false;
    if (e->status != BATON_OK) {
        log_write(LOG_WARN, "relay_not_listed status=%s why=\"%s\"",
                  status_name(e->status), e->reply->message);
        return;
    }
    d->session = e->reply->id;
    remove_relay(d, d->session); /* the watch may have reported it before */
}

bool discovery_event(struct discovery *d, const struct baton_event *e,
                     const ProtobufCMessage *m)
{
    if (e->tag == TAG_WATCH) {
        take_watch(d, e, m);
        return true;
    }
    if (e->tag == TAG_OPEN) {
        take_opened(d, e);
        return true;
    }
    if (e->type == BATON_LEASE_ENDED) {
        d->session = 0;
        return false; /* others need this event too */
    }
    /* Of the other events, only notices about this relay's own session matter
     * here. They answer no call, so they have no tag. */
    if (d->session == 0 || e->session != d->session || e->tag != 0) {
        return false;
    }
    if (e->type == BATON_SESSION_CLOSED || e->type == BATON_SESSION_TAKEN) {
        d->session = 0;
    }
    return true;
}

void discovery_stop(struct discovery *d)
{
    d->stops = true;
    for (uint32_t i = 0; i < d->known_n; i++) {
        if (!d->known[i].detached) {
            announce_stop(d, &d->known[i]);
        }
    }
}

/* Opens our session under a random name, because the cluster may still keep the
 * previous one. */
static void open_own(struct discovery *d)
{
    uint64_t number = 0;
    if (!client_fill_random(&number, sizeof number)) {
        return; /* retried at the next tick */
    }
    char tab[32];
    (void)snprintf(tab, sizeof tab, "%016llx", (unsigned long long)number);
    const char *address = backplane_address(d->backplane);
    const struct baton_call call = {.tag = TAG_OPEN};
    const struct baton_session_options o = {
        .scope = {RELAYS_NAMESPACE, d->mesh,
                  address[0] == 0 ? REDIS_ADDRESS : address},
        .tab = tab,
        .observer = true,
    };
    d->opening = baton_session_open(d->b, &call, &o, NULL) == BATON_OK;
}

void discovery_tick(struct discovery *d, uint64_t now_ms)
{
    const bool wants = !d->watching || (d->session == 0 && !d->opening);
    if (!wants || now_ms < d->retry_ms) {
        return;
    }
    d->retry_ms = now_ms + RETRY_MS;
    if (!d->watching) {
        const struct baton_watch w = {.tag = TAG_WATCH,
                                      .namespace_name = RELAYS_NAMESPACE,
                                      .group = d->mesh};
        d->watching = baton_watch(d->b, &w) == BATON_OK;
    }
    if (d->session == 0 && !d->opening) {
        open_own(d);
    }
}
