#include "proto/codec.h"

#include "proto/frame.h"

/* Generated structs begin with their ProtobufCMessage, so both have the same
 * address. */
#define DECODE(name, pb_type, descriptor)                                      \
    pb_type *name(struct bytes in, struct arena *a)                            \
    {                                                                          \
        return (pb_type *)codec_decode(&(descriptor), in, a);                  \
    }

DECODE(codec_decode_peer, Pb__PeerFrame, pb__peer_frame__descriptor)
DECODE(codec_decode_request, Pb__ClientRequest, pb__client_request__descriptor)
DECODE(codec_decode_message, Pb__ClientMessage, pb__client_message__descriptor)
DECODE(codec_decode_admin_request, Pb__AdminRequest,
       pb__admin_request__descriptor)
DECODE(codec_decode_admin_reply, Pb__AdminReply, pb__admin_reply__descriptor)
DECODE(codec_decode_command, Pb__Command, pb__command__descriptor)
DECODE(codec_decode_config, Pb__ConfigData, pb__config_data__descriptor)
DECODE(codec_decode_lease_row, Pb__LeaseRow, pb__lease_row__descriptor)
DECODE(codec_decode_window_row, Pb__WindowRow, pb__window_row__descriptor)
DECODE(codec_decode_session_row, Pb__SessionRow, pb__session_row__descriptor)
DECODE(codec_decode_scope_row, Pb__ScopeRow, pb__scope_row__descriptor)
DECODE(codec_decode_policy_row, Pb__PolicyRow, pb__policy_row__descriptor)
DECODE(codec_decode_cluster_row, Pb__ClusterRow, pb__cluster_row__descriptor)
DECODE(codec_decode_event_batch, Pb__EventBatch, pb__event_batch__descriptor)

size_t codec_size(const ProtobufCMessage *m)
{
    ASSERT(m != NULL);
    ASSERT(m->descriptor != NULL);
    return protobuf_c_message_get_packed_size(m);
}

size_t codec_frame(const ProtobufCMessage *m, uint8_t *out, size_t out_bytes)
{
    ASSERT(out != NULL);
    if (out_bytes < FRAME_HEAD_BYTES) {
        return 0;
    }
    size_t room = min_u64(out_bytes - FRAME_HEAD_BYTES, FRAME_PEER_BYTES_MAX);
    size_t n = codec_encode(m, out + FRAME_HEAD_BYTES, room);
    if (n == 0) {
        return 0;
    }
    frame_head(out, n);
    return FRAME_HEAD_BYTES + n;
}
