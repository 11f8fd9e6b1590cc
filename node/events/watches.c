#include "node/events/watches.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "node/events/watch_state.h"
#include "proto/codec.h"
#include "session/shared/digest.h"
#include "session/table/spelling.h"

/* A group in a set: its member with the longest name, and its places in two
 * maps that have just grown. */
#define GROUP_BYTES_MAX 336u

static const struct bytes nothing = {(const uint8_t *)"", 0};

struct watches *watches_new(uint32_t watches_max, uint32_t per_connection_max)
{
    ASSERT(watches_max > 0);
    struct watches *ws = calloc(1, sizeof *ws);
    if (ws == NULL) {
        return NULL;
    }
    list_init(&ws->fresh);
    list_init(&ws->active);
    sets_init(&ws->sets, (uint64_t)watches_max * WATCH_GROUPS_EACH);
    for (size_t i = 0; i < countof(ws->catchup_batches); i++) {
        list_init(&ws->catchup_batches[i].members);
        list_init(&ws->catchup_batches[i].waiting);
    }
    ws->watches_max = watches_max;
    ws->per_connection_max = per_connection_max;
    ws->slots = calloc((size_t)watches_max + 1, sizeof *ws->slots);
    ws->hits = calloc((size_t)watches_max + 1, sizeof *ws->hits);
    if (ws->slots == NULL || ws->hits == NULL) {
        watches_free(ws);
        return NULL;
    }
    return ws;
}

void watches_free(struct watches *ws)
{
    if (ws == NULL) {
        return;
    }
    watch_counts_fini(&ws->counts);
    for (uint32_t s = 1; s <= ws->high; s++) {
        if (ws->slots[s].set != NULL) {
            set_end(&ws->sets, ws->slots[s].set);
        }
    }
    sets_fini(&ws->sets);
    free(ws->slots);
    free(ws->hits);
    free(ws);
}

void watches_fit_groups(struct watches *ws, uint64_t bytes_n)
{
    ws->sets.max = min_u64(ws->sets.max, bytes_n / GROUP_BYTES_MAX);
}

uint32_t watches_count(const struct watches *ws)
{
    return ws->n;
}

uint64_t watches_groups(const struct watches *ws)
{
    return ws->sets.n;
}

bool watches_are_crowded(const struct watches *ws)
{
    return ws->crowds_n > 0;
}

uint32_t watches_audience(const struct watches *ws, struct bytes namespace_name,
                          struct bytes group)
{
    return ws->lengths[watch_chain_of(WATCH_ALL, nothing, nothing, 0)] +
           ws->lengths[watch_chain_of(WATCH_NAMESPACE, namespace_name, nothing,
                                      0)] +
           ws->lengths[watch_chain_of(WATCH_GROUP, namespace_name, group, 0)];
}

bool watches_lag(const struct watches *ws)
{
    return ws->live_n < ws->n;
}

uint32_t watch_chain_of(enum watch_kind kind, struct bytes namespace_name,
                        struct bytes group, uint64_t lease)
{
    uint64_t h = XXH3_64bits_withSeed(namespace_name.data, namespace_name.n,
                                      (XXH64_hash_t)kind + 1);
    h = XXH3_64bits_withSeed(group.data, group.n, h);
    h = XXH3_64bits_withSeed(&lease, sizeof lease, h);
    return (uint32_t)(h % WATCH_CHAINS);
}

/* --- opening and closing -------------------------------------------------- */

static uint32_t conn_chain(uint64_t conn)
{
    return (uint32_t)(XXH3_64bits(&conn, sizeof conn) % WATCH_CHAINS);
}

static uint32_t find_watch(const struct watches *ws, uint64_t conn, uint64_t id,
                           uint32_t *out_conn_n)
{
    uint32_t found = 0;
    uint32_t n = 0;
    for (uint32_t s = ws->conns[conn_chain(conn)]; s != 0;
         s = ws->slots[s].conn_next) {
        const struct watch *w = &ws->slots[s];
        if (w->conn == conn) {
            n++;
            found = w->id == id ? s : found;
        }
    }
    *out_conn_n = n;
    return found;
}

uint32_t watch_find(const struct watches *ws, struct watch_asker asker)
{
    uint32_t conn_n = 0;
    return find_watch(ws, asker.conn, asker.id, &conn_n);
}

/* Converts the filter's names to keys (session/table/spelling.h), which are
 * compared with events. */
static enum baton_status check_filter(const struct registry *r,
                                      const Pb__Watch *watch, struct asked *out,
                                      struct watch_refusal *refusal)
{
    asked_of(out, NULL);
    out->parts[ASKED_NAMESPACE] = watch->namespace_;
    out->parts[ASKED_GROUP] = watch->group;
    enum baton_status status =
        registry_ask(r, out, &refusal->reason, &refusal->detail);
    const int filters_n =
        (watch->group[0] != '\0') + watch->set + (watch->n_groups > 0);
    const bool has_set = watch->set || watch->n_groups > 0;
    if (status == BATON_OK && (filters_n > (out->keys[ASKED_NAMESPACE].n > 0) ||
                               (has_set && watch->lease != 0))) {
        refusal->reason = REASON_GROUP;
        return BATON_INVALID;
    }
    return status;
}

static enum baton_status check_open(const struct watches *ws,
                                    struct watch_asker asker,
                                    struct watch_refusal *out)
{
    uint32_t conn_n = 0;
    if (find_watch(ws, asker.conn, asker.id, &conn_n) != 0) {
        out->reason = REASON_NONE;
        return BATON_CONFLICT;
    }
    if (conn_n >= ws->per_connection_max) {
        out->reason = REASON_WATCHES_CONNECTION;
        out->detail = (int64_t)ws->per_connection_max;
        return BATON_LIMIT;
    }
    if (ws->n >= ws->watches_max) {
        out->reason = REASON_WATCHES_NODE;
        out->detail = (int64_t)ws->watches_max;
        return BATON_LIMIT;
    }
    return BATON_OK;
}

static uint32_t take_slot(struct watches *ws)
{
    uint32_t slot = ws->free_head;
    if (slot != 0) {
        ws->free_head = ws->slots[slot].next;
    } else {
        slot = ++ws->high;
    }
    ASSERT(slot <= ws->watches_max);
    memset(&ws->slots[slot], 0, sizeof ws->slots[slot]);
    ws->n++;
    return slot;
}

static void set_filter(struct watch *w, const struct asked *asked,
                       const Pb__Watch *watch)
{
    const struct bytes namespace_name = asked->keys[ASKED_NAMESPACE];
    const struct bytes group = asked->keys[ASKED_GROUP];
    spelling_copy(namespace_name, w->namespace_name);
    spelling_copy(group, w->group);
    w->lease = watch->lease;
    if (w->lease != 0) {
        w->kind = WATCH_LEASE;
        w->chain = watch_chain_of(WATCH_LEASE, nothing, nothing, w->lease);
    } else if (group.n > 0) {
        char digest[DIGEST_TEXT_BYTES];
        digest_group_text(namespace_name, group, digest);
        memcpy(w->digest, digest, sizeof w->digest);
        w->kind = WATCH_GROUP;
        w->chain = watch_chain_of(WATCH_GROUP, namespace_name, group, 0);
    } else if (watch->set || watch->n_groups > 0) {
        w->kind = watch->set ? WATCH_SET : WATCH_NAMED;
        w->chain = watch_chain_of(WATCH_SET, namespace_name, nothing, 0);
    } else if (namespace_name.n > 0) {
        w->kind = WATCH_NAMESPACE;
        w->chain = watch_chain_of(WATCH_NAMESPACE, namespace_name, nothing, 0);
    } else {
        w->kind = WATCH_ALL;
        w->chain = watch_chain_of(WATCH_ALL, nothing, nothing, 0);
    }
}

static void link_slot(struct watches *ws, uint32_t slot)
{
    struct watch *w = &ws->slots[slot];
    uint32_t *conn_head = &ws->conns[conn_chain(w->conn)];
    w->conn_next = *conn_head;
    *conn_head = slot;
    ws->crowds_n += ++ws->lengths[w->chain] == WATCH_CROWD_N;
}

/* Few connections share a hash. */
static void unlink_slot(struct watches *ws, uint32_t slot)
{
    const struct watch *w = &ws->slots[slot];
    uint32_t *at = &ws->conns[conn_chain(w->conn)];
    while (*at != slot) {
        ASSERT(*at != 0);
        at = &ws->slots[*at].conn_next;
    }
    *at = w->conn_next;
    ws->crowds_n -= ws->lengths[w->chain]-- == WATCH_CROWD_N;
}

static bool is_in_catchup_batch(const struct watch *w)
{
    return w->phase == WATCH_BATCHED || w->phase == WATCH_WAITING;
}

/* Returns the head of the chain in which the watch is; NULL: none. So those
 * that are behind cost new events nothing. A lease's watch is always in a
 * chain, because it is looked up there. */
static uint32_t *head_of(struct watches *ws, const struct watch *w)
{
    if (w->phase == WATCH_BATCHED) {
        return &ws->catchup_batches[w->catchup_batch].heads[w->chain];
    }
    const bool listens = w->phase == WATCH_STATE || w->phase == WATCH_LIVE ||
                         (w->kind == WATCH_LEASE && w->phase != WATCH_FREE);
    return listens ? &ws->heads[w->chain] : NULL;
}

static void join_chain(struct watches *ws, uint32_t *head, uint32_t slot)
{
    struct watch *w = &ws->slots[slot];
    w->prev = 0;
    w->next = *head;
    *head = slot;
    if (w->next != 0) {
        ws->slots[w->next].prev = slot;
    }
}

static void leave_chain(struct watches *ws, uint32_t *head,
                        const struct watch *w)
{
    *(w->prev != 0 ? &ws->slots[w->prev].next : head) = w->next;
    if (w->next != 0) {
        ws->slots[w->next].prev = w->prev;
    }
}

static void tell_alone(const struct watch_env *env, const struct watch *w)
{
    Pb__WatchPart part = PB__WATCH_PART__INIT;
    part.alone = true;
    (void)watch_send(env, w, &part, 0);
}

static void close_slot(struct watches *ws, uint32_t slot)
{
    struct watch *w = &ws->slots[slot];
    unlink_slot(ws, slot);
    watch_uncount(ws, w->account);
    watch_phase_set(ws, slot, WATCH_FREE);
    if (w->set != NULL) {
        set_end(&ws->sets, w->set);
        w->set = NULL;
    }
    w->next = ws->free_head;
    ws->free_head = slot;
    ws->n--;
}

void watch_hurry(struct watches *ws, uint32_t slot)
{
    struct watch *w = &ws->slots[slot];
    if (list_is_in(&w->in_turns)) {
        list_remove(&w->in_turns);
        list_append(&ws->fresh, &w->in_turns);
    }
}

enum baton_status watches_open(struct watches *ws, const struct watch_env *env,
                               struct watch_asker asker, const Pb__Watch *watch,
                               struct watch_refusal *out)
{
    struct asked asked;
    enum baton_status status = check_filter(env->registry, watch, &asked, out);
    if (status == BATON_OK) {
        status = check_open(ws, asker, out);
    }
    uint64_t account = 0;
    if (status == BATON_OK) {
        const struct watch_subject subject = {
            codec_text(asked.parts[ASKED_NAMESPACE]), watch->lease};
        status = watch_count(ws, env->registry, subject, &account, out);
    }
    if (status != BATON_OK) {
        return status;
    }
    uint32_t slot = take_slot(ws);
    struct watch *w = &ws->slots[slot];
    w->conn = asker.conn;
    w->id = asker.id;
    w->account = account;
    set_filter(w, &asked, watch);
    link_slot(ws, slot);
    if (w->kind == WATCH_SET || w->kind == WATCH_NAMED) {
        status = watch_open_set(ws, env, slot, watch, out);
    }
    if (status != BATON_OK) {
        close_slot(ws, slot);
        return status;
    }
    w->next_revision = watch->from;
    w->has_state = watch->from == 0 || watch->seen != 0 || watch->lease != 0;
    w->seen = max_u64(watch->seen, watch->from == 0 ? 0 : watch->from - 1);
    if (watch->from == 0) {
        watch_begin_state(ws, slot, false);
    } else if (watch->from < env->horizon) {
        watch_begin_state(ws, slot, true);
    } else {
        /* This node may lag behind the one that reported the revision: wait for
         * it. */
        watch_phase_set(ws, slot, watch->set ? WATCH_FILLING : WATCH_LAGGING);
    }
    watch_hurry(ws, slot);
    if (env->alone) {
        tell_alone(env, w);
    }
    return BATON_OK;
}

void watches_close(struct watches *ws, uint64_t conn, uint64_t id)
{
    const uint32_t slot = watch_find(ws, (struct watch_asker){conn, id});
    if (slot != 0) {
        close_slot(ws, slot);
    }
}

void watches_close_conn(struct watches *ws, uint64_t conn)
{
    uint32_t next = 0;
    for (uint32_t s = ws->conns[conn_chain(conn)]; s != 0; s = next) {
        next = ws->slots[s].conn_next;
        if (ws->slots[s].conn == conn) {
            close_slot(ws, s);
        }
    }
}

void watch_phase_set(struct watches *ws, uint32_t slot, enum watch_phase phase)
{
    struct watch *w = &ws->slots[slot];
    uint32_t *old_head = head_of(ws, w);
    struct catchup_batch *catchup_batch =
        &ws->catchup_batches[w->catchup_batch];
    catchup_batch->n -= is_in_catchup_batch(w);
    list_remove(&w->in_catchup_batch);
    ws->live_n -= w->phase == WATCH_LIVE;
    ws->live_n += phase == WATCH_LIVE;
    w->phase = (uint8_t)phase;
    w->has_state = w->has_state || phase == WATCH_LIVE;
    if (is_in_catchup_batch(w)) {
        catchup_batch->n++;
        list_append(phase == WATCH_BATCHED ? &catchup_batch->members
                                           : &catchup_batch->waiting,
                    &w->in_catchup_batch);
    }
    uint32_t *head = head_of(ws, w);
    if (head != old_head && old_head != NULL) {
        leave_chain(ws, old_head, w);
    }
    if (head != old_head && head != NULL) {
        join_chain(ws, head, slot);
    }
    const bool active = phase == WATCH_STATE || phase == WATCH_LAGGING ||
                        phase == WATCH_READING ||
                        (phase == WATCH_LIVE && set_due(w->set) != NULL);
    if (!active && list_is_in(&w->in_turns)) {
        list_remove(&w->in_turns);
        ws->active_n--;
    } else if (active && !list_is_in(&w->in_turns)) {
        list_append(&ws->active, &w->in_turns);
        ws->active_n++;
        ws->idle_n = 0;
    }
}

/* Returns 0 if there is none. */
static uint32_t find_lease(const struct watches *ws, uint64_t conn,
                           uint64_t lease)
{
    const uint32_t chain = watch_chain_of(WATCH_LEASE, nothing, nothing, lease);
    const uint32_t heads[] = {ws->heads[chain],
                              ws->catchup_batches[CATCHUP_LEASES].heads[chain]};
    for (size_t i = 0; i < countof(heads); i++) {
        for (uint32_t s = heads[i]; s != 0; s = ws->slots[s].next) {
            if (ws->slots[s].conn == conn && ws->slots[s].lease == lease) {
                return s;
            }
        }
    }
    return 0;
}

uint32_t watches_lease_tell(struct watches *ws, const struct watch_env *env,
                            uint64_t conn, uint64_t lease)
{
    const uint32_t slot = find_lease(ws, conn, lease);
    if (slot == 0 || ws->slots[slot].phase == WATCH_LIVE) {
        return 0;
    }
    ws->left = BUDGET_BACKGROUND;
    (void)watch_advance(ws, env, slot);
    if (is_in_catchup_batch(&ws->slots[slot])) {
        (void)catchup_batch_advance(ws, env, CATCHUP_LEASES);
    }
    ws->idle_n = 0;
    return (uint32_t)((BUDGET_BACKGROUND - ws->left) / WORK_STEP);
}

bool watches_lease_told(const struct watches *ws, uint64_t conn, uint64_t lease)
{
    const uint32_t slot = find_lease(ws, conn, lease);
    return slot == 0 || ws->slots[slot].phase == WATCH_LIVE;
}

size_t watches_stalled(const struct watches *ws, const struct watch_env *env,
                       uint64_t conn, uint64_t *out_ids, size_t ids_max)
{
    size_t n = 0;
    for (uint32_t s = ws->conns[conn_chain(conn)]; s != 0 && n < ids_max;
         s = ws->slots[s].conn_next) {
        const struct watch *w = &ws->slots[s];
        if (w->conn == conn && watch_waits_for_disk(ws, env, w)) {
            out_ids[n++] = w->id;
        }
    }
    return n;
}

void watches_tell_alone(const struct watches *ws, const struct watch_env *env)
{
    for (uint32_t s = 1; s <= ws->high; s++) {
        if (ws->slots[s].phase != WATCH_FREE) {
            tell_alone(env, &ws->slots[s]);
        }
    }
}

void watches_reset(struct watches *ws)
{
    for (uint32_t s = 1; s <= ws->high; s++) {
        if (ws->slots[s].phase != WATCH_FREE) {
            watch_begin_state(ws, s, true);
        }
    }
}

void watches_send_away(const struct watches *ws, struct transport *transport,
                       const char *why)
{
    for (uint32_t s = 1; s <= ws->high; s++) {
        if (ws->slots[s].phase != WATCH_FREE) {
            transport_conn_close(transport, ws->slots[s].conn, why);
        }
    }
}
