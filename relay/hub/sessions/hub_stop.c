/* The cluster can take a baton away while its tab has a right to lead. The
 * successor then waits until the hub confirms that the tab has stopped:
 *
 *   relay  Revoke, ping n ----------------- Stopped
 *      \                 \                /
 *   tab '-- aborts -------'-- echo n ----'    or: its right runs out
 *
 * A tab handles frames in order, so every client confirms by that echo. */
#include "relay/hub/hub_inner.h"

void hub_right_inherit(struct hub *h, struct tab *t, bool resumes)
{
    /* Another relay gave it at most the time that this one would. */
    const uint64_t foreign_ms = resumes ? h->now_ms + hub_right_max_ms(h) : 0;
    t->right.inherited_until_ms = max_u64(hub_rights_end_ms(t), foreign_ms);
    for (int i = 0; i < HUB_LEVELS; i++) {
        t->lead[i].stop_ping = 0;
    }
}

/* Confirms once a right that ends at end_ms is over for certain. */
static void confirm(struct hub *h, const struct tab *t, Pb__Level level,
                    uint64_t end_ms)
{
    const uint64_t at_ms = end_ms == 0 ? 0 : end_ms + h->grace_ms;
    struct pending_call call = hub_lead_call(t, HUB_STOPPED, level);
    call.epoch = t->lead[level - 1].lost_epoch;
    if (at_ms > h->now_ms) {
        (void)hub_call_later(h, &call, (uint32_t)(at_ms - h->now_ms));
    } else {
        (void)hub_call(h, &call);
    }
}

void hub_stop_awaited(struct hub *h, struct tab *t, const struct baton_event *e,
                      bool stopped)
{
    const Pb__Level level =
        e->group_scope ? PB__LEVEL__LEVEL_GROUP : PB__LEVEL__LEVEL_DEVICE;
    struct lead *l = hub_lead_of(t, level);
    struct browser_conn *c = t->conn;
    const uint64_t end_ms = stopped ? 0 : hub_rights_end_ms(t);
    l->lost_epoch = max_u64(l->lost_epoch, e->epoch);
    /* The tab may be gone by then, so this call doesn't wait for the echo. A
     * second confirmation has no effect. */
    confirm(h, t, level, end_ms);
    if (c != NULL && end_ms > h->now_ms) {
        l->stop_ping = c->pings + 1;
        c->next_ping_ms = h->now_ms;
        hub_conn_schedule(h, c);
    }
}

void hub_stop_echoed(struct hub *h, struct tab *t, uint32_t seq)
{
    for (int i = HUB_LEVELS - 1; i >= 0; i--) {
        struct lead *l = &t->lead[i];
        if (l->stop_ping != 0 && seq >= l->stop_ping) {
            /* A right that it brought may have another epoch than the Revoke,
             * which then doesn't end it. */
            confirm(h, t, (Pb__Level)(i + 1), t->right.inherited_until_ms);
            l->stop_ping = 0;
        }
    }
}
