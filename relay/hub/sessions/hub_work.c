/* A tab's work: the scopes that it has work for, and its features.
 *
 * A cluster that isn't upgraded refuses both. The hub then leaves them out for
 * a while, and each tab that may lead is chosen for both scopes. */
#include "relay/hub/sessions/hub_work.h"

#include <stdlib.h>
#include <string.h>

#include "proto/feature.h"
#include "relay/hub/hub_inner.h"

#define PLAIN_MS 60000

static bool is_plain(const struct hub *h)
{
    return h->now_ms < h->sessions.plain_until_ms;
}

/* --- idle scopes ---------------------------------------------------------- */

/* The client has stopped its work, and waits for a new grant before it works
 * again. The cluster makes one only if it has seen the tab idle, so even a
 * short pause is reported. */
static void set_idle(struct tab *t, enum hub_level level, bool idle)
{
    struct lead *l = &t->lead[level];
    if (idle == t->idle[level]) {
        return;
    }
    t->idle[level] = idle;
    t->paused[level] = t->paused[level] || idle;
    t->known |= HUB_IDLE;
    t->changed |= HUB_IDLE;
    l->idle = l->idle || (idle && l->epoch != 0);
}

void hub_work_idle(struct tab *t, bool device, bool group)
{
    set_idle(t, HUB_DEVICE, device);
    set_idle(t, HUB_GROUP, group);
}

/* Without the cluster's new grant, the tab works under the one it has. */
static void go_plain(struct hub *h, struct tab *t)
{
    t->plain = true;
    for (int i = 0; i < HUB_LEVELS; i++) {
        t->paused[i] = false;
        if (t->lead[i].idle && !t->idle[i]) {
            t->lead[i].idle = false;
            hub_level_again(h, t, (Pb__Level)(i + 1));
        }
    }
}

void hub_work_fill(struct hub *h, struct pending_call *call,
                   struct hub_call *out)
{
    struct tab *t = call->tab;
    if (is_plain(h)) {
        go_plain(h, t);
        return;
    }
    for (int i = 0; i < HUB_LEVELS; i++) {
        call->idle[i] = t->idle[i] || t->paused[i];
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

const char *hub_features_fault(char *const *names, size_t n)
{
    return features_are_valid(names, n)
               ? NULL
               : "a tab has at most 16 different features of 1 to 32 letters, "
                 "digits or _.:-, and 128 bytes in all";
}

void hub_work_features(struct tab *t, char *const *names, size_t n)
{
    char all[FEATURES_BYTES_MAX + 1] = "";
    char *end = all;
    for (size_t i = 0; i < n; i++) {
        end = stpcpy(stpcpy(end, names[i]), " ");
    }
    if (strcmp(all, t->features == NULL ? "" : t->features) == 0) {
        return;
    }
    free(t->features);
    t->features = n == 0 ? NULL : strdup(all);
    ASSERT(n == 0 || t->features != NULL);
    t->features_changed = true;
}

void hub_features_fill(struct hub *h, struct pending_call *call,
                       struct hub_call *out)
{
    struct tab *t = call->tab;
    t->features_changed = false;
    call->modern = true;
    (void)stpcpy(h->text, t->features == NULL ? "" : t->features);
    out->features = h->sessions.shown_features;
    for (char *at = h->text; *at != '\0'; at++) {
        h->sessions.shown_features[out->features_n] = at;
        out->features_n++;
        at = strchrnul(at, ' ');
        *at = '\0';
    }
}

/* --- the session ---------------------------------------------------------- */

void hub_work_resumed(struct tab *t)
{
    const struct hub_group *g = t->device->group;
    const uint32_t knows = t->conn == NULL ? 0 : t->conn->features;
    /* Its former relay may have reported what the tab has taken back since. */
    if ((knows & PB__FEATURE__FEATURE_IDLE_SCOPES) != 0) {
        t->known |= HUB_IDLE;
    }
    t->features_changed = t->features != NULL ||
                          group_tab_has_features(g->cached, t->session) ||
                          (!group_ready(g->cached) &&
                           (knows & PB__FEATURE__FEATURE_APP_FEATURES) != 0);
}

bool hub_work_done(struct hub *h, const struct pending_call *call,
                   const struct baton_reply *r)
{
    struct tab *t = call->tab;
    if (call->modern &&
        (r->status == BATON_INVALID || r->status == BATON_UNSUPPORTED)) {
        h->sessions.plain_until_ms = h->now_ms + PLAIN_MS;
        t->changed = t->known;
        t->features_changed = t->features_changed || call->type == HUB_FEATURES;
        go_plain(h, t);
        return true;
    }
    if (call->type == HUB_FEATURES && status_is_temporary(r->status)) {
        t->features_changed = true;
    }
    for (int i = 0; i < HUB_LEVELS; i++) {
        if (call->idle[i] && r->status == BATON_OK) {
            t->paused[i] = false;
        }
        if (call->idle[i] && !t->idle[i] &&
            (r->status == BATON_OK || status_is_temporary(r->status))) {
            t->changed |= HUB_IDLE;
        }
    }
    return false;
}

void hub_work_again(struct hub *h, struct tab *t)
{
    if (t->plain && !is_plain(h)) {
        t->plain = false;
        t->changed |= t->known & HUB_IDLE;
        hub_session_schedule(h, t);
    }
}
