#include "client/sessions/roles.h"

#include "client/client.h"
#include "client/names/names.h"
#include "client/sessions/news.h"
#include "client/sessions/own_partitions.h"
#include "domain/reasons.h"

/* The program didn't know the session when its events came, so it gets the
 * grants again, with the predecessor's state. */
static void grant_again(struct baton *b, const struct own_session *m)
{
    for (int group = 0; m != NULL && group <= 1; group++) {
        const struct client_role *r = group ? &m->group : &m->device;
        const struct news news = {
            .group = group, .epoch = r->epoch, .state_bytes = r->state_bytes};
        if (!r->told) {
            continue;
        }
        struct event_node *n = news_event(BATON_GRANTED, m, &news);
        n->repeats = true;
        if (b->repeats_grants) {
            event_set_message(n, GRANT_REPEATED);
        }
        event_push(b, n);
    }
}

/* Reports the end of a session that the watch will never show, and frees it. */
static void close_unreported(struct baton *b, struct own_session *m)
{
    const struct news news = {.revision = b->own.reported_to};
    news_push(b, m, news_event(BATON_SESSION_CLOSED, m, &news));
    own_session_free(m);
}

static bool has_buffered_events(struct baton *b, uint64_t session)
{
    for (struct list_node *at = list_first(&b->events.buffered); at != NULL;
         at = list_after(&b->events.buffered, at)) {
        if (LIST_OWNER(at, struct event_node, node)->event.session == session) {
            return true;
        }
    }
    return false;
}

void roles_await(struct baton *b, struct own_session *opened)
{
    struct own_sessions *ms = &b->own;
    /* A session's id is the revision of its open. */
    const uint64_t id = opened->id;
    if (own_session_find(ms, id) != NULL || map_get(&ms->awaited, id) != NULL ||
        has_buffered_events(b, id)) {
        own_session_free(opened);
    } else if (ms->in_transfer || id > ms->reported_to) {
        map_put(&ms->awaited, id, opened);
    } else {
        close_unreported(b, opened);
    }
}

void roles_opened(struct baton *b, uint64_t id)
{
    struct own_sessions *ms = &b->own;
    ASSERT(ms->opening_n > 0);
    ms->opening_n--;
    /* A later session's answer came first, and released this one's events. */
    const struct own_session *late =
        id != 0 && id < ms->answered_max ? own_session_find(ms, id) : NULL;
    grant_again(b, late);
    for (uint32_t i = 0; late != NULL && i < late->partitions.size; i++) {
        grant_again(b, late->partitions.entries[i].value);
    }
    ms->answered_max = max_u64(ms->answered_max, id);
    news_release(b, 0);
}

/* --- news from the cluster ------------------------------------------------ */

void roles_state_begin(struct baton *b)
{
    b->own.state_round++;
    b->own.in_transfer = true;
}

/* `news` has the revision, and whether successors wait. */
static void close_session(struct baton *b, struct own_session *m,
                          struct news news, enum baton_event_type how)
{
    own_partitions_drop_all(b, m, news);
    news.what = ROLE_NEWS_CLOSED;
    news.group = true;
    news_apply(b, m, news);
    news.group = false;
    news_apply(b, m, news);
    news_push(b, m, news_event(how, m, &news));
    own_session_remove(&b->own, m);
}

/* Sessions that the complete state doesn't have are gone; we missed the
 * event. */
void roles_state_end(struct baton *b, uint64_t revision)
{
    struct own_sessions *ms = &b->own;
    ms->in_transfer = false;
    ms->reported_to = revision;
    for (uint32_t i = 0; i < ms->by_id.size; i++) {
        /* A removal moves another entry here, so check the place again. */
        struct own_session *m;
        while ((m = ms->by_id.entries[i].value) != NULL && m->id <= revision &&
               m->state_seen != ms->state_round) {
            close_session(b, m, (struct news){.revision = revision},
                          BATON_SESSION_CLOSED);
        }
    }
    for (uint32_t i = 0; i < ms->awaited.size; i++) {
        struct own_session *m;
        while ((m = ms->awaited.entries[i].value) != NULL &&
               m->id <= revision) {
            (void)map_take(&ms->awaited, m->id, m);
            close_unreported(b, m);
        }
    }
}

static bool row_is_idle(const Pb__SessionInfo *row, bool group)
{
    const Pb__CapabilityKey key = group ? PB__CAPABILITY_KEY__IDLE_GROUP
                                        : PB__CAPABILITY_KEY__IDLE_DEVICE;
    for (size_t i = 0; i < row->n_capabilities; i++) {
        if (row->capabilities[i]->key == key) {
            return row->capabilities[i]->value != 0;
        }
    }
    return false;
}

static void row_scope(struct baton *b, struct own_session *m,
                      const Pb__SessionInfo *row, bool group)
{
    uint64_t epoch = group ? row->group_epoch : row->device_epoch;
    bool leader =
        group ? row->group_leader : row->role == PB__ROLE__ROLE_LEADER;
    bool backup =
        group ? row->group_backup : row->role == PB__ROLE__ROLE_BACKUP;
    struct client_role *r = group ? &m->group : &m->device;
    struct news news = {.group = group, .epoch = epoch};
    if (leader && epoch != 0) {
        news.what = ROLE_NEWS_GRANTED;
        news.idle = row_is_idle(row, group);
        news.waits = group ? row->group_waits : row->device_waits;
        news.state_bytes =
            group ? row->group_state_bytes : row->device_state_bytes;
    } else if (r->role == ROLE_IS_LEADER) {
        news.what = ROLE_NEWS_LOST;
        news.epoch = r->epoch;
        news.waits = true; /* the row doesn't tell */
    } else {
        news.what = backup ? ROLE_NEWS_BACKUP : ROLE_NEWS_CANDIDATE;
    }
    if (!group && row->observer && news.what == ROLE_NEWS_CANDIDATE) {
        enum role_kind before = r->role;
        r->role = ROLE_IS_OBSERVER;
        news_seat(&b->own, m, false, before);
        return;
    }
    /* A tab without a special role in its group needs no event. */
    if (group && news.what == ROLE_NEWS_CANDIDATE &&
        r->role != ROLE_IS_BACKUP) {
        return;
    }
    news_apply(b, m, news);
    const uint64_t yield_ms =
        group ? row->group_yield_ms : row->device_yield_ms;
    if (news.what == ROLE_NEWS_GRANTED && yield_ms != 0) {
        /* We may have missed the request to yield. */
        news.what = ROLE_NEWS_YIELD;
        news.left_ms = yield_ms;
        news_apply(b, m, news);
    }
}

void roles_row(struct baton *b, const Pb__SessionInfo *row)
{
    if (row->lease != b->lease.id || row->session == 0) {
        return;
    }
    const char *const parts[4] = {row->namespace_, row->group, row->device,
                                  row->tab};
    struct own_session *m = own_session_add(&b->own, row->session, parts);
    m->attachment = row->attachment;
    m->state_seen = b->own.state_round;
    row_scope(b, m, row, false);
    row_scope(b, m, row, true);
}

static void ask_session(struct baton *b, uint64_t session)
{
    Pb__GetSessions get = PB__GET_SESSIONS__INIT;
    get.session = session;
    struct call *c = call_make_own(b, &get.base, FOR_SESSION);
    if (c == NULL) {
        b->own.wants_state = true;
        return;
    }
    c->tag = session;
}

void roles_attached(struct baton *b, uint64_t session)
{
    const struct own_session *known = own_session_find(&b->own, session);
    news_release(b, session);
    if (known == NULL) {
        ask_session(b, session);
    } else if (b->repeats_grants) {
        grant_again(b, known);
    }
}

/* Without an answer, request the state of all sessions, and retry until it
 * comes. */
void roles_answered(struct baton *b, uint64_t session, const struct answer *a,
                    uint64_t seen)
{
    if (a->status != BATON_OK && a->status != BATON_NOT_FOUND) {
        b->own.wants_state = true;
        return;
    }
    void *memory = NULL;
    const Pb__ClientMessage *m = answer_decode(a, &memory);
    if (m != NULL && m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS &&
        m->sessions->n_sessions == 1 &&
        m->sessions->sessions[0]->lease == b->lease.id) {
        const Pb__SessionInfo *row = m->sessions->sessions[0];
        /* The answer is from another node than the events, and newer ones may
         * contradict it. */
        if (m->revision < seen) {
            ask_session(b, row->session);
        } else {
            roles_row(b, row);
            own_partitions_row(b, row, m->revision);
        }
    } else if (own_session_find(&b->own, session) == NULL) {
        /* The session ended or belongs to another lease, and the program
         * doesn't know yet. */
        struct event_node *n = event_make(BATON_SESSION_CLOSED);
        n->event.session = session;
        event_push(b, n);
    }
    free(memory);
}

static void session_event(struct baton *b, const Pb__Event *e)
{
    struct own_session *m = own_session_find(&b->own, e->session);
    bool ours = e->lease == b->lease.id;
    const struct news closed = {.revision = e->revision,
                                .end_reason = e->end_reason,
                                .waits =
                                    e->cause == PB__CAUSE__CAUSE_FORGOTTEN};
    if (e->kind == PB__EVENT_KIND__SESSION_CLOSED) {
        if (m != NULL) {
            close_session(b, m, closed, BATON_SESSION_CLOSED);
        }
        return;
    }
    if (!ours) {
        if (m != NULL && (e->kind == PB__EVENT_KIND__SESSION_ATTACHED ||
                          e->kind == PB__EVENT_KIND__SESSION_DETACHED)) {
            close_session(b, m, closed, BATON_SESSION_TAKEN);
        }
        return;
    }
    const char *const parts[4] = {e->namespace_, e->group, e->device, e->tab};
    m = own_session_add(&b->own, e->session, parts);
    m->attachment = e->attachment;
    /* Events during the state's transfer are part of it. */
    m->state_seen = b->own.state_round;
    if (e->kind == PB__EVENT_KIND__SESSION_ATTACHED) {
        ask_session(b, e->session);
    } else if (e->role == PB__ROLE__ROLE_OBSERVER) {
        enum role_kind before = m->device.role;
        m->device.role =
            before == ROLE_IS_LEADER ? ROLE_IS_LEADER : ROLE_IS_OBSERVER;
        news_seat(&b->own, m, false, before);
    } else if (e->kind == PB__EVENT_KIND__SESSION_OPENED ||
               m->device.role == ROLE_IS_OBSERVER) {
        struct news news = {.what = ROLE_NEWS_CANDIDATE,
                            .revision = e->revision};
        news_apply(b, m, news);
    }
}

/* If the previous backup of this scope is ours, updates its role. The event
 * names only the new one. */
static void unseat_backup(struct baton *b, const Pb__Event *e)
{
    uint64_t scope = news_hash_scope(e->namespace_, e->group,
                                     e->group_scope ? "" : e->device);
    struct own_session *m = map_get(&b->own.backups, scope);
    if (m != NULL && m->id != e->backup) {
        struct news news = {.what = ROLE_NEWS_CANDIDATE,
                            .group = e->group_scope,
                            .revision = e->revision};
        news_apply(b, m, news);
    }
}

static void about(struct baton *b, uint64_t session, const Pb__Event *e,
                  enum role_news what)
{
    struct own_session *m = own_session_find(&b->own, session);
    if (m == NULL) {
        return;
    }
    struct news news = {
        .what = what,
        .end_reason = what == ROLE_NEWS_YIELD ? end_reason_of_grant(e->reason)
                                              : e->end_reason,
        .group = e->group_scope,
        .epoch = what == ROLE_NEWS_OFFERED ? e->revision : e->epoch,
        .revision = e->revision,
        .previous_session = e->previous_session,
        .left_ms =
            e->deadline_ms > e->time_ms ? e->deadline_ms - e->time_ms : 0,
        .state_bytes = e->state_bytes,
        .idle = e->idle,
        .waits = e->waits,
    };
    news_apply(b, m, news);
}

/* VACATED has the ended epoch, either as epoch or as previous_epoch. */
static void vacated(struct baton *b, const Pb__Event *e)
{
    Pb__Event as = *e;
    as.epoch = max_u64(e->epoch, e->previous_epoch);
    about(b, e->previous_session, &as, ROLE_NEWS_LOST);
    about(b, e->session, &as, ROLE_NEWS_LOST);
}

void roles_event(struct baton *b, const Pb__Event *e)
{
    b->own.reported_to = max_u64(b->own.reported_to, e->revision);
    switch (e->kind) {
    case PB__EVENT_KIND__SESSION_OPENED:
    case PB__EVENT_KIND__SESSION_UPDATED:
    case PB__EVENT_KIND__SESSION_ATTACHED:
    case PB__EVENT_KIND__SESSION_CLOSED:
        session_event(b, e);
        break;
    case PB__EVENT_KIND__GRANTED:
        if (e->previous_session != e->session) {
            about(b, e->previous_session, e, ROLE_NEWS_LOST);
        }
        about(b, e->session, e, ROLE_NEWS_GRANTED);
        unseat_backup(b, e);
        about(b, e->backup, e, ROLE_NEWS_BACKUP);
        break;
    case PB__EVENT_KIND__FORMER_STOPPED:
        about(b, e->session, e, ROLE_NEWS_GRANTED);
        if (e->deadline_ms != 0) {
            about(b, e->session, e, ROLE_NEWS_YIELD);
        }
        break;
    case PB__EVENT_KIND__VACATED:
        vacated(b, e);
        break;
    case PB__EVENT_KIND__BACKUP_CHANGED:
        unseat_backup(b, e);
        about(b, e->backup, e, ROLE_NEWS_BACKUP);
        break;
    case PB__EVENT_KIND__OFFERED:
        about(b, e->session, e, ROLE_NEWS_OFFERED);
        break;
    case PB__EVENT_KIND__ACCEPTED:
        about(b, e->previous_session, e, ROLE_NEWS_YIELD);
        break;
    case PB__EVENT_KIND__HANDOFF_FAILED:
        about(b, e->previous_session, e, ROLE_NEWS_KEPT);
        about(b, e->session, e, ROLE_NEWS_KEPT);
        break;
    case PB__EVENT_KIND__SESSION_DETACHED:
        if (e->previous_lease == b->lease.id) {
            session_event(b, e); /* by CloseSession.detach */
        }
        break;
    case PB__EVENT_KIND__PARTITION_GRANTED:
    case PB__EVENT_KIND__PARTITION_CHANGED:
        own_partitions_event(b, e);
        break;
    default:
        break; /* not relevant for roles */
    }
}

void roles_lapse(struct baton *b)
{
    const struct map *ms = &b->own.by_id;
    for (uint32_t i = 0; i < ms->size; i++) {
        struct own_session *m = ms->entries[i].value;
        if (m != NULL) {
            news_lapse(b, m, &m->device);
            news_lapse(b, m, &m->group);
        }
        for (uint32_t k = 0; m != NULL && k < m->partitions.size; k++) {
            struct own_session *partition = m->partitions.entries[k].value;
            if (partition != NULL) {
                news_lapse(b, partition, &partition->device);
            }
        }
    }
}

void roles_drop_all(struct baton *b)
{
    /* The next lease may be of a new cluster, with lower revisions. */
    b->own.reported_to = 0;
    own_sessions_drop_awaited(&b->own);
    const struct map *ms = &b->own.by_id;
    for (uint32_t i = 0; i < ms->size; i++) {
        while (ms->entries[i].value != NULL) {
            close_session(b, ms->entries[i].value, (struct news){.revision = 0},
                          BATON_SESSION_CLOSED);
        }
    }
}

bool roles_any_leads(const struct baton *b)
{
    return b->own.leading_n > 0;
}

static bool leads(const struct own_session *m, bool group, uint64_t epoch)
{
    const struct client_role *r = group ? &m->group : &m->device;
    return r->told && r->epoch == epoch;
}

bool roles_fetch(struct baton *b, struct event_node *n)
{
    struct baton_event *e = &n->event;
    if (e->type != BATON_GRANTED && e->type != BATON_YIELD) {
        return true;
    }
    struct own_session *m = own_session_on(&b->own, e->session, n->names[0]);
    if (m == NULL) {
        return false;
    }
    struct client_role *r = e->group_scope ? &m->group : &m->device;
    if (e->type == BATON_YIELD) {
        return r->grant_fetched;
    }
    r->grant_fetched = leads(m, e->group_scope, e->epoch);
    if (!r->grant_fetched) {
        return false;
    }
    if (r->told_epoch == e->epoch && !n->repeats) {
        e->state_bytes = 0;
    }
    r->told_epoch = e->epoch;
    return true;
}

bool roles_leads_scope(const struct baton *b, const struct baton_handover *h)
{
    const char *device = h->scope.device != NULL ? h->scope.device : "";
    const struct own_session *m = own_session_on(&b->own, h->session, device);
    const bool group = device[0] == '\0';
    return m != NULL && h->scope.namespace_name != NULL &&
           h->scope.group != NULL &&
           names_same(h->scope.namespace_name, own_session_name(m, 0)) &&
           names_same(h->scope.group, own_session_name(m, 1)) &&
           (group || names_same(device, own_session_name(m, 2))) &&
           leads(m, group, h->epoch);
}
