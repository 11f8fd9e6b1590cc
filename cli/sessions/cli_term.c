/* save, publish - the verbs for a COMMAND of elect. Its variables name the
 * term, and the cluster refuses both once that is over. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/sessions/cli_term_state.h"
#include "cli/state/cli_keys.h"
#include "client/names/slot_names.h"
#include "domain/published.h"
#include "util/text/digits.h"

/* Reads the term from the variables, and connects. */
static int connect_for_term(struct cli *c, struct cli_target *out)
{
    const char *scope = getenv("BATON_SCOPE");
    const char *epoch = getenv("BATON_EPOCH");
    if (scope == NULL || epoch == NULL ||
        !decimal_read(epoch, UINT64_MAX, &out->epoch) || out->epoch == 0) {
        return cli_usage(c, "this needs BATON_SCOPE and BATON_EPOCH: call it "
                            "from the command of baton elect or baton once");
    }
    const int rc = cli_parse_scope(c, scope, NULL, 2, &out->scope);
    return rc == CLI_DONE ? cli_connect_acting(c) : rc;
}

static int exit_by(const struct cli *c, struct baton_reply *r)
{
    const int rc = r->status == BATON_OK ? CLI_DONE : cli_fail_shared(c, r);
    baton_reply_free(r);
    return rc;
}

/* The file is the only source, because elect hands its content on at the end.
 * That would undo any newer progress. */
static int read_state(const struct cli *c, struct bytes *out)
{
    /* With one byte more, so that the cluster refuses a longer state. */
    static uint8_t state[BATON_STATE_BYTES_MAX + 1];
    const char *path = getenv("BATON_STATE_FILE");
    if (path == NULL) {
        return cli_usage(c, "BATON_STATE_FILE isn't set: baton elect sets it "
                            "if it can write to TMPDIR");
    }
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        *out = (struct bytes){state, fread(state, 1, sizeof state, file)};
    }
    const int rc =
        file != NULL && !ferror(file)
            ? CLI_DONE
            : cli_usage(c, "can't read %s: %s", path, strerror(errno));
    if (file != NULL) {
        (void)fclose(file);
    }
    return rc;
}

int cli_save_progress(struct cli *c)
{
    const char *args[CLI_POSITIONAL_MAX];
    struct cli_target term = {.epoch = 0};
    struct bytes state = {NULL, 0};
    int n = 0;
    int rc = cli_parse(c, NULL, 0, args, &n);
    rc = rc == CLI_DONE ? connect_for_term(c, &term) : rc;
    rc = rc == CLI_DONE ? read_state(c, &state) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    const char *key = getenv("BATON_JOB_KEY");
    if (key == NULL && getenv("BATON_PARTITION") != NULL &&
        (term.scope.device[0] == '\0' ||
         strcmp(term.scope.device, SLOT_DEVICE) == 0)) {
        return cli_usage(c, "a lock inside a partition's command has no state: "
                            "call baton save outside the inner baton elect");
    }
    state = term_state_stored(key, getenv("BATON_NAMED_ROLE") != NULL, state);
    const struct baton_handover h = {.scope = cli_scope_view(&term.scope),
                                     .epoch = term.epoch,
                                     .state = state.data,
                                     .state_n = state.n};
    struct baton_reply r = {0};
    (void)term_state_save(c->b, NULL, &h, &r);
    return exit_by(c, &r);
}

int cli_publish(struct cli *c)
{
    const char *args[CLI_POSITIONAL_MAX] = {NULL};
    struct cli_target term = {.epoch = 0};
    char stored[PUBLISHED_STORED_BYTES];
    int n = 0;
    c->verbatim_from = CLI_ALL_VERBATIM;
    int rc = cli_parse(c, NULL, 1, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    const struct bytes json = codec_text(args[0]);
    if (json.n > PUBLISHED_BYTES_MAX || !cli_is_json(json)) {
        return cli_usage(c,
                         "expected JSON of up to %d bytes; a text needs "
                         "quotes, as in '\"http://web-1\"'",
                         PUBLISHED_BYTES_MAX);
    }
    rc = connect_for_term(c, &term);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (term.scope.device[0] != '\0') {
        return cli_usage(c, "publish takes no slot or partition: use baton "
                            "state set with --fence");
    }
    const struct baton_write w = {
        .scope = cli_scope_view(&term.scope),
        .key = PUBLISHED_KEY,
        .value = stored,
        .value_n =
            published_encode((struct published){term.epoch, json}, stored),
        .epoch = term.epoch,
        .writer = "baton"};
    struct baton_reply r = {0};
    const bool removes = bytes_same(json, codec_text("null"));
    (void)(removes ? baton_key_delete : baton_key_set)(c->b, NULL, &w, &r);
    return exit_by(c, &r);
}
