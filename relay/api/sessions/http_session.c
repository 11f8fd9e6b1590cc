/* Keeps the records of HTTP sessions between requests: makes all transitions of
 * their states, follows their roles, and closes them when they expire.
 * http_session.h has the diagram, and sessions.h the numbered rules.
 *
 *   record      this relay's memory of a session, a struct http_session
 *   row         the cluster's description of the session, from a read
 *   key         the caller's handle, parsed; `proof` says if it's verified
 *   attach      the command that moves a session to our lease
 *   right       the time for which an answer lets the caller work
 *   grant       the cluster's decision that a session holds a baton
 *   worker      a session that holds partitions
 *   contender   a session that competes for one slot of a pool; its caller
 *               has one for each slot */
#include "relay/api/sessions/http_session.h"

#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/calls/token.h"
#include "client/client.h"
#include "client/events.h"
#include "client/system.h"
#include "domain/reasons.h"
#include "host/log/log.h"
#include "relay/api/leader/leader_value.h"

/* A scan for expired sessions visits every record, so scans are at least this
 * far apart. */
#define SCAN_MS        50
#define CLOSE_RETRY_MS 1000
/* The right of a sealed session without `long_right`. It equals a plain
 * session's right under the default policy. */
#define SHORT_RIGHT_MS 3000
/* After this time, we ask whether a hand-off that we accepted has failed. */
#define HANDOFF_MS 10000
/* A living caller that hangs up sends its next request within this time. */
#define RETURN_MS 1000

uint64_t key_right_ms(const struct session_key *key)
{
    if (key_is_plain(key)) {
        return key->ttl_ms;
    }
    return min_u64(key->ttl_ms, (key->traits & TRAIT_LONG_RIGHT) != 0
                                    ? BACKEND_RIGHT_MAX_MS
                                    : SHORT_RIGHT_MS);
}

uint32_t plain_tab_ttl_ms(const char *tab)
{
    const size_t n = strlen(PLAIN_TAB_PREFIX);
    return strncmp(tab, PLAIN_TAB_PREFIX, n) == 0
               ? (uint32_t)min_u64(strtoull(tab + n, NULL, 10), UINT32_MAX)
               : 0;
}

/* Returns a number that identifies a contender's caller. One request opens all
 * its contenders, so they have the same secret. */
static uint64_t caller_id_of(const struct http_session *s)
{
    uint64_t worker = 0;
    memcpy(&worker, s->key.secret, sizeof worker);
    return worker;
}

/* --- records -------------------------------------------------------------- */

void sessions_init_client(struct backend_client *c)
{
    list_init(&c->sessions.all);
}

static void schedule_scan(struct backend_client *c, uint64_t at_ms)
{
    c->sessions.next_scan_ms = min_u64(c->sessions.next_scan_ms, at_ms);
}

/* Counts the session against its owner's share, even beyond the limit. Only an
 * open is refused for lack of capacity, never a session that moves here. */
static void count_for_owner(struct http_session *s)
{
    resource_hold(&s->client->backend->sessions.shares.sessions,
                  (struct share_owner){s->namespace_name, s->group}, 1,
                  &s->share);
}

struct http_session *http_session_find(const struct backend_client *c,
                                       uint64_t id)
{
    return map_get(&c->sessions.by_id, id);
}

struct http_session *http_session_need(struct backend_client *c,
                                       const struct session_key *key)
{
    struct http_session *s = http_session_find(c, key->id);
    if (s == NULL) {
        s = calloc(1, sizeof *s);
        ASSERT(s != NULL);
        s->client = c;
        s->key = *key;
        list_init(&s->watches);
        list_append(&c->sessions.all, &s->node);
        map_put(&c->sessions.by_id, key->id, s);
        c->backend->counts.sessions++;
        http_session_renew(s, client_now_ms());
    }
    return s;
}

void http_session_renew(struct http_session *s, uint64_t from_ms)
{
    s->expires_ms = max_u64(s->expires_ms, from_ms + s->key.ttl_ms);
    schedule_scan(s->client, s->expires_ms);
}

void http_session_watch(struct http_session_watch *w, struct http_session *s)
{
    list_remove(&w->node);
    w->session = s;
    if (s != NULL) {
        list_append(&s->watches, &w->node);
    }
}

static void wake_requests(struct http_session *s)
{
    for (struct list_node *n = list_first(&s->watches); n != NULL;
         n = list_after(&s->watches, n)) {
        sessions_wake(s->client->backend,
                      LIST_OWNER(n, struct http_session_watch, node)->wakes);
    }
}

uint8_t http_session_end_count(const struct backend_client *c, uint64_t id)
{
    return c->sessions.end_counts[id % countof(c->sessions.end_counts)];
}

static void count_end(const struct http_session *s)
{
    struct lease_sessions *sessions = &s->client->sessions;
    sessions->end_counts[s->key.id % countof(sessions->end_counts)]++;
}

static void drop_partitions(struct http_session *s)
{
    for (uint32_t i = 0; i < s->partitions.size; i++) {
        free(s->partitions.entries[i].value);
    }
    map_fini(&s->partitions);
    s->fetches_known_from = 0;
}

static bool close_is_unanswered(const struct http_session *s)
{
    return s->close == CLOSE_SENT || s->close == CLOSE_RESENT;
}

static void free_record(struct http_session *s)
{
    struct backend_client *c = s->client;
    ASSERT(!close_is_unanswered(s));
    if (s->may_have_value && s->group[0] != 0 && !key_is_worker(&s->key)) {
        const char *device = key_baton(&s->key) == OF_DEVICE ? s->device : "";
        leader_value_tidy(
            c, (struct baton_scope){s->namespace_name, s->group, device},
            s->parent);
    }
    count_end(s);
    wake_requests(s);
    for (struct list_node *n = list_first(&s->watches); n != NULL;
         n = list_first(&s->watches)) {
        http_session_watch(LIST_OWNER(n, struct http_session_watch, node),
                           NULL);
    }
    (void)map_take(&c->sessions.chosen_contenders, caller_id_of(s), s);
    (void)map_take(&c->sessions.by_id, s->key.id, s);
    drop_partitions(s);
    list_remove(&s->node);
    c->backend->counts.sessions--;
    resource_release(&s->share);
    free(s);
}

/* --- rights --------------------------------------------------------------- */

/* The session has, or may have, moved here just now. Its former relay may have
 * renewed it and given a whole right a moment before (rule 3). */
static void inherit_right(struct http_session *s)
{
    const uint64_t now_ms = client_now_ms();
    http_session_renew(s, now_ms);
    s->inherited_until_ms =
        max_u64(s->inherited_until_ms, now_ms + key_right_ms(&s->key));
    /* That relay may also have delivered states, and taken a value. */
    s->unseen_from = 0;
    s->fetches_known_from = 0;
    s->may_have_value = true;
}

void http_session_limit_inherited(struct http_session *s, uint64_t until_ms)
{
    s->inherited_until_ms = min_u64(s->inherited_until_ms, until_ms);
}

void http_session_note_right(struct http_session *s, enum session_baton baton,
                             uint64_t until_ms)
{
    s->given_until_ms[baton] = max_u64(s->given_until_ms[baton], until_ms);
}

/* Returns the time from which the caller has no right from any relay. */
static uint64_t rights_end_ms(const struct http_session *s,
                              enum session_baton baton)
{
    return max_u64(s->given_until_ms[baton], s->inherited_until_ms);
}

static uint64_t all_rights_end_ms(const struct http_session *s)
{
    return max_u64(rights_end_ms(s, key_baton(&s->key)),
                   rights_end_ms(s, OF_DEVICE));
}

/* --- the caller ----------------------------------------------------------- */

void http_session_note_request(struct http_session *s, uint64_t number)
{
    s->last_request = number;
    s->hung_up_ms = 0;
}

/* A caller may cancel its wait in order to send another request, which can
 * arrive before we notice the hang-up. */
void http_session_note_hang_up(struct http_session *s, uint64_t number)
{
    const uint64_t now_ms = client_now_ms();
    if (number >= s->last_request &&
        s->given_until_ms[key_baton(&s->key)] <= now_ms) {
        s->hung_up_ms = now_ms;
        schedule_scan(s->client, now_ms + RETURN_MS);
    }
}

void http_session_note_shown(struct http_session *s, uint64_t epoch)
{
    s->shown_epoch = max_u64(s->shown_epoch, epoch);
    if (s->unseen_from != 0) {
        s->unseen_from = max_u64(s->unseen_from, epoch + 1);
    }
}

void http_session_note_fetched(struct http_session *s, uint32_t partition)
{
    struct http_role *role = map_get(&s->partitions, partition);
    role->fetched_epoch = role->epoch;
    http_session_note_shown(s, role->epoch);
}

void http_session_note_published(struct http_session *s)
{
    s->may_have_value = true;
}

/* True if the worker is known not to have begun under the partition's grant. */
static bool is_untouched(const struct http_session *s,
                         const struct map_entry *partition,
                         const uint64_t *begun)
{
    const struct http_role *role = partition->value;
    if (begun != NULL) {
        /* The role has no epoch while the grant waits for a former holder. */
        return begun[partition->key] == 0 ||
               begun[partition->key] < role->epoch;
    }
    return s->fetches_known_from != 0 && role->epoch >= s->fetches_known_from &&
           role->fetched_epoch != role->epoch;
}

/* A worker begins its partitions in any order, so it needs the set. The epoch
 * covers the grants that we don't know of yet. */
void http_session_put_unseen(const struct http_session *s,
                             const uint64_t *begun,
                             uint8_t set[PARTITION_SET_BYTES],
                             Pb__CloseSession *out)
{
    size_t n = 0;
    memset(set, 0, PARTITION_SET_BYTES);
    for (uint32_t i = 0; i < s->partitions.size; i++) {
        const struct map_entry *p = &s->partitions.entries[i];
        if (p->value != NULL && p->key < PARTITIONS_MAX &&
            is_untouched(s, p, begun)) {
            set[p->key / 8] |= (uint8_t)(1u << p->key % 8);
            n = max_u64(n, p->key / 8 + 1);
        }
    }
    out->unseen_from = begun != NULL ? s->read_revision + 1 : s->unseen_from;
    out->unseen_partitions = codec_binary((struct bytes){set, n});
}

/* --- transitions: proof and attach ---------------------------------------- */

void http_session_verify(struct http_session *s, const struct session_key *key,
                         const char *namespace_name)
{
    /* The new key changes caller_id_of(), so an entry under the old key must
     * go. */
    if (s->proof == SESSION_UNVERIFIED) {
        (void)map_take(&s->client->sessions.chosen_contenders, caller_id_of(s),
                       s);
        s->key = *key;
        s->proof = SESSION_VERIFIED;
        memcpy(s->namespace_name, namespace_name,
               strnlen(namespace_name, NAME_BYTES_MAX));
        count_for_owner(s);
    }
}

void http_session_answered(struct http_session *s)
{
    s->proof = SESSION_ANSWERED;
    s->hung_up_ms = 0;
}

/* True if an attach that we sent may still move the session to our lease. */
static bool attach_may_land(const struct http_session *s)
{
    return s->attach == ATTACH_IN_DOUBT || s->attaching_n > 0;
}

void http_session_opened(struct backend_client *c,
                         const struct session_key *key,
                         const char *namespace_name)
{
    struct http_session *s = http_session_need(c, key);
    if (s->proof == SESSION_UNVERIFIED && !attach_may_land(s)) {
        /* If the session's events came before this answer, adopt() has guessed
         * a TTL and assumed an inherited right. A new session needs neither. */
        s->expires_ms = 0;
        s->inherited_until_ms = 0;
        s->attachment = 1;
        s->unseen_from = 1;
        s->fetches_known_from = 1;
        s->may_have_value = false;
    }
    http_session_verify(s, key, namespace_name);
    http_session_renew(s, client_now_ms());
}

void http_session_attach_begin(struct backend_client *c,
                               const struct session_key *key)
{
    http_session_need(c, key)->attaching_n++;
}

void http_session_attach_end(struct backend_client *c,
                             const struct session_key *key,
                             const char *namespace_name,
                             const struct baton_reply *reply)
{
    const enum baton_status status = reply->status;
    struct http_session *s = http_session_find(c, key->id);
    if (s != NULL && s->attaching_n > 0) {
        s->attaching_n--;
    }
    if (status == BATON_OK) {
        s = http_session_need(c, key);
        s->attach = ATTACH_SETTLED;
        s->arrival.attachment = (uint32_t)reply->detail;
        s->arrival.revision = reply->revision;
        http_session_verify(s, key, namespace_name);
        inherit_right(s);
    } else if (status == BATON_UNKNOWN) {
        s = http_session_need(c, key);
        s->attach = ATTACH_IN_DOUBT;
        inherit_right(s);
    } else if (s != NULL && s->proof == SESSION_UNVERIFIED &&
               s->attaching_n == 0 && s->inherited_until_ms == 0) {
        /* The record existed only for this attach. It must not stay until its
         * TTL, which comes from a handle that may be forged. */
        free_record(s);
    }
}

/* --- transitions: close --------------------------------------------------- */

/* Returns when the relay closes the session: usually at the end of its TTL, but
 * sooner after its caller has hung up.
 *
 * Before the cluster hands a slot over, it *offers* the slot to a contender,
 * and take_offer() may ignore that offer. The cluster then doesn't choose the
 * contender for the policy's cooldown_ms, even if the slot is empty. So we
 * close a contender once its offer has ended without a grant and its rights
 * have run out. Its caller opens a new contender, which has no cooldown. */
static uint64_t close_due_ms(const struct http_session *s)
{
    const uint64_t early_ms =
        min_u64(s->offer_ends_ms != 0 ? s->offer_ends_ms : UINT64_MAX,
                s->hung_up_ms != 0 ? s->hung_up_ms + RETURN_MS : UINT64_MAX);
    return min_u64(s->expires_ms, max_u64(early_ms, all_rights_end_ms(s)));
}

/* The question whether a contender's hand-off goes on. It may outlive the
 * record. */
struct handoff_check {
    struct waiter waiter;
    struct backend_client *client;
    uint64_t session;
    /* The record's value, until a grant or a new offer changes that. */
    uint64_t offer_ends_ms;
};

static void on_handoff_checked(struct waiter *w,
                               const struct baton_reply *reply)
{
    struct handoff_check *check = LIST_OWNER(w, struct handoff_check, waiter);
    struct http_session *s = http_session_find(check->client, check->session);
    const bool goes_on =
        reply->status == BATON_OK &&
        (reply->handing_over || reply->session == check->session);
    if (s != NULL && s->offer_ends_ms == check->offer_ends_ms && !goes_on) {
        s->offer_accepted = false;
        s->offer_ends_ms = client_now_ms();
        schedule_scan(s->client, s->offer_ends_ms);
    }
    free(check);
}

/* A holder with stop_ms may take hours to yield, and closing its successor
 * would fail the hand-off. So an accepted offer lasts while the slot is being
 * handed over. */
static void prolong_offer(struct http_session *s, uint64_t now_ms)
{
    struct handoff_check *check = malloc(sizeof *check);
    ASSERT(check != NULL);
    s->offer_ends_ms = now_ms + HANDOFF_MS;
    *check = (struct handoff_check){.client = s->client,
                                    .session = s->key.id,
                                    .offer_ends_ms = s->offer_ends_ms};
    const struct baton_query q = {
        .scope = {s->namespace_name, s->group, s->device}};
    const struct baton_call call =
        waiter_call(&check->waiter, on_handoff_checked);
    waiter_submitted(&check->waiter,
                     baton_leader(s->client->baton, &call, &q, NULL));
}

uint32_t http_session_report_lost(const struct baton_reply *closed)
{
    if (closed->status != BATON_OK || closed->detail <= 0) {
        return 0;
    }
    log_write(
        LOG_WARN,
        "states_lost session=%llu states=%lld why=\"their term was over, or no "
        "successor could take them and the cluster couldn't store them\" "
        "action=\"unless their term was over, open the session with stop_ms; "
        "if it has that, raise the policy's keys_max, shared_bytes_max or "
        "value_bytes_max, or the namespace's quota\"",
        (unsigned long long)closed->id, (long long)closed->detail);
    return (uint32_t)closed->detail;
}

/* Takes the answer to our own close. The three refusals below mean that the
 * session is gone or not on our lease, so it needs no further close. But a
 * refusal by access control may pass while the lease lives on. */
static void on_expired(struct waiter *w, const struct baton_reply *reply)
{
    struct http_session *s = LIST_OWNER(w, struct http_session, waiter);
    s->client->backend->counts.sessions_expired += reply->status == BATON_OK;
    (void)http_session_report_lost(reply);
    if (reply->status == BATON_OK || reply->status == BATON_NOT_FOUND ||
        (reply->status == BATON_NOT_ALLOWED &&
         !token_is_refusal(reply->reason)) ||
        reply->status == BATON_EXPIRED) {
        s->close = CLOSE_NONE;
        free_record(s);
        return;
    }
    s->close = CLOSE_IN_DOUBT;
    s->hung_up_ms = 0;
    s->offer_ends_ms = 0;
    s->expires_ms = client_now_ms() + CLOSE_RETRY_MS;
    schedule_scan(s->client, s->expires_ms);
    count_end(s);
    wake_requests(s);
}

/* Sends our own close. A silent worker is only detached, so that it gets
 * its partitions back if it restarts. If libbaton refuses the call,
 * on_expired() runs at once, and may free the record. */
static void expire(struct http_session *s)
{
    const struct baton_call call = waiter_call(&s->waiter, on_expired);
    s->close = s->close == CLOSE_NONE ? CLOSE_SENT : CLOSE_RESENT;
    uint8_t unseen[PARTITION_SET_BYTES];
    Pb__CloseSession op = PB__CLOSE_SESSION__INIT;
    op.session = s->key.id;
    op.detach = key_is_worker(&s->key) && s->hung_up_ms == 0;
    op.end_reason =
        s->hung_up_ms != 0 ? END_REASON(DISCONNECTED) : END_REASON(SILENT);
    http_session_put_unseen(s, NULL, unseen, &op);
    /* A detached worker may return, and then needs its states itself. The set
     * alone passes none on, but keeps those that wait in keys. */
    if (op.detach) {
        op.unseen_from = 0;
    }
    waiter_submitted(&s->waiter,
                     ops_command(s->client->baton, &call, &op.base, NULL));
}

/* This early close cuts off no right. Another relay gives a right only after it
 * has attached the session, and then the cluster refuses our close (rule 1). */
void http_session_end_unused(struct http_session *s)
{
    if (s->proof != SESSION_ANSWERED && s->inherited_until_ms == 0 &&
        s->attaching_n == 0 && !http_session_awaits_close(s) &&
        list_first(&s->watches) == NULL) {
        expire(s);
    }
}

/* Closes the expired sessions. Returns the time of the next scan. */
static uint64_t expire_due(struct backend_client *c, uint64_t now_ms)
{
    if (now_ms < c->sessions.next_scan_ms) {
        return c->sessions.next_scan_ms;
    }
    struct list_node *next = NULL;
    c->sessions.next_scan_ms = UINT64_MAX;
    for (struct list_node *n = list_first(&c->sessions.all); n != NULL;
         n = next) {
        struct http_session *s = LIST_OWNER(n, struct http_session, node);
        next = list_after(&c->sessions.all, n);
        if (close_is_unanswered(s)) {
            continue;
        }
        if (s->offer_accepted && s->offer_ends_ms != 0 &&
            now_ms >= s->offer_ends_ms) {
            prolong_offer(s, now_ms);
        }
        /* A close after our attach could cut off another relay's right. */
        if (now_ms < close_due_ms(s) || s->attaching_n > 0) {
            schedule_scan(c, close_due_ms(s));
            continue;
        }
        expire(s);
    }
    c->sessions.next_scan_ms =
        max_u64(c->sessions.next_scan_ms, now_ms + SCAN_MS);
    return c->sessions.next_scan_ms;
}

/* --- confirming stops ----------------------------------------------------- */

/* When the cluster takes a baton away, the successor waits until the former
 * holder confirms that it has stopped. An HTTP caller may never hear of the
 * loss, so the relay confirms for it when its last right has run out (rule 4).
 * That may be after the session's record is freed. */
struct pending_stop {
    struct waiter waiter;
    uint32_t timer;
    uint64_t session;
    uint64_t epoch;
    char scope[SCOPE_BYTES]; /* NAMESPACE/GROUP, perhaps with /DEVICE */
};

/* Schedules the confirmation for the baton of a BATON_LOST event. */
static void stops_add(struct backend_client *c, const struct baton_event *lost,
                      uint64_t at_ms)
{
    struct pending_stop *s = calloc(1, sizeof *s);
    ASSERT(s != NULL);
    s->session = lost->session;
    s->epoch = lost->epoch;
    memcpy(s->scope, lost->scope, strnlen(lost->scope, sizeof s->scope - 1));
    heap_put(&c->sessions.pending_stops,
             (struct heap_item){at_ms, 0, &s->timer});
}

/* A failure needs no retry: the successor's wait also has a deadline in the
 * cluster. */
static void on_stopped(struct waiter *w, const struct baton_reply *reply)
{
    (void)reply;
    free(LIST_OWNER(w, struct pending_stop, waiter));
}

/* Sends the confirmations that are due. Returns the time of the next one. */
static uint64_t stops_tick(struct backend_client *c, uint64_t now_ms)
{
    struct heap_item due;
    while (heap_take(&c->sessions.pending_stops, now_ms, &due)) {
        struct pending_stop *s =
            LIST_OWNER(due.place, struct pending_stop, timer);
        char *group = strchr(s->scope, '/');
        ASSERT(group != NULL);
        *group++ = '\0';
        char *device = strchr(group, '/');
        if (device != NULL) {
            *device++ = '\0';
        }
        const struct baton_handover h = {.scope = {s->scope, group, device},
                                         .session = s->session,
                                         .epoch = s->epoch};
        const struct baton_call call = waiter_call(&s->waiter, on_stopped);
        waiter_submitted(&s->waiter, baton_stopped(c->baton, &call, &h));
    }
    return heap_at(&c->sessions.pending_stops, 1);
}

uint64_t sessions_tick(struct backend_client *c, uint64_t now_ms)
{
    const uint64_t next_ms = expire_due(c, now_ms);
    return min_u64(next_ms, stops_tick(c, now_ms));
}

/* --- offers of slots ------------------------------------------------------ */

/* Makes this the contender through which its caller holds or expects a slot. */
static void choose_contender(struct http_session *s)
{
    struct map *choices = &s->client->sessions.chosen_contenders;
    (void)map_take(choices, caller_id_of(s), map_get(choices, caller_id_of(s)));
    map_put(choices, caller_id_of(s), s);
}

/* If the acceptance has failed, no grant comes, and the contender is closed at
 * offer_ends_ms. */
static void on_accepted(struct waiter *w, const struct baton_reply *reply)
{
    (void)reply;
    free(w);
}

/* Decides on the offer of a slot; libbaton itself accepts all other offers.
 *
 * A caller competes for every slot, but should hold only one. If the
 * policy ranks it above the present holders, it gets offers for all slots at
 * once. If it accepted them all, every holder would stop. So we ignore the
 * offer while another contender of the caller holds a slot, or waits for the
 * grant of an accepted offer. */
static void take_offer(struct http_session *s, const struct baton_event *e)
{
    struct backend_client *c = s->client;
    const uint64_t now_ms = client_now_ms();
    const struct http_session *chosen =
        map_get(&c->sessions.chosen_contenders, caller_id_of(s));
    s->offer_accepted =
        chosen == NULL || chosen == s ||
        (chosen->roles[OF_DEVICE].epoch == 0 &&
         !(chosen->offer_accepted && now_ms < chosen->offer_ends_ms));
    s->offer_ends_ms =
        now_ms + (s->offer_accepted ? HANDOFF_MS : e->deadline_ms);
    if (s->offer_accepted) {
        struct waiter *w = malloc(sizeof *w);
        ASSERT(w != NULL);
        /* The grant may have to wait for the former holder's long right. */
        s->offer_ends_ms += key_right_ms(&s->key);
        choose_contender(s);
        const struct baton_call call = waiter_call(w, on_accepted);
        waiter_submitted(w, baton_answer(c->baton, &call, e, true));
    }
    schedule_scan(c, s->offer_ends_ms);
}

/* --- roles ---------------------------------------------------------------- */

/* Starts the role afresh under `epoch`, or with 0 ends it. */
static void set_epoch(struct http_session *s, struct http_role *role,
                      uint64_t epoch)
{
    if (epoch > role->lost_epoch && epoch != role->epoch) {
        role->end_reason = END_REASON(NONE);
    }
    /* A lost epoch stays lost, because our confirmation lets a successor
     * lead. */
    role->epoch = epoch > role->lost_epoch ? epoch : 0;
    role->yield_until_ms = 0;
    role->state_bytes = 0;
    if (role->epoch != 0 && (s->key.traits & TRAIT_SLOT) != 0) {
        s->offer_ends_ms = 0;
        choose_contender(s);
    }
}

/* False if the holder must get no right. Either it's idle, and so may lose the
 * baton without any wait, or it still waits for its predecessor to stop. */
static bool row_may_work(const Pb__SessionInfo *row, bool group)
{
    const Pb__CapabilityKey idle = group ? PB__CAPABILITY_KEY__IDLE_GROUP
                                         : PB__CAPABILITY_KEY__IDLE_DEVICE;
    for (size_t i = 0; i < row->n_capabilities; i++) {
        if (row->capabilities[i]->key == idle &&
            row->capabilities[i]->value != 0) {
            return false;
        }
    }
    return !(group ? row->group_waits : row->device_waits);
}

/* Takes what a row says about one baton, unless the role is newer. Returns true
 * if the epoch has changed, or a hand-off has begun or ended. */
static bool merge_role(struct http_session *s, struct http_role *role,
                       struct http_role from_row)
{
    const struct http_role before = *role;
    if (from_row.revision < role->revision) {
        return false;
    }
    role->revision = from_row.revision;
    set_epoch(s, role, from_row.epoch);
    role->yield_until_ms = from_row.yield_until_ms;
    role->state_bytes = from_row.state_bytes;
    return role->epoch != before.epoch ||
           (role->yield_until_ms != 0) != (before.yield_until_ms != 0);
}

static struct http_role *partition_need(struct http_session *s, uint32_t number)
{
    struct http_role *role = map_get(&s->partitions, number);
    if (role == NULL) {
        role = calloc(1, sizeof *role);
        ASSERT(role != NULL);
        map_put(&s->partitions, number, role);
    }
    return role;
}

/* Takes a worker's partitions from its newest row, and returns true if any has
 * changed. A partition that the row lacks is removed, unless a later event has
 * set it. It needs no tombstone, because older rows and events are ignored. */
static bool take_partitions(struct http_session *s, const Pb__SessionInfo *row,
                            uint64_t asked_ms)
{
    struct map *all = &s->partitions;
    bool changed = false;
    for (size_t i = 0; i < row->n_held; i++) {
        const Pb__HeldPartition *held = row->held[i];
        changed |= merge_role(
            s, partition_need(s, held->partition),
            (struct http_role){.epoch = held->waits ? 0 : held->epoch,
                               .revision = s->read_revision,
                               .yield_until_ms = held->yield_ms != 0
                                                     ? asked_ms + held->yield_ms
                                                     : 0,
                               .state_bytes = held->state_bytes});
    }
    for (uint32_t i = 0; i < all->size; i++) {
        /* A removal moves another entry to this index, so check it again. */
        struct http_role *role;
        while ((role = all->entries[i].value) != NULL &&
               role->revision < s->read_revision) {
            changed |= role->epoch != 0;
            (void)map_take(all, all->entries[i].key, role);
            free(role);
        }
    }
    return changed;
}

const Pb__SessionInfo *http_session_polled_row(const struct backend_client *c)
{
    /* libbaton's reply lacks the row, so take the node's whole message. */
    const Pb__ClientMessage *m =
        (const Pb__ClientMessage *)client_polled(c->baton);
    const bool found = m != NULL &&
                       m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS &&
                       m->sessions->n_sessions == 1;
    return found ? m->sessions->sessions[0] : NULL;
}

/* An epoch is the revision of its grant. The session is ours at the row's
 * revision, and has been since our attach if nobody has attached it after that.
 * The grants in between matter if the caller hangs up before it sees them. */
static uint64_t first_unseen_epoch(const struct http_session *s,
                                   uint64_t revision)
{
    if (s->attachment == 0 || s->arrival.attachment != s->attachment) {
        return revision + 1;
    }
    return max_u64(s->arrival.revision, s->shown_epoch) + 1;
}

void http_session_take_row(struct http_session *s, const Pb__SessionInfo *row,
                           uint64_t revision, uint64_t asked_ms)
{
    bool changed = false;
    memcpy(s->group, row->group, strnlen(row->group, NAME_BYTES_MAX));
    memcpy(s->device, row->device, strnlen(row->device, NAME_BYTES_MAX));
    memcpy(s->parent, row->parent, strnlen(row->parent, NAME_BYTES_MAX));
    count_for_owner(s);
    s->has_stop_ms = row->stop_ms != 0;
    /* The row may overtake the answer to the attach that brought it back. */
    if (row->attachment > s->attachment) {
        s->attachment = row->attachment;
        s->unseen_from = 0;
        s->fetches_known_from = 0;
    }
    if (s->unseen_from == 0) {
        s->unseen_from = first_unseen_epoch(s, revision);
    }
    if (s->fetches_known_from == 0) {
        s->fetches_known_from = max_u64(s->unseen_from, revision + 1);
    }
    s->read_revision = max_u64(s->read_revision, revision);
    for (enum session_baton baton = OF_GROUP; baton <= OF_DEVICE; baton++) {
        const bool group = baton == OF_GROUP;
        const uint64_t epoch = group ? row->group_epoch : row->device_epoch;
        const uint64_t yield_ms =
            group ? row->group_yield_ms : row->device_yield_ms;
        changed |= merge_role(
            s, &s->roles[baton],
            (struct http_role){.epoch = row_may_work(row, group) ? epoch : 0,
                               .revision = revision,
                               .yield_until_ms =
                                   yield_ms != 0 ? asked_ms + yield_ms : 0,
                               .state_bytes = group ? row->group_state_bytes
                                                    : row->device_state_bytes});
    }
    if (revision == s->read_revision) {
        changed |= take_partitions(s, row, asked_ms);
    }
    /* If every read woke the requests, each of N waiting renewals would wake
     * all N. */
    if (changed) {
        wake_requests(s);
    }
}

/* Takes a grant, a request to yield, or a loss. An event without a revision
 * can't be ordered against the rows, so it forces a new read instead. */
static void take_role_event(struct http_session *s, const struct baton_event *e)
{
    const int partition = key_is_worker(&s->key) ? baton_partition_of(e) : -1;
    const enum session_baton baton = partition >= 0   ? OF_PARTITION
                                     : e->group_scope ? OF_GROUP
                                                      : OF_DEVICE;
    struct http_role *role = baton == OF_PARTITION
                                 ? partition_need(s, (uint32_t)partition)
                                 : &s->roles[baton];
    /* The HTTP caller may still be working under the lost baton.
     * baton_stopping() has an effect: it keeps libbaton from confirming the
     * stop to the cluster at the next poll. It returns true if a successor
     * waits for that confirmation, which stops_add() then schedules for the end
     * of the caller's right. */
    if (e->type == BATON_LOST && key_uses(&s->key, baton) &&
        baton_stopping(s->client->baton)) {
        role->lost_epoch = max_u64(role->lost_epoch, e->epoch);
        stops_add(s->client, e, rights_end_ms(s, baton));
    }
    if (role->epoch != 0 && role->epoch <= role->lost_epoch) {
        set_epoch(s, role, 0);
    }
    if (e->type != BATON_GRANTED && e->epoch >= role->epoch) {
        role->end_reason = end_reason_find(e->message);
    }
    if (e->revision == 0) {
        s->invalidations++;
    } else if (e->revision > s->read_revision) {
        role->revision = e->revision;
        if (e->type == BATON_YIELD) {
            role->yield_until_ms = client_now_ms() + e->deadline_ms;
        } else if (e->type == BATON_GRANTED && strcmp(e->kind, "IDLE") != 0) {
            set_epoch(s, role, e->epoch);
            role->state_bytes = e->state_bytes;
        } else {
            set_epoch(s, role, 0);
        }
    }
    wake_requests(s);
}

/* Makes a record for an unknown session on our lease, so that it expires. An
 * open or attach has put it there, whose answer is late or lost. Only a plain
 * session's tab shows its TTL; otherwise we assume the lease's longest
 * right. */
static struct http_session *adopt(struct backend_client *c,
                                  const struct baton_event *e)
{
    struct session_key key = {.id = e->session,
                              .ttl_ms = plain_tab_ttl_ms(e->tab)};
    if (key.ttl_ms == 0) {
        key.ttl_ms = c->right_max_ms;
        key.traits = TRAIT_SEALED | TRAIT_LONG_RIGHT | TRAIT_DEVICE_BATON;
    }
    struct http_session *s = http_session_need(c, &key);
    inherit_right(s);
    return s;
}

/* A recreated cluster gives the same ids to other sessions. An old record would
 * let its caller pass for the owner of such a session, and lock the real owner
 * out. A record with an unanswered close gives no rights, and ends by itself.
 */
static void forget_old_cluster(struct backend_client *c)
{
    const uint32_t recreations = client_recreations(c->baton);
    if (recreations == c->sessions.recreations) {
        return;
    }
    c->sessions.recreations = recreations;
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&c->sessions.all); n != NULL;
         n = next) {
        struct http_session *s = LIST_OWNER(n, struct http_session, node);
        next = list_after(&c->sessions.all, n);
        s->may_have_value = false;
        if (!close_is_unanswered(s)) {
            free_record(s);
        }
    }
    struct heap_item stop;
    while (heap_take(&c->sessions.pending_stops, UINT64_MAX, &stop)) {
        free(LIST_OWNER(stop.place, struct pending_stop, timer));
    }
}

void sessions_event(struct backend_client *c, const struct baton_event *e)
{
    if (e->type == BATON_LEASE_OPENED || e->type == BATON_LEASE_ENDED) {
        /* In these events, the field `session` has the lease's id. */
        c->lease = e->type == BATON_LEASE_OPENED ? e->session : 0;
        forget_old_cluster(c);
        return;
    }
    struct http_session *s = http_session_find(c, e->session);
    /* These events show that the session has arrived on our lease. AWAITED
     * means that a successor still waits for the stop of the session's work. */
    const bool is_ours =
        e->type == BATON_ROLE || e->type == BATON_GRANTED ||
        (e->type == BATON_LOST && strcmp(e->kind, "AWAITED") == 0);
    if (is_ours && s == NULL) {
        s = adopt(c, e);
    } else if (is_ours && attach_may_land(s)) {
        s->attach = ATTACH_SETTLED;
        inherit_right(s);
    }
    if (s == NULL) {
        return;
    }
    if (e->type == BATON_GRANTED || e->type == BATON_YIELD ||
        e->type == BATON_LOST) {
        take_role_event(s, e);
    } else if (e->type == BATON_OFFERED && (s->key.traits & TRAIT_SLOT) != 0) {
        take_offer(s, e);
    } else if (e->type == BATON_SESSION_CLOSED && e->revision != 0 &&
               !http_session_awaits_close(s) && s->attaching_n == 0) {
        free_record(s);
    } else if (e->type == BATON_SESSION_CLOSED ||
               e->type == BATON_SESSION_TAKEN) {
        /* The event may be older than an attach of ours, so the record stays
         * until its TTL. But we free its map of partitions: the cluster limits
         * only the partitions that sessions hold now, so stale maps could pile
         * up here. If the session is still ours, the next read restores the
         * map. */
        drop_partitions(s);
        s->invalidations++;
        wake_requests(s);
    }
}
