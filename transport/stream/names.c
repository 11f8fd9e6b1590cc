#include "transport/stream/names.h"

#include <netdb.h>
#include <pthread.h>
#include <resolv.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>

#include "host/detached.h"
#include "host/system_clock.h"
#include "util/text/address.h"

/* One name being resolved. The last of its threads frees it. */
struct name_search {
    struct name_search *next;
    struct names_wait *waits;
    pthread_cond_t settling;
    uint32_t threads_n;
    int servers_n; /* name servers that have had their turn */
    bool settled;  /* it has addresses, or has failed */
    char host[HOST_BYTES_MAX + 1];
};

/* A name's recent addresses. */
struct name_answer {
    struct name_answer *next;
    uint64_t until_ms;
    struct names found;
    char host[HOST_BYTES_MAX + 1];
};

/* Guards the lists. It is held while done() is called, so that names_forget()
 * knows whether it was. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct name_search *searches; /* until the system's lookup ends */
static struct name_answer *answers;

/* The searches' threads are gone, and one of them may have held the lock. */
static void in_child(void)
{
    lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    searches = NULL;
    answers = NULL;
}

__attribute__((constructor)) static void prepare_for_forks(void)
{
    const int failed = pthread_atfork(NULL, NULL, in_child);
    ASSERT(failed == 0);
}

static void take_lock(void)
{
    int failed = pthread_mutex_lock(&lock);
    ASSERT(failed == 0);
}

static void give_lock(void)
{
    int failed = pthread_mutex_unlock(&lock);
    ASSERT(failed == 0);
}

static bool has(const struct names *names, const char *host)
{
    for (size_t i = 0; i < names->n; i++) {
        if (strcmp(names->hosts[i], host) == 0) {
            return true;
        }
    }
    return false;
}

static void add(struct names *names, const struct addrinfo *a)
{
    char number[NAMES_HOST_BYTES - 2];
    char host[NAMES_HOST_BYTES];
    if (names->n == NAMES_MAX ||
        (a->ai_family != AF_INET && a->ai_family != AF_INET6) ||
        getnameinfo(a->ai_addr, a->ai_addrlen, number, sizeof number, NULL, 0,
                    NI_NUMERICHOST) != 0) {
        return;
    }
    bool six = a->ai_family == AF_INET6;
    (void)snprintf(host, sizeof host, "%s%s%s", six ? "[" : "", number,
                   six ? "]" : "");
    if (!has(names, host)) {
        memcpy(names->hosts[names->n], host, sizeof host);
        names->n++;
    }
}

static int look_up(const char *host, int flags, struct names *out)
{
    struct addrinfo *found = NULL;
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = flags};
    *out = (struct names){0};
    int error = getaddrinfo(host, NULL, &hints, &found);
    if (error != 0) {
        return error;
    }
    for (const struct addrinfo *a = found; a != NULL; a = a->ai_next) {
        add(out, a);
    }
    freeaddrinfo(found);
    return out->n == 0 ? EAI_NONAME : 0;
}

/* Removes the brackets of an IPv6 address. Returns false if the host is too
 * long. */
static bool plain_host(const char *host, char out[HOST_BYTES_MAX + 1])
{
    size_t n = strlen(host);
    bool brackets = n > 2 && host[0] == '[' && host[n - 1] == ']';
    n -= brackets ? 2 : 0;
    if (n > HOST_BYTES_MAX) {
        return false;
    }
    memcpy(out, host + brackets, n);
    out[n] = 0;
    return true;
}

bool names_known(const char *host, struct names *out)
{
    static const struct names loopback = {2, {"127.0.0.1", "[::1]"}};
    char plain[HOST_BYTES_MAX + 1];
    if (strcasecmp(host, "localhost") == 0) {
        *out = loopback;
        return true;
    }
    return plain_host(host, plain) && look_up(plain, AI_NUMERICHOST, out) == 0;
}

/* The resolver's state belongs to this thread. Returns false if the system has
 * no such name server. */
static bool begin_at_server(int server)
{
    if (res_init() != 0 || server >= _res.nscount) {
        return false;
    }
    const struct sockaddr_in four = _res.nsaddr_list[server];
    struct sockaddr_in6 *six = _res._u._ext.nsaddrs[server];
    _res.nsaddr_list[server] = _res.nsaddr_list[0];
    _res._u._ext.nsaddrs[server] = _res._u._ext.nsaddrs[0];
    _res.nsaddr_list[0] = four;
    _res._u._ext.nsaddrs[0] = six;
    _res.options &= ~(unsigned long)RES_ROTATE;
    return true;
}

/* --- with the lock held --------------------------------------------------- */

/* NULL: there is none. Also frees the answers that have expired. */
static struct name_answer *recent_answer(const char *host)
{
    const uint64_t now_ms = system_clock_ms(CLOCK_BOOTTIME);
    struct name_answer *found = NULL;
    for (struct name_answer **at = &answers; *at != NULL;) {
        struct name_answer *a = *at;
        if (now_ms >= a->until_ms) {
            *at = a->next;
            free(a);
        } else {
            found = strcmp(a->host, host) == 0 ? a : found;
            at = &a->next;
        }
    }
    return found;
}

/* A failed lookup has found no addresses, and ends the recent ones. */
static void remember(const struct name_search *s, const struct names *found)
{
    struct name_answer *a = recent_answer(s->host);
    if (a == NULL && (a = calloc(1, sizeof *a)) != NULL) {
        memcpy(a->host, s->host, sizeof a->host);
        a->next = answers;
        answers = a;
    }
    if (a != NULL) {
        a->found = *found;
        a->until_ms =
            found->n == 0 ? 0 : system_clock_ms(CLOCK_BOOTTIME) + NAMES_KEPT_MS;
    }
}

static void answer(struct name_search *s, int error, const struct names *found)
{
    while (s->waits != NULL) {
        struct names_wait *w = s->waits;
        s->waits = w->next; /* done() may free it */
        w->done(w, error, found);
    }
}

static void answer_if_late(struct name_search *s)
{
    const struct name_answer *a =
        s->servers_n > 1 ? recent_answer(s->host) : NULL;
    if (a != NULL) {
        answer(s, 0, &a->found);
    }
}

static void settle(struct name_search *s, int error, const struct names *found)
{
    remember(s, found);
    answer(s, error, found);
    s->settled = true;
    (void)pthread_cond_signal(&s->settling);
}

static void release(struct name_search *s)
{
    if (--s->threads_n == 0) {
        (void)pthread_cond_destroy(&s->settling);
        free(s);
    }
}

static void unlist(const struct name_search *s)
{
    struct name_search **at = &searches;
    while (*at != s) {
        ASSERT(*at != NULL);
        at = &(*at)->next;
    }
    *at = s->next;
}

/* --- asynchronous lookups ------------------------------------------------- */

static void *search(void *arg)
{
    struct name_search *s = arg;
    struct names found;
    int error = look_up(s->host, 0, &found);
    take_lock();
    unlist(s);
    settle(s, error, &found);
    release(s);
    give_lock();
    return NULL;
}

static void *search_at_next_server(void *arg)
{
    struct name_search *s = arg;
    const struct timespec until =
        system_clock_in(CLOCK_MONOTONIC, NAMES_LATE_MS);
    take_lock();
    for (int late = 0; !s->settled && late == 0;) {
        late = pthread_cond_clockwait(&s->settling, &lock, CLOCK_MONOTONIC,
                                      &until);
    }
    if (!s->settled) {
        const int server = s->servers_n++;
        answer_if_late(s);
        s->threads_n +=
            s->servers_n < MAXNS && detached_start(search_at_next_server, s);
        give_lock();
        struct names found;
        const bool has_found =
            begin_at_server(server) && look_up(s->host, 0, &found) == 0;
        take_lock();
        if (has_found && !s->settled) {
            settle(s, 0, &found);
        }
    }
    release(s);
    give_lock();
    return NULL;
}

/* Call it with the lock held. Returns NULL if memory or a thread is missing. */
static struct name_search *start_search(const char *host)
{
    struct name_search *s = calloc(1, sizeof *s);
    if (s == NULL) {
        return NULL;
    }
    memcpy(s->host, host, strlen(host) + 1);
    (void)pthread_cond_init(&s->settling, NULL);
    s->servers_n = 1;
    s->threads_n = 1;
    if (!detached_start(search, s)) {
        release(s);
        return NULL;
    }
    s->threads_n += detached_start(search_at_next_server, s);
    s->next = searches;
    searches = s;
    return s;
}

bool names_find(struct names_wait *w, const char *host)
{
    ASSERT(strlen(host) <= HOST_BYTES_MAX);
    take_lock();
    struct name_search *s = searches;
    while (s != NULL && strcmp(s->host, host) != 0) {
        s = s->next;
    }
    if (s == NULL) {
        s = start_search(host);
    }
    if (s != NULL) {
        w->next = s->waits;
        s->waits = w;
        answer_if_late(s);
    }
    give_lock();
    return s != NULL;
}

bool names_forget(struct names_wait *w)
{
    bool found = false;
    ASSERT(w != NULL);
    take_lock();
    for (struct name_search *s = searches; s != NULL && !found; s = s->next) {
        struct names_wait **at = &s->waits;
        while (*at != NULL && *at != w) {
            at = &(*at)->next;
        }
        found = *at == w;
        if (found) {
            *at = w->next;
        }
    }
    give_lock();
    return found;
}

/* --- lookups at startup --------------------------------------------------- */

int names_to_listen(const char *host, struct names *out, bool *out_all)
{
    static const struct names all = {2, {"[::]", "0.0.0.0"}};
    char plain[HOST_BYTES_MAX + 1];
    if (!plain_host(host, plain)) {
        return EAI_NONAME;
    }
    *out_all =
        plain[0] == 0 || strcmp(plain, "*") == 0 || strcmp(plain, "::") == 0;
    if (*out_all) {
        *out = all;
        return 0;
    }
    return names_known(host, out) ? 0 : look_up(plain, AI_PASSIVE, out);
}
