/* POST /v1/presence: lists a group's devices and roles as a page at this relay
 * would see them (routes.h explains a route's functions).
 *
 * The job subscribes to the group at the hub, the part of the relay that serves
 * pages. Activities and frozen devices aren't in the cluster's log, so the hub
 * then gathers them from the group's other relays. The answer is the hub's View
 * of the group, as JSON.
 *
 * The relay follows the group until 15 s after the last request for presence or
 * a direct message. The first request can take 5 s, because the relay must load
 * the group. A frozen device has no session, so only relays that learned of the
 * freeze list it. */
#include <stdlib.h>

#include "client/system.h"
#include "relay/api/routes/routes.h"
#include "relay/api/sessions/capability.h"

/* The longest wait for the other relays. After it, the answer goes without the
 * facts of a silent relay. */
#define GATHER_MS 1000
/* An answer's size isn't known in advance. So it's written into ever larger
 * buffers, between these two sizes, until it fits. */
#define FIRST_BYTES      (16u << 10)
#define ANSWER_BYTES_MAX (8u << 20)

static void put_sessions(struct json_writer *w,
                         const struct cached_group *group, const char *device)
{
    struct group_tab tab;
    uint64_t cursor = 0;
    json_key(w, "sessions");
    json_array_begin(w);
    while (group_next_tab(group, device, &cursor, &tab)) {
        json_object_begin(w);
        json_put_text(w, "tab", tab.tab);
        json_put_number(w, "session", tab.session);
        json_object_end(w);
    }
    json_array_end(w);
}

static void put_device(struct json_writer *w, const struct backend_job *job,
                       const Pb__DeviceView *d)
{
    json_object_begin(w);
    json_put_text(w, "device", d->device);
    job_put_member(job, w, d->device);
    json_put_text(w, "presence",
                  d->presence == PB__PRESENCE__PRESENCE_FROZEN ? "frozen"
                  : d->presence == PB__PRESENCE__PRESENCE_AWAY ? "away"
                                                               : "active");
    json_put_text(w, "tab", d->tab);
    json_put_number(w, "epoch", d->epoch);
    json_put_number(w, "tabs", d->tabs);
    put_sessions(w, hub_subscription_group(job->wait.subscription), d->device);
    json_put_text(w, "activity", d->activity);
    json_key(w, "capabilities");
    json_object_begin(w);
    for (size_t i = 0; i < d->n_capabilities; i++) {
        const Pb__Capability *c = d->capabilities[i];
        capability_put(w, (struct baton_capability){
                              (enum baton_capability_key)c->key, c->value});
    }
    json_object_end(w);
    json_key(w, "features");
    json_array_begin(w);
    for (size_t i = 0; i < d->n_features; i++) {
        json_cstring(w, d->features[i]);
    }
    json_array_end(w);
    json_object_end(w);
}

static void put_role(struct json_writer *w, const struct backend_job *job,
                     const Pb__RoleView *role)
{
    json_object_begin(w);
    json_put_text(w, "role", role->name);
    json_put_text(w, "scope", role->per_device ? "device" : "group");
    json_put_text(w, "device", role->device);
    job_put_member(job, w, role->device);
    json_put_text(w, "tab", role->tab);
    json_put_number(w, "epoch", role->epoch);
    json_object_end(w);
}

static void put_roles(struct json_writer *w, const struct backend_job *job)
{
    struct view_cursor cursor = {0};
    const Pb__View *view = NULL;
    json_key(w, "roles");
    json_array_begin(w);
    while (hub_subscription_view(wait_hub(job), job->wait.subscription, &cursor,
                                 &view)) {
        for (size_t i = 0; i < view->n_roles; i++) {
            if (view->roles[i]->epoch != 0) {
                put_role(w, job, view->roles[i]);
            }
        }
    }
    json_array_end(w);
}

/* Returns the answer's JSON, which the caller frees. NULL: it needs more
 * bytes. */
static char *presence_text(const struct backend_job *job, size_t bytes)
{
    struct hub *hub = wait_hub(job);
    struct view_cursor cursor = {0};
    const Pb__View *view = NULL;
    struct json_writer w = answer_begin(bytes);
    json_key(&w, "devices");
    json_array_begin(&w);
    while (hub_subscription_view(hub, job->wait.subscription, &cursor, &view)) {
        for (size_t i = 0; i < view->n_devices; i++) {
            put_device(&w, job, view->devices[i]);
        }
    }
    json_array_end(&w);
    put_roles(&w, job);
    json_put_flag(&w, "stale", hub_is_stale(hub));
    json_object_end(&w);
    if (json_finish(&w) == 0) {
        free(w.out);
        return NULL;
    }
    return w.out;
}

/* Runs in each turn of the relay's loop, and returns true once it has ended the
 * job. awaited_n is above 0 while the hub waits for other relays. */
static bool await_relays(struct backend_job *job, uint64_t now_ms)
{
    if (job->wait.subscription->awaited_n > 0 && now_ms < job->wait.due_ms &&
        !wait_is_cancelled(job)) {
        return false;
    }
    if (hub_subscription_group(job->wait.subscription) == NULL) {
        job_fail(job, BATON_UNAVAILABLE,
                 "this relay is reading the namespace again: try again");
        return true;
    }
    for (size_t bytes = FIRST_BYTES; bytes <= ANSWER_BYTES_MAX; bytes *= 8) {
        char *text = presence_text(job, bytes);
        if (text != NULL) {
            job_finish(job, 200, text);
            return true;
        }
    }
    job_too_long(job, "an answer has at most 8 MiB");
    return true;
}

static void gather(struct backend_job *job)
{
    hub_subscription_gather(wait_hub(job), job->wait.subscription);
    wait_for(job, await_relays, client_now_ms() + GATHER_MS);
}

void route_presence_start(struct backend_job *job)
{
    wait_subscribe(job, gather);
}
