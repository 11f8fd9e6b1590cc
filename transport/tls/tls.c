#include "transport/tls/tls.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "host/log/log.h"
#include "transport/tls/tls_inner.h"

/* Identifies the version of a file. */
struct stamp {
    dev_t device;
    ino_t inode;
    off_t size;
    struct timespec changed;
};

struct tls_identity {
    pthread_mutex_t lock;
    atomic_uint users; /* the owner and its sessions */
    char *ca;
    char *cert_key;
    char *key;
    bool dials_only;
    bool foreign;
    bool to_nodes;
    struct tls_loaded loaded;
    struct stamp stamps[3]; /* of the files as last read */
    time_t looked_s;        /* when the files were last checked */
    enum tls_change news;
    char why[TLS_WHY_BYTES];
};

static time_t clock_s(clockid_t clock)
{
    struct timespec t;
    int failed = clock_gettime(clock, &t);
    ASSERT(failed == 0);
    return t.tv_sec;
}

/* A missing file has a stamp, too, which differs from that of a new file. */
static struct stamp stamp_of(const char *path)
{
    struct stat s;
    if (stat(path, &s) != 0) {
        return (struct stamp){0};
    }
    return (struct stamp){s.st_dev, s.st_ino, s.st_size, s.st_mtim};
}

static bool same(const struct stamp *a, const struct stamp *b)
{
    return a->device == b->device && a->inode == b->inode &&
           a->size == b->size && a->changed.tv_sec == b->changed.tv_sec &&
           a->changed.tv_nsec == b->changed.tv_nsec;
}

static void take_stamps(struct tls_identity *t)
{
    t->stamps[0] = stamp_of(t->ca);
    t->stamps[1] = stamp_of(t->cert_key);
    t->stamps[2] = stamp_of(t->key);
}

struct tls_identity *tls_open(const struct tls_files *files,
                              const char **out_wrong, char why[TLS_WHY_BYTES])
{
    struct tls_identity *t = calloc(1, sizeof *t);
    ASSERT(t != NULL);
    t->ca = strdup(files->ca);
    t->cert_key = strdup(files->cert_key == NULL ? "" : files->cert_key);
    t->key = strdup(files->key == NULL ? "" : files->key);
    ASSERT(t->ca != NULL && t->cert_key != NULL && t->key != NULL);
    t->dials_only = files->dials_only;
    t->foreign = files->foreign;
    t->to_nodes = files->to_nodes;
    take_stamps(t);
    if (!tls_load(files, &t->loaded, out_wrong, why)) {
        free(t->ca);
        free(t->cert_key);
        free(t->key);
        free(t);
        return NULL;
    }
    int failed = pthread_mutex_init(&t->lock, NULL);
    ASSERT(failed == 0);
    t->users = 1;
    if (t->loaded.skipped[0] != '\0') {
        t->news = TLS_SKIPPED;
        memcpy(t->why, t->loaded.skipped, sizeof t->why);
    }
    return t;
}

void tls_hold(struct tls_identity *t)
{
    const unsigned before = t->users++;
    ASSERT(before > 0);
}

bool tls_is_to_nodes(const struct tls_identity *t)
{
    return t->to_nodes;
}

void tls_close(struct tls_identity *t)
{
    if (t == NULL) {
        return;
    }
    const unsigned before = t->users--;
    ASSERT(before > 0);
    if (before == 1) {
        (void)pthread_mutex_destroy(&t->lock);
        tls_unload(&t->loaded);
        free(t->ca);
        free(t->cert_key);
        free(t->key);
        free(t);
    }
}

static void load_again(struct tls_identity *t)
{
    ASSERT(!t->foreign);
    const struct tls_files files = {.ca = t->ca,
                                    .cert_key = t->cert_key,
                                    .key = t->key,
                                    .dials_only = t->dials_only,
                                    .to_nodes = t->to_nodes};
    struct tls_loaded loaded;
    const char *wrong = NULL;
    take_stamps(t);
    if (tls_load(&files, &loaded, &wrong, t->why)) {
        tls_unload(&t->loaded);
        t->loaded = loaded;
        const bool all = loaded.skipped[0] == '\0';
        t->news = all ? TLS_RELOADED : TLS_SKIPPED;
        (void)snprintf(t->why, sizeof t->why, "%s",
                       all ? loaded.own : loaded.skipped);
    } else {
        t->news = TLS_NOT_RELOADED;
    }
}

void tls_reload(struct tls_identity *t)
{
    (void)pthread_mutex_lock(&t->lock);
    load_again(t);
    (void)pthread_mutex_unlock(&t->lock);
}

/* True if the file wasn't changed in the last second. */
static bool is_settled(const struct stamp *s)
{
    const time_t now_s = clock_s(CLOCK_REALTIME);
    return now_s > s->changed.tv_sec + 1 || now_s < s->changed.tv_sec;
}

/* Call it with the lock held. */
static void refresh(struct tls_identity *t)
{
    const time_t now_s = clock_s(CLOCK_MONOTONIC);
    if (now_s == t->looked_s || t->foreign) {
        return;
    }
    t->looked_s = now_s;
    const struct stamp now[] = {stamp_of(t->ca), stamp_of(t->cert_key),
                                stamp_of(t->key)};
    bool changed = false;
    bool settled = true;
    for (size_t i = 0; i < countof(now); i++) {
        changed = changed || !same(&now[i], &t->stamps[i]);
        settled = settled && is_settled(&now[i]);
    }
    if (changed && settled) {
        load_again(t);
    }
}

void tls_refresh(struct tls_identity *t)
{
    (void)pthread_mutex_lock(&t->lock);
    refresh(t);
    (void)pthread_mutex_unlock(&t->lock);
}

enum tls_change tls_news(struct tls_identity *t, char why[TLS_WHY_BYTES])
{
    (void)pthread_mutex_lock(&t->lock);
    const enum tls_change news = t->news;
    t->news = TLS_SAME;
    memcpy(why, t->why, TLS_WHY_BYTES);
    (void)pthread_mutex_unlock(&t->lock);
    return news;
}

struct tls_end tls_own_end(struct tls_identity *t)
{
    if (t == NULL) {
        return (struct tls_end){.what = ""};
    }
    (void)pthread_mutex_lock(&t->lock);
    const struct tls_end end = t->loaded.own_end;
    (void)pthread_mutex_unlock(&t->lock);
    return end;
}

struct tls_end tls_first_end(struct tls_identity *t)
{
    if (t == NULL) {
        return (struct tls_end){.what = ""};
    }
    (void)pthread_mutex_lock(&t->lock);
    const struct tls_end end = tls_ends_next(&t->loaded.ends);
    (void)pthread_mutex_unlock(&t->lock);
    return end;
}

SSL *tls_new(struct tls_identity *t, bool server)
{
    (void)pthread_mutex_lock(&t->lock);
    refresh(t);
    SSL_CTX *context = server ? t->loaded.server : t->loaded.client;
    const int held = SSL_CTX_up_ref(context);
    ASSERT(held == 1);
    /* A loop takes this lock in each turn. */
    (void)pthread_mutex_unlock(&t->lock);
    SSL *ssl = SSL_new(context);
    SSL_CTX_free(context);
    return ssl;
}

void tls_look(struct tls_identity *t)
{
    char why[TLS_WHY_BYTES];
    if (t == NULL) {
        return;
    }
    tls_refresh(t);
    switch (tls_news(t, why)) {
    case TLS_SAME:
        break;
    case TLS_RELOADED:
        log_write(LOG_INFO, "reloaded what=certificate now=\"%s\"", why);
        break;
    case TLS_NOT_RELOADED:
        log_write(LOG_WARN,
                  "not_reloaded what=certificate why=\"%s\" action=\"the old "
                  "one stays in use; correct the file, it's read again then\"",
                  why);
        break;
    case TLS_SKIPPED:
        log_write(LOG_WARN, "certificate_skipped why=\"%s\"", why);
        break;
    }
}
