#include "domain/contender.h"

#include <stdio.h>

struct contender_text contender_text(const char *namespace_name,
                                     const char *parent, const Pb__Contender *c)
{
    struct contender_text out;
    char number[sizeof "/4294967295"] = "";
    if (!c->is_role) {
        (void)snprintf(number, sizeof number, "/%u", c->slot);
    }
    (void)snprintf(out.scope, sizeof out.scope, "%s/%s%s%s (%s %s%s)",
                   namespace_name, parent, c->per_device ? "/" : "",
                   c->per_device ? c->device : "", c->is_role ? "role" : "slot",
                   c->pool, number);
    (void)snprintf(out.holder, sizeof out.holder, "%s%s%s", c->device,
                   c->device[0] != '\0' ? "/" : "", c->tab);
    return out;
}
