#include "session/check.h"

#include <string.h>

#include "domain/capability.h"
#include "util/text/utf8.h"

static_assert(CAP_END == PB__CAPABILITY_KEY__IDLE_GROUP + 1,
              "a capability for each key");

bool check_name(const char *name)
{
    return utf8_is_name(check_bytes(name), NAME_BYTES_MAX);
}

enum baton_status check_path(const Pb__Path *path, enum check_path kind,
                             uint32_t *out_reason)
{
    uint32_t reason = REASON_NONE;
    if (path == NULL || !check_name(path->namespace_)) {
        reason = REASON_NAMESPACE;
    } else if (!check_name(path->group)) {
        reason = REASON_GROUP;
    } else if (kind == CHECK_SCOPE && check_bytes(path->device).n == 0) {
        reason = REASON_NONE;
    } else if (!check_name(path->device)) {
        reason = REASON_DEVICE;
    }
    if (reason == REASON_NONE) {
        return BATON_OK;
    }
    *out_reason = reason;
    return BATON_INVALID;
}

/* The value is valid. */
static void put_capability(struct capabilities *caps, enum capability key,
                           int32_t value)
{
    caps->known = (uint16_t)(caps->known | 1u << key);
    switch (key) {
    case CAP_BATTERY:
        caps->battery = (uint8_t)value;
        break;
    case CAP_CHARGING:
        caps->charging = (uint8_t)value;
        break;
    case CAP_KIND:
        caps->kind = (uint8_t)value;
        break;
    case CAP_NETWORK:
        caps->network = (uint8_t)value;
        break;
    case CAP_RTT_MS:
        caps->rtt_ms = (uint32_t)value;
        break;
    case CAP_VISIBLE:
        caps->visible = (uint8_t)value;
        break;
    case CAP_CORES:
        caps->cores = (uint16_t)value;
        break;
    case CAP_MEMORY_MB:
        caps->memory_mb = (uint32_t)value;
        break;
    case CAP_PRIORITY:
        caps->priority = (int8_t)value;
        break;
    case CAP_IDLE_DEVICE:
        caps->idle_device = (uint8_t)value;
        break;
    case CAP_IDLE_GROUP:
        caps->idle_group = (uint8_t)value;
        break;
    case CAP_END:
        break;
    }
}

enum baton_status check_capabilities(Pb__Capability **list, size_t n,
                                     struct capabilities *out,
                                     uint32_t *out_reason, int64_t *out_detail)
{
    if (n == 0) {
        return BATON_OK;
    }
    uint32_t seen = 0;
    struct capabilities caps = *out;
    for (size_t i = 0; i < n; i++) {
        int64_t detail = 0;
        uint32_t reason = capability_fault(list[i], &detail);
        const int32_t key = (int32_t)list[i]->key;
        if (reason != REASON_CAPABILITY_KEY && (seen & 1u << key) != 0) {
            reason = REASON_CAPABILITY_TWICE;
            detail = key;
        }
        if (reason != REASON_NONE) {
            *out_reason = reason;
            *out_detail = detail;
            return BATON_INVALID;
        }
        seen |= 1u << key;
        put_capability(&caps, (enum capability)key, list[i]->value);
    }
    *out = caps;
    return BATON_OK;
}

bool check_secret(const uint8_t a[16], const uint8_t b[16])
{
    unsigned differ = 0;
    for (int i = 0; i < 16; i++) {
        differ |= (unsigned)(a[i] ^ b[i]);
    }
    return differ == 0;
}
