/* hub_command.h - turns a page's write or kept message into a command for the
 * cluster. hub_shared.h tells the story.
 *
 * The command is built in h->shared.op. It points into the arguments, and is
 * valid until the next command or hub_unpack(). */
#ifndef RELAY_HUB_STATE_HUB_COMMAND_H
#define RELAY_HUB_STATE_HUB_COMMAND_H

#include "relay/hub/state/hub_order.h"

/* Who writes, and the write's place in that connection's order. */
struct write_origin {
    struct hub_group *group;
    char *device;
    char *device_key; /* the thumbprint, or empty */
    const struct queue_order *order;
    struct pipeline_place place;
};

/* Builds a PutKey from an encoded TabPut. */
ProtobufCMessage *hub_command_put(struct hub *h,
                                  const struct write_origin *from,
                                  struct bytes encoded);
/* Builds a PostMessage from an encoded KeptMessage. */
ProtobufCMessage *hub_command_post(struct hub *h,
                                   const struct write_origin *from,
                                   struct bytes encoded);

#endif
