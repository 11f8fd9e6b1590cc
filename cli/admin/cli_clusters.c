/* clusters - shows the stored cluster map, and finds the clusters that a change
 * of it concerns. */
#include "cli/admin/cli_clusters.h"

#include <stdlib.h>
#include <string.h>

#include "cli/setup/cli_context.h"
#include "client/client.h"
#include "domain/retry.h"

/* --- reading -------------------------------------------------------------- */

int cli_cluster_fail(const struct cli *c, const struct map_cluster *m,
                     enum baton_status status, const char *why)
{
    char text[3 * BATON_MESSAGE_BYTES];
    (void)snprintf(text, sizeof text, "the cluster at %.300s: %s", m->endpoints,
                   why);
    return cli_fail(c, status, text);
}

static void read_cluster(struct map_cluster *m)
{
    Pb__GetClusterMap op = PB__GET_CLUSTER_MAP__INIT;
    const Pb__ClientRequest request = request_of(&op.base);
    const struct ask ask = ask_of(&request);
    struct answer answer;
    m->status = client_ask(m->b, &ask, &answer);
    const Pb__ClientMessage *got = answer_decode(&answer, &m->memory);
    (void)snprintf(m->why, sizeof m->why, "%s",
                   m->status == BATON_UNSUPPORTED
                       ? "its nodes are too old to store a map: upgrade them"
                       : answer.message);
    answer_free(&answer);
    if (m->status != BATON_OK) {
        return;
    }
    if (got->result_case != PB__CLIENT_MESSAGE__RESULT_CLUSTER_MAP ||
        got->cluster_map->whole == NULL ||
        got->cluster_map->whole->current == NULL) {
        m->status = BATON_UNSUPPORTED;
        (void)snprintf(m->why, sizeof m->why, "its answer lacks the map");
        return;
    }
    m->stored = got->cluster_map->whole;
    m->revision = m->stored->revision;
    m->id = client_cluster(m->b);
}

static void close_cluster(struct map_clusters *all, struct map_cluster *m)
{
    if (m->b != all->c->b) {
        (void)baton_close(m->b, BATON_LEAVE_CLOSE,
                          m->stored == NULL ? 0 : 2000);
    }
    free(m->memory);
}

static struct map_cluster *add_cluster(struct map_clusters *all,
                                       const char *endpoints)
{
    ASSERT(all->n < countof(all->all));
    struct map_cluster *m = &all->all[all->n++];
    *m = (struct map_cluster){
        .endpoints = endpoints,
        .b = all->n == 1 ? all->c->b : NULL,
        .own = {PLACEMENT_NOBODY, PLACEMENT_NOBODY, PLACEMENT_NOBODY}};
    if (m->b == NULL) {
        m->status =
            cli_open_beside(all->c, endpoints, &m->b, m->why, sizeof m->why);
    }
    if (m->status == BATON_OK) {
        read_cluster(m);
    }
    return m;
}

static bool is_map(const Pb__ClusterMap *m, const Pb__ClusterMap *of,
                   uint32_t own)
{
    return m != NULL && m->own == own && strcmp(m->map, of->map) == 0;
}

/* Returns a cluster of a stored map. A cluster may have other
 * addresses by now, so its own word comes first. */
static struct map_cluster *find_cluster(struct map_clusters *all,
                                        enum map_age age, uint32_t number)
{
    const Pb__Placement *first = all->all[0].stored;
    const Pb__ClusterMap *map = age == MAP_NEXT ? first->next : first->current;
    const char *endpoints = all->maps[age].clusters[number].endpoints;
    for (uint32_t i = 1; i < all->n; i++) {
        const Pb__Placement *p = all->all[i].stored;
        if (p == NULL ? strcmp(all->all[i].endpoints, endpoints) == 0
                      : is_map(p->current, map, number) ||
                            is_map(p->next, map, number)) {
            return &all->all[i];
        }
    }
    struct map_cluster *m = add_cluster(all, endpoints);
    for (struct map_cluster *other = all->all; other < m; other++) {
        if (m->stored != NULL && other->id == m->id &&
            other->revision == m->revision) {
            close_cluster(all, m);
            all->n--;
            return other;
        }
    }
    return m;
}

/* Finds the clusters of one of the default cluster's maps. */
static void find_clusters(struct map_clusters *all, enum map_age age,
                          const Pb__ClusterMap *stored)
{
    char error[1024];
    struct cluster_map *map = &all->maps[age];
    if (stored == NULL) {
        return;
    }
    const struct cluster_settings from = {{stored->map, "the stored map"},
                                          {stored->home, "its default"}};
    if (!cluster_map_read(map, &from, error, sizeof error)) {
        cli_say(all->c, error); /* `set` can still replace it */
        map->clusters_n = 1;
        map->patterns_n = 0;
    }
    for (uint32_t i = 1; i < map->clusters_n; i++) {
        struct map_cluster *m = find_cluster(all, age, i);
        m->own[age] = m == all->all ? 0 : i;
    }
}

static int read_default(struct map_clusters *all, bool force)
{
    char text[BATON_MESSAGE_BYTES];
    struct map_cluster *m = add_cluster(all, all->home);
    if (m->stored == NULL) {
        return cli_fail(all->c, m->status, m->why);
    }
    memset(m->own, 0, sizeof m->own);
    const Pb__ClusterMap *current = m->stored->current;
    if (current->own == 0 || (force && current->own == PLACEMENT_NOBODY)) {
        return CLI_DONE;
    }
    (void)snprintf(text, sizeof text,
                   "this isn't the default cluster: use --endpoints %.300s%s",
                   current->home,
                   current->own == PLACEMENT_NOBODY
                       ? ", or make it one by `set '' --force`"
                       : "");
    return cli_fail(all->c, BATON_CONFLICT, text);
}

/* --- showing -------------------------------------------------------------- */

static const char *state_of(const struct map_clusters *all,
                            const struct map_cluster *m)
{
    if (m->stored == NULL) {
        return status_is_temporary(m->status) ? "unreachable" : "refuses";
    }
    if (m->stored->next != NULL) {
        return "changing";
    }
    return is_map(m->stored->current, all->all[0].stored->current,
                  m->own[MAP_CURRENT])
               ? "ok"
               : "differs";
}

static void show_cluster(const struct map_clusters *all,
                         const struct map_cluster *m, struct cli_table *t,
                         struct json_writer *w)
{
    char patterns[PLACEMENT_MAP_BYTES_MAX + 3] = "*|";
    const size_t at = m == all->all ? 2 : 0;
    if (cluster_map_patterns(&all->maps[MAP_CURRENT], m->own[MAP_CURRENT],
                             patterns + at, sizeof patterns - at) == 0 &&
        at > 0) {
        patterns[1] = '\0';
    }
    if (w == NULL) {
        cli_table_add(t, "%s", patterns);
        cli_table_add(t, "%s", m->endpoints);
        cli_table_add(t, "%s", state_of(all, m));
        return;
    }
    json_object_begin(w);
    json_put_text(w, "namespaces", patterns);
    json_put_text(w, "endpoints", m->endpoints);
    json_put_text(w, "state", state_of(all, m));
    json_object_end(w);
}

static int show(struct map_clusters *all)
{
    static const char *const heads[] = {"NAMESPACES", "ENDPOINTS", "STATE"};
    const struct cli *c = all->c;
    int rc = read_default(all, false);
    if (rc != CLI_DONE) {
        return rc;
    }
    const Pb__Placement *first = all->all[0].stored;
    find_clusters(all, MAP_CURRENT, first->current);
    struct cli_table *t = cli_table_make(heads, (int)countof(heads));
    struct json_writer *w = c->json ? cli_json_begin() : NULL;
    if (w != NULL) {
        json_put_text(w, "map", first->current->map);
        json_key(w, "clusters");
        json_array_begin(w);
    }
    for (uint32_t i = 0; i < all->n; i++) {
        show_cluster(all, &all->all[i], t, w);
    }
    if (w != NULL) {
        json_array_end(w);
        cli_json_end();
    } else {
        cli_table_print(t, stdout);
    }
    cli_table_free(t);
    for (uint32_t i = 0; i < all->n; i++) {
        const struct map_cluster *m = &all->all[i];
        if (m->stored == NULL) {
            rc = cli_cluster_fail(c, m, m->status, m->why);
        } else if (strcmp(state_of(all, m), "ok") != 0) {
            rc =
                cli_cluster_fail(c, m, BATON_CONFLICT,
                                 "it has another map, or an unfinished change: "
                                 "run `baton clusters set MAP`");
        }
    }
    return rc;
}

/* --- before a change ------------------------------------------------------ */

/* Returns why a cluster of the wanted map can't take its place, or NULL. */
static const char *fault_of(const struct map_clusters *all,
                            const struct map_cluster *m, bool force)
{
    for (const struct map_cluster *other = all->all; other < m; other++) {
        if (other->id == m->id) {
            return "the map has this cluster twice, or two clusters have the "
                   "same name: list the same addresses for one cluster";
        }
    }
    const Pb__ClusterMap *current = m->stored->current;
    const bool is_free =
        placement_is_alone(current) || current->own == PLACEMENT_NOBODY;
    const bool is_ours =
        m->own[MAP_CURRENT] != PLACEMENT_NOBODY ||
        (current->own != 0 && cluster_map_overlap(current->home, all->home));
    return is_free || is_ours || force
               ? NULL
               : "it belongs to the map of another default cluster: remove it "
                 "there, or use --force";
}

/* Only a cluster that the wanted map lacks can be left out. */
static int judge_cluster(const struct map_clusters *all,
                         const struct map_cluster *m, bool force)
{
    char text[2 * BATON_MESSAGE_BYTES];
    const bool wanted = m->own[MAP_WANTED] != PLACEMENT_NOBODY;
    if (m->stored != NULL) {
        const char *fault = wanted ? fault_of(all, m, force) : NULL;
        return fault == NULL
                   ? CLI_DONE
                   : cli_cluster_fail(all->c, m, BATON_CONFLICT, fault);
    }
    if (wanted) {
        return cli_cluster_fail(all->c, m, m->status, m->why);
    }
    if (!force && m->own[MAP_CURRENT] != PLACEMENT_NOBODY) {
        (void)snprintf(text, sizeof text,
                       "%s (if it is gone for good, use --force)", m->why);
        return cli_cluster_fail(all->c, m, m->status, text);
    }
    (void)snprintf(text, sizeof text,
                   "the cluster at %.300s isn't told of the change: keep it "
                   "stopped, since it may still serve its old namespaces",
                   m->endpoints);
    cli_say(all->c, text);
    return CLI_DONE;
}

static int set(struct map_clusters *all, bool force)
{
    const struct cluster_map *wanted = &all->maps[MAP_WANTED];
    int rc = read_default(all, force);
    if (rc != CLI_DONE) {
        return rc;
    }
    for (uint32_t i = 1; i < wanted->clusters_n; i++) {
        add_cluster(all, wanted->clusters[i].endpoints)->own[MAP_WANTED] = i;
    }
    const Pb__Placement *first = all->all[0].stored;
    if (first->current->own == 0) {
        find_clusters(all, MAP_CURRENT, first->current);
        find_clusters(all, MAP_NEXT, first->next);
    }
    for (uint32_t i = 1; rc == CLI_DONE && i < all->n; i++) {
        rc = judge_cluster(all, &all->all[i], force);
    }
    return rc == CLI_DONE ? cli_clusters_store(all, force) : rc;
}

/* `text` is NULL if the map is only shown. */
static int take_map(struct map_clusters *all, const char *text)
{
    char error[1024];
    struct route route;
    const struct cluster_settings from = {
        {text != NULL ? text : "", "MAP"},
        cluster_map_endpoints((struct cluster_setting){
            all->c->endpoints, context_source("endpoints")})};
    if (route_init(&route, from.endpoints.text, from.endpoints.source, error,
                   sizeof error) != 0 ||
        !cluster_map_read(&all->maps[MAP_WANTED], &from, error, sizeof error)) {
        return cli_usage(all->c, "%s", error);
    }
    cluster_map_addresses(&route, all->home);
    return cluster_map_write(&all->maps[MAP_WANTED], all->home, all->text,
                             sizeof all->text)
               ? CLI_DONE
               : cli_usage(all->c, "MAP is longer than 4096 bytes: use a "
                                   "prefix, such as team-*");
}

int cli_clusters(struct cli *c)
{
    bool force = false;
    const struct option_row options[] = {{"--force", OPTION_FLAG, &force},
                                         {NULL, 0, NULL}};
    const char *args[CLI_POSITIONAL_MAX];
    int n = 0;
    int rc = cli_parse(c, options, 2, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (n == 0 ? force : n != 2 || strcmp(args[0], "set") != 0) {
        return cli_usage(c, "expected nothing, or `set MAP [--force]`");
    }
    if (c->cluster_of != NULL) {
        return cli_usage(c, "this verb asks the default cluster: leave out "
                            "--cluster-of");
    }
    struct map_clusters *all = client_alloc(sizeof *all);
    all->c = c;
    c->cluster_map = ""; /* only the argument may change the stored map */
    rc = cli_settle(c);
    rc = rc == CLI_DONE ? take_map(all, n == 0 ? NULL : args[1]) : rc;
    rc = rc == CLI_DONE ? cli_connect_acting(c) : rc;
    if (rc == CLI_DONE) {
        rc = n == 0 ? show(all) : set(all, force);
    }
    for (uint32_t i = 0; i < all->n; i++) {
        close_cluster(all, &all->all[i]);
    }
    free(all);
    return rc;
}
