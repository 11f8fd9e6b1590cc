/* A tab's work: the scopes that it has work for, and its features.
 *
 * A cluster that isn't upgraded refuses both. The hub then leaves them out for
 * a while, and each tab that may lead is chosen for both scopes. */
#include "relay/hub/sessions/hub_capabilities.h"

#include <stdlib.h>
#include <string.h>

#include "proto/feature.h"
#include "relay/hub/hub_inner.h"

#define PLAIN_MS 60000

static bool is_plain(const struct hub *h)
{
    return h->now_ms < h->sessions.old_cluster_until_ms;
}

/* --- idle scopes ---------------------------------------------------------- */

/* The client has stopped its work, and waits for a new grant before it works
 * again. The cluster makes one only if it has seen the tab idle, so even a
 * short pause is reported. */
static void set_idle(struct tab *t, enum hub_level level, bool idle)
{
    struct lead *l = &t->lead[level];
    if (idle == t->capabilities.idle[level]) {
        return;
    }
    t->capabilities.idle[level] = idle;
    t->capabilities.paused[level] = t->capabilities.paused[level] || idle;
    t->capabilities.known |= HUB_IDLE;
    t->capabilities.changed |= HUB_IDLE;
    l->idle = l->idle || (idle && l->epoch != 0);
}

void hub_idle_set(struct tab *t, bool device, bool group)
{
    set_idle(t, HUB_DEVICE, device);
    set_idle(t, HUB_GROUP, group);
}

/* Without the cluster's new grant, the tab works under the one it has. */
static void go_plain(struct hub *h, struct tab *t)
{
    t->capabilities.withheld = true;
    for (int i = 0; i < HUB_LEVELS; i++) {
        t->capabilities.paused[i] = false;
        if (t->lead[i].idle && !t->capabilities.idle[i]) {
            t->lead[i].idle = false;
            hub_level_resend(h, t, (Pb__Level)(i + 1));
        }
    }
}

void hub_idle_fill(struct hub *h, struct pending_call *call,
                   struct hub_call *out)
{
    struct tab *t = call->tab;
    if (is_plain(h)) {
        go_plain(h, t);
        return;
    }
    for (int i = 0; i < HUB_LEVELS; i++) {
        call->idle[i] = t->capabilities.idle[i] || t->capabilities.paused[i];
        /* A new session has work unless it says otherwise. */
        if (call->idle[i] || call->type == HUB_UPDATE) {
            call->modern = true;
            h->sessions.shown_capabilities[out->capabilities_n] =
                (struct baton_capability){i == HUB_DEVICE ? BATON_IDLE_DEVICE
                                                          : BATON_IDLE_GROUP,
                                          call->idle[i]};
            out->capabilities_n++;
        }
    }
}

/* --- features ------------------------------------------------------------- */

const char *hub_features_error(char *const *names, size_t n)
{
    return features_are_valid(names, n)
               ? NULL
               : "a tab has at most 16 different features of 1 to 32 letters, "
                 "digits or _.:-, and 128 bytes in all";
}

void hub_features_set(struct tab *t, char *const *names, size_t n)
{
    char all[FEATURES_BYTES_MAX + 1] = "";
    char *end = all;
    for (size_t i = 0; i < n; i++) {
        end = stpcpy(stpcpy(end, names[i]), " ");
    }
    if (strcmp(all, t->capabilities.features == NULL
                        ? ""
                        : t->capabilities.features) == 0) {
        return;
    }
    free(t->capabilities.features);
    t->capabilities.features = n == 0 ? NULL : strdup(all);
    ASSERT(n == 0 || t->capabilities.features != NULL);
    t->capabilities.features_changed = true;
}

void hub_features_fill(struct hub *h, struct pending_call *call,
                       struct hub_call *out)
{
    struct tab *t = call->tab;
    t->capabilities.features_changed = false;
    call->modern = true;
    (void)stpcpy(h->text, t->capabilities.features == NULL
                              ? ""
                              : t->capabilities.features);
    out->features = h->sessions.shown_features;
    for (char *at = h->text; *at != '\0'; at++) {
        h->sessions.shown_features[out->features_n] = at;
        out->features_n++;
        at = strchrnul(at, ' ');
        *at = '\0';
    }
}

/* --- the session ---------------------------------------------------------- */

void hub_capabilities_resend(struct tab *t)
{
    const struct hub_group *g = t->device->group;
    const uint32_t knows = t->conn == NULL ? 0 : t->conn->features;
    /* Its former relay may have reported what the tab has taken back since. */
    if ((knows & PB__FEATURE__FEATURE_IDLE_SCOPES) != 0) {
        t->capabilities.known |= HUB_IDLE;
    }
    t->capabilities.features_changed =
        t->capabilities.features != NULL ||
        group_tab_has_features(g->cached, t->state.session) ||
        (!group_ready(g->cached) &&
         (knows & PB__FEATURE__FEATURE_APP_FEATURES) != 0);
    t->capabilities.changed = t->capabilities.known;
}

bool hub_capabilities_done(struct hub *h, const struct pending_call *call,
                           const struct baton_reply *r)
{
    struct tab *t = call->tab;
    if (call->modern &&
        (r->status == BATON_INVALID || r->status == BATON_UNSUPPORTED)) {
        h->sessions.old_cluster_until_ms = h->now_ms + PLAIN_MS;
        t->capabilities.changed = t->capabilities.known;
        t->capabilities.features_changed =
            t->capabilities.features_changed || call->type == HUB_FEATURES;
        go_plain(h, t);
        return true;
    }
    if (call->type == HUB_FEATURES && status_is_temporary(r->status)) {
        t->capabilities.features_changed = true;
    }
    for (int i = 0; i < HUB_LEVELS; i++) {
        if (call->idle[i] && r->status == BATON_OK) {
            t->capabilities.paused[i] = false;
        }
        if (call->idle[i] && !t->capabilities.idle[i] &&
            (r->status == BATON_OK || status_is_temporary(r->status))) {
            t->capabilities.changed |= HUB_IDLE;
        }
    }
    return false;
}

void hub_capabilities_retry(struct hub *h, struct tab *t)
{
    if (t->capabilities.withheld && !is_plain(h)) {
        t->capabilities.withheld = false;
        t->capabilities.changed |= t->capabilities.known & HUB_IDLE;
        hub_session_schedule(h, t);
    }
}
