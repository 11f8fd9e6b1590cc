#include "session/emit.h"

#include <string.h>

#include "session/apply.h"
#include "session/partition/partitions.h"
#include "session/table/features.h"
#include "session/table/find.h"
#include "session/table/state.h"

static struct event *emit(struct apply *a, enum event_kind kind)
{
    /* The work of each command is limited accordingly: see EVENTS_MAX. */
    ASSERT(a->out->events_n < EVENTS_MAX);
    struct event *e = &a->out->events[a->out->events_n++];
    memset(e, 0, sizeof *e);
    e->kind = kind;
    return e;
}

static void fill_group(const struct registry *r, struct event *e,
                       pool_index group)
{
    const struct group *g = group_at(r, group);
    e->group_index = group;
    e->namespace_index = g->namespace_;
    e->namespace_name =
        name_get(&r->names, namespace_at(r, g->namespace_)->name);
    e->group = name_get(&r->names, g->name);
}

struct event *emit_session(struct apply *a, enum event_kind kind,
                           pool_index session)
{
    const struct registry *r = a->r;
    struct event *e = emit(a, kind);
    if (session == 0) {
        return e;
    }
    const struct session *s = session_at(r, session);
    const struct device *d = device_at(r, s->device);
    fill_group(r, e, d->group);
    e->device = name_get(&r->names, d->name);
    e->tab = name_get(&r->names, s->tab);
    e->session = s->id;
    e->lease = lease_at(r, s->lease)->id;
    e->parent = parents_of(r, s);
    e->caps = s->caps;
    if (kind == EVENT_SESSION_UPDATED || kind == EVENT_SESSION_ATTACHED) {
        e->features = features_of(r, s);
    }
    if (kind == EVENT_SESSION_CLOSED && session_is_worker(s)) {
        partitions_describe_end(a, e);
    }
    e->score = s->score;
    e->attachment = s->attachment;
    e->worker = session_worker(r, s);
    e->role =
        (s->object.flags & FLAG_OBSERVER) != 0 ? ROLE_OBSERVER : ROLE_CANDIDATE;
    ASSERT(e->session != 0 && e->lease != 0);
    return e;
}

/* Older clients take a GRANTED for one of the two batons of a session. */
static enum event_kind kind_for_partition(enum event_kind kind)
{
    if (kind == EVENT_CLAIM_REJECTED) {
        return kind;
    }
    return kind == EVENT_GRANTED ? EVENT_PARTITION_GRANTED
                                 : EVENT_PARTITION_CHANGED;
}

struct event *emit_scope(struct apply *a, enum event_kind kind,
                         struct scope_ref ref)
{
    const struct registry *r = a->r;
    const struct scope *scope = scope_at(r, ref);
    struct event *e =
        emit(a, scope_is_partition(r, ref) ? kind_for_partition(kind) : kind);
    fill_group(r, e, ref.group);
    e->group_scope = ref.device == 0;
    pool_index holder = find_holder(r, ref);
    pool_index device = ref.device;
    if (holder != 0) {
        const struct session *s = session_at(r, holder);
        e->tab = name_get(&r->names, s->tab);
        e->lease = lease_at(r, s->lease)->id;
        e->score = s->score;
        device = device != 0 ? device : s->device;
    }
    if (device != 0) {
        e->device = name_get(&r->names, device_at(r, device)->name);
    }
    e->session = scope->holder_session;
    e->epoch = scope->epoch;
    e->idle = kind == EVENT_GRANTED && scope->idle;
    e->reason = (enum grant_reason)scope->reason;
    e->previous_epoch = scope->previous_epoch;
    e->previous_session = scope->previous_session;
    const pool_index previous =
        e->previous_session == 0 ? 0 : find_session(r, e->previous_session);
    if (previous != 0) {
        e->previous_lease = lease_at(r, session_at(r, previous)->lease)->id;
    }
    pool_index backup = scope_session_index(r, ref, scope->backup);
    if (backup != 0) {
        e->backup = session_at(r, backup)->id;
        e->backup_lease = lease_at(r, session_at(r, backup)->lease)->id;
    }
    const pool_index about = holder != 0     ? holder
                             : previous != 0 ? previous
                                             : backup;
    e->parent =
        about == 0 ? (struct parent){0} : parents_of(r, session_at(r, about));
    return e;
}
