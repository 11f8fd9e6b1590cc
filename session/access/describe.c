/* Answers GetAccess. No answer has a token's hash. */
#include <string.h>

#include "session/access/records.h"
#include "session/views.h"

/* Records on a page. The longest roles then take 600 KiB, and fit a frame. */
#define PAGE_RECORDS 256u
#define LABELS_MAX   8u
/* Places for the two owners of each identity, at most half of them used. */
#define OWNERS_N (2 * ACCESS_CAPACITY + 8)

static void *take(struct arena *arena, size_t n)
{
    void *at = arena_alloc(arena, n);
    ASSERT(at != NULL); /* the caller reserved ACCESS_PAGE_BYTES */
    return at;
}

static void add_record(const struct registry *r, pool_index s,
                       struct arena *arena, Pb__AccessResult *out)
{
    struct access_record *record = access_at(r, s);
    if (record->kind == ACCESS_FREE ||
        (record->object.flags & FLAG_DELETED) != 0) {
        return;
    }
    if (record->kind == ACCESS_ROLE) {
        out->roles[out->n_roles++] = access_role_row(r, s, arena);
        return;
    }
    Pb__IdentityInfo *info = take(arena, sizeof *info);
    pb__identity_info__init(info);
    info->name = record->name;
    info->n_roles = record->identity.roles_n;
    info->roles = access_role_names(r, s, arena);
    info->certificate = record->identity.certificate;
    info->tokens = record->identity.tokens_n;
    out->identities[out->n_identities++] = info;
}

/* Returns the place of the identity that has this owner, or a free one. */
static pool_index *place_of(const struct registry *r, pool_index *owners,
                            uint64_t owner)
{
    size_t at = owner % OWNERS_N;
    while (owners[at] != 0 && !access_owns(r, owners[at], owner)) {
        at = (at + 1) % OWNERS_N;
    }
    return &owners[at];
}

/* Counts the leases whose heartbeats these rules refuse. */
static void add_strangers(const struct registry *r, struct arena *arena,
                          Pb__AccessResult *out)
{
    pool_index *owners = take(arena, OWNERS_N * sizeof *owners);
    memset(owners, 0, OWNERS_N * sizeof *owners);
    for (pool_index s = access_next(r, ACCESS_IDENTITY, 0); s != 0;
         s = access_next(r, ACCESS_IDENTITY, s)) {
        const struct access_identity *identity = &access_at(r, s)->identity;
        *place_of(r, owners, identity->owner) = s;
        if (identity->certificate_owner != 0) {
            *place_of(r, owners, identity->certificate_owner) = s;
        }
    }
    out->stranger_labels = take(arena, LABELS_MAX * sizeof(char *));
    for (pool_index s = 1; s <= registry_lease_index_max(r); s++) {
        struct lease_view lease;
        if (!registry_lease_at(r, s, &lease) || lease.ended) {
            continue;
        }
        const pool_index identity = *place_of(r, owners, lease.owner);
        if (identity != 0 && access_lease_offender(r, identity, s) == 0) {
            continue;
        }
        out->strangers++;
        if (out->n_stranger_labels < LABELS_MAX && lease.label.n > 0) {
            out->stranger_labels[out->n_stranger_labels++] =
                (char *)(uintptr_t)lease.label.data;
        }
    }
}

static void add_page(const struct registry *r, uint64_t cursor,
                     struct arena *arena, Pb__AccessResult *out)
{
    const uint32_t high = r->pools[OBJECT_ACCESS].high;
    const uint64_t first = min_u64(cursor, high);
    const uint64_t last = min_u64(first + PAGE_RECORDS, high);
    for (uint64_t s = first + 1; s <= last; s++) {
        add_record(r, (pool_index)s, arena, out);
    }
    out->next = last < high ? last : 0;
    if (cursor == 0) {
        add_strangers(r, arena, out);
    }
}

void access_describe(const struct registry *r, const struct credential *caller,
                     const Pb__GetAccess *get, struct arena *arena,
                     Pb__AccessResult *out)
{
    const pool_index own = access_identify(r, caller);
    pb__access_result__init(out);
    out->enabled = r->access_on;
    /* Encoding only reads them. */
    out->caller = (char *)(uintptr_t)access_name(r, own);
    out->caller_certificate = (char *)(uintptr_t)caller->certificate;
    out->identities = take(arena, PAGE_RECORDS * sizeof(void *));
    out->roles = take(arena, PAGE_RECORDS * sizeof(void *));
    const struct access_identity *identity =
        own == 0 ? NULL : &access_at(r, own)->identity;
    if (identity != NULL && caller->has_token) {
        out->caller_token = identity->tokens_n + 1 -
                            access_token_at(identity, caller->token_hash);
    }
    if (get->all) {
        add_page(r, get->cursor, arena, out);
    } else if (identity != NULL) {
        add_record(r, own, arena, out);
        for (uint32_t i = 0; i < identity->roles_n; i++) {
            if (identity->roles[i] != ADMIN_ROLE_INDEX) {
                add_record(r, identity->roles[i], arena, out);
            }
        }
    }
}
