#include "client/calls/locate.h"

#include <stdio.h>
#include <string.h>

#include "client/calls/member_cache.h"
#include "client/client.h"
#include "client/names/cluster_map.h"
#include "client/names/names.h"
#include "domain/retry.h"

/* After this time without a leader, one node's copy of the map will do: a wrong
 * cluster refuses the namespace. */
#define PATIENCE_MS 1000u

void locate_init(struct baton *b, const char *namespace_name)
{
    struct locate *l = &b->locate;
    if (namespace_name != NULL) {
        names_form(namespace_name, l->namespace_name);
    }
    if (l->namespace_name[0] != '\0' || b->map != NULL) {
        l->phase = LOCATE_WAITS;
    }
}

void locate_warn_in_json(struct baton *b)
{
    (void)pthread_mutex_lock(&b->lock);
    b->locate.as_json = true;
    (void)pthread_mutex_unlock(&b->lock);
}

/* `text` needs no escapes. */
static void warn(const struct baton *b, const char *text)
{
    (void)fprintf(stderr,
                  b->locate.as_json ? "{\"note\":\"%s\"}\n" : "baton: %s\n",
                  text);
}

void locate_greeted(struct baton *b, bool mapped)
{
    struct locate *l = &b->locate;
    if (l->phase != LOCATE_WAITS) {
        return;
    }
    if (!mapped && b->map != NULL) {
        warn(b, "this program has a cluster map that the clusters don't store, "
                "so a program without it can elect a second leader: store it "
                "with `baton clusters set MAP`");
    }
    /* A cluster that the program's own map has chosen refuses if that's wrong.
     */
    l->phase = mapped && l->namespace_name[0] != '\0' &&
                       b->mapped == CLUSTER_MAP_DEFAULT
                   ? LOCATE_ASKS
                   : LOCATE_DONE;
}

void locate_step(struct baton *b)
{
    struct locate *l = &b->locate;
    if (l->phase != LOCATE_ASKS || l->asked) {
        return;
    }
    Pb__GetClusterMap op = PB__GET_CLUSTER_MAP__INIT;
    op.namespace_ = l->namespace_name;
    op.consistency =
        l->stale ? PB__CONSISTENCY__STALE : PB__CONSISTENCY__LINEARIZABLE;
    const Pb__ClientRequest request = request_of(&op.base);
    const struct baton_call call = {
        .timeout_ms =
            (uint32_t)min_u64(PATIENCE_MS, b->options.timeout_ms / 2 + 1)};
    struct ask ask = ask_of(&request);
    ask.call = &call;
    l->asked = call_make(b, &ask, FOR_LOCATE) != NULL;
}

static void change_cluster(struct baton *b, const char *endpoints)
{
    struct route route;
    if (route_init(&route, endpoints, "", NULL, 0) != 0) {
        return; /* the default cluster's refusals show the addresses */
    }
    ASSERT(b->lease.id == 0);
    ASSERT(b->links_lost == 0);
    for (uint32_t i = 0; i < b->route.endpoints_n; i++) {
        if (b->links[i].link != NULL) {
            link_close(b->links[i].link);
        }
    }
    memset(b->links, 0, sizeof b->links);
    b->route = route;
    member_cache_close(b->members);
    b->members = member_cache_open(NULL, &route);
    b->cluster = 0;
    b->bootstrap.id = 0;
    b->last_why[0] = '\0';
    if (b->map != NULL) {
        warn(b, "this program's own cluster map contradicts the stored one, "
                "which it follows: remove the setting, or correct it by `baton "
                "clusters`");
    }
}

/* After a refusal, the waiting calls get the same one from the node. */
void locate_answered(struct baton *b, const struct answer *a)
{
    struct locate *l = &b->locate;
    l->asked = false;
    b->calls.changed = true;
    if (status_is_temporary(a->status)) {
        l->stale = !l->stale;
        return;
    }
    l->phase = LOCATE_DONE;
    void *memory = NULL;
    const Pb__ClientMessage *m = answer_decode(a, &memory);
    if (m != NULL && m->result_case == PB__CLIENT_MESSAGE__RESULT_CLUSTER_MAP &&
        m->cluster_map->own == 0 && m->cluster_map->owner != 0) {
        change_cluster(b, m->cluster_map->endpoints);
    }
    free(memory);
}
