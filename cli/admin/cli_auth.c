/* auth - manages identities and roles (docs/operate/security.md). */
#include "cli/admin/cli_auth.h"

#include <string.h>
#include <sys/stat.h>

#include "cli/setup/setup_tokens.h"
#include "client/calls/calls.h"
#include "domain/canon.h"

#define CHANGE(name) PB__ACCESS_CHANGE__ACCESS_##name

struct auth_call {
    struct cli *c;
    struct cli_list allow;
    struct cli_list roles;
    const char *certificate; /* NULL: not given */
    const char *socket;
    bool newest;
    bool force;
    struct new_token token;
    Pb__ChangeAccess change;
};

/* Encoding only reads a message's texts. */
static char *lend(const char *text)
{
    return (char *)(uintptr_t)text;
}

/* Sends a->change, and reports it on stderr: stdout is for a token. */
static int send_change(struct auth_call *a, Pb__AccessChange kind)
{
    struct baton_reply r = {0};
    a->change.change = kind;
    const enum baton_status status =
        ops_command(a->c->b, NULL, &a->change.base, &r);
    const int rc =
        status == BATON_OK ? CLI_DONE : cli_fail(a->c, status, r.message);
    baton_reply_free(&r);
    if (rc == CLI_DONE) {
        char text[ACCESS_TEXT_BYTES];
        access_change_text(&a->change, text);
        cli_say(a->c, text);
    }
    return rc;
}

/* --- roles ---------------------------------------------------------------- */

static int take_verbs(const struct cli *c, const char *text, uint32_t *out)
{
    for (const char *at = text;; at++) {
        const size_t n = strcspn(at, ",");
        const uint32_t verb =
            access_verb_of((struct bytes){(const uint8_t *)at, n});
        if (verb == 0) {
            return cli_usage(
                c,
                "there is no verb \"%.*s\": expected read, "
                "register, lead, write, pass, policy, snapshot or admin",
                (int)min_u64(n, 64), at);
        }
        *out |= verb;
        at += n;
        if (*at == '\0') {
            return CLI_DONE;
        }
    }
}

/* Reads NS=VERB,VERB. The pattern goes into `buffer`. */
static int take_grant(const struct cli *c, const char *text,
                      char buffer[NAME_BYTES_MAX + 1], Pb__AccessGrant *out)
{
    uint8_t canonical[NAME_BYTES_MAX + 1];
    struct canon_fault fault;
    const char *equals = strrchr(text, '=');
    struct bytes name = {NULL, 0};
    if (equals != NULL) {
        name = canon_name(
            (struct bytes){(const uint8_t *)text, (size_t)(equals - text)},
            (struct canon_buffer){canonical, sizeof canonical}, &fault);
    }
    if (name.data == NULL) {
        return cli_usage(c, "--allow needs NAMESPACE=VERB,..., not \"%s\"",
                         text);
    }
    (void)snprintf(buffer, NAME_BYTES_MAX + 1, "%.*s", (int)name.n, name.data);
    pb__access_grant__init(out);
    out->namespaces = buffer;
    const int rc = take_verbs(c, equals + 1, &out->verbs);
    if (rc == CLI_DONE && !access_is_grant(out)) {
        return cli_usage(c,
                         "in \"%s\": '*' may only end a namespace, and the "
                         "verbs admin and snapshot need '*' alone",
                         text);
    }
    if (rc == CLI_DONE && (out->verbs & VERB_LEAD) != 0 &&
        (out->verbs & (VERB_REGISTER | VERB_ADMIN)) == 0) {
        cli_say(c, "to open a session that leads, an identity needs register, "
                   "too");
    }
    return rc;
}

static int auth_role(struct auth_call *a)
{
    static_assert(countof(a->allow.values) == ACCESS_GRANTS_MAX, "all fit");
    char patterns[ACCESS_GRANTS_MAX][NAME_BYTES_MAX + 1];
    Pb__AccessGrant grants[ACCESS_GRANTS_MAX];
    Pb__AccessGrant *list[ACCESS_GRANTS_MAX];
    int rc = a->allow.n > 0 ? CLI_DONE : cli_usage(a->c, "--allow is missing");
    for (size_t i = 0; rc == CLI_DONE && i < a->allow.n; i++) {
        rc = take_grant(a->c, a->allow.values[i], patterns[i], &grants[i]);
        list[i] = &grants[i];
    }
    a->change.grants = list;
    a->change.n_grants = a->allow.n;
    rc = rc == CLI_DONE ? send_change(a, CHANGE(SET_ROLE)) : rc;
    a->change.grants = NULL;
    return rc;
}

static int auth_remove_role(struct auth_call *a)
{
    return send_change(a, CHANGE(REMOVE_ROLE));
}

/* --- identities ----------------------------------------------------------- */

/* Updates the safe folder if `rc` says that the tokens have changed. */
static int after_tokens(const struct auth_call *a, int rc)
{
    if (rc == CLI_DONE) {
        site_after_token(a->c, a->change.name);
    }
    return rc;
}

static int send_with_token(struct auth_call *a, Pb__AccessChange kind)
{
    const int rc = new_token_begin(a->c, &a->token, kind == CHANGE(ADD_TOKEN));
    if (rc != CLI_DONE) {
        return rc;
    }
    a->change.token_hash =
        codec_binary((struct bytes){a->token.hash, TOKEN_HASH_BYTES});
    site_before_token(a->c, a->change.name, a->token.text);
    return after_tokens(a,
                        new_token_end(a->c, &a->token, send_change(a, kind)));
}

static int auth_add(struct auth_call *a)
{
    if (a->roles.n == 0) {
        return cli_usage(a->c, "--role is missing");
    }
    const bool with_token = a->change.certificate[0] == '\0' ||
                            a->token.out != NULL || a->token.from != NULL;
    return with_token ? send_with_token(a, CHANGE(ADD_IDENTITY))
                      : send_change(a, CHANGE(ADD_IDENTITY));
}

static int auth_set(struct auth_call *a)
{
    if ((a->roles.n > 0) == (a->certificate != NULL)) {
        return cli_usage(a->c, "expected either --role or --certificate");
    }
    return send_change(a, a->roles.n > 0 ? CHANGE(SET_ROLES)
                                         : CHANGE(SET_CERTIFICATE));
}

static int auth_remove(struct auth_call *a)
{
    return send_change(a, CHANGE(REMOVE_IDENTITY));
}

static bool is_same_file(const char *first, const char *second)
{
    struct stat x;
    struct stat y;
    return first != NULL && second != NULL && stat(first, &x) == 0 &&
           stat(second, &y) == 0 && x.st_dev == y.st_dev &&
           x.st_ino == y.st_ino;
}

static int auth_rotate(struct auth_call *a)
{
    if (is_same_file(a->token.out, a->c->token_file)) {
        char caller[ACCESS_NAME_BYTES_MAX + 1];
        const int rc = cli_auth_caller(a->c, caller);
        if (rc != CLI_DONE) {
            return rc;
        }
        if (strcmp(caller, a->change.name) != 0) {
            return cli_fail(a->c, BATON_CONFLICT,
                            "--out would overwrite your own token with that of "
                            "another identity: name another file");
        }
    }
    return send_with_token(a, CHANGE(ADD_TOKEN));
}

static int auth_retire(struct auth_call *a)
{
    return after_tokens(a, send_change(a, a->newest ? CHANGE(RETIRE_NEWER)
                                                    : CHANGE(RETIRE_OLDER)));
}

/* --- the whole ------------------------------------------------------------ */

static int auth_list(struct auth_call *a)
{
    return cli_auth_list(a->c);
}

static int auth_whoami(struct auth_call *a)
{
    return cli_auth_whoami(a->c);
}

static int auth_enable(struct auth_call *a)
{
    int rc = cli_auth_check_leases(a->c, a->force);
    rc = rc == CLI_DONE ? send_change(a, CHANGE(ENABLE)) : rc;
    if (rc == CLI_DONE && a->c->tls_ca == NULL) {
        cli_say(a->c, "without TLS, tokens cross the network in the clear");
    }
    return rc;
}

static int auth_disable(struct auth_call *a)
{
    return send_change(a, CHANGE(DISABLE));
}

static int auth_recover(struct auth_call *a)
{
    Pb__RecoverAccess op = PB__RECOVER_ACCESS__INIT;
    Pb__AdminRequest request = PB__ADMIN_REQUEST__INIT;
    int rc = new_token_begin(a->c, &a->token, false);
    if (rc != CLI_DONE) {
        return rc;
    }
    op.token_hash =
        codec_binary((struct bytes){a->token.hash, TOKEN_HASH_BYTES});
    request.op_case = PB__ADMIN_REQUEST__OP_RECOVER_ACCESS;
    request.recover_access = &op;
    rc = cli_admin_request(a->c, a->socket, &request);
    if (rc == CLI_DONE) {
        cli_say(a->c, "identity " ACCESS_RECOVERY " is an admin with the new "
                      "token; remove it when you have your own again");
    }
    return new_token_end(a->c, &a->token, rc);
}

/* --- arguments ------------------------------------------------------------ */

static const struct auth_action {
    const char *word;
    int (*run)(struct auth_call *a);
    bool named;
    const char *options; /* each is followed by a space */
} actions[] = {
    {"list", auth_list, false, ""},
    {"whoami", auth_whoami, false, ""},
    {"role", auth_role, true, "--allow "},
    {"remove-role", auth_remove_role, true, ""},
    {"add", auth_add, true, "--role --certificate --out --from "},
    {"set", auth_set, true, "--role --certificate "},
    {"remove", auth_remove, true, ""},
    {"rotate", auth_rotate, true, "--out --from "},
    {"retire", auth_retire, true, "--newest "},
    {"enable", auth_enable, false, "--force "},
    {"disable", auth_disable, false, ""},
    {"recover", auth_recover, false, "--socket --out --from "},
};

static int take_args(struct auth_call *a, const struct auth_action *action)
{
    const struct option_row options[] = {
        {"--allow", CLI_LIST, &a->allow},
        {"--role", CLI_LIST, &a->roles},
        {"--certificate", OPTION_TEXT, &a->certificate},
        {"--out", OPTION_TEXT, &a->token.out},
        {"--from", OPTION_TEXT, &a->token.from},
        {"--socket", OPTION_TEXT, &a->socket},
        {"--newest", OPTION_FLAG, &a->newest},
        {"--force", OPTION_FLAG, &a->force},
        {NULL, OPTION_FLAG, NULL},
    };
    const char *args[CLI_POSITIONAL_MAX];
    const int wanted = action->named ? 2 : 1;
    int n = 0;
    a->c->allowed = action->options;
    const int rc = cli_parse(a->c, options, wanted, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (n < wanted) {
        return cli_usage(a->c, "NAME is missing");
    }
    if (action->named && !access_is_name(args[1])) {
        return cli_usage(a->c,
                         "the name \"%s\" must be 1 to 64 letters, digits, "
                         "'_', '.', '@' or '-'",
                         args[1]);
    }
    a->change.name = lend(action->named ? args[1] : "");
    a->change.certificate = lend(a->certificate != NULL ? a->certificate : "");
    a->change.roles = (char **)(uintptr_t)a->roles.values;
    a->change.n_roles = a->roles.n;
    return CLI_DONE;
}

int cli_auth(struct cli *c)
{
    const struct baton_options acting = {.label = "baton command line"};
    struct auth_call a = {.c = c, .change = PB__CHANGE_ACCESS__INIT};
    const struct auth_action *action = NULL;
    for (size_t i = 0; c->argc > 0 && i < countof(actions); i++) {
        action =
            strcmp(c->argv[0], actions[i].word) == 0 ? &actions[i] : action;
    }
    if (action == NULL) {
        return cli_usage(c, "expected list, whoami, role, remove-role, add, "
                            "set, remove, rotate, retire, enable, disable or "
                            "recover");
    }
    int rc = take_args(&a, action);
    /* The way back must work when the token's file is gone. */
    if (rc == CLI_DONE && action->run != auth_recover) {
        rc = cli_connect(c, &acting);
    }
    return rc == CLI_DONE ? action->run(&a) : rc;
}
