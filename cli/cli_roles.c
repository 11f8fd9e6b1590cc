#include "cli/cli_roles.h"

#include <stdlib.h>
#include <string.h>

#include "client/calls/calls.h"
#include "client/names/names.h"
#include "client/names/slot_names.h"
#include "domain/canon.h"
#include "domain/role_hint.h"

int cli_roles_check(struct cli *c)
{
    if (c->role.name == NULL) {
        return CLI_DONE;
    }
    struct canon_fault unused;
    const struct canon_buffer room = {c->role.form, sizeof c->role.form};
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
    names_form(scope->group, c->role.parent);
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

/* --- contenders ----------------------------------------------------------- */

/* Returns NULL after a failure. Free *out_memory in either case. */
static const Pb__SessionsResult *read_page(struct cli *c, Pb__GetSessions op,
                                           void **out_memory)
{
    op.namespace_ = c->namespace_name;
    op.group = c->role.parent;
    op.contenders = true;
    const Pb__ClientRequest request = request_of(&op.base);
    struct ask ask = ask_of(&request);
    struct answer answer;
    const enum baton_status status = client_ask(c->b, &ask, &answer);
    const Pb__ClientMessage *m = answer_decode(&answer, out_memory);
    answer_free(&answer);
    return status == BATON_OK && m != NULL &&
                   m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS
               ? m->sessions
               : NULL;
}

void cli_roles_add(struct cli_contenders *list, const Pb__SessionsResult *page)
{
    list->sessions = (const Pb__SessionInfo **)realloc(
        (void *)list->sessions,
        (list->n + page->n_sessions + 1) * sizeof(void *));
    ASSERT(list->sessions != NULL);
    for (size_t i = 0; i < page->n_sessions; i++) {
        const Pb__SessionInfo *s = page->sessions[i];
        if (s->contender != NULL && s->contender->is_role) {
            list->sessions[list->n++] = s;
        }
    }
}

void cli_roles_read(struct cli *c, Pb__Consistency consistency,
                    struct cli_contenders *out)
{
    Pb__GetSessions op = PB__GET_SESSIONS__INIT;
    op.consistency = consistency;
    *out = (struct cli_contenders){.n = 0};
    do {
        void *memory = NULL;
        const Pb__SessionsResult *page = read_page(c, op, &memory);
        out->pages = (void **)realloc((void *)out->pages,
                                      (out->pages_n + 1) * sizeof memory);
        ASSERT(out->pages != NULL);
        out->pages[out->pages_n++] = memory;
        if (page == NULL) {
            return;
        }
        cli_roles_add(out, page);
        op.cursor = page->next;
    } while (op.cursor != 0);
}

void cli_roles_free(struct cli_contenders *list)
{
    for (size_t i = 0; i < list->pages_n; i++) {
        free(list->pages[i]);
    }
    free((void *)list->pages);
    free((void *)list->sessions);
    *list = (struct cli_contenders){.n = 0};
}

/* --- hints ---------------------------------------------------------------- */

static struct role_hint_text read_hint(struct cli *c)
{
    struct role_hint hint = {.names_n = 0};
    void *memory = NULL;
    Pb__GetSessions op = PB__GET_SESSIONS__INIT;
    op.limit = ROLE_HINT_CONTENDERS_MAX;
    /* Advice must not wait for a majority. */
    op.consistency = PB__CONSISTENCY__STALE;
    const Pb__SessionsResult *page =
        c->role.parent[0] != '\0' ? read_page(c, op, &memory) : NULL;
    if (page != NULL) {
        role_hint_add_sessions(&hint, page);
    }
    free(memory);
    return c->role.name != NULL &&
                   role_hint_has(&hint, c->role.name, c->role.per_device)
               ? (struct role_hint_text){""}
               : role_hint_text(&hint, "--role NAME");
}

void cli_roles_advise(struct cli *c)
{
    const struct role_hint_text hint = read_hint(c);
    if (hint.text[0] != '\0') {
        (void)fflush(stdout);
        cli_say(c, hint.text);
    }
}

const char *cli_roles_refusal(struct cli *c, uint32_t reason,
                              const char *message)
{
    static char text[1024];
    const bool vacant = reason == REASON_NO_HOLDER ||
                        reason == REASON_NO_SCOPE ||
                        reason == REASON_NO_NAMESPACE;
    if (!vacant && reason != REASON_EPOCH_CURRENT) {
        return message;
    }
    const struct role_hint_text hint = read_hint(c);
    if (vacant && c->role.name != NULL) {
        /* The node would speak of the slot's group. */
        (void)snprintf(text, sizeof text, "no session holds the role %s%s%s",
                       c->role.name, hint.text[0] != '\0' ? ". " : "",
                       hint.text);
    } else if (hint.text[0] != '\0') {
        (void)snprintf(text, sizeof text, "%s %s",
                       vacant ? ROLE_HINT_VACANT : message, hint.text);
    } else {
        return message;
    }
    return text;
}
