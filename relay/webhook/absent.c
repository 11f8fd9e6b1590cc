/* Calls the webhook for each receiver of a kept message that isn't connected,
 * so that the app can send a push notification. outbound.h tells the story.
 * Only the relay that posted the message does this, by a lookup:
 *
 *   1. Find the receivers: the named device, or all devices of the user.
 *   2. Read the user's sessions, and report each receiver that has none.
 *   3. Recheck the other receivers after webhook-recheck-ms, because a session
 *      outlives its connection for a while.
 *
 * The cluster doesn't know a device without sessions. So relays list a user's
 * devices in the key DEVICES_KEY: a JSON object with the Unix time at which
 * each device last connected. A lookup without a message updates that list. The
 * key is in the user's group, so that it's erased with the user.
 *
 * A room has no such calls. Nothing lists its absent members, and a sender must
 * not be able to make the app notify any user that it names. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/system.h"
#include "domain/canon.h"
#include "relay/api/backend_inner.h"
#include "util/text/utf8.h"

#define DEVICES_KEY HUB_OWN_KEYS "devices"
#define DEVICES_MAX 32
#define DAY_S       86400
#define REMEMBER_S  (30 * DAY_S)
/* The limits for a relay's lookups, for those that call the cluster at the same
 * time, and for the tries of one lookup. */
#define LOOKUPS_MAX 32768
#define RUNNING_MAX 64
#define TRIES_MAX   4

/* The queues and limits that the first fields name are in struct absent_lookups
 * (outbound.h). */
struct lookup {
    struct waiter waiter;
    struct list_node node;   /* in `delayed` */
    struct share_hold share; /* in `first_checks` or `rechecks` */
    struct share_hold stage; /* in `ready` or `running` */
    struct backend *backend;
    struct backend_client *client;
    char namespace_name[NAME_BYTES_MAX + 1];
    char user[NAME_BYTES_MAX + 1];
    /* The message's sender, which is never reported. In a lookup without a
     * message, this is the device to remember. */
    char device[NAME_BYTES_MAX + 1];
    /* These four describe the message. Revision 0: the lookup has no
     * message. */
    uint64_t revision;
    uint64_t id;
    struct correlation_text correlation;
    char kind[HUB_KIND_BYTES_MAX + 1];
    /* The receivers that aren't reported yet, in the format of DEVICES_KEY;
     * NULL: that key must be read first. */
    json_t *devices;
    /* The subset of `devices` for which this check has found a session. */
    json_t *connected;
    /* When the recheck begins. */
    uint64_t due_ms;
    uint32_t tries;
    bool is_recheck;
};

void absent_init(struct backend *b)
{
    /* Rechecks wait for long. They have their own limit, so that they can't
     * crowd out first checks. */
    resource_init(&b->lookups.first_checks, share_among_users(LOOKUPS_MAX));
    resource_init(&b->lookups.rechecks, share_among_users(LOOKUPS_MAX / 2));
    resource_init(&b->lookups.ready, (struct share_limits){0});
    resource_init(&b->lookups.running, share_among_namespaces(RUNNING_MAX));
    list_init(&b->lookups.delayed);
}

/* Queues the lookup until absent_tick() starts it with a new read. `ready` has
 * no limit: it serves as a queue in which the users take turns. */
static void make_ready(struct lookup *l)
{
    json_decref(l->connected);
    l->connected = NULL;
    resource_hold(&l->backend->lookups.ready, resource_owner(&l->share), 1,
                  &l->stage);
}

/* Returns a queued lookup, or NULL if the user or namespace has too many
 * already. The lookup only updates the list of devices, unless the caller adds
 * a message. */
static struct lookup *add_lookup(struct backend *b, const char *namespace_name,
                                 const char *user, const char *device)
{
    const struct share_owner owner = {namespace_name, user};
    struct lookup *l = resource_allows(&b->lookups.first_checks, owner, 1)
                           ? calloc(1, sizeof *l)
                           : NULL;
    if (l == NULL) {
        b->counts.lookups_dropped++;
        return NULL;
    }
    l->backend = b;
    (void)snprintf(l->namespace_name, sizeof l->namespace_name, "%s",
                   namespace_name);
    (void)snprintf(l->user, sizeof l->user, "%s", user);
    (void)snprintf(l->device, sizeof l->device, "%s", device);
    resource_hold(&b->lookups.first_checks, owner, 1, &l->share);
    make_ready(l);
    return l;
}

static void free_lookup(struct lookup *l)
{
    resource_release(&l->stage);
    resource_release(&l->share);
    json_decref(l->connected);
    json_decref(l->devices);
    free(l);
}

static void retry_or_drop(struct lookup *l)
{
    const bool again = ++l->tries < TRIES_MAX;
    l->backend->counts.lookups_dropped += !again;
    (again ? make_ready : free_lookup)(l);
}

static struct baton_scope group_of(const struct lookup *l)
{
    return (struct baton_scope){l->namespace_name, l->user, NULL};
}

/* --- the user's devices --------------------------------------------------- */

/* Parses DEVICES_KEY, and returns the devices that have connected within
 * REMEMBER_S. Other programs can write the key, too, so each entry is
 * checked. */
static json_t *devices_of(const struct baton_reply *reply, int64_t now_s)
{
    json_t *devices = json_object();
    json_t *kept = reply->state_n == 0 ? NULL
                                       : json_loadb((const char *)reply->state,
                                                    reply->state_n, 0, NULL);
    const char *name = NULL;
    json_t *seen = NULL;
    json_object_foreach(kept, name, seen)
    {
        if (json_integer_value(seen) > now_s - REMEMBER_S &&
            utf8_is_name(codec_text(name), NAME_BYTES_MAX) &&
            json_object_size(devices) < DEVICES_MAX) {
            (void)json_object_set(devices, name, seen);
        }
    }
    json_decref(kept);
    return devices;
}

static bool is_fresh(const json_t *seen, int64_t now_s)
{
    return json_integer_value(seen) > now_s - DAY_S;
}

static void drop_oldest(json_t *devices)
{
    const char *oldest = NULL;
    json_int_t oldest_s = 0;
    const char *name = NULL;
    json_t *seen = NULL;
    json_object_foreach(devices, name, seen)
    {
        if (oldest == NULL || json_integer_value(seen) < oldest_s) {
            oldest = name;
            oldest_s = json_integer_value(seen);
        }
    }
    (void)json_object_del(devices, oldest);
}

static void on_remembered(struct waiter *w, const struct baton_reply *reply)
{
    struct lookup *l = LIST_OWNER(w, struct lookup, waiter);
    if (reply->status == BATON_OK) {
        free_lookup(l);
    } else if (reply->status == BATON_CONFLICT) {
        /* Another write has won. Each conflict means that some lookup made
         * progress, so this retry doesn't count as a try. */
        make_ready(l);
    } else {
        retry_or_drop(l);
    }
}

/* Adds the lookup's device to the list, which was read at `revision`. Each
 * write costs a log entry, so a device's time is updated at most once a day.
 * Frees `devices`. */
static void remember(struct lookup *l, json_t *devices, uint64_t revision)
{
    const int64_t now_s = (int64_t)time(NULL);
    if (is_fresh(json_object_get(devices, l->device), now_s)) {
        json_decref(devices);
        free_lookup(l);
        return;
    }
    (void)json_object_del(devices, l->device);
    if (json_object_size(devices) == DEVICES_MAX) {
        drop_oldest(devices);
    }
    (void)json_object_set_new(devices, l->device, json_integer(now_s));
    char *text = backend_dump(devices);
    const struct baton_write write = {
        .scope = group_of(l),
        .key = DEVICES_KEY,
        .value = text,
        .value_n = strlen(text),
        .conditional = true,
        .expected = revision,
        .ttl_ms = (uint64_t)REMEMBER_S * 1000,
    };
    const struct baton_call call = waiter_call(&l->waiter, on_remembered);
    waiter_submitted(&l->waiter,
                     baton_key_set(l->client->baton, &call, &write, NULL));
    free(text);
}

void backend_seen(struct backend *b, const struct token_grant *grant,
                  const char *device)
{
    char name[NAME_BYTES_MAX + 1];
    struct canon_fault name_error;
    if (b->webhook == NULL) {
        return;
    }
    const struct bytes canonical = canon_name(
        codec_text(device), (struct canon_buffer){(uint8_t *)name, sizeof name},
        &name_error);
    if (canonical.data != NULL) {
        memmove(name, canonical.data, canonical.n);
        name[canonical.n] = 0;
        (void)add_lookup(b, grant->namespace_name, grant->user, name);
    }
}

/* --- messages ------------------------------------------------------------- */

static void call_webhook(const struct lookup *l, const char *device)
{
    char id[24];
    (void)snprintf(id, sizeof id, "%" PRIu64, l->id);
    json_t *body =
        json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:I, s:b}", "namespace",
                  l->namespace_name, "user", l->user, "device", device, "kind",
                  l->kind, "id", id, "correlation", l->correlation.hex,
                  "revision", (json_int_t)l->revision, "late", l->is_recheck);
    if (body != NULL) {
        char *text = backend_dump(body);
        /* Queues the POST, unless the user is known to be erased by now. */
        forgotten_post(l->backend, group_of(l), l->revision, text);
        free(text);
    }
}

/* Calls the webhook for the receivers without a session. Then it schedules the
 * recheck of the others, or frees the lookup. */
static void report_absent(struct lookup *l)
{
    struct backend *b = l->backend;
    const int64_t now_s = (int64_t)time(NULL);
    const char *name = NULL;
    json_t *seen = NULL;
    json_object_foreach(l->devices, name, seen)
    {
        if (json_object_get(l->connected, name) == NULL) {
            call_webhook(l, name);
        } else if (!l->is_recheck && json_is_integer(seen) &&
                   !is_fresh(seen, now_s)) {
            /* The device has been connected for more than a day. Update its
             * time, or it would drop out of the list. */
            (void)add_lookup(b, l->namespace_name, l->user, name);
        }
    }
    const bool again = !l->is_recheck && json_object_size(l->connected) > 0 &&
                       b->config->webhook_recheck_ms != 0;
    /* On success, resource_take() moves l->share out of `first_checks`. */
    if (!again || !resource_take(&b->lookups.rechecks,
                                 resource_owner(&l->stage), 1, &l->share)) {
        b->counts.lookups_dropped += again;
        free_lookup(l);
        return;
    }
    json_decref(l->devices);
    l->devices = json_incref(l->connected);
    l->is_recheck = true;
    l->tries = 0;
    l->due_ms = client_now_ms() + b->config->webhook_recheck_ms;
    resource_release(&l->stage);
    list_append(&b->lookups.delayed, &l->node);
}

static void read_sessions(struct lookup *l, uint64_t cursor);

static void on_sessions(struct waiter *w, const struct baton_reply *reply)
{
    struct lookup *l = LIST_OWNER(w, struct lookup, waiter);
    if (reply->status != BATON_OK && reply->status != BATON_NOT_FOUND) {
        retry_or_drop(l);
        return;
    }
    for (size_t i = 0; i < reply->sessions_n; i++) {
        const struct baton_session *s = &reply->sessions[i];
        json_t *seen = json_object_get(l->devices, s->device);
        if (seen != NULL && !s->detached) {
            (void)json_object_set(l->connected, s->device, seen);
        }
    }
    if (reply->next != 0) {
        read_sessions(l, reply->next);
    } else {
        report_absent(l);
    }
}

/* Reads a page of the user's sessions (cursor 0: the first page), unless the
 * sender is the only receiver left. */
static void read_sessions(struct lookup *l, uint64_t cursor)
{
    (void)json_object_del(l->devices, l->device);
    if (json_object_size(l->devices) == 0) {
        free_lookup(l);
        return;
    }
    if (cursor == 0) {
        l->connected = json_object();
    }
    const struct baton_query q = {.scope = group_of(l), .from = cursor};
    const struct baton_call call = waiter_call(&l->waiter, on_sessions);
    waiter_submitted(&l->waiter,
                     baton_sessions(l->client->baton, &call, &q, NULL));
}

/* Removes the devices that are no longer listed, so that a recheck reports no
 * device of a user who was erased meanwhile. */
static void keep_listed(json_t *devices, const json_t *listed)
{
    const char *name = NULL;
    json_t *seen = NULL;
    void *next = NULL;
    json_object_foreach_safe(devices, next, name, seen)
    {
        if (json_object_get(listed, name) == NULL) {
            (void)json_object_del(devices, name);
        }
    }
}

static void on_devices(struct waiter *w, const struct baton_reply *reply)
{
    struct lookup *l = LIST_OWNER(w, struct lookup, waiter);
    if (reply->status != BATON_OK) {
        retry_or_drop(l);
        return;
    }
    json_t *devices = devices_of(reply, (int64_t)time(NULL));
    /* A lookup without a message only updates the list. */
    if (l->revision == 0) {
        remember(l, devices, reply->id); /* `id` is the key's revision */
        return;
    }
    if (l->devices == NULL) {
        l->devices = devices;
    } else {
        keep_listed(l->devices, devices);
        json_decref(devices);
    }
    read_sessions(l, 0);
}

static void start(struct lookup *l)
{
    resource_hold(&l->backend->lookups.running, resource_owner(&l->share), 1,
                  &l->stage);
    l->client = backend_client(l->backend, l->namespace_name);
    if (l->client == NULL) {
        retry_or_drop(l);
        return;
    }
    /* A first check that knows its receivers needn't read DEVICES_KEY. */
    if (l->devices != NULL && !l->is_recheck) {
        read_sessions(l, 0);
        return;
    }
    const struct baton_read read = {.scope = group_of(l), .key = DEVICES_KEY};
    const struct baton_call call = waiter_call(&l->waiter, on_devices);
    waiter_submitted(&l->waiter,
                     baton_key_get(l->client->baton, &call, &read, NULL));
}

void absent_posted(struct backend *b, const struct hub_kept_report *posted)
{
    const Pb__KeptMessage *m = posted->message;
    struct lookup *l =
        m->delivery == NULL || room_of_group(posted->group) != NULL
            ? NULL
            : add_lookup(b, posted->namespace_name, posted->group,
                         m->delivery->device);
    if (l == NULL) {
        return;
    }
    l->revision = posted->revision;
    l->id = m->delivery->id;
    l->correlation = backend_correlation(m->delivery);
    (void)snprintf(l->kind, sizeof l->kind, "%s", m->delivery->kind);
    /* A named receiver doesn't come from DEVICES_KEY, so its time is null. */
    if (m->target != PB__TARGET__TARGET_ALL) {
        l->devices = json_object();
        (void)json_object_set_new(l->devices, m->to_device, json_null());
    }
}

uint64_t absent_tick(struct backend *b, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;
    for (struct list_node *n = list_first(&b->lookups.delayed); n != NULL;
         n = list_first(&b->lookups.delayed)) {
        struct lookup *l = LIST_OWNER(n, struct lookup, node);
        if (l->due_ms > now_ms && !b->stopping) {
            next_ms = l->due_ms;
            break;
        }
        list_remove(n);
        make_ready(l);
    }
    /* A lookup that can't start is ready again at once, so the loop needs its
     * own bound. */
    for (uint32_t n = 0; n < RUNNING_MAX; n++) {
        struct share_hold *next =
            resource_next(&b->lookups.ready, &b->lookups.running);
        if (next == NULL) {
            return next_ms;
        }
        start(LIST_OWNER(next, struct lookup, stage));
    }
    return now_ms;
}

bool absent_is_idle(const struct backend *b)
{
    return b->lookups.first_checks.held == 0 && b->lookups.rechecks.held == 0;
}
