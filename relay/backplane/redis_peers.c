/* redis_peers.c - publishes mail to other relays (peers) through Redis, and
 * tracks which of them are reachable. It tests that with probes, which are
 * empty mails, also to this relay itself. redis.h has the rules. A relay is
 * known by the id of its lease, and a link is a connection to Redis.
 * redis_inner.h explains a peer's states. */
#include <stdlib.h>
#include <string.h>

#include "proto/codec.h"
#include "relay/backplane/redis_link.h"

/* The relay sends a probe to itself every PROBE_MS. If PROBES_MAX in a row
 * don't arrive, it reconnects its listening links. */
#define PROBE_MS   5000
#define PROBES_MAX 2
/* The backoff between the probes of an unreachable relay. */
#define RETRY_MIN_MS 50
#define RETRY_MAX_MS 2000

/* --- channels ------------------------------------------------------------- */

/* The legacy prefix begins the channel names of older relays (redis_url.h).
 * True if a link for it runs, and Redis' ACL hasn't refused its channel. */
static bool has_legacy(const struct redis *r)
{
    const struct redis_link *l = &r->links[REDIS_LISTENS_LEGACY];
    return l->redis != NULL && !l->forbidden;
}

size_t redis_listener(const struct redis *r)
{
    return r->links[REDIS_LISTENS].forbidden && has_legacy(r)
               ? REDIS_LISTENS_LEGACY
               : REDIS_LISTENS;
}

struct redis_channel redis_channel_of(const struct redis_link *l)
{
    const struct redis *r = l->redis;
    return redis_channel(l == &r->links[REDIS_LISTENS] ? r->url.prefix
                                                       : r->url.legacy,
                         r->own.lease);
}

/* Returns the channel for mail to a peer. It has the legacy prefix if the peer
 * is an older relay and that prefix is usable, or if Redis' ACL allows us only
 * that prefix. */
static struct redis_channel channel_to(const struct redis *r,
                                       const struct redis_peer *p)
{
    const bool legacy =
        (p->legacy && has_legacy(r)) || redis_listener(r) != REDIS_LISTENS;
    return redis_channel(legacy ? r->url.legacy : r->url.prefix, p->lease);
}

/* Starts or stops the link that listens at the legacy prefix. A link that is up
 * stays even if no peer needs it, because the list of peers may just be
 * reloading. */
static void update_legacy_link(struct redis *r)
{
    struct redis_link *l = &r->links[REDIS_LISTENS_LEGACY];
    const bool needed = r->url.legacy[0] != 0 &&
                        (r->legacy_n > 0 || r->links[REDIS_LISTENS].forbidden);
    if (needed && l->redis == NULL) {
        redis_link_start(r, REDIS_LISTENS_LEGACY, r->url.address);
    } else if (!needed && !l->up) {
        redis_link_stop(l);
    }
}

/* --- reachability --------------------------------------------------------- */

static void report(struct redis *r, struct backplane_change change)
{
    if (r->changes_n == r->changes_max) {
        r->changes_max = 2 * r->changes_max + 16;
        r->changes = realloc(r->changes, r->changes_max * sizeof *r->changes);
        ASSERT(r->changes != NULL);
    }
    r->changes[r->changes_n++] = change;
}

bool redis_next_change(struct redis *r, struct backplane_change *out)
{
    if (r->changes_at == r->changes_n) {
        r->changes_at = 0;
        r->changes_n = 0;
        return false;
    }
    *out = r->changes[r->changes_at++];
    return true;
}

bool redis_peer_set_reachable(struct redis *r, uint64_t lease, bool reachable)
{
    struct redis_peer *p =
        lease == r->own.lease ? &r->own : map_get(&r->peers, lease);
    if (p == NULL ||
        p->state == (reachable ? REDIS_REACHABLE : REDIS_UNREACHABLE)) {
        return false;
    }
    p->state = reachable ? REDIS_REACHABLE : REDIS_UNREACHABLE;
    p->failures = 0;
    if (p != &r->own) {
        report(r, (struct backplane_change){lease, reachable});
    }
    return true;
}

/* Redis had no subscriber on the peer's channel. Each such reply is reported,
 * because a sender may wait for the outcome of its mail. */
void redis_peer_set_unheard(struct redis *r, uint64_t lease)
{
    struct redis_peer *p = map_get(&r->peers, lease);
    if (p != NULL) {
        p->state = REDIS_UNHEARD;
        report(r, (struct backplane_change){lease, false});
    }
}

/* For loops over all relays: returns the map's entry i, and this relay for i
 * equal to the map's size. Returns NULL for an empty entry. */
static struct redis_peer *peer_at(struct redis *r, uint32_t i)
{
    if (i < r->peers.size) {
        return r->peers.entries[i].value;
    }
    return r->own.lease == 0 ? NULL : &r->own;
}

void redis_peers_link_failed(const struct redis_link *l)
{
    struct redis *r = l->redis;
    for (uint32_t i = 0; i <= r->peers.size; i++) {
        const struct redis_peer *p = peer_at(r, i);
        if (p != NULL &&
            l == &r->links[r->routes[redis_slot(channel_to(r, p).name)]]) {
            (void)redis_peer_set_reachable(r, p->lease, false);
        }
    }
}

/* --- mail ----------------------------------------------------------------- */

static bool publish(struct redis *r, const struct redis_peer *p,
                    struct bytes mail)
{
    uint8_t body[REDIS_HEAD_BYTES + BACKPLANE_MAIL_MAX];
    for (size_t i = 0; i < REDIS_HEAD_BYTES; i++) {
        body[i] = (uint8_t)(r->own.lease >> (56 - 8 * i));
    }
    memcpy(body + REDIS_HEAD_BYTES, mail.data, mail.n);
    const struct redis_channel channel = channel_to(r, p);
    const struct bytes words[] = {codec_text("SPUBLISH"),
                                  codec_text(channel.name),
                                  {body, REDIS_HEAD_BYTES + mail.n}};
    struct redis_command *c = redis_command_new(words, countof(words));
    c->kind = mail.n == 0 ? REDIS_PROBE : REDIS_MAIL;
    c->lease = p->lease;
    c->slot = redis_slot(channel.name);
    return redis_link_ask(&r->links[r->routes[c->slot]], c);
}

static void probe(struct redis *r, const struct redis_peer *p)
{
    if (!publish(r, p, (struct bytes){(const uint8_t *)"", 0}) &&
        p->state == REDIS_UNTRIED) {
        (void)redis_peer_set_reachable(r, p->lease, false);
    }
}

enum backplane_result redis_send(struct redis *r, uint64_t lease,
                                 struct bytes mail)
{
    const struct redis_peer *p = map_get(&r->peers, lease);
    if (p == NULL || p->state == REDIS_UNREACHABLE || r->own.lease == 0 ||
        mail.n == 0 || mail.n > BACKPLANE_MAIL_MAX || !publish(r, p, mail)) {
        r->counts.dropped++;
        return BACKPLANE_DROPPED;
    }
    r->counts.sent++;
    return p->state == REDIS_REACHABLE ? BACKPLANE_SENT : BACKPLANE_WAITS;
}

/* --- the registry --------------------------------------------------------- */

static void remove_peer(struct redis *r, struct redis_peer *p)
{
    /* In these states, senders may still wait for the outcome of their mail. */
    if (p->state == REDIS_UNTRIED || p->state == REDIS_UNHEARD) {
        report(r, (struct backplane_change){p->lease, false});
    }
    r->legacy_n -= p->legacy;
    (void)map_take(&r->peers, p->lease, p);
    free(p);
}

/* Adds a peer, or removes it if `address` is NULL. The address is never
 * dialled: it only shows whether the peer is an older relay. */
void redis_peer(struct redis *r, uint64_t lease, const char *address)
{
    struct redis_peer *p = map_get(&r->peers, lease);
    if (address == NULL && p != NULL) {
        remove_peer(r, p);
    } else if (address != NULL && p == NULL && lease != r->own.lease) {
        p = calloc(1, sizeof *p);
        ASSERT(p != NULL);
        p->lease = lease;
        p->legacy = strcmp(address, BACKPLANE_OLDER_REDIS) == 0;
        r->legacy_n += p->legacy;
        map_put(&r->peers, lease, p);
        update_legacy_link(r);
        probe(r, p);
    }
}

void redis_set_lease(struct redis *r, uint64_t lease)
{
    const uint64_t before = r->own.lease;
    if (lease == before) {
        return;
    }
    /* Our new lease may already have been added as a peer's. */
    redis_peer(r, lease, NULL);
    r->own = (struct redis_peer){.lease = lease};
    const char *const prefixes[] = {[REDIS_LISTENS] = r->url.prefix,
                                    [REDIS_LISTENS_LEGACY] = r->url.legacy};
    for (size_t i = 0; i < REDIS_FIRST_SENDER; i++) {
        const struct redis_channel old = redis_channel(prefixes[i], before);
        redis_link_subscribe(&r->links[i], before == 0 ? NULL : old.name);
    }
    probe(r, &r->own);
    redis_flush(r);
}

void redis_peers_fini(struct redis *r)
{
    for (uint32_t i = 0; i < r->peers.size; i++) {
        free(r->peers.entries[i].value);
    }
    map_fini(&r->peers);
    free(r->changes);
}

/* --- time ----------------------------------------------------------------- */

/* A subscribed relay receives its own probes. Their absence reveals a lost
 * subscription, even one that Redis didn't report. */
static void probe_self(struct redis *r, uint64_t now_ms)
{
    if (now_ms < r->probe_ms) {
        return;
    }
    r->probe_ms = now_ms + PROBE_MS;
    if (r->own.state != REDIS_REACHABLE) {
        r->probes_unheard = 0;
        return;
    }
    probe(r, &r->own);
    /* A failover may have made the server a replica, whose messages don't reach
     * the primary's subscribers. */
    redis_link_ask_role(&r->links[REDIS_FIRST_SENDER]);
    if (!r->links[redis_listener(r)].up) {
        r->probes_unheard = 0;
    } else if (r->probes_unheard++ == PROBES_MAX) {
        r->probes_unheard = 0;
        for (size_t i = 0; i < REDIS_FIRST_SENDER; i++) {
            if (r->links[i].up) {
                redis_link_fail(&r->links[i],
                                "this relay's messages to itself don't arrive");
            }
        }
    }
}

void redis_peers_tick(struct redis *r, uint64_t now_ms)
{
    const struct backoff retry = {RETRY_MIN_MS, RETRY_MAX_MS};
    update_legacy_link(r);
    for (uint32_t i = 0; i <= r->peers.size; i++) {
        struct redis_peer *p = peer_at(r, i);
        const bool retries = p != NULL && (p->state == REDIS_UNREACHABLE ||
                                           p->state == REDIS_UNHEARD);
        if ((p != NULL && r->probe_all_due) ||
            (retries && now_ms >= p->probe_ms)) {
            p->probe_ms = net_redial_ms(retry, ++p->failures);
            probe(r, p);
        }
    }
    r->probe_all_due = false;
    probe_self(r, now_ms);
}

struct backplane_counts redis_count(const struct redis *r)
{
    struct backplane_counts c = r->counts;
    const bool listens = r->links[redis_listener(r)].up;
    c.peers = r->peers.n;
    c.sends = r->own.state == REDIS_REACHABLE;
    /* A relay that can't publish can't hear itself, but may hear others. While
     * older peers use the legacy prefix, that link must be up too. */
    c.receives = listens && (r->heard || r->own.state == REDIS_UNREACHABLE) &&
                 (r->legacy_n == 0 || !has_legacy(r) ||
                  r->links[REDIS_LISTENS_LEGACY].up);
    for (uint32_t i = 0; i < r->peers.size; i++) {
        const struct redis_peer *p = r->peers.entries[i].value;
        c.connected += p != NULL && p->state == REDIS_REACHABLE && listens;
        c.sends = c.sends && (p == NULL || p->state != REDIS_UNREACHABLE);
    }
    return c;
}
