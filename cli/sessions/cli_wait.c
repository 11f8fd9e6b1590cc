#include "cli/sessions/cli_wait.h"

#include "client/client.h"
#include "client/system.h"

/* A new worker holds all free slots for a moment, until it has chosen one. */
#define SLOT_SETTLES_MS 1000u

/* Sets *out_lease to that of the session. NOT_FOUND: it has ended. */
static enum baton_status read_lease(const struct cli *c, uint64_t session,
                                    uint64_t *out_lease, struct baton_reply *r)
{
    const struct baton_query q = {.session = session};
    baton_reply_free(r);
    const enum baton_status status = baton_sessions(c->b, NULL, &q, r);
    *out_lease = r->sessions_n == 1 ? r->sessions[0].lease : 0;
    return status;
}

/* OK: other workers have had all slots for at least `settled_ms`. NOT_FOUND:
 * they haven't. Our own contenders are known by their lease. */
static enum baton_status read_slots(const struct cli *c,
                                    const struct cli_wait *w,
                                    uint64_t settled_ms, struct baton_reply *r)
{
    uint64_t own = UINT64_MAX;
    enum baton_status status =
        w->session != 0 ? read_lease(c, w->session, &own, r) : BATON_OK;
    for (uint32_t i = 0; status == BATON_OK && i < w->slots_n; i++) {
        char group[BATON_SLOT_GROUP_BYTES];
        struct baton_query q = {.consistency = BATON_LINEARIZABLE};
        uint64_t lease = own;
        status = baton_slot_scope(w->pool, i, group, &q.scope);
        ASSERT(status == BATON_OK); /* cli_check_pool() has passed */
        baton_reply_free(r);
        status = baton_leader(c->b, NULL, &q, r);
        if (status == BATON_OK && r->since_ms >= settled_ms) {
            status = read_lease(c, r->session, &lease, r);
        }
        if (status == BATON_OK && lease == own) {
            return BATON_NOT_FOUND;
        }
    }
    return status;
}

/* The same for the group's baton. */
static enum baton_status
read_baton(const struct cli *c, const struct cli_wait *w, struct baton_reply *r)
{
    const struct baton_query q = {
        .scope = {w->pool->namespace_name, w->pool->group, NULL}};
    const enum baton_status status = baton_leader(c->b, NULL, &q, r);
    return status == BATON_OK && r->session == w->session ? BATON_NOT_FOUND
                                                          : status;
}

/* An identity without the verb `read` can still read its own sessions. OK: all
 * of them wait behind others. NOT_FOUND: one leads, or isn't open yet. */
static enum baton_status read_own(const struct cli *c, const struct cli_wait *w,
                                  uint64_t settled_ms, struct baton_reply *r)
{
    if (w->session == 0) {
        return w->refused ? BATON_OK : BATON_NOT_FOUND;
    }
    const bool pooled = w->slots_n != 0;
    for (uint32_t i = 0; i < max_u64(w->slots_n, 1); i++) {
        const struct baton_query q = {
            .session = pooled ? slots_contender(c->slots, (int)i) : w->session};
        baton_reply_free(r);
        const enum baton_status status = q.session != 0
                                             ? baton_sessions(c->b, NULL, &q, r)
                                             : BATON_NOT_FOUND;
        if (status != BATON_OK) {
            return status;
        }
        if (r->sessions_n != 1 || r->sessions[0].group_leader ||
            r->sessions[0].role == BATON_ROLE_NONE ||
            (pooled && r->sessions[0].opened_ms < settled_ms)) {
            return BATON_NOT_FOUND;
        }
    }
    return BATON_OK;
}

int cli_wait_check(const struct cli *c, const struct cli_wait *w)
{
    char text[BATON_MESSAGE_BYTES] = "other workers hold all slots";
    const bool last = client_now_ms() >= w->until_ms + c->timeout_ms;
    const uint64_t settled_ms = last ? 0 : SLOT_SETTLES_MS;
    struct baton_reply r = {0};
    enum baton_status status = w->slots_n != 0
                                   ? read_slots(c, w, settled_ms, &r)
                                   : read_baton(c, w, &r);
    const bool may_read = r.reason != REASON_VERB;
    if (!may_read) {
        status = read_own(c, w, settled_ms, &r);
    }
    int rc = CLI_DONE;
    if (status == BATON_OK) {
        if (w->slots_n == 0 && !may_read) {
            (void)snprintf(text, sizeof text,
                           "another session holds the baton");
        } else if (w->slots_n == 0) {
            (void)snprintf(text, sizeof text,
                           "%s/%s holds the baton, under epoch %llu", r.device,
                           r.tab, (unsigned long long)r.epoch);
        } else if (c->role.name != NULL) {
            (void)snprintf(text, sizeof text,
                           "another session holds the role %s", c->role.name);
        }
        (void)cli_fail(c, BATON_CONFLICT, text);
        rc = CLI_HELD;
    } else if (status != BATON_NOT_FOUND) {
        rc = cli_fail(c, status, r.message);
    } else if (last) {
        rc =
            cli_fail(c, BATON_UNAVAILABLE,
                     "the right to lead didn't come in time, though no other "
                     "session holds it: a former holder may still be stopping");
    }
    baton_reply_free(&r);
    return rc;
}
