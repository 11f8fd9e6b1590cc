#include <string.h>

#include "relay/hub/presence/cache_state.h"

/* Values outside of the registry's ranges are treated as unknown. */
static bool put(struct cached_caps *caps, uint32_t key, int32_t value)
{
    uint32_t u = (uint32_t)value;
    switch (key) {
    case BATON_BATTERY:
        caps->battery = (uint8_t)u;
        return u <= 100;
    case BATON_CHARGING:
        caps->charging = u == 1;
        return u <= 1;
    case BATON_KIND:
        caps->kind = (uint8_t)u;
        return u <= UINT8_MAX;
    case BATON_NETWORK:
        caps->network = u & 15;
        return u <= 15;
    case BATON_RTT_MS:
        caps->rtt_ms = u;
        return true;
    case BATON_VISIBLE:
        caps->visible = u == 1;
        return u <= 1;
    case BATON_CORES:
        caps->cores = (uint16_t)u;
        return u <= UINT16_MAX;
    case BATON_MEMORY_MB:
        caps->memory_mb = u;
        return true;
    case BATON_PRIORITY:
        caps->priority = (int8_t)value;
        return value >= INT8_MIN && value <= INT8_MAX;
    default:
        return false; /* from a newer cluster */
    }
}

static int32_t get(const struct cached_caps *caps, uint32_t key)
{
    const int32_t values[CAPABILITIES_N + 1] = {
        [BATON_BATTERY] = caps->battery,
        [BATON_CHARGING] = caps->charging,
        [BATON_KIND] = caps->kind,
        [BATON_NETWORK] = caps->network,
        [BATON_RTT_MS] = (int32_t)caps->rtt_ms,
        [BATON_VISIBLE] = caps->visible,
        [BATON_CORES] = caps->cores,
        [BATON_MEMORY_MB] = (int32_t)caps->memory_mb,
        [BATON_PRIORITY] = caps->priority,
    };
    return values[key];
}

void caps_set(struct cached_caps *caps, Pb__Capability *const *all, size_t n)
{
    *caps = (struct cached_caps){.attached = caps->attached};
    for (size_t i = 0; i < n; i++) {
        uint32_t key = (uint32_t)all[i]->key;
        if (put(caps, key, all[i]->value)) {
            caps->known |= (uint16_t)(1u << key);
        }
    }
}

size_t caps_get(const struct cached_caps *caps, Pb__Capability *out,
                Pb__Capability **out_list)
{
    size_t n = 0;
    for (uint32_t key = 1; key <= CAPABILITIES_N; key++) {
        if ((caps->known & (1u << key)) != 0) {
            pb__capability__init(&out[n]);
            out[n].key = (Pb__CapabilityKey)key;
            out[n].value = get(caps, key);
            out_list[n] = &out[n];
            n++;
        }
    }
    return n;
}

bool caps_same(const struct cached_caps *x, const struct cached_caps *y)
{
    bool same = x->known == y->known;
    for (uint32_t key = 1; key <= CAPABILITIES_N && same; key++) {
        same = (x->known & (1u << key)) == 0 || get(x, key) == get(y, key);
    }
    return same;
}

bool caps_hidden(const struct cached_caps *caps)
{
    return (caps->known & (1u << BATON_VISIBLE)) != 0 && !caps->visible;
}

static int rank(const struct cached_session *s)
{
    return 2 * s->caps.attached + !caps_hidden(&s->caps);
}

const struct cached_session *caps_stand_in(const struct cached_device *d)
{
    const struct cached_session *best = d->sessions;
    for (const struct cached_session *s = best; s != NULL; s = s->next) {
        if (rank(s) != rank(best) ? rank(s) > rank(best) : s->id > best->id) {
            best = s;
        }
    }
    return best;
}
