/* Lets requests to /v1/leader wait for a change (followers.h). */
#include "relay/api/leader/followers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/system.h"
#include "domain/published.h"
#include "relay/api/leader/leader_read.h"

/* A job keeps its body, so a follower counts once more for each BODY_BYTES. */
#define FOLLOWERS_MAX 8192
#define BODY_BYTES    4096

struct followed_scope {
    struct backend_client *client;
    struct scope_names names;
    char parent[NAME_BYTES_MAX + 1]; /* see job_parent() */
    bool of_role;                    /* as in struct leader_read */
    struct published_place value_place;
    /* A slot's holder and its value are in different groups. */
    struct group_listener holder_listener, value_listener;
    struct list_node woken;
    struct list unread, reading, waiting;
    uint32_t followers_n;
    /* The last read's result, which all followers in `waiting` have seen. */
    char seen[REQUEST_SEEN_BYTES];
    struct leader_read read;
    bool is_reading;
    /* An event or a follower has come since the last read began. */
    bool needs_read;
};

void followers_init(struct backend *b)
{
    list_init(&b->followers.woken);
    resource_init(&b->followers.shares, share_among_users(FOLLOWERS_MAX));
}

/* --- scopes --------------------------------------------------------------- */

/* The end of a running read wakes the scope again. */
static void wake(struct followed_scope *s)
{
    if (!s->is_reading && !list_is_in(&s->woken)) {
        list_append(&s->client->backend->followers.woken, &s->woken);
    }
}

static void schedule_read(struct followed_scope *s)
{
    s->needs_read = true;
    wake(s);
}

static bool may_change_holder(const struct followed_scope *s,
                              const Pb__Event *e)
{
    switch (e->kind) {
    case PB__EVENT_KIND__GRANTED:
    case PB__EVENT_KIND__VACATED:
    case PB__EVENT_KIND__PARTITION_GRANTED:
    case PB__EVENT_KIND__PARTITION_CHANGED:
        return scope_matches_event(scope_of_names(&s->names), e);
    case PB__EVENT_KIND__SESSION_CLOSED:
        /* A worker's end vacates its partitions without further events. */
        return s->is_reading || e->session == s->read.holder.session;
    default:
        return e->kind == PB__EVENT_KIND__GROUP_FORGOTTEN;
    }
}

static bool may_change_value(const struct followed_scope *s, const Pb__Event *e)
{
    if (e->kind == PB__EVENT_KIND__KEY_SET ||
        e->kind == PB__EVENT_KIND__KEY_DELETED) {
        return strcmp(e->text, s->value_place.key) == 0;
    }
    return e->kind == PB__EVENT_KIND__GROUP_FORGOTTEN;
}

static void on_holder_event(struct group_listener *listener, const Pb__Event *e)
{
    struct followed_scope *s =
        LIST_OWNER(listener, struct followed_scope, holder_listener);
    if (e == NULL || may_change_holder(s, e)) {
        schedule_read(s);
    }
}

static void on_value_event(struct group_listener *listener, const Pb__Event *e)
{
    struct followed_scope *s =
        LIST_OWNER(listener, struct followed_scope, value_listener);
    if (e == NULL || may_change_value(s, e)) {
        schedule_read(s);
    }
}

/* Returns why the scope's followers could miss a change; NULL: they can't. */
static const char *watch_failure_of(const struct followed_scope *s)
{
    const char *failure = group_watch_failure(&s->holder_listener);
    return failure != NULL ? failure : group_watch_failure(&s->value_listener);
}

/* Hashes can collide, so need_scope() also compares the names. */
static uint64_t hash_of(const struct scope_names *names)
{
    return order_name(
        order_name(order_name(0, names->namespace_name), names->group),
        names->device);
}

static struct followed_scope *need_scope(const struct backend_job *job)
{
    struct map *scopes = &job->backend->followers.scopes;
    const struct scope_names names = scope_names_of(job_scope(job));
    const uint64_t key = hash_of(&names);
    const bool of_role = job->request.role.name[0] != 0;
    struct followed_scope *s = map_get(scopes, key);
    while (s != NULL && (s->client != job->client || s->of_role != of_role ||
                         strcmp(s->parent, job_parent(job)) != 0 ||
                         memcmp(&s->names, &names, sizeof names) != 0)) {
        s = map_next(scopes, key, s);
    }
    if (s == NULL) {
        s = calloc(1, sizeof *s);
        ASSERT(s != NULL);
        s->client = job->client;
        s->names = names;
        s->of_role = of_role;
        (void)snprintf(s->parent, sizeof s->parent, "%s", job_parent(job));
        s->value_place = published_place_of(names.group, s->parent);
        s->holder_listener.changed = on_holder_event;
        s->value_listener.changed = on_value_event;
        list_init(&s->unread);
        list_init(&s->reading);
        list_init(&s->waiting);
        map_put(scopes, key, s);
        group_watch_add(s->client, job_scope(job), &s->holder_listener);
        group_watch_add(s->client, job_group(job), &s->value_listener);
    }
    return s;
}

static void free_scope(struct followed_scope *s)
{
    group_watch_remove(&s->holder_listener);
    group_watch_remove(&s->value_listener);
    (void)map_take(&s->client->backend->followers.scopes, hash_of(&s->names),
                   s);
    free(s);
}

/* --- followers ------------------------------------------------------------ */

/* Returns NULL for an empty list. */
static struct backend_job *first_job(struct list *followers)
{
    struct list_node *n = list_first(followers);
    return n != NULL ? LIST_OWNER(n, struct backend_job, follower.node) : NULL;
}

static void move_to(struct list *followers, struct backend_job *job)
{
    list_remove(&job->follower.node);
    list_append(followers, &job->follower.node);
}

static void await_next_read(struct backend_job *job)
{
    struct followed_scope *s = job->follower.scope;
    move_to(&s->unread, job);
    schedule_read(s);
}

static void remove_follower(struct followed_scope *s, struct backend_job *job)
{
    struct follower_wait *f = &job->follower;
    list_remove(&f->node);
    heap_drop(&job->backend->followers.deadlines, &f->timer);
    job->backend->counts.followers_waiting--;
    s->followers_n--;
    wake(s);
    f->scope = NULL;
}

void followers_add(struct backend_job *job)
{
    if (!resource_take(&job->backend->followers.shares, job_owner(job),
                       1 + job->request.body_bytes / BODY_BYTES, &job->share)) {
        job_fail(
            job, BATON_BUSY,
            "too many requests wait for a change of leader: try another relay");
        return;
    }
    job->backend->counts.followers_waiting++;
    job->follower.until_ms =
        client_now_ms() + min_u64(job->request.wait_ms, LONG_POLL_MAX_MS);
    job->follower.scope = need_scope(job);
    job->follower.scope->followers_n++;
    await_next_read(job);
}

void followers_abandon(struct backend_job *job)
{
    if (job->follower.scope != NULL) {
        remove_follower(job->follower.scope, job);
        job_fail(job, BATON_UNAVAILABLE, "the caller has left");
    }
}

/* --- reads ---------------------------------------------------------------- */

/* Answers the follower from its scope's read, or lets it wait. */
static void take_result(struct followed_scope *s, struct backend_job *job,
                        const struct baton_reply *failure)
{
    struct follower_wait *f = &job->follower;
    const struct leader_read *read = &s->read;
    const char *watch_failure = watch_failure_of(s);
    if (failure != NULL) {
        (void)job_refused(job, failure);
    } else if (strcmp(job->request.seen, read->seen) != 0 ||
               client_now_ms() >= f->until_ms || job->backend->stopping) {
        job_finish(job, 200, leader_read_json(read, job, job->request.user));
    } else if (watch_failure != NULL) {
        job_fail(job, BATON_BUSY, watch_failure);
    } else {
        move_to(&s->waiting, job);
        heap_put(&job->backend->followers.deadlines,
                 (struct heap_item){f->until_ms, 0, &f->timer});
        return;
    }
    remove_follower(s, job);
}

static void on_read(struct leader_read *read, const struct baton_reply *failure)
{
    struct followed_scope *s = LIST_OWNER(read, struct followed_scope, read);
    struct backend_job *job = NULL;
    const bool ends_waits = failure != NULL ||
                            strcmp(s->seen, read->seen) != 0 ||
                            watch_failure_of(s) != NULL;
    while (ends_waits && (job = first_job(&s->waiting)) != NULL) {
        move_to(&s->reading, job);
    }
    while ((job = first_job(&s->reading)) != NULL) {
        take_result(s, job, failure);
    }
    memcpy(s->seen, read->seen, sizeof s->seen);
    leader_read_fini(read);
    s->is_reading = false;
    wake(s);
}

static void begin_read(struct followed_scope *s)
{
    for (struct backend_job *job; (job = first_job(&s->unread)) != NULL;) {
        move_to(&s->reading, job);
    }
    s->needs_read = false;
    s->is_reading = true;
    s->read = (struct leader_read){.client = s->client,
                                   .scope = scope_of_names(&s->names),
                                   .parent = s->parent,
                                   .consistency = BATON_LINEARIZABLE,
                                   .with_value = true,
                                   .of_role = s->of_role,
                                   .done = on_read};
    leader_read_start(&s->read);
}

uint64_t followers_turn(struct backend *b, uint64_t now_ms)
{
    struct followers *all = &b->followers;
    /* When the relay shuts down, all deadlines count as due. */
    struct heap_item due;
    while (
        heap_take(&all->deadlines, b->stopping ? UINT64_MAX : now_ms, &due)) {
        await_next_read(
            LIST_OWNER(due.place, struct backend_job, follower.timer));
    }
    for (struct list_node *n; (n = list_first(&all->woken)) != NULL;) {
        struct followed_scope *s = LIST_OWNER(n, struct followed_scope, woken);
        /* list_remove() does this, too, but clang-tidy can't follow it. */
        all->woken.head.next = n->next;
        list_remove(n);
        if (s->followers_n == 0) {
            free_scope(s);
        } else if (s->needs_read) {
            begin_read(s);
        }
    }
    return heap_at(&all->deadlines, 1);
}
