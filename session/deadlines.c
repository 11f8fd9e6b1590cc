#include "session/deadlines.h"

#include <string.h>

/* 1,024 buckets of 64 ms: one round takes 65 s. A lease with a longer TTL comes
 * up once a round and is put back. */
#define TICK_MS   64u
#define BUCKETS_N 1024u
/* Leases that one call looks at in their buckets, and again after a takeover.
 */
#define LOOKS_MAX 16384u

enum entry_state {
    ENTRY_ABSENT = 0,
    ENTRY_WAITING = 1,
    ENTRY_EXPIRING = 2,
};

struct entry {
    uint64_t heard_ms;  /* node's clock; 0: not since it was added */
    uint64_t logged_ms; /* cluster time */
    uint64_t stood_ms;  /* deadlines.stood_ms at that time */
    uint32_t ttl_ms;
    uint32_t next;
    uint32_t prev; /* 0: first in its bucket */
    uint16_t bucket;
    uint8_t state;
    uint8_t heard_since_logged;
};

struct deadlines {
    uint64_t takeover_ms;
    uint64_t takeover_cluster_ms;
    /* total time for which our loop was stopped while we led */
    uint64_t stood_ms;
    uint64_t still_ms; /* the last stop, which ended at: */
    uint64_t still_until_cluster_ms;
    uint64_t tick; /* next bucket to look at */
    uint32_t leases_n;
    uint32_t high; /* highest index ever used */
    /* Indexes 1 .. looked have been placed by the last takeover. */
    uint32_t looked;
    uint32_t waiting_n;
    uint32_t heads[BUCKETS_N];
    struct entry entries[]; /* index 0 isn't used */
};

size_t deadlines_bytes(uint32_t leases_n)
{
    return sizeof(struct deadlines) +
           ((size_t)leases_n + 1) * sizeof(struct entry);
}

struct deadlines *deadlines_init(void *memory, uint32_t leases_n,
                                 uint64_t now_ms)
{
    struct deadlines *d = memory;
    ASSERT(d != NULL);
    ASSERT(leases_n > 0);
    d->leases_n = leases_n;
    d->tick = now_ms / TICK_MS;
    d->takeover_ms = now_ms;
    return d;
}

static struct entry *entry_at(struct deadlines *d, uint32_t index)
{
    ASSERT(index > 0);
    ASSERT(index <= d->leases_n);
    return &d->entries[index];
}

/* Returns the latest deadline that a new Raft leader may give: the header
 * explains the limit. Time while our loop was stopped is added. */
static uint64_t inherited_ms(const struct deadlines *d, const struct entry *e)
{
    uint64_t latest =
        e->logged_ms + DEADLINES_UNLOGGED_MS + d->stood_ms - e->stood_ms;
    uint64_t age =
        d->takeover_cluster_ms > latest ? d->takeover_cluster_ms - latest : 0;
    return d->takeover_ms > age ? d->takeover_ms - age : 0;
}

static uint64_t deadline_of(const struct deadlines *d, const struct entry *e)
{
    return max_u64(e->heard_ms, inherited_ms(d, e)) + e->ttl_ms;
}

static void unlink_entry(struct deadlines *d, uint32_t index)
{
    struct entry *e = entry_at(d, index);
    ASSERT(e->state == ENTRY_WAITING);
    if (e->prev != 0) {
        d->entries[e->prev].next = e->next;
    } else {
        d->heads[e->bucket] = e->next;
    }
    if (e->next != 0) {
        d->entries[e->next].prev = e->prev;
    }
    e->next = 0;
    e->prev = 0;
    d->waiting_n--;
}

static void link_entry(struct deadlines *d, uint32_t index, uint64_t at_ms)
{
    struct entry *e = entry_at(d, index);
    /* Rounds up, so that a lease comes up after its deadline. */
    uint64_t tick = at_ms / TICK_MS + 1;
    tick = max_u64(tick, d->tick);
    tick = min_u64(tick, d->tick + BUCKETS_N - 1);
    e->bucket = (uint16_t)(tick % BUCKETS_N);
    e->prev = 0;
    e->next = d->heads[e->bucket];
    if (e->next != 0) {
        d->entries[e->next].prev = index;
    }
    d->heads[e->bucket] = index;
    e->state = ENTRY_WAITING;
    d->waiting_n++;
}

static void set_logged(const struct deadlines *d, struct entry *e,
                       uint64_t cluster_ms)
{
    if (cluster_ms < e->logged_ms) {
        return;
    }
    e->logged_ms = cluster_ms;
    e->stood_ms = d->stood_ms;
    if (cluster_ms < d->still_until_cluster_ms) {
        /* The entry was written before our loop stopped, and is applied only
         * now. */
        e->stood_ms -= d->still_ms;
    }
}

void deadlines_logged(struct deadlines *d, uint32_t index, uint32_t ttl_ms,
                      uint64_t cluster_ms, uint64_t now_ms)
{
    struct entry *e = entry_at(d, index);
    ASSERT(ttl_ms > 0);
    e->ttl_ms = ttl_ms;
    set_logged(d, e, cluster_ms);
    e->heard_ms = max_u64(e->heard_ms, now_ms);
    e->heard_since_logged = 0;
    if (index > d->high) {
        d->high = index;
    }
    if (e->state == ENTRY_ABSENT) {
        link_entry(d, index, deadline_of(d, e));
    }
}

void deadlines_touched_at(struct deadlines *d, uint32_t index,
                          uint64_t cluster_ms)
{
    struct entry *e = entry_at(d, index);
    if (e->state != ENTRY_ABSENT) {
        set_logged(d, e, cluster_ms);
    }
}

void deadlines_remove(struct deadlines *d, uint32_t index)
{
    struct entry *e = entry_at(d, index);
    if (e->state == ENTRY_WAITING) {
        unlink_entry(d, index);
    }
    memset(e, 0, sizeof *e);
}

void deadlines_takeover(struct deadlines *d, uint64_t now_ms,
                        uint64_t cluster_ms)
{
    ASSERT(now_ms >= d->takeover_ms);
    d->takeover_ms = now_ms;
    d->takeover_cluster_ms = cluster_ms;
    d->looked = 0;
}

void deadlines_stood_still(struct deadlines *d, uint64_t now_ms,
                           uint64_t cluster_ms, uint64_t still_ms)
{
    d->stood_ms += still_ms;
    d->still_ms = still_ms;
    d->still_until_cluster_ms = cluster_ms;
    deadlines_takeover(d, now_ms, cluster_ms);
}

bool deadlines_heard(struct deadlines *d, uint32_t index, uint64_t now_ms)
{
    struct entry *e = entry_at(d, index);
    if (e->state != ENTRY_WAITING) {
        return false;
    }
    e->heard_ms = max_u64(e->heard_ms, now_ms);
    e->heard_since_logged = 1;
    return true;
}

bool deadlines_must_log(const struct deadlines *d, uint32_t index,
                        uint64_t cluster_ms)
{
    ASSERT(index > 0 && index <= d->leases_n);
    const struct entry *e = &d->entries[index];
    return e->state != ENTRY_ABSENT &&
           cluster_ms > e->logged_ms + DEADLINES_UNLOGGED_MS;
}

bool deadlines_expiring(const struct deadlines *d, uint32_t index)
{
    ASSERT(index > 0 && index <= d->leases_n);
    return d->entries[index].state == ENTRY_EXPIRING;
}

/* One call of deadlines_expired(). */
struct scan {
    uint32_t *out;
    uint32_t n;
    uint32_t max;
    uint32_t looked_n;
};

/* Goes through one bucket: reports expired leases, puts the others back.
 * Returns false if it reaches a limit before the end. */
static bool scan_bucket(struct deadlines *d, uint64_t now_ms, struct scan *s)
{
    uint32_t index = d->heads[d->tick % BUCKETS_N];
    while (index != 0) {
        struct entry *e = entry_at(d, index);
        uint32_t next = e->next;
        uint64_t at_ms = deadline_of(d, e);
        if ((at_ms <= now_ms && s->n == s->max) || s->looked_n++ == LOOKS_MAX) {
            return false;
        }
        unlink_entry(d, index);
        if (at_ms <= now_ms) {
            e->state = ENTRY_EXPIRING;
            s->out[s->n++] = index;
        } else {
            /* Not into the current bucket, which won't be looked at again. */
            link_entry(d, index, max_u64(at_ms, (d->tick + 1) * TICK_MS));
        }
        index = next;
    }
    return true;
}

/* Moves leases to the bucket of their new deadline after a takeover. It can be
 * earlier than the old one: a node that has just started gave every lease its
 * full TTL from then on. */
static void look_again(struct deadlines *d)
{
    for (uint32_t i = 0; i < LOOKS_MAX && d->looked < d->high; i++) {
        uint32_t index = ++d->looked;
        const struct entry *e = entry_at(d, index);
        if (e->state == ENTRY_WAITING) {
            unlink_entry(d, index);
            link_entry(d, index, deadline_of(d, e));
        }
    }
}

uint32_t deadlines_expired(struct deadlines *d, uint64_t now_ms,
                           uint32_t *out_indexes, uint32_t max)
{
    struct scan scan = {.out = out_indexes, .max = max};
    uint64_t now_tick = now_ms / TICK_MS;
    /* After a long stop every bucket is due, each one once. */
    if (now_tick > d->tick + BUCKETS_N) {
        d->tick = now_tick - BUCKETS_N;
    }
    look_again(d);
    while (d->tick <= now_tick && scan.n < max &&
           scan_bucket(d, now_ms, &scan)) {
        d->tick++;
    }
    return scan.n;
}

bool deadlines_behind(const struct deadlines *d, uint64_t now_ms)
{
    return d->tick <= now_ms / TICK_MS;
}

void deadlines_rearm(struct deadlines *d, uint32_t index, uint64_t now_ms)
{
    struct entry *e = entry_at(d, index);
    if (e->state == ENTRY_EXPIRING) {
        link_entry(d, index, max_u64(deadline_of(d, e), now_ms));
    }
}

uint32_t deadlines_touched(struct deadlines *d, uint64_t now_ms,
                           uint32_t *cursor, uint32_t *out_indexes,
                           uint32_t max)
{
    uint32_t n = 0;
    uint32_t index = *cursor;
    while (n < max && index < d->high) {
        index++;
        struct entry *e = entry_at(d, index);
        if (e->state != ENTRY_WAITING || !e->heard_since_logged) {
            continue;
        }
        e->heard_since_logged = 0;
        /* An older heartbeat, from an earlier term or before a long stop, must
         * not count as a proof of life from now. */
        if (e->heard_ms + DEADLINES_TOUCH_MS >= now_ms) {
            out_indexes[n++] = index;
        }
    }
    *cursor = index;
    return n;
}

uint64_t deadlines_of(const struct deadlines *d, uint32_t index)
{
    ASSERT(index > 0 && index <= d->leases_n);
    const struct entry *e = &d->entries[index];
    return e->state == ENTRY_ABSENT ? UINT64_MAX : deadline_of(d, e);
}

void deadlines_check(const struct deadlines *d)
{
    uint32_t found = 0;
    for (uint32_t b = 0; b < BUCKETS_N; b++) {
        uint32_t prev = 0;
        for (uint32_t s = d->heads[b]; s != 0; s = d->entries[s].next) {
            ASSERT(d->entries[s].state == ENTRY_WAITING);
            ASSERT(d->entries[s].bucket == b);
            ASSERT(d->entries[s].prev == prev);
            prev = s;
            found++;
        }
    }
    ASSERT(found == d->waiting_n);
}
