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
/* the address of a relay that uses Redis and doesn't listen; see also
 * BACKPLANE_OLDER_REDIS */
#define NOWHERE "redis-2"

/* Another relay's session. */
struct known {
    uint64_t session;
    uint64_t lease;
    bool detached; /* the relay has left, so its lease is void */
    bool stops;
};

struct discovery {
    struct baton *b;
    struct backplane *backplane;
    char mesh[NAME_BYTES_MAX + 1];
    uint64_t session;
    bool opening;
    bool watching;
    bool synced; /* `known` is complete */
    bool stops;
    uint64_t retry_ms;
    struct known *known;
    uint32_t known_n;
    uint32_t known_max;
};

struct discovery *discovery_open(struct baton *b, struct backplane *backplane,
                                 const char *mesh)
{
    struct discovery *r = calloc(1, sizeof *r);
    if (r == NULL) {
        return NULL;
    }
    r->b = b;
    r->backplane = backplane;
    (void)snprintf(r->mesh, sizeof r->mesh, "%s", mesh);
    return r;
}

void discovery_close(struct discovery *r)
{
    free(r->known);
    free(r);
}

/* --- other relays --------------------------------------------------------- */

static struct known *find(const struct discovery *r, uint64_t session)
{
    for (uint32_t i = 0; i < r->known_n; i++) {
        if (r->known[i].session == session) {
            return &r->known[i];
        }
    }
    return NULL;
}

static void forget(struct discovery *r, uint64_t session)
{
    struct known *k = find(r, session);
    if (k != NULL) {
        if (!k->detached) {
            backplane_peer(r->backplane, k->lease, NULL);
        }
        *k = r->known[--r->known_n];
    }
}

static void tell_stop(const struct discovery *r, const struct known *k)
{
    uint8_t bytes[64];
    Pb__MailStops stops = PB__MAIL_STOPS__INIT;
    Pb__RelayMail mail = PB__RELAY_MAIL__INIT;
    mail.mail_case = PB__RELAY_MAIL__MAIL_STOPS;
    mail.stops = &stops;
    mail.cluster = client_cluster(r->b);
    size_t n = codec_encode(&mail.base, bytes, sizeof bytes);
    ASSERT(n > 0);
    /* If this is lost, that relay only waits in vain for its clients to move
     * here. */
    (void)backplane_send(r->backplane, k->lease, (struct bytes){bytes, n});
}

static void learn(struct discovery *r, uint64_t session, uint64_t lease,
                  const char *address)
{
    if (session == r->session || find(r, session) != NULL) {
        return;
    }
    if (r->known_n == r->known_max) {
        uint32_t max = r->known_max == 0 ? 16 : r->known_max * 2;
        struct known *more = realloc(r->known, max * sizeof *more);
        if (more == NULL) {
            /* mail to that relay is dropped, as if it were unreachable */
            return;
        }
        r->known = more;
        r->known_max = max;
    }
    r->known[r->known_n++] = (struct known){.session = session, .lease = lease};
    backplane_peer(r->backplane, lease,
                   strcmp(address, NOWHERE) == 0 ? "" : address);
    if (r->stops) {
        tell_stop(r, &r->known[r->known_n - 1]);
    }
}

static void detach(struct discovery *r, uint64_t session)
{
    struct known *k = find(r, session);
    if (k != NULL && !k->detached) {
        backplane_peer(r->backplane, k->lease, NULL);
        k->detached = true;
    }
}

static void take_change(struct discovery *r, const Pb__Event *e)
{
    switch ((int)e->kind) {
    case PB__EVENT_KIND__SESSION_OPENED:
        learn(r, e->session, e->lease, e->device);
        break;
    case PB__EVENT_KIND__SESSION_CLOSED:
        forget(r, e->session);
        break;
    case PB__EVENT_KIND__SESSION_DETACHED:
        detach(r, e->session);
        break;
    default:
        break;
    }
}

static void take_watch(struct discovery *r, const struct baton_event *e,
                       const ProtobufCMessage *m)
{
    const Pb__SessionInfo *row = (const Pb__SessionInfo *)m;
    switch ((int)e->type) {
    case BATON_WATCH_SESSION:
        if (row != NULL && !row->detached) {
            learn(r, row->session, row->lease, row->device);
        }
        break;
    case BATON_WATCH_EVENT:
        if (m != NULL) {
            take_change(r, (const Pb__Event *)m);
        }
        break;
    case BATON_WATCH_SYNCED:
        r->synced = true;
        break;
    case BATON_WATCH_RESET:
        r->synced = false;
        while (r->known_n > 0) {
            forget(r, r->known[0].session);
        }
        break;
    case BATON_WATCH_FAILED:
        log_write(LOG_WARN, "relays_unknown status=%s why=\"%s\"",
                  status_name(e->status), e->message);
        r->watching = false;
        r->synced = false;
        break;
    default:
        break;
    }
}

bool discovery_mail(struct discovery *r, const Pb__RelayMail *mail)
{
    if (mail->mail_case != PB__RELAY_MAIL__MAIL_STOPS) {
        return false;
    }
    /* Equal leases of two clusters share a channel of Redis. */
    if (mail->cluster != 0 && mail->cluster != client_cluster(r->b)) {
        return true;
    }
    for (uint32_t i = 0; i < r->known_n; i++) {
        r->known[i].stops |= r->known[i].lease == mail->from;
    }
    return true;
}

bool discovery_is_last(const struct discovery *r)
{
    bool last = r->synced;
    for (uint32_t i = 0; i < r->known_n; i++) {
        last = last && (r->known[i].detached || r->known[i].stops);
    }
    return last;
}

/* --- this relay ----------------------------------------------------------- */

static void take_opened(struct discovery *r, const struct baton_event *e)
{
    r->opening = false;
    if (e->status != BATON_OK) {
        log_write(LOG_WARN, "relay_not_listed status=%s why=\"%s\"",
                  status_name(e->status), e->reply->message);
        return;
    }
    r->session = e->reply->id;
    forget(r, r->session); /* the watch may have reported it before */
}

bool discovery_event(struct discovery *r, const struct baton_event *e,
                     const ProtobufCMessage *m)
{
    if (e->tag == TAG_WATCH) {
        take_watch(r, e, m);
        return true;
    }
    if (e->tag == TAG_OPEN) {
        take_opened(r, e);
        return true;
    }
    if (e->type == BATON_LEASE_ENDED) {
        r->session = 0;
        return false; /* others need this event too */
    }
    if (r->session == 0 || e->session != r->session || e->tag != 0) {
        return false;
    }
    if (e->type == BATON_SESSION_CLOSED || e->type == BATON_SESSION_TAKEN) {
        r->session = 0;
    }
    return true;
}

void discovery_stop(struct discovery *r)
{
    r->stops = true;
    for (uint32_t i = 0; i < r->known_n; i++) {
        if (!r->known[i].detached) {
            tell_stop(r, &r->known[i]);
        }
    }
}

/* Opens our session under a random name, because the cluster may still keep the
 * previous one. */
static void open_own(struct discovery *r)
{
    uint64_t number = 0;
    if (!client_fill_random(&number, sizeof number)) {
        return; /* retried at the next tick */
    }
    char tab[32];
    (void)snprintf(tab, sizeof tab, "%016llx", (unsigned long long)number);
    const char *address = backplane_address(r->backplane);
    const struct baton_call call = {.tag = TAG_OPEN};
    const struct baton_session_options o = {
        .scope = {RELAYS_NAMESPACE, r->mesh,
                  address[0] == 0 ? NOWHERE : address},
        .tab = tab,
        .observer = true,
    };
    r->opening = baton_session_open(r->b, &call, &o, NULL) == BATON_OK;
}

void discovery_tick(struct discovery *r, uint64_t now_ms)
{
    const bool wants = !r->watching || (r->session == 0 && !r->opening);
    if (!wants || now_ms < r->retry_ms) {
        return;
    }
    r->retry_ms = now_ms + RETRY_MS;
    if (!r->watching) {
        const struct baton_watch w = {.tag = TAG_WATCH,
                                      .namespace_name = RELAYS_NAMESPACE,
                                      .group = r->mesh};
        r->watching = baton_watch(r->b, &w) == BATON_OK;
    }
    if (r->session == 0 && !r->opening) {
        open_own(r);
    }
}
