#include "session/access/revoked.h"

#include <string.h>

#include "domain/revocation.h"
#include "domain/share.h"
#include "proto/codec.h"
#include "session/check.h"
#include "session/emit.h"
#include "session/table/hash.h"
#include "session/table/spelling.h"

/* More than the one that an entry can add, and too few to delay it. */
#define EXPIRED_AN_ENTRY 16

/* --- records -------------------------------------------------------------- */

static uint32_t records_max(const struct registry *r)
{
    return r->pools[OBJECT_REVOKED].capacity / 2;
}

static uint32_t hash_of(const struct registry *r, const Pb__Revocation *of)
{
    const uint64_t pair[] = {of->user, of->device};
    const struct bytes key = {(const uint8_t *)pair, sizeof pair};
    return hash_name(r->hash_seed, key, 0);
}

static pool_index find(const struct registry *r, const Pb__Revocation *of)
{
    pool_index s = table_first(&r->revoked.table, hash_of(r, of));
    while (s != 0 && (revoked_at(r, s)->user != of->user ||
                      revoked_at(r, s)->device != of->device)) {
        s = table_next(&r->revoked.table, &r->pools[OBJECT_REVOKED], s);
    }
    return s;
}

static uint64_t newest_revision(const struct registry *r)
{
    return r->revoked.newest == 0 ? 0
                                  : revoked_at(r, r->revoked.newest)->revision;
}

static pool_index add(struct registry *r, const Pb__Revocation *m)
{
    ASSERT(m->revision > newest_revision(r));
    ASSERT(r->objects_n[OBJECT_REVOKED] < records_max(r));
    const pool_index s = pool_take(&r->pools[OBJECT_REVOKED]);
    struct revoked_record *record = revoked_at(r, s);
    r->objects_n[OBJECT_REVOKED]++;
    dirty_mark(r, OBJECT_REVOKED, s);
    record->object.hash = hash_of(r, m);
    record->revision = m->revision;
    record->user = m->user;
    record->device = m->device;
    record->before_ms = m->before_ms;
    record->until_ms = m->until_ms;
    record->lifted_ms = m->lifted_ms;
    record->account = m->account;
    r->accounts[account_of(m->account)].revocations_n++;
    record->older = r->revoked.newest;
    if (record->older != 0) {
        revoked_at(r, record->older)->newer = s;
    }
    r->revoked.newest = s;
    table_add(&r->revoked.table, &r->pools[OBJECT_REVOKED], s);
    /* Pool indexes differ between nodes, so the revision decides a tie. */
    heap_set(&r->revoked.expiries,
             (struct heap_item){m->expires_ms, m->revision, &record->heap_at});
    return s;
}

static void drop(struct registry *r, pool_index s)
{
    struct revoked_record *record = revoked_at(r, s);
    ASSERT(record->heap_at != 0);
    if (record->older != 0) {
        revoked_at(r, record->older)->newer = record->newer;
    }
    *(record->newer == 0 ? &r->revoked.newest
                         : &revoked_at(r, record->newer)->older) =
        record->older;
    table_remove(&r->revoked.table, &r->pools[OBJECT_REVOKED], s);
    heap_drop(&r->revoked.expiries, &record->heap_at);
    r->accounts[account_of(record->account)].revocations_n--;
    dirty_delete(r, OBJECT_REVOKED, s);
}

static Pb__Revocation message_of(const struct revoked_record *record)
{
    Pb__Revocation m = PB__REVOCATION__INIT;
    m.revision = record->revision;
    m.user = record->user;
    m.device = record->device;
    m.before_ms = record->before_ms;
    m.until_ms = record->until_ms;
    m.lifted_ms = record->lifted_ms;
    return m;
}

void revoked_expire(struct registry *r)
{
    const struct heap *heap = &r->revoked.expiries;
    for (uint32_t n = 0;
         heap->n > 0 && n < EXPIRED_AN_ENTRY && heap->items[1].at <= r->time_ms;
         n++) {
        const struct pool *p = &r->pools[OBJECT_REVOKED];
        const uint8_t *inside = (const uint8_t *)heap->items[1].place;
        drop(r, (pool_index)((size_t)(inside - p->base) / p->item_bytes));
    }
}

/* --- the command ---------------------------------------------------------- */

static bool lifts(const Pb__Command *command)
{
    return command->version >= COMMAND_VERSION_LIFT && command->revoke->lift;
}

static bool has_valid_keep(const Pb__Command *command)
{
    const uint64_t keep_ms = command->revoke->keep_ms;
    if (lifts(command)) {
        return keep_ms == REVOKE_KEEP_LIFT_MS;
    }
    return keep_ms == 0 ||
           (keep_ms >= REVOKE_KEEP_MIN_MS && keep_ms <= REVOKE_KEEP_MAX_MS);
}

enum baton_status revoked_check_command(const Pb__Command *command,
                                        uint32_t *out_reason,
                                        int64_t *out_detail)
{
    const Pb__RevokeTokens *c = command->revoke;
    if (!has_valid_keep(command)) {
        *out_reason = REASON_REVOKE_KEEP;
        *out_detail = REVOKE_KEEP_MAX_MS;
        return BATON_INVALID;
    }
    return c->user != 0 ? BATON_OK
                        : check_path(c->whose, CHECK_SCOPE, out_reason);
}

void revoked_seal(Pb__Command *command, uint64_t wall_ms)
{
    Pb__RevokeTokens *c = command->revoke;
    uint8_t buffers[2][NAME_BYTES_MAX + 1];
    uint8_t hex[16];
    ASSERT(c->user == 0);
    ASSERT(c->whose != NULL);
    /* The registry may have an older spelling, which no token has. */
    const struct bytes space =
        spelling_key(check_bytes(c->whose->namespace_), buffers[0]);
    c->user = digest_parent(
        space, spelling_key(check_bytes(c->whose->group), buffers[1]));
    /* Ten bits, which don't betray the name. */
    c->account = command->version < COMMAND_VERSION_TENANTS
                     ? 0
                     : account_of(digest_parent(space, codec_text("")));
    for (size_t i = 0; i < sizeof hex; i++) {
        hex[i] = (uint8_t)"0123456789abcdef"[c->user >> (60 - 4 * i) & 15];
    }
    const struct bytes device = check_bytes(c->whose->device);
    c->device = device.n == 0 ? 0
                              : digest_parent((struct bytes){hex, sizeof hex},
                                              spelling_key(device, buffers[0]));
    c->before_ms = wall_ms + REVOKE_AHEAD_MS;
    c->whose = NULL;
}

static bool has_space(struct apply *a, uint32_t account)
{
    const struct registry *r = a->r;
    const struct share_use use = {
        r->accounts[account_of(account)].revocations_n,
        r->objects_n[OBJECT_REVOKED], records_max(r)};
    if (use.all == use.limit) {
        apply_refuse(a, BATON_LIMIT, REASON_REVOCATIONS, records_max(r));
        return false;
    }
    if (account != 0 && use.own >= share_max(use)) {
        apply_refuse(a, BATON_LIMIT, REASON_REVOCATIONS_SHARE,
                     (int64_t)share_max(use));
        return false;
    }
    return true;
}

void revoked_apply(struct apply *a, const Pb__Command *command)
{
    struct registry *r = a->r;
    const Pb__RevokeTokens *c = command->revoke;
    const uint64_t keep_ms =
        c->keep_ms != 0 ? c->keep_ms : REVOKE_KEEP_DEFAULT_MS;
    if (c->user == 0) {
        apply_refuse(a, BATON_INVALID, REASON_GROUP, 0);
        return;
    }
    Pb__Revocation m = PB__REVOCATION__INIT;
    m.revision = a->index;
    m.user = c->user;
    m.device = c->device;
    m.account = a->version >= COMMAND_VERSION_TENANTS ? c->account : 0;
    m.before_ms = c->before_ms;
    m.until_ms = c->before_ms + keep_ms;
    m.expires_ms = a->time_ms + keep_ms + REVOKE_LEEWAY_MS;
    const pool_index old = find(r, &m);
    Pb__Revocation was = PB__REVOCATION__INIT;
    if (old != 0) {
        const struct revoked_record *record = revoked_at(r, old);
        was = message_of(record);
        m.before_ms = max_u64(m.before_ms, was.before_ms);
        m.until_ms = max_u64(m.until_ms, was.until_ms);
        m.lifted_ms = was.lifted_ms;
        m.expires_ms = max_u64(m.expires_ms,
                               heap_at(&r->revoked.expiries, record->heap_at));
        drop(r, old);
    } else if (!has_space(a, m.account)) {
        return;
    }
    /* Also without a record: relays remember what a restore has lost. */
    if (lifts(command)) {
        m.lifted_ms = max_u64(m.lifted_ms, m.before_ms);
        m.before_ms = 0;
        m.until_ms = 0;
    }
    (void)add(r, &m);
    const Pb__Revocation *told = lifts(command) ? &was : &m;
    a->out->reply.id = told->before_ms;
    a->out->reply.detail = (int64_t)told->until_ms;
    (void)emit_session(a, EVENT_ACCESS_CHANGED, 0);
}

/* --- reading -------------------------------------------------------------- */

static void *take(struct arena *arena, size_t n)
{
    void *at = arena_alloc(arena, n);
    ASSERT(at != NULL); /* the caller reserved enough */
    return at;
}

uint32_t revoked_read(const struct registry *r, uint64_t since,
                      struct arena *arena, Pb__RevocationsResult *out)
{
    /* From the end, since most readers lack few or none. */
    uint32_t later_n = 0;
    pool_index first = 0;
    for (pool_index s = r->revoked.newest;
         s != 0 && revoked_at(r, s)->revision > since;
         s = revoked_at(r, s)->older) {
        first = s;
        later_n++;
    }
    pb__revocations_result__init(out);
    out->more = later_n > REVOKED_PAGE;
    out->n_revocations = min_u64(later_n, REVOKED_PAGE);
    if (later_n > 0) {
        out->revocations = take(arena, out->n_revocations * sizeof(void *));
    }
    for (size_t i = 0; i < out->n_revocations; i++) {
        out->revocations[i] = take(arena, sizeof(Pb__Revocation));
        *out->revocations[i] = message_of(revoked_at(r, first));
        first = revoked_at(r, first)->newer;
    }
    return later_n;
}

/* --- rows ----------------------------------------------------------------- */

const ProtobufCMessage *revoked_row(const struct registry *r, pool_index s,
                                    struct arena *arena)
{
    Pb__Revocation *row = take(arena, sizeof *row);
    *row = message_of(revoked_at(r, s));
    row->account = revoked_at(r, s)->account;
    row->expires_ms = heap_at(&r->revoked.expiries, revoked_at(r, s)->heap_at);
    return &row->base;
}

pool_index revoked_load_row(struct registry *r, struct bytes value,
                            struct arena *scratch)
{
    const Pb__Revocation *row = (const Pb__Revocation *)codec_decode(
        &pb__revocation__descriptor, value, scratch);
    const bool good = row != NULL && row->user != 0 &&
                      row->revision > newest_revision(r) &&
                      row->revision <= r->applied && find(r, row) == 0 &&
                      r->objects_n[OBJECT_REVOKED] < records_max(r);
    return good ? add(r, row) : 0;
}

void revoked_check(const struct registry *r)
{
    uint32_t n = 0;
    pool_index newer = 0;
    heap_check(&r->revoked.expiries);
    table_check(&r->revoked.table, &r->pools[OBJECT_REVOKED]);
    for (pool_index s = r->revoked.newest; s != 0;
         s = revoked_at(r, s)->older) {
        const struct revoked_record *record = revoked_at(r, s);
        const Pb__Revocation m = message_of(record);
        ASSERT(record->newer == newer);
        ASSERT_IMPLIES(newer != 0, m.revision < revoked_at(r, newer)->revision);
        ASSERT(m.revision <= r->applied);
        ASSERT(find(r, &m) == s);
        ASSERT(record->heap_at != 0);
        newer = s;
        n++;
    }
    ASSERT(n == r->objects_n[OBJECT_REVOKED]);
    ASSERT(n == r->revoked.table.n);
    ASSERT(n == r->revoked.expiries.n);
}
