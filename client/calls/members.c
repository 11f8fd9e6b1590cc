#include "client/calls/members.h"

#include "client/calls/member_cache.h"
#include "client/client.h"
#include "domain/generation.h"

void members_take(struct baton *b, const Pb__MemberList *m)
{
    struct member_list list;
    member_list_decode(m, &list);
    member_cache_put(b->members, &list);
}

/* If a member has answered at a configured address, that is the operator's way
 * to it, such as a proxy. */
static bool is_configured(const struct route *r, uint32_t node)
{
    for (uint32_t i = 0; i < r->configured_n; i++) {
        if (r->endpoints[i].node == node) {
            return true;
        }
    }
    return false;
}

route_set members_add_to_route(struct baton *b)
{
    struct member_list list;
    route_set in_use = b->links_lost;
    route_set members = 0;
    member_cache_get(b->members, &list);
    for (uint32_t at = 0; at < b->route.endpoints_n; at++) {
        in_use |= b->links[at].link != NULL ? 1u << at : 0;
    }
    for (uint32_t i = 0; i < list.n; i++) {
        const struct member_endpoint *m = &list.members[i];
        const uint32_t at =
            is_configured(&b->route, m->node)
                ? ROUTE_NONE
                : route_learn(&b->route, m->address, in_use | members);
        members |= at != ROUTE_NONE ? 1u << at : 0;
    }
    return members;
}

void members_step(struct baton *b, uint64_t now_ms)
{
    if (!b->route.wants_others) {
        return;
    }
    b->route.wants_others = false;
    const route_set members = members_add_to_route(b);
    for (uint32_t at = 0; at < b->route.endpoints_n; at++) {
        const struct route_endpoint *e = &b->route.endpoints[at];
        if ((members >> at & 1) != 0 && e->learned &&
            now_ms >= e->not_before_ms) {
            (void)links_ready(b, at, now_ms);
        }
    }
}

bool members_admit(const struct baton *b, uint32_t at,
                   const struct link_peer *peer)
{
    struct member_list list;
    if (at < b->route.configured_n) {
        return true;
    }
    member_cache_get(b->members, &list);
    /* Older nodes send no list. */
    if (list.n == 0 || member_list_has(&list, peer->incarnation)) {
        return true;
    }
    /* A node or the operator has named this address. Its server may be newer
     * than the list: a node that waits to join, or a recovered one. */
    return !b->route.endpoints[at].learned &&
           (links_any_up(b) || generation_follows(peer->cluster, b->cluster));
}
