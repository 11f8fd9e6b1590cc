#include "tests/unit/relay/hub/hub_news.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/unit/relay/hub/hub_cluster.h"

/* --- news ----------------------------------------------------------------- */

/* News arrives in order, as on one stream. */
struct kit_news *kit_news(struct kit *k, enum baton_event_type type)
{
    struct kit_news *n = calloc(1, sizeof *n);
    ASSERT(n != NULL);
    n->at_ms = k->now_ms + (k->delay_ms == 0 ? 0 : kit_random(k, k->delay_ms));
    if (k->last != NULL) {
        n->at_ms = max_u64(n->at_ms, k->last->at_ms);
        k->last->next = n;
    } else {
        k->first = n;
    }
    k->last = n;
    n->e.type = type;
    n->e.revision = k->revision;
    return n;
}

void kit_news_name(struct kit_news *n, const struct kit_session *s)
{
    memcpy(n->group, s->group, sizeof s->group);
    memcpy(n->device, s->device, sizeof n->device);
    memcpy(n->tab, s->tab, sizeof n->tab);
    n->e.session = s->id;
}

/* News for the watch of the namespace. */
struct kit_news *kit_news_show(struct kit *k, Pb__EventKind kind,
                               const struct kit_session *s)
{
    struct kit_news *n = kit_news(k, BATON_WATCH_EVENT);
    /* Groups with # hold reservations; the watch doesn't cover them. */
    n->e.tag = s != NULL && s->group[0] == '#' ? 0 : k->watch;
    pb__event__init(&n->event);
    n->event.kind = kind;
    n->event.revision = k->revision;
    if (s != NULL) {
        kit_news_name(n, s);
        n->event.session = s->id;
        n->event.lease = s->lease;
    }
    return n;
}

static void add_mark(struct kit *k, enum baton_event_type type,
                     const struct kit_member *m)
{
    struct kit_news *n = kit_news(k, type);
    n->e.tag = k->watch;
    memcpy(n->group, m->group, sizeof n->group);
    pb__group_mark__init(&n->mark);
    n->mark.group = n->group;
    n->mark.number = m->number;
    n->mark.holders_since = k->revision;
}

static void add_state(struct kit *k, const struct kit_member *m)
{
    add_mark(k, BATON_WATCH_RESET, m);
    for (uint32_t i = 0; i < k->sessions_n; i++) {
        const struct kit_session *s = &k->sessions[i];
        if (s->open && s->group[0] != '#' && strcmp(s->group, m->group) == 0) {
            struct kit_news *n = kit_news(k, BATON_WATCH_SESSION);
            n->e.tag = k->watch;
            kit_news_name(n, s);
            pb__session_info__init(&n->row);
            n->row.session = s->id;
            n->row.lease = s->lease;
            n->row.detached = !s->attached;
        }
    }
    for (uint32_t i = 0; i < k->scopes_n; i++) {
        const struct kit_scope *s = &k->scopes[i];
        if (strcmp(s->group, m->group) != 0) {
            continue;
        }
        struct kit_news *n = kit_news(k, BATON_WATCH_SCOPE);
        n->e.tag = k->watch;
        memcpy(n->group, s->group, sizeof s->group);
        memcpy(n->device, s->device, sizeof n->device);
        pb__leader_result__init(&n->holder);
        pb__path__init(&n->path);
        n->holder.session = s->holder;
        n->holder.epoch = s->epoch;
    }
    add_mark(k, BATON_WATCH_SYNCED, m);
}

void kit_news_state(struct kit *k)
{
    kit_news(k, BATON_WATCH_SYNCED)->e.tag = k->watch;
    for (const struct kit_member *m = k->members; m != NULL; m = m->next) {
        add_state(k, m);
    }
}

void kit_news_group(struct kit *k, const char *group, uint64_t number)
{
    struct kit_member **at = &k->members;
    while (*at != NULL && strcmp((*at)->group, group) != 0) {
        at = &(*at)->next;
    }
    struct kit_member *m = *at;
    ASSERT((m == NULL) == (number != 0));
    if (m != NULL) {
        *at = m->next;
        free(m);
        return;
    }
    *at = m = calloc(1, sizeof *m);
    ASSERT(m != NULL);
    m->number = number;
    (void)snprintf(m->group, sizeof m->group, "%s", group);
    add_state(k, m);
}

struct kit_session *kit_session(struct kit *k, uint64_t id)
{
    for (uint32_t i = 0; id != 0 && i < k->sessions_n; i++) {
        if (k->sessions[i].id == id) {
            return &k->sessions[i];
        }
    }
    return NULL;
}

/* A session's role in a scope may have changed. If the session is on the hub's
 * lease, the library handles it on delivery. */
struct kit_news *kit_news_tell(struct kit *k, uint64_t session,
                               enum role_news what,
                               const struct kit_scope *scope)
{
    const struct kit_session *s = kit_session(k, session);
    if (s == NULL || s->lease == KIT_OTHER_LEASE) {
        return NULL;
    }
    struct kit_news *n = kit_news(k, BATON_ROLE);
    n->kind = OF_ROLE;
    n->what = what;
    kit_news_name(n, s);
    n->e.epoch = scope->epoch;
    n->e.group_scope = scope->device[0] == '\0';
    n->e.state_bytes = (uint32_t)strlen(scope->state);
    return n;
}

/* --- delivery ------------------------------------------------------------- */

static void give(struct kit *k, struct kit_news *n)
{
    const bool claim = n->group[0] == '#' && strcmp(n->tab, "claim") == 0;
    (void)snprintf(n->scope, sizeof n->scope, "%s/%s%s%s",
                   claim ? CLAIMS_NAMESPACE : "acme", n->group,
                   n->e.group_scope ? "" : "/",
                   n->e.group_scope ? "" : n->device);
    n->e.scope = n->scope;
    n->e.device = n->device;
    n->e.tab = n->tab;
    n->e.message = n->e.message != NULL ? n->e.message : "";
    n->e.kind = n->idle ? "IDLE" : "";
    n->e.json = "";
    n->e.reply = n->e.type == BATON_DONE ? &n->reply : NULL;
    n->reply.state = (const uint8_t *)n->state;
    n->event.group = n->group;
    n->event.device = n->device;
    n->event.tab = n->tab;
    n->row.group = n->group;
    n->row.device = n->device;
    n->row.tab = n->tab;
    const ProtobufCMessage *raw = NULL;
    if (n->e.type == BATON_WATCH_EVENT) {
        raw = &n->event.base;
    } else if (n->e.type == BATON_WATCH_SESSION) {
        raw = &n->row.base;
    } else if (n->e.type == BATON_WATCH_SCOPE) {
        n->holder.scope = &n->path;
        n->path.group = n->group;
        n->path.device = n->device;
        raw = &n->holder.base;
    } else if (n->mark.base.descriptor != NULL) {
        raw = &n->mark.base;
    } else if (n->status.base.descriptor != NULL) {
        n->answer.status_result = &n->status;
        raw = &n->answer.base;
    } else if (n->answer.base.descriptor != NULL) {
        n->answer.sessions = &n->result;
        n->result.sessions = n->rows;
        n->rows[0] = &n->row;
        n->found.group = n->group;
        n->found.tab = n->tab;
        n->reply.sessions = &n->found;
        n->row.capabilities = n->capabilities;
        for (size_t i = 0; i < n->row.n_capabilities; i++) {
            n->capabilities[i] = &n->told[i];
        }
        raw = &n->answer.base;
    }
    hub_event(k->hub, &n->e, raw, k->now_ms);
}

static void give_change(struct kit *k, struct kit_news *n,
                        enum role_change change, uint64_t held)
{
    const struct client_role *r =
        &kit_session(k, n->e.session)->roles[n->e.group_scope];
    n->e.role = (enum baton_role)r->role;
    switch (change) {
    case ROLE_SAME:
        return;
    case ROLE_CHANGED:
        n->e.type = BATON_ROLE;
        break;
    case ROLE_GRANTED:
        n->e.type = BATON_GRANTED;
        break;
    case ROLE_LOST:
        if (r->role == ROLE_IS_LEADER) {
            n->e.role = BATON_ROLE_NONE; /* the right ended by time alone */
        }
        n->e.type = BATON_LOST;
        n->e.epoch = held;
        break;
    case ROLE_OFFERED:
        n->e.type = BATON_OFFERED;
        break;
    case ROLE_YIELD:
        n->e.type = BATON_YIELD;
        n->e.epoch = held;
        break;
    }
    give(k, n);
}

static void role_changed(struct kit *k, struct kit_news *n,
                         struct kit_session *s)
{
    struct client_role *r = &s->roles[n->e.group_scope];
    const uint64_t held = r->epoch;
    give_change(k, n, role_news(r, n->what, n->e.epoch, k->leads), held);
}

/* `revision` 0: it ended with the lease. */
static void session_ended(struct kit *k, struct kit_session *s,
                          enum baton_event_type how, uint64_t revision)
{
    for (int group = 1; group >= 0; group--) {
        struct kit_news lost = {.what = ROLE_NEWS_CLOSED};
        kit_news_name(&lost, s);
        lost.e.group_scope = group == 1;
        role_changed(k, &lost, s);
    }
    struct kit_news end = {.e.type = how, .e.revision = revision};
    kit_news_name(&end, s);
    s->known = false;
    memset(s->roles, 0, sizeof s->roles);
    give(k, &end);
}

void kit_news_deliver(struct kit *k, struct kit_news *n)
{
    struct kit_session *s = kit_session(k, n->e.session);
    switch (n->kind) {
    case AS_IT_IS:
        give(k, n);
        break;
    case OF_ROLE:
        if (s->known) {
            role_changed(k, n, s);
        }
        break;
    case OF_END:
        if (s->known) {
            session_ended(k, s, n->e.type, n->e.revision);
        }
        break;
    case OF_LEASE:
        for (uint32_t i = 0; i < k->sessions_n; i++) {
            struct kit_session *of = &k->sessions[i];
            if (of->known &&
                (of->lease == n->e.session || of->lease == KIT_OTHER_LEASE)) {
                session_ended(k, of, BATON_SESSION_CLOSED, 0);
            }
        }
        give(k, n);
        break;
    }
}

/* The library ends the right to lead by its own clock. */
static void lapse(struct kit *k)
{
    for (uint32_t i = 0; i < 2 * k->sessions_n; i++) {
        struct kit_session *s = &k->sessions[i / 2];
        if (s->known) {
            struct client_role *r = &s->roles[i % 2];
            struct kit_news n = {.e.group_scope = i % 2 == 1};
            n.e.epoch = r->epoch;
            kit_news_name(&n, s);
            give_change(k, &n, role_lapse(r), r->epoch);
        }
    }
}

void kit_news_leads(struct kit *k)
{
    const bool leads = kit_cluster_right_ms(k) > 0;
    if (k->leads == leads) {
        return;
    }
    k->leads = leads;
    if (!leads) {
        lapse(k);
        return;
    }
    /* The library asks for the present leaders. Other news is already under
     * way. */
    for (uint32_t i = 0; i < k->scopes_n; i++) {
        const struct kit_scope *s = &k->scopes[i];
        (void)kit_news_tell(k, s->holder, ROLE_NEWS_GRANTED, s);
        struct kit_news *n =
            s->yielding ? kit_news_tell(k, s->holder, ROLE_NEWS_YIELD, s)
                        : NULL;
        if (n != NULL) {
            n->e.deadline_ms = s->deadline_ms - k->now_ms;
        }
    }
}

/* Removes and returns the first item that may be delivered now. */
struct kit_news *kit_news_take(struct kit *k)
{
    struct kit_news **at = &k->first;
    struct kit_news *before = NULL;
    while (*at != NULL && k->away && !(*at)->local) {
        before = *at;
        at = &before->next;
    }
    struct kit_news *n = *at;
    if (n == NULL || n->at_ms > k->now_ms) {
        return NULL;
    }
    *at = n->next;
    k->last = n->next == NULL ? before : k->last;
    return n;
}
