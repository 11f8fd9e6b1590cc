/* A device's delegate: the tab that stands for it in its group.
 *
 *     leader tab --it is idle for the group, another tab isn't--> that tab
 *         ^-------- that tab leaves, becomes idle, or leads the device --'
 *
 * A delegate with work is never replaced because of scores: it would lose the
 * group's baton without a hand-off. */
#include "session/election/ranking.h"
#include "session/election/settle.h"
#include "session/table/extras.h"

static bool has_work(const struct registry *r, pool_index session)
{
    return session_at(r, session)->caps.idle_group == 0;
}

static bool is_demoted(const struct registry *r, pool_index session)
{
    return (session_standing(r, session, true).tier & TIER_DEMOTED) != 0;
}

static bool may_stand(const struct registry *r, struct scope_ref device,
                      pool_index session)
{
    return has_work(r, session) && contender_may_lead(r, device, session);
}

pool_index delegate_best(const struct registry *r, struct scope_ref device,
                         pool_index not_this)
{
    pool_index best = 0;
    for (pool_index s = contender_first(r, device); s != 0;
         s = contender_next(r, device, s)) {
        if (s != not_this && may_stand(r, device, s) &&
            (best == 0 || standing_before(session_standing(r, s, true),
                                          session_standing(r, best, true)))) {
            best = s;
        }
    }
    return best;
}

static pool_index search(struct apply *a, struct scope_ref device)
{
    a->out->compared_n += contenders_n(a->r, device);
    return delegate_best(a->r, device, 0);
}

/* Returns the delegate; 0: the leader tab. */
static pool_index choose(struct apply *a, struct scope_ref device,
                         pool_index changed)
{
    const struct registry *r = a->r;
    const pool_index holder = scope_at(r, device)->holder;
    const pool_index apart = device_delegate_apart(r, device.device);
    if (apart != 0 && has_work(r, apart) &&
        contender_may_stay(r, device, apart)) {
        const pool_index best = is_demoted(r, apart) ? search(a, device) : 0;
        return best != 0 && !is_demoted(r, best) ? best : apart;
    }
    if (holder == 0 || has_work(r, holder)) {
        return 0;
    }
    if (apart == 0 && changed != 0 && changed != holder) {
        /* No other candidate has work, or it would be the delegate. */
        return may_stand(r, device, changed) ? changed : 0;
    }
    return search(a, device);
}

static void appoint(struct registry *r, struct scope_ref device,
                    pool_index apart)
{
    struct scope *scope = scope_at(r, device);
    if (apart != device_delegate_apart(r, device.device)) {
        scope_extra_need(r, scope)->delegate = apart;
        scope_extra_trim(r, scope);
        dirty_scope(r, device);
    }
}

void delegate_choose(struct apply *a, struct scope_ref device,
                     pool_index changed)
{
    const struct scope *scope = &device_at(a->r, device.device)->scope;
    const pool_index chosen = choose(a, device, changed);
    appoint(a->r, device, chosen == scope->holder ? 0 : chosen);
    ranking_update(a->r, (struct scope_ref){.group = device.group},
                   device.device);
}

void delegate_keep(struct registry *r, struct scope_ref device)
{
    appoint(r, device, device_delegate(r, device.device));
}

void delegate_check(const struct registry *r, struct scope_ref device)
{
    const pool_index holder = scope_at(r, device)->holder;
    const pool_index apart = device_delegate_apart(r, device.device);
    if (apart != 0) {
        ASSERT(apart != holder);
        ASSERT(session_at(r, apart)->device == device.device);
        ASSERT(has_work(r, apart));
        ASSERT(contender_may_stay(r, device, apart));
    } else if (holder != 0 && !has_work(r, holder)) {
        ASSERT(delegate_best(r, device, 0) == 0);
    }
}
