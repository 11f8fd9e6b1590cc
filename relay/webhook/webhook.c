/* Signs, POSTs and retries the calls of webhook.h. The relay's thread queues
 * calls, and the webhook's thread, run(), drives libcurl. One lock guards the
 * queue, and neither thread holds it while it waits for the network. A *call*
 * is a body to deliver, and an *attempt* is one POST of it. */
#include "relay/webhook/webhook.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/eventfd.h>
#include <time.h>
#include <unistd.h>

#include <curl/curl.h>
#include <openssl/hmac.h>
#include <openssl/sha.h>

#include "client/system.h"
#include "host/log/log.h"
#include "host/settings/file.h"
#include "relay/common/http_client.h"
#include "util/growing.h"
#include "util/list.h"
#include "util/text/digits.h"

#define ATTEMPTS_MAX   8
#define FIRST_RETRY_MS 1000
/* The defaults of struct webhook_options. */
#define RUNNING_MAX 16
#define TIMEOUT_MS  10000
/* The longest sleep of the thread; a new call wakes it earlier. */
#define IDLE_MS          60000
#define SECRET_BYTES_MIN 32
#define SECRET_BYTES_MAX 4096
/* If a host's first address is silent, libcurl 7.88 sets no timer for trying
 * the next one. So the thread polls this often while attempts run. */
#define RUNNING_POLL_MS 100
/* A stopping relay has only its drain window for the whole queue. */
#define RUNNING_STOPPING_MAX 64
/* A wrong date in a receiver's Retry-After must not keep a call in the queue
 * for days. */
#define RETRY_AFTER_MAX_S 900

struct hook_call {
    /* Links the call into `waiting` or `under_way` of struct webhook. */
    struct list_node node;
    /* The call's position in the heap `retries`. */
    uint32_t timer;
    /* The earliest time for a retry, which a stopping relay uses. */
    uint64_t allowed_ms;
    uint32_t failures;
    /* The call's user was erased during an attempt, so the call gets no
     * retry. */
    bool forgotten;
    /* Where the sender of webhook_try() gets the outcome; NULL for a call of
     * webhook_post(). */
    struct webhook_attempt *attempt;
    struct webhook_subject subject;
    /* Counts the call in `queue`. A call of webhook_try() has an owner with
     * empty names, and counts 0. */
    struct share_hold queued;
    /* Holds the call's place in `untried`, `due` or `running`, except during
     * the pause before a retry. */
    struct share_hold stage;
    /* The longest response body to keep; 0: the body is ignored. */
    size_t response_bytes_max;
    /* These three belong to the current attempt. */
    struct curl_slist *headers;
    struct curl_slist *addresses;
    CURLSH *pool;
    char body[];
};

struct webhook {
    struct webhook_options o;
    struct http_client *client;
    CURLSH *pool; /* the connections for new attempts; NULL: none yet */
    CURLM *multi;
    /* An eventfd that signals the end of an attempt of webhook_try(). */
    int news_fd;
    uint64_t next_log_ms; /* earliest time to log again */
    /* The lock guards the rest. */
    pthread_mutex_t lock;
    struct file_text secret;
    /* The calls without a running attempt, by their number of failures.
     * Eviction searches the last list first. */
    struct list waiting[ATTEMPTS_MAX];
    /* The calls that pause after a failure, by the time of their retry. */
    struct heap retries;
    uint64_t stop_ms; /* the end of the drain window; 0: the relay goes on */
    struct list under_way;
    /* Limits the number of calls. */
    struct resource queue;
    /* Two fair queues for a start: new calls, and retries whose pause is
     * over. */
    struct resource untried;
    struct resource due;
    /* Limits the number of concurrent attempts. */
    struct resource running;
    /* The latest failure's reason; empty once it's logged. */
    char failure[128];
    struct webhook_counts counts;
};

bool webhook_url_is_good(const char *url)
{
    CURLU *parts = curl_url();
    const bool good = parts != NULL &&
                      (strncasecmp(url, "https://", 8) == 0 ||
                       strncasecmp(url, "http://", 7) == 0) &&
                      curl_url_set(parts, CURLUPART_URL, url, 0) == 0;
    curl_url_cleanup(parts);
    return good;
}

struct webhook_pause webhook_pause(uint32_t failures, int64_t retry_after_s)
{
    ASSERT(failures > 0 && failures < ATTEMPTS_MAX);
    const uint64_t asked_s =
        retry_after_s < 0 ? 0
                          : min_u64((uint64_t)retry_after_s, RETRY_AFTER_MAX_S);
    const uint64_t least_ms = max_u64(asked_s * 1000, FIRST_RETRY_MS);
    return (struct webhook_pause){
        least_ms,
        max_u64(least_ms, (uint64_t)FIRST_RETRY_MS << (failures - 1))};
}

/* --- attempts: these functions run with the lock -------------------------- */

/* Frees a call, which the caller has removed from its list. */
static void end_call(struct webhook *w, struct hook_call *call)
{
    heap_drop(&w->retries, &call->timer);
    resource_release(&call->stage);
    resource_release(&call->queued);
    w->counts.queued--;
    w->counts.untried -= call->failures == 0;
    if (call->attempt != NULL) {
        call->attempt->ended = true;
        (void)eventfd_write(w->news_fd, 1);
    }
    free(call);
}

/* Moves the call to `untried`, `due` or `running`, and out of its former
 * stage. */
static void move_to(struct resource *s, struct hook_call *call)
{
    resource_hold(s, resource_owner(&call->queued), 1, &call->stage);
}

/* Schedules a retry. The message's revision orders retries with the same
 * time. */
static void retry_at(struct webhook *w, struct hook_call *call, uint64_t at_ms)
{
    resource_release(&call->stage);
    heap_put(&w->retries,
             (struct heap_item){at_ms, call->subject.revision, &call->timer});
}

/* Ends the call, or schedules its retry. `why` is NULL after a success. */
static void end_attempt(struct webhook *w, struct hook_call *call,
                        const char *why, int64_t retry_after_s)
{
    curl_slist_free_all(call->headers);
    curl_slist_free_all(call->addresses);
    call->headers = NULL;
    call->addresses = NULL;
    list_remove(&call->node);
    if (call->attempt != NULL) {
        call->attempt->delivered = why == NULL;
        call->attempt->retry_after_s = retry_after_s;
        (void)snprintf(call->attempt->response.failure,
                       sizeof call->attempt->response.failure, "%s",
                       why == NULL ? "" : why);
    }
    if (why == NULL) {
        w->counts.delivered++;
        end_call(w, call);
        return;
    }
    w->counts.failed++;
    (void)snprintf(w->failure, sizeof w->failure, "%s", why);
    const bool once = call->forgotten || call->attempt != NULL;
    if (once || call->failures + 1 == ATTEMPTS_MAX) {
        w->counts.dropped += !once;
        end_call(w, call);
        return;
    }
    w->counts.untried -= call->failures == 0;
    list_append(&w->waiting[++call->failures], &call->node);
    const struct webhook_pause pause =
        webhook_pause(call->failures, retry_after_s);
    const uint64_t now_ms = client_now_ms();
    call->allowed_ms = now_ms + pause.least_ms;
    retry_at(w, call, now_ms + pause.usual_ms);
}

/* Makes the attempt's headers. The signature is an HMAC of "TIME.BODY". Each
 * attempt has a new time, so that receivers can refuse replayed copies. */
static bool sign(const struct webhook *w, struct hook_call *call)
{
    uint8_t mac[SHA256_DIGEST_LENGTH];
    char header[64 + 2 * sizeof mac];
    const long long now_s = (long long)time(NULL);
    char *text = NULL;
    const int n = asprintf(&text, "%lld.%s", now_s, call->body);
    if (n < 0) {
        return false;
    }
    const bool good = HMAC(EVP_sha256(), w->secret.text, (int)w->secret.n,
                           (const uint8_t *)text, (size_t)n, mac, NULL) != NULL;
    free(text);
    char *at = header + snprintf(header, sizeof header,
                                 "Baton-Signature: t=%lld,v1=", now_s);
    if (good) {
        hex_write(at, mac, sizeof mac);
    }
    call->headers = curl_slist_append(NULL, "Content-Type: application/json");
    return good && call->headers != NULL &&
           curl_slist_append(call->headers, header) != NULL;
}

/* libcurl calls this without the lock. That is safe, because only this thread
 * uses a response until its attempt has ended. Returning 0 aborts the
 * attempt. */
static size_t take_body(char *data, size_t size, size_t n, void *arg)
{
    const struct hook_call *call = arg;
    const size_t more = size * n;
    if (call->response_bytes_max == 0 || more == 0) {
        return more;
    }
    struct webhook_response *r = &call->attempt->response;
    uint8_t *body = more > call->response_bytes_max - r->body_n
                        ? NULL
                        : realloc(r->body, r->body_n + more);
    if (body == NULL) {
        return 0;
    }
    memcpy(body + r->body_n, data, more);
    r->body = body;
    r->body_n += more;
    return more;
}

static bool set_up(const struct webhook *w, CURL *curl, struct hook_call *call)
{
    return curl_easy_setopt(curl, CURLOPT_URL, w->o.url) == 0 &&
           curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https") == 0 &&
           http_client_set_up(w->client, curl, &call->addresses) &&
           curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)w->o.timeout_ms) ==
               0 &&
           curl_easy_setopt(curl, CURLOPT_HTTPHEADER, call->headers) == 0 &&
           curl_easy_setopt(curl, CURLOPT_POSTFIELDS, &call->body[0]) == 0 &&
           curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, take_body) == 0 &&
           curl_easy_setopt(curl, CURLOPT_WRITEDATA, (void *)call) == 0 &&
           curl_easy_setopt(curl, CURLOPT_PRIVATE, (void *)call) == 0;
}

/* Lets the attempt reuse the connections of the current pool. */
static bool join_pool(struct webhook *w, CURL *curl, struct hook_call *call)
{
    if (w->pool == NULL && (w->pool = curl_share_init()) != NULL) {
        (void)curl_share_setopt(w->pool, CURLSHOPT_SHARE,
                                CURL_LOCK_DATA_CONNECT);
    }
    call->pool = w->pool;
    return w->pool != NULL &&
           curl_easy_setopt(curl, CURLOPT_SHARE, w->pool) == 0;
}

/* After a timeout, a NAT or a balancer may have forgotten all our connections,
 * including an HTTP/2 connection that other attempts still use. So later
 * attempts get a new pool. Each attempt of the old pool tries to free that
 * pool; libcurl refuses until the last attempt has ended. */
static void leave_pool(struct webhook *w, CURLSH *pool, CURLcode result)
{
    if (result == CURLE_OPERATION_TIMEDOUT && pool == w->pool) {
        w->pool = NULL;
    }
    if (pool != w->pool) {
        (void)curl_share_cleanup(pool);
    }
}

static void begin_attempt(struct webhook *w, struct hook_call *call)
{
    CURL *curl = curl_easy_init();
    list_remove(&call->node);
    list_append(&w->under_way, &call->node);
    move_to(&w->running, call);
    if (curl == NULL || !sign(w, call) || !set_up(w, curl, call) ||
        !join_pool(w, curl, call) ||
        curl_multi_add_handle(w->multi, curl) != CURLM_OK) {
        curl_easy_cleanup(curl);
        end_attempt(w, call, "out of memory, or libcurl lacks something", 0);
    }
}

/* Begins as many attempts as the limits allow, new calls before retries.
 * Returns the time until the next retry is due. */
static uint64_t begin_due(struct webhook *w)
{
    const uint64_t now_ms = client_now_ms();
    struct heap_item due;
    while (heap_take(&w->retries, now_ms, &due)) {
        move_to(&w->due, LIST_OWNER(due.place, struct hook_call, timer));
    }
    for (;;) {
        struct share_hold *stage = resource_next(&w->untried, &w->running);
        stage = stage != NULL ? stage : resource_next(&w->due, &w->running);
        if (stage == NULL) {
            /* Position 1 of the heap has the earliest retry. */
            return min_u64(heap_at(&w->retries, 1) - now_ms, IDLE_MS);
        }
        begin_attempt(w, LIST_OWNER(stage, struct hook_call, stage));
    }
}

static void note_response(CURL *curl, CURLcode code, struct webhook_response *r)
{
    long status = 0;
    long sent_bytes = 0;
    char *type = NULL;
    (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    (void)curl_easy_getinfo(curl, CURLINFO_REQUEST_SIZE, &sent_bytes);
    (void)curl_easy_getinfo(curl, CURLINFO_CONTENT_TYPE, &type);
    r->sent = sent_bytes > 0 || status != 0;
    r->status = (uint32_t)status;
    r->whole = code == CURLE_OK;
    (void)snprintf(r->content_type, sizeof r->content_type, "%s",
                   type == NULL ? "" : type);
}

/* Ends the attempts that libcurl has finished. */
static void take_results(struct webhook *w)
{
    int left = 0;
    for (const CURLMsg *m = curl_multi_info_read(w->multi, &left); m != NULL;
         m = curl_multi_info_read(w->multi, &left)) {
        CURL *curl = m->easy_handle;
        const CURLcode code = m->data.result;
        char *owner = NULL;
        long status = 0;
        curl_off_t retry_after_s = 0; /* libcurl converts a date */
        char why[48];
        (void)curl_easy_getinfo(curl, CURLINFO_PRIVATE, &owner);
        struct hook_call *call = (struct hook_call *)(void *)owner;
        if (call->attempt != NULL) {
            note_response(curl, code, &call->attempt->response);
        }
        (void)curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
        (void)curl_easy_getinfo(curl, CURLINFO_RETRY_AFTER, &retry_after_s);
        http_client_note_result(w->client, curl);
        (void)curl_multi_remove_handle(w->multi, curl);
        curl_easy_cleanup(curl);
        leave_pool(w, call->pool, code);
        (void)snprintf(why, sizeof why, "HTTP status %ld, expected 2xx",
                       status);
        /* 2xx is a success. Without any status, libcurl's error is the reason
         * for the failure, and otherwise the status is. */
        end_attempt(w, call,
                    status / 100 == 2 ? NULL
                    : status == 0     ? curl_easy_strerror(code)
                                      : why,
                    retry_after_s);
    }
}

/* The webhook's thread. */
static void *run(void *arg)
{
    struct webhook *w = arg;
    http_client_resolve(w->client);
    for (;;) {
        int running = 0;
        (void)curl_multi_perform(w->multi, &running);
        (void)pthread_mutex_lock(&w->lock);
        take_results(w);
        const uint64_t due_ms =
            min_u64(begin_due(w), running > 0 ? RUNNING_POLL_MS : IDLE_MS);
        (void)pthread_mutex_unlock(&w->lock);
        const uint64_t wait_ms =
            min_u64(due_ms, http_client_refresh(w->client));
        (void)curl_multi_poll(w->multi, NULL, 0, (int)wait_ms, NULL);
    }
    return NULL;
}

/* --- the relay's thread --------------------------------------------------- */

static bool read_secret(const char *path, struct file_text *out, char *error,
                        size_t error_bytes)
{
    static const struct file_limit limit = {"a secret", SECRET_BYTES_MAX};
    if (!file_read_secret(path, limit, out,
                          (struct file_error){error, error_bytes})) {
        return false;
    }
    if (out->n < SECRET_BYTES_MIN) {
        (void)snprintf(error, error_bytes,
                       "%s: expected a secret of at least %d bytes, such as "
                       "openssl rand -hex 32 prints",
                       path, SECRET_BYTES_MIN);
        file_free(out);
        return false;
    }
    return true;
}

bool webhook_check_secret(const char *path, char *error, size_t error_bytes)
{
    struct file_text secret = {.text = NULL};
    const bool good = read_secret(path, &secret, error, error_bytes);
    file_free(&secret);
    return good;
}

bool webhook_read_secret(struct webhook *w, char *error, size_t error_bytes)
{
    struct file_text secret = {.text = NULL};
    if (!read_secret(w->o.secret_file, &secret, error, error_bytes)) {
        return false;
    }
    (void)pthread_mutex_lock(&w->lock);
    file_free(&w->secret);
    w->secret = secret;
    (void)pthread_mutex_unlock(&w->lock);
    return true;
}

struct webhook *webhook_open(const struct webhook_options *options, char *error,
                             size_t error_bytes)
{
    struct webhook *w = calloc(1, sizeof *w);
    pthread_t thread;
    (void)snprintf(error, error_bytes, "out of memory, threads or descriptors");
    if (w == NULL) {
        return NULL;
    }
    w->o = *options;
    w->o.running_max = w->o.running_max == 0 ? RUNNING_MAX : w->o.running_max;
    w->o.timeout_ms = w->o.timeout_ms == 0 ? TIMEOUT_MS : w->o.timeout_ms;
    w->news_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    w->client = http_client_open(
        (struct http_client_options){options->url, options->ca_file});
    (void)pthread_mutex_init(&w->lock, NULL);
    list_init(&w->under_way);
    resource_init(&w->queue, share_among_namespaces(w->o.queue_max));
    resource_init(&w->untried, (struct share_limits){0});
    resource_init(&w->due, (struct share_limits){0});
    resource_init(&w->running, share_among_namespaces(w->o.running_max));
    for (size_t i = 0; i < ATTEMPTS_MAX; i++) {
        list_init(&w->waiting[i]);
    }
    if (w->news_fd >= 0 && w->client != NULL &&
        webhook_read_secret(w, error, error_bytes) &&
        curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK &&
        (w->multi = curl_multi_init()) != NULL &&
        pthread_create(&thread, NULL, run, w) == 0) {
        (void)pthread_detach(thread);
        return w;
    }
    (void)curl_multi_cleanup(w->multi);
    http_client_close(w->client);
    if (w->news_fd >= 0) {
        (void)close(w->news_fd);
    }
    file_free(&w->secret);
    free(w);
    return NULL;
}

/* Evicts a waiting call of a user who has at least the namespace's average
 * number of calls. Returns false if no such call waits. */
static bool drop_one(struct webhook *w, const char *namespace_name)
{
    for (size_t i = ATTEMPTS_MAX; i > 0; i--) {
        struct list *list = &w->waiting[i - 1];
        for (struct list_node *n = list_first(list); n != NULL;
             n = list_after(list, n)) {
            struct hook_call *call = LIST_OWNER(n, struct hook_call, node);
            if (resource_is_large(&call->queued) &&
                strcmp(resource_owner(&call->queued).namespace_name,
                       namespace_name) == 0) {
                list_remove(n);
                end_call(w, call);
                return true;
            }
        }
    }
    return false;
}

static void enqueue(struct webhook *w, struct share_owner owner,
                    struct hook_call *call)
{
    /* A call of webhook_try() counts 0, so it takes no space in the queue. */
    resource_hold(&w->queue, owner, call->attempt == NULL, &call->queued);
    move_to(&w->untried, call);
    list_append(&w->waiting[0], &call->node);
    w->counts.queued++;
    w->counts.untried++;
}

void webhook_post(struct webhook *w, struct share_owner owner,
                  struct webhook_subject subject, const char *body)
{
    const size_t n = strlen(body) + 1;
    (void)pthread_mutex_lock(&w->lock);
    const bool full = !resource_allows(&w->queue, owner, 1);
    struct hook_call *call = !full || drop_one(w, owner.namespace_name)
                                 ? calloc(1, sizeof *call + n)
                                 : NULL;
    /* A full queue always costs one call: the evicted one, or else the new
     * one. */
    w->counts.dropped += full || call == NULL;
    if (call != NULL) {
        memcpy(call->body, body, n);
        call->subject = subject;
        enqueue(w, owner, call);
    }
    (void)pthread_mutex_unlock(&w->lock);
    (void)curl_multi_wakeup(w->multi);
}

void webhook_try(struct webhook *w, const char *body,
                 struct webhook_attempt *attempt)
{
    const size_t n = strlen(body) + 1;
    struct hook_call *call = calloc(1, sizeof *call + n);
    ASSERT(call != NULL);
    memcpy(call->body, body, n);
    call->subject.revision = UINT64_MAX; /* no erasure covers it */
    call->attempt = attempt;
    call->response_bytes_max = w->o.response_bytes_max;
    *attempt = (struct webhook_attempt){.ended = false};
    (void)pthread_mutex_lock(&w->lock);
    enqueue(w, (struct share_owner){"", ""}, call);
    (void)pthread_mutex_unlock(&w->lock);
    (void)curl_multi_wakeup(w->multi);
}

bool webhook_has_tried(struct webhook *w, const struct webhook_attempt *attempt)
{
    (void)pthread_mutex_lock(&w->lock);
    const bool ended = attempt->ended;
    (void)pthread_mutex_unlock(&w->lock);
    return ended;
}

int webhook_fd(const struct webhook *w)
{
    return w->news_fd;
}

bool webhook_has_news(const struct webhook *w)
{
    eventfd_t ended_n = 0;
    return eventfd_read(w->news_fd, &ended_n) == 0;
}

/* For `i` from 0 to ATTEMPTS_MAX inclusive, returns the lists that together
 * have all calls. */
static struct list *list_at(struct webhook *w, size_t i)
{
    return i < ATTEMPTS_MAX ? &w->waiting[i] : &w->under_way;
}

void webhook_forget(struct webhook *w, struct webhook_subject until)
{
    (void)pthread_mutex_lock(&w->lock);
    for (size_t i = 0; i <= ATTEMPTS_MAX; i++) {
        struct list *list = list_at(w, i);
        struct list_node *next = NULL;
        for (struct list_node *n = list_first(list); n != NULL; n = next) {
            struct hook_call *call = LIST_OWNER(n, struct hook_call, node);
            next = list_after(list, n);
            call->forgotten |= webhook_covers(until, call->subject);
            if (call->forgotten && list != &w->under_way) {
                list_remove(n);
                end_call(w, call);
            }
        }
    }
    (void)pthread_mutex_unlock(&w->lock);
}

void webhook_each(struct webhook *w,
                  void (*visit)(void *arg, const char *namespace_name,
                                uint64_t revision),
                  void *arg)
{
    (void)pthread_mutex_lock(&w->lock);
    for (size_t i = 0; i <= ATTEMPTS_MAX; i++) {
        struct list *list = list_at(w, i);
        for (struct list_node *n = list_first(list); n != NULL;
             n = list_after(list, n)) {
            const struct hook_call *call =
                LIST_OWNER(n, struct hook_call, node);
            visit(arg, resource_owner(&call->queued).namespace_name,
                  call->subject.revision);
        }
    }
    (void)pthread_mutex_unlock(&w->lock);
}

void webhook_log_failure(struct webhook *w, uint64_t now_ms)
{
    (void)pthread_mutex_lock(&w->lock);
    if (w->failure[0] != 0 && log_is_due(&w->next_log_ms, now_ms)) {
        log_write(
            LOG_WARN,
            "webhook_failed why=\"%s\" queued=%llu dropped=%llu "
            "action=\"check webhook-url; the relay tries each call 8 times\"",
            w->failure, (unsigned long long)w->counts.queued,
            (unsigned long long)w->counts.dropped);
        w->failure[0] = 0;
    }
    (void)pthread_mutex_unlock(&w->lock);
}

void webhook_stop(struct webhook *w, uint64_t until_ms)
{
    (void)pthread_mutex_lock(&w->lock);
    w->stop_ms = until_ms;
    w->running.limits = share_among_namespaces(RUNNING_STOPPING_MAX);
    for (size_t i = 1; i < ATTEMPTS_MAX; i++) {
        for (struct list_node *n = list_first(&w->waiting[i]); n != NULL;
             n = list_after(&w->waiting[i], n)) {
            struct hook_call *call = LIST_OWNER(n, struct hook_call, node);
            retry_at(w, call, call->allowed_ms);
        }
    }
    (void)pthread_mutex_unlock(&w->lock);
    (void)curl_multi_wakeup(w->multi);
}

bool webhook_is_idle(struct webhook *w)
{
    (void)pthread_mutex_lock(&w->lock);
    /* Position 1 of the heap has the earliest retry. */
    const bool idle = w->running.held == 0 && w->due.held == 0 &&
                      w->counts.untried == 0 &&
                      heap_at(&w->retries, 1) >= w->stop_ms;
    (void)pthread_mutex_unlock(&w->lock);
    return idle;
}

struct webhook_counts webhook_count(struct webhook *w)
{
    (void)pthread_mutex_lock(&w->lock);
    const struct webhook_counts counts = w->counts;
    (void)pthread_mutex_unlock(&w->lock);
    return counts;
}
