#include "relay/api/sessions/capability.h"

static const char *const kinds[] = {"desktop", "laptop", "tablet", "phone",
                                    "server"};
static const char *const networks[] = {"ethernet", "wifi", "4g",
                                       "3g",       "slow", "none"};

static const struct capability_form forms[] = {
    [BATON_BATTERY] = {"battery", 0, 100, NULL},
    [BATON_CHARGING] = {"charging", 0, 1, NULL},
    [BATON_KIND] = {"kind", 1, countof(kinds), kinds},
    [BATON_NETWORK] = {"network", 1, countof(networks), networks},
    [BATON_RTT_MS] = {"rtt_ms", 0, 600000, NULL},
    [BATON_VISIBLE] = {"visible", 0, 1, NULL},
    [BATON_CORES] = {"cores", 1, 4096, NULL},
    [BATON_MEMORY_MB] = {"memory_mb", 1, 16777216, NULL},
    [BATON_PRIORITY] = {"priority", -PRIORITY_MAX, PRIORITY_MAX, NULL},
    [BATON_IDLE_DEVICE] = {"idle_device", 0, 1, NULL},
    [BATON_IDLE_GROUP] = {"idle_group", 0, 1, NULL},
};

const struct capability_form *capability_form(enum baton_capability_key key)
{
    return key > 0 && (size_t)key < countof(forms) ? &forms[key] : NULL;
}

void capability_put(struct json_writer *w, struct baton_capability c)
{
    const struct capability_form *form = capability_form(c.key);
    if (form == NULL) {
        return;
    }
    json_key(w, form->name);
    if (form->max == 1) {
        json_bool(w, c.value != 0);
    } else if (form->words != NULL && c.value >= 1 && c.value <= form->max) {
        json_cstring(w, form->words[c.value - 1]);
    } else {
        json_i64(w, c.value);
    }
}
