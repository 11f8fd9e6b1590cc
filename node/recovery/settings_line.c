#include "node/recovery/settings_line.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "node/daemon/config_inner.h"
#include "util/text/digits.h"

#define FILE_BYTES_MAX 65536u
#define LINE_BYTES     48u

/* Splits "batond.conf:7". False: the setting isn't from a file. */
static bool split(const char *where, char out_path[SETTINGS_WHERE_BYTES],
                  uint64_t *out_number)
{
    const char *colon = strrchr(where, ':');
    if (colon == NULL || !decimal_read(colon + 1, UINT32_MAX, out_number)) {
        return false;
    }
    (void)snprintf(out_path, SETTINGS_WHERE_BYTES, "%.*s", (int)(colon - where),
                   where);
    return true;
}

void settings_line_open(struct settings_line *l, const struct config *c)
{
    const struct setting *s = settings_find(&config_settings, "generation");
    const char *older = c->where[s - config_settings.table];
    struct stat st;
    uint64_t other = 0;
    *l = (struct settings_line){.fd = -1};
    bool found = older[0] != '\0' && split(older, l->path, &l->number);
    for (size_t i = 0; older[0] == '\0' && !found && i < SETTINGS_MAX; i++) {
        found = split(c->where[i], l->path, &other);
    }
    if (found && stat(l->path, &st) == 0 && S_ISREG(st.st_mode)) {
        l->fd = open(l->path, O_RDWR | O_CLOEXEC);
    }
}

/* False for UTF-16 and for lines that end with \r alone, whose numbers we would
 * count wrongly. */
static bool is_plain(const char *text, size_t n)
{
    for (const char *at = strchr(text, '\r'); at != NULL;
         at = strchr(at + 1, '\r')) {
        if (at[1] != '\n') {
            return false;
        }
    }
    return strlen(text) == n;
}

static bool rewrite(const struct settings_line *l, uint64_t generation)
{
    static char text[FILE_BYTES_MAX + 1];
    static char tail[FILE_BYTES_MAX + LINE_BYTES];
    const ssize_t n = pread(l->fd, text, FILE_BYTES_MAX, 0);
    if (n <= 0 || n == FILE_BYTES_MAX) {
        return false;
    }
    text[n] = '\0';
    const char *at = l->number == 0 ? text + n : text;
    for (uint64_t i = 1; i < l->number && at != NULL; i++) {
        at = strchr(at, '\n');
        at = at != NULL ? at + 1 : NULL;
    }
    if (at == NULL || !is_plain(text, (size_t)n)) {
        return false;
    }
    const size_t old_n = strcspn(at, "\n");
    const char *word = strcasestr(at, "generation");
    if (l->number != 0 && (word == NULL || word >= at + old_n)) {
        return false; /* the file was edited meanwhile */
    }
    /* A file of variables keeps its style. */
    const char *equals = l->number != 0 ? memchr(at, '=', old_n) : NULL;
    const int kept_n =
        equals != NULL ? (int)(equals + 1 - at) + (equals[1] == ' ') : 0;
    const int tail_n =
        snprintf(tail, sizeof tail, "%s%.*s%s%" PRIu64 "\n%s",
                 l->number == 0 && text[n - 1] != '\n' ? "\n" : "", kept_n, at,
                 equals != NULL ? "" : "generation = ", generation,
                 at + old_n + (at[old_n] == '\n'));
    return pwrite(l->fd, tail, (size_t)tail_n, at - text) == tail_n &&
           ftruncate(l->fd, at - text + tail_n) == 0 && fsync(l->fd) == 0;
}

bool settings_line_write(struct settings_line *l, uint64_t generation)
{
    if (l->fd < 0) {
        return false;
    }
    const bool written = rewrite(l, generation);
    (void)close(l->fd);
    l->fd = -1;
    return written;
}
