/* Applies the events of an entry to the model: holders, and state that waits
 * for the next one. */
#include <string.h>

#include "sim/model/model_inner.h"

/* Notes the session that gives up its batons in this command, and the state
 * that it leaves. */
void model_given(struct model *m, const Pb__Command *c)
{
    ProtobufCBinaryData data = {0, NULL};
    switch (c->op_case) {
    case PB__COMMAND__OP_CLOSE_SESSION:
        m->giver = c->close_session->session;
        data = c->close_session->state;
        break;
    case PB__COMMAND__OP_YIELD:
        m->giver = c->yield->session;
        data = c->yield->state;
        break;
    case PB__COMMAND__OP_RESIGN:
        m->giver = model_scope_at(m, c->resign->scope)->holder;
        data = c->resign->state;
        break;
    default:
        m->giver = 0;
        break;
    }
    ASSERT(data.len <= sizeof m->given.data);
    m->given =
        (struct model_state){.time_ms = m->time_ms, .n = (uint32_t)data.len};
    if (data.len > 0) {
        memcpy(m->given.data, data.data, data.len);
    }
}

/* S11: the state arrives together with the baton. Without a successor it waits
 * up to a minute for the next holder. S30: it also waits while the holder is
 * idle. */
static void hand_over(struct model *m, const Pb__Event *e,
                      struct model_scope *scope, uint64_t from)
{
    struct model_state s = m->given;
    const bool given = from != 0 && from == m->giver && s.n > 0;
    scope->unused.n = 0;
    if (e->idle) {
        if (e->state_bytes != 0) {
            model_wrong(m, "S30", "the idle session %llu gets state",
                        (unsigned long long)e->session);
        }
        scope->vacant = given ? s : scope->vacant;
        /* Its minute begins again, if it was still there. */
        if (m->time_ms < scope->vacant.time_ms + MODEL_STATE_KEEP_MS) {
            scope->vacant.time_ms = m->time_ms;
        }
        return;
    }
    if (!given) {
        s = scope->vacant;
        /* An entry tells whether the old state was dropped already. */
        bool late = m->time_ms >= s.time_ms + MODEL_STATE_KEEP_MS;
        s.n = late ? e->state_bytes : s.n;
        s.time_ms = m->time_ms;
    }
    if (e->state_bytes != s.n) {
        model_wrong(m, "S11",
                    "%u bytes of state wait for session %llu under epoch %llu, "
                    "but %u were handed over",
                    e->state_bytes, (unsigned long long)e->session,
                    (unsigned long long)e->epoch, s.n);
    }
    scope->vacant = (struct model_state){.n = 0};
    if (e->kind == PB__EVENT_KIND__VACATED) {
        scope->vacant = s;
    } else if (s.n > 0) {
        s.epoch = e->epoch;
        scope->unused = e->waits ? s : scope->unused;
        m->handed = model_grown(m->handed, m->handed_n, &m->handed_capacity,
                                sizeof *m->handed);
        m->handed[m->handed_n++] = (struct model_handed){scope, s};
    }
}

static void on_lease(struct model *m, const Pb__Event *e)
{
    if (e->kind == PB__EVENT_KIND__LEASE_OPENED) {
        m->leases = model_grown(m->leases, m->leases_n, &m->leases_capacity,
                                sizeof *m->leases);
        m->leases[m->leases_n++] = (struct model_lease){e->lease, 0};
        return;
    }
    struct model_lease *l = model_lease_of(m, e->lease);
    if (l != NULL) {
        *l = m->leases[--m->leases_n];
    }
    /* Their grace begins now, whichever entry will detach them. */
    for (uint32_t i = 0; i < m->sessions_n; i++) {
        if (m->sessions[i].live && m->sessions[i].now.lease == e->lease) {
            m->sessions[i].detached_ms = m->time_ms;
        }
    }
}

static void leave(struct model_scope *device, uint32_t place)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < device->members_n; i++) {
        device->members[left] = device->members[i];
        left += device->members[i] != place;
    }
    device->members_n = left;
}

static bool has_older_backup_rules(const struct model_entry *entry)
{
    return entry->command != NULL &&
           entry->command->version >= COMMAND_VERSION_GROUPS_LAST &&
           entry->command->version < COMMAND_VERSION_SWEPT_BACKUP;
}

static void on_session(struct model *m, const struct model_entry *entry,
                       const Pb__Event *e)
{
    struct model_session *s = model_session_of(m, e->session);
    if (s == NULL) {
        model_wrong(m, "S13", "nobody opened session %llu",
                    (unsigned long long)e->session);
        return;
    }
    model_touch(m, s);
    if (e->kind == PB__EVENT_KIND__SESSION_CLOSED) {
        s->live = false;
        struct model_scope *device = &m->scopes[s->group][s->device];
        leave(device, (uint32_t)(s - m->sessions));
        if (has_older_backup_rules(entry)) {
            device->closed_by_older = m->revision;
        }
    } else if (e->kind == PB__EVENT_KIND__SESSION_DETACHED) {
        s->now.detached = true;
    } else if (e->kind == PB__EVENT_KIND__DEMOTED) {
        s->demoted_ms = m->time_ms + MODEL_DEMOTE_FOR_MS;
    }
}

/* A session that resigned or declined isn't asked again for a while. */
static void cool_down(struct model *m, uint64_t session)
{
    struct model_session *s = model_session_of(m, session);
    if (s != NULL) {
        s->cooldown_ms = m->time_ms + MODEL_COOLDOWN_MS;
        model_touch(m, s);
    }
}

/* S11: a state passes a holder that was never allowed to begin. */
static bool keeps_unused(const struct model_entry *entry, const Pb__Event *e)
{
    return entry->command != NULL &&
           entry->command->version >= COMMAND_VERSION_STATE_RECORD &&
           e->cause != PB__CAUSE__CAUSE_FORGOTTEN;
}

static void on_moved(struct model *m, const struct model_entry *entry,
                     const Pb__Event *e, struct model_scope *scope)
{
    const Pb__Command__OpCase op = entry->command == NULL
                                       ? PB__COMMAND__OP__NOT_SET
                                       : entry->command->op_case;
    bool resigned = op == PB__COMMAND__OP_RESIGN &&
                    e->reason == PB__GRANT_REASON__GRANT_RESIGNED;
    const uint64_t before = scope->holder;
    if (resigned) {
        cool_down(m, e->previous_session);
    }
    /* The session that was named before ends in the same entry. Before this
     * version, a group could go to a device that changed next. */
    bool unnamed = e->reason == PB__GRANT_REASON__GRANT_SUCCESSION &&
                   (e->session != scope->backup ||
                    scope->backup_revision == m->revision) &&
                   entry->command != NULL &&
                   entry->command->version >= COMMAND_VERSION_GROUPS_LAST;
    /* During a series of new scores, the choice may still be based on old
     * ones. */
    scope->chosen = op != PB__COMMAND__OP_RESCORE &&
                    (unnamed || e->reason == PB__GRANT_REASON__GRANT_FIRST ||
                     (e->reason == PB__GRANT_REASON__GRANT_DEMOTION &&
                      scope->offered == 0));
    scope->demoted =
        e->reason == PB__GRANT_REASON__GRANT_DEMOTION ? e->previous_session : 0;
    bool vacated = e->kind == PB__EVENT_KIND__VACATED;
    scope->holder = vacated ? 0 : e->session;
    scope->epoch = e->epoch;
    scope->granted_ms = m->time_ms;
    if (e->reason != PB__GRANT_REASON__GRANT_DEVICE) {
        scope->held_since_ms = m->time_ms;
    }
    scope->backup = vacated ? 0 : e->backup;
    scope->backup_revision = m->revision;
    scope->offered = 0;
    if (scope->unused.n > 0 && keeps_unused(entry, e)) {
        scope->vacant = scope->unused;
    }
    hand_over(m, e, scope, before);
    if (!vacated) {
        model_idle_granted(m, e, scope);
    }
}

static void on_scope(struct model *m, const struct model_entry *entry,
                     const Pb__Event *e)
{
    struct model_scope *scope = model_scope_of(m, e);
    struct model_session *s = model_session_of(m, e->session);
    if (s != NULL) {
        model_touch(m, s);
    }
    switch (e->kind) {
    case PB__EVENT_KIND__GRANTED:
    case PB__EVENT_KIND__VACATED:
        on_moved(m, entry, e, scope);
        break;
    case PB__EVENT_KIND__BACKUP_CHANGED:
        scope->backup = e->backup;
        scope->backup_revision = m->revision;
        break;
    case PB__EVENT_KIND__OFFERED:
        scope->offered = e->session;
        (void)facts_first(&m->offers, model_offer_key(m, scope, m->revision),
                          e->session);
        break;
    case PB__EVENT_KIND__HANDOFF_FAILED:
        scope->offered = 0;
        if (e->cause == PB__CAUSE__CAUSE_LAPSED ||
            e->cause == PB__CAUSE__CAUSE_DECLINED) {
            cool_down(m, e->session);
        }
        break;
    default:
        break;
    }
}

void model_told(struct model *m, const struct model_entry *entry,
                const Pb__Event *e)
{
    switch (e->kind) {
    case PB__EVENT_KIND__LEASE_OPENED:
    case PB__EVENT_KIND__LEASE_ENDED:
        on_lease(m, e);
        break;
    case PB__EVENT_KIND__SESSION_OPENED:
    case PB__EVENT_KIND__SESSION_UPDATED:
    case PB__EVENT_KIND__SESSION_DETACHED:
    case PB__EVENT_KIND__SESSION_ATTACHED:
    case PB__EVENT_KIND__SESSION_CLOSED:
    case PB__EVENT_KIND__DEMOTED:
        on_session(m, entry, e);
        break;
    case PB__EVENT_KIND__GRANTED:
    case PB__EVENT_KIND__VACATED:
    case PB__EVENT_KIND__BACKUP_CHANGED:
    case PB__EVENT_KIND__OFFERED:
    case PB__EVENT_KIND__ACCEPTED:
    case PB__EVENT_KIND__HANDOFF_FAILED:
        on_scope(m, entry, e);
        break;
    case PB__EVENT_KIND__FORMER_STOPPED:
        model_scope_of(m, e)->unused.n = 0;
        return;
    case PB__EVENT_KIND__ACCESS_CHANGED:
        /* A revocation of a user's tokens has this event, too. */
        if (entry->command->op_case == PB__COMMAND__OP_CHANGE_ACCESS) {
            m->rules = m->revision;
        }
        return;
    default:
        return;
    }
    model_check_event(m, e);
    struct model_session *s = model_session_of(m, e->session);
    if (s != NULL && (e->kind == PB__EVENT_KIND__SESSION_ATTACHED ||
                      e->kind == PB__EVENT_KIND__SESSION_DETACHED)) {
        /* the event has the old score; the new one counts from now on */
        model_score(m, s);
    }
}
