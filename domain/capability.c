#include "domain/capability.h"

#include "util/base.h"

struct range {
    int32_t min;
    int32_t max;
    enum baton_reason reason;
};

static const struct range ranges[] = {
    [PB__CAPABILITY_KEY__BATTERY] = {0, 100, REASON_BATTERY},
    [PB__CAPABILITY_KEY__CHARGING] = {0, 1, REASON_CHARGING},
    [PB__CAPABILITY_KEY__KIND] = {PB__DEVICE_KIND__DESKTOP,
                                  PB__DEVICE_KIND__SERVER, REASON_KIND},
    [PB__CAPABILITY_KEY__NETWORK] = {PB__NETWORK__ETHERNET,
                                     PB__NETWORK__OFFLINE, REASON_NETWORK},
    [PB__CAPABILITY_KEY__RTT_MS] = {0, 600000, REASON_RTT},
    [PB__CAPABILITY_KEY__VISIBLE] = {0, 1, REASON_VISIBLE},
    [PB__CAPABILITY_KEY__CORES] = {1, 4096, REASON_CORES},
    [PB__CAPABILITY_KEY__MEMORY_MB] = {1, 16777216, REASON_MEMORY},
    [PB__CAPABILITY_KEY__PRIORITY] = {-100, 100, REASON_PRIORITY},
    [PB__CAPABILITY_KEY__IDLE_DEVICE] = {0, 1, REASON_IDLE},
    [PB__CAPABILITY_KEY__IDLE_GROUP] = {0, 1, REASON_IDLE},
};

enum baton_reason capability_fault(const Pb__Capability *c, int64_t *out_detail)
{
    /* Compared as a number, since the wire may carry any. */
    const int64_t key = (int32_t)c->key;
    if (key <= 0 || key >= (int64_t)countof(ranges)) {
        *out_detail = key;
        return REASON_CAPABILITY_KEY;
    }
    if (c->value < ranges[key].min || c->value > ranges[key].max) {
        *out_detail = c->value;
        return ranges[key].reason;
    }
    return REASON_NONE;
}
