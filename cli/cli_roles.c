#include "cli/cli_roles.h"

#include <string.h>

#include "client/names/names.h"
#include "client/names/slot_names.h"
#include "proto/text/canon.h"

int cli_roles_check(struct cli *c)
{
    if (c->role.name == NULL) {
        return CLI_DONE;
    }
    struct canon_fault unused;
    const struct canon_room room = {c->role.form, sizeof c->role.form};
    const struct bytes form =
        canon_text(codec_text(c->role.name), room, &unused);
    const char *name = form.n > 0 ? (const char *)form.data : "";
    const char *fault = slot_names_role_fault(name);
    if (fault != NULL) {
        return cli_usage(c, "--role \"%.200s\": %s", c->role.name, fault);
    }
    c->role.name = name;
    return CLI_DONE;
}

void cli_roles_resolve(struct cli *c, struct cli_scope *scope)
{
    if (c->role.name == NULL) {
        return;
    }
    struct cli_scope forms;
    names_form(scope->namespace_name, forms.namespace_name);
    names_form(scope->group, forms.group);
    names_form(scope->device, forms.device);
    Pb__Contender names = PB__CONTENDER__INIT;
    names.pool = (char *)(uintptr_t)c->role.name;
    names.device = forms.device;
    names.is_role = true;
    names.per_device = forms.device[0] != '\0';
    c->role.per_device = names.per_device;
    c->role.text = contender_text(forms.namespace_name, forms.group, &names);
    slot_names_of_role(
        (struct slot_role){forms.group, c->role.name, forms.device},
        scope->group);
    memcpy(scope->device, SLOT_DEVICE, sizeof SLOT_DEVICE);
}

const char *cli_roles_shown(const struct cli *c, const char *scope)
{
    return c->role.name != NULL ? c->role.text.scope : scope;
}

const char *cli_roles_baton(const Pb__HeldBaton *baton)
{
    static struct contender_text text;
    if (baton->role[0] == '\0') {
        return baton->scope;
    }
    (void)snprintf(text.scope, sizeof text.scope, "%s (role %s)",
                   baton->role_of, baton->role);
    return text.scope;
}

bool cli_roles_wants(const struct cli *c, const Pb__Contender *contender)
{
    return c->role.name == NULL || (contender != NULL && contender->slot == 0 &&
                                    strcmp(contender->pool, c->role.name) == 0);
}

void cli_roles_json(struct json_writer *w, const Pb__Contender *contender)
{
    if (contender != NULL) {
        json_key(w, "contender");
        json_message(w, &contender->base, 0);
    }
}
