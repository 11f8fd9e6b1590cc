#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "host/settings/dry_run.h"
#include "host/settings/file.h"
#include "host/settings/settings_inner.h"
#include "util/text/value.h"

#define FILE_BYTES_MAX ((size_t)1024 * 1024)
#define HERE           "$HERE/"

struct file_reading {
    const struct settings_reading *r;
    const char *path;
    int line;
    /* setting of the last line; if it is a list, the next line may continue
     * it */
    const struct setting *last;
    size_t last_indent; /* of the line with its name */
    /* settings found in this file, by their index in the table */
    bool seen[SETTINGS_MAX];
};

/* A line `name = value` or `name: value`. */
struct pair {
    const char *name;
    size_t name_n;
    char *value;
};

static const char blanks[] = " \t";

__attribute__((format(printf, 2, 3))) static bool
complain(const struct file_reading *f, const char *format, ...)
{
    char what[1024];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(what, sizeof what, format, args);
    va_end(args);
    (void)snprintf(f->r->error, f->r->error_bytes, "%s:%d: %s", f->path,
                   f->line, what);
    return false;
}

/* Splits a line. Files for shells have `export` before the name. */
static bool find_pair(char *text, struct pair *out)
{
    if (strncmp(text, "export", 6) == 0 && text[6] != 0 &&
        strchr(blanks, text[6]) != NULL) {
        text += 6 + strspn(text + 6, blanks);
    }
    const size_t n = strcspn(text, "=:");
    size_t name_n = n;
    while (name_n > 0 && strchr(blanks, text[name_n - 1]) != NULL) {
        name_n--;
    }
    *out = (struct pair){text, name_n, text + n + (text[n] != 0)};
    return text[n] != 0;
}

/* True if an indented line is a new setting. Otherwise it continues a list,
 * where host:port can look like one. */
static bool begins_anew(const struct file_reading *f, char *text)
{
    struct pair p;
    char name[SETTINGS_NAME_BYTES];
    return f->last == NULL ||
           (find_pair(text, &p) &&
            (p.value[-1] == '=' || p.value[0] == 0 || p.value[0] == ' ') &&
            settings_name_from(f->r->s, p.name, p.name_n, name) &&
            settings_find(f->r->s, name) != NULL);
}

/* Removes a comment after a quoted value. Without quotes, # and ; may belong to
 * a name or path, so they are refused. */
static bool cut_comment(const struct file_reading *f, const char *line,
                        char *value)
{
    value += strspn(value, blanks);
    const struct bytes all = {(const uint8_t *)value, strlen(value)};
    value[value_before_comment(all)] = 0;
    if (value[0] == '"' || value[0] == '\'') {
        return true;
    }
    for (char *at = value; *at != 0; at++) {
        const bool apart = at == value || strchr(blanks, at[-1]) != NULL;
        if (apart && (*at == '#' || (*at == ';' && at[1] != 0))) {
            (void)complain(f,
                           "a comment needs a line of its own, got \"%s\"; if "
                           "it belongs to the value, put that in quotes",
                           line);
            *at = 0;
            return dry_run_goes_on(NULL, f->r->error);
        }
    }
    return true;
}

/* Replaces $HERE in an assigned path. Other relative paths start at the working
 * directory. */
static bool expand_here(const struct file_reading *f, const struct setting *s)
{
    char whole[2 * (VALUE_BYTES_MAX + 1)];
    char *value = (char *)f->r->values + s->offset;
    if (strncmp(value, HERE, strlen(HERE)) != 0) {
        return true;
    }
    const char *slash = strrchr(f->path, '/');
    const int n =
        snprintf(whole, sizeof whole, "%.*s%s",
                 slash == NULL ? 2 : (int)(slash + 1 - f->path),
                 slash == NULL ? "./" : f->path, value + strlen(HERE));
    if (n < 0 || (size_t)n >= min_u64(s->bytes, sizeof whole)) {
        return complain(f, "%s: expected at most %zu bytes with $HERE, got %d",
                        s->name, s->bytes - 1, n);
    }
    memcpy(value, whole, (size_t)n + 1);
    return true;
}

/* Assigns the value. If that fails, a comment may be the cause ("500#half"). */
static bool assign(const struct file_reading *f, const struct setting *s,
                   const char *value, const char *where)
{
    if (settings_assign(f->r, s, value, where)) {
        return s->kind != SETTING_PATH || expand_here(f, s);
    }
    const size_t n = strlen(f->r->error);
    if (strpbrk(value, "#;") != NULL && n < f->r->error_bytes) {
        (void)snprintf(f->r->error + n, f->r->error_bytes - n,
                       "; a comment needs a line of its own");
    }
    return dry_run_goes_on(s->name, f->r->error);
}

/* Assigns a value. A list may continue on indented lines or by repeating its
 * name. */
static bool give(struct file_reading *f, const struct setting *s,
                 const char *value)
{
    char where[SETTINGS_WHERE_BYTES];
    char longer[2 * (VALUE_BYTES_MAX + 1)];
    bool *seen = &f->seen[s - f->r->s->table];
    const bool again = *seen;
    value += strspn(value, blanks);
    (void)snprintf(where, sizeof where, "%s:%d", f->path, f->line);
    *seen = true;
    f->last = s;
    if (!again || strlen(value) > VALUE_BYTES_MAX) {
        return assign(f, s, value, where);
    }
    if (!settings_is_list(s->kind)) {
        return complain(f, "%s is given twice: expected it once", s->name);
    }
    (void)snprintf(longer, sizeof longer, "%s,%s",
                   (const char *)f->r->values + s->offset, value);
    return assign(f, s, longer, where);
}

static bool take_pair(struct file_reading *f, const struct pair *p)
{
    char name[SETTINGS_NAME_BYTES];
    char where[SETTINGS_WHERE_BYTES];
    char written[SETTINGS_NAME_BYTES];
    if (!settings_name_from(f->r->s, p->name, p->name_n, name)) {
        f->last = NULL;
        /* another program's setting in a shared environment file */
        return true;
    }
    const struct setting *s = settings_find(f->r->s, name);
    if (s != NULL) {
        return give(f, s, p->value);
    }
    (void)snprintf(where, sizeof where, "%s:%d", f->path, f->line);
    (void)snprintf(written, sizeof written, "%.*s",
                   (int)min_u64(p->name_n, sizeof written - 1), p->name);
    return settings_set(f->r, written, p->value, where);
}

/* Without spaces around it, a value can name an existing path exactly. */
static void cut_end(char *line)
{
    size_t n = strlen(line);
    while (n > 0 && strchr(blanks, line[n - 1]) != NULL) {
        n--;
    }
    line[n] = 0;
}

static bool take_line(struct file_reading *f, char *line)
{
    struct pair p;
    cut_end(line);
    char *text = line + strspn(line, blanks);
    if (text[0] == 0 || text[0] == '#' || text[0] == ';') {
        return true;
    }
    if (line[0] == '[') {
        return complain(f,
                        "expected `name = value` lines without sections, "
                        "found %s",
                        line);
    }
    if (text != line && !begins_anew(f, text)) {
        return cut_comment(f, text, text) && give(f, f->last, text);
    }
    if (!find_pair(text, &p)) {
        return complain(f, "expected `name = value`, or a comment behind #");
    }
    const size_t indent = (size_t)(text - line);
    /* Read as a setting, the line would silently be missing from the map. */
    if (f->last != NULL && f->last->kind == SETTING_MAP &&
        indent > f->last_indent) {
        return complain(f,
                        "\"%s\" may be a setting or a part of %s: remove the "
                        "indentation, or put `%s =` before it",
                        text, f->last->name, f->last->name);
    }
    f->last_indent = indent;
    return cut_comment(f, text, p.value) && take_pair(f, &p);
}

bool settings_read_file(const struct settings_reading *r, const char *path)
{
    static const struct file_limit limit = {"a file of settings",
                                            FILE_BYTES_MAX};
    struct file_text file;
    struct file_reading f = {.r = r, .path = path};
    if (!file_read(path, limit, &file,
                   (struct file_error){r->error, r->error_bytes})) {
        return false;
    }
    bool good = true;
    char *rest = file.text;
    for (char *line = strsep(&rest, "\n"); good && line != NULL;
         line = strsep(&rest, "\n")) {
        f.line++;
        good = take_line(&f, line) || dry_run_goes_on(NULL, r->error);
    }
    file_free(&file);
    return good;
}

bool settings_read_only(const struct settings *s, const char *path,
                        const struct settings_target *target)
{
    const struct settings_reading r = {.s = s,
                                       .values = target->values,
                                       .where = target->where,
                                       .error = target->error,
                                       .error_bytes = target->error_bytes,
                                       .environment = environ};
    return settings_read_file(&r, path);
}
