#include "sim/library/feed_oracle.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/names/slot_names.h"
#include "domain/room.h"
#include "relay/hub/hub.h"
#include "sim/recovery/disaster.h"
#include "sim/relay/relay_world.h"
#include "sim/relay/server.h"

/* An event, from the log or from a stream. A missing name is empty. */
struct feed_fields {
    const char *type;
    const char *group;
    const char *device;
    const char *tab;
    const char *word; /* the scope, status, key or kind */
    uint64_t session;
    uint64_t epoch;
};

/* Its form for comparisons and reports: "ROW'S KEY: THE REST". */
struct feed_text {
    char text[192];
};

struct feed_fact {
    const char *type;
    char group[32];
    struct feed_text said;
    uint64_t revision;
    uint64_t row_until; /* pictures before this revision have it; 0: none */
};

struct feed_oracle {
    struct sim_world *world;
    struct feed_fact *facts;
    uint32_t facts_n;
    uint32_t facts_capacity;
    json_t *rows; /* for each row's key, the index of its newest fact */
};

struct feed_oracle *feed_oracle_new(struct sim_world *w)
{
    struct feed_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->world = w;
    o->rows = json_object();
    return o;
}

void feed_oracle_free(struct feed_oracle *o)
{
    json_decref(o->rows);
    free(o->facts);
    free(o);
}

void feed_seen_fini(struct feed_seen *seen)
{
    json_decref(seen->picture);
    seen->picture = NULL;
}

static bool same(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

static struct feed_text text_of(const struct feed_fields *f)
{
    struct feed_text t;
    const unsigned long long session = f->session;
    int n = 0;
    if (same(f->type, "leader")) {
        n = snprintf(t.text, sizeof t.text,
                     "leader %s/%s: %s/%s, session %llu, epoch %llu", f->group,
                     same(f->word, "group") ? "" : f->device, f->device, f->tab,
                     session, (unsigned long long)f->epoch);
    } else if (same(f->type, "presence")) {
        n = snprintf(t.text, sizeof t.text,
                     "presence %s/%s/%s: %s, session %llu", f->group, f->device,
                     f->tab, f->word, session);
    } else {
        n = snprintf(t.text, sizeof t.text, "%s %s: %s", f->type, f->group,
                     f->word);
    }
    ASSERT((size_t)n < sizeof t.text);
    return t;
}

/* --- the log -------------------------------------------------------------- */

static void add(struct feed_oracle *o, const struct feed_fields *f,
                uint64_t revision)
{
    if (o->facts_n == o->facts_capacity) {
        o->facts_capacity = o->facts_n == 0 ? 1024 : 2 * o->facts_n;
        o->facts = realloc(o->facts, o->facts_capacity * sizeof *o->facts);
        ASSERT(o->facts != NULL);
    }
    const bool is_row = f->epoch != 0 || (same(f->type, "presence") &&
                                          !same(f->word, "offline"));
    struct feed_fact *fact = &o->facts[o->facts_n];
    *fact = (struct feed_fact){.type = f->type,
                               .said = text_of(f),
                               .revision = revision,
                               .row_until = is_row ? UINT64_MAX : 0};
    (void)snprintf(fact->group, sizeof fact->group, "%s", f->group);
    struct feed_text key = fact->said;
    *strstr(key.text, ": ") = 0;
    const json_t *newest = json_object_get(o->rows, key.text);
    if (newest != NULL) {
        struct feed_fact *replaced = &o->facts[json_integer_value(newest)];
        replaced->row_until = min_u64(replaced->row_until, revision);
    }
    (void)json_object_set_new(o->rows, key.text, json_integer(o->facts_n++));
}

static void add_plain(struct feed_oracle *o, const Pb__Event *e,
                      const char *type, const char *word)
{
    const struct feed_fields f = {type, e->group,   e->device, e->tab,
                                  word, e->session, 0};
    add(o, &f, e->revision);
}

static void add_leader(struct feed_oracle *o, const Pb__Event *e)
{
    const struct feed_fields f = {.type = "leader",
                                  .group = e->group,
                                  .device = e->device,
                                  .tab = e->tab,
                                  .word = e->group_scope ? "group" : "device",
                                  .session = e->session,
                                  .epoch = e->session != 0 ? e->epoch : 0};
    add(o, &f, e->revision);
}

static void add_vacancies(struct feed_oracle *o, const Pb__Event *e)
{
    char name[BATON_PARTITION_NAME_BYTES];
    const struct feed_fields f = {"leader", e->group, name, "", "device", 0, 0};
    for (uint32_t i = 0; i < 8 * e->vacated.len; i++) {
        if ((e->vacated.data[i / 8] >> i % 8 & 1) != 0) {
            (void)baton_partition_name(i, name);
            add(o, &f, e->revision);
        }
    }
}

void feed_oracle_committed(struct feed_oracle *o, const Pb__Event *e)
{
    if (server_libraries_n(o->world) == 0 ||
        !same(e->namespace_, RELAY_NAMESPACE) ||
        slot_names_is_group(e->group)) {
        return;
    }
    switch ((int)e->kind) {
    case PB__EVENT_KIND__GRANTED:
    case PB__EVENT_KIND__VACATED:
    case PB__EVENT_KIND__PARTITION_GRANTED:
        add_leader(o, e);
        break;
    case PB__EVENT_KIND__PARTITION_CHANGED:
        if (e->session == 0) {
            add_leader(o, e);
        }
        break;
    case PB__EVENT_KIND__SESSION_OPENED:
    case PB__EVENT_KIND__SESSION_ATTACHED:
        add_plain(o, e, "presence", "online");
        break;
    case PB__EVENT_KIND__SESSION_DETACHED:
        add_plain(o, e, "presence", "away");
        break;
    case PB__EVENT_KIND__SESSION_CLOSED:
        add_plain(o, e, "presence", "offline");
        add_vacancies(o, e);
        break;
    case PB__EVENT_KIND__KEY_SET:
    case PB__EVENT_KIND__KEY_DELETED:
        if (strncmp(e->text, HUB_OWN_KEYS, strlen(HUB_OWN_KEYS)) != 0) {
            add_plain(o, e, "state", e->text);
        }
        break;
    case PB__EVENT_KIND__MESSAGE_KEPT:
        add_plain(o, e, "message", e->text);
        break;
    case PB__EVENT_KIND__GROUP_FORGOTTEN:
        add_plain(o, e, "forgotten", "");
        break;
    default:
        break;
    }
}

/* --- streams -------------------------------------------------------------- */

static struct feed_text text_of_json(const json_t *event)
{
    static const char *const words[] = {"scope", "status", "key", "kind"};
    char group[NAME_BYTES_MAX + 1];
    const char *room = relay_route_text(event, "room");
    (void)snprintf(group, sizeof group, "%s%s",
                   room[0] != 0 ? ROOM_GROUP_PREFIX
                                : relay_route_text(event, "user"),
                   room);
    struct feed_fields f = {.type = relay_route_text(event, "type"),
                            .group = group,
                            .device = relay_route_text(event, "device"),
                            .tab = relay_route_text(event, "tab"),
                            .word = "",
                            .session = relay_route_number(event, "session"),
                            .epoch = relay_route_number(event, "epoch")};
    for (size_t i = 0; i < countof(words) && f.word[0] == 0; i++) {
        f.word = relay_route_text(event, words[i]);
    }
    return text_of(&f);
}

static bool wants(const struct feed_seen *seen, const struct feed_fact *fact)
{
    return (seen->user[0] == 0 || same(seen->user, fact->group)) &&
           (same(fact->type, "forgotten") ||
            strstr(seen->types, fact->type) != NULL);
}

/* NULL: the watch has all events. */
static const struct feed_fact *next_for(const struct feed_oracle *o,
                                        const struct feed_seen *seen)
{
    for (uint32_t i = seen->passed_n; i < o->facts_n; i++) {
        if (wants(seen, &o->facts[i])) {
            return &o->facts[i];
        }
    }
    return NULL;
}

static void wrong_picture(struct feed_oracle *o, const struct feed_seen *seen,
                          const char *fault, const char *row)
{
    sim_world_fail(o->world, SIM_UNSAFE, "F1", "the picture of %s %s \"%s\"",
                   seen->name, fault, row);
}

static void take_row(struct feed_oracle *o, struct feed_seen *seen,
                     struct feed_text row)
{
    if (json_object_get(seen->picture, row.text) != NULL) {
        wrong_picture(o, seen, "repeats", row.text);
    }
    (void)json_object_set_new(seen->picture, row.text, json_null());
}

static void end_picture(struct feed_oracle *o, struct feed_seen *seen,
                        uint64_t revision)
{
    uint32_t i = 0;
    for (; i < o->facts_n && o->facts[i].revision <= revision; i++) {
        const struct feed_fact *fact = &o->facts[i];
        if (revision < fact->row_until && wants(seen, fact) &&
            json_object_del(seen->picture, fact->said.text) != 0) {
            wrong_picture(o, seen, "lacks", fact->said.text);
        }
    }
    if (json_object_size(seen->picture) > 0) {
        wrong_picture(o, seen, "wrongly has",
                      json_object_iter_key(json_object_iter(seen->picture)));
    }
    feed_seen_fini(seen);
    seen->synced = true;
    seen->pictured = revision;
    seen->passed_n = i;
    o->world->coverage.feed_pictures++;
}

/* `synced` may come amid a revision, from a relay that lags. */
static void take_change(struct feed_oracle *o, struct feed_seen *seen,
                        const json_t *event)
{
    const struct feed_fact *due = next_for(o, seen);
    const struct feed_text got = text_of_json(event);
    const uint64_t revision = relay_route_number(event, "revision");
    if (same(relay_route_text(event, "type"), "synced") &&
        (due == NULL || due->revision >= revision)) {
        o->world->coverage.feed_resumes++;
    } else if (due != NULL && due->revision == revision &&
               same(due->said.text, got.text)) {
        seen->passed_n = (uint32_t)(due - o->facts) + 1;
        o->world->coverage.feed_events++;
    } else {
        sim_world_fail(o->world, SIM_UNSAFE, "F2",
                       "the watch of %s gets \"%s\" of revision %llu, but the "
                       "next event is \"%s\" of revision %llu",
                       seen->name, got.text, (unsigned long long)revision,
                       due != NULL ? due->said.text : "none",
                       (unsigned long long)(due != NULL ? due->revision : 0));
    }
}

/* The epilogue has no single log to compare with. But a watch must not cross a
 * recovery without a reset. */
static void take_in_epilogue(struct feed_oracle *o, struct feed_seen *seen,
                             const json_t *event)
{
    struct sim_world *w = o->world;
    const uint64_t revision = relay_route_number(event, "revision");
    if (!seen->synced) {
        seen->synced = same(relay_route_text(event, "type"), "synced");
        seen->pictured = revision;
    } else if (disaster_floor(w, revision) !=
               disaster_floor(w, seen->pictured)) {
        sim_world_fail(w, SIM_UNSAFE, "F2",
                       "the watch of %s gets revision %llu of another "
                       "generation, without a reset",
                       seen->name, (unsigned long long)revision);
    }
}

void feed_oracle_got(struct feed_oracle *o, struct feed_seen *seen,
                     const json_t *event)
{
    const char *type = relay_route_text(event, "type");
    if (same(type, "reset")) {
        o->world->coverage.feed_resets += seen->synced;
        feed_seen_fini(seen);
        seen->synced = false;
        seen->picture = json_object();
    } else if (o->world->epilogue) {
        take_in_epilogue(o, seen, event);
    } else if (seen->synced) {
        take_change(o, seen, event);
    } else if (seen->picture == NULL) {
        wrong_picture(o, seen, "has no reset before", type);
    } else if (same(type, "synced")) {
        end_picture(o, seen, relay_route_number(event, "revision"));
    } else {
        take_row(o, seen, text_of_json(event));
    }
}

bool feed_oracle_converged(struct feed_oracle *o, bool last)
{
    struct sim_world *w = o->world;
    for (uint32_t i = 0; i < server_libraries_n(w); i++) {
        const struct feed_seen *seen = &server_library(w, i)->watcher.seen;
        const bool synced =
            seen->synced && seen->pictured >= disaster_floor(w, UINT64_MAX);
        const struct feed_fact *due =
            synced && !w->epilogue ? next_for(o, seen) : NULL;
        if (last && due != NULL) {
            sim_world_fail(
                w, SIM_NOT_LIVE, "F3",
                "the watch of %s still lacks \"%s\" of revision %llu",
                seen->name, due->said.text, (unsigned long long)due->revision);
        } else if (last && !synced) {
            sim_world_fail(w, SIM_NOT_LIVE, "F3",
                           "the watch of %s still has no picture", seen->name);
        }
        if (due != NULL || !synced) {
            return false;
        }
    }
    w->coverage.feeds_converged += server_libraries_n(w) > 0;
    return true;
}
