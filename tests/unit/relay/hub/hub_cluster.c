#include "tests/unit/relay/hub/hub_cluster.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/long_right.h"
#include "tests/unit/relay/hub/hub_news.h"

#define TIMEOUT_MS 5000
#define OFFER_MS   2000
#define YIELD_MS   3000
#define COOLING_MS 30000

/* --- election ------------------------------------------------------------- */

struct kit_scope *kit_scope(struct kit *k, const char *group,
                            const char *device)
{
    for (uint32_t i = 0; i < k->scopes_n; i++) {
        if (strcmp(k->scopes[i].group, group) == 0 &&
            strcmp(k->scopes[i].device, device) == 0) {
            return &k->scopes[i];
        }
    }
    return NULL;
}

static struct kit_scope *scope_need(struct kit *k, const char *group,
                                    const char *device)
{
    struct kit_scope *s = kit_scope(k, group, device);
    if (s == NULL) {
        ASSERT(k->scopes_n < KIT_SCOPES_MAX);
        s = &k->scopes[k->scopes_n];
        k->scopes_n++;
        (void)snprintf(s->group, sizeof s->group, "%s", group);
        (void)snprintf(s->device, sizeof s->device, "%s", device);
    }
    return s;
}

static bool may_lead(struct kit *k, const struct kit_scope *scope,
                     const struct kit_session *s)
{
    if (s == NULL || !s->open || !s->attached || s->observer ||
        strcmp(s->group, scope->group) != 0) {
        return false;
    }
    if (scope->device[0] != '\0') {
        return strcmp(s->device, scope->device) == 0;
    }
    const struct kit_scope *own = kit_scope(k, s->group, s->device);
    return own != NULL && own->holder == s->id;
}

static void grant(struct kit *k, struct kit_scope *scope, uint64_t to)
{
    const uint64_t before = scope->holder;
    const struct kit_session *new = kit_session(k, to);
    k->revision++;
    struct kit_scope lost = *scope;
    lost.epoch = k->revision;
    (void)kit_news_tell(k, before, ROLE_NEWS_LOST, &lost);
    scope->holder = to;
    scope->epoch = to == 0 ? 0 : k->revision;
    scope->offer = 0;
    scope->yielding = false;
    struct kit_news *n = kit_news_show(
        k, to == 0 ? PB__EVENT_KIND__VACATED : PB__EVENT_KIND__GRANTED, new);
    memcpy(n->group, scope->group, sizeof n->group);
    memcpy(n->device, scope->device, sizeof n->device);
    n->event.group_scope = scope->device[0] == '\0';
    n->event.epoch = scope->epoch;
    (void)kit_news_tell(k, to, ROLE_NEWS_GRANTED, scope);
    if (k->on_grant != NULL) {
        k->on_grant(k, scope, before);
    }
}

static void keep(struct kit *k, struct kit_scope *scope)
{
    (void)kit_news_tell(k, scope->holder, ROLE_NEWS_KEPT, scope);
    (void)kit_news_tell(k, scope->to, ROLE_NEWS_KEPT, scope);
    scope->offer = 0;
    scope->yielding = false;
}

static uint64_t best_but(struct kit *k, const struct kit_scope *scope,
                         uint64_t but)
{
    uint64_t best = 0;
    for (uint32_t i = 0; i < k->sessions_n; i++) {
        const struct kit_session *s = &k->sessions[i];
        if (may_lead(k, scope, s) && s->id != but &&
            k->now_ms >= s->cooling_ms && (best == 0 || s->id < best)) {
            best = s->id;
        }
    }
    return best;
}

static void settle_scope(struct kit *k, struct kit_scope *scope)
{
    if (scope->offer != 0 && !may_lead(k, scope, kit_session(k, scope->to))) {
        keep(k, scope);
    }
    const struct kit_session *holder = kit_session(k, scope->holder);
    if (holder != NULL && may_lead(k, scope, holder)) {
        return;
    }
    const uint64_t best = best_but(k, scope, 0);
    if (best != scope->holder) {
        grant(k, scope, best);
    }
}

static void settle(struct kit *k, const char *group, const char *device)
{
    settle_scope(k, scope_need(k, group, device));
    settle_scope(k, scope_need(k, group, ""));
}

bool kit_offer(struct kit *k, struct kit_scope *scope)
{
    if (scope->holder == 0 || scope->offer != 0) {
        return false;
    }
    for (uint32_t i = 0; i < k->sessions_n; i++) {
        struct kit_session *s = &k->sessions[i];
        if (s->id == scope->holder || !may_lead(k, scope, s)) {
            continue;
        }
        k->revision++;
        scope->offer = k->revision;
        scope->to = s->id;
        scope->deadline_ms = k->now_ms + OFFER_MS;
        struct kit_scope as = *scope;
        as.epoch = scope->offer;
        struct kit_news *n = kit_news_tell(k, s->id, ROLE_NEWS_OFFERED, &as);
        if (n != NULL) {
            n->e.deadline_ms = OFFER_MS;
        }
        return true;
    }
    return false;
}

static void leave_state(struct kit_scope *scope, struct bytes state)
{
    memset(scope->state, 0, sizeof scope->state);
    if (state.n > 0 && state.n <= KIT_STATE_BYTES) {
        memcpy(scope->state, state.data, state.n);
    }
}

static void hand_over(struct kit *k, struct kit_scope *scope,
                      struct bytes state)
{
    leave_state(scope, state);
    grant(k, scope, scope->to);
    settle_scope(k, scope_need(k, scope->group, ""));
}

static void accepted(struct kit *k, struct kit_scope *scope)
{
    scope->yielding = true;
    scope->deadline_ms = k->now_ms + YIELD_MS;
    struct kit_news *n =
        kit_news_tell(k, scope->holder, ROLE_NEWS_YIELD, scope);
    if (n != NULL) {
        n->e.deadline_ms = YIELD_MS;
    }
}

/* --- sessions ------------------------------------------------------------- */

static void tell_end(struct kit *k, const struct kit_session *s,
                     enum baton_event_type how)
{
    struct kit_news *n = kit_news(k, how);
    n->kind = OF_END;
    kit_news_name(n, s);
}

static void end_session(struct kit *k, struct kit_session *s)
{
    k->revision++;
    s->open = false;
    (void)kit_news_show(k, PB__EVENT_KIND__SESSION_CLOSED, s);
    settle(k, s->group, s->device);
    tell_end(k, s, BATON_SESSION_CLOSED);
}

static struct kit_session *make(struct kit *k, const char *group,
                                const char *device, const char *tab)
{
    ASSERT(k->sessions_n < KIT_SESSIONS_MAX);
    struct kit_session *s = &k->sessions[k->sessions_n];
    k->sessions_n++;
    k->revision++;
    *s = (struct kit_session){.id = k->revision,
                              .open = true,
                              .attached = true,
                              .attachment = 1,
                              .opened_ms = k->now_ms};
    (void)snprintf(s->group, sizeof s->group, "%s", group);
    (void)snprintf(s->device, sizeof s->device, "%s", device);
    (void)snprintf(s->tab, sizeof s->tab, "%s", tab);
    return s;
}

static struct kit_session *named(struct kit *k, const char *group,
                                 const char *device, const char *tab)
{
    for (uint32_t i = 0; i < k->sessions_n; i++) {
        struct kit_session *s = &k->sessions[i];
        if (s->open && strcmp(s->group, group) == 0 &&
            strcmp(s->device, device) == 0 && strcmp(s->tab, tab) == 0) {
            return s;
        }
    }
    return NULL;
}

uint64_t kit_open_elsewhere(struct kit *k, const char *group,
                            const char *device, const char *tab)
{
    struct kit_session *s = named(k, group, device, tab);
    if (s != NULL) {
        return s->id;
    }
    s = make(k, group, device, tab);
    s->lease = KIT_OTHER_LEASE;
    (void)kit_news_show(k, PB__EVENT_KIND__SESSION_OPENED, s);
    settle(k, group, device);
    return s->id;
}

void kit_close_elsewhere(struct kit *k, uint64_t id)
{
    struct kit_session *s = kit_session(k, id);
    if (s != NULL && s->open && s->lease == KIT_OTHER_LEASE) {
        end_session(k, s);
    }
}

void kit_close_unasked(struct kit *k, uint64_t id)
{
    end_session(k, kit_session(k, id));
}

void kit_take(struct kit *k, uint64_t id)
{
    struct kit_session *s = kit_session(k, id);
    if (s == NULL || !s->open || s->lease == KIT_OTHER_LEASE) {
        return;
    }
    const bool heard = s->attached; /* otherwise, it ended with its lease */
    k->revision++;
    s->lease = KIT_OTHER_LEASE;
    s->attached = true;
    s->attachment++;
    (void)kit_news_show(k, PB__EVENT_KIND__SESSION_ATTACHED, s);
    if (heard) {
        tell_end(k, s, BATON_SESSION_TAKEN);
    }
    settle(k, s->group, s->device);
}

/* --- the hub's lease ------------------------------------------------------ */

uint64_t kit_cluster_right_ms(const struct kit *k)
{
    const uint64_t end_ms = k->proven_ms + k->ttl_ms * 98 / 100;
    return k->lease == 0 || k->now_ms >= end_ms ? 0 : end_ms - k->now_ms;
}

static void need_lease(struct kit *k)
{
    if (k->lease == 0) {
        k->revision++;
        k->lease = k->revision;
        k->proven_ms = k->now_ms;
        kit_news(k, BATON_LEASE_OPENED)->e.session = k->lease;
    }
}

/* Detaches the lease's sessions, so that they can't lead. */
void kit_end_lease(struct kit *k)
{
    for (uint32_t i = 0; i < k->sessions_n; i++) {
        struct kit_session *s = &k->sessions[i];
        s->attached = s->attached && s->lease != k->lease;
    }
    struct kit_news *n = kit_news(k, BATON_LEASE_ENDED);
    n->kind = OF_LEASE;
    n->e.session = k->lease;
    k->lease = 0;
    for (uint32_t i = 0; i < k->scopes_n; i++) {
        if (k->scopes[i].device[0] != '\0') {
            settle(k, k->scopes[i].group, k->scopes[i].device);
        }
    }
}

static void renew(struct kit *k)
{
    if (k->lease == 0) {
        return;
    }
    if (k->now_ms >= k->proven_ms + k->ttl_ms) {
        kit_end_lease(k);
    } else if (!k->away && k->now_ms >= k->proven_ms + k->ttl_ms * 32 / 100) {
        k->proven_ms = k->now_ms;
    }
}

/* --- calls ---------------------------------------------------------------- */

static void refuse(struct baton_reply *r, enum baton_status status)
{
    r->status = status;
    (void)snprintf(r->message, sizeof r->message, "the kit says %s",
                   status_name(status));
}

static uint64_t long_right_bit(const struct kit_session *s)
{
    return s->long_right_ms != 0 ? SESSION_HAS_LONG_RIGHT : 0;
}

static void do_open(struct kit *k, const struct hub_call *c,
                    struct baton_reply *r)
{
    need_lease(k);
    struct kit_session *s = named(k, c->scope.group, c->scope.device, c->tab);
    if (s != NULL) {
        refuse(r, BATON_CONFLICT);
        r->detail = (int64_t)s->id;
        return;
    }
    s = make(k, c->scope.group, c->scope.device, c->tab);
    s->lease = k->lease;
    s->observer = c->observer;
    ASSERT(c->capabilities_n <= countof(s->told));
    for (; s->told_n < c->capabilities_n; s->told_n++) {
        const struct baton_capability *said = &c->capabilities[s->told_n];
        Pb__Capability *told = &s->told[s->told_n];
        pb__capability__init(told);
        told->key = (Pb__CapabilityKey)said->key;
        told->value = said->value;
    }
    s->known = true;
    memcpy(s->secret, c->secret, sizeof s->secret);
    s->long_right_ms = k->long_rights ? c->long_right_ms : 0;
    r->epoch = long_right_bit(s);
    r->id = s->id;
    r->revision = k->revision;
    r->detail = s->attachment;
}

static void do_attach(struct kit *k, const struct hub_call *c,
                      struct baton_reply *r)
{
    need_lease(k);
    struct kit_session *s = kit_session(k, c->session);
    if (s == NULL || !s->open) {
        refuse(r, BATON_NOT_FOUND);
    } else if (memcmp(s->secret, c->secret, sizeof s->secret) != 0) {
        refuse(r, BATON_NOT_ALLOWED);
    } else if (!c->to_close && s->long_right_ms != 0 &&
               s->long_right_ms != c->long_right_ms) {
        refuse(r, BATON_NOT_ALLOWED);
        r->reason = REASON_LONG_RIGHT;
        r->detail = s->long_right_ms;
    } else if ((c->attachment != 0 && c->attachment != s->attachment) ||
               (c->to_close && s->reopened)) {
        refuse(r, BATON_CONFLICT);
        r->reason = REASON_ATTACHMENT;
        r->detail = s->attachment;
    } else {
        k->revision++;
        s->lease = k->lease;
        s->attached = true;
        s->attachment++;
        s->known = true;
        s->reopened = s->reopened || c->reopens;
        r->epoch = s->reopened | long_right_bit(s);
        r->id = s->id;
        r->revision = k->revision;
        r->detail = s->attachment;
    }
}

/* Returns the session if it is on the hub's lease. */
static struct kit_session *own(struct kit *k, uint64_t id,
                               struct baton_reply *r)
{
    struct kit_session *s = kit_session(k, id);
    if (s == NULL || !s->open) {
        refuse(r, BATON_NOT_FOUND);
        return NULL;
    }
    if (s->lease != k->lease) {
        refuse(r, BATON_NOT_ALLOWED);
        return NULL;
    }
    return s;
}

static void do_update(struct kit *k, const struct hub_call *c,
                      struct baton_reply *r)
{
    struct kit_session *s = own(k, c->session, r);
    if (s != NULL && c->set_observer) {
        k->revision++;
        s->observer = c->observer;
        settle(k, s->group, s->device);
    }
}

static void do_long_right(struct kit *k, const struct hub_call *c,
                          struct baton_reply *r)
{
    struct kit_session *s = own(k, c->session, r);
    if (s != NULL && k->long_rights) {
        s->long_right_ms = c->long_right_ms;
        r->epoch = SESSION_HAS_LONG_RIGHT;
    }
}

static void do_scope(struct kit *k, const struct hub_call *c,
                     struct baton_reply *r)
{
    const char *device = c->scope.device == NULL ? "" : c->scope.device;
    struct kit_scope *scope = scope_need(k, c->scope.group, device);
    if (c->type == HUB_ANSWER) {
        if (scope->offer != c->epoch || scope->to != c->session ||
            scope->yielding) {
            refuse(r, BATON_CONFLICT);
        } else if (c->accept) {
            accepted(k, scope);
        } else {
            keep(k, scope);
        }
        return;
    }
    if (scope->holder == 0 || scope->epoch != c->epoch) {
        refuse(r, BATON_STALE_EPOCH);
    } else if (c->type == HUB_STATE) {
        (void)snprintf((char *)(uintptr_t)r->state, sizeof scope->state, "%s",
                       scope->state);
        r->state_n = strlen(scope->state);
    } else if (c->state.n > KIT_STATE_BYTES) {
        refuse(r, BATON_INVALID);
    } else if (c->type == HUB_YIELD && !scope->yielding) {
        refuse(r, BATON_CONFLICT);
    } else if (c->type == HUB_YIELD) {
        hand_over(k, scope, c->state);
    } else {
        /* The session keeps its other batons. */
        struct kit_session *s = kit_session(k, scope->holder);
        s->cooling_ms = k->now_ms + COOLING_MS;
        leave_state(scope, c->state);
        grant(k, scope, best_but(k, scope, s->id));
        settle(k, s->group, s->device);
    }
}

static void do_session(struct kit *k, const struct hub_call *c,
                       struct kit_news *n)
{
    const struct kit_session *s = kit_session(k, c->session);
    pb__client_message__init(&n->answer);
    pb__sessions_result__init(&n->result);
    pb__session_info__init(&n->row);
    n->answer.result_case = PB__CLIENT_MESSAGE__RESULT_SESSIONS;
    if (s != NULL && s->open) {
        kit_news_name(n, s);
        n->found =
            (struct baton_session){.session = s->id, .namespace_name = "acme"};
        n->reply.sessions_n = 1;
        n->result.n_sessions = 1;
        n->row.session = s->id;
        n->row.lease = s->lease;
        n->row.opened_ms = k->now_ms - s->opened_ms;
        n->row.n_capabilities = s->told_n;
        memcpy(n->told, s->told, sizeof n->told);
    }
}

static void do_cluster(const struct kit *k, struct kit_news *n)
{
    pb__client_message__init(&n->answer);
    pb__status_result__init(&n->status);
    n->answer.result_case = PB__CLIENT_MESSAGE__RESULT_STATUS_RESULT;
    n->status.cluster = k->cluster;
}

void kit_replace(struct kit *k, uint64_t cluster)
{
    k->cluster = cluster;
    kit_news(k, BATON_WATCH_RESET)->e.tag = k->watch;
    kit_news_state(k);
}

static void carry_out(struct kit *k, const struct hub_call *c,
                      struct baton_reply *r)
{
    struct kit_session *s = NULL;
    switch (c->type) {
    case HUB_OPEN:
        do_open(k, c, r);
        break;
    case HUB_ATTACH:
        do_attach(k, c, r);
        break;
    case HUB_UPDATE:
        do_update(k, c, r);
        break;
    case HUB_LONG_RIGHT:
        do_long_right(k, c, r);
        break;
    case HUB_CLOSE:
        s = own(k, c->session, r);
        if (s != NULL && c->state.n > KIT_STATE_BYTES) {
            refuse(r, BATON_INVALID);
            s = NULL;
        } else if (s != NULL && c->state.n > 0) {
            memset(k->left, 0, sizeof k->left);
            memcpy(k->left, c->state.data, c->state.n);
        }
        break;
    case HUB_ANSWER:
    case HUB_YIELD:
    case HUB_RESIGN:
    case HUB_STATE:
        do_scope(k, c, r);
        break;
    default:
        refuse(r, BATON_UNSUPPORTED);
    }
    if (s != NULL) {
        end_session(k, s);
    }
}

/* Adds the events that result from an opened or attached session. */
static void follow(struct kit *k, const struct hub_call *c, uint64_t id)
{
    struct kit_session *s = kit_session(k, id);
    if (s == NULL || (c->type != HUB_OPEN && c->type != HUB_ATTACH)) {
        return;
    }
    (void)kit_news_show(k,
                        c->type == HUB_OPEN ? PB__EVENT_KIND__SESSION_OPENED
                                            : PB__EVENT_KIND__SESSION_ATTACHED,
                        s);
    if (!s->observer) {
        struct kit_news *n = kit_news(k, BATON_ROLE);
        n->kind = OF_ROLE;
        n->what = ROLE_NEWS_CANDIDATE;
        kit_news_name(n, s);
    }
    settle(k, s->group, s->device);
    for (uint32_t i = 0; c->type == HUB_ATTACH && i < k->scopes_n; i++) {
        if (k->scopes[i].holder == s->id) {
            (void)kit_news_tell(k, s->id, ROLE_NEWS_GRANTED, &k->scopes[i]);
        }
    }
}

/* Inserts the answer after `before`; NULL: at the front. */
static void put_answer(struct kit *k, struct kit_news *before,
                       const struct kit_news *answer)
{
    struct kit_news *n = calloc(1, sizeof *n);
    ASSERT(n != NULL);
    *n = *answer;
    n->at_ms = before == NULL ? k->now_ms : before->at_ms;
    n->next = before == NULL ? k->first : before->next;
    if (before == NULL) {
        k->first = n;
    } else {
        before->next = n;
    }
    k->last = n->next == NULL ? n : k->last;
}

static void drop_members(struct kit *k)
{
    while (k->members != NULL) {
        struct kit_member *m = k->members;
        k->members = m->next;
        free(m);
    }
}

void kit_cluster_call(struct kit *k, const struct hub_call *c)
{
    if (c->type == HUB_UNWATCH) {
        ASSERT(c->watch == k->watch);
        k->watch = 0;
        return;
    }
    if (c->type == HUB_GROUP_SET) {
        if (c->watch == k->watch) {
            kit_news_group(k, c->scope.group, c->group_number);
        }
        return;
    }
    if (c->type == HUB_WATCH) {
        drop_members(k);
        k->watch = c->tag;
        kit_news_state(k);
        return;
    }
    const bool lost = kit_random(k, 1000) < k->lost_permille;
    const bool done = !k->away && (!lost || kit_random(k, 2) == 0);
    /* Answers of the library itself don't wait for news under way. */
    struct kit_news *before = k->away ? NULL : k->last;
    struct kit_news answer = {.e.type = BATON_DONE, .local = k->away};
    answer.reply.state = (const uint8_t *)answer.state;
    if (done && c->type == HUB_SESSION) {
        do_session(k, c, &answer);
    } else if (done && c->type == HUB_CLUSTER) {
        do_cluster(k, &answer);
    } else if (done) {
        carry_out(k, c, &answer.reply);
    }
    const bool changed = done && answer.reply.status == BATON_OK;
    if (lost || k->away) {
        refuse(&answer.reply, lost ? BATON_UNKNOWN : BATON_NO_QUORUM);
    }
    answer.e.tag = c->tag;
    /* The answer precedes events that the call caused. After an attach, events
     * may come first, because the session was known before. */
    const bool early =
        c->type == HUB_ATTACH && kit_random(k, 1000) < k->early_permille;
    if (!early) {
        put_answer(k, before, &answer);
    }
    if (changed) {
        const struct kit_session *made = NULL;
        if (c->type == HUB_OPEN) {
            made = named(k, c->scope.group, c->scope.device, c->tab);
        }
        follow(k, c,
               c->type == HUB_ATTACH ? c->session
                                     : (made == NULL ? 0 : made->id));
    }
    if (early) {
        put_answer(k, k->last, &answer);
    }
}

/* --- deadlines ------------------------------------------------------------ */

static void end_offers(struct kit *k)
{
    for (uint32_t i = 0; i < k->scopes_n; i++) {
        struct kit_scope *s = &k->scopes[i];
        if (s->offer == 0) {
            continue;
        }
        if (k->away) {
            /* A real cluster's deadline doesn't wait for a holder that is cut
             * off, and only epochs protect against that. These tests leave this
             * case out. */
            s->deadline_ms = max_u64(s->deadline_ms, k->now_ms + YIELD_MS);
        }
        const struct kit_session *to = kit_session(k, s->to);
        if (!s->yielding && to->lease == KIT_OTHER_LEASE) {
            accepted(k, s);
        } else if (k->now_ms >= s->deadline_ms && s->yielding) {
            hand_over(k, s, (struct bytes){0});
        } else if (k->now_ms >= s->deadline_ms) {
            keep(k, s);
        }
    }
}

bool kit_cluster_events(struct kit *k)
{
    renew(k);
    end_offers(k);
    kit_news_leads(k);
    bool any = false;
    for (struct kit_news *n = kit_news_take(k); n != NULL;
         n = kit_news_take(k)) {
        kit_news_deliver(k, n);
        free(n);
        any = true;
    }
    return any;
}

void kit_cluster_close(struct kit *k)
{
    drop_members(k);
    while (k->first != NULL) {
        struct kit_news *n = k->first;
        k->first = n->next;
        free(n);
    }
}
