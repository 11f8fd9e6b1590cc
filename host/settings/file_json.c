#include "host/settings/file_json.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "util/text/text.h"

#define NEAR " near '"

/* --- extensions of JSON --------------------------------------------------- */

/* Returns the end of the string that begins at `at`, or `at` if there is none.
 * end_of_comment() does the same for comments. */
static size_t end_of_string(const char *text, size_t at)
{
    if (text[at] != '"') {
        return at;
    }
    for (at++; text[at] != '"' && text[at] != '\n' && text[at] != 0; at++) {
        at += text[at] == '\\' && text[at + 1] != 0;
    }
    return at + (text[at] == '"');
}

static size_t end_of_comment(const char *text, size_t at)
{
    const bool at_margin = at == 0 || text[at - 1] == '\n';
    if (strncmp(text + at, "/*", 2) == 0) {
        const char *end = strstr(text + at + 2, "*/");
        return end == NULL ? at : (size_t)(end + 2 - text);
    }
    if (strncmp(text + at, "//", 2) == 0 || text[at] == '#' ||
        (at_margin && strncmp(text + at, "```", 3) == 0)) {
        return at + strcspn(text + at, "\n");
    }
    return at;
}

/* Replaces everything that isn't JSON by spaces, so that lines and columns stay
 * correct. */
static void blank_out(char *text)
{
    /* the last character other than spaces, if it is a comma */
    char *comma = NULL;
    size_t at = 0;
    while (text[at] != 0) {
        size_t end = end_of_string(text, at);
        if (end > at) {
            comma = NULL;
            at = end;
            continue;
        }
        end = end_of_comment(text, at);
        if (end > at) {
            for (; at < end; at++) {
                text[at] = text[at] == '\n' ? '\n' : ' ';
            }
            continue;
        }
        if (comma != NULL && (text[at] == '}' || text[at] == ']')) {
            *comma = ' ';
        }
        if (strchr(" \t\n", text[at]) == NULL) {
            comma = text[at] == ',' ? text + at : NULL;
        }
        at++;
    }
}

/* --- messages ------------------------------------------------------------- */

/* Suggests a correction for common mistakes. */
static const char *hint_of(const char *near)
{
    static const struct {
        const char *begins;
        const char *hint;
    } hints[] = {
        {"\xE2\x80\x9C", "; JSON has straight quotes, \""},
        {"\xE2\x80\x9D", "; JSON has straight quotes, \""},
        {"\xE2\x80\x9E", "; JSON has straight quotes, \""},
        {"'", "; JSON has double quotes, \""},
        {"\"", "; is a comma missing before it?"},
        {"NaN", "; JSON has no such number"},
        {"Infinity", "; JSON has no such number"},
        {"True", "; JSON has true, in small letters"},
        {"False", "; JSON has false, in small letters"},
        {"None", "; JSON has null"},
    };
    for (size_t i = 0; near != NULL && i < countof(hints); i++) {
        if (strncmp(near, hints[i].begins, strlen(hints[i].begins)) == 0) {
            return hints[i].hint;
        }
    }
    return "";
}

static void tell(json_error_t *at, enum file_quotes quotes,
                 struct file_error error)
{
    char *near = strstr(at->text, NEAR);
    const bool is_syntax = json_error_code(at) == json_error_invalid_syntax;
    const char *hint =
        is_syntax && near != NULL ? hint_of(near + strlen(NEAR)) : "";
    if (at->position == 0) {
        hint = "; the text is empty";
    }
    if (near != NULL && quotes == FILE_IS_SECRET) {
        *near = 0;
    }
    (void)snprintf(error.text, error.bytes, "line %d, column %d: no JSON: %s%s",
                   at->line, at->column, at->text, hint);
}

json_t *file_json(struct bytes text, enum file_quotes quotes,
                  struct file_error error)
{
    json_error_t at;
    struct text_wrong wrong;
    struct file_text copy = {malloc(TEXT_ROOM(text.n)), 0, TEXT_ROOM(text.n)};
    if (copy.text == NULL) {
        (void)snprintf(error.text, error.bytes, "out of memory");
        return NULL;
    }
    /* The caller may have read the text itself. */
    if (!text_plain(text, TEXT_COMMENTED, copy.text, &copy.n, &wrong)) {
        (void)snprintf(error.text, error.bytes, "line %zu, column %zu: %s",
                       wrong.line, wrong.column, wrong.reason);
        file_free(&copy);
        return NULL;
    }
    if (copy.n > 0) {
        /* Otherwise a truncated text would end in an extra line. */
        copy.text[--copy.n] = 0;
    }
    blank_out(copy.text);
    json_t *json = json_loadb(copy.text, copy.n, JSON_REJECT_DUPLICATES, &at);
    file_free(&copy);
    if (json == NULL) {
        tell(&at, quotes, error);
    }
    return json;
}
