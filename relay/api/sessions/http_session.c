#include "relay/api/sessions/http_session.h"

#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/events.h"
#include "client/system.h"

/* the shortest time between two looks at all sessions */
#define LOOK_MS  50
#define RETRY_MS 1000
/* as long as a plain session's right under the default policy */
#define SHORT_RIGHT_MS 3000
/* A hand-off that we accepted has failed if it takes this long. */
#define HANDOFF_MS 10000

uint64_t key_right_ms(const struct session_key *key)
{
    if (key->traits == 0) {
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

/* All contenders of one worker for a pool's slots have the same secret. */
static uint64_t worker_of(const struct http_session *s)
{
    uint64_t worker = 0;
    memcpy(&worker, s->key.secret, sizeof worker);
    return worker;
}

/* --- holding -------------------------------------------------------------- */

void sessions_init_client(struct backend_client *c)
{
    list_init(&c->sessions.all);
}

static void look_by(struct backend_client *c, uint64_t at_ms)
{
    c->sessions.next_scan_ms = min_u64(c->sessions.next_scan_ms, at_ms);
}

static void count_for_owner(struct http_session *s)
{
    resource_hold(&s->client->backend->sessions.shares.sessions,
                  (struct share_owner){s->names[0], s->names[1]}, 1, &s->place);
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

void http_session_verify(struct http_session *s, const struct session_key *key,
                         const char *namespace_name)
{
    if (!s->verified) {
        (void)map_take(&s->client->sessions.chosen_contenders, worker_of(s), s);
        s->key = *key;
        s->verified = true;
        memcpy(s->names[0], namespace_name,
               strnlen(namespace_name, NAME_BYTES_MAX));
        count_for_owner(s);
    }
}

void http_session_renew(struct http_session *s, uint64_t from_ms)
{
    s->ends_ms = max_u64(s->ends_ms, from_ms + s->key.ttl_ms);
    look_by(s->client, s->ends_ms);
}

void http_session_inherit(struct http_session *s)
{
    const uint64_t now_ms = client_now_ms();
    http_session_renew(s, now_ms);
    s->inherited_until_ms =
        max_u64(s->inherited_until_ms, now_ms + key_right_ms(&s->key));
}

void http_session_watch(struct http_session_watch *w, struct http_session *s)
{
    list_remove(&w->node);
    w->session = s;
    if (s != NULL) {
        list_append(&s->watches, &w->node);
    }
}

static void wake(struct http_session *s)
{
    for (struct list_node *n = list_first(&s->watches); n != NULL;
         n = list_after(&s->watches, n)) {
        sessions_wake(s->client->backend,
                      LIST_OWNER(n, struct http_session_watch, node)->wakes);
    }
}

uint8_t http_session_ends(const struct backend_client *c, uint64_t id)
{
    return c->sessions.end_counts[id % countof(c->sessions.end_counts)];
}

static void count_end(const struct http_session *s)
{
    s->client->sessions
        .end_counts[s->key.id % countof(s->client->sessions.end_counts)]++;
}

static void drop_partitions(struct http_session *s)
{
    for (uint32_t i = 0; i < s->partitions.size; i++) {
        free(s->partitions.entries[i].value);
    }
    map_fini(&s->partitions);
}

static void release(struct http_session *s)
{
    struct backend_client *c = s->client;
    ASSERT(!s->closing);
    count_end(s);
    wake(s);
    for (struct list_node *n = list_first(&s->watches); n != NULL;
         n = list_first(&s->watches)) {
        http_session_watch(LIST_OWNER(n, struct http_session_watch, node),
                           NULL);
    }
    (void)map_take(&c->sessions.chosen_contenders, worker_of(s), s);
    (void)map_take(&c->sessions.by_id, s->key.id, s);
    drop_partitions(s);
    list_remove(&s->node);
    c->backend->counts.sessions--;
    resource_release(&s->place);
    free(s);
}

void http_session_not_attached(struct http_session *s)
{
    if (!s->verified && s->attaching_n == 0 && s->inherited_until_ms == 0) {
        release(s);
    }
}

/* --- deadlines ------------------------------------------------------------ */

static uint64_t rights_end_ms(const struct http_session *s,
                              enum session_baton baton)
{
    return max_u64(s->roles[baton].given_until_ms, s->inherited_until_ms);
}

/* A lapsed offer gives a contender a cooldown, in which its slot could stay
 * empty. So it ends then, and its worker opens a new one. */
static uint64_t end_ms(const struct http_session *s)
{
    return s->lapse_ms == 0
               ? s->ends_ms
               : min_u64(s->ends_ms,
                         max_u64(s->lapse_ms, rights_end_ms(s, OF_DEVICE)));
}

enum baton_status http_session_detach(const struct http_session *s,
                                      const struct baton_call *call)
{
    Pb__CloseSession op = PB__CLOSE_SESSION__INIT;
    op.session = s->key.id;
    op.detach = true;
    return ops_command(s->client->baton, call, &op.base, NULL);
}

static void on_expired(struct waiter *w, const struct baton_reply *reply)
{
    struct http_session *s = LIST_OWNER(w, struct http_session, waiter);
    s->client->backend->counts.sessions_expired += reply->status == BATON_OK;
    s->closing = false;
    if (reply->status == BATON_OK || reply->status == BATON_NOT_FOUND ||
        reply->status == BATON_NOT_ALLOWED || reply->status == BATON_EXPIRED) {
        release(s);
        return;
    }
    s->doomed = true;
    s->lapse_ms = 0;
    s->ends_ms = client_now_ms() + RETRY_MS;
    look_by(s->client, s->ends_ms);
    count_end(s);
    wake(s);
}

static void expire(struct http_session *s)
{
    const struct baton_call call = waiter_call(&s->waiter, on_expired);
    s->closing = true;
    waiter_submitted(
        &s->waiter,
        key_is_worker(&s->key)
            ? http_session_detach(s, &call)
            : baton_session_close(s->client->baton, &call, s->key.id, NULL, 0));
}

/* Another relay gives a right only after it has taken the session, and then the
 * cluster refuses our close. */
void http_session_end_unused(struct http_session *s)
{
    if (!s->answered && s->inherited_until_ms == 0 && s->attaching_n == 0 &&
        !http_session_awaits_close(s) && list_first(&s->watches) == NULL) {
        expire(s);
    }
}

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
        if (s->closing) {
            continue;
        }
        /* A close behind an attach would cut off another relay's right. */
        if (now_ms < end_ms(s) || s->attaching_n > 0) {
            look_by(c, end_ms(s));
            continue;
        }
        expire(s);
    }
    c->sessions.next_scan_ms =
        max_u64(c->sessions.next_scan_ms, now_ms + LOOK_MS);
    return c->sessions.next_scan_ms;
}

/* --- confirming stops ----------------------------------------------------- */

struct late_stop {
    struct waiter waiter;
    uint32_t timer;
    uint64_t session;
    uint64_t epoch;
    char scope[SCOPE_BYTES]; /* NAMESPACE/GROUP, perhaps with /DEVICE */
};

static void stops_add(struct backend_client *c, const struct baton_event *lost,
                      uint64_t at_ms)
{
    struct late_stop *s = calloc(1, sizeof *s);
    ASSERT(s != NULL);
    s->session = lost->session;
    s->epoch = lost->epoch;
    memcpy(s->scope, lost->scope, strnlen(lost->scope, sizeof s->scope - 1));
    heap_put(&c->sessions.pending_stops,
             (struct heap_item){at_ms, 0, &s->timer});
}

/* After a failure, the successor waits until the cluster's own time is over. */
static void on_stopped(struct waiter *w, const struct baton_reply *reply)
{
    (void)reply;
    free(LIST_OWNER(w, struct late_stop, waiter));
}

static uint64_t stops_tick(struct backend_client *c, uint64_t now_ms)
{
    struct heap_item due;
    while (heap_take(&c->sessions.pending_stops, now_ms, &due)) {
        struct late_stop *s = LIST_OWNER(due.place, struct late_stop, timer);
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

static void choose(struct http_session *s)
{
    struct map *choices = &s->client->sessions.chosen_contenders;
    (void)map_take(choices, worker_of(s), map_get(choices, worker_of(s)));
    map_put(choices, worker_of(s), s);
}

/* lapse_ms covers a failure. */
static void on_accepted(struct waiter *w, const struct baton_reply *reply)
{
    (void)reply;
    free(w);
}

/* libbaton accepts all offers but those of slots. A better worker gets offers
 * for all slots at once; if it accepted them all, every holder would stop. */
static void take_offer(struct http_session *s, const struct baton_event *e)
{
    struct backend_client *c = s->client;
    const uint64_t now_ms = client_now_ms();
    const struct http_session *chosen =
        map_get(&c->sessions.chosen_contenders, worker_of(s));
    s->accepted = chosen == NULL || chosen == s ||
                  (chosen->roles[OF_DEVICE].epoch == 0 &&
                   !(chosen->accepted && now_ms < chosen->lapse_ms));
    s->lapse_ms = now_ms + (s->accepted ? HANDOFF_MS : e->deadline_ms);
    if (s->accepted) {
        struct waiter *w = malloc(sizeof *w);
        ASSERT(w != NULL);
        /* Its grant may have to wait for the former holder's long right. */
        s->lapse_ms += key_right_ms(&s->key);
        choose(s);
        const struct baton_call call = waiter_call(w, on_accepted);
        waiter_submitted(w, baton_answer(c->baton, &call, e, true));
    }
    look_by(c, s->lapse_ms);
}

/* --- roles ---------------------------------------------------------------- */

static void set_epoch(struct http_session *s, struct http_role *role,
                      uint64_t epoch)
{
    /* Once a loss is confirmed, a successor leads. */
    role->epoch = epoch > role->lost_epoch ? epoch : 0;
    role->yield_until_ms = 0;
    role->state_bytes = 0;
    if (role->epoch != 0 && (s->key.traits & TRAIT_SLOT) != 0) {
        s->lapse_ms = 0;
        choose(s);
    }
}

/* An idle holder may lose its baton without any wait, so it gets no right. */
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

/* Takes what a row says about one baton. Returns true if that is news. */
static bool take_said(struct http_session *s, struct http_role *role,
                      struct http_role said)
{
    const struct http_role before = *role;
    if (said.revision < role->revision) {
        return false;
    }
    role->revision = said.revision;
    set_epoch(s, role, said.epoch);
    role->yield_until_ms = said.yield_until_ms;
    role->state_bytes = said.state_bytes;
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

/* Takes the newest row. One that lacks a partition replaces what we knew of it
 * up to that revision, because older rows and events count no more. */
static bool take_partitions(struct http_session *s, const Pb__SessionInfo *row,
                            uint64_t asked_ms)
{
    struct map *all = &s->partitions;
    bool changed = false;
    for (size_t i = 0; i < row->n_held; i++) {
        const Pb__HeldPartition *held = row->held[i];
        changed |= take_said(
            s, partition_need(s, held->partition),
            (struct http_role){.epoch = held->waits ? 0 : held->epoch,
                               .revision = s->read_revision,
                               .yield_until_ms = held->yield_ms != 0
                                                     ? asked_ms + held->yield_ms
                                                     : 0,
                               .state_bytes = held->state_bytes});
    }
    for (uint32_t i = 0; i < all->size; i++) {
        /* A removal moves another entry here, so check the place again. */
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

void http_session_take_row(struct http_session *s, const Pb__SessionInfo *row,
                           uint64_t revision, uint64_t asked_ms)
{
    bool changed = false;
    memcpy(s->names[1], row->group, strnlen(row->group, NAME_BYTES_MAX));
    memcpy(s->names[2], row->device, strnlen(row->device, NAME_BYTES_MAX));
    count_for_owner(s);
    s->read_revision = max_u64(s->read_revision, revision);
    for (enum session_baton baton = 0; baton < BATONS_N; baton++) {
        const bool group = baton == OF_GROUP;
        const uint64_t epoch = group ? row->group_epoch : row->device_epoch;
        const uint64_t yield_ms =
            group ? row->group_yield_ms : row->device_yield_ms;
        changed |= take_said(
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
    /* Otherwise each of N waiting renewals would wake all N with its read. */
    if (changed) {
        wake(s);
    }
}

static void take_role(struct http_session *s, const struct baton_event *e)
{
    const enum session_baton baton = e->group_scope ? OF_GROUP : OF_DEVICE;
    const int partition = key_is_worker(&s->key) ? baton_partition_of(e) : -1;
    struct http_role *role = partition >= 0
                                 ? partition_need(s, (uint32_t)partition)
                                 : &s->roles[baton];
    /* libbaton confirms the loss of a baton that gave the caller no right. */
    if (e->type == BATON_LOST && key_uses(&s->key, baton) &&
        baton_stopping(s->client->baton)) {
        role->lost_epoch = max_u64(role->lost_epoch, e->epoch);
        stops_add(s->client, e, rights_end_ms(s, baton));
    }
    if (role->epoch != 0 && role->epoch <= role->lost_epoch) {
        set_epoch(s, role, 0);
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
    wake(s);
}

/* A call without an answer has opened or attached the session. Unless its tab
 * tells more, it may have the longest rights of this lease. */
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
    http_session_inherit(s);
    return s;
}

void sessions_event(struct backend_client *c, const struct baton_event *e)
{
    if (e->type == BATON_LEASE_OPENED || e->type == BATON_LEASE_ENDED) {
        c->lease = e->type == BATON_LEASE_OPENED ? e->session : 0;
        return;
    }
    struct http_session *s = http_session_find(c, e->session);
    const bool is_ours =
        e->type == BATON_ROLE || e->type == BATON_GRANTED ||
        (e->type == BATON_LOST && strcmp(e->kind, "AWAITED") == 0);
    if (is_ours && s == NULL) {
        s = adopt(c, e);
    } else if (is_ours && (s->expected || s->attaching_n > 0)) {
        s->expected = false;
        http_session_inherit(s);
    }
    if (s == NULL) {
        return;
    }
    if (e->type == BATON_GRANTED || e->type == BATON_YIELD ||
        e->type == BATON_LOST) {
        take_role(s, e);
    } else if (e->type == BATON_OFFERED && (s->key.traits & TRAIT_SLOT) != 0) {
        take_offer(s, e);
    } else if (e->type == BATON_SESSION_CLOSED && e->revision != 0 &&
               !http_session_awaits_close(s) && s->attaching_n == 0) {
        release(s);
    } else if (e->type == BATON_SESSION_CLOSED ||
               e->type == BATON_SESSION_TAKEN) {
        /* It stays until its TTL, but the cluster's limit no longer covers its
         * partitions. If it is still ours, the next read restores them. */
        drop_partitions(s);
        s->invalidations++;
        wake(s);
    }
}
