/* backend.h - the relay's HTTP API for the app's servers, its *backend*
 * (docs/reference/backend-api.md).
 *
 * The story of a POST:
 *
 *   1. The edge (relay/edge/edge_api.c) finds the route with request_path(),
 *      checks the token, reads the body, and calls backend_start().
 *   2. backend_start() makes a *job*, which holds the request until its answer
 *      is taken. It checks the route's permission, and inflates the body.
 *   3. request_read() checks the fields against the tables that the build makes
 *      of openapi.json (schema.h), and calls the route's route_X_read().
 *   4. The job takes a share of the relay's capacity, and route_X_start()
 *      begins the work (routes/routes.h). Most routes call the cluster through
 *      libbaton. Presence and direct messages use the hub (backend_wait.c).
 *   5. backend_turn() passes the cluster's reply to the route's callback. That
 *      makes another call, or ends the job with job_answer() or job_fail().
 *   6. The edge takes the JSON with backend_next_answer(), and sends it.
 *
 * An error in steps 2 to 4 ends the job at once, and step 6 follows. All of
 * this runs in the relay's main loop, and no function blocks.
 *
 * sessions/ has the route /v1/sessions, and leader/ the parts of /v1/leader.
 * watch/ has GET /v1/watch, which is a stream and not a job. struct backend
 * also drives the calls in the other direction, from the relay to the app's
 * servers (relay/webhook/outbound.h).
 *
 * The API has libbaton clients of its own, which open at their first use. So
 * the hubs see its sessions and messages like those of any other program.
 * backend_inner.h has the state. */
#ifndef RELAY_API_BACKEND_H
#define RELAY_API_BACKEND_H

#include "relay/api/request.h"
#include "relay/cluster/uplinks.h"
#include "relay/webhook/webhook.h"

/* The limit for jobs at once. A job that may wait for long counts against
 * another limit instead. */
#define BACKEND_REQUESTS_MAX  512
#define BACKEND_REQUESTS_TEXT "too many requests are under way: try again later"

struct backend;
struct backend_job;

/* The result lasts as long as the process, and so must the uplinks. NULL:
 * `error` has a sentence. */
struct backend *backend_open(const struct uplinks *uplinks, char *error,
                             size_t error_bytes);
/* Returns a descriptor that is readable when a libbaton client has events for
 * backend_turn(). */
int backend_fd(const struct backend *b);
/* Call it after uplinks_turn(). Returns the latest time for the next call. */
uint64_t backend_turn(struct backend *b, uint64_t now_ms);
/* True if a page's call to the app's servers (an upcall) has become due since
 * the last turn, so the main loop must not sleep. */
bool backend_has_work(const struct backend *b);
/* Announces that the relay exits at until_ms. Waiting jobs end, and the webhook
 * makes its retries early. */
void backend_stop(struct backend *b, uint64_t until_ms);
/* After backend_stop(): true if exiting now would cut off no request, and no
 * call of the webhook that can be made in time. */
bool backend_is_idle(struct backend *b);
/* Logs how many calls of the webhook end with the process, if any do. */
void backend_log_lost(struct backend *b);
/* Opens another libbaton client for the cluster of the uplink with that index.
 * The client's events make backend_fd() readable, but the caller must fetch
 * them. NULL: opening failed, and the log says why. */
struct baton *backend_connect(const struct backend *b, uint32_t uplink);
/* Returns the sender for webhook-url, or NULL without that setting. */
struct webhook *backend_webhook(const struct backend *b);
/* As webhook_read_secret(), for webhook-url and backend-url. */
MUST_USE bool backend_read_secret(struct backend *b, char *error,
                                  size_t error_bytes);

/* The state of an HTTP caller's connection at this moment. It shows whether the
 * caller still waits for its answer. */
struct caller_state {
    bool closed;        /* the caller has closed its side */
    uint64_t waited_ms; /* since the request's last byte reached this machine */
    /* The caller has reset the connection, or closed its side after waiting. A
     * caller that half-closes does so with its request, and still reads the
     * answer. */
    bool hung_up;
};

struct backend_request {
    enum request_path path;
    const struct token_grant *grant; /* has TOKEN_SCOPE_BACKEND */
    struct bytes body;
    void *caller; /* the edge's object; returned with the answer */
    /* Returns the current state of the caller's connection. */
    struct caller_state (*caller_state)(void *caller);
    const char *encoding; /* the header Content-Encoding; NULL: none */
};
/* Starts a job, and copies what it needs of the request. Each job gets an
 * answer, also for a wrong request. The job lasts until that answer is
 * taken. */
struct backend_job *backend_start(struct backend *b,
                                  const struct backend_request *request);
/* True if a job that has just started may wait for long. The edge must then
 * watch whether its token expires or is revoked. */
bool backend_job_waits(const struct backend_job *job);
/* The HTTP caller is gone. The job goes on, but its answer is dropped. */
void backend_abandon(struct backend_job *job);

struct backend_answer {
    void *caller;
    uint32_t status; /* of HTTP */
    char *json;      /* the receiver frees it */
};
/* Takes the oldest answer, and frees its job. False: no answer is ready. */
bool backend_next_answer(struct backend *b, struct backend_answer *out);
/* Returns the JSON of an error; the caller frees it. */
char *backend_error(enum baton_status status, const char *message);

/* Records that a device has connected, so that the webhook can name the device
 * when a later message finds it absent. */
void backend_seen(struct backend *b, const struct token_grant *grant,
                  const char *device);

/* For the relay's metrics. The first four are current numbers, and the others
 * are totals. */
struct backend_counts {
    uint64_t jobs, sessions;
    uint64_t renewals_waiting;  /* jobs that wait to renew HTTP sessions */
    uint64_t followers_waiting; /* jobs that wait for a change of leader */
    uint64_t sent, writes, reads, sessions_expired;
    uint64_t direct;          /* messages sent without the cluster's log */
    uint64_t late;            /* writes and messages refused as too old */
    uint64_t lookups_dropped; /* abandoned searches for absent devices */
};
struct backend_counts backend_count(const struct backend *b);

#endif
