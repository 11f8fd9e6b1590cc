#include "cli/sessions/cli_features.h"

#include "domain/feature.h"

int cli_features_check(const struct cli *c, const struct cli_list *features)
{
    for (size_t i = 0; i < features->n; i++) {
        if (!feature_is_name(features->values[i])) {
            return cli_usage(c,
                             "--feature must be 1 to 32 letters, digits, '_', "
                             "'.', ':' or '-', not \"%.64s\"",
                             features->values[i]);
        }
    }
    if (!features_are_valid((char **)(uintptr_t)features->values,
                            features->n)) {
        return cli_usage(c, "the names of --feature must differ, and fit into "
                            "128 bytes with one more for each");
    }
    return CLI_DONE;
}

enum baton_status cli_features_set(struct cli *c,
                                   const struct cli_list *features,
                                   struct baton_reply *opened)
{
    if (features->n == 0) {
        return BATON_OK;
    }
    const enum baton_status status = baton_session_features(
        c->b, NULL, opened->id, features->values, features->n);
    if (status != BATON_OK) {
        (void)snprintf(opened->message, sizeof opened->message,
                       "the session's features could not be set%s",
                       status == BATON_UNSUPPORTED
                           ? ": upgrade all nodes, or leave out --feature"
                           : "");
    }
    return status;
}
