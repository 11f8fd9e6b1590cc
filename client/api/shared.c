/* shared.c - the functions of baton.h for a group's keys and kept messages. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "client/api/order.h"

static_assert(BATON_KEY_BYTES_MAX == KEY_BYTES_MAX, "as in the cluster");
static_assert(BATON_VALUE_BYTES_MAX == KEY_VALUE_BYTES_MAX,
              "as in the cluster");
static_assert(BATON_PAYLOAD_BYTES_MAX == PAYLOAD_BYTES_MAX,
              "as in the cluster");

/* Protobuf-c's strings aren't const, but encoding only reads them. */
static char *text_of(const char *text)
{
    return (char *)(text != NULL ? text : "");
}

/* --- writes --------------------------------------------------------------- */

/* That of a value is odd. */
#define DELETION_FINGERPRINT 2u

/* Clusters store fingerprints, so the hash must never change. */
static uint64_t fingerprint_of(struct ops_ordered how, uint64_t write_id,
                               ProtobufCBinaryData data)
{
    if (write_id == 0 || how.fingerprint != 0) {
        return how.fingerprint;
    }
    return XXH3_64bits_withSeed(data.data, data.len, write_id) | 1;
}

/* Returns the fields that setting and deleting have in common. `paths` is the
 * memory for the group and the fence. */
static Pb__PutKey put_of(struct ops_ordered how, const struct baton_write *w,
                         Pb__Path paths[2])
{
    Pb__PutKey op = PB__PUT_KEY__INIT;
    paths[0] = path_of(&w->scope);
    op.group = &paths[0];
    if (how.fence != NULL) {
        paths[1] = path_of(how.fence);
        op.fence = &paths[1];
    }
    op.key = text_of(w->key);
    op.conditional = w->conditional;
    op.expected = w->conditional ? w->expected : 0;
    op.epoch = w->epoch;
    op.writer = text_of(w->writer);
    op.base_revision = w->base;
    op.write_id = w->write_id;
    return op;
}

enum baton_status ops_set(struct baton *b, struct ops_ordered how,
                          const struct baton_write *w, struct baton_reply *out)
{
    if (w->value_n > BATON_VALUE_BYTES_MAX) {
        return ops_refuse(out, BATON_LIMIT,
                          "the value is too long: at most 65536 bytes "
                          "(value_bytes_max)");
    }
    Pb__Path paths[2];
    Pb__PutKey op = put_of(how, w, paths);
    op.value = codec_binary((struct bytes){w->value, w->value_n});
    op.fingerprint = fingerprint_of(how, op.write_id, op.value);
    op.ttl_ms = w->ttl_ms;
    op.leader_only = w->leader_only;
    op.order = how.order;
    return ops_command(b, how.call, &op.base, out);
}

enum baton_status ops_delete(struct baton *b, struct ops_ordered how,
                             const struct baton_write *w,
                             struct baton_reply *out)
{
    Pb__Path paths[2];
    Pb__PutKey op = put_of(how, w, paths);
    op.erase = true;
    op.fingerprint = op.write_id == 0 ? 0 : DELETION_FINGERPRINT;
    op.order = how.order;
    return ops_command(b, how.call, &op.base, out);
}

enum baton_status ops_post(struct baton *b, struct ops_ordered how,
                           const struct baton_post *p, struct baton_reply *out)
{
    if (p->payload_n > BATON_PAYLOAD_BYTES_MAX) {
        return ops_refuse(out, BATON_LIMIT,
                          "the message is too long: at most 69632 bytes");
    }
    Pb__Path path = path_of(&p->scope);
    Pb__PostMessage op = PB__POST_MESSAGE__INIT;
    op.group = &path;
    op.payload = codec_binary((struct bytes){p->payload, p->payload_n});
    op.write_id = p->write_id;
    op.fingerprint = fingerprint_of(how, op.write_id, op.payload);
    op.order = how.order;
    op.sender = (char *)text_of(how.sender);
    op.kind = (char *)text_of(how.kind);
    op.receiver = (char *)text_of(how.receiver);
    return ops_command(b, how.call, &op.base, out);
}

Pb__WriteOrder ops_write_order(const struct baton *b, const char *label,
                               const char *key)
{
    Pb__WriteOrder order = PB__WRITE_ORDER__INIT;
    order.writer = order_writer(b, label, text_of(key));
    return order;
}

enum baton_status baton_key_set(struct baton *b, const struct baton_call *call,
                                const struct baton_write *w,
                                struct baton_reply *out)
{
    Pb__WriteOrder order = ops_write_order(b, w->writer, w->key);
    return ops_set(b, (struct ops_ordered){.call = call, .order = &order}, w,
                   out);
}

enum baton_status baton_key_delete(struct baton *b,
                                   const struct baton_call *call,
                                   const struct baton_write *w,
                                   struct baton_reply *out)
{
    Pb__WriteOrder order = ops_write_order(b, w->writer, w->key);
    return ops_delete(b, (struct ops_ordered){.call = call, .order = &order}, w,
                      out);
}

enum baton_status baton_message_post(struct baton *b,
                                     const struct baton_call *call,
                                     const struct baton_post *p,
                                     struct baton_reply *out)
{
    Pb__WriteOrder order = ops_write_order(b, NULL, NULL);
    return ops_post(b, (struct ops_ordered){.call = call, .order = &order}, p,
                    out);
}

enum baton_status baton_forget(struct baton *b, const struct baton_call *call,
                               const struct baton_scope *group,
                               struct baton_reply *out)
{
    Pb__Path path = path_of(group);
    Pb__Forget op = PB__FORGET__INIT;
    op.group = &path;
    return ops_command(b, call, &op.base, out);
}

/* --- reads ---------------------------------------------------------------- */

/* Returns a question for the newest versions. */
static Pb__GetShared get_of(const struct baton_read *r, Pb__Path *group)
{
    Pb__GetShared op = PB__GET_SHARED__INIT;
    op.group = group;
    op.consistency = (Pb__Consistency)r->consistency;
    op.keys = true;
    op.key = text_of(r->key);
    op.prefix = r->prefix && op.key[0] != '\0';
    op.since = r->since;
    op.cursor = r->cursor;
    op.seen = r->seen;
    op.limit_bytes = r->limit_bytes;
    return op;
}

enum baton_status baton_key_get(struct baton *b, const struct baton_call *call,
                                const struct baton_read *r,
                                struct baton_reply *out)
{
    Pb__Path path = path_of(&r->scope);
    Pb__GetShared op = get_of(r, &path);
    if (op.key[0] == '\0') {
        return ops_refuse(out, BATON_INVALID,
                          "the key is missing: baton_changes() lists all");
    }
    op.prefix = false;
    op.since = 0;
    op.cursor = 0;
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_changes(struct baton *b, const struct baton_call *call,
                                const struct baton_read *r,
                                struct baton_reply *out)
{
    Pb__Path path = path_of(&r->scope);
    Pb__GetShared op = get_of(r, &path);
    op.messages = r->with_messages;
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_key_versions(struct baton *b,
                                     const struct baton_call *call,
                                     const struct baton_read *r,
                                     struct baton_reply *out)
{
    Pb__Path path = path_of(&r->scope);
    Pb__GetShared op = get_of(r, &path);
    op.versions = true;
    return ops_query(b, call, &op.base, out);
}

enum baton_status baton_messages(struct baton *b, const struct baton_call *call,
                                 const struct baton_read *r,
                                 struct baton_reply *out)
{
    Pb__Path path = path_of(&r->scope);
    Pb__GetShared op = get_of(r, &path);
    op.keys = false;
    op.key = text_of(NULL);
    op.prefix = false;
    op.messages = true;
    return ops_query(b, call, &op.base, out);
}
