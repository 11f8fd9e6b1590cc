#include "session/table/stakes.h"

#include "session/table/hash.h"
#include "session/table/state.h"

static pool_index namespace_of(const struct registry *r,
                               const struct session *s)
{
    return group_at(r, device_at(r, s->device)->group)->namespace_;
}

static bool is_candidate(const struct session *s)
{
    return (s->object.flags & FLAG_OBSERVER) == 0;
}

static uint32_t hash_of(const struct registry *r, pool_index lease,
                        pool_index namespace_)
{
    const struct bytes name = {(const uint8_t *)&namespace_, sizeof namespace_};
    return hash_name(r->hash_seed, name, lease);
}

static pool_index find(const struct registry *r, pool_index lease,
                       pool_index namespace_)
{
    pool_index s = lease_at(r, lease)->stakes;
    /* Most leases have only this one. */
    if (s == 0 || stake_at(r, s)->namespace_ == namespace_) {
        return s;
    }
    s = table_first(&r->stake_table, hash_of(r, lease, namespace_));
    while (s != 0 && (stake_at(r, s)->lease != lease ||
                      stake_at(r, s)->namespace_ != namespace_)) {
        s = table_next(&r->stake_table, &r->stakes, s);
    }
    return s;
}

static pool_index make(struct registry *r, pool_index lease,
                       pool_index namespace_)
{
    struct lease *l = lease_at(r, lease);
    const pool_index s = pool_take(&r->stakes);
    *stake_at(r, s) = (struct stake){.hash = hash_of(r, lease, namespace_),
                                     .lease = lease,
                                     .namespace_ = namespace_,
                                     .next = l->stakes};
    if (l->stakes != 0) {
        stake_at(r, l->stakes)->prev = s;
    }
    l->stakes = s;
    l->stakes_n++;
    table_add(&r->stake_table, &r->stakes, s);
    return s;
}

static void drop(struct registry *r, pool_index s)
{
    const struct stake *stake = stake_at(r, s);
    struct lease *l = lease_at(r, stake->lease);
    ASSERT(stake->candidates_n == 0);
    *(stake->prev == 0 ? &l->stakes : &stake_at(r, stake->prev)->next) =
        stake->next;
    if (stake->next != 0) {
        stake_at(r, stake->next)->prev = stake->prev;
    }
    l->stakes_n--;
    table_remove(&r->stake_table, &r->stakes, s);
    pool_give(&r->stakes, s);
}

void stakes_add(struct registry *r, pool_index session)
{
    const struct session *s = session_at(r, session);
    const pool_index namespace_ = namespace_of(r, s);
    const pool_index found = find(r, s->lease, namespace_);
    struct stake *stake =
        stake_at(r, found != 0 ? found : make(r, s->lease, namespace_));
    lease_at(r, s->lease)->stakes_raised +=
        found == 0 || (is_candidate(s) && stake->candidates_n == 0);
    stake->sessions_n++;
    stake->candidates_n += is_candidate(s);
}

void stakes_remove(struct registry *r, pool_index session)
{
    const struct session *s = session_at(r, session);
    const pool_index found = find(r, s->lease, namespace_of(r, s));
    struct stake *stake = stake_at(r, found);
    ASSERT(stake->candidates_n >= is_candidate(s));
    stake->sessions_n--;
    stake->candidates_n -= is_candidate(s);
    if (stake->sessions_n == 0) {
        drop(r, found);
    }
}

/* Each session adds its stake's hash to one sum, and each stake takes as much
 * away again. */
void stakes_check(const struct registry *r, pool_index lease)
{
    const struct lease *l = lease_at(r, lease);
    uint64_t sessions = 0;
    uint64_t candidates = 0;
    pool_index at = l->sessions;
    for (uint32_t i = 0; i < l->sessions_n; i++) {
        const struct session *s = session_at(r, at);
        const uint32_t hash =
            stake_at(r, find(r, lease, namespace_of(r, s)))->hash;
        sessions += hash;
        candidates += is_candidate(s) ? hash : 0;
        at = s->lease_next;
    }
    uint32_t n = 0;
    pool_index before = 0;
    for (at = l->stakes; at != 0; at = stake_at(r, at)->next) {
        const struct stake *stake = stake_at(r, at);
        ASSERT(stake->lease == lease);
        ASSERT(stake->prev == before);
        ASSERT(stake->sessions_n > 0);
        sessions -= (uint64_t)stake->sessions_n * stake->hash;
        candidates -= (uint64_t)stake->candidates_n * stake->hash;
        before = at;
        n++;
    }
    ASSERT(n == l->stakes_n);
    ASSERT(sessions == 0);
    ASSERT(candidates == 0);
}
