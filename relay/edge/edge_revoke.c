/* edge_revoke.c - applies the revocations (relay/cluster/revocations.h) to new
 * tokens and to open connections. edge.h tells the story.
 *
 * When a revocation closes a connection, its tabs wait for their client, as
 * after any other close. So a device that gets a new token in time keeps its
 * roles, and no successor starts while the page still has a right to lead.
 *
 * Each uplink, which is the relay's connection to one cluster, has its own list
 * of revocations. The list's read_n changes with each new entry. A stamp has
 * the facts about a token that the list is compared with: its user, device and
 * times. */
#include <string.h>
#include <time.h>

#include "client/system.h"
#include "domain/canon.h"
#include "host/log/log.h"
#include "relay/edge/edge_inner.h"

/* A token is suspect if it names no device, and another device of its user was
 * revoked (token_revoked.h). Its client is most likely innocent, so an open
 * connection gets this long to send a new token. */
#define SUSPECT_GRACE_S 10

static_assert(CLUSTER_MAP_CLUSTERS_MAX <= 32, "a bit for each uplink");

static uint64_t wall_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static const struct revocations *list_of(const struct edge *e, uint32_t uplink)
{
    return &e->o.uplinks->all[uplink].revocations;
}

/* Sets *why and counts the refusal. Warns if the token outlasts its revocation,
 * because it would then become valid again. */
static void refuse(struct edge *e, const struct token_stamp *stamp,
                   struct token_judgement judgement, struct token_refusal *why)
{
    token_revoked_refusal(stamp, judgement, why);
    e->counts.revoked++;
    if (stamp->ends_s > judgement.until_ms / 1000 &&
        log_is_due(&e->revoke.short_log_ms, client_now_ms())) {
        log_write(
            LOG_WARN,
            "revocation_short user=%016llx why=\"a revoked token lasts "
            "%llu s longer than its revocation\" action=\"revoke again, "
            "with the lifetime of your tokens as ttl\"",
            (unsigned long long)stamp->user,
            (unsigned long long)(stamp->ends_s - judgement.until_ms / 1000));
    }
}

/* --- new tokens ----------------------------------------------------------- */

bool edge_revoke_waits(struct edge *e, const struct token_grant *grant)
{
    const uint32_t uplink = uplinks_find(e->o.uplinks, grant->namespace_name);
    const bool waits =
        revocations_are_late(list_of(e, uplink), client_now_ms());
    /* edge_revoke_turn() retries the token when this uplink's list is no longer
     * late. */
    e->revoke.waiting |= (uint32_t)waits << uplink;
    return waits;
}

const struct revocations *edge_revoke_list(const struct edge *e,
                                           const struct token_grant *grant)
{
    return list_of(e, uplinks_find(e->o.uplinks, grant->namespace_name));
}

/* Revocations refer to canonical names, so the device's name is converted
 * first. An invalid name counts as none. */
static struct token_stamp stamp_of(const struct edge *e,
                                   const struct token_grant *grant,
                                   const char *given)
{
    char device[NAME_BYTES_MAX + 1] = "";
    struct canon_fault error;
    const struct canon_buffer buffer = {(uint8_t *)device, sizeof device};
    const struct bytes canonical =
        canon_name(codec_text(given), buffer, &error);
    if (canonical.data != NULL) {
        memmove(device, canonical.data, canonical.n);
    }
    device[canonical.data != NULL ? canonical.n : 0] = '\0';
    return token_stamp_of(grant, device, e->o.rules.leeway_s);
}

static bool admits(struct edge *e, const struct token_grant *grant,
                   const struct token_stamp *stamp, struct token_refusal *why)
{
    const uint32_t uplink = uplinks_find(e->o.uplinks, grant->namespace_name);
    const struct token_judgement judgement =
        token_revoked_judge(&list_of(e, uplink)->set, stamp, wall_ms());
    if (judgement.status != TOKEN_STATUS_GOOD) {
        refuse(e, stamp, judgement, why);
    }
    return judgement.status == TOKEN_STATUS_GOOD;
}

bool edge_revoke_admits(struct edge *e, const struct token_grant *grant,
                        const char *device, struct token_refusal *why)
{
    const struct token_stamp stamp = stamp_of(e, grant, device);
    return admits(e, grant, &stamp, why);
}

bool edge_revoke_admits_on(struct edge *e, struct socket *s,
                           const struct token_grant *grant, const char *device,
                           struct token_refusal *why)
{
    struct token_stamp stamp = stamp_of(e, grant, device != NULL ? device : "");
    /* A renewed token comes without `device`, and keeps that of the hello. */
    stamp.device = device != NULL ? stamp.device : s->stamp.device;
    s->stamp = stamp;
    s->suspect_until_s = 0;
    return admits(e, grant, &stamp, why);
}

static bool has_key(const struct edge *e, uint64_t key)
{
    for (size_t i = 0; i < e->keys->n; i++) {
        if (e->keys->list[i].id == key) {
            return true;
        }
    }
    return false;
}

const char *edge_token_recheck(struct edge *e, const struct token_grant *grant,
                               uint64_t *judged_n, char buffer[TOKEN_WHY_BYTES])
{
    struct token_refusal why;
    const uint64_t read_n = edge_revoke_list(e, grant)->read_n;
    if ((int64_t)time(NULL) >= grant->expires_at) {
        return "the token has expired: connect again with a new one";
    }
    if (!has_key(e, grant->key)) {
        return "this relay no longer has the key that signed the token";
    }
    if (*judged_n != read_n && !edge_revoke_admits(e, grant, "", &why)) {
        token_refusal_text(&why, buffer, TOKEN_WHY_BYTES);
        return buffer;
    }
    *judged_n = read_n;
    return NULL;
}

/* --- open connections ----------------------------------------------------- */

/* One pass over the connections of an uplink. */
struct sweep {
    uint64_t wall_ms;
    uint32_t now_s;
    uint32_t closed_n;
};

/* Closes the connection if its token is revoked, or has been suspect for
 * SUSPECT_GRACE_S. */
static void judge_socket(struct edge *e, struct socket *s, struct sweep *sweep)
{
    const char *closing = NULL;
    const struct token_judgement judgement = token_revoked_judge(
        &list_of(e, s->uplink)->set, &s->stamp, sweep->wall_ms);
    if (judgement.status == TOKEN_STATUS_GOOD ||
        hub_closing(edge_hub(e, s), s->conn, &closing) !=
            PB__CLOSE_CODE__CLOSE_NONE) {
        s->suspect_until_s = 0; /* the revocation may have been lifted */
        return;
    }
    s->suspect_until_s = s->suspect_until_s != 0
                             ? s->suspect_until_s
                             : sweep->now_s + SUSPECT_GRACE_S;
    if (judgement.status == TOKEN_STATUS_SUSPECT &&
        sweep->now_s < s->suspect_until_s) {
        if (e->revoke.suspect_until_s == 0 ||
            s->suspect_until_s < e->revoke.suspect_until_s) {
            e->revoke.suspect_until_s = s->suspect_until_s;
        }
        return;
    }
    struct token_refusal why;
    char reason[WEBSOCKET_REASON_BYTES];
    refuse(e, &s->stamp, judgement, &why);
    token_refusal_text(&why, reason, sizeof reason);
    hub_revoke_connection(edge_hub(e, s), s->conn, reason);
    sweep->closed_n++;
}

static void judge_sockets(struct edge *e, uint32_t uplink, uint32_t now_s)
{
    struct sweep sweep = {.wall_ms = wall_ms(), .now_s = now_s};
    for (hub_conn c = 1; c <= e->o.connections_max; c++) {
        struct socket *s = *edge_socket_entry(e, uplink, c);
        if (s != NULL) {
            judge_socket(e, s, &sweep);
        }
    }
    if (sweep.closed_n > 0) {
        log_write(LOG_INFO, "tokens_revoked connections=%u", sweep.closed_n);
    }
}

/* An uplink's sockets are checked when its list has changed. When the earliest
 * grace of a suspect token ends, all sockets are checked, which also finds the
 * next such time. */
void edge_revoke_turn(struct edge *e, uint64_t now_ms)
{
    const uint32_t now_s = (uint32_t)(now_ms / 1000);
    const bool grace_ended =
        e->revoke.suspect_until_s != 0 && now_s >= e->revoke.suspect_until_s;
    bool resumes = false;
    e->revoke.suspect_until_s = grace_ended ? 0 : e->revoke.suspect_until_s;
    for (uint32_t i = 0; i < e->o.uplinks->n; i++) {
        if (grace_ended || e->revoke.judged_n[i] != list_of(e, i)->read_n) {
            e->revoke.judged_n[i] = list_of(e, i)->read_n;
            judge_sockets(e, i, now_s);
            /* This makes edge_api_resume() recheck the tokens of the backend's
             * waiting requests too. */
            e->waiting_check_ms = now_ms;
        }
        resumes = resumes || ((e->revoke.waiting >> i & 1) != 0 &&
                              !revocations_are_late(list_of(e, i), now_ms));
    }
    if (resumes) {
        e->revoke.waiting = 0;
        edge_retry_tokens(e);
    }
    edge_api_resume(e, now_ms);
}
