#include "session/check.h"

#include "session/shared/shared.h"
#include "util/text/utf8.h"

enum baton_status shared_check_group(const Pb__Path *path, uint32_t *out_reason)
{
    const enum baton_status status = check_path(path, CHECK_SCOPE, out_reason);
    if (status == BATON_OK && check_bytes(path->device).n > 0) {
        *out_reason = REASON_GROUP_ONLY;
        return BATON_INVALID;
    }
    return status;
}

bool shared_is_key(const char *key)
{
    const struct bytes text = check_bytes(key);
    return text.n > 0 && utf8_is_text(text, KEY_BYTES_MAX);
}

/* Returns the reason that names a malformed field, or REASON_NONE. */
static uint32_t put_fault(const Pb__PutKey *c)
{
    if (!shared_is_key(c->key)) {
        return REASON_KEY;
    }
    if (!utf8_is_text(check_bytes(c->writer), NAME_BYTES_MAX)) {
        return REASON_WRITER;
    }
    if (c->erase && (c->value.len > 0 || c->ttl_ms != 0 || c->leader_only)) {
        return REASON_ERASE;
    }
    if (c->ttl_ms > KEY_TTL_MAX_MS) {
        return REASON_KEY_TTL;
    }
    return c->leader_only && c->epoch == 0 ? REASON_EPOCH : REASON_NONE;
}

/* The answer to a stale write has the scope's epoch, which a writer of another
 * namespace must not learn. */
static uint32_t fence_fault(const Pb__PutKey *c)
{
    uint32_t reason = REASON_NONE;
    if (c->fence == NULL ||
        check_path(c->fence, CHECK_SCOPE, &reason) != BATON_OK) {
        return reason;
    }
    if (!bytes_same(check_bytes(c->fence->namespace_),
                    check_bytes(c->group->namespace_))) {
        return REASON_NAMESPACE;
    }
    return c->epoch == 0 ? REASON_EPOCH : REASON_NONE;
}

enum baton_status shared_check_put(const Pb__Command *command,
                                   uint32_t *out_reason, int64_t *out_detail)
{
    const Pb__PutKey *c = command->put_key;
    const enum baton_status status = shared_check_group(c->group, out_reason);
    if (status != BATON_OK) {
        return status;
    }
    uint32_t fault = put_fault(c);
    if (fault == REASON_NONE && command->version >= COMMAND_VERSION_WORK) {
        fault = fence_fault(c);
    }
    if (fault != REASON_NONE) {
        *out_reason = fault;
        *out_detail = fault == REASON_KEY_TTL ? (int64_t)KEY_TTL_MAX_MS : 0;
        return BATON_INVALID;
    }
    if (c->value.len > KEY_VALUE_BYTES_MAX) {
        *out_reason = REASON_VALUE_BYTES;
        *out_detail = KEY_VALUE_BYTES_MAX;
        return BATON_LIMIT;
    }
    return BATON_OK;
}

enum baton_status shared_check_post(const Pb__Command *command,
                                    uint32_t *out_reason, int64_t *out_detail)
{
    const Pb__PostMessage *c = command->post_message;
    const enum baton_status status = shared_check_group(c->group, out_reason);
    if (status == BATON_OK && c->payload.len > PAYLOAD_BYTES_MAX) {
        *out_reason = REASON_MESSAGE_BYTES;
        *out_detail = PAYLOAD_BYTES_MAX;
        return BATON_LIMIT;
    }
    return status;
}

enum baton_status shared_check_forget(const Pb__Command *command,
                                      uint32_t *out_reason, int64_t *out_detail)
{
    (void)out_detail;
    return shared_check_group(command->forget->group, out_reason);
}
