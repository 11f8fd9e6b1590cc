#include "client/sessions/news.h"

#include "client/client.h"
#include "client/names/slot_names.h"
#include "client/system.h"
#include "domain/reasons.h"

/* FNV-1a over the names with their NULs. If two scopes have the same hash, one
 * of two backups won't learn that it isn't the backup any more. */
uint64_t news_hash_scope(const char *namespace_name, const char *group,
                         const char *device)
{
    const char *const parts[] = {namespace_name, group, device};
    uint64_t h = 0xcbf29ce484222325u;
    for (size_t i = 0; i < countof(parts); i++) {
        const char *at = parts[i];
        do {
            h = (h ^ (uint8_t)*at) * 0x100000001b3u;
        } while (*at++ != '\0');
    }
    return h;
}

static uint64_t scope_of(const struct own_session *m, bool group)
{
    return news_hash_scope(own_session_name(m, 0), own_session_name(m, 1),
                           group ? "" : own_session_name(m, 2));
}

static enum baton_event_type type_of(enum role_change change)
{
    switch (change) {
    case ROLE_GRANTED:
        return BATON_GRANTED;
    case ROLE_LOST:
        return BATON_LOST;
    case ROLE_OFFERED:
        return BATON_OFFERED;
    case ROLE_YIELD:
        return BATON_YIELD;
    case ROLE_SAME:
    case ROLE_CHANGED:
        break;
    }
    return BATON_ROLE;
}

struct event_node *news_event(enum baton_event_type type,
                              const struct own_session *m,
                              const struct news *news)
{
    struct event_node *n = event_make(type);
    const struct client_role *r = news->group ? &m->group : &m->device;
    n->event.session = m->id;
    /* After a loss only by time, the cluster still counts us as the holder, but
     * we have no role. */
    bool lapsed = type == BATON_LOST && r->role == ROLE_IS_LEADER;
    n->event.role = lapsed ? BATON_ROLE_NONE : (enum baton_role)r->role;
    n->event.epoch = news->epoch;
    n->event.revision = news->revision;
    n->event.previous_session = news->previous_session;
    n->event.state_bytes = news->state_bytes;
    if (type == BATON_GRANTED && r->idle) {
        n->event.kind = "IDLE";
    }
    if (news->end_reason != END_REASON(NONE) &&
        (type == BATON_YIELD || type == BATON_LOST ||
         type == BATON_SESSION_CLOSED)) {
        event_set_message(n, end_reason_name(news->end_reason));
    }
    if (news->left_ms != 0) {
        n->wall_deadline_ms = client_now_ms() + news->left_ms;
    }
    event_set_scope(n, own_session_name(m, 0), own_session_name(m, 1),
                    news->group ? "" : own_session_name(m, 2));
    event_set_names(n, own_session_name(m, 2), own_session_name(m, 3));
    return n;
}

/* Accepts an offer at once, unless the program decides. */
static void accept_offer(struct baton *b, const struct own_session *m,
                         const struct news *news)
{
    Pb__Path path = PB__PATH__INIT;
    path.namespace_ = (char *)own_session_name(m, 0);
    path.group = (char *)own_session_name(m, 1);
    path.device = news->group ? (char *)"" : (char *)own_session_name(m, 2);
    Pb__AnswerOffer answer = PB__ANSWER_OFFER__INIT;
    answer.scope = &path;
    answer.session = m->id;
    answer.offer = news->epoch;
    answer.accept = true;
    Pb__Command command = command_of(&answer.base);
    /* Without a free call, the offer lapses. */
    (void)call_make_own(b, &command.base, FOR_NOBODY);
}

/* False: the answer that tells the program of the session may still come. */
static bool is_known(const struct own_sessions *ms, const struct event_node *n)
{
    return ms->opening_n == 0 || n->event.session <= ms->answered_max;
}

void news_release(struct baton *b, uint64_t attached)
{
    struct list_node *next = NULL;
    for (struct list_node *at = list_first(&b->events.buffered); at != NULL;
         at = next) {
        struct event_node *n = LIST_OWNER(at, struct event_node, node);
        next = list_after(&b->events.buffered, at);
        if (n->event.session == attached || is_known(&b->own, n)) {
            list_remove(at);
            event_push(b, n);
        }
    }
}

void news_push(struct baton *b, const struct own_session *m,
               struct event_node *n)
{
    if (is_known(&b->own, n)) {
        event_push(b, n);
    } else if (m->attachment > 1) {
        /* The program knows a session that it attached by its id. It may have
         * to stop leading, so don't wait. */
        news_release(b, n->event.session);
        event_push(b, n);
    } else {
        list_append(&b->events.buffered, &n->node);
    }
}

static void tell(struct baton *b, const struct own_session *m,
                 const struct news *news, enum role_change change)
{
    /* For a closed session, the loss of its role needs no event. */
    if (change == ROLE_SAME ||
        (change == ROLE_CHANGED && news->what == ROLE_NEWS_CLOSED)) {
        return;
    }
    struct event_node *n = news_event(type_of(change), m, news);
    if (change == ROLE_LOST && news->waits) {
        n->stop = stop_make(b, m, news->group, news->epoch);
        n->event.kind = "AWAITED";
    }
    if (change == ROLE_LOST) {
        losses_add(b, n);
    }
    news_push(b, m, n);
    /* slots.c answers for its contenders. */
    if (change == ROLE_OFFERED && !b->options.answer_offers &&
        !slot_names_is_group(own_session_name(m, 1))) {
        accept_offer(b, m, news);
    }
}

static void count_told(struct own_sessions *ms, bool before, bool after)
{
    ASSERT(ms->leading_n > 0 || !before);
    ms->leading_n += (uint64_t)after;
    ms->leading_n -= (uint64_t)before;
}

void news_seat(struct own_sessions *ms, struct own_session *m, bool group,
               enum role_kind before)
{
    enum role_kind role = group ? m->group.role : m->device.role;
    if (role == before) {
        return;
    }
    if (role == ROLE_IS_BACKUP) {
        const uint64_t scope = scope_of(m, group);
        (void)map_take(&ms->backups, scope, map_get(&ms->backups, scope));
        map_put(&ms->backups, scope, m);
    } else if (before == ROLE_IS_BACKUP) {
        (void)map_take(&ms->backups, scope_of(m, group), m);
    }
}

void news_apply(struct baton *b, struct own_session *m, struct news news)
{
    struct client_role *r = news.group ? &m->group : &m->device;
    uint64_t held = r->epoch;
    bool told = r->told;
    enum role_kind role = r->role;
    enum role_change change =
        role_news(r, news.what, news.epoch, b->leads && !news.waits);
    if (news.what == ROLE_NEWS_GRANTED && news.epoch == r->epoch) {
        r->idle = news.idle;
        r->state_bytes = news.state_bytes;
    }
    count_told(&b->own, told, r->told);
    news_seat(&b->own, m, news.group, role);
    if (change == ROLE_LOST || change == ROLE_YIELD) {
        news.epoch = held;
    } else if (change == ROLE_CHANGED) {
        news.epoch = 0;
    }
    tell(b, m, &news, change);
}

void news_lapse(struct baton *b, const struct own_session *m,
                struct client_role *r)
{
    struct news news = {.group = r == &m->group, .epoch = r->epoch};
    bool told = r->told;
    enum role_change change = role_lapse(r);
    count_told(&b->own, told, r->told);
    tell(b, m, &news, change);
}
