/* Builds the cluster's commands for the jobs of a write queue (hub_writes.c).
 */
#include "relay/hub/state/hub_command.h"

#include "relay/hub/hub_inner.h"

ProtobufCMessage *hub_command_put(struct hub *h,
                                  const struct write_origin *from,
                                  struct bytes encoded)
{
    const Pb__TabPut *request =
        (const Pb__TabPut *)hub_unpack(h, &pb__tab_put__descriptor, encoded);
    Pb__PutKey *put = &h->shared.op.put;
    pb__put_key__init(put);
    put->group = hub_shared_path(h, from->group);
    put->key = request->key;
    put->erase = request->deleted;
    put->conditional = request->conditional;
    put->expected = request->conditional ? request->based_on : 0;
    put->epoch = request->epoch;
    if (request->term_slot[0] != '\0') {
        hub_slot_group(from->group, request->term_slot,
                       h->shared.op.fence_group);
        put->fence = &h->shared.op.fence;
        *put->fence = *put->group;
        put->fence->group = h->shared.op.fence_group;
        put->fence->device = (char *)SLOT_DEVICE;
    }
    /* PutKey.writer is the writing device's name. */
    put->writer = from->device;
    put->device_key = from->device_key;
    put->base_revision = request->based_on;
    put->write_id = request->id;
    /* TabPut.writer is the id of the page's series of writes. In a room it is
     * hashed with the device, so that no member can use another's id. */
    const uint64_t writer =
        hub_id_for_cluster(from->group, from->device, request->writer);
    put->order = hub_order_of(
        h, from->order,
        (struct client_order){from->device, false, writer, request->sequence},
        from->place);
    if (!request->deleted) {
        put->value = request->value;
        put->ttl_ms = request->ttl_ms;
        put->leader_only = request->leader_only;
    }
    h->counts.state_writes++;
    return &put->base;
}

ProtobufCMessage *hub_command_post(struct hub *h,
                                   const struct write_origin *from,
                                   struct bytes encoded)
{
    const Pb__KeptMessage *m = (const Pb__KeptMessage *)hub_unpack(
        h, &pb__kept_message__descriptor, encoded);
    Pb__PostMessage *post = &h->shared.op.post;
    pb__post_message__init(post);
    post->group = hub_shared_path(h, from->group);
    post->payload = codec_binary(encoded);
    /* The cluster drops repeats by this id. In a room it is hashed with the
     * device, so that no member can use another's id. */
    post->write_id =
        hub_id_for_cluster(from->group, from->device, m->delivery->id);
    /* The receiver is the addressed user of a room, or else empty. */
    hub_receiver_of(post->group->group, m, h->shared.op.receiver);
    post->receiver = h->shared.op.receiver;
    post->sender = from->device;
    post->sender_tab = m->delivery->tab;
    post->sender_session = m->delivery->session;
    post->kind = m->delivery->kind;
    post->device_key = from->device_key;
    post->order = hub_order_of(h, from->order,
                               (struct client_order){from->device, true,
                                                     m->delivery->writer,
                                                     m->delivery->sequence},
                               from->place);
    return &post->base;
}
