/* Reads shared data, and keeps a copy of each group as baton_shared.h says. */
#include "sim/shared/shared_oracle.h"
#include "sim/shared/sharer.h"

/* Makes a call for a read with a random consistency and size of pages. NULL:
 * too many calls are pending. */
static struct sharer_call *begin(struct sim_client *c, enum sharer_kind kind,
                                 uint32_t group)
{
    const struct sim_options *o = &c->world->options;
    struct sim_random *r = &c->sharer->random;
    struct sharer_call *call = sharer_call(c, kind, group);
    if (call == NULL) {
        return NULL;
    }
    call->read = (struct baton_read){.scope = sharer_scope(group), .key = ""};
    const uint64_t dice = sim_below(r, 10);
    if (dice < 4) {
        call->read.consistency = BATON_STALE;
    } else if (dice < 7 && o->lease_reads) {
        call->read.consistency = BATON_LEASED;
    }
    /* A short queue has no room for pages of the default size. */
    if (o->client_queue_bytes <= 1u << 20 || sim_chance(r, 700)) {
        call->read.limit_bytes = (uint32_t)sim_magnitude(r, 200, 16384);
    }
    return call;
}

static void transmit(struct sim_client *c, const struct sharer_call *call)
{
    const struct baton_call how = {.tag = call->tag};
    enum baton_status status = BATON_OK;
    if (call->kind == SHARER_GET) {
        status = baton_key_get(c->baton, &how, &call->read, NULL);
    } else if (call->kind == SHARER_MESSAGES) {
        status = baton_messages(c->baton, &how, &call->read, NULL);
    } else if (call->with_versions) {
        status = baton_key_versions(c->baton, &how, &call->read, NULL);
    } else {
        status = baton_changes(c->baton, &how, &call->read, NULL);
    }
    ASSERT(status == BATON_OK);
}

void sharer_get(struct sim_client *c, uint32_t group, uint32_t key)
{
    struct sharer_call *call = begin(c, SHARER_GET, group);
    if (call != NULL) {
        call->read.key = shared_key_name(key);
        transmit(c, call);
    }
}

void sharer_list(struct sim_client *c, uint32_t group)
{
    struct sim_random *r = &c->sharer->random;
    const enum sharer_kind kind =
        sim_chance(r, 300) ? SHARER_MESSAGES : SHARER_LIST;
    struct sharer_call *call = begin(c, kind, group);
    if (call == NULL) {
        return;
    }
    if (sim_chance(r, 500)) {
        call->read.since =
            sim_between(r, 0, c->sharer->readers[group].copy.revision);
    }
    if (kind == SHARER_LIST) {
        /* SHARED_MESSAGE has no name, which asks for all keys. */
        call->read.key =
            shared_key_name((uint32_t)sim_between(r, 0, SHARED_MESSAGE));
        call->read.prefix = call->read.key[0] != 0 && sim_chance(r, 500);
        call->with_versions = sim_chance(r, 600);
    }
    transmit(c, call);
}

/* --- following a group ---------------------------------------------------- */

void sharer_follow(struct sim_client *c, uint32_t group, uint64_t seen)
{
    struct sharer_reader *r = &c->sharer->readers[group];
    struct sharer_call *call =
        r->asking ? NULL : begin(c, SHARER_FOLLOW, group);
    if (call == NULL) {
        return;
    }
    if (r->cursor == 0) {
        /* A new tab has no copy. */
        if (!c->world->quiet && sim_chance(&c->sharer->random, 30)) {
            r->copy = (struct sharer_copy){.revision = 0};
        }
        r->next = r->copy;
    }
    r->asking = true;
    call->read.with_messages = true;
    call->read.since = r->copy.revision;
    call->read.cursor = r->cursor;
    call->read.seen = max_u64(seen, r->next.revision);
    transmit(c, call);
}

static bool is_live(const struct baton_shared *page, uint64_t revision)
{
    for (size_t i = 0; i < page->live_n; i++) {
        if (page->live[i] == revision) {
            return true;
        }
    }
    return false;
}

static void apply_page(struct sim_client *c, struct sharer_copy *copy,
                       const struct baton_shared *page)
{
    for (size_t i = 0; i < page->versions_n; i++) {
        const struct baton_version *v = &page->versions[i];
        const uint32_t key = shared_key_named(v->key);
        ASSERT(key < SHARED_KEYS_N);
        copy->keys[key] = v->deleted ? 0 : v->revision;
    }
    for (uint32_t key = 0; page->prune && key < SHARED_KEYS_N; key++) {
        if (copy->keys[key] != 0 && !is_live(page, copy->keys[key])) {
            copy->keys[key] = 0;
            c->world->coverage.shared_pruned++;
        }
    }
    copy->messages_n += page->messages_n;
    copy->gaps_n += page->gap;
}

/* Asks for the versions from its own write on, if the copy has another one. */
static void find_successor(struct sim_client *c, uint32_t group, uint32_t key)
{
    struct sharer_reader *r = &c->sharer->readers[group];
    const uint64_t mine = r->mine[key];
    if (mine == 0 || mine > r->copy.revision || mine == r->copy.keys[key]) {
        return;
    }
    r->mine[key] = 0;
    struct sharer_call *call = sim_chance(&c->sharer->random, 300)
                                   ? begin(c, SHARER_SUCCESSOR, group)
                                   : NULL;
    if (call != NULL) {
        call->with_versions = true;
        call->read.key = shared_key_name(key);
        call->read.since = mine - 1;
        call->read.seen = r->copy.revision;
        transmit(c, call);
    }
}

static void followed(struct sim_client *c, uint32_t group,
                     const struct baton_reply *reply)
{
    struct sharer_reader *r = &c->sharer->readers[group];
    c->world->coverage.shared_pages_moved +=
        r->cursor != 0 && reply->revision != r->next.revision;
    apply_page(c, &r->next, baton_shared_of(reply));
    r->next.revision = reply->revision;
    r->cursor = reply->next;
    if (r->cursor != 0) {
        /* Some readers pause, so that the group changes between two pages. */
        if (c->world->quiet || sim_chance(&c->sharer->random, 900)) {
            sharer_follow(c, group, 0);
        }
        return;
    }
    shared_oracle_copy(c, group, &r->copy, &r->next);
    r->copy = r->next;
    for (uint32_t key = 0; key < SHARED_KEYS_N; key++) {
        find_successor(c, group, key);
    }
}

/* A write was overwritten unseen if a later version has an older base. */
static void found_successor(struct sim_client *c, uint64_t mine,
                            const struct baton_shared *page)
{
    if (page->versions_n >= 2 && page->versions[0].revision == mine) {
        const struct baton_version *next = &page->versions[1];
        shared_oracle_overwritten(c, mine, next,
                                  !next->expired && next->base < mine);
    }
}

void sharer_read(struct sim_client *c, const struct sharer_call *call,
                 const struct baton_reply *reply)
{
    if (call->kind == SHARER_FOLLOW) {
        c->sharer->readers[call->group].asking = false;
    }
    if (!shared_oracle_read(c, call, reply)) {
        return;
    }
    if (call->kind == SHARER_FOLLOW) {
        followed(c, call->group, reply);
    } else if (call->kind == SHARER_SUCCESSOR) {
        found_successor(c, call->read.since + 1, baton_shared_of(reply));
    } else if (call->kind == SHARER_GET && !c->world->quiet &&
               shared_key_named(call->read.key) == SHARED_COUNTER) {
        sharer_count(c, call->group, reply->id,
                     shared_value_of(reply->state, reply->state_n).number);
    }
}
