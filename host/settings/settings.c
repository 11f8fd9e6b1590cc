#include "host/settings/settings_inner.h"
#include "host/version.h"

#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "host/log/log.h"
#include "host/settings/dry_run.h"
#include "util/text/digits.h"

/* The layout of --help: its width, and the room for a flag. */
#define HELP_COLUMNS 80
#define HELP_INDENT  25

/* --- one value ------------------------------------------------------------ */

static bool refuse(const struct settings_reading *r, const struct setting *s,
                   const char *where, const char *what)
{
    (void)snprintf(r->error, r->error_bytes, "%s: %s: %s", where, s->name,
                   what);
    return false;
}

static bool is_number(const struct setting *s)
{
    return s->kind == SETTING_NUMBER || s->kind == SETTING_SWITCH;
}

bool settings_is_list(enum setting_kind kind)
{
    return kind == SETTING_LIST || kind == SETTING_MAP;
}

/* Accepts yes and no as other formats write them. */
static bool switch_from(const char *text, uint64_t *out)
{
    static const char *const words[] = {"false", "true", "no",
                                        "yes",   "off",  "on"};
    for (size_t i = 0; i < countof(words); i++) {
        if (strcasecmp(text, words[i]) == 0) {
            *out = i % 2;
            return true;
        }
    }
    return false;
}

static bool assign_number(const struct settings_reading *r,
                          const struct setting *s, const char *value,
                          const char *where)
{
    char what[VALUE_BYTES_MAX + 96];
    uint64_t number = 0;
    const bool is_word =
        s->kind == SETTING_SWITCH && switch_from(value, &number);
    if (!is_word &&
        (!decimal_read(value, s->max, &number) || number < s->min)) {
        (void)snprintf(what, sizeof what,
                       "expected a whole number from %llu to %llu, got \"%s\"",
                       (unsigned long long)s->min, (unsigned long long)s->max,
                       value);
        return refuse(r, s, where, what);
    }
    memcpy((char *)r->values + s->offset, &number, sizeof number);
    return true;
}

/* Replaces ~/ by the home directory, as a shell would. Returns false if there
 * is no home directory or the path is too long. */
static bool expand_home(char path[VALUE_BYTES_MAX + 1], char **environment)
{
    const char *home = NULL;
    char whole[VALUE_BYTES_MAX + 1];
    for (char **e = environment; *e != NULL && home == NULL; e++) {
        home = strncmp(*e, "HOME=/", 6) == 0 ? *e + 5 : NULL;
    }
    if (home == NULL || (path[1] != '/' && path[1] != 0)) {
        return false;
    }
    const int n = snprintf(whole, sizeof whole, "%s%s", home, path + 1);
    if (n < 0 || (size_t)n >= sizeof whole) {
        return false;
    }
    memcpy(path, whole, (size_t)n + 1);
    return true;
}

const char *settings_plain(enum setting_kind kind, const char *value,
                           char **environment, char out[VALUE_BYTES_MAX + 1])
{
    size_t n = strlen(value);
    if (n > VALUE_BYTES_MAX) {
        return "is too long";
    }
    if (kind == SETTING_PATH && n > 0 && access(value, F_OK) == 0) {
        memcpy(out, value, n + 1);
        return NULL;
    }
    const char *wrong =
        value_plain((struct bytes){(const uint8_t *)value, n},
                    settings_is_list(kind) ? VALUE_LIST : VALUE_ONE, out, &n);
    if (wrong == NULL && kind == SETTING_PATH && out[0] == '~' &&
        access(out, F_OK) != 0 && !expand_home(out, environment)) {
        return "begins with ~, which can't be resolved here: write the whole "
               "path";
    }
    return wrong;
}

/* Cleans the value and checks its length. */
static bool take_text(const struct settings_reading *r, const struct setting *s,
                      const char *value, const char *where, char *out)
{
    char text[VALUE_BYTES_MAX + 1] = "";
    char what[96];
    const size_t bytes = is_number(s) ? sizeof text : s->bytes;
    const bool too_long = strlen(value) > VALUE_BYTES_MAX;
    const char *wrong =
        too_long ? NULL : settings_plain(s->kind, value, r->environment, text);
    const size_t n = too_long ? strlen(value) : strlen(text);
    if (wrong != NULL) {
        return refuse(r, s, where, wrong);
    }
    if (n >= bytes) {
        (void)snprintf(what, sizeof what, "expected at most %zu bytes, got %zu",
                       bytes - 1, n);
        return refuse(r, s, where, what);
    }
    memcpy(out, text, n + 1);
    return true;
}

bool settings_assign(const struct settings_reading *r, const struct setting *s,
                     const char *value, const char *where)
{
    char text[VALUE_BYTES_MAX + 1];
    (void)snprintf(r->where[s - r->s->table], sizeof r->where[0], "%s", where);
    return is_number(s)
               ? take_text(r, s, value, where, text) &&
                     assign_number(r, s, text, where)
               : take_text(r, s, value, where, (char *)r->values + s->offset);
}

bool settings_set(const struct settings_reading *r, const char *name,
                  const char *value, const char *where)
{
    char meant[SETTINGS_NAME_BYTES];
    const struct setting *s = settings_find(r->s, name);
    if (s != NULL) {
        return settings_assign(r, s, value, where) ||
               dry_run_goes_on(name, r->error);
    }
    if (settings_nearest(r->s, name, meant)) {
        (void)snprintf(r->error, r->error_bytes,
                       "%s: unknown setting \"%s\": did you mean %s?", where,
                       name, meant);
    } else {
        (void)snprintf(r->error, r->error_bytes,
                       "%s: unknown setting \"%s\": %s --help lists all "
                       "settings",
                       where, name, r->s->program);
    }
    return dry_run_goes_on(NULL, r->error);
}

/* --- flags ---------------------------------------------------------------- */

static bool read_flag(const struct settings_reading *r, char **argv, int *at)
{
    char name[64];
    const char *flag = argv[*at];
    const char *equals = strchr(flag, '=');
    size_t n = equals == NULL ? strlen(flag) : (size_t)(equals - flag);
    if (n < 3 || n >= sizeof name || flag[0] != '-' || flag[1] != '-') {
        (void)snprintf(r->error, r->error_bytes,
                       "%s: expected --NAME VALUE: %s --help lists the names",
                       flag, r->s->program);
        return false;
    }
    memcpy(name, flag + 2, n - 2);
    name[n - 2] = 0;
    const struct setting *s = settings_find(r->s, name);
    const char *value = equals == NULL ? NULL : equals + 1;
    if (s != NULL && value == NULL && s->kind == SETTING_SWITCH &&
        (argv[*at + 1] == NULL || argv[*at + 1][0] == '-')) {
        value = "1";
    }
    if (value == NULL && argv[*at + 1] != NULL) {
        value = argv[++*at];
    }
    if (value == NULL) {
        (void)snprintf(r->error, r->error_bytes, "--%s: expected a value",
                       name);
        return false;
    }
    if (strcmp(name, "config") == 0) {
        return true; /* already read */
    }
    return settings_set(r, name, value, "command line");
}

/* Finds the settings file in --config or the environment. On failure returns
 * false and a message. */
static bool find_file(const struct settings_reading *r,
                      const struct settings_source *source,
                      char out[VALUE_BYTES_MAX + 1])
{
    static const struct setting config = {
        .name = "config", .kind = SETTING_PATH, .bytes = VALUE_BYTES_MAX + 1};
    const size_t prefix_n = strlen(r->s->prefix);
    const char *path = NULL;
    const char *where = "command line";
    for (char **at = source->argv + 1; *at != NULL && path == NULL; at++) {
        const char *flag = *at;
        if (strcmp(flag, "--config") == 0) {
            path = at[1];
        } else if (strncmp(flag, "--config=", 9) == 0) {
            path = flag + 9;
        }
    }
    for (char **e = source->environment; *e != NULL && path == NULL; e++) {
        if (strncmp(*e, r->s->prefix, prefix_n) == 0 &&
            strncmp(*e + prefix_n, "CONFIG=", 7) == 0) {
            path = *e + prefix_n + 7;
            where = "environment";
        }
    }
    out[0] = 0;
    return path == NULL || take_text(r, &config, path, where, out);
}

void settings_folder(const struct settings *s,
                     const struct settings_source *source,
                     char out[VALUE_BYTES_MAX + 1])
{
    char error[1];
    const struct settings_reading r = {.s = s,
                                       .environment = source->environment,
                                       .error = error,
                                       .error_bytes = sizeof error};
    struct stat file;
    if (!find_file(&r, source, out) || stat(out, &file) != 0 ||
        !S_ISREG(file.st_mode)) {
        out[0] = 0;
        return;
    }
    const char *folder = dirname(out);
    memmove(out, folder, strlen(folder) + 1);
}

/* --- lookup and help ------------------------------------------------------ */

const struct setting *settings_find(const struct settings *s, const char *name)
{
    for (size_t i = 0; i < s->table_n; i++) {
        if (strcmp(s->table[i].name, name) == 0) {
            return &s->table[i];
        }
    }
    return NULL;
}

void settings_named(const struct settings *s, const settings_where *where,
                    const char *name, char out[SETTINGS_NAMED_BYTES])
{
    const struct setting *found = settings_find(s, name);
    const char *at = found == NULL ? "" : where[found - s->table];
    (void)snprintf(out, SETTINGS_NAMED_BYTES, "%s%s%s", at,
                   at[0] == 0 ? "" : ": ", name);
}

static const struct setting *find_part(const struct settings *s,
                                       const char *prefix, const char *part)
{
    char name[64];
    (void)snprintf(name, sizeof name, "%s-%s", prefix, part);
    const struct setting *found = settings_find(s, name);
    ASSERT(found != NULL);
    return found;
}

const char *settings_merge_certificate(const struct settings *s, void *values,
                                       const char *prefix,
                                       char out_what[SETTINGS_FAULT_BYTES])
{
    const struct setting *both = find_part(s, prefix, "cert-key");
    const struct setting *cert = find_part(s, prefix, "cert");
    const struct setting *key = find_part(s, prefix, "key");
    char *base = values;
    const bool has_cert = base[cert->offset] != 0;
    if (has_cert != (base[key->offset] != 0)) {
        (void)snprintf(out_what, SETTINGS_FAULT_BYTES, "needs %s",
                       has_cert ? key->name : cert->name);
        return has_cert ? cert->name : key->name;
    }
    if (has_cert && base[both->offset] != 0) {
        (void)snprintf(out_what, SETTINGS_FAULT_BYTES,
                       "must be empty with %s and %s", cert->name, key->name);
        return both->name;
    }
    if (has_cert) {
        ASSERT(both->bytes == cert->bytes);
        memcpy(base + both->offset, base + cert->offset, both->bytes);
    }
    return NULL;
}

char *settings_pair(const struct setting *s, const void *values)
{
    const char *value = (const char *)values + s->offset;
    uint64_t number = value[0] != 0;
    char *pair = NULL;
    if (is_number(s)) {
        memcpy(&number, value, sizeof number);
    }
    const int n =
        asprintf(&pair, "%s=%llu", s->name, (unsigned long long)number);
    ASSERT(n > 0);
    return pair;
}

/* Prints the words of `text` from `column` on, in the column of descriptions.
 * Returns the column after the last word. */
static int print_words(const char *text, int column)
{
    for (const char *at = text; *at != 0; at += strspn(at, " ")) {
        const int n = (int)strcspn(at, " ");
        if (column + 1 + n > HELP_COLUMNS) {
            (void)printf("\n%*s", HELP_INDENT, "");
            column = HELP_INDENT;
        }
        column += printf(" %.*s", n, at);
        at += n;
    }
    return column;
}

static void print_setting(const struct setting *one)
{
    char flag[64];
    (void)snprintf(flag, sizeof flag, "  --%s%s ", one->name,
                   one->kind == SETTING_PATH ? " PATH" : "");
    int column = printf("%-*s", HELP_INDENT, flag);
    column = print_words(one->help, column);
    if (one->value[0] != 0) {
        (void)print_words(one->value, print_words("Default:", column));
    }
    (void)printf("\n");
}

static void print_help(const struct settings *s)
{
    (void)printf(
        "%s - %s\n\n"
        "usage: %s [--check] [--config FILE] [--NAME VALUE ...]\n"
        "       %s --help | --version | --settings\n\n"
        "You can give each setting as a flag (--name value), as an\n"
        "environment variable (%sNAME), or as a line in the --config file\n"
        "(name = value). Flags override environment variables, which override\n"
        "the file.\n"
        "\n"
        "With --check, the program only validates the settings and the files\n"
        "that they name. It exits with 0 if they are valid, or 2 if not. This\n"
        "is safe while the server is running. --settings prints all settings\n"
        "as a Markdown table.\n"
        "\n"
        "Settings:\n",
        s->program, s->about, s->program, s->program, s->prefix);
    for (size_t i = 0; i < s->table_n; i++) {
        print_setting(&s->table[i]);
    }
    (void)printf("\n%s", s->ending);
}

static void print_table(const struct settings *s)
{
    (void)printf("| Setting | Default | Range | Description |\n"
                 "| --- | --- | --- | --- |\n");
    for (size_t i = 0; i < s->table_n; i++) {
        const struct setting *one = &s->table[i];
        char range[64] = "";
        if (is_number(one)) {
            (void)snprintf(range, sizeof range, "%llu to %llu",
                           (unsigned long long)one->min,
                           (unsigned long long)one->max);
        }
        (void)printf("| `%s` | %s | %s | %s |\n", one->name, one->value, range,
                     one->help);
    }
}

/* --- reading -------------------------------------------------------------- */

static bool asked(const struct settings_source *source, const char *flag)
{
    for (int i = 1; i < source->argc; i++) {
        if (strcmp(source->argv[i], flag) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns true if the command line asked for information, which is now
 * printed. */
static bool answered(const struct settings *s,
                     const struct settings_source *source)
{
    if (asked(source, "--help")) {
        print_help(s);
        return true;
    }
    if (asked(source, "--version")) {
        version_print(s->program);
        return true;
    }
    if (asked(source, "--settings")) {
        print_table(s);
        return true;
    }
    return false;
}

/* The program checks this setting later, but our own warnings need it now. */
static void use_log_format(const struct settings_reading *r)
{
    const struct setting *s = settings_find(r->s, "log-format");
    enum log_format format = LOG_TEXT;
    if (s != NULL &&
        log_format_from((const char *)r->values + s->offset, &format)) {
        log_set_format(format);
    }
}

enum settings_result settings_read(const struct settings *s,
                                   const struct settings_source *source,
                                   const struct settings_target *target)
{
    const struct settings_reading r = {.s = s,
                                       .values = target->values,
                                       .where = target->where,
                                       .error = target->error,
                                       .error_bytes = target->error_bytes,
                                       .environment = source->environment};
    char path[VALUE_BYTES_MAX + 1];
    ASSERT(s->table_n <= SETTINGS_MAX);
    dry_run_set_settings(s, target);
    if (answered(s, source)) {
        return SETTINGS_DONE;
    }
    for (size_t i = 0; i < s->table_n; i++) {
        ASSERT(!settings_is_orchestrated(s->table[i].name));
        if (s->table[i].value[0] != 0 &&
            !settings_assign(&r, &s->table[i], s->table[i].value, "")) {
            return SETTINGS_WRONG;
        }
    }
    if (!find_file(&r, source, path) ||
        (path[0] != 0 && !settings_read_file(&r, path))) {
        return SETTINGS_WRONG;
    }
    bool valid = settings_read_environment(&r);
    for (int i = 1; valid && i < source->argc && source->argv[i] != NULL; i++) {
        valid =
            read_flag(&r, source->argv, &i) || dry_run_goes_on(NULL, r.error);
    }
    use_log_format(&r);
    settings_warn_of_environment(&r);
    return valid ? SETTINGS_RUN : SETTINGS_WRONG;
}
