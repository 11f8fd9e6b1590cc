#include "client/calls/member_cache.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "util/text/digits.h"

#define HEAD_BYTES (32 + ROUTE_ENDPOINTS_MAX * ROUTE_ADDRESS_BYTES)
#define FILE_BYTES (HEAD_BYTES + 2 * MEMBER_LIST_BYTES)

struct member_cache {
    pthread_mutex_t lock; /* guards `list` and the file */
    atomic_uint users;
    struct member_list list;
    char head[HEAD_BYTES]; /* the file's text before the first number */
    char path[];
};

/* Returns the text up to the separator, and moves *rest behind that. */
static const char *next_field(char **rest, const char *separator)
{
    const char *field = strsep(rest, separator);
    return *rest != NULL ? field : "";
}

/* 0: it isn't a number. */
static uint64_t next_number(char **rest, const char *separator, uint64_t max)
{
    uint64_t number = 0;
    const struct bytes digits = codec_text(next_field(rest, separator));
    return decimal_read_bytes(digits, max, &number) ? number : 0;
}

static void load(struct member_cache *c)
{
    char text[FILE_BYTES] = "";
    const int fd = open(c->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return;
    }
    const ssize_t n = read(fd, text, sizeof text - 1);
    (void)close(fd);
    if (n <= 0 || strncmp(text, c->head, strlen(c->head)) != 0) {
        return;
    }
    char *rest = text + strlen(c->head);
    c->list.config = next_number(&rest, "\n", UINT64_MAX);
    while (rest != NULL) {
        const uint32_t node = (uint32_t)next_number(&rest, " ", UINT32_MAX);
        const uint64_t incarnation = next_number(&rest, " ", UINT64_MAX);
        member_list_add(&c->list, node, incarnation, next_field(&rest, "\n"));
    }
}

/* It doesn't sync, because this thread also renews the lease. */
static void save(const struct member_cache *c)
{
    char temporary[PATH_MAX];
    const int n = snprintf(temporary, sizeof temporary, "%s.XXXXXX", c->path);
    const int fd = n < PATH_MAX ? mkostemp(temporary, O_CLOEXEC) : -1;
    if (fd < 0) {
        return;
    }
    bool good = dprintf(fd, "%s%" PRIu64 "\n", c->head, c->list.config) > 0;
    for (uint32_t i = 0; good && i < c->list.n; i++) {
        const struct member_endpoint *m = &c->list.members[i];
        good = dprintf(fd, "%" PRIu32 " %" PRIu64 " %s\n", m->node,
                       m->incarnation, m->address) > 0;
    }
    if (close(fd) != 0 || !good || rename(temporary, c->path) != 0) {
        (void)unlink(temporary);
    }
}

struct member_cache *member_cache_open(const char *path,
                                       const struct route *configured)
{
    const size_t path_n = path != NULL ? strlen(path) : 0;
    struct member_cache *c = calloc(1, sizeof *c + path_n + 1);
    ASSERT(c != NULL);
    (void)pthread_mutex_init(&c->lock, NULL);
    c->users = 1;
    if (path_n == 0) {
        return c;
    }
    memcpy(c->path, path, path_n + 1);
    char *end = stpcpy(c->head, "endpoints");
    for (uint32_t i = 0; i < configured->configured_n; i++) {
        end = stpcpy(stpcpy(end, " "), configured->endpoints[i].address);
    }
    (void)stpcpy(end, "\nconfig ");
    load(c);
    return c;
}

struct member_cache *member_cache_hold(struct member_cache *c)
{
    c->users++;
    return c;
}

void member_cache_close(struct member_cache *c)
{
    if (c != NULL && c->users-- == 1) {
        (void)pthread_mutex_destroy(&c->lock);
        free(c);
    }
}

void member_cache_get(struct member_cache *c, struct member_list *out)
{
    (void)pthread_mutex_lock(&c->lock);
    *out = c->list;
    (void)pthread_mutex_unlock(&c->lock);
}

/* Lists without a common member are of different clusters, so their indexes
 * can't be compared. A node that lags may know only a part of a configuration's
 * incarnations. */
static bool is_older(const struct member_list *list,
                     const struct member_list *known)
{
    bool related = false;
    for (uint32_t i = 0; i < list->n; i++) {
        related |= member_list_has(known, list->members[i].incarnation);
    }
    return related && (list->config < known->config ||
                       (list->config == known->config && list->n < known->n));
}

void member_cache_put(struct member_cache *c, const struct member_list *list)
{
    (void)pthread_mutex_lock(&c->lock);
    if (list->n > 0 && !is_older(list, &c->list) &&
        !member_list_equal(list, &c->list)) {
        c->list = *list;
        if (c->path[0] != '\0') {
            save(c);
        }
    }
    (void)pthread_mutex_unlock(&c->lock);
}
