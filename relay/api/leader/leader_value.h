/* leader_value.h - reads and deletes the hidden key with a holder's published
 * value (domain/published.h). */
#ifndef RELAY_API_LEADER_LEADER_VALUE_H
#define RELAY_API_LEADER_LEADER_VALUE_H

#include "domain/published.h"
#include "relay/api/backend_inner.h"

/* True if the holder of this scope can have a value. Here and below, `parent`
 * is the pool's group for a slot, and otherwise empty. */
bool leader_value_fits_scope(struct baton_scope scope, const char *parent);
/* Takes the OK reply to a read of the key. The result points into the reply. */
struct published leader_value_decode(const struct baton_reply *reply);
/* Deletes the scope's key in the background, if its term is over. */
void leader_value_tidy(struct backend_client *c, struct baton_scope scope,
                       const char *parent);

#endif
