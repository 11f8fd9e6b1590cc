/* The entry points of the HTTP API: it turns a request into a job, starts the
 * job's route, drives all jobs in each turn of the relay's loop, and hands out
 * their answers. backend.h tells the story. */
#include "relay/api/backend.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "client/system.h"
#include "host/log/log.h"
#include "relay/api/backend_inner.h"
#include "relay/api/request_body.h"
#include "relay/api/routes/routes.h"

/* A turn takes at most so many events from one libbaton client, so that a busy
 * backend can't starve the browsers' connections. */
#define EVENTS_A_TURN 1024

struct backend *backend_open(const struct uplinks *uplinks, char *error,
                             size_t error_bytes)
{
    const struct relay_config *c = uplinks->o.config;
    const struct webhook_options hook = {
        .url = c->webhook_url,
        .secret_file = c->webhook_secret_file,
        .ca_file = setting_given(c->webhook_ca),
        .queue_max = (uint32_t)c->webhook_queue,
    };
    struct webhook *webhook = NULL;
    if (hook.url[0] != 0 &&
        (webhook = webhook_open(&hook, error, error_bytes)) == NULL) {
        return NULL;
    }
    const int epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    struct backend *b = epoll_fd < 0 ? NULL : calloc(1, sizeof *b);
    if (b == NULL) {
        (void)snprintf(error, error_bytes, "out of memory or descriptors");
        return NULL;
    }
    b->uplinks = uplinks;
    b->config = c;
    b->epoll_fd = epoll_fd;
    b->webhook = webhook;
    list_init(&b->answered);
    list_init(&b->settling);
    resource_init(&b->shares.requests, share_among_users(BACKEND_REQUESTS_MAX));
    wait_init(b);
    sessions_init(b);
    followers_init(b);
    group_watch_init(&b->group_watches);
    absent_init(b);
    forgotten_init(b);
    for (size_t i = 0; i < countof(b->clients); i++) {
        b->clients[i].backend = b;
        sessions_init_client(&b->clients[i]);
        for (size_t k = 0; k < BACKEND_LONG_LEASES; k++) {
            b->long_clients[i][k].backend = b;
            sessions_init_client(&b->long_clients[i][k]);
        }
    }
    if (!upcalls_open(b, error, error_bytes)) {
        free(b);
        return NULL;
    }
    return b;
}

/* Dispatches a libbaton client's events. A finished call's tag is its struct
 * waiter. Any other event with a tag comes from a watch of group_watch.c or
 * forgotten.c. The rest is about the lease and its sessions. */
static void take_events(struct backend_client *c)
{
    struct baton_event e;
    for (int n = 0; n < EVENTS_A_TURN && baton_poll(c->baton, 0, &e); n++) {
        if (e.type == BATON_DONE) {
            struct waiter *w = (struct waiter *)(uintptr_t)e.tag;
            w->done(w, e.reply);
        } else if ((e.tag & GROUP_WATCH_TAG) != 0) {
            group_watch_event(c, &e);
        } else if (e.tag != 0) {
            forgotten_event(c, &e);
        } else {
            sessions_event(c, &e);
        }
    }
}

/* Serves one libbaton client and its HTTP sessions. Returns when this function
 * must run again. */
static uint64_t client_turn(struct backend_client *c, uint64_t now_ms)
{
    if (c->baton == NULL) {
        return UINT64_MAX;
    }
    take_events(c);
    return sessions_tick(c, now_ms);
}

uint64_t backend_turn(struct backend *b, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;
    for (uint32_t i = 0; i < b->uplinks->n; i++) {
        /* The hub reports each page's message that the cluster has kept, so
         * that the webhook can name the receivers that aren't connected. */
        struct hub_kept_report posted;
        while (b->webhook != NULL &&
               hub_next_kept_report(b->uplinks->all[i].hub, &posted)) {
            absent_posted(b, &posted);
        }
        next_ms = min_u64(next_ms, client_turn(&b->clients[i], now_ms));
        for (size_t k = 0; k < BACKEND_LONG_LEASES; k++) {
            next_ms =
                min_u64(next_ms, client_turn(&b->long_clients[i][k], now_ms));
        }
    }
    next_ms = min_u64(next_ms, sessions_turn(b, now_ms));
    next_ms = min_u64(next_ms, group_watch_tick(&b->group_watches, now_ms));
    next_ms = min_u64(next_ms, followers_turn(b, now_ms));
    if (b->webhook != NULL) {
        next_ms = min_u64(next_ms, absent_tick(b, now_ms));
        next_ms = min_u64(next_ms, forgotten_tick(b, now_ms));
        webhook_log_failure(b->webhook, now_ms);
    }
    upcalls_turn(b, now_ms);
    next_ms = min_u64(next_ms, wait_tick(b, now_ms));
    return min_u64(next_ms, revoke_tick(b, now_ms));
}

/* --- jobs ----------------------------------------------------------------- */

/* Jobs are freed only here, so a route may still use a job that it has just
 * ended. */
bool backend_next_answer(struct backend *b, struct backend_answer *out)
{
    struct list_node *next = NULL;
    for (struct list_node *node = list_first(&b->answered); node != NULL;
         node = next) {
        next = list_after(&b->answered, node);
        struct backend_job *job = LIST_OWNER(node, struct backend_job, node);
        const struct backend_answer answer = {job->caller, job->status,
                                              job->json};
        list_remove(node);
        wait_fini(job);
        resource_release(&job->share);
        request_fini(&job->request);
        json_decref(job->found);
        free(job->jobs.decision);
        free(job);
        b->counts.jobs--;
        if (answer.caller != NULL) {
            *out = answer;
            return true;
        }
        free(answer.json);
    }
    return false;
}

/* `lacking` has the permissions that the token lacks. The error names one. */
static void refuse_permission(struct backend_job *job, uint32_t lacking)
{
    char why[128];
    const uint32_t lowest_bit = lacking & ~(lacking - 1);
    const char *word = token_scope_name((enum token_scope)lowest_bit);
    (void)snprintf(why, sizeof why,
                   "this route needs %s in baton_scope: baton-token sign "
                   "--backend --scope %s",
                   word, word);
    job_fail(job, BATON_NOT_ALLOWED, why);
}

struct backend_job *backend_start(struct backend *b,
                                  const struct backend_request *request)
{
    char error[REQUEST_ERROR_BYTES];
    struct request_body body;
    const struct api_route *route = &api_routes[request->path];
    const uint32_t lacking = route->permissions & ~request->grant->scopes;
    const uint32_t body_status =
        request_body_read(request->body, request->encoding, &body, error);
    struct backend_job *job = calloc(1, sizeof *job + body.text.n);
    ASSERT(job != NULL);
    ASSERT((request->grant->scopes & TOKEN_SCOPE_BACKEND) != 0);
    b->counts.jobs++;
    job->backend = b;
    job->caller = request->caller;
    job->caller_state = request->caller_state;
    memcpy(job->namespace_name, request->grant->namespace_name,
           sizeof job->namespace_name);
    memcpy(job->writer, request->grant->user, sizeof job->writer);
    memcpy(job->body, body.text.data, body.text.n);
    free(body.inflated);
    if (lacking != 0) {
        refuse_permission(job, lacking);
    } else if (body_status != 0) {
        job_finish(
            job, body_status,
            backend_error(body_status == 413 ? BATON_LIMIT : BATON_INVALID,
                          error));
    } else if (!request_read(request->path,
                             (struct bytes){job->body, body.text.n},
                             &job->request, error)) {
        job_fail(job, BATON_INVALID, error);
    } else if (!resource_take(&b->shares.requests, job_owner(job), 1,
                              &job->share)) {
        job_fail(job, BATON_BUSY, BACKEND_REQUESTS_TEXT);
    } else if (!client_fill_random(job->correlation_id,
                                   sizeof job->correlation_id) ||
               (job->client = backend_client(b, job->namespace_name)) == NULL) {
        job_fail(job, BATON_UNAVAILABLE, BACKEND_NO_CLIENT);
    } else {
        route->start(job);
    }
    return job;
}

bool backend_job_waits(const struct backend_job *job)
{
    return job->wait.admitted || sessions_may_wait(job) ||
           job->follower.scope != NULL;
}

void backend_abandon(struct backend_job *job)
{
    job->caller = NULL;
    sessions_abandon(job);
    followers_abandon(job);
}

/* --- for the relay's main loop -------------------------------------------- */

int backend_fd(const struct backend *b)
{
    return b->epoll_fd;
}

bool backend_has_work(const struct backend *b)
{
    return upcalls_are_due(b);
}

void backend_stop(struct backend *b, uint64_t until_ms)
{
    b->stopping = true;
    if (b->webhook != NULL) {
        webhook_stop(b->webhook, until_ms);
    }
}

bool backend_is_idle(struct backend *b)
{
    return b->counts.jobs == 0 && absent_is_idle(b) && upcalls_are_idle(b) &&
           (b->webhook == NULL || webhook_is_idle(b->webhook));
}

void backend_log_lost(struct backend *b)
{
    const uint64_t calls_n =
        b->webhook == NULL ? 0 : webhook_count(b->webhook).queued;
    if (calls_n > 0) {
        log_write(LOG_WARN,
                  "webhook_lost calls=%llu why=\"they didn't succeed before "
                  "this relay stopped\" action=\"check webhook-url, or raise "
                  "drain-ms\"",
                  (unsigned long long)calls_n);
    }
}

struct webhook *backend_webhook(const struct backend *b)
{
    return b->webhook;
}

bool backend_read_secret(struct backend *b, char *error, size_t error_bytes)
{
    struct webhook *const all[] = {b->webhook, b->upcalls.webhook};
    for (size_t i = 0; i < countof(all); i++) {
        if (all[i] != NULL &&
            !webhook_read_secret(all[i], error, error_bytes)) {
            return false;
        }
    }
    return true;
}

struct backend_counts backend_count(const struct backend *b)
{
    return b->counts;
}
