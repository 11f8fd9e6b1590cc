/* Finds the devices that the webhook names. Only the relay that posted a
 * message does this, from the cluster's data.
 *
 *   message --> its devices: one, or all that the user's key lists
 *           --> without those that have a session --> webhook
 *           --> the others again after webhook-recheck-ms
 *
 * The second look is needed because a session outlives its connection for a
 * while. The key is a JSON object with the time at which each device last
 * connected. It is in the user's group, so that a Forget erases it.
 *
 * A room has no such calls. No list tells its absent members, and a sender must
 * not make the app notify any user that it names. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/system.h"
#include "proto/text/canon.h"
#include "proto/text/utf8.h"
#include "relay/api/backend_inner.h"

#define DEVICES_KEY HUB_OWN_KEYS "devices"
#define DEVICES_MAX 32
#define DAY_S       86400
#define REMEMBER_S  (30 * DAY_S)
/* lookups that wait or run, and those that run */
#define LOOKUPS_MAX 32768
#define RUNNING_MAX 64
#define TRIES_MAX   4

struct lookup {
    struct waiter waiter;
    struct list_node node;   /* in `later` */
    struct share_hold place; /* in `first` or `second` */
    struct share_hold turn;  /* in `ready` or `running` */
    struct backend *backend;
    struct backend_client *client;
    char namespace_name[NAME_BYTES_MAX + 1];
    char user[NAME_BYTES_MAX + 1];
    /* the message's sender; without a message, the device to remember */
    char device[NAME_BYTES_MAX + 1];
    uint64_t revision; /* of the message; 0: none */
    uint64_t id;
    struct correlation_text correlation;
    char kind[HUB_KIND_BYTES_MAX + 1];
    /* its receivers that aren't named yet, as in the key; NULL: not read yet */
    json_t *devices;
    json_t *connected; /* those of them that have a session */
    uint64_t due_ms;
    uint32_t tries;
    bool late; /* the second look */
};

void absent_init(struct backend *b)
{
    /* Second looks wait for long, and must leave room for first ones. */
    resource_init(&b->lookups.first_checks, share_among_users(LOOKUPS_MAX));
    resource_init(&b->lookups.rechecks, share_among_users(LOOKUPS_MAX / 2));
    resource_init(&b->lookups.ready, (struct share_limits){0});
    resource_init(&b->lookups.running, share_among_namespaces(RUNNING_MAX));
    list_init(&b->lookups.delayed);
}

static void make_ready(struct lookup *l)
{
    json_decref(l->connected);
    l->connected = NULL;
    resource_hold(&l->backend->lookups.ready, resource_owner(&l->place), 1,
                  &l->turn);
}

/* NULL: too many wait. */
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
    resource_hold(&b->lookups.first_checks, owner, 1, &l->place);
    make_ready(l);
    return l;
}

static void end(struct lookup *l)
{
    resource_release(&l->turn);
    resource_release(&l->place);
    json_decref(l->connected);
    json_decref(l->devices);
    free(l);
}

static void fail(struct lookup *l)
{
    const bool again = ++l->tries < TRIES_MAX;
    l->backend->counts.lookups_dropped += !again;
    (again ? make_ready : end)(l);
}

static struct baton_scope group_of(const struct lookup *l)
{
    return (struct baton_scope){l->namespace_name, l->user, NULL};
}

/* --- the user's devices --------------------------------------------------- */

/* Returns the key's devices that aren't too old. Other programs can write the
 * key, too, so it may have anything. */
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
        end(l);
    } else if (reply->status == BATON_CONFLICT) {
        /* Another device's write won, so these retries come to an end. */
        make_ready(l);
    } else {
        fail(l);
    }
}

/* Writes at most once a day for a device. Frees `devices`. */
static void remember(struct lookup *l, json_t *devices, uint64_t revision)
{
    const int64_t now_s = (int64_t)time(NULL);
    if (is_fresh(json_object_get(devices, l->device), now_s)) {
        json_decref(devices);
        end(l);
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
    struct canon_fault fault;
    if (b->webhook == NULL) {
        return;
    }
    const struct bytes form =
        canon_name(codec_text(device),
                   (struct canon_room){(uint8_t *)name, sizeof name}, &fault);
    if (form.data != NULL) {
        memmove(name, form.data, form.n);
        name[form.n] = 0;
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
                  "revision", (json_int_t)l->revision, "late", l->late);
    if (body != NULL) {
        char *text = backend_dump(body);
        forgotten_post(l->backend, group_of(l), l->revision, text);
        free(text);
    }
}

static void name_absent(struct lookup *l)
{
    struct backend *b = l->backend;
    const int64_t now_s = (int64_t)time(NULL);
    const char *name = NULL;
    json_t *seen = NULL;
    json_object_foreach(l->devices, name, seen)
    {
        if (json_object_get(l->connected, name) == NULL) {
            call_webhook(l, name);
        } else if (!l->late && json_is_integer(seen) &&
                   !is_fresh(seen, now_s)) {
            /* Its connection has lasted for more than a day. */
            (void)add_lookup(b, l->namespace_name, l->user, name);
        }
    }
    const bool again = !l->late && json_object_size(l->connected) > 0 &&
                       b->config->webhook_recheck_ms != 0;
    if (!again || !resource_take(&b->lookups.rechecks, resource_owner(&l->turn),
                                 1, &l->place)) {
        b->counts.lookups_dropped += again;
        end(l);
        return;
    }
    json_decref(l->devices);
    l->devices = json_incref(l->connected);
    l->late = true;
    l->tries = 0;
    l->due_ms = client_now_ms() + b->config->webhook_recheck_ms;
    resource_release(&l->turn);
    list_append(&b->lookups.delayed, &l->node);
}

static void ask_sessions(struct lookup *l, uint64_t cursor);

static void on_sessions(struct waiter *w, const struct baton_reply *reply)
{
    struct lookup *l = LIST_OWNER(w, struct lookup, waiter);
    if (reply->status != BATON_OK && reply->status != BATON_NOT_FOUND) {
        fail(l);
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
        ask_sessions(l, reply->next);
    } else {
        name_absent(l);
    }
}

static void ask_sessions(struct lookup *l, uint64_t cursor)
{
    (void)json_object_del(l->devices, l->device);
    if (json_object_size(l->devices) == 0) {
        end(l);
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

/* The second look names no device of a user who was erased meanwhile. */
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
        fail(l);
        return;
    }
    json_t *devices = devices_of(reply, (int64_t)time(NULL));
    if (l->revision == 0) {
        remember(l, devices, reply->id);
        return;
    }
    if (l->devices == NULL) {
        l->devices = devices;
    } else {
        keep_listed(l->devices, devices);
        json_decref(devices);
    }
    ask_sessions(l, 0);
}

static void start(struct lookup *l)
{
    resource_hold(&l->backend->lookups.running, resource_owner(&l->place), 1,
                  &l->turn);
    l->client = backend_client(l->backend, l->namespace_name);
    if (l->client == NULL) {
        fail(l);
        return;
    }
    if (l->devices != NULL && !l->late) {
        ask_sessions(l, 0);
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
    /* A lookup that can't start is ready again at once, so the loop needs an
     * end of its own. */
    for (uint32_t n = 0; n < RUNNING_MAX; n++) {
        struct share_hold *turn =
            resource_next(&b->lookups.ready, &b->lookups.running);
        if (turn == NULL) {
            return next_ms;
        }
        start(LIST_OWNER(turn, struct lookup, turn));
    }
    return now_ms;
}

bool absent_is_idle(const struct backend *b)
{
    return b->lookups.first_checks.held == 0 && b->lookups.rechecks.held == 0;
}
