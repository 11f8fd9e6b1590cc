#include "node/events/watch_quota.h"

#include <xxhash.h>

#include "node/events/watch_state.h"
#include "session/usage.h"
#include "session/views.h"

static uint64_t account_of_name(struct bytes name)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    const struct bytes key = name.n == 0 ? name : spelling_key(name, buffer);
    return XXH3_64bits(key.data, key.n);
}

static struct share_use use_of(const struct watches *ws, uint64_t account)
{
    const uint32_t *n = map_get(&ws->counts.by_account, account);
    return (struct share_use){n == NULL ? 0 : *n, ws->n, ws->watches_max};
}

struct share_use watches_use(const struct watches *ws,
                             struct bytes namespace_name)
{
    return use_of(ws, account_of_name(namespace_name));
}

void watch_counts_fini(struct watch_counts *counts)
{
    for (uint32_t i = 0; i < counts->by_account.size; i++) {
        free(counts->by_account.entries[i].value);
    }
    map_fini(&counts->by_account);
}

enum baton_status watch_count(struct watches *ws, const struct registry *r,
                              struct watch_subject subject,
                              uint64_t *out_account, struct watch_refusal *out)
{
    const struct bytes name = subject.namespace_name;
    struct lease_view view;
    uint64_t account = 0;
    uint64_t quota = 0;
    if (subject.lease == 0) {
        account = account_of_name(name);
        quota = registry_quota(r, name).of[QUOTA_WATCHES];
    } else if (registry_lease(r, subject.lease, &view) == BATON_OK) {
        account = view.owner;
    }
    const struct share_use use = use_of(ws, account);
    const uint64_t max = quota != 0 ? quota : share_max(use);
    if (use.own >= max) {
        out->reason = quota != 0 ? REASON_WATCHES_QUOTA : REASON_WATCHES_SHARE;
        out->detail = (int64_t)max;
        return BATON_LIMIT;
    }
    uint32_t *n = map_get(&ws->counts.by_account, account);
    if (n == NULL) {
        n = calloc(1, sizeof *n);
        ASSERT(n != NULL);
        map_put(&ws->counts.by_account, account, n);
    }
    ++*n;
    *out_account = account;
    return BATON_OK;
}

void watch_uncount(struct watches *ws, uint64_t account)
{
    uint32_t *n = map_get(&ws->counts.by_account, account);
    ASSERT(n != NULL);
    if (--*n == 0) {
        (void)map_take(&ws->counts.by_account, account, n);
        free(n);
    }
}
