/* The parts that reads and writes of shared data have in common. */
#include <string.h>

#include "relay/hub/hub_inner.h"

#define PAGE_BYTES_MAX (256u << 10)

Pb__Path *hub_shared_path(struct hub *h, const struct hub_group *g)
{
    pb__path__init(&h->shared.op.path);
    h->shared.op.path.namespace_ = g->ns->name;
    h->shared.op.path.group = (char *)group_name(g->cached);
    return &h->shared.op.path;
}

Pb__GetShared *hub_shared_read(struct hub *h, const struct hub_group *g)
{
    Pb__GetShared *get = &h->shared.op.get;
    pb__get_shared__init(get);
    get->group = hub_shared_path(h, g);
    get->limit_bytes =
        (uint32_t)min_u64(hub_share_of(h, HUB_SHARED), PAGE_BYTES_MAX);
    return get;
}

bool hub_key_is_own(const char *key)
{
    return strncmp(key, HUB_OWN_KEYS, strlen(HUB_OWN_KEYS)) == 0;
}

Pb__KeyState hub_key_state(const Pb__KeyVersion *v)
{
    Pb__KeyState s = PB__KEY_STATE__INIT;
    s.key = v->key;
    s.revision = v->revision;
    s.value = v->value;
    s.deleted = v->deleted;
    s.expired = v->expired;
    s.writer = v->writer;
    s.based_on = v->base_revision;
    s.id = v->write_id;
    s.ttl_ms = v->ttl_ms;
    s.leader_only = v->leader_only;
    s.wall_ms = v->wall_ms;
    return s;
}
