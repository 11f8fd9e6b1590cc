/* author.h - the device behind a command, as its client names it, so that an
 * audit can follow a session through the history.
 *
 * The registry stores none of this. A node adds it to the command's event
 * (node/clients/node_actions.h). Owns no memory. */
#ifndef SESSION_ACCESS_AUTHOR_H
#define SESSION_ACCESS_AUTHOR_H

#include "baton/v1/command.pb-c.h"
#include "session/event.h"

/* Fields as in Event (types.proto). The texts are the command's, or empty. */
struct command_author {
    enum event_kind event; /* the kind that gets them; EVENT_NONE: none does */
    char *sender;
    char *tab;
    char *kind;
    char *device_key;
    uint64_t session;
    uint64_t message_id;
};

/* A command before COMMAND_VERSION_TENANTS has no author, because older nodes
 * must write the same history. */
struct command_author author_of(const Pb__Command *c);
/* True if each text is valid, and no longer than a name. */
bool author_is_valid(const Pb__Command *c);

#endif
