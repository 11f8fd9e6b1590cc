/* revocations.c - polls a cluster for revoked tokens and for the cluster map,
 * and says whether the relay's copy is recent enough to admit a token.
 * revocations.h has the rules. */
#include "relay/cluster/revocations.h"

#include <stdio.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/client.h"
#include "client/events.h"
#include "domain/revocation.h"
#include "relay/cluster/cluster.h"

#define TAG_READ (CLUSTER_TAG_OWN + 32)
/* The timeout of a read. It grows on a slow link, because the relay serves
 * nobody until a read succeeds. */
#define READ_MS     2000
#define READ_MAX_MS 10000
/* A page's token waits at most this long for an answer. */
#define TOKEN_WAIT_MS 1000
/* Old nodes count each read as a refusal, so they are polled less often. */
#define UNSUPPORTED_POLL_MS 800

/* True if the process was paused, so the cluster had no chance to answer. */
static bool was_paused(const struct revocations *r, uint64_t now_ms)
{
    return now_ms > r->turn_ms + REVOKE_FRESH_MS;
}

static uint32_t timeout_ms(const struct revocations *r)
{
    return (uint32_t)min_u64(max_u64(r->patience_ms, READ_MS), READ_MAX_MS);
}

static void send_read(struct revocations *r, struct baton *b, uint64_t now_ms)
{
    const struct baton_call call = {.tag = TAG_READ,
                                    .timeout_ms = timeout_ms(r)};
    Pb__GetRevocations op = PB__GET_REVOCATIONS__INIT;
    op.since = r->since;
    op.with_map = true;
    op.map_known = r->map.revision;
    op.consistency = r->linearizable ? PB__CONSISTENCY__LINEARIZABLE
                                     : PB__CONSISTENCY__STALE;
    r->next_ms =
        now_ms + (r->unsupported ? UNSUPPORTED_POLL_MS : REVOKE_POLL_MS);
    r->trying_ms = r->trying_ms == 0 ? now_ms : r->trying_ms;
    if (ops_query(b, &call, &op.base, NULL) == BATON_OK) {
        r->sent_ms = now_ms;
    }
}

bool revocations_tick(struct revocations *r, struct baton *b, uint64_t now_ms)
{
    const bool was_in_force = r->in_force;
    r->in_force = r->in_force || r->known_ms != 0 || r->unsupported;
    r->trying_ms = was_paused(r, now_ms) ? now_ms : r->trying_ms;
    r->turn_ms = now_ms;
    if (r->sent_ms == 0 && now_ms >= r->next_ms) {
        send_read(r, b, now_ms);
    }
    return r->in_force && !was_in_force;
}

/* Ticks go on during a pending read, so that a long gap between two of them can
 * only mean a pause. */
uint64_t revocations_next_ms(const struct revocations *r, uint64_t now_ms)
{
    return min_u64(now_ms + REVOKE_POLL_MS,
                   r->sent_ms == 0 ? r->next_ms : UINT64_MAX);
}

/* Stores the map that came with an answer. Only the default cluster's map
 * counts (`own` is 0): a relay whose endpoints are those of another cluster
 * serves that cluster alone. */
static void take_map(struct revocations *r, const Pb__Placement *p)
{
    /* A stale read may return an older map than the relay has. */
    if (p == NULL || p->current == NULL ||
        (!r->linearizable && r->map.read_n != 0)) {
        return;
    }
    struct revocations_map *map = &r->map;
    const char *text = p->current->own == 0 ? p->current->map : "";
    map->revision = p->revision;
    if (p->revision == 0) {
        /* The cluster has lost its data. The other clusters still have their
         * namespaces, so the old map stays. */
        return;
    }
    map->read_n += strcmp(map->text, text) != 0;
    (void)snprintf(map->text, sizeof map->text, "%s", text);
    (void)snprintf(map->home, sizeof map->home, "%s", p->current->home);
}

/* Adds one page of an answer to the set. The next read follows at once, unless
 * this was the last page of a linearizable read. */
static void take_page(struct revocations *r, const Pb__RevocationsResult *page,
                      uint64_t cluster)
{
    /* If another cluster answers now, `since` meant nothing to it. The page may
     * then lack revocations, so reading starts over. */
    const bool starts_over = cluster != r->cluster && r->since != 0;
    if (cluster != r->cluster && r->cluster != 0) {
        r->map.revision =
            UINT64_MAX - 1; /* no real revision: forces a new copy */
    }
    take_map(r, page->map);
    for (size_t i = 0; i < page->n_revocations; i++) {
        token_revoked_add(&r->set, page->revocations[i]);
        r->since = max_u64(r->since, page->revocations[i]->revision);
    }
    r->read_n += page->n_revocations;
    r->cluster = cluster;
    r->since = starts_over ? 0 : r->since;
    if (starts_over || page->more) {
        r->next_ms = 0;
        r->trying_ms = 0;
    } else if (r->linearizable) {
        r->known_ms = r->sent_ms;
        r->took_ms = r->turn_ms - min_u64(r->turn_ms, r->trying_ms);
        r->trying_ms = 0;
    } else {
        r->linearizable = true;
        r->next_ms = 0;
    }
}

bool revocations_event(struct revocations *r, struct baton *b,
                       const struct baton_event *e)
{
    if (e->tag != TAG_READ) {
        return false;
    }
    const Pb__ClientMessage *m = (const Pb__ClientMessage *)client_polled(b);
    if (e->status == BATON_OK && m != NULL &&
        m->result_case == PB__CLIENT_MESSAGE__RESULT_REVOCATIONS) {
        r->unsupported = false;
        take_page(r, m->revocations, client_stream(b));
    } else if (e->status == BATON_UNSUPPORTED ||
               e->reply->reason == REASON_VERB) {
        /* An old node with access control demands the permission admin for any
         * unknown request, and so refuses with REASON_VERB. */
        r->unsupported = true;
    } else {
        /* A node without a majority may still know more than this relay. */
        r->linearizable = false;
    }
    r->patience_ms = 2 * (r->turn_ms - min_u64(r->turn_ms, r->sent_ms));
    r->sent_ms = 0;
    return true;
}

bool revocations_cover(const struct revocations *r, uint64_t at_ms)
{
    return r->unsupported ||
           (r->known_ms != 0 && at_ms < r->known_ms + REVOKE_FRESH_MS);
}

bool revocations_keep_up(const struct revocations *r, uint64_t now_ms)
{
    /* The set's age counts from when its read was sent. So it is one round trip
     * old on arrival, and two when the next answer comes. */
    const uint64_t trips_ms = 2 * min_u64(r->took_ms, READ_MS);
    return revocations_cover(r, now_ms - min_u64(now_ms, trips_ms));
}

bool revocations_are_late(const struct revocations *r, uint64_t now_ms)
{
    if (revocations_cover(r, now_ms)) {
        return false;
    }
    /* The copy is old. Waiting is worthwhile if the cluster has had no fair
     * chance to answer: the process was paused, no read has begun, or it began
     * only recently. */
    return was_paused(r, now_ms) || r->trying_ms == 0 ||
           now_ms < r->trying_ms + TOKEN_WAIT_MS;
}
