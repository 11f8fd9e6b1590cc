#include "session/named_roles.h"

#include "session/check.h"
#include "session/emit.h"
#include "session/table/find.h"
#include "session/table/spelling.h"

/* Older entries emit no false claim in a role's parent, so that nodes of
 * different releases keep the same history. */
#define COMMAND_VERSION_ROLE_CLAIMS 12

bool session_contends_for_slot(const struct registry *r, pool_index session)
{
    const struct session_extra *e = session_extra(r, session_at(r, session));
    return e != NULL && e->parent_name != 0;
}

static bool contends_for_role(const struct registry *r, pool_index session)
{
    if (session == 0 || session_at(r, session)->extra == 0) {
        return false;
    }
    const struct contender_names names = slot_contender_names(r, session);
    return names.pool.n > 0 && names.number == 0;
}

static struct bytes parent_name(const struct registry *r, pool_index session)
{
    return name_get(&r->names,
                    session_extra(r, session_at(r, session))->parent_name);
}

/* --- older clients -------------------------------------------------------- */

static bool lacks_names(const struct registry *r, pool_index session)
{
    if (session == 0 || parents_of(r, session_at(r, session)).head == 0) {
        return false;
    }
    const struct session *s = session_at(r, session);
    return session_extra(r, s)->contender == 0 &&
           name_is(&r->names, device_at(r, s->device)->name,
                   check_bytes(SLOT_DEVICE));
}

/* Returns the oldest one, because replicas differ in the list's order. */
static pool_index find_named(struct apply *a, pool_index device)
{
    const struct registry *r = a->r;
    pool_index oldest = 0;
    for (pool_index s = device_at(r, device)->sessions; s != 0;
         s = session_at(r, s)->next) {
        a->out->compared_n++;
        if (contends_for_role(r, s) &&
            (oldest == 0 || session_at(r, s)->id < session_at(r, oldest)->id)) {
            oldest = s;
        }
    }
    return oldest;
}

/* Gives names to the holder of the scope of `from`, if they suit it. */
static bool adopt(struct registry *r, pool_index from)
{
    if (!contends_for_role(r, from)) {
        return false;
    }
    const pool_index holder =
        device_at(r, session_at(r, from)->device)->scope.holder;
    struct contender_names names = slot_contender_names(r, from);
    if (!lacks_names(r, holder) || names.per_device) {
        return false;
    }
    struct session *s = session_at(r, holder);
    struct session_extra *e = session_extra_need(r, s);
    if (e->parent.head != parents_of(r, session_at(r, from)).head) {
        return false;
    }
    /* A session from before version 11 has only the parent's digest. */
    name_drop(&r->names, e->parent_name);
    e->parent_name = name_put(&r->names, parent_name(r, from));
    names.is_role = false;
    names.device = check_bytes("");
    names.tab = name_get(&r->names, s->tab);
    slot_contender_add(r, holder, names);
    dirty_mark(r, OBJECT_SESSION, holder);
    return true;
}

/* --- events --------------------------------------------------------------- */

static struct bytes keep(struct bytes name, char out[NAME_BYTES_MAX + 1])
{
    spelling_copy(name, out);
    return (struct bytes){(const uint8_t *)out, name.n};
}

/* `named` holds the role, or has just left it vacant. The event has no lease,
 * because the contenders' clients get the slot's own events. It has no group
 * index, so a watch takes it at any point of its walk. */
static struct event *emit_role(struct apply *a, pool_index named)
{
    const struct registry *r = a->r;
    const struct scope *scope =
        &device_at(r, session_at(r, named)->device)->scope;
    ASSERT(a->out->roles_n < countof(a->out->roles));
    struct role_texts *texts = &a->out->roles[a->out->roles_n++];
    struct event *e = emit_session(a, EVENT_ROLE_CHANGED, 0);
    e->namespace_name = name_get(&r->names, session_namespace(r, named)->name);
    e->group = keep(parent_name(r, named), texts->parent);
    e->contender = slot_contender_names(r, named);
    e->contender.pool = keep(e->contender.pool, texts->pool);
    e->contender.device = keep(e->contender.device, texts->device);
    e->contender.tab = keep(e->contender.tab, texts->tab);
    e->device = e->contender.device;
    e->tab = e->contender.tab;
    e->group_scope = !e->contender.per_device;
    e->session = scope->holder == named ? scope->holder_session : 0;
    e->epoch = scope->epoch;
    e->reason = (enum grant_reason)scope->reason;
    e->previous_session = scope->previous_session;
    e->previous_epoch = scope->previous_epoch;
    return e;
}

void named_roles_follow(struct apply *a, struct scope_ref ref, pool_index was,
                        const struct event *change)
{
    struct registry *r = a->r;
    ASSERT(ref.device != 0);
    const pool_index holder = scope_at(r, ref)->holder;
    if (lacks_names(r, holder)) {
        /* If any contender has names, the last holder has adopted them. */
        (void)adopt(r, was != 0 ? was : find_named(a, ref.device));
    }
    const pool_index named = contends_for_role(r, holder) ? holder : was;
    if (contends_for_role(r, named)) {
        struct event *e = emit_role(a, named);
        e->cause = change->cause;
        e->outcome = change->outcome;
    }
}

void named_roles_joined(struct apply *a, pool_index session)
{
    const struct device *d = device_at(a->r, session_at(a->r, session)->device);
    if (adopt(a->r, session)) {
        (void)emit_role(a, d->scope.holder);
    }
}

void named_roles_work_failed(struct apply *a, pool_index session)
{
    const struct device *d = device_at(a->r, session_at(a->r, session)->device);
    if (contends_for_role(a->r, session) && d->scope.holder == session) {
        struct event *e = emit_role(a, session);
        e->kind = EVENT_WORK_FAILED;
        e->of_role = true;
    }
}

void named_roles_state_discarded(struct apply *a, pool_index session,
                                 enum cause cause)
{
    if (contends_for_role(a->r, session)) {
        struct event *e = emit_role(a, session);
        e->kind = EVENT_STATE_DISCARDED;
        e->of_role = true;
        e->session = session_at(a->r, session)->id;
        e->cause = cause;
    }
}

void named_roles_claim_rejected(struct apply *a, struct scope_ref ref,
                                const struct event *claim)
{
    const struct registry *r = a->r;
    if (a->version < COMMAND_VERSION_ROLE_CLAIMS || ref.device == 0 ||
        !bytes_same(claim->device, check_bytes(SLOT_DEVICE))) {
        return;
    }
    const pool_index claimant = find_session(r, claim->session);
    const bool contends = contends_for_role(r, claimant) &&
                          session_at(r, claimant)->device == ref.device;
    const pool_index named = contends ? claimant : find_named(a, ref.device);
    if (named == 0) {
        return;
    }
    struct event *e = emit_role(a, named);
    ASSERT(e == claim + 1);
    e->kind = EVENT_CLAIM_REJECTED;
    e->of_role = true;
    e->reason = GRANT_NONE;
    e->cause = claim->cause;
    e->session = claim->session;
    e->previous_session = claim->previous_session;
    e->previous_epoch = claim->previous_epoch;
    if (!contends) {
        /* Another contender supplied the role's name. Don't blame its tab. */
        e->tab = e->contender.tab = check_bytes("");
        if (e->group_scope) {
            e->device = e->contender.device = check_bytes("");
        }
    }
}
