#include "relay/token/token_revoked.h"

#include <stdio.h>

#include <openssl/sha.h>

#include "proto/revocation.h"

/* Besides digests of devices, an entry can be for: */
#define ALL_DEVICES 0
#define SOME_DEVICE UINT64_MAX /* the sum of the user's revoked devices */

struct revoked_entry {
    uint64_t user;
    uint64_t device;
    uint64_t before_ms;
    uint64_t until_ms;
    /* A ring of the user's revoked devices and their sum. */
    struct revoked_entry *next;
    struct revoked_entry *prev;
    uint32_t place; /* in `ends` */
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
    return max_u64(digest, 1);
}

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
    if (stamp.user != 0 && device[0] == '\0') {
        return stamp;
    }
    stamp.user = token_digest(grant->namespace_name, grant->user);
    (void)snprintf(hex, sizeof hex, "%016llx", (unsigned long long)stamp.user);
    stamp.device = token_digest(hex, stamp.any_device ? device : grant->device);
    return stamp;
}

/* --- the set -------------------------------------------------------------- */

static struct revoked_entry *find(const struct token_revoked *set,
                                  uint64_t user, uint64_t device)
{
    struct revoked_entry *e = map_get(&set->by_digests, user ^ device);
    while (e != NULL && e->user != user) {
        e = map_next(&set->by_digests, user ^ device, e);
    }
    return e;
}

/* Never shortens an entry: a restored cluster may lack a later revocation. */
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
                                            (uintptr_t)e, &e->place});
    return e;
}

static void drop(struct token_revoked *set, struct revoked_entry *e)
{
    e->prev->next = e->next;
    e->next->prev = e->prev;
    heap_drop(&set->ends, &e->place);
    (void)map_take(&set->by_digests, e->user ^ e->device, e);
    free(e);
}

static void lift(struct token_revoked *set, const Pb__Revocation *m)
{
    struct revoked_entry *e = find(set, m->user, m->device);
    if (e == NULL || e->before_ms > m->lifted_ms) {
        return;
    }
    drop(set, e);
    struct revoked_entry *sum = find(set, m->user, SOME_DEVICE);
    if (sum == NULL) {
        return;
    }
    sum->before_ms = 0;
    sum->until_ms = 0;
    for (e = sum->next; e != sum; e = e->next) {
        sum->before_ms = max_u64(sum->before_ms, e->before_ms);
        sum->until_ms = max_u64(sum->until_ms, e->until_ms);
    }
    if (sum->next == sum) {
        drop(set, sum);
    }
}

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
    struct revoked_entry *sum = merge(set, m, SOME_DEVICE);
    if (e->next == e) {
        e->prev = sum;
        e->next = sum->next;
        e->next->prev = e;
        sum->next = e;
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

/* A token that ends before the revocation stays refused during its leeway. */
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
