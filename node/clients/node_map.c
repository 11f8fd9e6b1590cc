#include <stdio.h>
#include <string.h>

#include "node/node_state.h"

/* A message has space for some of a cluster's addresses. */
#define SHOWN_BYTES_MAX 160

bool node_is_mapped(const struct node *n)
{
    return placement_is_stored(n->registry);
}

bool node_map_serves(const struct node *n, struct bytes namespace_name,
                     struct refusal *out)
{
    int64_t owner = 0;
    const uint32_t reason =
        placement_judge(n->registry, namespace_name, &owner);
    if (reason != REASON_NONE) {
        *out = (struct refusal){BATON_NOT_ALLOWED, reason, owner};
    }
    return reason == REASON_NONE;
}

void node_map_text(const struct node *n, struct refusal refusal, char *out,
                   size_t out_bytes)
{
    struct bytes at = {NULL, 0};
    if (refusal.reason == REASON_OTHER_CLUSTER) {
        at = placement_endpoints(n->registry, (uint32_t)refusal.detail);
    }
    if (at.n > SHOWN_BYTES_MAX) {
        at.n = SHOWN_BYTES_MAX;
        while (at.n > 0 && at.data[at.n] != ',') {
            at.n--;
        }
    }
    if (at.n == 0) {
        (void)status_text(refusal.status, refusal.reason, refusal.detail, out,
                          out_bytes);
        return;
    }
    (void)snprintf(out, out_bytes,
                   "The cluster map gives this namespace to the %scluster at "
                   "%.*s: connect there, or correct this program's own map "
                   "(`baton clusters` shows the stored one).",
                   refusal.detail == 0 ? "default " : "", (int)at.n,
                   (const char *)at.data);
}

/* --- changes -------------------------------------------------------------- */

/* The registry would refuse it, too, but its reply can't hold a name. */
static void refuse_in_use(struct node *n, uint64_t conn, uint64_t id,
                          const char *name)
{
    char text[400];
    Pb__ClientMessage m;
    (void)snprintf(
        text, sizeof text,
        "Namespace \"%s\" would leave this cluster, but has "
        "sessions, shared data or a quota here: stop its programs and "
        "erase it, or use --force. Set its quota again after the move.",
        name);
    answer_init(n, &m, id);
    m.status = PB__STATUS__CONFLICT;
    m.reason = REASON_NAMESPACE_IN_USE;
    m.message = text;
    n->counters.commands_refused++;
    (void)answer_send(n, conn, &m);
}

bool node_map_admits(struct node *n, uint64_t conn,
                     const Pb__ClientRequest *request)
{
    Pb__SetClusterMap *c = request->command->set_cluster_map;
    char name[NAME_BYTES_MAX + 1];
    c->n_sessions = 0;
    /* A new leader may lack an entry that this request repeats. */
    if (!node_leads(n)) {
        answer_not_leader(n, conn, request->id);
        return false;
    }
    if (c->force) {
        c->sessions = arena_alloc(&n->input, SWEEP_MAX * sizeof *c->sessions);
        if (c->sessions != NULL) {
            c->n_sessions = placement_evictees(n->registry, c, c->sessions);
        }
    } else if (c->expected == placement_revision(n->registry) &&
               placement_obstacle(n->registry, c, name)) {
        refuse_in_use(n, conn, request->id, name);
        return false;
    }
    return true;
}

void node_map_changed(struct node *n)
{
    Pb__Watch watch;
    struct watch_asker asker;
    struct refusal refusal;
    uint32_t cursor = 0;
    while (placement_is_stored(n->registry) &&
           watches_next(n->watches, &cursor, &asker, &watch)) {
        turn_charge(n, WORK_LOOK, 1);
        if (!node_map_serves(n, codec_text(watch.namespace_), &refusal)) {
            answer_refuse(n, asker.conn, asker.id, refusal);
            watches_close(n->watches, asker.conn, asker.id);
        }
    }
}

/* --- answers -------------------------------------------------------------- */

static void *take(struct node *n, size_t bytes)
{
    void *at = arena_alloc(&n->answer, bytes);
    ASSERT(at != NULL); /* the arena holds a page of any answer */
    return at;
}

Pb__Placement *node_map_whole(struct node *n)
{
    return placement_describe(n->registry,
                              take(n, sizeof(struct placement_message)));
}

Pb__ClusterMapResult *node_map_result(struct node *n,
                                      struct bytes namespace_name)
{
    Pb__ClusterMapResult *out = take(n, sizeof *out);
    Pb__Placement *whole = node_map_whole(n);
    pb__cluster_map_result__init(out);
    out->own = whole->current->own;
    out->stored = !placement_is_alone(whole->current);
    if (namespace_name.n == 0) {
        out->whole = whole;
        return out;
    }
    out->owner = placement_owner(n->registry, namespace_name);
    const struct bytes at = placement_endpoints(n->registry, out->owner);
    out->endpoints = take(n, at.n + 1);
    memcpy(out->endpoints, at.data, at.n);
    out->endpoints[at.n] = '\0';
    return out;
}
