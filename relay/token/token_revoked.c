/* token_revoked.c - stores revocations by the digests (hashed names) of their
 * user and device, so that checking a token takes at most three lookups.
 * token_revoked.h has the rule. */
#include "relay/token/token_revoked.h"

#include <stdio.h>

#include <openssl/sha.h>

#include "domain/revocation.h"

/* Two special values for an entry's device. ALL_DEVICES revokes the whole user.
 * SOME_DEVICE is a summary with the latest times of all the user's revoked
 * devices; it finds the suspect tokens, which name no device and so may be a
 * revoked device's. */
#define ALL_DEVICES 0
#define SOME_DEVICE UINT64_MAX

/* Revokes the tokens that were issued up to before_ms. The revocation itself
 * ends at until_ms. */
struct revoked_entry {
    uint64_t user;
    uint64_t device;
    uint64_t before_ms;
    uint64_t until_ms;
    /* A ring links the user's revoked devices and their summary, so that the
     * summary can be recomputed when a revocation is lifted (withdrawn). */
    struct revoked_entry *next;
    struct revoked_entry *prev;
    uint32_t heap_index; /* in `ends` */
};

uint64_t token_digest(const char *outer, const char *inner)
{
    char path[2 * NAME_BYTES_MAX + 2];
    uint8_t hash[SHA256_DIGEST_LENGTH];
    uint64_t digest = 0;
    const int n = snprintf(path, sizeof path, "%s/%s", outer, inner);
    ASSERT(n > 0 && (size_t)n < sizeof path);
    (void)SHA256((const uint8_t *)path, (size_t)n, hash);
    for (size_t i = 0; i < sizeof digest; i++) {
        digest = digest << 8 | hash[i];
    }
    /* 0 is reserved: it means ALL_DEVICES, or a digest that isn't computed
     * yet. */
    return max_u64(digest, 1);
}

/* A stamp is the part of a token that revocations are compared with. `device`
 * is the name that the client gave, and counts only if the token names no
 * device. The grant's expiry includes the leeway for clocks; the stamp's
 * doesn't. */
struct token_stamp token_stamp_of(const struct token_grant *grant,
                                  const char *device, uint32_t leeway_s)
{
    char hex[2 * sizeof(uint64_t) + 1];
    struct token_stamp stamp = {
        .user = grant->user_digest,
        .device = grant->device_digest,
        .issued_ms = grant->issued_ms,
        .ends_s = (uint32_t)min_u64((uint64_t)grant->expires_at - leeway_s,
                                    UINT32_MAX),
        .any_device = grant->device[0] == '\0',
    };
    /* The token cache may have computed both digests already. */
    if (stamp.user != 0 && device[0] == '\0') {
        return stamp;
    }
    stamp.user = token_digest(grant->namespace_name, grant->user);
    (void)snprintf(hex, sizeof hex, "%016llx", (unsigned long long)stamp.user);
    stamp.device = token_digest(hex, stamp.any_device ? device : grant->device);
    return stamp;
}

/* --- the set -------------------------------------------------------------- */

/* The key is user ^ device, so an entry with that key and user also has that
 * device. */
static struct revoked_entry *find(const struct token_revoked *set,
                                  uint64_t user, uint64_t device)
{
    struct revoked_entry *e = map_get(&set->by_digests, user ^ device);
    while (e != NULL && e->user != user) {
        e = map_next(&set->by_digests, user ^ device, e);
    }
    return e;
}

/* Creates or extends an entry. It never shortens one, because a cluster that
 * was restored from a backup may lack a later revocation. */
static struct revoked_entry *merge(struct token_revoked *set,
                                   const Pb__Revocation *m, uint64_t device)
{
    struct revoked_entry *e = find(set, m->user, device);
    if (e == NULL) {
        e = calloc(1, sizeof *e);
        ASSERT(e != NULL);
        e->user = m->user;
        e->device = device;
        e->next = e;
        e->prev = e;
        map_put(&set->by_digests, e->user ^ device, e);
    }
    e->before_ms = max_u64(e->before_ms, m->before_ms);
    e->until_ms = max_u64(e->until_ms, m->until_ms);
    heap_put(&set->ends, (struct heap_item){e->until_ms + REVOKE_LEEWAY_MS,
                                            (uintptr_t)e, &e->heap_index});
    return e;
}

static void drop(struct token_revoked *set, struct revoked_entry *e)
{
    e->prev->next = e->next;
    e->next->prev = e->prev;
    heap_drop(&set->ends, &e->heap_index);
    (void)map_take(&set->by_digests, e->user ^ e->device, e);
    free(e);
}

/* Drops the revocation that `m` lifts, unless that is newer than the lift. */
static void lift(struct token_revoked *set, const Pb__Revocation *m)
{
    struct revoked_entry *e = find(set, m->user, m->device);
    if (e == NULL || e->before_ms > m->lifted_ms) {
        return;
    }
    drop(set, e);
    struct revoked_entry *summary = find(set, m->user, SOME_DEVICE);
    if (summary == NULL) {
        return;
    }
    summary->before_ms = 0;
    summary->until_ms = 0;
    for (e = summary->next; e != summary; e = e->next) {
        summary->before_ms = max_u64(summary->before_ms, e->before_ms);
        summary->until_ms = max_u64(summary->until_ms, e->until_ms);
    }
    if (summary->next == summary) {
        drop(set, summary);
    }
}

/* A record may lift an earlier revocation, add a new one, or both. If until_ms
 * is 0, it adds none. */
void token_revoked_add(struct token_revoked *set, const Pb__Revocation *m)
{
    lift(set, m);
    if (m->until_ms == 0) {
        return;
    }
    struct revoked_entry *e = merge(set, m, m->device);
    if (m->device == ALL_DEVICES) {
        return;
    }
    struct revoked_entry *summary = merge(set, m, SOME_DEVICE);
    /* A new entry is still a ring of its own, and joins the summary's. */
    if (e->next == e) {
        e->prev = summary;
        e->next = summary->next;
        e->next->prev = e;
        summary->next = e;
    }
}

void token_revoked_expire(struct token_revoked *set, uint64_t now_ms)
{
    struct heap_item item;
    while (heap_take(&set->ends, now_ms, &item)) {
        drop(set, (struct revoked_entry *)(uintptr_t)item.id);
    }
}

void token_revoked_fini(struct token_revoked *set)
{
    token_revoked_expire(set, UINT64_MAX);
    map_fini(&set->by_digests);
    free(set->ends.items);
    *set = (struct token_revoked){0};
}

/* --- judging -------------------------------------------------------------- */

/* True if the revocation applies to the token. A token that expires before the
 * revocation ends stays refused during its leeway, too: the extra seconds that
 * allow for differing clocks. */
static bool covers(const struct revoked_entry *e,
                   const struct token_stamp *stamp, uint64_t now_ms)
{
    return e != NULL && stamp->issued_ms <= e->before_ms &&
           min_u64(now_ms, stamp->ends_s * 1000ull) <= e->until_ms;
}

struct token_judgement token_revoked_judge(const struct token_revoked *set,
                                           const struct token_stamp *stamp,
                                           uint64_t now_ms)
{
    /* The third lookup is only for a token that names no device. */
    const uint64_t devices[] = {ALL_DEVICES, stamp->device, SOME_DEVICE};
    for (size_t i = 0; i < (stamp->any_device ? 3u : 2u); i++) {
        const struct revoked_entry *e = find(set, stamp->user, devices[i]);
        if (covers(e, stamp, now_ms)) {
            return (struct token_judgement){
                devices[i] == SOME_DEVICE ? TOKEN_STATUS_SUSPECT
                                          : TOKEN_STATUS_REVOKED,
                e->before_ms, e->until_ms, devices[i] != ALL_DEVICES};
        }
    }
    return (struct token_judgement){.status = TOKEN_STATUS_GOOD};
}

void token_revoked_refusal(const struct token_stamp *stamp,
                           struct token_judgement judgement,
                           struct token_refusal *out)
{
    ASSERT(judgement.status != TOKEN_STATUS_GOOD);
    *out = (struct token_refusal){.verdict = TOKEN_REVOKED, .claim = "iat"};
    if (stamp->issued_ms == 0) {
        /* The whole text must fit a WebSocket's reason for closing. */
        (void)snprintf(
            out->expected, sizeof out->expected,
            "iat to tell new tokens from old; or run baton revoke --lift%s",
            judgement.of_device ? " --device" : "");
        return;
    }
    (void)snprintf(out->found, sizeof out->found, "%llu",
                   (unsigned long long)(stamp->issued_ms / 1000));
    (void)snprintf(
        out->expected, sizeof out->expected, "at least %llu%s",
        (unsigned long long)judgement.before_ms / 1000 + 1,
        judgement.status == TOKEN_STATUS_SUSPECT ? ", or the claim dev" : "");
}
