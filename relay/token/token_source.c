/* token_source.c - keeps the relay's current keys for verifying tokens. It
 * merges the keys from files with those from keys-url, which a thread fetches
 * so that the loop never blocks. token_source.h has the rules. */
#include "relay/token/token_source.h"

#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "client/system.h"
#include "host/log/log.h"
#include "relay/token/token_cache.h"
#include "relay/token/token_pace.h"

struct token_source {
    struct token_source_from from;
    struct token_keys *files;   /* from files; NULL: none */
    struct token_keys *fetched; /* from the URL; NULL: none yet */
    struct token_keys *all;     /* both sets together */
    /* the previous value of `all`, which callers may still use */
    struct token_keys *before;
    struct token_cache cache;
    struct token_pace pace;
    uint64_t begun;   /* number of started fetches */
    uint64_t done;    /* number of the last successful fetch */
    uint64_t failed;  /* number of the last failed fetch */
    uint64_t good_ms; /* when fetch `done` ended */
    struct token_source_counts counts;
    char error[256]; /* of the last fetch that failed */
    int ended_fd;    /* the fetch thread writes to it when `result` is set */
    bool fetching;
    pthread_t thread;
    struct token_fetched result; /* written by the fetch thread while it runs */
};

static bool is_given(const char *text)
{
    return text != NULL && text[0] != '\0';
}

/* Turns an empty setting into NULL. */
static const char *given(const char *text)
{
    return is_given(text) ? text : NULL;
}

struct token_source *token_source_open(const struct token_source_from *from)
{
    struct token_source *s = calloc(1, sizeof *s);
    if (s == NULL) {
        return NULL;
    }
    s->from = *from;
    /* Joining no sets gives an empty set. */
    s->all = token_keys_join(NULL, NULL);
    s->ended_fd =
        is_given(from->url) ? eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC) : -1;
    if (s->all == NULL || (is_given(from->url) && s->ended_fd < 0)) {
        token_keys_free(s->all);
        free(s);
        return NULL;
    }
    return s;
}

/* --- the set -------------------------------------------------------------- */

static void log_skipped(const struct token_keys *keys)
{
    for (size_t i = 0; i < keys->skipped_n && i < TOKEN_SKIPPED_MAX; i++) {
        log_write(LOG_WARN, "key_skipped why=\"%s\"", keys->skipped[i]);
    }
}

/* Replaces s->files or s->fetched by `keys`, which it takes over, and rebuilds
 * s->all. Returns false, and changes nothing, if memory is short. */
static bool replace_keys(struct token_source *s, struct token_keys **part,
                         struct token_keys *keys)
{
    struct token_keys *all =
        token_keys_join(part == &s->files ? keys : s->files,
                        part == &s->fetched ? keys : s->fetched);
    if (all == NULL) {
        token_keys_free(keys);
        return false;
    }
    token_keys_free(*part);
    *part = keys;
    token_cache_clear(&s->cache);
    token_keys_free(s->before);
    s->before = s->all;
    s->all = all;
    return true;
}

/* Reloads the files, and also requests an early fetch of keys-url. */
bool token_source_read(struct token_source *s, struct token_error error)
{
    token_pace_ask(&s->pace);
    if (!is_given(s->from.keys) && !is_given(s->from.secret_file)) {
        return true;
    }
    struct token_keys *keys =
        token_keys_load(given(s->from.keys), given(s->from.secret_file),
                        error.text, error.bytes);
    if (keys == NULL) {
        return false;
    }
    log_skipped(keys);
    if (!replace_keys(s, &s->files, keys)) {
        (void)snprintf(error.text, error.bytes, "out of memory for keys");
        return false;
    }
    return true;
}

const struct token_keys *token_source_keys(const struct token_source *s)
{
    return s->all;
}

enum token_verdict token_source_verify(struct token_source *s,
                                       const struct token_question *question,
                                       struct token_grant *out,
                                       struct token_refusal *why)
{
    return token_cache_verify(&s->cache, question, out, why);
}

/* --- the fetch ------------------------------------------------------------ */

static void *fetch(void *arg)
{
    struct token_source *s = arg;
    const struct token_fetch from = {s->from.url, given(s->from.ca_file)};
    token_fetch(&from, &s->result);
    (void)eventfd_write(s->ended_fd, 1);
    return NULL;
}

/* The thread blocks all signals, so the main loop gets them. */
static bool start_thread(struct token_source *s)
{
    sigset_t all;
    sigset_t before;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    const bool started = pthread_create(&s->thread, NULL, fetch, s) == 0;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    return started;
}

static void log_failed(const struct token_source *s, const char *why,
                       uint64_t now_ms)
{
    log_write(
        s->all->n == 0 ? LOG_ERROR : LOG_WARN,
        "keys_not_fetched why=\"%s\" again_s=%llu action=\"%s\"", why,
        (unsigned long long)((token_pace_due_ms(&s->pace) - now_ms) / 1000),
        s->all->n == 0
            ? "no client can connect until it answers: check keys-url"
            : "the previous keys stay in use");
}

/* Returns a checksum of the keys and of how many were skipped, independent of
 * their order. It keeps an unchanged set out of the log. */
static uint64_t checksum_of(const struct token_keys *keys)
{
    uint64_t sum = 0;
    for (size_t i = 0; keys != NULL && i < keys->n; i++) {
        sum += keys->list[i].id;
    }
    return keys == NULL ? 0 : sum + keys->skipped_n;
}

static void take_fetched(struct token_source *s, uint64_t now_ms)
{
    struct token_keys *keys = s->result.keys;
    const bool changed = checksum_of(keys) != checksum_of(s->fetched);
    const size_t n = keys != NULL ? keys->n : 0;
    if (keys != NULL && changed) {
        log_skipped(keys);
    }
    if (keys == NULL || !replace_keys(s, &s->fetched, keys)) {
        s->failed = s->begun;
        s->counts.failed++;
        (void)snprintf(s->error, sizeof s->error, "%.255s",
                       keys == NULL ? s->result.error : "out of memory");
        token_pace_failed(&s->pace, now_ms);
        log_failed(s, keys == NULL ? s->result.error : "out of memory", now_ms);
        return;
    }
    s->done = s->begun;
    s->good_ms = now_ms;
    s->counts.fetched++;
    token_pace_done(&s->pace, now_ms, s->result.fresh_s);
    log_write(changed ? LOG_INFO : LOG_DEBUG,
              "keys_fetched keys=%zu fresh_s=%u", n, s->result.fresh_s);
}

bool token_source_turn(struct token_source *s, uint64_t now_ms)
{
    eventfd_t count = 0;
    bool ended = false;
    if (s->ended_fd < 0) {
        return false;
    }
    if (s->fetching && eventfd_read(s->ended_fd, &count) == 0) {
        (void)pthread_join(s->thread, NULL);
        s->fetching = false;
        take_fetched(s, now_ms);
        ended = true;
    }
    if (!s->fetching && now_ms >= token_pace_due_ms(&s->pace)) {
        s->begun++;
        token_pace_began(&s->pace, now_ms);
        s->fetching = start_thread(s);
        if (!s->fetching) {
            s->result = (struct token_fetched){.keys = NULL,
                                               .error = "can't start a thread"};
            take_fetched(s, now_ms);
            ended = true;
        }
    }
    return ended;
}

int token_source_fd(const struct token_source *s)
{
    return s->ended_fd;
}

/* --- waiting for keys ----------------------------------------------------- */

uint64_t token_source_fetches(const struct token_source *s)
{
    return s->begun;
}

/* Decides whether a token with an unknown key should wait for a fetch. Fetches
 * are numbered from 1, and fetches_n had begun when the token arrived. A fetch
 * with a higher number would have found the token's key, so waiting is useless
 * after it, as it is without keys-url (ended_fd < 0). */
enum token_ask token_source_ask(struct token_source *s, uint64_t fetches_n)
{
    if (s->ended_fd < 0 || s->done > fetches_n) {
        return TOKEN_ASK_NONE;
    }
    if (s->failed > fetches_n) {
        return TOKEN_ASK_FAILED;
    }
    token_pace_ask(&s->pace);
    return TOKEN_ASK_WAIT;
}

struct token_source_counts token_source_count(const struct token_source *s)
{
    struct token_source_counts c = s->counts;
    c.keys = s->all->n;
    c.age_ms = s->good_ms == 0 ? 0 : client_now_ms() - s->good_ms;
    return c;
}

const char *token_source_error(const struct token_source *s)
{
    return s->failed > s->done ? s->error : "";
}
