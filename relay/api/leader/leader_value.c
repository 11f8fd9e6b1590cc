/* Checks a holder's published value, and deletes it after the term
 * (leader_value.h). */
#include "relay/api/leader/leader_value.h"

#include <stdlib.h>

#include "client/calls/calls.h"
#include "relay/common/json_scan.h"

bool leader_value_fits_scope(struct baton_scope scope, const char *parent)
{
    return scope.device[0] == 0 || parent[0] != 0;
}

/* A program with libbaton can write any bytes to a hidden key. */
struct published leader_value_decode(const struct baton_reply *reply)
{
    static const struct published none;
    const struct baton_shared *page = baton_shared_of(reply);
    if (page->versions_n == 0) {
        return none;
    }
    const struct bytes stored = {page->versions[0].value,
                                 page->versions[0].value_n};
    const struct published value = published_decode(stored);
    return value.epoch != 0 && json_scan_is_value(value.json) ? value : none;
}

/* --- removal -------------------------------------------------------------- */

/* A removal reads the key, checks its epoch, and deletes that revision. It
 * gives up at any failure, because a key that stays only takes space. */
struct value_removal {
    struct waiter waiter;
    struct backend_client *client;
    struct scope_names names;
    struct published_place place;
    uint64_t revision;
};

static void on_deleted(struct waiter *w, const struct baton_reply *reply)
{
    (void)reply;
    free(LIST_OWNER(w, struct value_removal, waiter));
}

static void on_verified(struct waiter *w, const struct baton_reply *reply)
{
    struct value_removal *r = LIST_OWNER(w, struct value_removal, waiter);
    if (reply->status != BATON_OK || reply->valid) {
        free(r);
        return;
    }
    const struct baton_write write = {
        .scope = {r->names.namespace_name, r->place.group, NULL},
        .key = r->place.key,
        .conditional = true,
        .expected = r->revision};
    const struct baton_call call = waiter_call(w, on_deleted);
    waiter_submitted(w, ops_delete(r->client->baton,
                                   (struct ops_ordered){.call = &call}, &write,
                                   NULL));
}

static void on_key(struct waiter *w, const struct baton_reply *reply)
{
    struct value_removal *r = LIST_OWNER(w, struct value_removal, waiter);
    const uint64_t epoch =
        reply->status == BATON_OK ? leader_value_decode(reply).epoch : 0;
    if (epoch == 0) {
        free(r);
        return;
    }
    r->revision = baton_shared_of(reply)->versions[0].revision;
    const struct baton_query q = {.scope = scope_of_names(&r->names),
                                  .epoch = epoch};
    const struct baton_call call = waiter_call(w, on_verified);
    waiter_submitted(w, baton_verify(r->client->baton, &call, &q, NULL));
}

void leader_value_tidy(struct backend_client *c, struct baton_scope scope,
                       const char *parent)
{
    if (!leader_value_fits_scope(scope, parent)) {
        return;
    }
    struct value_removal *r = calloc(1, sizeof *r);
    ASSERT(r != NULL);
    r->client = c;
    r->names = scope_names_of(scope);
    r->place = published_place_of(scope.group, parent);
    const struct baton_read read = {
        .scope = {scope.namespace_name, r->place.group, NULL},
        .key = r->place.key};
    const struct baton_call call = waiter_call(&r->waiter, on_key);
    waiter_submitted(&r->waiter, baton_key_get(c->baton, &call, &read, NULL));
}
