#include "tests/script/registry_views.h"

#include <string.h>

#include "tests/script/registry_text.h"

/* The result is valid until the next call. */
static const Pb__Path *scope_of(const struct datadriven_command *text)
{
    static struct kit_path p;
    const char *value = datadriven_value(text, "scope");
    kit_path(&p, value == NULL ? "" : value);
    return &p.path;
}

static void show_scope(const struct kit *k,
                       const struct datadriven_command *text, FILE *f)
{
    struct scope_view view;
    uint32_t reason = REASON_NONE;
    struct kit_path p;
    kit_path(&p, datadriven_plain(text, 0) == NULL ? ""
                                                   : datadriven_plain(text, 0));
    enum baton_status status = registry_scope(k->r, &p.path, &view, &reason);
    if (status == BATON_OK || reason == REASON_NO_HOLDER) {
        text_scope(f, &view);
    } else {
        (void)fprintf(f, "%s/%s\n", status_name(status), text_reason(reason));
    }
}

static void show_sessions(const struct kit *k,
                          const struct datadriven_command *text, FILE *f)
{
    (void)text;
    struct session_view view;
    /* In the order of ids, because slots are an internal detail. */
    for (uint64_t id = 1; id <= k->index; id++) {
        if (registry_session(k->r, id, &view) == BATON_OK) {
            text_session(f, &view);
        }
    }
}

static void show_leases(const struct kit *k,
                        const struct datadriven_command *text, FILE *f)
{
    (void)text;
    struct lease_view view;
    for (uint64_t id = 1; id <= k->index; id++) {
        if (registry_lease(k->r, id, &view) == BATON_OK) {
            text_lease(f, &view);
        }
    }
}

static void show_claim(const struct kit *k,
                       const struct datadriven_command *text, FILE *f)
{
    struct scope_view view;
    const Pb__Path *p = scope_of(text);
    uint64_t session = datadriven_number(text, "session", 0);
    uint64_t epoch = datadriven_number(text, "epoch", 0);
    enum cause cause = registry_claim(k->r, p, session, epoch, &view);
    (void)fprintf(
        f, "%s%s\n", cause == CAUSE_NONE ? "true" : text_cause(cause),
        registry_claim_audited(k->r, p, session, epoch) ? ", on record" : "");
}

static void show_state(const struct kit *k,
                       const struct datadriven_command *text, FILE *f)
{
    struct bytes state = {NULL, 0};
    uint32_t reason = REASON_NONE;
    alignas(max_align_t) uint8_t memory[1024];
    struct arena arena;
    arena_init(&arena, memory, sizeof memory);
    const struct scope_holder holder = {scope_of(text),
                                        datadriven_number(text, "session", 0),
                                        datadriven_number(text, "epoch", 0)};
    enum baton_status status =
        registry_state(k->r, holder, &arena, &state, &reason);
    if (status == BATON_OK) {
        (void)fprintf(f, "%.*s\n", (int)state.n, (const char *)state.data);
    } else {
        (void)fprintf(f, "%s/%s\n", status_name(status), text_reason(reason));
    }
}

bool script_views_show(const struct kit *k,
                       const struct datadriven_command *text, FILE *f)
{
    static const struct {
        const char *verb;
        void (*show)(const struct kit *k, const struct datadriven_command *text,
                     FILE *f);
    } verbs[] = {{"scope", show_scope},
                 {"sessions", show_sessions},
                 {"leases", show_leases},
                 {"claim", show_claim},
                 {"state", show_state}};
    for (size_t i = 0; i < countof(verbs); i++) {
        if (strcmp(verbs[i].verb, text->verb) == 0) {
            verbs[i].show(k, text, f);
            return true;
        }
    }
    return false;
}
