/* backend.h - what a relay does for the app's servers (docs/build/backend.md):
 * their requests over HTTP, the webhook for devices that aren't connected, and
 * the pages' messages for them.
 *
 *   edge --backend_start()--------> +---------+ <--> a libbaton client for
 *        <--backend_next_answer()-- | backend |      each cluster
 *        --backend_seen()---------> |         |
 *   hubs --hub_next_kept_report()------> |         |
 *        --hub_next_upcall()------> +---------+ ---> webhook.h
 *
 * The clients are its own, and open at their first use. So the hubs see its
 * sessions and messages like those of any other program. Only presence and
 * direct messages go through a hub (relay/hub/messages/hub_subscription.h). No
 * function blocks.
 *
 * The files never call each other in a circle (tests/directions.py).
 * Only the callbacks that a caller passes along lead upwards: a call's
 * completion (struct waiter, struct order_steps, wait_step) and webhook_each().
 */
#ifndef RELAY_API_BACKEND_H
#define RELAY_API_BACKEND_H

#include "relay/api/request.h"
#include "relay/cluster/uplinks.h"
#include "relay/webhook/webhook.h"

/* Requests between the end of their body and their answer, without those that
 * may wait for long. */
#define BACKEND_REQUESTS_MAX  512
#define BACKEND_REQUESTS_TEXT "too many requests are under way: try again later"

struct backend;
struct backend_job;

/* The uplinks must outlive it, like all of the process: it has no end. NULL:
 * `error` has a sentence. */
struct backend *backend_open(const struct uplinks *uplinks, char *error,
                             size_t error_bytes);
/* Readable when backend_turn() has work. */
int backend_fd(const struct backend *b);
/* Call it after uplinks_turn(). Returns the latest time for the next call. */
uint64_t backend_turn(struct backend *b, uint64_t now_ms);
/* True if frames that were written since have made more work for a turn. */
bool backend_has_work(const struct backend *b);
/* The relay stops at until_ms, so the webhook's work can't wait any longer. */
void backend_stop(struct backend *b, uint64_t until_ms);
/* After backend_stop(): true if exiting now would cut off no request, and no
 * call of the webhook that can be made in time. */
bool backend_is_idle(struct backend *b);
/* Logs how many calls of the webhook end with the process, if any do. */
void backend_log_lost(struct backend *b);
/* Opens another client of an uplink's cluster, whose events make backend_fd()
 * readable. The caller fetches them. NULL: it failed, and has logged why. */
struct baton *backend_connect(const struct backend *b, uint32_t at);
/* NULL: none is set. */
struct webhook *backend_webhook(const struct backend *b);
/* As webhook_read_secret(), for webhook-url and backend-url. */
MUST_USE bool backend_read_secret(struct backend *b, char *error,
                                  size_t error_bytes);

/* The state of a caller's connection at this moment. */
struct caller_state {
    bool closed;        /* the caller's side is */
    uint64_t waited_ms; /* since the request's last byte reached this machine */
    /* It has reset the connection, or closed its side after waiting. A caller
     * that half-closes does so with its request, and still reads the answer. */
    bool hung_up;
};

struct backend_request {
    enum request_path path;
    const struct token_grant *grant; /* has TOKEN_SCOPE_BACKEND */
    struct bytes body;
    void *caller; /* returned with the answer */
    struct caller_state (*look)(void *caller);
    const char *encoding; /* the header Content-Encoding; NULL: none */
};
/* Copies what it keeps. The job lasts until its answer is taken. */
struct backend_job *backend_start(struct backend *b,
                                  const struct backend_request *q);
/* True if a job that has just started may wait for long, so that its token may
 * lapse meanwhile. */
bool backend_job_waits(const struct backend_job *job);
/* The caller is gone. The job goes on, but its answer is dropped. */
void backend_abandon(struct backend_job *job);

struct backend_answer {
    void *caller;
    uint32_t status; /* of HTTP */
    char *json;      /* the receiver frees it */
};
/* False: none. */
bool backend_next_answer(struct backend *b, struct backend_answer *out);
/* Returns the JSON of an error; the caller frees it. */
char *backend_error(enum baton_status status, const char *message);

/* A device has connected; the webhook will name it while it's away. */
void backend_seen(struct backend *b, const struct token_grant *grant,
                  const char *device);

struct backend_counts {
    uint64_t jobs, sessions;   /* now */
    uint64_t renewals_waiting; /* of those jobs */
    uint64_t sent, writes, reads, sessions_expired;
    uint64_t direct; /* messages and requests that the cluster doesn't keep */
    uint64_t late;   /* writes and messages that waited too long */
    uint64_t lookups_dropped;
};
struct backend_counts backend_count(const struct backend *b);

#endif
