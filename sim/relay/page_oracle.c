#include "sim/relay/page_oracle.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "session/shared/records.h"
#include "sim/recovery/disaster.h"
#include "sim/relay/page_notes.h"
#include "sim/relay/relay_world.h"
#include "sim/relay/server.h"
#include "sim/rules/facts.h"

struct page_oracle *page_oracle_new(struct sim_world *w)
{
    struct page_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->world = w;
    o->notes_n = 1;
    for (uint32_t i = 0; i < RELAY_GROUPS_MAX * w->options.pages_n; i++) {
        const uint32_t user = i % RELAY_GROUPS_MAX;
        page_device_name(w, i / RELAY_GROUPS_MAX, user,
                         o->names[user][i / RELAY_GROUPS_MAX]);
    }
    return o;
}

void page_oracle_free(struct page_oracle *o)
{
    map_fini(&o->session_users);
    map_fini(&o->pipelines);
    for (size_t i = 0; i < countof(o->users); i++) {
        free(o->users[i].epochs);
    }
    free(o->notes);
    free(o);
}

struct host_text page_oracle_host(uint32_t host)
{
    struct host_text name;
    sim_host_text(host, name.text, sizeof name.text);
    return name;
}

/* --- notes ---------------------------------------------------------------- */

struct note_text note_text(uint32_t note)
{
    struct note_text t;
    (void)snprintf(t.text, sizeof t.text, "%u", note);
    return t;
}

struct note_text note_key_name(uint32_t key)
{
    struct note_text t;
    (void)snprintf(t.text, sizeof t.text, "k%u", key);
    return t;
}

uint32_t note_key_named(const char *name)
{
    uint32_t key = 0;
    while (key < NOTE_KEYS && strcmp(name, note_key_name(key).text) != 0) {
        key++;
    }
    return key;
}

struct author page_oracle_author(struct page_oracle *o, uint32_t host,
                                 uint32_t user)
{
    return (struct author){.id = ++o->authors_n, .host = host, .user = user};
}

uint32_t page_oracle_note(struct page_oracle *o, struct author *by,
                          enum page_note_kind kind, uint32_t key)
{
    if (o->notes_n >= o->notes_capacity) {
        o->notes_capacity = o->notes_capacity == 0 ? 1024 : 2 * o->notes_n;
        o->notes = realloc(o->notes, o->notes_capacity * sizeof *o->notes);
        ASSERT(o->notes != NULL);
    }
    const uint32_t note = o->notes_n++;
    o->notes[note] = (struct page_note){
        .kind = kind, .by = *by, .key = key, .made_us = o->world->now_us};
    if (by->last[kind] != 0) {
        o->notes[by->last[kind]].next = note;
    }
    by->last[kind] = note;
    return note;
}

void page_oracle_forgotten(struct page_oracle *o, uint32_t user,
                           uint64_t revision)
{
    free(o->users[user].epochs);
    o->users[user] = (struct user_seen){.forgotten = revision,
                                        .forgotten_us = o->world->now_us};
    o->world->coverage.page_users_forgotten++;
}

/* --- P1: rights ----------------------------------------------------------- */

static uint64_t clock_of(const struct sim_process *p)
{
    return sim_clock_ms(&p->client->clock, p->world->now_us);
}

static uint32_t rights_of_page(const struct sim_page *p, struct right_seen *out)
{
    const uint64_t now_ms = clock_of(&p->process);
    uint32_t n = 0;
    for (uint32_t i = 0; i < 2 * BROWSER_TABS; i++) {
        const struct browser_lead *l = &p->browser.tabs[i / 2].lead[i % 2];
        const enum right_scope own = browser_is_contender(&p->browser, i / 2)
                                         ? RIGHT_OF_ROLE
                                         : RIGHT_OF_DEVICE;
        if (browser_has_right(l, now_ms)) {
            out[n++] =
                (struct right_seen){.host = p->author.host,
                                    .tab = i / 2 + 1,
                                    .user = p->user,
                                    .scope = i % 2 == 1 ? RIGHT_OF_GROUP : own,
                                    .epoch = l->epoch,
                                    .left_ms = l->until_ms - now_ms};
        }
    }
    return n;
}

uint32_t page_oracle_all_rights(const struct page_oracle *o,
                                struct right_seen out[RIGHTS_MAX])
{
    const struct sim_world *w = o->world;
    uint32_t n = 0;
    for (uint32_t i = 0; i < w->options.pages_n; i++) {
        const struct sim_page *p = page_at(w, i);
        n += p->process.client->up ? rights_of_page(p, out + n) : 0;
    }
    for (uint32_t i = 0; i < w->options.servers_n; i++) {
        const struct server *s = server_at(w, i);
        const uint64_t now_ms = clock_of(&s->process);
        if (s->process.client->up && now_ms < s->until_ms) {
            out[n++] = (struct right_seen){.host = s->author.host,
                                           .user = s->author.user,
                                           .scope = RIGHT_OF_GROUP,
                                           .epoch = s->epoch,
                                           .left_ms = s->until_ms - now_ms};
        }
    }
    return n;
}

static void check_overlap(struct page_oracle *o, const struct right_seen *a,
                          const struct right_seen *b)
{
    if (a != b && a->user == b->user && a->scope == b->scope &&
        (a->scope != RIGHT_OF_DEVICE || a->host == b->host) &&
        !disaster_separates(o->world, a->epoch, b->epoch)) {
        sim_world_fail(
            o->world, SIM_UNSAFE, "P1",
            "%s (tab %u) may lead the %s of %s under epoch %llu, while %s "
            "(tab %u) may for another %llu ms under epoch %llu",
            page_oracle_host(a->host).text, a->tab, right_scope_name(a->scope),
            relay_user_name(a->user).word, (unsigned long long)a->epoch,
            page_oracle_host(b->host).text, b->tab,
            (unsigned long long)b->left_ms, (unsigned long long)b->epoch);
    }
}

void page_oracle_rights(struct page_oracle *o, uint32_t host)
{
    struct right_seen all[RIGHTS_MAX];
    const uint32_t n = page_oracle_all_rights(o, all);
    for (uint32_t i = 0; i < n; i++) {
        for (uint32_t j = 0; all[i].host == host && j < n; j++) {
            check_overlap(o, &all[i], &all[j]);
        }
    }
}

/* --- P5: users ------------------------------------------------------------ */

void page_oracle_session(struct page_oracle *o, const struct sim_page *p,
                         uint64_t session)
{
    const uint64_t user = facts_first(&o->session_users, session, p->user);
    if (user != p->user) {
        sim_world_fail(o->world, SIM_UNSAFE, "P5",
                       "p%u is connected as %s, and gets session %llu of %s",
                       p->process.number, relay_user_name(p->user).word,
                       (unsigned long long)session,
                       relay_user_name((uint32_t)user).word);
    }
}

uint32_t page_oracle_read(struct page_oracle *o, const struct sim_page *p,
                          struct bytes data)
{
    return page_oracle_read_in(o, p, p->user, data);
}

uint32_t page_oracle_read_in(struct page_oracle *o, const struct sim_page *p,
                             uint32_t user, struct bytes data)
{
    struct note_text t;
    (void)snprintf(t.text, sizeof t.text, "%.*s", (int)data.n,
                   data.n == 0 ? "" : (const char *)data.data);
    const unsigned long note = strtoul(t.text, NULL, 10);
    if (note == 0 || note >= o->notes_n) {
        sim_world_fail(o->world, SIM_UNSAFE, "P5",
                       "p%u gets \"%s\", which no page or server wrote",
                       p->process.number, t.text);
        return 0;
    }
    const struct author *by = &o->notes[note].by;
    if (by->user != user) {
        sim_world_fail(o->world, SIM_UNSAFE, "P5",
                       "p%u in %s gets note %lu, which %s made for %s",
                       p->process.number, relay_user_name(user).word, note,
                       page_oracle_host(by->host).text,
                       relay_user_name(by->user).word);
        return 0;
    }
    if (!page_note_is_for(o, &o->notes[note], p)) {
        sim_world_fail(o->world, SIM_UNSAFE, "P5",
                       "p%u gets message %lu, which is for u%u alone",
                       p->process.number, note, o->notes[note].key - 1);
    }
    return (uint32_t)note;
}

uint32_t page_oracle_device(struct page_oracle *o, const struct sim_page *p,
                            uint32_t user, const char *device)
{
    uint32_t page = 0;
    while (page < SIM_PAGES_MAX && strcmp(o->names[user][page], device) != 0) {
        page++;
    }
    if (page == SIM_PAGES_MAX && (device[0] != 's' || relay_is_room(user))) {
        sim_world_fail(o->world, SIM_UNSAFE, "P5",
                       "p%u sees the device %s in %s", p->process.number,
                       device, relay_user_name(user).word);
    }
    return page;
}

void page_oracle_sender(struct page_oracle *o, uint32_t note,
                        const char *device)
{
    const struct author *by = &o->notes[note].by;
    const uint32_t page = by->host - SIM_HOST_OF_PAGE(0);
    if (note == 0 || page >= SIM_PAGES_MAX) {
        return;
    }
    /* A room's version outlasts its writer's Forget, without the name. */
    const bool erased = device[0] == '\0' && relay_is_room(by->user) &&
                        o->notes[note].made_us <=
                            o->users[page_owner(o->world, page)].forgotten_us;
    if (!erased && strcmp(o->names[by->user][page], device) != 0) {
        sim_world_fail(o->world, SIM_UNSAFE, "P5",
                       "note %u of p%u arrives under the name %s", note, page,
                       device);
    }
}

uint32_t page_oracle_key(const struct page_oracle *o, uint32_t note)
{
    return o->notes[note].key;
}

/* --- P2: writes ----------------------------------------------------------- */

/* A Forget erases what would let the cluster recognize an earlier write. */
static bool is_before_forget(const struct page_oracle *o,
                             const struct page_note *n)
{
    return n->made_us <= o->users[n->by.user].forgotten_us;
}

/* True if the cluster still knew the id of a write at one of these revisions
 * when it applied the other. Simulated nodes keep few marks, and an entry may
 * leave two. */
static bool is_remembered(const struct page_oracle *o, uint64_t a, uint64_t b)
{
    const struct registry_limits limits =
        sim_node_registry_limits(&o->world->options);
    return max_u64(a, b) - min_u64(a, b) < dedups_max(limits.shared_bytes) / 2;
}

/* True if the cluster had to take the note's request for a new one at this
 * revision. The network held it, and its writer either has no numbers or is no
 * longer among the cluster's dedup records. */
static bool looked_new(const struct page_oracle *o, const struct page_note *n,
                       uint64_t revision)
{
    if (!n->held || !n->by.numbered) {
        return n->held;
    }
    uint64_t last = 0;
    for (const struct page_note *m = n; m < o->notes + o->notes_n; m++) {
        if (m->by.id == n->by.id && m->acknowledged && m->revision < revision) {
            last = max_u64(last, m->revision);
        }
    }
    return last <= sim_world_dedups_horizon(o->world);
}

/* The write took effect at this revision. */
static void check_applied(struct page_oracle *o, uint32_t note,
                          uint64_t revision)
{
    struct page_note *n = &o->notes[note];
    const struct host_text by = page_oracle_host(n->by.host);
    n->revision = n->revision == 0 ? revision : n->revision;
    if (is_before_forget(o, n)) {
        return;
    }
    for (uint32_t at = n->next; at != 0; at = o->notes[at].next) {
        const struct page_note *later = &o->notes[at];
        if (later->key == n->key && later->acknowledged &&
            later->revision < revision &&
            !disaster_separates(o->world, later->revision, revision)) {
            if (looked_new(o, n, revision)) {
                o->world->coverage.excused_write_held++;
                break;
            }
            sim_world_fail(o->world, SIM_UNSAFE, "P2",
                           "write %u of %s to k%u of %s has revision %llu, so "
                           "it undid that writer's later write %u, which was "
                           "acknowledged at revision %llu",
                           note, by.text, n->key,
                           relay_user_name(n->by.user).word,
                           (unsigned long long)revision, at,
                           (unsigned long long)later->revision);
        }
    }
    if (n->revision != revision && is_remembered(o, n->revision, revision) &&
        !disaster_separates(o->world, n->revision, revision)) {
        sim_world_fail(o->world, SIM_UNSAFE, "P2",
                       "write %u of %s to k%u of %s took effect twice: at "
                       "revisions %llu and %llu",
                       note, by.text, n->key, relay_user_name(n->by.user).word,
                       (unsigned long long)n->revision,
                       (unsigned long long)revision);
    }
}

void page_oracle_held(struct page_oracle *o, uint32_t note)
{
    o->notes[note].held = true;
}

void page_oracle_acknowledged(struct page_oracle *o, uint32_t note,
                              uint64_t revision)
{
    struct page_note *n = &o->notes[note];
    struct user_seen *user = &o->users[n->by.user];
    n->acknowledged = true;
    if (n->kind != NOTE_WRITE) {
        n->revision = revision;
        return;
    }
    check_applied(o, note, revision);
    n->revision = revision;
    const uint32_t best = user->written[n->key];
    if (revision > user->forgotten &&
        (best == 0 || o->notes[best].revision < revision)) {
        user->written[n->key] = note;
    }
}

void page_oracle_write_order(struct page_oracle *o, uint32_t before,
                             uint32_t note)
{
    const struct page_note *n = &o->notes[note];
    if (before != 0 &&
        (before > note || o->notes[before].revision > n->revision) &&
        !disaster_separates(o->world, o->notes[before].revision, n->revision)) {
        sim_world_fail(o->world, SIM_UNSAFE, "P2",
                       "%s gets revision %llu for write %u, and then revision "
                       "%llu for write %u",
                       page_oracle_host(n->by.host).text,
                       (unsigned long long)o->notes[before].revision, before,
                       (unsigned long long)n->revision, note);
    }
}

void page_oracle_command(struct page_oracle *o, const Pb__Command *c)
{
    const bool is_put = c->op_case == PB__COMMAND__OP_PUT_KEY;
    if (!is_put && c->op_case != PB__COMMAND__OP_POST_MESSAGE) {
        return;
    }
    const Pb__WriteOrder *order =
        is_put ? c->put_key->order : c->post_message->order;
    if (order == NULL || order->pipeline == 0) {
        return;
    }
    uint64_t last = 0;
    (void)facts_get(&o->pipelines, order->pipeline, &last);
    if (order->previous != 0) {
        o->world->coverage.pipeline_writes += is_put;
        o->world->coverage.pipeline_messages += !is_put;
        o->world->coverage.pipeline_reordered += last < order->previous;
    }
    facts_drop(&o->pipelines, order->pipeline);
    (void)facts_first(&o->pipelines, order->pipeline,
                      max_u64(last, order->position));
}

void page_oracle_map(struct page_oracle *o, const struct sim_page *p)
{
    const struct page_map *map = &p->state.map;
    for (uint32_t key = 0; key < NOTE_KEYS; key++) {
        const struct page_version *has = &map->keys[key];
        const uint32_t due = o->users[p->user].written[key];
        if (has->note != 0) {
            check_applied(o, has->note, has->revision);
        }
        if (due != 0 && o->notes[due].revision <= map->revision &&
            has->revision < o->notes[due].revision &&
            !disaster_separates(o->world, o->notes[due].revision,
                                map->revision)) {
            sim_world_fail(o->world, SIM_UNSAFE, "P2",
                           "the map of p%u at revision %llu lacks write %u to "
                           "k%u, which was acknowledged at revision %llu",
                           p->process.number, (unsigned long long)map->revision,
                           due, key,
                           (unsigned long long)o->notes[due].revision);
        }
    }
}

/* --- P3, P4: messages and activity ---------------------------------------- */

void page_oracle_message(struct page_oracle *o, const struct sim_page *p,
                         uint32_t note, const Pb__Delivery *d)
{
    const uint32_t page = p->process.number;
    struct page_note *n = &o->notes[note];
    for (uint32_t at = note; at != 0 && !is_before_forget(o, n);
         at = o->notes[at].next) {
        if (o->notes[at].heard_by[page] != p->author.id) {
            continue;
        }
        if (at != note && looked_new(o, n, d->revision)) {
            o->world->coverage.excused_write_held++;
        } else {
            sim_world_fail(o->world, SIM_UNSAFE, "P3",
                           "p%u gets message %u of %s after that sender's "
                           "message %u",
                           page, note, page_oracle_host(n->by.host).text, at);
        }
    }
    n->heard_by[page] = p->author.id;
}

void page_oracle_activity(struct page_oracle *o, const struct sim_page *p,
                          uint32_t before, uint32_t note)
{
    const struct page_note *was = &o->notes[before];
    if (before > note && note != 0 && was->acknowledged &&
        was->by.id == o->notes[note].by.id) {
        sim_world_fail(o->world, SIM_UNSAFE, "P4",
                       "p%u shows activity %u of %s, after its later activity "
                       "%u",
                       p->process.number, note,
                       page_oracle_host(was->by.host).text, before);
    }
}

/* --- leaders -------------------------------------------------------------- */

void page_oracle_granted(struct page_oracle *o, uint32_t user, uint64_t epoch)
{
    struct user_seen *u = &o->users[user];
    if (u->epochs_n > 0 && epoch <= u->epochs[u->epochs_n - 1]) {
        return; /* each node reports it */
    }
    u->epochs = realloc(u->epochs, (u->epochs_n + 1) * sizeof *u->epochs);
    ASSERT(u->epochs != NULL);
    u->epochs[u->epochs_n++] = epoch;
}

void page_oracle_no_leader(struct page_oracle *o, const struct sim_page *p,
                           uint64_t after, uint64_t to)
{
    const struct user_seen *u = &o->users[p->user];
    for (uint32_t i = u->epochs_n; i > 0 && u->epochs[i - 1] > after; i--) {
        if (u->epochs[i - 1] <= to) {
            sim_world_fail(o->world, SIM_UNSAFE, "P7",
                           "p%u has missed the leader of epoch %llu, and isn't "
                           "told so",
                           p->process.number,
                           (unsigned long long)u->epochs[i - 1]);
            return;
        }
    }
}
