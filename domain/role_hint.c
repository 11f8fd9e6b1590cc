#include "domain/role_hint.h"

#include <stdio.h>
#include <string.h>

/* The longest name fits, so a list is never empty. */
#define LIST_BYTES 176

bool role_hint_has(const struct role_hint *hint, const char *name,
                   bool per_device)
{
    for (uint32_t i = 0; i < hint->names_n; i++) {
        if (hint->per_device[i] == per_device &&
            bytes_same(codec_text(hint->names[i]), codec_text(name))) {
            return true;
        }
    }
    return false;
}

void role_hint_add(struct role_hint *hint, const char *name, bool per_device)
{
    if (role_hint_has(hint, name, per_device)) {
        return;
    }
    if (hint->names_n == ROLE_HINT_NAMES_MAX) {
        hint->has_more = true;
        return;
    }
    (void)snprintf(hint->names[hint->names_n], sizeof *hint->names, "%s", name);
    hint->per_device[hint->names_n++] = per_device;
}

void role_hint_add_sessions(struct role_hint *hint,
                            const Pb__SessionsResult *page)
{
    for (size_t i = 0; i < page->n_sessions; i++) {
        const Pb__Contender *c = page->sessions[i]->contender;
        if (c != NULL && c->is_role) {
            role_hint_add(hint, c->pool, c->per_device);
        }
    }
}

struct role_hint_text role_hint_text(const struct role_hint *hint,
                                     const char *option)
{
    struct role_hint_text out = {""};
    char list[LIST_BYTES] = "";
    uint32_t listed_n = 0;
    for (; listed_n < hint->names_n; listed_n++) {
        const size_t used = strlen(list);
        const int n =
            snprintf(list + used, sizeof list - used, "%s\"%s\"%s",
                     used > 0 ? ", " : "", hint->names[listed_n],
                     hint->per_device[listed_n] ? " (per device)" : "");
        if (used + (size_t)n >= sizeof list) {
            list[used] = '\0';
            break;
        }
    }
    if (listed_n > 0) {
        const bool many = hint->names_n > 1;
        (void)snprintf(
            out.text, sizeof out.text,
            "The named %s %s%s %s elected separately: select %s "
            "with %.48s.",
            many ? "roles" : "role", list,
            hint->has_more || listed_n < hint->names_n ? " and others" : "",
            many ? "are" : "is", many ? "one" : "it", option);
    }
    return out;
}
