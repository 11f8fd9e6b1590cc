/* clusters set - changes the map of all clusters, so that no two of them ever
 * serve one namespace.
 *
 *   1. Each cluster gets the wanted map as its next one, the default cluster
 *      first. It stops serving the namespaces that leave it, or refuses.
 *   2. Once no former holder can act, the default cluster makes it the current
 *      one. That decides the change.
 *   3. The others follow, and begin to serve their new namespaces.
 *
 * Each step names the revision that it replaces, and all were read before the
 * first step. So of two runs at once, the overtaken one fails. A run may stop
 * anywhere: the next one starts from the default cluster's current map. */
#include <string.h>
#include <time.h>

#include "cli/admin/cli_clusters.h"
#include "client/calls/calls.h"
#include "client/system.h"

struct map_change {
    struct map_clusters *all;
    bool force;
    uint64_t quiet_ms;        /* until then, a closed session may still lead */
    struct baton_reply reply; /* of the last step */
};

/* The messages are only read. */
static Pb__ClusterMap map_of(const char *text, const char *home, uint32_t own)
{
    Pb__ClusterMap m = PB__CLUSTER_MAP__INIT;
    m.map = (char *)(uintptr_t)text;
    m.home = (char *)(uintptr_t)home;
    m.own = own;
    return m;
}

/* Returns the map from which a cluster starts. An unfinished change that it has
 * was either decided or not, and the default cluster's map tells which. */
static Pb__ClusterMap start_of(const struct map_clusters *all,
                               const struct map_cluster *m)
{
    /* A change begins only if the default and all wanted clusters answered. */
    ASSERT(all->all[0].stored != NULL);
    ASSERT(m->stored != NULL);
    const Pb__ClusterMap *own = m->stored->current;
    const Pb__ClusterMap *decided = all->all[0].stored->current;
    if (m == all->all || m->stored->next == NULL ||
        (m->own[MAP_CURRENT] == PLACEMENT_NOBODY && placement_is_alone(own))) {
        return map_of(own->map, own->home, own->own);
    }
    return map_of(decided->map, decided->home, m->own[MAP_CURRENT]);
}

/* A cluster that no decided map has named stays on its own. */
static Pb__ClusterMap goal_of(const struct map_clusters *all,
                              const struct map_cluster *m)
{
    const Pb__ClusterMap start = start_of(all, m);
    return m->own[MAP_WANTED] == PLACEMENT_NOBODY && placement_is_alone(&start)
               ? start
               : map_of(all->text, all->home, m->own[MAP_WANTED]);
}

/* Repeats a forced step until it has closed all sessions that are in the way.
 * They can't get more, so that ends. */
static bool step(struct map_change *k, struct map_cluster *m,
                 Pb__SetClusterMap *op)
{
    do {
        baton_reply_free(&k->reply);
        op->expected = m->revision;
        if (ops_command(m->b, NULL, &op->base, &k->reply) != BATON_OK) {
            return false;
        }
        m->revision = k->reply.revision;
        k->quiet_ms =
            max_u64(k->quiet_ms, client_now_ms() + (uint64_t)k->reply.detail);
    } while (k->reply.id != 0);
    return true;
}

static bool settle(struct map_change *k, struct map_cluster *m,
                   Pb__ClusterMap current)
{
    Pb__SetClusterMap op = PB__SET_CLUSTER_MAP__INIT;
    op.current = &current;
    return step(k, m, &op);
}

/* A cluster that leaves the map gains nothing, so this is its only step. A
 * later run wouldn't find it, once the change is decided. */
static bool prepare(struct map_change *k, struct map_cluster *m)
{
    Pb__ClusterMap start = start_of(k->all, m);
    Pb__ClusterMap goal = goal_of(k->all, m);
    Pb__SetClusterMap op = PB__SET_CLUSTER_MAP__INIT;
    const bool leaves = m->own[MAP_WANTED] == PLACEMENT_NOBODY;
    op.current = leaves ? &goal : &start;
    op.next = leaves ? NULL : &goal;
    op.force = k->force;
    return step(k, m, &op);
}

static int fail(const struct map_change *k, const struct map_cluster *m)
{
    return cli_cluster_fail(k->all->c, m, k->reply.status, k->reply.message);
}

static void tell_unfinished(const struct cli *c)
{
    cli_say(c, "the change may be unfinished, and its namespaces refused: run "
               "this again, or set the old map");
}

/* Takes back step 1 of the clusters that had it. The default cluster comes
 * first, so that no run can decide the change any more. */
static int cancel(struct map_change *k, struct map_cluster *failed)
{
    const int rc = fail(k, failed);
    const bool unsure = k->reply.status == BATON_UNKNOWN;
    bool good = true;
    for (struct map_cluster *m = k->all->all; good && m <= failed; m++) {
        good = m->stored == NULL || m->revision == m->stored->revision ||
               settle(k, m, start_of(k->all, m));
    }
    if (unsure || !good) {
        tell_unfinished(k->all->c);
    }
    return rc;
}

static void wait_for_quiet(const struct map_change *k)
{
    char text[128];
    if (k->quiet_ms > client_now_ms()) {
        (void)snprintf(text, sizeof text,
                       "waiting %s, until no closed session can still lead",
                       cli_span(k->quiet_ms - client_now_ms()));
        cli_say(k->all->c, text);
    }
    while (client_now_ms() < k->quiet_ms) {
        (void)nanosleep(&(struct timespec){.tv_nsec = 20000000}, NULL);
    }
}

static int change(struct map_change *k)
{
    struct map_clusters *all = k->all;
    for (struct map_cluster *m = all->all; m < all->all + all->n; m++) {
        if (m->stored != NULL && !prepare(k, m)) {
            return cancel(k, m);
        }
    }
    wait_for_quiet(k);
    int rc = CLI_DONE;
    for (struct map_cluster *m = all->all; m < all->all + all->n; m++) {
        if (m->own[MAP_WANTED] == PLACEMENT_NOBODY ||
            settle(k, m, goal_of(all, m))) {
            continue;
        }
        rc = fail(k, m);
        if (m == all->all) {
            break;
        }
    }
    if (rc != CLI_DONE) {
        tell_unfinished(all->c);
    }
    return rc;
}

int cli_clusters_store(struct map_clusters *all, bool force)
{
    struct map_change k = {.all = all, .force = force};
    const int rc = change(&k);
    baton_reply_free(&k.reply);
    if (rc == CLI_DONE && all->c->json) {
        json_put_text(cli_json_begin(), "map", all->text);
        cli_json_end();
    } else if (rc == CLI_DONE) {
        const uint32_t n = all->maps[MAP_WANTED].clusters_n;
        (void)printf("stored the map in %u cluster%s\n", n, n == 1 ? "" : "s");
    }
    return rc;
}
