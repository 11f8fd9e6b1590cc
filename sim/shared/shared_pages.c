/* Compares pages and readers' copies with the ledger at their revision: S21,
 * S23, S25, S28, S29. */
#include <string.h>

#include "sim/rules/facts.h"
#include "sim/rules/oracle.h"
#include "sim/shared/shared_oracle.h"

/* for a reader's pause between two reads, and a call that gets no answer */
#define CAUGHT_UP_US (SHARER_QUIET_US + 2 * SIM_CALL_MS * SIM_MS)

/* An answer to a read. */
struct page {
    struct sim_client *client;
    const struct sharer_call *call;
    const struct baton_reply *reply;
    const struct baton_shared *shared;
    const struct ledger_group *group;
    uint64_t time_ms; /* of its revision */
};

static void wrong(const struct page *p, const char *rule, const char *what,
                  uint64_t item)
{
    const struct baton_read *r = &p->call->read;
    sim_world_fail(
        p->client->world, SIM_UNSAFE, rule,
        "client %u reads %s since %llu (key \"%s\", cursor %llu), "
        "and its page at revision %llu %s %llu",
        p->client->number, shared_group_name(p->call->group),
        (unsigned long long)r->since, r->key, (unsigned long long)r->cursor,
        (unsigned long long)p->reply->revision, what, (unsigned long long)item);
}

/* S25: true if the item's time to live is over by the fastest clock. A stale
 * read may then show it as expired before an entry records that. */
static bool may_be_over(const struct sim_world *w,
                        const struct ledger_item *item)
{
    const uint64_t us = w->now_us - item->proposed_us;
    const uint64_t drift_ppm = max_u64(w->drift_ppm, w->options.drift_ppm);
    /* Each of the two clocks is read in whole milliseconds. */
    return item->ttl_ms != 0 &&
           (us + us * drift_ppm / 1000000) / SIM_MS + 2 >= item->ttl_ms;
}

static uint64_t from_of(const struct page *p)
{
    return max_u64(p->call->read.since, p->call->read.cursor);
}

static bool asks_for_messages(const struct sharer_call *call)
{
    return call->kind == SHARER_MESSAGES || call->read.with_messages;
}

/* True if the page must have the item, unless it ends before. */
static bool is_asked_for(const struct page *p, const struct ledger_item *item)
{
    const struct baton_read *r = &p->call->read;
    const char *key = shared_key_name(item->key);
    if (!ledger_kept(item, p->reply->revision) ||
        item->revision <= from_of(p)) {
        return false;
    }
    if (item->key == SHARED_MESSAGE) {
        return asks_for_messages(p->call);
    }
    const bool named = r->prefix || r->key[0] == 0
                           ? strncmp(key, r->key, strlen(r->key)) == 0
                           : strcmp(key, r->key) == 0;
    return named && p->call->kind != SHARER_MESSAGES &&
           (p->call->with_versions ||
            !ledger_replaced(item, p->reply->revision));
}

/* `before`: the revision of the previous item in its list. */
static void check_item(const struct page *p, const struct baton_version *told,
                       uint64_t before)
{
    const struct ledger_item *item = ledger_find(p->group, told->revision);
    const char *order = told->key[0] == 0 ? "S28" : "S23";
    if (item == NULL) {
        wrong(p, "S22", "has an item that no command wrote:", told->revision);
        return;
    }
    const bool stale = p->call->read.consistency == BATON_STALE;
    const bool over =
        (stale || told->replaced) && may_be_over(p->client->world, item);
    const char *rule = ledger_differs(item, told, p->reply->revision, over);
    if (rule != NULL) {
        wrong(p, rule, "has a wrong or dropped item:", told->revision);
    } else if (!told->expired && ledger_over(item, p->time_ms)) {
        wrong(p, "S25", "has the expired item", told->revision);
    } else if (told->revision <= before || !is_asked_for(p, item)) {
        wrong(p, order, "has an item out of place:", told->revision);
    }
}

/* Returns the highest revision on the page. */
static uint64_t check_items(const struct page *p)
{
    uint64_t version = 0;
    uint64_t message = 0;
    for (size_t i = 0; i < p->shared->versions_n; i++) {
        check_item(p, &p->shared->versions[i], version);
        version = p->shared->versions[i].revision;
    }
    for (size_t i = 0; i < p->shared->messages_n; i++) {
        const struct baton_message *m = &p->shared->messages[i];
        check_item(p,
                   &(struct baton_version){.key = "",
                                           .revision = m->revision,
                                           .value = m->payload,
                                           .value_n = m->payload_n,
                                           .writer = "",
                                           .write_id = m->write_id},
                   message);
        message = m->revision;
    }
    return max_u64(version, message);
}

/* S22, S28: the page lacks nothing up to `last`, and reports a gap exactly if a
 * message was dropped. */
static void check_complete(const struct page *p, uint64_t last)
{
    const struct baton_shared *s = p->shared;
    const uint64_t revision = p->reply->revision;
    const uint32_t end = ledger_after(p->group, revision);
    size_t versions_n = 0;
    size_t messages_n = 0;
    uint64_t dropped = 0;
    for (uint32_t i = ledger_after(p->group, from_of(p)); i < end; i++) {
        const struct ledger_item *item = &p->group->items[i];
        const bool is_message = item->key == SHARED_MESSAGE;
        if (item->revision <= last && is_asked_for(p, item)) {
            messages_n += is_message;
            versions_n += !is_message;
        } else if (is_message && !ledger_kept(item, revision)) {
            dropped = item->revision;
        }
    }
    if (versions_n != s->versions_n) {
        wrong(p, "S22", "lacks versions:", versions_n - s->versions_n);
    } else if (messages_n != s->messages_n) {
        wrong(p, "S28", "lacks messages:", messages_n - s->messages_n);
    } else if (asks_for_messages(p->call) &&
               (s->gap != (dropped != 0) || s->dropped < dropped)) {
        wrong(p, "S28",
              s->gap ? "has a wrong gap; the last dropped message is"
                     : "has no gap for message",
              dropped);
    }
}

/* S21: the reply itself has the key's revision and value, too. */
static void check_get(const struct page *p)
{
    const struct baton_version *v =
        p->shared->versions_n > 0 && !p->shared->versions[0].deleted
            ? &p->shared->versions[0]
            : &(struct baton_version){.revision = 0};
    if (p->reply->id != v->revision || p->reply->state_n != v->value_n ||
        (v->value_n > 0 &&
         memcmp(p->reply->state, v->value, v->value_n) != 0)) {
        wrong(p, "S21", "differs from the reply, whose id is", p->reply->id);
    }
}

/* S21: a read sees all that was committed before it. S23: a stale one sees at
 * least what its reader has. */
static void check_age(const struct page *p)
{
    const struct baton_read *r = &p->call->read;
    const uint64_t has = max_u64(r->seen, from_of(p));
    if (r->consistency != BATON_STALE && p->reply->revision < p->call->floor) {
        wrong(p, "S21", "is older than the committed revision", p->call->floor);
    } else if (p->reply->revision < has) {
        wrong(p, "S23", "is older than the reader's revision", has);
    }
}

bool shared_oracle_read(struct sim_client *c, const struct sharer_call *call,
                        const struct baton_reply *reply)
{
    const struct shared_oracle *o = c->world->shared;
    struct page p = {.client = c,
                     .call = call,
                     .reply = reply,
                     .shared = baton_shared_of(reply),
                     .group = &o->ledger.groups[call->group]};
    if (reply->status == BATON_INVALID || reply->status == BATON_NOT_FOUND) {
        wrong(&p, "S21", "is refused for reason", reply->reason);
    }
    if (reply->status != BATON_OK) {
        return false;
    }
    (void)facts_get(&o->times, reply->revision, &p.time_ms);
    c->world->coverage.shared_pages++;
    check_age(&p);
    const uint64_t last = check_items(&p);
    check_complete(&p, reply->next == 0 ? reply->revision : last);
    if (reply->next != 0 && last == 0) {
        wrong(&p, "S23", "is empty, and continues at", reply->next);
    }
    if (call->kind == SHARER_GET) {
        check_get(&p);
    }
    return true;
}

/* --- copies --------------------------------------------------------------- */

/* S23: the copy is the group's map at its revision. */
static void check_keys(struct sim_client *c, uint32_t group,
                       const struct sharer_copy *copy)
{
    const struct ledger_group *g = &c->world->shared->ledger.groups[group];
    for (uint32_t key = 0; key < SHARED_KEYS_N; key++) {
        const struct ledger_item *item = ledger_newest(g, key, copy->revision);
        const uint64_t due = item == NULL || item->deleted ? 0 : item->revision;
        const uint64_t has = copy->keys[key];
        if (has != due &&
            !(has == 0 && item != NULL && may_be_over(c->world, item))) {
            sim_world_fail(c->world, SIM_UNSAFE, "S23",
                           "client %u's copy of %s at revision %llu has "
                           "version %llu of \"%s\", but it was %llu (0: none)",
                           c->number, shared_group_name(group),
                           (unsigned long long)copy->revision,
                           (unsigned long long)has, shared_key_name(key),
                           (unsigned long long)due);
        }
    }
}

void shared_oracle_copy(struct sim_client *c, uint32_t group,
                        const struct sharer_copy *before,
                        const struct sharer_copy *next)
{
    struct sim_coverage *coverage = &c->world->coverage;
    const struct ledger_group *g = &c->world->shared->ledger.groups[group];
    const uint32_t end = ledger_after(g, next->revision);
    const uint64_t heard_n = next->messages_n - before->messages_n;
    const bool gap = next->gaps_n != before->gaps_n;
    uint64_t posted_n = 0;
    check_keys(c, group, next);
    for (uint32_t i = ledger_after(g, before->revision); i < end; i++) {
        posted_n += g->items[i].key == SHARED_MESSAGE;
    }
    /* S28: each page was in order, so equal counts mean each message once. */
    if (gap ? heard_n >= posted_n : heard_n != posted_n) {
        sim_world_fail(c->world, SIM_UNSAFE, "S28",
                       "client %u got %llu of the %llu messages of %s between "
                       "revisions %llu and %llu, %s a gap",
                       c->number, (unsigned long long)heard_n,
                       (unsigned long long)posted_n, shared_group_name(group),
                       (unsigned long long)before->revision,
                       (unsigned long long)next->revision,
                       gap ? "with" : "without");
    }
    coverage->shared_copies++;
    coverage->shared_messages_heard += heard_n;
    coverage->shared_gaps += gap && before->revision != 0;
}

/* S23: after the faults, a reader that keeps asking has the last change. */
void shared_oracle_end(struct shared_oracle *o)
{
    for (uint32_t i = 0; o != NULL && i < o->world->clients_n; i++) {
        struct sim_world *w = o->world;
        const struct sim_client *c = w->clients[i];
        const uint32_t group = sharer_home(c);
        const struct ledger_group *g = &o->ledger.groups[group];
        const uint64_t has = c->sharer->readers[group].copy.revision;
        const uint64_t since_us = max_u64(o->changed_us[group], c->changed_us);
        if (c->up && !c->paused && w->now_us > since_us + CAUGHT_UP_US &&
            ledger_after(g, has) < g->n) {
            sim_world_fail(w, SIM_NOT_LIVE, "S23",
                           "no fault is active, but client %u's copy of %s "
                           "stays at revision %llu",
                           i, shared_group_name(group),
                           (unsigned long long)has);
        }
    }
}

/* --- the history ---------------------------------------------------------- */

/* Returns the last revision up to `revision` at which the group was forgotten;
 * 0: none. */
static uint64_t forgotten_at(const struct shared_oracle *o, uint32_t group,
                             uint64_t revision)
{
    uint64_t at = min_u64(revision, o->forgotten[group]);
    uint64_t which = 0;
    while (at > 0 && !(facts_get(&o->forgets, at, &which) &&
                       (which == group ||
                        which == LEDGER_SPACE(shared_group_space(group))))) {
        at--;
    }
    return at;
}

/* S29: a node that has applied a Forget names the group in no earlier event. */
void shared_oracle_history(struct sim_client *c, const Pb__EventsResult *page,
                           uint64_t revision)
{
    uint64_t forgotten[SHARED_GROUPS_N + 1] = {0};
    for (uint32_t group = 0; group < SHARED_GROUPS_N; group++) {
        forgotten[group] = forgotten_at(c->world->shared, group, revision);
    }
    for (size_t b = 0; b < page->n_batches; b++) {
        const Pb__EventBatch *batch = page->batches[b];
        for (size_t i = 0; i < batch->n_events; i++) {
            const Pb__Event *e = batch->events[i];
            const uint64_t at =
                forgotten[shared_group_named(e->namespace_, e->group)];
            c->world->coverage.shared_history_erased +=
                e->kind == PB__EVENT_KIND__KEY_SET && e->group[0] == 0;
            if (batch->revision <= at) {
                sim_world_fail(c->world, SIM_UNSAFE, "S29",
                               "client %u reads an event of %s at revision "
                               "%llu, but the group was forgotten at %llu",
                               c->number, e->group,
                               (unsigned long long)batch->revision,
                               (unsigned long long)at);
            }
        }
    }
}
