#include "cli/setup/cli_context.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/setup/setup_file.h"
#include "client/logic/logic_route.h"
#include "domain/access.h"
#include "host/settings/settings.h"
#include "transport/dial.h"
#include "transport/tls/tls.h"

#define SUFFIX         ".conf"
#define MEMBERS_SUFFIX ".members"

enum context_setting {
    CONTEXT_ENDPOINTS,
    CONTEXT_MAP,
    CONTEXT_CA,
    CONTEXT_CERT_KEY,
    CONTEXT_TOKEN,
    CONTEXT_CERT,
    CONTEXT_KEY,
    CONTEXT_SETTINGS,
};

struct context {
    char values[CONTEXT_SETTINGS][VALUE_BYTES_MAX + 1];
    settings_where where[SETTINGS_MAX]; /* empty: it has no value */
    char members_file[PATH_MAX + sizeof MEMBERS_SUFFIX];
};

#define SETTINGS_OF struct context
static const struct setting table[CONTEXT_SETTINGS] = {
    {"endpoints", SET_LIST(values[CONTEXT_ENDPOINTS]), "", ""},
    {"cluster-map", SET_MAP(values[CONTEXT_MAP]), "", ""},
    {"tls-ca", SET_PATH(values[CONTEXT_CA]), "", ""},
    {"tls-cert-key", SET_PATH(values[CONTEXT_CERT_KEY]), "", ""},
    {"token-file", SET_PATH(values[CONTEXT_TOKEN]), "", ""},
    {"tls-cert", SET_PATH(values[CONTEXT_CERT]), "", ""},
    {"tls-key", SET_PATH(values[CONTEXT_KEY]), "", ""},
};
static const char *const variables[CONTEXT_SETTINGS] = {
    "BATON_ENDPOINTS",    "BATON_CLUSTER_MAP", "BATON_TLS_CA",
    "BATON_TLS_CERT_KEY", "BATON_TOKEN_FILE",  "BATON_TLS_CERT",
    "BATON_TLS_KEY"};
static const char *const foreign[] = {NULL};
static const struct settings settings = {.program = "baton context",
                                         .prefix = "BATON_",
                                         .foreign = foreign,
                                         .table = table,
                                         .table_n = countof(table)};

/* The settings in effect, to which `struct cli` points. */
static struct context settled;

/* --- the stored contexts -------------------------------------------------- */

/* Returns ~/.config/baton/NAME; an empty path if there is no home. */
static struct setup_path home_of(struct setup *s, const char *name)
{
    const char *config = getenv("XDG_CONFIG_HOME");
    const char *home = getenv("HOME");
    if (config != NULL && config[0] == '/') {
        return setup_join(s, setup_join(s, config, "baton").text, name);
    }
    if (home != NULL && home[0] == '/') {
        return setup_join(s, setup_join(s, home, ".config/baton").text, name);
    }
    return (struct setup_path){""};
}

static struct setup_path file_of(struct setup *s, const char *name)
{
    char file[ACCESS_NAME_BYTES_MAX + sizeof SUFFIX];
    const struct setup_path folder = home_of(s, "contexts");
    if (!access_is_name(name) || strcmp(name, CLI_NO_CONTEXT) == 0) {
        setup_fail(s,
                   "a context's name has 1 to 64 letters, digits, '_', '.', "
                   "'@' or '-', and isn't " CLI_NO_CONTEXT ": not \"%.100s\"",
                   name);
    } else if (folder.text[0] == '\0') {
        setup_fail(s, "contexts need HOME or XDG_CONFIG_HOME");
    }
    (void)snprintf(file, sizeof file, "%.64s" SUFFIX, name);
    return setup_join(s, folder.text, file);
}

static struct setup_path existing_file_of(struct setup *s, const char *name)
{
    const struct setup_path path = file_of(s, name);
    if (!s->failed && !setup_exists(path.text)) {
        setup_fail(s, "there is no context \"%s\": see baton context list",
                   name);
    }
    return path;
}

static void read_chosen(struct setup *s, char out[ACCESS_NAME_BYTES_MAX + 1])
{
    const struct setup_path path = home_of(s, "context");
    struct file_text t = {0};
    if (setup_exists(path.text)) {
        t = setup_read(s, path.text);
    }
    const char *name = t.n > 0 ? t.text : CLI_NO_CONTEXT;
    (void)snprintf(out, ACCESS_NAME_BYTES_MAX + 1, "%.*s",
                   (int)strcspn(name, "\n"), name);
    file_free(&t);
}

static void write_chosen(struct setup *s, const char *name)
{
    char line[ACCESS_NAME_BYTES_MAX + 2];
    const struct setup_path path = home_of(s, "context");
    (void)snprintf(line, sizeof line, "%s\n", name);
    if (strcmp(name, CLI_NO_CONTEXT) != 0 || setup_exists(path.text)) {
        setup_replace(s, path.text, line);
    }
}

/* `path` is a file, or a folder with one. */
static void read_path(struct setup *s, const char *path, struct context *out)
{
    const struct settings_target target = {out, out->where, s->error,
                                           sizeof s->error};
    struct stat file;
    const struct setup_path inner = setup_join(s, path, CONTEXT_FILE);
    const bool folder = stat(path, &file) == 0 && S_ISDIR(file.st_mode);
    s->failed =
        s->failed ||
        !settings_read_only(&settings, folder ? inner.text : path, &target);
    (void)snprintf(out->members_file, sizeof out->members_file,
                   "%s" MEMBERS_SUFFIX, folder ? inner.text : path);
}

static int is_context(const struct dirent *entry)
{
    const char *dot = strrchr(entry->d_name, '.');
    return dot != NULL && dot != entry->d_name && strcmp(dot, SUFFIX) == 0;
}

static bool is_copy(const char *path, const struct context *of)
{
    struct context x = {0};
    struct setup s = {0};
    read_path(&s, path, &x);
    return !s.failed &&
           strcmp(x.values[CONTEXT_ENDPOINTS], of->values[CONTEXT_ENDPOINTS]) ==
               0 &&
           setup_same(x.values[CONTEXT_CA], of->values[CONTEXT_CA]);
}

void context_each_copy(const char *path,
                       void (*visit)(const char *file, void *arg), void *arg)
{
    struct context original = {0};
    struct setup s = {0};
    struct dirent **all = NULL;
    const struct setup_path folder = home_of(&s, "contexts");
    read_path(&s, path, &original);
    const int n = scandir(folder.text, &all, is_context, alphasort);
    for (int i = 0; i < n; i++) {
        const struct setup_path file =
            setup_join(&s, folder.text, all[i]->d_name);
        if (!s.failed && is_copy(file.text, &original)) {
            visit(file.text, arg);
        }
        free(all[i]);
    }
    free((void *)all);
}

/* --- the settings in effect ----------------------------------------------- */

static const char **place_of(struct cli *c, enum context_setting which)
{
    const char **const places[CONTEXT_SETTINGS] = {
        &c->endpoints,  &c->cluster_map, &c->tls_ca, &c->tls_cert_key,
        &c->token_file, &c->tls_cert,    &c->tls_key};
    return places[which];
}

static void read_context(struct setup *s, const struct cli *c,
                         struct context *out)
{
    char chosen[ACCESS_NAME_BYTES_MAX + 1];
    const char *name =
        c->context != NULL ? c->context : getenv("BATON_CONTEXT");
    if (c->context == NULL && (name == NULL || name[0] == '\0')) {
        read_chosen(s, chosen);
        name = chosen;
    }
    if (strchr(name, '/') != NULL) {
        read_path(s, name, out);
    } else if (strcmp(name, CLI_NO_CONTEXT) != 0) {
        read_path(s, existing_file_of(s, name).text, out);
    }
}

/* Lets a flag or a variable override the context. An empty variable counts as
 * unset, since Compose passes those. Returns the value; NULL: there is none. */
static const char * override(struct context *x, enum context_setting which,
                             const char *flag, const char *variable)
{
    const char *given = flag;
    if (flag != NULL) {
        (void)snprintf(x->where[which], sizeof x->where[0], "--%s",
                       table[which].name);
    } else if (variable != NULL && variable[0] != '\0') {
        (void)snprintf(x->where[which], sizeof x->where[0],
                       "%s, in the environment", variables[which]);
        given = variable;
    } else {
        return x->values[which][0] != '\0' ? x->values[which] : NULL;
    }
    if (table[which].kind != SETTING_PATH) {
        return given;
    }
    /* Opening the file will show whether a strange path is usable. */
    char *plain = x->values[which];
    given = settings_plain(SETTING_PATH, given, environ, plain) == NULL ? plain
                                                                        : given;
    return given[0] != '\0' ? given : NULL;
}

/* Tells how strong a setting's source is: 2 for a flag, 1 for a variable. */
static int rank_of(struct cli *c, enum context_setting which, bool environment)
{
    const char *variable = environment ? getenv(variables[which]) : NULL;
    return *place_of(c, which) != NULL
               ? 2
               : variable != NULL && variable[0] != '\0';
}

/* A certificate in one form also overrides one in the other form. */
static void override_all(struct cli *c, struct context *x, bool environment)
{
    const int one = rank_of(c, CONTEXT_CERT_KEY, environment);
    const int two = rank_of(c, CONTEXT_CERT, environment);
    const int key = rank_of(c, CONTEXT_KEY, environment);
    for (enum context_setting i = 0; i < CONTEXT_SETTINGS; i++) {
        const char **place = place_of(c, i);
        if ((i == CONTEXT_CERT_KEY && one < two) ||
            (i == CONTEXT_CERT && two < one) ||
            (i == CONTEXT_KEY && key < one)) {
            x->where[i][0] = '\0';
            continue;
        }
        *place =
            override(x, i, *place, environment ? getenv(variables[i]) : NULL);
    }
}

const char *context_certificate(const struct cli *c)
{
    return c->tls_cert != NULL ? c->tls_cert : c->tls_cert_key;
}

const char *context_members_file(const struct cli *c)
{
    return c->endpoints == settled.values[CONTEXT_ENDPOINTS]
               ? settled.members_file
               : NULL;
}

static int check(const struct cli *c, const struct context *x)
{
    char error[SETTINGS_WHERE_BYTES + 256];
    struct route route;
    if (c->endpoints != NULL &&
        route_init(&route, c->endpoints, x->where[CONTEXT_ENDPOINTS], error,
                   sizeof error) != 0) {
        return cli_usage(c, "%s", error);
    }
    if ((c->tls_cert == NULL) != (c->tls_key == NULL)) {
        return cli_usage(c,
                         "--tls-cert and --tls-key go together: %s is missing",
                         c->tls_key == NULL ? "--tls-key" : "--tls-cert");
    }
    if (c->tls_cert != NULL && c->tls_cert_key != NULL) {
        return cli_usage(
            c,
            "give --tls-cert and --tls-key, or --tls-cert-key, but not both");
    }
    if ((c->tls_ca == NULL) != (context_certificate(c) == NULL)) {
        return cli_usage(c,
                         "--tls-ca and --tls-cert-key (or BATON_TLS_CA and "
                         "BATON_TLS_CERT_KEY) go together: %s is missing",
                         c->tls_ca == NULL ? "--tls-ca" : "--tls-cert-key");
    }
    return CLI_DONE;
}

int cli_settle(struct cli *c)
{
    struct setup s = {0};
    if (c->settled) {
        return CLI_DONE;
    }
    c->settled = true;
    memset(&settled, 0, sizeof settled);
    read_context(&s, c, &settled);
    if (s.failed) {
        return cli_usage(c, "%s", s.error);
    }
    /* A forgotten variable must not send the command to another cluster than
     * the one that it names. */
    const bool named =
        c->context != NULL && strcmp(c->context, CLI_NO_CONTEXT) != 0;
    override_all(c, &settled, !named);
    return check(c, &settled);
}

const char *context_source(const char *name)
{
    const struct setting *one = settings_find(&settings, name);
    ASSERT(one != NULL);
    const char *where = settled.where[one - table];
    return where[0] != '\0' ? where : name;
}

int context_fail_to_open(const struct cli *c, enum baton_status status,
                         const char *error)
{
    const struct tls_files files = {.ca = c->tls_ca,
                                    .cert_key = context_certificate(c),
                                    .key = c->tls_key,
                                    .dials_only = true};
    const char *wrong = NULL;
    char why[TLS_WHY_BYTES];
    char text[SETTINGS_NAMED_BYTES + TLS_WHY_BYTES];
    struct tls_identity *t =
        c->tls_ca != NULL ? tls_open(&files, &wrong, why) : NULL;
    tls_close(t);
    if (c->tls_ca == NULL || t != NULL) {
        return cli_fail(c, status, error);
    }
    char setting[TLS_SETTING_BYTES];
    tls_setting_of(&files, wrong, "tls", setting);
    (void)snprintf(text, sizeof text, "%s (%s): %s", setting,
                   context_source(setting), why);
    return cli_fail(c, status, text);
}

bool context_advise(const struct cli *c, const char *message, char *out,
                    size_t bytes)
{
    if (strstr(message, LINK_NO_TLS) == NULL) {
        return false;
    }
    if (c->tls_ca == NULL) {
        (void)snprintf(out, bytes,
                       "%s. The settings for TLS are missing: choose a context "
                       "(baton help context), or give --tls-ca and "
                       "--tls-cert-key",
                       message);
    } else {
        const int own = c->tls_cert != NULL ? CONTEXT_CERT : CONTEXT_CERT_KEY;
        (void)snprintf(out, bytes,
                       "%s. Check that tls-ca (%s) and %s (%s) are "
                       "for this cluster",
                       message, settled.where[CONTEXT_CA], table[own].name,
                       settled.where[own]);
    }
    return true;
}

/* --- the verb ------------------------------------------------------------- */

static void list_one(const struct cli *c, struct cli_table *t, const char *name,
                     bool chosen)
{
    static struct context x;
    struct setup s = {0};
    memset(&x, 0, sizeof x);
    read_path(&s, file_of(&s, name).text, &x);
    const char *about = s.failed ? s.error : x.values[CONTEXT_ENDPOINTS];
    if (!c->json) {
        cli_table_add(t, "%s%s", name, chosen ? " *" : "");
        cli_table_add(t, "%s", about);
        return;
    }
    struct json_writer *w = cli_json_begin();
    json_put_text(w, "name", name);
    json_put_flag(w, "chosen", chosen);
    json_put_text(w, s.failed ? "error" : "endpoints", about);
    cli_json_end();
}

static int list(struct cli *c, const char *const *args)
{
    static const char *const heads[] = {"NAME", "ENDPOINTS"};
    char chosen[ACCESS_NAME_BYTES_MAX + 1];
    struct setup s = {0};
    struct dirent **all = NULL;
    struct cli_table *t = cli_table_make(heads, countof(heads));
    (void)args;
    read_chosen(&s, chosen);
    const int n =
        scandir(home_of(&s, "contexts").text, &all, is_context, alphasort);
    for (int i = 0; i < n; i++) {
        char *name = all[i]->d_name;
        name[strlen(name) - strlen(SUFFIX)] = '\0';
        list_one(c, t, name, strcmp(name, chosen) == 0);
        free(all[i]);
    }
    free((void *)all);
    if (n <= 0) {
        cli_say(c, "there is no context: baton context add stores one");
    } else if (!c->json) {
        cli_table_print(t, stdout);
    }
    cli_table_free(t);
    return setup_end(&s, c);
}

static int show(struct cli *c, const char *const *args)
{
    static const char *const heads[] = {"SETTING", "VALUE", "FROM"};
    (void)args;
    const int rc = cli_settle(c);
    if (rc != CLI_DONE) {
        return rc;
    }
    struct cli_table *t = cli_table_make(heads, countof(heads));
    for (enum context_setting i = 0; i < CONTEXT_SETTINGS; i++) {
        const char *value = *place_of(c, i);
        value = value != NULL ? value : "";
        cli_table_add(t, "%s", table[i].name);
        cli_table_add(t, "%s", value);
        cli_table_add(t, "%s", settled.where[i]);
        if (c->json) {
            struct json_writer *w = cli_json_begin();
            json_put_text(w, "setting", table[i].name);
            json_put_text(w, "value", value);
            json_put_text(w, "from", settled.where[i]);
            cli_json_end();
        }
    }
    if (!c->json) {
        cli_table_print(t, stdout);
    }
    cli_table_free(t);
    return CLI_DONE;
}

/* A stored path must work from any directory. Links stay, because a new token
 * often comes by replacing one. */
static void put_setting(struct setup *s, struct setup_text *t,
                        const struct setting *one, const char *value)
{
    char folder[PATH_MAX] = "";
    const bool is_path = one->kind == SETTING_PATH;
    if (is_path && access(value, R_OK) != 0) {
        setup_fail(s, "%s: %s: %s", one->name, value, strerror(errno));
    }
    if (is_path && value[0] != '/' && getcwd(folder, sizeof folder) == NULL) {
        setup_fail(s, "the working directory: %s", strerror(errno));
    }
    if (strpbrk(folder, "\"\\\n") != NULL || strpbrk(value, "\"\\\n") != NULL) {
        setup_fail(s, "%s: a context can't hold quotes or backslashes",
                   one->name);
    }
    const char *quote = is_path ? "\"" : "";
    setup_put(t, "%s = %s%s%s%s%s\n", one->name, quote, folder,
              folder[0] != '\0' ? "/" : "", value, quote);
}

/* Makes the folders above the file. Creating that reports a failure. */
static void make_parents(struct setup_path path)
{
    for (char *at = strchr(path.text + 1, '/'); at != NULL;
         at = strchr(at + 1, '/')) {
        *at = '\0';
        (void)mkdir(path.text, 0700);
        *at = '/';
    }
}

static int add(struct cli *c, const char *const *args)
{
    char chosen[ACCESS_NAME_BYTES_MAX + 1];
    struct setup s = {0};
    struct setup_text t;
    const struct setup_path path = file_of(&s, args[0]);
    if (args[1] != NULL) {
        read_path(&s, args[1], &settled);
    }
    override_all(c, &settled, false);
    setup_text_begin(&t);
    for (enum context_setting i = 0; i < CONTEXT_SETTINGS; i++) {
        const char **place = place_of(c, i);
        if (*place != NULL) {
            put_setting(&s, &t, &table[i], *place);
        }
    }
    const char *text = setup_text_end(&t);
    int rc = s.failed ? cli_usage(c, "%s", s.error) : check(c, &settled);
    if (rc == CLI_DONE && c->endpoints == NULL) {
        rc = cli_usage(c, "a FOLDER or --endpoints is missing");
    }
    if (rc == CLI_DONE) {
        const bool first = !setup_exists(home_of(&s, "context").text);
        if (setup_exists(path.text)) {
            setup_fail(&s,
                       "the context \"%s\" exists already: take another name, "
                       "or run baton context remove first",
                       args[0]);
        }
        make_parents(path);
        setup_create(&s, path.text, text);
        if (first) {
            write_chosen(&s, args[0]);
        }
        read_chosen(&s, chosen);
        rc = setup_end(&s, c);
    }
    if (rc == CLI_DONE) {
        cli_say(c, strcmp(chosen, args[0]) == 0
                       ? "the context is stored, and chosen"
                       : "the context is stored; baton context use chooses it");
    }
    file_free(&t.all);
    return rc;
}

static int use(struct cli *c, const char *const *args)
{
    struct setup s = {0};
    if (strcmp(args[0], CLI_NO_CONTEXT) != 0) {
        read_path(&s, existing_file_of(&s, args[0]).text, &settled);
    }
    write_chosen(&s, args[0]);
    return setup_end(&s, c);
}

static int remove_one(struct cli *c, const char *const *args)
{
    char chosen[ACCESS_NAME_BYTES_MAX + 1];
    struct setup s = {0};
    const struct setup_path path = existing_file_of(&s, args[0]);
    read_chosen(&s, chosen);
    if (strcmp(chosen, args[0]) == 0) {
        write_chosen(&s, CLI_NO_CONTEXT);
    }
    if (!s.failed && unlink(path.text) != 0) {
        setup_fail(&s, "%s: %s", path.text, strerror(errno));
    }
    if (!s.failed) {
        char members[sizeof settled.members_file];
        (void)snprintf(members, sizeof members, "%s" MEMBERS_SUFFIX, path.text);
        (void)unlink(members);
    }
    return setup_end(&s, c);
}

int cli_context(struct cli *c)
{
    static const struct {
        const char *word;
        int (*run)(struct cli *c, const char *const *args);
        int args_max; /* if it has any, the first is a NAME */
    } actions[] = {{"list", list, 0},
                   {"show", show, 0},
                   {"add", add, 2},
                   {"use", use, 1},
                   {"remove", remove_one, 1}};
    const char *args[CLI_POSITIONAL_MAX] = {"list"};
    int n = 0;
    const int rc = cli_parse(c, NULL, 3, args, &n);
    for (size_t i = 0; rc == CLI_DONE && i < countof(actions); i++) {
        if (strcmp(args[0], actions[i].word) != 0) {
            continue;
        }
        if (n - 1 > actions[i].args_max) {
            return cli_surplus(c, args[actions[i].args_max + 1]);
        }
        return actions[i].args_max > 0 && n < 2
                   ? cli_usage(c, "NAME is missing")
                   : actions[i].run(c, args + 1);
    }
    return rc != CLI_DONE
               ? rc
               : cli_usage(c, "expected list, add, use, show or remove");
}
