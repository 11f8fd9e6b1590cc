#include "sim/world/visitor.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/rules/session_seen.h"
#include "sim/world/spaces.h"
#include "sim/world/transport.h"

/* A ticket is floor * SUBJECTS + subject. The floor is the highest revision
 * that any caller knew when the request was made. The subject is a group, or
 * LIST. */
#define LIST     SIM_GROUPS_MAX
#define SUBJECTS (LIST + 1)

static void ask(struct sim_world *w, struct sim_random *r)
{
    struct sim_node *n = &w->nodes[sim_between(r, 1, w->nodes_n)];
    const uint32_t group = (uint32_t)sim_below(r, w->options.groups_n);
    const bool lists = sim_chance(r, 200);
    char path[128];
    (void)snprintf(path, sizeof path, "/v1/%s/%s/%s",
                   lists ? "sessions" : "leader",
                   sim_space_name(sim_space_of(group)), sim_group_name(group));
    if (n->up) {
        sim_transport_http(
            n, w->sessions->answered * SUBJECTS + (lists ? LIST : group), path);
    }
}

static void visit(void *arg, uint64_t random_state, uint64_t unused)
{
    struct sim_world *w = arg;
    struct sim_random r = {random_state};
    (void)unused;
    if (w->quiet || w->epilogue) {
        return;
    }
    if (!w->load_off) {
        ask(w, &r);
    }
    const uint64_t in_us = 1 + sim_seldom(&r, SIM_S / w->options.http_rate);
    sim_world_later(
        w, in_us, &(struct sim_event){.happen = visit, .arg = w, .a = r.state});
}

void sim_visitor_start(struct sim_world *w)
{
    const struct sim_random r =
        sim_random_of(w->options.seed, SIM_FOR_VISITOR, 0);
    if (w->options.http_rate > 0) {
        sim_world_later(
            w, 0, &(struct sim_event){.happen = visit, .arg = w, .a = r.state});
    }
}

/* Returns the first field with this name, whose value is a number in quotes; 0:
 * there is none. */
static uint64_t id_in(struct bytes json, const char *name)
{
    char key[32];
    const size_t key_n = (size_t)snprintf(key, sizeof key, "\"%s\":\"", name);
    const char *at = memmem(json.data, json.n, key, key_n);
    return at == NULL ? 0 : strtoull(at + key_n, NULL, 10);
}

static void check_holder(const struct sim_node *n, uint32_t group,
                         struct bytes json)
{
    struct sim_world *w = n->world;
    const uint64_t revision = id_in(json, "revision");
    const uint64_t session = id_in(json, "session");
    const struct reign r =
        scope_seen_then(scope_seen_at(w->sessions, group, 0, true), revision);
    if (session != r.session ||
        (session != 0 && id_in(json, "epoch") != r.epoch)) {
        sim_world_fail(w, SIM_UNSAFE, "S16",
                       "node %u answers %.*s by HTTP, but session %llu led "
                       "under epoch %llu",
                       n->id, (int)json.n, (const char *)json.data,
                       (unsigned long long)r.session,
                       (unsigned long long)r.epoch);
    }
}

void sim_visitor_answered(const struct sim_node *n, uint64_t ticket,
                          struct bytes json)
{
    struct sim_world *w = n->world;
    const uint64_t floor = ticket / SUBJECTS;
    const uint32_t subject = (uint32_t)(ticket % SUBJECTS);
    const uint64_t revision = id_in(json, "revision");
    /* A refusal has no revision. */
    if (revision == 0 || w->epilogue) {
        return;
    }
    w->coverage.http_at_follower += !sim_node_leads(n);
    if (revision < floor) {
        sim_world_fail(w, SIM_UNSAFE, "S16",
                       "node %u answers by HTTP as of revision %llu, but %llu "
                       "had been committed before it was asked",
                       n->id, (unsigned long long)revision,
                       (unsigned long long)floor);
    }
    if (subject != LIST) {
        check_holder(n, subject, json);
    }
    w->sessions->answered = max_u64(w->sessions->answered, revision);
}
