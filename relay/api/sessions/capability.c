/* Looks up a session's capabilities, and writes them as JSON for the HTTP API
 * (capability.h). session_request.c reads them. */
#include "relay/api/sessions/capability.h"

const struct api_rule *capability_rule(enum baton_capability_key key)
{
    return key > 0 && (size_t)key < countof(api_capabilities)
               ? &api_capabilities[key]
               : NULL;
}

void capability_put(struct json_writer *w, struct baton_capability c)
{
    const struct api_rule *rule = capability_rule(c.key);
    if (rule == NULL) {
        return;
    }
    json_key(w, rule->name);
    /* The range 0 to 1 marks a boolean. A value without a word stays a
     * number. */
    if (rule->max == 1) {
        json_bool(w, c.value != 0);
    } else if (rule->words != NULL && c.value >= 1 && c.value <= rule->max) {
        json_cstring(w, rule->words[c.value - 1]);
    } else {
        json_i64(w, c.value);
    }
}
