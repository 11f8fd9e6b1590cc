#include "sim/scenario/scenario.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "host/settings/file.h"
#include "sim/recovery/disaster.h"
#include "sim/relay/relay_words.h"
#include "sim/scenario/scenario_words.h"
#include "sim/world/client.h"

#define FILE_BYTES_MAX (1u << 20)
#define AT_END         UINT64_MAX

/* --- steps ---------------------------------------------------------------- */

static struct step *new_step(struct sentence *p)
{
    if (p->s->steps_n == SCENARIO_STEPS_MAX) {
        (void)words_wrong(p, "a scenario has at most %u steps", p->s->steps_n);
        return NULL;
    }
    struct step *s = &p->s->steps[p->s->steps_n++];
    *s = (struct step){0};
    return s;
}

/* Reads a step and checks that it's allowed at its time. */
static bool parse_step(struct sentence *p, struct step *s)
{
    const struct text_place verb = words_place(p);
    if (!words_step(p, s)) {
        return false;
    }
    const bool of_end = s->verb == STEP_EXPECT && s->expect >= EXPECT_COVERED;
    if (of_end == (s->at_us == AT_END)) {
        return true;
    }
    return words_wrong_at(
        p, verb,
        of_end ? "this expectation needs \"at end expect ...\""
               : "\"at end\" takes only \"expect covered\", \"expect overlap\" "
                 "and \"expect unavailable\"");
}

static bool parse_at(struct sentence *p)
{
    struct step *s = new_step(p);
    if (s == NULL) {
        return false;
    }
    if (words_accept(p, "end")) {
        s->at_us = AT_END;
    } else if (!words_span(p, 0, &s->at_us)) {
        return false;
    }
    return parse_step(p, s);
}

static bool parse_every(struct sentence *p)
{
    struct step *s = new_step(p);
    return s != NULL && words_span(p, SIM_MS, &s->every_us) &&
           words_want(p, "from") && words_span(p, 0, &s->at_us) &&
           words_want(p, "to") && words_span(p, (int64_t)s->at_us, &s->to_us) &&
           parse_step(p, s);
}

/* --- settings ------------------------------------------------------------- */

static bool parse_nodes(struct sentence *p)
{
    struct sim_options *o = &p->s->options;
    return words_u32(p, 1, SIM_NODES_MAX, &o->nodes_n) &&
           (!words_accept(p, "spares") ||
            words_u32(p, 0, SIM_NODES_MAX - o->nodes_n, &o->spares_n));
}

static bool parse_clients(struct sentence *p)
{
    struct sim_options *o = &p->s->options;
    static const char *const words[] = {"rate", "tabs"};
    uint32_t which = 0;
    if (!words_u32(p, 1, SIM_CLIENTS_MAX, &o->clients_n)) {
        return false;
    }
    while (p->at < p->n) {
        if (!words_word(p, "rate or tabs", words, countof(words), &which)) {
            return false;
        }
        if (which == 0 ? !words_u32(p, 0, 100000, &o->rate)
                       : !words_u32(p, 1, SIM_TABS_MAX, &o->tabs_n)) {
            return false;
        }
    }
    return true;
}

enum scenario_setting {
    SET_ELECTION,
    SET_HEARTBEAT,
    SET_TTL,
    SET_GROUPS,
    SET_DEVICES,
    SET_DRIFT,
    SET_DELAY,
    SET_DISK,
    SET_CHECKPOINT,
    SET_KEEP,
    SET_CHUNK,
    SET_LEASE_READS,
    SET_QUEUE,
    SET_EVENTS,
    SET_SESSIONS,
    SET_CHANGES,
    SET_INFLIGHT,
    SET_JITTER,
    SET_CROWD,
    SET_CHOOSY,
    SET_COMMANDS,
    SET_SHARED,
    SET_TIGHT,
    SET_IDLE,
    SET_FEATURES,
    SET_NAMESPACES,
    SET_ACCESS,
    SET_QUOTAS,
    SET_HTTP,
    SET_MEMORY,
    SET_ERASURES,
    SET_PRIORITIES,
    SET_LASTING,
    SET_JOBS,
    SET_BUFFERS,
    SET_REFUSALS,
    SETTINGS_N,
};

/* Uses the product's limits. The ratio of election timeout and heartbeat is
 * checked at the end of the file. */
static bool parse_timeout(struct sentence *p, enum scenario_setting which)
{
    static const struct {
        int64_t min_ms;
        int64_t max_ms;
    } bounds[] = {
        [SET_ELECTION] = {RAFT_ELECTION_MIN_MS, RAFT_ELECTION_MAX_MS},
        [SET_HEARTBEAT] = {RAFT_HEARTBEAT_MIN_MS, RAFT_ELECTION_MAX_MS},
        [SET_TTL] = {LEASE_TTL_MIN_MS, LEASE_TTL_MAX_MS},
    };
    struct sim_options *o = &p->s->options;
    const struct text_place place = words_place(p);
    int64_t us = 0;
    if (!words_time_to(p, bounds[which].min_ms * SIM_MS,
                       bounds[which].max_ms * SIM_MS, &us)) {
        return false;
    }
    const uint64_t ms = (uint64_t)us / SIM_MS;
    if (which == SET_TTL) {
        o->ttl_ms = (uint32_t)ms;
        return true;
    }
    *(which == SET_ELECTION ? &o->election_ms : &o->heartbeat_ms) = ms;
    p->timeouts = place;
    return true;
}

static bool parse_ppm(struct sentence *p, uint32_t most, uint32_t *out_ppm)
{
    int64_t v = 0;
    if (!words_share(p, most, &v)) {
        return false;
    }
    *out_ppm = (uint32_t)(v < 0 ? -v : v);
    return true;
}

static bool parse_jitter(struct sentence *p, bool *out_same_chance)
{
    bool on = false;
    if (!words_switch(p, &on)) {
        return false;
    }
    *out_same_chance = !on;
    return true;
}

static bool parse_switch(struct sentence *p, enum scenario_setting which)
{
    struct sim_options *o = &p->s->options;
    bool *const switches[SETTINGS_N] = {
        [SET_LEASE_READS] = &o->lease_reads, [SET_CHANGES] = &o->changes,
        [SET_CHOOSY] = &o->choosy,           [SET_TIGHT] = &o->shared_tight,
        [SET_PRIORITIES] = &o->priorities,   [SET_LASTING] = &o->lasting,
        [SET_ERASURES] = &o->erasures,       [SET_IDLE] = &o->idle,
        [SET_FEATURES] = &o->features,       [SET_JOBS] = &o->jobs,
    };
    return words_switch(p, switches[which]);
}

static bool parse_setting(struct sentence *p, enum scenario_setting which)
{
    struct sim_options *o = &p->s->options;
    switch (which) {
    case SET_ELECTION:
    case SET_HEARTBEAT:
    case SET_TTL:
        return parse_timeout(p, which);
    case SET_GROUPS:
        return words_u32(p, 1, SIM_GROUPS_MAX, &o->groups_n);
    case SET_DEVICES:
        return words_u32(p, 1, SIM_DEVICES_MAX, &o->devices_n);
    case SET_DRIFT:
        return parse_ppm(p, 100000, &o->drift_ppm);
    case SET_DELAY:
        return words_range(p, &o->delay_min_us, &o->delay_max_us);
    case SET_DISK:
        return words_range(p, &o->disk_min_us, &o->disk_max_us);
    case SET_CHECKPOINT:
        return words_u32(p, 1, 1000000, &o->checkpoint_entries);
    case SET_KEEP:
        return words_u32(p, 0, 1000000, &o->log_keep_entries);
    case SET_CHUNK:
        return words_number(p, 0, 1 << 20, &o->read_bytes);
    case SET_QUEUE:
        return words_number(p, 64u << 10, 64u << 20, &o->client_queue_bytes);
    case SET_EVENTS:
        return words_u32(p, 1, 1000000, &o->events_keep);
    case SET_SESSIONS:
        return words_u32(p, 1, 2048, &o->sessions_max);
    case SET_INFLIGHT:
        return words_u32(p, 1, 1024, &o->inflight_max);
    case SET_JITTER:
        return parse_jitter(p, &o->same_chance);
    case SET_CROWD:
        return words_u32(p, 0, SIM_CROWD_MAX, &o->crowd_n);
    case SET_COMMANDS:
        return words_u32(p, SIM_COMMANDS_MIN, COMMAND_VERSION, &o->commands);
    case SET_SHARED:
        return words_u32(p, 0, 1000, &o->shared_rate);
    case SET_NAMESPACES:
        return words_u32(p, 1, SIM_SPACES_MAX, &o->spaces_n);
    case SET_ACCESS:
        return words_span(p, 1, &o->access_us);
    case SET_QUOTAS:
        return words_span(p, 1, &o->quotas_us);
    case SET_HTTP:
        return words_u32(p, 0, 1000, &o->http_rate);
    case SET_BUFFERS:
        return words_u32(p, 4, 1024, &o->buffers_n);
    case SET_REFUSALS:
        return parse_ppm(p, 1000000, &o->refusals_ppm);
    case SET_MEMORY:
        return words_u32(p, 0, 1u << 30, &o->small_bytes);
    case SET_LEASE_READS:
    case SET_CHANGES:
    case SET_CHOOSY:
    case SET_TIGHT:
    case SET_PRIORITIES:
    case SET_LASTING:
    case SET_JOBS:
    case SET_ERASURES:
    case SET_IDLE:
    case SET_FEATURES:
        return parse_switch(p, which);
    case SETTINGS_N:
        break;
    }
    return false;
}

static bool parse_set(struct sentence *p)
{
    static const char *const words[SETTINGS_N] = {
        "election",   "heartbeat",   "ttl",     "groups",     "devices",
        "drift",      "delay",       "disk",    "checkpoint", "keep",
        "chunk",      "lease-reads", "queue",   "events",     "sessions",
        "changes",    "inflight",    "jitter",  "crowd",      "choosy",
        "commands",   "shared",      "tight",   "idle",       "features",
        "namespaces", "access",      "quotas",  "http",       "memory",
        "erasures",   "priorities",  "lasting", "jobs",       "buffers",
        "refusals"};
    uint32_t which = 0;
    do {
        if (!words_word(p, "a setting", words, countof(words), &which) ||
            !parse_setting(p, (enum scenario_setting)which)) {
            return false;
        }
    } while (p->at < p->n);
    return true;
}

static bool parse_seeds(struct sentence *p)
{
    const char *dots = strstr(words_here(p), "..");
    char *rest = NULL;
    p->s->options.seed = strtoull(words_here(p), &rest, 10);
    bool ok = p->at < p->n && rest != words_here(p) && words_here(p)[0] != '-';
    p->s->seed_to = p->s->options.seed;
    if (ok && dots != NULL && rest == dots) {
        p->s->seed_to = strtoull(dots + 2, &rest, 10);
        ok = rest != dots + 2;
    }
    if (!ok || *rest != 0 || p->s->seed_to < p->s->options.seed) {
        return words_expected(p, "a seed, or A..B");
    }
    p->at++;
    return true;
}

static bool parse_name(struct sentence *p)
{
    if (p->at == p->n) {
        return words_wrong(p, "expected the scenario's name");
    }
    (void)snprintf(p->s->name, sizeof p->s->name, "%s", words_here(p));
    p->at++;
    return true;
}

static bool parse_disaster(struct sentence *p)
{
    uint32_t which = 0;
    if (!words_word(p, "a way to rebuild the cluster", disaster_words,
                    SIM_DISASTERS_N, &which)) {
        return false;
    }
    p->s->options.disaster = (enum sim_disaster)which;
    return true;
}

static bool parse_line(struct sentence *p)
{
    static const char *const words[] = {
        "scenario", "nodes",  "clients", "set",   "seeds",    "last",
        "swarm",    "settle", "at",      "every", "disaster", "relays"};
    struct scenario *s = p->s;
    uint32_t which = 0;
    if (!words_word(p, "a keyword", words, countof(words), &which)) {
        return false;
    }
    if ((which <= 2 || which >= 10) && s->steps_n > 0) {
        p->at = 0;
        return words_wrong(p, "\"%s\" must come before the first step",
                           words[which]);
    }
    switch (which) {
    case 0:
        return parse_name(p);
    case 1:
        return parse_nodes(p);
    case 2:
        return parse_clients(p);
    case 3:
        return parse_set(p);
    case 4:
        return parse_seeds(p);
    case 5:
        return words_span(p, 1, &s->options.chaos_us);
    case 6:
        return words_switch(p, &s->swarm);
    case 7:
        if (p->at < p->n && strcmp(words_here(p), "{") == 0) {
            return words_sides(p, false, &s->core);
        }
        return words_switch(p, &s->settles);
    case 8:
        return parse_at(p);
    case 9:
        return parse_every(p);
    case 10:
        return parse_disaster(p);
    default:
        return relay_words_line(p);
    }
}

static void defaults(struct scenario *s)
{
    memset(s, 0, sizeof *s);
    s->seed_to = 1;
    s->settles = true;
    s->options = (struct sim_options){
        .seed = 1,
        .nodes_n = 3,
        .clients_n = 4,
        .election_ms = 300,
        .heartbeat_ms = 50,
        .ttl_ms = 3000,
        .rate = 20,
        .spaces_n = 1,
        .groups_n = 2,
        .devices_n = 2,
        .tabs_n = 3,
        .delay_min_us = 500,
        .delay_max_us = 2000,
        .disk_min_us = 200,
        .disk_max_us = 1000,
        .checkpoint_entries = 200,
        .log_keep_entries = 100,
        .inflight_max = 256,
        .client_queue_bytes = 8u << 20,
        .events_keep = 100000,
        .sessions_max = 2048,
        .commands = COMMAND_VERSION,
    };
}

/* Without "last", the run ends a second after its last step. Otherwise checks
 * that all steps fit. */
static bool ends_in_time(struct sentence *p)
{
    uint64_t *last_us = &p->s->options.chaos_us;
    uint64_t ends_us = 0;
    for (uint32_t i = 0; i < p->s->steps_n; i++) {
        const struct step *s = &p->s->steps[i];
        ends_us = max_u64(ends_us, scenario_step_ends_us(s));
        if (*last_us != 0 && ends_us > *last_us) {
            return words_wrong_at(p, (struct text_place){s->line, 1},
                                  "this ends at %g s, but \"last\" says %g s",
                                  (double)ends_us / SIM_S,
                                  (double)*last_us / SIM_S);
        }
    }
    *last_us = *last_us != 0 ? *last_us : ends_us + SIM_S;
    return true;
}

bool scenario_parse(const char *path, const char *text, struct scenario *out,
                    char *error, size_t error_bytes)
{
    struct sentence p = {
        .path = path, .s = out, .error = error, .error_bytes = error_bytes};
    defaults(out);
    while (*text != 0) {
        size_t bytes = strcspn(text, "\n");
        p.line++;
        if (!words_split(&p, text, bytes) || (p.n > 0 && !parse_line(&p))) {
            return false;
        }
        if (p.at < p.n) {
            return words_expected(&p, "the end of the line");
        }
        text += bytes + (text[bytes] == '\n');
    }
    if (out->options.heartbeat_ms * RAFT_HEARTBEATS_MIN >
        out->options.election_ms) {
        return words_wrong_at(
            &p, p.timeouts,
            "the election timeout must be at least %u heartbeats long: it is "
            "%llu ms, and a heartbeat comes every %llu ms",
            RAFT_HEARTBEATS_MIN, (unsigned long long)out->options.election_ms,
            (unsigned long long)out->options.heartbeat_ms);
    }
    return relay_words_fit(&p) && ends_in_time(&p);
}

/* True for an empty file, for example after a failed export. It must not count
 * as a passing scenario. */
static bool is_empty(const char *text)
{
    while (*text == '\n' || *text == '#') {
        text += strcspn(text, "\n");
        text += *text == '\n';
    }
    return *text == 0;
}

char *scenario_text(const char *path, char *error, size_t error_bytes)
{
    static const struct file_limit limit = {"a scenario", FILE_BYTES_MAX};
    struct file_text file;
    if (!file_read(path, limit, &file,
                   (struct file_error){error, error_bytes})) {
        return NULL;
    }
    if (is_empty(file.text)) {
        (void)snprintf(error, error_bytes, "%s: the file has no scenario",
                       path);
        file_free(&file);
        return NULL;
    }
    return file.text;
}

bool scenario_read(const char *path, struct scenario *out, char *error,
                   size_t error_bytes)
{
    char *text = scenario_text(path, error, error_bytes);
    bool ok =
        text != NULL && scenario_parse(path, text, out, error, error_bytes);
    free(text);
    return ok;
}
