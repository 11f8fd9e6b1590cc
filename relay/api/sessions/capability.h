/* capability.h - a session's capabilities in the JSON of the HTTP API.
 *
 * A capability is a fact such as the battery's level, from which the cluster
 * computes a session's score in elections. The cluster stores a number for
 * each. In JSON it's a number, a boolean or a word, as the schema Capabilities
 * in openapi.json says. The first word of a list stands for 1. */
#ifndef RELAY_API_SESSIONS_CAPABILITY_H
#define RELAY_API_SESSIONS_CAPABILITY_H

#include "client/baton.h"
#include "relay/api/schema.h"
#include "util/text/json.h"

/* Returns a capability's name and range, or NULL if this relay doesn't know the
 * key. The known keys have no gaps. */
const struct api_rule *capability_rule(enum baton_capability_key key);
/* Adds a field to an open object, unless the key is unknown. */
void capability_put(struct json_writer *w, struct baton_capability c);

#endif
