#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "host/log/log.h"
#include "host/settings/settings_inner.h"
#include "util/text/distance.h"

/* True for other programs' variables. A name in the list that ends with _ means
 * all names that begin with it. */
static bool is_foreign(const struct settings *s, const char *name, size_t n)
{
    for (const char *const *at = s->foreign; *at != NULL; at++) {
        size_t foreign_n = strlen(*at);
        bool all = (*at)[foreign_n - 1] == '_';
        if ((all ? n > foreign_n : n == foreign_n) &&
            memcmp(*at, name, foreign_n) == 0) {
            return true;
        }
    }
    return false;
}

static bool has_prefix(const struct settings *s, const char *text, size_t n)
{
    const size_t prefix_n = strlen(s->prefix);
    return n > prefix_n && memcmp(text, s->prefix, prefix_n) == 0;
}

bool settings_name_from(const struct settings *s, const char *text, size_t n,
                        char out[SETTINGS_NAME_BYTES])
{
    if (has_prefix(s, text, n)) {
        if (is_foreign(s, text, n)) {
            return false;
        }
        text += strlen(s->prefix);
        n -= strlen(s->prefix);
    }
    n = min_u64(n, SETTINGS_NAME_BYTES - 1);
    for (size_t i = 0; i < n; i++) {
        const char c = text[i];
        out[i] = (char)(c == '_' ? '-' : c >= 'A' && c <= 'Z' ? c + 32 : c);
    }
    out[n] = 0;
    return true;
}

/* --- misspellings --------------------------------------------------------- */

/* Two words also fit if one begins the other: `data` and `datadir`. */
static bool has_word(const char *name, const char *word, size_t n)
{
    while (*name != 0) {
        const size_t m = strcspn(name, "-");
        const size_t both = min_u64(n, m);
        if ((n == m || both >= 4) && strncmp(name, word, both) == 0) {
            return true;
        }
        name += m + (name[m] == '-');
    }
    return false;
}

/* Returns how many words `few` has, if `many` has all of them, else 0. */
static uint32_t common_words(const char *few, const char *many)
{
    uint32_t found = 0;
    while (*few != 0) {
        const size_t n = strcspn(few, "-");
        if (!has_word(many, few, n)) {
            return 0;
        }
        found++;
        few += n + (few[n] == '-');
    }
    return found;
}

/* Finds the setting for a longer or shorter name: `data` for `data-dir`. */
static const struct setting *nearest_by_words(const struct settings *s,
                                              const char *name)
{
    const struct setting *nearest = NULL;
    uint32_t most = 0;
    uint32_t least = 0;
    for (size_t i = 0; i < s->table_n; i++) {
        const char *other = s->table[i].name;
        const uint32_t words = (uint32_t)max_u64(common_words(name, other),
                                                 common_words(other, name));
        const uint32_t away = distance_of(name, other);
        if (words > most || (words > 0 && words == most && away < least)) {
            most = words;
            least = away;
            nearest = &s->table[i];
        }
    }
    return nearest;
}

bool settings_nearest(const struct settings *s, const char *name,
                      char out[SETTINGS_NAME_BYTES])
{
    char plain[SETTINGS_NAME_BYTES];
    const struct setting *nearest = NULL;
    if (!settings_name_from(s, name, strlen(name), plain)) {
        return false;
    }
    uint32_t least = (uint32_t)strlen(plain) / 3 + 1;
    for (size_t i = 0; i < s->table_n; i++) {
        const uint32_t away = distance_of(plain, s->table[i].name);
        if (away < least) {
            least = away;
            nearest = &s->table[i];
        }
    }
    if (nearest == NULL) {
        nearest = nearest_by_words(s, plain);
    }
    if (nearest != NULL) {
        (void)snprintf(out, SETTINGS_NAME_BYTES, "%s", nearest->name);
    }
    return nearest != NULL;
}

/* --- the environment ------------------------------------------------------ */

bool settings_is_orchestrated(const char *name)
{
    char text[SETTINGS_NAME_BYTES + 1];
    (void)snprintf(text, sizeof text, "-%s", name);
    const size_t n = strlen(text);
    const char *port = strstr(text, "-port-");
    return strstr(text, "-service-host") != NULL ||
           strstr(text, "-service-port") != NULL ||
           (port != NULL && isdigit((uint8_t)port[6])) ||
           (n >= 5 && strcmp(text + n - 5, "-port") == 0) ||
           strncmp(text, "-env-", 5) == 0 || strcmp(text, "-name") == 0;
}

/* Only a warning, since other programs may use the prefix. */
static void warn_of(const struct settings *s, const char *name, size_t n)
{
    char shown[SETTINGS_NAME_BYTES * 2];
    char meant[SETTINGS_NAME_BYTES];
    (void)snprintf(shown, sizeof shown, "%.*s",
                   (int)min_u64(n, sizeof shown - 1), name);
    if (!settings_nearest(s, shown, meant)) {
        log_write(LOG_WARN, "unknown_variable name=%s ignored=1", shown);
        return;
    }
    for (char *at = meant; *at != 0; at++) {
        *at = (char)(*at == '-'                 ? '_'
                     : *at >= 'a' && *at <= 'z' ? *at - 32
                                                : *at);
    }
    log_write(LOG_WARN, "unknown_variable name=%s ignored=1 did_you_mean=%s%s",
              shown, s->prefix, meant);
}

/* Sets `name` to the setting that NAME=VALUE asks for. Returns the length of
 * NAME; 0: the variable isn't meant as a setting. */
static size_t variable_name(const struct settings *s, const char *variable,
                            char name[SETTINGS_NAME_BYTES])
{
    const char *equals = strchr(variable, '=');
    const size_t n = equals == NULL ? 0 : (size_t)(equals - variable);
    const bool ours = has_prefix(s, variable, n) &&
                      settings_name_from(s, variable, n, name) &&
                      strcmp(name, "config") != 0; /* already read */
    return ours ? n : 0;
}

void settings_warn_of_environment(const struct settings_reading *r)
{
    for (char **e = r->environment; *e != NULL; e++) {
        char name[SETTINGS_NAME_BYTES];
        const size_t n = variable_name(r->s, *e, name);
        if (n > 0 && settings_find(r->s, name) == NULL &&
            !settings_is_orchestrated(name)) {
            warn_of(r->s, *e, n);
        }
    }
}

bool settings_read_environment(const struct settings_reading *r)
{
    for (char **e = r->environment; *e != NULL; e++) {
        char name[SETTINGS_NAME_BYTES];
        char where[80];
        const size_t n = variable_name(r->s, *e, name);
        const struct setting *s = n == 0 ? NULL : settings_find(r->s, name);
        if (s == NULL) {
            continue;
        }
        const char *equals = *e + n;
        /* Compose passes unset variables as empty texts. */
        const bool is_number =
            s->kind == SETTING_NUMBER || s->kind == SETTING_SWITCH;
        (void)snprintf(where, sizeof where, "environment: %.*s", (int)n, *e);
        if ((equals[1] != 0 || !is_number) &&
            !settings_set(r, name, equals + 1, where)) {
            return false;
        }
    }
    return true;
}
