/* hub_capabilities.h - a tab's idle scopes and features, on their way to the
 * cluster. */
#ifndef RELAY_HUB_SESSIONS_HUB_CAPABILITIES_H
#define RELAY_HUB_SESSIONS_HUB_CAPABILITIES_H

#include "relay/hub/hub_uplink.h"

struct pending_call;
struct tab;

void hub_idle_set(struct tab *t, bool device, bool group);
/* NULL: the names are valid. */
const char *hub_features_error(char *const *names, size_t n);
void hub_features_set(struct tab *t, char *const *names, size_t n);
void hub_features_fill(struct hub *h, struct pending_call *call,
                       struct hub_call *out);
/* Adds the idle scopes to the capabilities of HUB_OPEN or HUB_UPDATE. */
void hub_idle_fill(struct hub *h, struct pending_call *call,
                   struct hub_call *out);
/* The tab has attached a session that was reported before. */
void hub_capabilities_resend(struct tab *t);
/* Takes the answer to a tab's call. True: an older cluster has refused it, and
 * the call is to be repeated in its plain form. */
bool hub_capabilities_done(struct hub *h, const struct pending_call *call,
                           const struct baton_reply *r);
/* Tries now and then whether the cluster was upgraded. */
void hub_capabilities_retry(struct hub *h, struct tab *t);

#endif
