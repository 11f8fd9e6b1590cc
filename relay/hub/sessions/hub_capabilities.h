/* hub_capabilities.h - what a tab reports about itself, on its way from the
 * client to the cluster:
 *
 *   capabilities  numbers that elections weigh, such as the battery's charge
 *   idle scopes   the scopes that the tab has no work for
 *   features      names that the app defines, and that presence shows
 *
 * The setters only note a change in struct tab_capabilities. The tab's next
 * OPEN, UPDATE or FEATURES call then carries the changes together
 * (hub_sessions.h).
 *
 * A cluster that isn't upgraded refuses idle scopes and features. The hub then
 * withholds both for a while, and any tab that may lead can be chosen for both
 * scopes. */
#ifndef RELAY_HUB_SESSIONS_HUB_CAPABILITIES_H
#define RELAY_HUB_SESSIONS_HUB_CAPABILITIES_H

#include "relay/hub/hub_uplink.h"

struct pending_call;
struct tab;

/* Returns the refusal's message for the first invalid capability, or NULL. The
 * hub checks in advance, because the cluster would refuse the whole call. */
const char *hub_capabilities_error(struct hub *h, Pb__Capability *const *list,
                                   size_t n);
/* Stores valid capabilities, and notes which of them have changed. */
void hub_capabilities_set(struct tab *t, Pb__Capability *const *list, size_t n);
/* Sets whether the tab is without work for its device, and for its group. */
void hub_idle_set(struct tab *t, bool device, bool group);
/* Returns the refusal's message, or NULL if the names are valid. */
const char *hub_features_error(char *const *names, size_t n);
/* Replaces the tab's features. The names must be valid. */
void hub_features_set(struct tab *t, char *const *names, size_t n);
/* Puts the tab's features into a HUB_FEATURES call. The names lie in the hub's
 * scratch memory. */
void hub_features_fill(struct hub *h, struct pending_call *call,
                       struct hub_call *out);
/* Adds the idle scopes to the capabilities of HUB_OPEN or HUB_UPDATE. */
void hub_idle_fill(struct hub *h, struct pending_call *call,
                   struct hub_call *out);
/* Marks everything as changed, because another relay may have reported other
 * values for the session. */
void hub_capabilities_resend(struct tab *t);
/* Takes the answer to a tab's call. True: an older cluster has refused the idle
 * scopes or features, so the call had no effect, and the next call omits
 * them. */
bool hub_capabilities_done(struct hub *h, const struct pending_call *call,
                           const struct baton_reply *r);
/* Sends the withheld values again once the wait is over, in case the cluster
 * has been upgraded. */
void hub_capabilities_retry(struct hub *h, struct tab *t);

#endif
