#include "sim/library/watcher.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/relay/relay_world.h"
#include "sim/workers/worker.h"

#define STATUS_FORBIDDEN 403

/* A relay refuses a watch within 6 s. */
#define FIRST_MS 8000u
/* of all blocks */
#define HANG_UP_PERMILLE 10u
/* of those hang-ups */
#define AWAY_PERMILLE    300u
#define ANOTHER_PERMILLE 200u
#define AWAY_MAX_MS      5000u
/* While faults last, a hang-up costs the time away and 15 s at a broken relay.
 * A later one than this wouldn't fit into the promised 30 s. */
#define LAST_HANG_UP_US (10 * SIM_S)

static struct sim_world *world_of(const struct http_watcher *w)
{
    return w->route.process->world;
}

static void draw_query(struct http_watcher *w)
{
    static const char *const users[] = {"", "", WORKER_GROUP, "u0"};
    static const char *const types[] = {"leader", "leader,presence",
                                        "leader,presence,state,message"};
    struct sim_random *random = &w->route.process->client->random;
    w->seen.user = users[sim_below(random, countof(users))];
    w->seen.types = types[sim_below(random, countof(types))];
    w->seen.synced = false;
    w->id[0] = 0;
}

void watcher_init(struct http_watcher *w, const char *name,
                  const struct relay_route *route)
{
    *w = (struct http_watcher){.route = *route, .seen.name = name};
    draw_query(w);
}

void watcher_fini(struct http_watcher *w)
{
    feed_seen_fini(&w->seen);
}

static bool progress_is_due(const struct sim_world *w)
{
    return w->faults_last && w->served_us != 0 &&
           w->now_us > w->served_us + LAST_HANG_UP_US;
}

static void hang_up_sometimes(struct http_watcher *w)
{
    struct sim_process *p = w->route.process;
    struct sim_random *random = &p->client->random;
    if (!process_has_load(p) || progress_is_due(p->world) ||
        !sim_chance(random, HANG_UP_PERMILLE)) {
        return;
    }
    relay_route_retry(&w->route);
    w->route.due_ms = p->now_ms;
    if (sim_chance(random, AWAY_PERMILLE)) {
        w->route.due_ms += sim_below(random, AWAY_MAX_MS);
    }
    if (sim_chance(random, ANOTHER_PERMILLE)) {
        draw_query(w);
    }
}

/* A relay forbids a watch only after the cluster has refused it something. */
static bool is_refusal(const struct http_watcher *w, long status)
{
    return status == ROUTE_UNAVAILABLE ||
           (status == STATUS_FORBIDDEN &&
            world_of(w)->coverage.relay_access_refused > 0);
}

static void take_data(struct http_watcher *w, const char *json)
{
    json_t *event = json_loads(json, 0, NULL);
    ASSERT(event != NULL);
    process_log(w->route.process, "%s sees %s", w->seen.name, json);
    if (strcmp(relay_route_text(event, "type"), "end") == 0) {
        ASSERT(is_refusal(w, (long)relay_route_number(event, "code")));
        relay_route_retry(&w->route);
    } else {
        feed_oracle_got(world_of(w)->relays->feeds, &w->seen, event);
    }
    json_decref(event);
}

static void take_line(struct http_watcher *w, const char *line)
{
    if (!w->begun) {
        const long status = strtol(line, NULL, 10);
        ASSERT(status == ROUTE_OK || is_refusal(w, status));
        w->begun = status == ROUTE_OK;
        if (!w->begun) {
            relay_route_retry(&w->route);
        }
    } else if (strncmp(line, "id: ", 4) == 0) {
        (void)snprintf(w->id, sizeof w->id, "%s", line + 4);
    } else if (strncmp(line, "data: ", 6) == 0) {
        take_data(w, line + 6);
    } else if (line[0] == 0) {
        hang_up_sometimes(w);
    }
}

/* A frame has whole blocks. */
void watcher_take(struct http_watcher *w, const struct process_input *in)
{
    if (!relay_route_take(&w->route, in)) {
        return;
    }
    char *text = process_text(in->body);
    w->route.due_ms = w->route.process->now_ms + WATCHER_SILENCE_MS;
    for (char *rest = text; w->route.waits && rest != NULL && rest[0] != 0;) {
        take_line(w, strsep(&rest, "\n"));
    }
    free(text);
}

uint64_t watcher_turn(struct http_watcher *w)
{
    struct relay_route *r = &w->route;
    world_of(w)->coverage.feed_silences +=
        r->waits && w->begun && r->process->now_ms >= r->due_ms;
    if (relay_route_is_due(r)) {
        (void)snprintf(r->text, sizeof r->text, "/v1/watch?types=%s%s%s\n%s",
                       w->seen.types, w->seen.user[0] != 0 ? "&user=" : "",
                       w->seen.user, w->id);
        process_log(r->process, "%s watches %s of \"%s\" at r%u after \"%s\"",
                    w->seen.name, w->seen.types, w->seen.user,
                    r->relay % world_of(w)->options.relays_n, w->id);
        w->begun = false;
        relay_route_ask(r, FIRST_MS);
    }
    return r->due_ms;
}
