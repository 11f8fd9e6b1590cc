#include "client/watches/watch_events.h"

struct event_node *watch_event_make(enum baton_event_type type,
                                    struct watch_place at)
{
    struct event_node *n = event_make(type);
    n->event.tag = at.tag;
    n->event.revision = at.revision;
    return n;
}

static const char *kind_name(const Pb__Event *e)
{
    const ProtobufCEnumValue *v = protobuf_c_enum_descriptor_get_value(
        &pb__event_kind__descriptor, (int)e->kind);
    return v != NULL ? v->name : "UNKNOWN";
}

static const char *device_of(const Pb__Event *e)
{
    /* The event of a group scope also names the device of its holder. */
    return e->group_scope ? "" : e->device;
}

void watch_event_push(struct baton *b, struct watch_place at,
                      const Pb__Event *e, bool more)
{
    struct event_node *n = watch_event_make(BATON_WATCH_EVENT, at);
    n->event.more = more;
    n->event.session = e->session;
    n->event.epoch = e->epoch;
    n->event.previous_session = e->previous_session;
    n->event.state_bytes = e->state_bytes;
    n->event.role = (enum baton_role)e->role;
    if (e->namespace_[0] != '\0') {
        event_set_scope(n, e->namespace_, e->group, device_of(e));
    }
    event_set_names(n, e->device, e->tab);
    n->event.kind = kind_name(e);
    if (e->contender != NULL) {
        event_set_message(n, e->contender->pool);
    }
    event_set_raw(n, RAW_EVENT, &e->base);
    event_push(b, n);
}

static void push_session(struct baton *b, struct watch_place at,
                         const Pb__SessionInfo *row)
{
    struct event_node *n = watch_event_make(BATON_WATCH_SESSION, at);
    n->event.session = row->session;
    n->event.role = (enum baton_role)row->role;
    n->event.epoch = row->device_epoch;
    event_set_scope(n, row->namespace_, row->group, row->device);
    event_set_names(n, row->device, row->tab);
    event_set_raw(n, RAW_SESSION, &row->base);
    event_push(b, n);
}

static void push_scope(struct baton *b, struct watch_place at,
                       const Pb__LeaderResult *row)
{
    struct event_node *n = watch_event_make(BATON_WATCH_SCOPE, at);
    n->event.session = row->session;
    n->event.epoch = row->epoch;
    event_set_scope(n, row->scope->namespace_, row->scope->group,
                    row->scope->device);
    event_set_names(n, row->device, row->tab);
    event_set_raw(n, RAW_SCOPE, &row->base);
    event_push(b, n);
}

static void push_role(struct baton *b, struct watch_place at,
                      const Pb__RoleHolder *row)
{
    const Pb__Contender *holder = row->contender;
    struct event_node *n = watch_event_make(BATON_WATCH_ROLE, at);
    n->event.session = row->session;
    n->event.epoch = row->epoch;
    event_set_scope(n, row->namespace_, row->group,
                    holder->per_device ? holder->device : "");
    event_set_names(n, holder->device, holder->tab);
    event_set_message(n, holder->pool);
    event_set_raw(n, RAW_ROLE, &row->base);
    event_push(b, n);
}

void watch_rows_push(struct baton *b, uint64_t tag, const Pb__WatchPart *part)
{
    const struct watch_place at = {tag, part->revision};
    for (size_t i = 0; i < part->n_sessions; i++) {
        push_session(b, at, part->sessions[i]);
    }
    for (size_t i = 0; i < part->n_scopes; i++) {
        if (part->scopes[i]->scope != NULL) {
            push_scope(b, at, part->scopes[i]);
        }
    }
    for (size_t i = 0; i < part->n_roles; i++) {
        if (part->roles[i]->contender != NULL) {
            push_role(b, at, part->roles[i]);
        }
    }
}
