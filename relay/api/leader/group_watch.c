/* Keeps a watch for each namespace with listeners (group_watch.h). */
#include "relay/api/leader/group_watch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/events.h"
#include "client/names/names.h"
#include "client/system.h"
#include "client/watches/watches.h"
#include "relay/api/backend_inner.h"

#define SCAN_MS 1000
/* A node sends all of a group's sessions when we add the group. So a group
 * stays for this long after its last listener, whose next request usually
 * follows at once. */
#define LINGER_MS 2000

struct watched_namespace {
    struct list_node node;
    struct backend_client *client;
    uint64_t tag;
    struct list groups;
    char failure[BATON_MESSAGE_BYTES]; /* empty while the watch runs */
    char name[NAME_BYTES_MAX + 1];
};

struct watched_group {
    struct list_node node;
    struct watched_namespace *ns;
    struct list listeners;
    uint64_t left_ms; /* when a listener last left */
    bool refused; /* the node has no space for the group; libbaton retries */
    char name[NAME_BYTES_MAX + 1];
};

void group_watch_init(struct group_watches *all)
{
    list_init(&all->namespaces);
}

/* --- groups --------------------------------------------------------------- */

static struct group_watches *watches_of(const struct watched_namespace *ns)
{
    return &ns->client->backend->group_watches;
}

static struct watched_group *find_group(const struct watched_namespace *ns,
                                        const char *name)
{
    const struct map *groups = &watches_of(ns)->groups;
    const uint64_t key = order_name(ns->tag, name);
    struct watched_group *g = map_get(groups, key);
    while (g != NULL && (g->ns != ns || strcmp(g->name, name) != 0)) {
        g = map_next(groups, key, g);
    }
    return g;
}

/* Each addition to the watch's set has a new number; 0 removes the group. */
static void add_to_set(const struct watched_group *g)
{
    ops_watch_group(g->ns->client->baton, g->ns->tag, g->name,
                    ++watches_of(g->ns)->last_number);
}

static void free_group(struct watched_group *g)
{
    ops_watch_group(g->ns->client->baton, g->ns->tag, g->name, 0);
    (void)map_take(&watches_of(g->ns)->groups, order_name(g->ns->tag, g->name),
                   g);
    list_remove(&g->node);
    free(g);
}

static void notify(struct watched_group *g, const Pb__Event *e)
{
    for (struct list_node *n = list_first(&g->listeners); n != NULL;
         n = list_after(&g->listeners, n)) {
        struct group_listener *listener =
            LIST_OWNER(n, struct group_listener, node);
        listener->changed(listener, e);
    }
}

/* --- namespaces ----------------------------------------------------------- */

static void fail_watch(struct watched_namespace *ns, const char *why)
{
    (void)snprintf(ns->failure, sizeof ns->failure,
                   "this relay can't watch the namespace: %s", why);
    for (struct list_node *n = list_first(&ns->groups); n != NULL;
         n = list_after(&ns->groups, n)) {
        notify(LIST_OWNER(n, struct watched_group, node), NULL);
    }
}

static void start_watch(struct watched_namespace *ns)
{
    const struct baton_watch watch = {.tag = ns->tag,
                                      .namespace_name = ns->name};
    const enum baton_status status = ops_watch(
        ns->client->baton, &watch, &(struct watch_groups){.set = true});
    if (status != BATON_OK) {
        fail_watch(ns, status_name(status));
        return;
    }
    ns->failure[0] = 0;
    for (struct list_node *n = list_first(&ns->groups); n != NULL;
         n = list_after(&ns->groups, n)) {
        add_to_set(LIST_OWNER(n, struct watched_group, node));
    }
}

/* A namespace that has moved to another cluster gets another watch. */
static struct watched_namespace *need_namespace(struct backend_client *c,
                                                const char *name)
{
    struct group_watches *all = &c->backend->group_watches;
    for (struct list_node *n = list_first(&all->namespaces); n != NULL;
         n = list_after(&all->namespaces, n)) {
        struct watched_namespace *ns =
            LIST_OWNER(n, struct watched_namespace, node);
        if (ns->client == c && strcmp(ns->name, name) == 0) {
            return ns;
        }
    }
    struct watched_namespace *ns = calloc(1, sizeof *ns);
    ASSERT(ns != NULL);
    ns->client = c;
    ns->tag = GROUP_WATCH_TAG | ++all->last_number;
    (void)snprintf(ns->name, sizeof ns->name, "%s", name);
    list_init(&ns->groups);
    list_append(&all->namespaces, &ns->node);
    map_put(&all->by_tag, ns->tag, ns);
    start_watch(ns);
    return ns;
}

/* May free the namespace. */
static void scan_namespace(struct watched_namespace *ns, uint64_t now_ms)
{
    bool is_used = false;
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&ns->groups); n != NULL; n = next) {
        struct watched_group *g = LIST_OWNER(n, struct watched_group, node);
        next = list_after(&ns->groups, n);
        if (list_first(&g->listeners) == NULL &&
            now_ms >= g->left_ms + LINGER_MS) {
            free_group(g);
        } else {
            is_used = true;
        }
    }
    if (!is_used) {
        (void)baton_unwatch(ns->client->baton, ns->tag);
        (void)map_take(&watches_of(ns)->by_tag, ns->tag, ns);
        list_remove(&ns->node);
        free(ns);
    } else if (ns->failure[0] != 0) {
        start_watch(ns);
    }
}

uint64_t group_watch_tick(struct group_watches *all, uint64_t now_ms)
{
    if (list_first(&all->namespaces) == NULL) {
        return UINT64_MAX;
    }
    if (now_ms >= all->next_scan_ms) {
        struct list_node *next = NULL;
        for (struct list_node *n = list_first(&all->namespaces); n != NULL;
             n = next) {
            next = list_after(&all->namespaces, n);
            scan_namespace(LIST_OWNER(n, struct watched_namespace, node),
                           now_ms);
        }
        all->next_scan_ms = now_ms + SCAN_MS;
    }
    return all->next_scan_ms;
}

/* --- listeners ------------------------------------------------------------ */

void group_watch_add(struct backend_client *c, struct baton_scope scope,
                     struct group_listener *listener)
{
    struct watched_namespace *ns = need_namespace(c, scope.namespace_name);
    struct watched_group *g = find_group(ns, scope.group);
    if (g == NULL) {
        g = calloc(1, sizeof *g);
        ASSERT(g != NULL);
        g->ns = ns;
        (void)snprintf(g->name, sizeof g->name, "%s", scope.group);
        list_init(&g->listeners);
        list_append(&ns->groups, &g->node);
        map_put(&watches_of(ns)->groups, order_name(ns->tag, g->name), g);
        add_to_set(g);
    }
    listener->group = g;
    list_append(&g->listeners, &listener->node);
}

void group_watch_remove(struct group_listener *listener)
{
    listener->group->left_ms = client_now_ms();
    list_remove(&listener->node);
}

const char *group_watch_failure(const struct group_listener *listener)
{
    const struct watched_group *g = listener->group;
    return g->refused ? "the cluster watches too many groups: try again later"
                      : setting_given(g->ns->failure);
}

static void take_change(const struct watched_namespace *ns, const Pb__Event *e)
{
    /* A group from an older release may have another spelling. */
    char name[NAME_BYTES_MAX + 1];
    names_form(e->group, name);
    struct watched_group *g = find_group(ns, name);
    if (g != NULL) {
        notify(g, e);
    }
}

void group_watch_event(struct backend_client *c, const struct baton_event *e)
{
    struct watched_namespace *ns =
        map_get(&c->backend->group_watches.by_tag, e->tag);
    if (ns == NULL) {
        return;
    }
    /* A group's events begin only when it's synced, also after a reset. */
    const bool refused = e->type == BATON_WATCH_RESET && e->status != BATON_OK;
    if (e->type == BATON_WATCH_FAILED) {
        fail_watch(ns, e->message);
    } else if (e->type == BATON_WATCH_EVENT) {
        take_change(ns, (const Pb__Event *)client_polled(c->baton));
    } else if (e->scope[0] != 0 && (refused || e->type == BATON_WATCH_SYNCED)) {
        const Pb__GroupMark *mark =
            (const Pb__GroupMark *)client_polled(c->baton);
        struct watched_group *g = find_group(ns, mark->group);
        if (g != NULL) {
            g->refused = refused;
            notify(g, NULL);
        }
    }
}
