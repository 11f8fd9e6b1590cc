#include "session/shared/read.h"

#include <string.h>

#include "proto/codec.h"
#include "session/check.h"
#include "session/shared/members.h"
#include "session/shared/shared.h"

#define PAGE_BYTES     (256u << 10)
#define PAGE_BYTES_MAX (512u << 10)

/* The items that a request means, in the order of their revisions. A copy of it
 * walks them again. */
struct shared_walk {
    const struct registry *r;
    struct bytes key; /* with `one_key` the key, else a prefix */
    bool versions;
    bool one_key; /* follows the key's versions instead of the group's list */
    pool_index version; /* the next one of each kind; 0: none */
    pool_index message;
};

static bool key_matches(const struct shared_walk *w, pool_index s)
{
    return item_at(w->r, s)->key_n >= w->key.n &&
           record_begins(w->r, s, w->key);
}

/* Most readers miss little, so it searches from the end. */
static pool_index first_after(const struct registry *r,
                              const struct record_list *list, uint64_t revision)
{
    if (list->n == 0 || item_at(r, list->first)->revision > revision) {
        return list->first;
    }
    pool_index s = list->last;
    while (item_at(r, s)->revision > revision) {
        s = record_at(r, s)->prev;
    }
    return record_at(r, s)->next;
}

static pool_index first_of_key(const struct shared_walk *w,
                               pool_index group_data, uint64_t revision)
{
    pool_index first = 0;
    pool_index s = item_find_key(w->r, group_data, w->key);
    for (; s != 0 && item_at(w->r, s)->revision > revision;
         s = item_at(w->r, s)->older) {
        first = s;
    }
    return first;
}

static bool wants_keys(const Pb__GetShared *ask)
{
    return ask->keys || ask->versions || check_bytes(ask->key).n > 0;
}

static struct shared_walk walk_begin(const struct registry *r,
                                     const Pb__GetShared *ask,
                                     pool_index group_data, uint64_t after)
{
    struct shared_walk w = {
        .r = r, .key = check_bytes(ask->key), .versions = ask->versions != 0};
    w.one_key = !ask->prefix && w.key.n > 0;
    if (group_data != 0 && wants_keys(ask)) {
        w.version =
            w.one_key ? first_of_key(&w, group_data, after)
                      : first_after(r, &group_data_at(r, group_data)->versions,
                                    after);
    }
    if (group_data != 0 && ask->messages) {
        w.message =
            first_after(r, &group_data_at(r, group_data)->messages, after);
    }
    return w;
}

static pool_index version_after(const struct shared_walk *w, pool_index s)
{
    return w->one_key ? item_at(w->r, s)->newer : record_at(w->r, s)->next;
}

/* Returns 0 at the end. */
static pool_index walk_next(struct shared_walk *w)
{
    const struct registry *r = w->r;
    while (w->version != 0 &&
           ((!w->versions && item_at(r, w->version)->newer != 0) ||
            !key_matches(w, w->version))) {
        w->version = version_after(w, w->version);
    }
    const pool_index version = w->version;
    const pool_index message = w->message;
    if (message != 0 && (version == 0 || item_at(r, message)->revision <
                                             item_at(r, version)->revision)) {
        w->message = record_at(r, message)->next;
        return message;
    }
    w->version = version == 0 ? 0 : version_after(w, version);
    return version;
}

/* --- one page ------------------------------------------------------------- */

struct shared_page {
    uint32_t versions_n;
    uint32_t messages_n;
    uint64_t next;
    bool expiring; /* it has a key whose expiry isn't logged yet */
};

static struct shared_page page_measure(struct shared_walk w, uint64_t bytes_max,
                                       uint64_t now_ms)
{
    struct shared_page page = {.next = 0};
    uint64_t bytes = 0;
    uint64_t last = 0;
    for (pool_index s = walk_next(&w); s != 0; s = walk_next(&w)) {
        const struct shared_item *item = item_at(w.r, s);
        bytes += item_size(w.r, s);
        if (last != 0 && bytes > bytes_max) {
            page.next = last;
            break;
        }
        last = item->revision;
        if (record_kind(w.r, s) == RECORD_MESSAGE) {
            page.messages_n++;
        } else {
            page.versions_n++;
            page.expiring |= item->newer == 0 && item_is_over(item, now_ms);
        }
    }
    return page;
}

static Pb__KeyVersion *version_message(const struct registry *r, pool_index s,
                                       uint64_t now_ms, struct arena *arena)
{
    const struct shared_item *item = item_at(r, s);
    const struct item_facts facts = item_facts(item);
    const bool over = item_is_over(item, now_ms);
    const size_t names_n = (size_t)item->key_n + item->writer_n;
    const size_t n = over ? names_n : item->blob_n;
    Pb__KeyVersion *m = arena_alloc(arena, sizeof *m);
    uint8_t *buffer = arena_alloc(arena, n + 2);
    if (m == NULL || buffer == NULL) {
        return NULL;
    }
    /* Key and writer move to the front, to make space for their NULs. */
    record_get(r, s, buffer + 2, n);
    memmove(buffer, buffer + 2, item->key_n);
    memmove(buffer + item->key_n + 1, buffer + item->key_n + 2, item->writer_n);
    buffer[item->key_n] = 0;
    buffer[names_n + 1] = 0;
    pb__key_version__init(m);
    m->key = (char *)buffer;
    m->writer = (char *)buffer + item->key_n + 1;
    if (m->writer[0] == MEMBERS_ERASED) {
        m->writer[0] = '\0';
    }
    m->value = codec_binary((struct bytes){buffer + names_n + 2, n - names_n});
    m->revision = item->revision;
    m->deleted = item->deleted || over;
    m->expired = item->expired || over;
    m->base_revision = facts.base;
    m->write_id = facts.write_id;
    m->ttl_ms = facts.expires_ms > now_ms ? facts.expires_ms - now_ms : 0;
    m->leader_only = item->leader_only && !over;
    m->wall_ms = wall_of_item(r, &facts);
    m->replaced = item->newer != 0;
    return m;
}

static Pb__SharedMessage *kept_message(const struct registry *r, pool_index s,
                                       struct arena *arena)
{
    const struct shared_item *item = item_at(r, s);
    const struct item_facts facts = item_facts(item);
    Pb__SharedMessage *m = arena_alloc(arena, sizeof *m);
    uint8_t *buffer = arena_alloc(arena, item->blob_n);
    if (m == NULL || buffer == NULL) {
        return NULL;
    }
    record_get(r, s, buffer, item->blob_n);
    pb__shared_message__init(m);
    m->revision = item->revision;
    m->payload = codec_binary(
        (struct bytes){buffer + item->writer_n, item->blob_n - item->writer_n});
    m->write_id = facts.write_id;
    m->wall_ms = wall_of_item(r, &facts);
    return m;
}

/* Returns false if the arena is full. */
static bool page_fill(struct shared_walk w, const struct shared_page *page,
                      uint64_t now_ms, struct arena *arena,
                      Pb__SharedResult *out)
{
    out->keys = arena_alloc(arena, page->versions_n * sizeof(void *));
    out->messages = arena_alloc(arena, page->messages_n * sizeof(void *));
    out->next = page->next;
    bool good = out->keys != NULL && out->messages != NULL;
    for (uint32_t i = 0; good && i < page->versions_n + page->messages_n; i++) {
        const pool_index s = walk_next(&w);
        if (record_kind(w.r, s) == RECORD_MESSAGE) {
            out->messages[out->n_messages] = kept_message(w.r, s, arena);
            good = out->messages[out->n_messages++] != NULL;
        } else {
            out->keys[out->n_keys] = version_message(w.r, s, now_ms, arena);
            good = out->keys[out->n_keys++] != NULL;
        }
    }
    return good;
}

/* True if the reader may have a key whose deletion is no longer kept. It has
 * keys from before `since`, or from earlier pages. */
static bool must_prune(const struct registry *r, const Pb__GetShared *ask,
                       pool_index group_data)
{
    return wants_keys(ask) && (ask->since != 0 || ask->cursor != 0) &&
           (group_data == 0 ||
            group_data_at(r, group_data)->purged > ask->since);
}

static bool list_live(const struct registry *r, const Pb__GetShared *ask,
                      pool_index group_data, struct arena *arena,
                      Pb__SharedResult *out)
{
    const uint32_t n =
        group_data == 0 ? 0 : group_data_at(r, group_data)->keys_n;
    struct shared_walk w = walk_begin(r, ask, group_data, 0);
    w.message = 0;
    out->prune = true;
    out->live = arena_alloc(arena, n * sizeof *out->live);
    if (out->live == NULL) {
        return false;
    }
    for (pool_index s = walk_next(&w); s != 0; s = walk_next(&w)) {
        if (item_is_current(item_at(r, s))) {
            ASSERT(out->n_live < n);
            out->live[out->n_live++] = item_at(r, s)->revision;
        }
    }
    return true;
}

static enum baton_status check_ask(const struct registry *r,
                                   const Pb__GetShared *ask,
                                   uint32_t *out_reason)
{
    const enum baton_status status = shared_check_group(ask->group, out_reason);
    if (status != BATON_OK) {
        return status;
    }
    if (check_bytes(ask->key).n > 0 && !shared_is_key(ask->key)) {
        *out_reason = REASON_KEY;
        return BATON_INVALID;
    }
    if (max_u64(ask->since, ask->cursor) > r->applied) {
        *out_reason = REASON_BEHIND;
        return BATON_UNAVAILABLE;
    }
    return BATON_OK;
}

/* NOLINTNEXTLINE(readability-function-size): like the reads of views.h */
enum baton_status registry_shared(const struct registry *r,
                                  const Pb__GetShared *ask, uint64_t now_ms,
                                  struct arena *arena, Pb__SharedResult *out,
                                  uint32_t *out_reason)
{
    const enum baton_status status = check_ask(r, ask, out_reason);
    if (status != BATON_OK) {
        return status;
    }
    struct shared_place p;
    place_of_path(r, ask->group, &p);
    now_ms = max_u64(now_ms, r->time_ms);
    const uint64_t after = max_u64(ask->since, ask->cursor);
    const uint64_t bytes_max = ask->limit_bytes == 0
                                   ? PAGE_BYTES
                                   : min_u64(ask->limit_bytes, PAGE_BYTES_MAX);
    const struct shared_walk w = walk_begin(r, ask, p.group_data, after);
    const struct shared_page page = page_measure(w, bytes_max, now_ms);
    if (page.expiring && ask->consistency != PB__CONSISTENCY__STALE) {
        *out_reason = REASON_EXPIRING;
        return BATON_BUSY;
    }
    Pb__SharedResult result = PB__SHARED_RESULT__INIT;
    const bool prunes = page.next == 0 && must_prune(r, ask, p.group_data);
    if (!page_fill(w, &page, now_ms, arena, &result) ||
        (prunes && !list_live(r, ask, p.group_data, arena, &result))) {
        *out_reason = REASON_NONE;
        return BATON_BUSY;
    }
    result.revision = r->applied;
    result.dropped = ask->messages ? place_dropped(r, &p) : 0;
    result.gap = result.dropped > after;
    result.forgetting =
        p.group_data != 0 && group_data_at(r, p.group_data)->forgetting != 0;
    *out = result;
    return BATON_OK;
}

void registry_shared_counts(const struct registry *r, struct shared_counts *out)
{
    *out = (struct shared_counts){
        .groups = r->shared.groups_n,
        .keys = r->shared.keys_n,
        .messages = r->shared.messages_n,
        .bytes = shared_has_shares(r) ? r->shared.kept_bytes : r->shared.sizes,
        .old_bytes =
            shared_has_shares(r) ? r->shared.bytes - r->shared.kept_bytes : 0,
        .bytes_max = shared_bytes_limit(r),
    };
}
