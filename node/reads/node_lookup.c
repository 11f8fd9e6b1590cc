#include "node/reads/node_lookup.h"

#include "domain/canon.h"
#include "proto/codec.h"
#include "proto/decode.h"
#include "proto/encode.h"

/* The tags of fields, by their numbers in client.proto and types.proto. */
#define VARINT(number) ((number) << 3 | 0u)
#define FIXED(number)  ((number) << 3 | 1u)
#define LONG(number)   ((number) << 3 | 2u)

/* --- the request ---------------------------------------------------------- */

/* Passes the tag if it comes next. It has at most two bytes. */
static ALWAYS_INLINE bool take_tag(struct reader *r, uint32_t tag)
{
    const uint8_t wire[] = {(uint8_t)(tag < 0x80 ? tag : tag | 0x80),
                            (uint8_t)(tag >> 7)};
    const size_t n = tag < 0x80 ? 1 : 2;
    if ((size_t)(r->end - r->at) < n || memcmp(r->at, wire, n) != 0) {
        return false;
    }
    r->at += n;
    return true;
}

/* Moves into a message that is the last field. */
static ALWAYS_INLINE bool enter_last(struct reader *r, uint32_t tag)
{
    struct bytes inner;
    if (!take_tag(r, tag) || !decode_long(r, &inner) || r->at != r->end) {
        return false;
    }
    r->at = inner.data;
    return true;
}

static ALWAYS_INLINE bool take_name(struct reader *r, uint32_t tag,
                                    struct bytes *out)
{
    return take_tag(r, tag) && decode_long(r, out) && canon_is_plain(*out);
}

static ALWAYS_INLINE bool take_head(struct reader *r,
                                    struct lookup_request *out)
{
    uint64_t version = 0;
    uint64_t timeout_ms = 0;
    struct bytes correlation;
    const bool whole =
        take_tag(r, VARINT(1)) && decode_varint(r, &version) &&
        take_tag(r, FIXED(2)) && decode_fixed(r, &out->id) &&
        take_tag(r, LONG(3)) && decode_long(r, &correlation) &&
        (!take_tag(r, VARINT(4)) || decode_varint(r, &timeout_ms));
    out->timeout_ms = (uint32_t)timeout_ms;
    return whole && version == PROTOCOL_VERSION &&
           correlation.n == CORRELATION_BYTES;
}

bool lookup_parse(struct bytes body, struct lookup_request *out)
{
    struct reader r = reader_of(body);
    out->names[ASKED_DEVICE] = (struct bytes){NULL, 0};
    return take_head(&r, out) && enter_last(&r, LONG(20)) && /* get_leader */
           enter_last(&r, LONG(1)) &&                        /* scope */
           take_name(&r, LONG(1), &out->names[ASKED_NAMESPACE]) &&
           take_name(&r, LONG(2), &out->names[ASKED_GROUP]) &&
           (r.at == r.end ||
            (take_name(&r, LONG(3), &out->names[ASKED_DEVICE]) &&
             r.at == r.end));
}

/* --- the answer. Fields at their default aren't written. -------------------
 */

static ALWAYS_INLINE struct space put_varint(struct space s, uint32_t tag,
                                             uint64_t value)
{
    return value == 0 ? s : encode_varint(encode_varint(s, tag), value);
}

static ALWAYS_INLINE struct space put_fixed(struct space s, uint32_t tag,
                                            uint64_t value)
{
    return value == 0 ? s : encode_fixed(encode_varint(s, tag), value);
}

static ALWAYS_INLINE struct space put_name(struct space s, uint32_t tag,
                                           struct bytes name)
{
    return name.n == 0 ? s : encode_name(encode_varint(s, tag), name);
}

static ALWAYS_INLINE struct space put_result(struct space s,
                                             const struct lookup_answer *answer)
{
    const struct scope_view *scope = answer->scope;
    s = encode_begin(s, LONG(1));
    uint8_t *path = s.at;
    s = put_name(s, LONG(1), scope->namespace_name);
    s = put_name(s, LONG(2), scope->group);
    s = put_name(s, LONG(3), scope->device);
    s = encode_end(s, path);
    s = put_fixed(s, FIXED(2), scope->session);
    s = put_name(s, LONG(3), scope->holder_device);
    s = put_name(s, LONG(4), scope->holder_tab);
    s = put_fixed(s, FIXED(5), scope->epoch);
    s = put_fixed(s, FIXED(6), scope->backup);
    s = put_varint(s, VARINT(7), answer->since_ms);
    s = put_varint(s, VARINT(10), scope->reason);
    s = put_fixed(s, FIXED(11), scope->lease);
    s = put_varint(s, VARINT(12), scope->handing_over);
    return put_name(s, LONG(13), scope->relay);
}

size_t lookup_encode(const struct lookup_answer *answer,
                     uint8_t out[LOOKUP_ANSWER_BYTES])
{
    ASSERT(answer->scope->session != 0);
    struct space s = {out, out + LOOKUP_ANSWER_BYTES};
    s = put_varint(s, VARINT(1), PROTOCOL_VERSION);
    s = put_fixed(s, FIXED(2), answer->id);
    s = put_fixed(s, FIXED(9), answer->revision);
    s = encode_begin(s, LONG(20));
    uint8_t *result = s.at;
    s = encode_end(put_result(s, answer), result);
    ASSERT(s.at != NULL);
    return (size_t)(s.at - out);
}
