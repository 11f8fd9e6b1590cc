/* node_http_json.c - the answers of the routes, as JSON. */
#include "node/daemon/node_http.h"

#include <string.h>

#include "domain/json_version.h"
#include "node/node_state.h"
#include "node/overview/node_health.h"

/* Writes null if the age is unknown. */
static void put_age(struct json_writer *w, uint64_t age_ms, bool unknown)
{
    json_key(w, "age_ms");
    if (unknown) {
        json_nothing(w);
    } else {
        json_u64(w, age_ms);
    }
}

/* Writes NAMESPACE/GROUP[/DEVICE]. */
static void put_path(struct json_writer *w, const char *key,
                     const Pb__Path *path)
{
    const char *const names[] = {path->namespace_, path->group, path->device};
    uint8_t text[countof(names) * (NAME_BYTES_MAX + 1)];
    size_t len = 0;
    for (size_t i = 0; i < (path->device[0] == 0 ? 2 : 3); i++) {
        const size_t name_n = min_u64(strlen(names[i]), NAME_BYTES_MAX);
        memcpy(text + len, names[i], name_n);
        len += name_n;
        text[len++] = '/';
    }
    json_key(w, key);
    json_text(w, (struct bytes){text, len - 1});
}

static void put_leader(struct json_writer *w, const Pb__LeaderResult *r,
                       uint64_t revision)
{
    static const char *const consistencies[] = {"linearizable", "stale",
                                                "lease"};
    put_path(w, "scope", r->scope);
    json_put_id(w, "session", r->session);
    json_put_text(w, "device", r->device);
    json_put_text(w, "tab", r->tab);
    json_put_id(w, "epoch", r->epoch);
    json_put_id(w, "backup", r->backup);
    json_put_number(w, "since_ms", r->since_ms);
    json_put_id(w, "revision", revision);
    json_put_text(w, "consistency",
                  r->consistency < countof(consistencies)
                      ? consistencies[r->consistency]
                      : "unknown");
    put_age(w, r->age_ms, r->age_unknown);
    json_put_text(w, "relay", r->relay);
}

static const char *role_text(Pb__Role role)
{
    switch (role) {
    case PB__ROLE__ROLE_OBSERVER:
        return "observer";
    case PB__ROLE__ROLE_CANDIDATE:
        return "candidate";
    case PB__ROLE__ROLE_BACKUP:
        return "backup";
    case PB__ROLE__ROLE_LEADER:
        return "leader";
    case PB__ROLE__ROLE_NONE:
    default:
        return "none";
    }
}

static void put_session(struct json_writer *w, const Pb__SessionInfo *s)
{
    Pb__Path group = PB__PATH__INIT;
    group.namespace_ = s->namespace_;
    group.group = s->group;
    json_object_begin(w);
    json_put_id(w, "session", s->session);
    put_path(w, "group", &group);
    json_put_text(w, "device", s->device);
    json_put_text(w, "tab", s->tab);
    json_put_text(w, "role", role_text(s->role));
    json_put_flag(w, "group_leader", s->group_leader);
    json_key(w, "score");
    json_i64(w, s->score);
    json_put_id(w, "lease", s->lease);
    json_put_text(w, "state", s->detached ? "detached" : "attached");
    if (s->contender != NULL) {
        json_put_text(w, "parent", s->parent);
        json_put_id(w, "device_epoch", s->device_epoch);
        json_key(w, "contender");
        json_message(w, &s->contender->base, 0);
    }
    json_object_end(w);
}

static void put_sessions(struct json_writer *w, const Pb__SessionsResult *r,
                         uint64_t revision)
{
    json_key(w, "sessions");
    json_array_begin(w);
    for (size_t i = 0; i < r->n_sessions; i++) {
        put_session(w, r->sessions[i]);
    }
    json_array_end(w);
    json_put_id(w, "next", r->next);
    json_put_id(w, "revision", revision);
    put_age(w, r->age_ms, r->age_unknown);
}

static void put_state(struct json_writer *w, const Pb__SharedResult *page)
{
    json_key(w, "keys");
    json_array_begin(w);
    for (size_t i = 0; i < page->n_keys; i++) {
        json_object_begin(w);
        json_put_version(w, page->keys[i]);
        json_object_end(w);
    }
    json_array_end(w);
    if (page->prune) {
        json_key(w, "live");
        json_array_begin(w);
        for (size_t i = 0; i < page->n_live; i++) {
            json_u64_string(w, page->live[i]);
        }
        json_array_end(w);
    }
    json_put_id(w, "next", page->next);
    json_put_id(w, "revision", page->revision);
    put_age(w, page->age_ms, page->age_unknown);
}

static void put_groups(struct json_writer *w, const char *key,
                       Pb__GroupUsage *const *groups, size_t groups_n)
{
    json_key(w, key);
    json_array_begin(w);
    for (size_t i = 0; i < groups_n; i++) {
        json_object_begin(w);
        json_put_text(w, "group", groups[i]->group);
        json_put_number(w, "used", groups[i]->amount);
        json_object_end(w);
    }
    json_array_end(w);
}

static void put_usage(struct json_writer *w, const Pb__UsageResult *page,
                      uint64_t revision)
{
    json_key(w, "usage");
    json_message(w, &page->usage->base, 0);
    json_key(w, "largest");
    json_object_begin(w);
    put_groups(w, "sessions", page->by_sessions, page->n_by_sessions);
    put_groups(w, "shared_bytes", page->by_shared_bytes,
               page->n_by_shared_bytes);
    json_object_end(w);
    json_put_id(w, "next", page->next);
    json_put_number(w, "place", page->place);
    json_put_id(w, "revision", revision);
    put_age(w, page->age_ms, page->age_unknown);
}

void node_http_put_result(struct json_writer *w, const Pb__ClientMessage *m)
{
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_LEADER_RESULT) {
        put_leader(w, m->leader_result, m->revision);
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS) {
        put_sessions(w, m->sessions, m->revision);
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_SHARED) {
        put_state(w, m->shared);
    } else if (m->result_case == PB__CLIENT_MESSAGE__RESULT_USAGE) {
        put_usage(w, m->usage, m->revision);
    }
}

/* --- the status ----------------------------------------------------------- */

bool node_http_shows_names(const struct node *n)
{
    return n->options.http_guarded || !node_access_is_on(n);
}

static void fill_status(struct node *n, Pb__StatusResult *out)
{
    status_fill(n, &n->answer, out);
    if (!node_http_shows_names(n)) {
        out->batons_more += out->n_batons;
        out->n_batons = 0;
    }
}

void node_http_put_status(struct node *n, struct json_writer *w)
{
    Pb__StatusResult result;
    fill_status(n, &result);
    json_message(w, &result.base, 0);
}

void node_http_put_overview(struct node *n, uint32_t samples_max,
                            struct json_writer *w)
{
    const struct overview_question question = {
        .samples_max = samples_max, .names = node_http_shows_names(n)};
    Pb__StatusResult result;
    fill_status(n, &result);
    node_overview(n, question, &n->answer, &result);
    json_object_begin(w);
    json_put_flag(w, "names", question.names);
    json_key(w, "status");
    json_message(w, &result.base, 0);
    json_key(w, "verdict");
    node_health_json(n, question.names, w);
    json_object_end(w);
}
