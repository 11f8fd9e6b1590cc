/* Records a tab's capabilities, idle scopes and features, and tracks which of
 * them the cluster still lacks. hub_capabilities.h explains the three, and the
 * fallback for an older cluster.
 *
 * *Capabilities* are numbers that elections weigh. An *idle scope* is the
 * device or the group, if the tab has no work as its leader. *Features* are
 * names that the app defines; only conn->features means the protocol's
 * features. */
#include "relay/hub/sessions/hub_capabilities.h"

#include <stdlib.h>
#include <string.h>

#include "domain/capability.h"
#include "domain/feature.h"
#include "domain/retry.h"
#include "relay/hub/hub_inner.h"

/* After an older cluster's refusal, the hub waits this long before it tries
 * idle scopes and features again. Each try costs a refused call. */
#define OLD_CLUSTER_MS 60000

static bool cluster_is_old(const struct hub *h)
{
    return h->now_ms < h->sessions.old_cluster_until_ms;
}

/* --- capabilities --------------------------------------------------------- */

const char *hub_capabilities_error(struct hub *h, Pb__Capability *const *list,
                                   size_t n)
{
    for (size_t i = 0; i < n; i++) {
        int64_t detail = 0;
        const enum baton_reason reason = capability_fault(list[i], &detail);
        if (reason != REASON_NONE) {
            (void)status_text(BATON_INVALID, reason, detail, h->text,
                              sizeof h->text);
            return h->text;
        }
        if (list[i]->key > HUB_CAPABILITIES) {
            return "a tab's idle scopes aren't capabilities: set idle_device "
                   "or idle_group";
        }
    }
    return NULL;
}

void hub_capabilities_set(struct tab *t, Pb__Capability *const *list, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        /* Keys count from 1; `at` is the index in `values` and the masks. */
        uint32_t at = (uint32_t)list[i]->key - 1;
        uint16_t bit = (uint16_t)(1u << at);
        if (list[i]->key == PB__CAPABILITY_KEY__RTT_MS) {
            continue; /* the relay measures round trips itself */
        }
        if ((t->capabilities.known & bit) != 0 &&
            t->capabilities.values[at] == list[i]->value) {
            continue; /* an unchanged value needs no call to the cluster */
        }
        t->capabilities.values[at] = list[i]->value;
        t->capabilities.known |= bit;
        t->capabilities.changed |= bit;
    }
}

/* --- idle scopes ---------------------------------------------------------- */

/* An idle client has stopped its work, and waits for a new grant before it
 * works again. The cluster makes that grant only if it has seen the tab idle,
 * so the hub reports even a pause that is already over. For a holder:
 *
 *                      the tab's  the tab's         the call's    the lead's
 *                      idle_now   idle_unconfirmed  reports_idle  epoch_is_idle
 *   the work ends      true       true              -             true
 *   work returns       false      true              -             true
 *   an UPDATE is sent  false      true              true          true
 *   it succeeds        false      false             -             true
 *   another is sent    false      false             false         true
 *   a new grant comes  false      false             -             false */
static void set_idle(struct tab *t, enum hub_level level, bool idle)
{
    struct lead *l = &t->lead[level];
    if (idle == t->capabilities.idle_now[level]) {
        return;
    }
    t->capabilities.idle_now[level] = idle;
    t->capabilities.idle_unconfirmed[level] =
        t->capabilities.idle_unconfirmed[level] || idle;
    t->capabilities.known |= HUB_IDLE;
    t->capabilities.changed |= HUB_IDLE;
    /* An epoch that the tab holds stays idle, even when work returns. */
    l->epoch_is_idle = l->epoch_is_idle || (idle && l->epoch != 0);
}

void hub_idle_set(struct tab *t, bool device, bool group)
{
    set_idle(t, HUB_DEVICE, device);
    set_idle(t, HUB_GROUP, group);
}

/* Falls back for an older cluster, which makes no new grant after a pause. A
 * tab that has work again gets its current epoch granted once more instead. */
static void fall_back(struct hub *h, struct tab *t)
{
    t->capabilities.withheld = true;
    for (int i = 0; i < HUB_LEVELS; i++) {
        t->capabilities.idle_unconfirmed[i] = false;
        if (t->lead[i].epoch_is_idle && !t->capabilities.idle_now[i]) {
            t->lead[i].epoch_is_idle = false;
            hub_level_resend(h, t, (Pb__Level)(i + 1));
        }
    }
}

void hub_idle_fill(struct hub *h, struct pending_call *call,
                   struct hub_call *out)
{
    struct tab *t = call->tab;
    if (cluster_is_old(h)) {
        fall_back(h, t);
        return;
    }
    /* `call` remembers what was sent, for hub_capabilities_done().
     * out->capabilities already points to shown_capabilities. */
    for (int i = 0; i < HUB_LEVELS; i++) {
        call->reports_idle[i] =
            t->capabilities.idle_now[i] || t->capabilities.idle_unconfirmed[i];
        /* A new session has work unless it says otherwise. */
        if (call->reports_idle[i] || call->type == HUB_UPDATE) {
            call->needs_new_cluster = true;
            h->sessions.shown_capabilities[out->capabilities_n] =
                (struct baton_capability){i == HUB_DEVICE ? BATON_IDLE_DEVICE
                                                          : BATON_IDLE_GROUP,
                                          call->reports_idle[i]};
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
    call->needs_new_cluster = true;
    (void)stpcpy(h->text, t->capabilities.features == NULL
                              ? ""
                              : t->capabilities.features);
    out->features = h->sessions.shown_features;
    /* Each name in the copy ends with a blank, which becomes its NUL. */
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
    const uint32_t client_features = t->conn == NULL ? 0 : t->conn->features;
    /* The previous relay may have reported idle scopes or features that the tab
     * has dropped since. So even empty values are sent, if the client can have
     * set any. */
    if ((client_features & PB__FEATURE__FEATURE_IDLE_SCOPES) != 0) {
        t->capabilities.known |= HUB_IDLE;
    }
    /* Features cost a call of their own. It is needed if the tab has some, if
     * the cluster shows some, or if the group cache can't tell yet. */
    t->capabilities.features_changed =
        t->capabilities.features != NULL ||
        group_tab_has_features(g->cached, t->state.session) ||
        (!group_ready(g->cached) &&
         (client_features & PB__FEATURE__FEATURE_APP_FEATURES) != 0);
    t->capabilities.changed = t->capabilities.known;
}

bool hub_capabilities_done(struct hub *h, const struct pending_call *call,
                           const struct baton_reply *r)
{
    struct tab *t = call->tab;
    if (call->needs_new_cluster &&
        (r->status == BATON_INVALID || r->status == BATON_UNSUPPORTED)) {
        h->sessions.old_cluster_until_ms = h->now_ms + OLD_CLUSTER_MS;
        t->capabilities.changed = t->capabilities.known;
        t->capabilities.features_changed =
            t->capabilities.features_changed || call->type == HUB_FEATURES;
        fall_back(h, t);
        return true;
    }
    if (call->type == HUB_FEATURES && status_is_temporary(r->status)) {
        t->capabilities.features_changed = true;
    }
    for (int i = 0; i < HUB_LEVELS; i++) {
        if (call->reports_idle[i] && r->status == BATON_OK) {
            t->capabilities.idle_unconfirmed[i] = false;
        }
        /* The call has reported a pause that is over, so another must
         * follow. */
        if (call->reports_idle[i] && !t->capabilities.idle_now[i] &&
            (r->status == BATON_OK || status_is_temporary(r->status))) {
            t->capabilities.changed |= HUB_IDLE;
        }
    }
    return false;
}

void hub_capabilities_retry(struct hub *h, struct tab *t)
{
    if (t->capabilities.withheld && !cluster_is_old(h)) {
        t->capabilities.withheld = false;
        t->capabilities.changed |= t->capabilities.known & HUB_IDLE;
        hub_session_schedule(h, t);
    }
}
