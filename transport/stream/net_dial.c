/* One dial: resolves the name and tries its addresses until one accepts.
 *
 *    resolve --> first address --refused, or silent for NEXT_MS--> next ...
 *                    |               --> the silent ones again
 *                    '--connected: close the others--> the inbox, once
 *
 * Silent addresses are tried again beside their first attempt. The kernel
 * repeats a lost SYN only after 1, 3, 7 s and so on, and would notice late that
 * a link works again.
 *
 * All this happens in callbacks on other threads, under the dial's lock. The
 * single result is posted when no attempt is pending, because only then NNG's
 * dialers may be freed. A direct dial is a single attempt, on a thread of its
 * own. */
#include <inttypes.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "host/detached.h"
#include "transport/stream/direct.h"
#include "transport/stream/names.h"
#include "transport/stream/net.h"
#include "util/text/address.h"

/* After this time without an answer, the next address is tried, too (RFC 8305,
 * 8). */
#define NEXT_MS 250
/* Attempts in addition to one for each address. Together with the kernel's own
 * repetitions, a SYN leaves every NEXT_MS for 5 s. */
#define REPEATS_MAX 7

struct attempt {
    struct dial *dial;
    size_t host; /* index in to.hosts */
    bool running;
    nng_stream_dialer *nng;
    nng_aio *aio;
    nng_stream *stream; /* set if it connected */
    bool premature;     /* see is_premature(): `stream` is only to be freed */
};

struct dial {
    struct net_dialer d;
    struct inbox *inbox;
    struct names_wait wait;
    nng_aio *pause;   /* NULL: the dial is direct */
    const char *port; /* part of `address`; NULL: a unix socket */
    pthread_mutex_t lock;
    /* Under the lock. */
    struct names to;
    struct direct *direct; /* set if a direct dial connected */
    struct attempt attempts[NAMES_MAX + REPEATS_MAX];
    size_t attempts_n;
    size_t running_n;
    size_t hosts_n; /* number of hosts tried */
    size_t repeats_n;
    size_t repeated; /* the last attempt that was repeated */
    uint64_t resolved_ms;
    const char *silent; /* see net_dial_silent_host(); part of `to` */
    bool looking;
    bool pausing;
    bool over;   /* no new attempts */
    bool posted; /* the loop may free it */
    int error;
    char address[];
};

/* True for errors of the resolver. NNG uses it even for numeric addresses and
 * adds its error to a base. The resolver refuses ::1 on a machine without other
 * IPv6 addresses. */
static bool is_resolvers(int error)
{
    return error > NNG_EINTERNAL && error < NNG_ESYSERR;
}

const char *net_error(int error)
{
    if (is_resolvers(error)) {
        return gai_strerror(error - NNG_ESYSERR);
    }
    return error < 0 ? gai_strerror(error) : nng_strerror(error);
}

bool net_is_nowhere(int error)
{
    return error == NNG_EADDRINVAL || error == NNG_EUNREACHABLE ||
           error == NNG_ENOTSUP || is_resolvers(error);
}

static void take_lock(struct dial *d)
{
    int failed = pthread_mutex_lock(&d->lock);
    ASSERT(failed == 0);
}

static void give_lock(struct dial *d)
{
    int failed = pthread_mutex_unlock(&d->lock);
    ASSERT(failed == 0);
}

/* --- with the lock held --------------------------------------------------- */

/* Prefers an address's answer to "no route" from another one. */
static void note_error(struct dial *d, int error)
{
    if (d->error == 0 || net_is_nowhere(d->error)) {
        d->error = error;
    }
}

static void on_attempt(void *arg);
static void on_pause(void *arg);
static void *run_direct(void *arg);

static int start(struct dial *d, struct attempt *a, size_t host)
{
    char url[NAMES_HOST_BYTES + 128];
    if (d->port == NULL) {
        (void)snprintf(url, sizeof url, "ipc://%s", d->address);
    } else {
        (void)snprintf(url, sizeof url, "tcp://%s:%s", d->to.hosts[host],
                       d->port);
    }
    *a = (struct attempt){.dial = d, .host = host, .running = true};
    int rv = nng_stream_dialer_alloc(&a->nng, url);
    if (rv != 0) {
        return rv;
    }
    rv = nng_aio_alloc(&a->aio, on_attempt, a);
    if (rv != 0) {
        nng_stream_dialer_free(a->nng);
        return rv;
    }
    (void)nng_stream_dialer_set_bool(a->nng, NNG_OPT_TCP_NODELAY, true);
    nng_stream_dialer_dial(a->nng, a->aio);
    return 0;
}

/* Returns false if the attempt can't start. */
static bool begin(struct dial *d, size_t host)
{
    ASSERT(d->attempts_n < countof(d->attempts));
    struct attempt *a = &d->attempts[d->attempts_n];
    int rv = start(d, a, host);
    if (rv != 0) {
        *a = (struct attempt){0};
        note_error(d, rv);
        return false;
    }
    d->attempts_n++;
    d->running_n++;
    return true;
}

/* Starts the timer for the next attempt, if one is possible. */
static void set_pause(struct dial *d)
{
    const bool more = d->hosts_n < d->to.n || d->repeats_n < REPEATS_MAX;
    if (!d->over && !d->pausing && d->port != NULL && d->running_n > 0 &&
        more) {
        d->pausing = true;
        nng_sleep_aio(NEXT_MS, d->pause);
    }
}

/* Tries all addresses. */
static bool begin_direct(struct dial *d)
{
    if (d->over || d->to.n == 0) {
        return false;
    }
    const bool begun = detached_start(run_direct, d);
    d->hosts_n = d->to.n;
    d->running_n = begun;
    d->error = begun ? 0 : NNG_ENOMEM;
    return begun;
}

/* Tries the next address. Returns false if none is left. */
static bool begin_next(struct dial *d)
{
    if (d->pause == NULL) {
        return begin_direct(d);
    }
    bool begun = false;
    while (!d->over && !begun && d->hosts_n < d->to.n) {
        begun = begin(d, d->hosts_n);
        d->hosts_n++;
    }
    set_pause(d);
    return begun;
}

/* Tries one of the silent addresses again, in turns. */
static void begin_again(struct dial *d)
{
    bool begun = d->over || d->repeats_n == REPEATS_MAX;
    for (size_t i = 0; i < d->attempts_n && !begun; i++) {
        d->repeated = (d->repeated + 1) % d->attempts_n;
        const struct attempt *a = &d->attempts[d->repeated];
        begun = a->running && begin(d, a->host);
        d->repeats_n += begun;
    }
    set_pause(d);
}

/* Closing cancels pending attempts. Aborting their aios could overwrite the
 * result of one that has just connected. */
static void end(struct dial *d)
{
    d->over = true;
    for (size_t i = 0; i < d->attempts_n; i++) {
        nng_stream_dialer_close(d->attempts[i].nng);
    }
}

/* Posts the result if no attempt is pending. From then on the loop may free
 * it. */
static void post_if_done(struct dial *d)
{
    bool more =
        d->looking || d->running_n > 0 || (!d->over && d->hosts_n < d->to.n);
    if (!more && !d->posted) {
        d->posted = true;
        inbox_post(d->inbox, &d->d.node, false);
    }
}

/* --- other threads -------------------------------------------------------- */

/* NNG 1.5 sometimes reports success before the address has answered. With one
 * address that is harmless, but a silent one must not win against others. */
static bool is_premature(const struct dial *d, nng_stream *stream)
{
    nng_sockaddr remote;
    return d->to.n > 1 &&
           nng_stream_get_addr(stream, NNG_OPT_REMADDR, &remote) != 0;
}

/* Tries the attempt's address again. Returns false if it can't. */
static bool repeat(struct dial *d, const struct attempt *a)
{
    if (d->over || d->repeats_n == REPEATS_MAX) {
        return false;
    }
    d->repeats_n++;
    return begin(d, a->host);
}

static void note_silent(struct dial *d, const struct attempt *connected)
{
    for (size_t i = 0; i < d->attempts_n && d->silent == NULL; i++) {
        const struct attempt *a = &d->attempts[i];
        if (!d->over && a->running && a->host < connected->host) {
            d->silent = d->to.hosts[a->host];
        }
    }
}

static void on_attempt(void *arg)
{
    struct attempt *a = arg;
    struct dial *d = a->dial;
    int rv = nng_aio_result(a->aio);
    take_lock(d);
    a->running = false;
    d->running_n--;
    if (rv == 0) {
        a->stream = nng_aio_get_output(a->aio, 0);
        a->premature = is_premature(d, a->stream);
    }
    if (a->premature) {
        nng_stream_close(a->stream);
        rv = NNG_ETIMEDOUT;
    }
    if (rv == 0) {
        note_silent(d, a);
        end(d);
    } else if (!a->premature || !repeat(d, a)) {
        note_error(d, rv);
        (void)begin_next(d);
    }
    post_if_done(d);
    give_lock(d);
}

static void on_pause(void *arg)
{
    struct dial *d = arg;
    bool passed = nng_aio_result(d->pause) == 0;
    take_lock(d);
    d->pausing = false;
    if (passed) {
        if (!begin_next(d)) {
            begin_again(d);
        }
        post_if_done(d);
    }
    give_lock(d);
}

static bool is_over(void *arg)
{
    struct dial *d = arg;
    take_lock(d);
    const bool over = d->over;
    give_lock(d);
    return over;
}

static void *run_direct(void *arg)
{
    struct dial *d = arg;
    struct direct *direct = NULL;
    /* These fields no longer change. */
    const struct direct_target target = {.to = &d->to,
                                         .port = d->port,
                                         .next_ms = NEXT_MS,
                                         .is_cancelled = is_over,
                                         .arg = d};
    const int rv = direct_connect(&target, &direct);
    take_lock(d);
    d->direct = direct;
    d->error = rv;
    d->running_n = 0;
    post_if_done(d);
    give_lock(d);
    return NULL;
}

static void on_found(struct names_wait *w, int error, const struct names *found)
{
    struct dial *d =
        (struct dial *)(void *)((char *)w - offsetof(struct dial, wait));
    take_lock(d);
    d->looking = false;
    d->resolved_ms = host_now_ms();
    if (error != 0) {
        d->error = error;
    } else {
        d->to = *found;
        (void)begin_next(d);
    }
    post_if_done(d);
    give_lock(d);
}

/* --- the loop's thread ---------------------------------------------------- */

static void free_dial(struct dial *d)
{
    direct_free(d->direct);
    if (d->pause != NULL) {
        nng_aio_free(d->pause);
    }
    (void)pthread_mutex_destroy(&d->lock);
    free(d);
}

static struct dial *make_dial(struct inbox *inbox,
                              const struct net_dial_options *o)
{
    const size_t n = strlen(o->address) + 1;
    struct dial *d = calloc(1, sizeof *d + n);
    ASSERT(d != NULL);
    ASSERT(!o->direct || !o->ipc);
    int failed = o->direct ? 0 : nng_aio_alloc(&d->pause, on_pause, d);
    ASSERT(failed == 0);
    failed = pthread_mutex_init(&d->lock, NULL);
    ASSERT(failed == 0);
    memcpy(d->address, o->address, n);
    d->inbox = inbox;
    d->wait.done = on_found;
    inbox_node_init(&d->d.node, INBOX_DIAL, &d->d);
    d->d.user = o->user;
    d->d.deadline_ms = host_now_ms() + o->limit_ms;
    inbox->users_n++;
    return d;
}

struct net_dialer *net_dial(struct inbox *inbox,
                            const struct net_dial_options *o)
{
    struct dial *d = make_dial(inbox, o);
    char host[HOST_BYTES_MAX + 1] = "";
    if (o->ipc) {
        d->to.n = 1;
    } else if (!address_ok(d->address, false)) {
        d->error = NNG_EADDRINVAL;
    } else {
        d->port = strrchr(d->address, ':') + 1;
        (void)snprintf(host, sizeof host, "%.*s",
                       (int)(d->port - 1 - d->address), d->address);
        d->looking = !names_known(host, &d->to);
    }
    if (d->looking) {
        /* From now on it may be posted at any time. */
        if (names_find(&d->wait, host)) {
            return &d->d;
        }
        d->looking = false;
        d->error = NNG_ENOMEM;
    }
    take_lock(d);
    (void)begin_next(d);
    post_if_done(d);
    give_lock(d);
    return &d->d;
}

bool net_dial_resolved(struct net_dialer *dialer, uint64_t *out_at_ms)
{
    struct dial *d = (struct dial *)(void *)dialer;
    take_lock(d);
    const bool resolved = !d->looking;
    *out_at_ms = d->resolved_ms;
    give_lock(d);
    return resolved;
}

const char *net_dial_silent_host(struct net_dialer *dialer)
{
    struct dial *d = (struct dial *)(void *)dialer;
    take_lock(d);
    const char *silent = d->silent;
    give_lock(d);
    return silent;
}

struct direct *net_dialed_direct(struct net_dialer *dialer)
{
    struct dial *d = (struct dial *)(void *)dialer;
    if (dialer->user == NULL) {
        return NULL;
    }
    take_lock(d);
    struct direct *direct = d->direct;
    d->direct = NULL;
    give_lock(d);
    return direct;
}

void *net_dialed(struct net_dialer *dialer, nng_stream **out, int *out_error)
{
    struct dial *d = (struct dial *)(void *)dialer;
    void *user = dialer->user;
    take_lock(d); /* waits until the posting thread releases the lock */
    ASSERT(d->posted);
    ASSERT(d->running_n == 0);
    d->over = true;
    *out_error = d->error == 0 ? NNG_ECANCELED : d->error;
    give_lock(d);
    if (d->pause != NULL) {
        nng_aio_stop(d->pause);
    }
    for (size_t i = 0; i < d->attempts_n; i++) {
        struct attempt *a = &d->attempts[i];
        nng_aio_stop(a->aio);
        nng_stream_dialer_close(a->nng);
        nng_stream_dialer_free(a->nng);
        nng_aio_free(a->aio);
        if (a->stream != NULL && !a->premature && *out_error != 0 &&
            user != NULL) {
            *out = a->stream;
            *out_error = 0;
        } else if (a->stream != NULL) {
            nng_stream_close(a->stream);
            nng_stream_free(a->stream);
        }
    }
    d->inbox->users_n--;
    free_dial(d);
    return user;
}

void net_dial_cancel(struct net_dialer **dialer)
{
    struct dial *d = (struct dial *)(void *)*dialer;
    if (d == NULL) {
        return;
    }
    *dialer = NULL;
    d->d.user = NULL;
    (void)names_forget(&d->wait);
    take_lock(d);
    d->looking = false;
    end(d);
    post_if_done(d);
    give_lock(d);
}

uint64_t net_redial_ms(struct backoff b, uint32_t failures)
{
    const uint64_t now_ms = host_now_ms();
    uint64_t random = 0;
    if (getrandom(&random, sizeof random, 0) != sizeof random) {
        random = now_ms;
    }
    return now_ms + backoff_spread_ms(b, failures, random);
}
