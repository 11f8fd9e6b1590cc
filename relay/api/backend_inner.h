/* backend_inner.h - the state of the HTTP API, and the tools for working on a
 * job. Only relay/api/ and relay/webhook/ include it. backend.h tells a
 * request's story. */
#ifndef RELAY_API_BACKEND_INNER_H
#define RELAY_API_BACKEND_INNER_H

#include <jansson.h>

#include "domain/order.h"
#include "domain/room.h"
#include "relay/api/backend.h"
#include "relay/api/leader/followers.h"
#include "relay/api/leader/group_watch.h"
#include "relay/api/sessions/sessions.h"
#include "relay/webhook/outbound.h"
#include "util/growing.h"
#include "util/list.h"
#include "util/text/json.h"

/* The browser's library doesn't parse a message of this kind as JSON. */
#define BYTES_KIND "bytes"
/* An HTTP session's right to lead must end before the lease of the libbaton
 * client that carries the session. So for long rights, the relay opens up to
 * this many more clients for each cluster, each with a longer lease. */
#define BACKEND_LONG_LEASES  4
#define BACKEND_RIGHT_MAX_MS 300000
/* Proxies commonly end a silent request after a minute. */
#define LONG_POLL_MAX_MS 30000
#define BACKEND_NO_CLIENT                                                      \
    "this relay is out of memory, threads or descriptors, or can't use its "   \
    "files; its log says which: try another one"

/* A libbaton client of one cluster, with its lease. */
struct backend_client {
    struct backend *backend;
    struct baton *baton;   /* NULL until the first use */
    uint64_t lease;        /* 0: none */
    uint32_t right_max_ms; /* the longest right that the lease covers */
    struct lease_sessions sessions;
    /* backend_order.c numbers this client's writes. */
    struct {
        uint64_t source;      /* random; 0 until the first write */
        uint64_t sequence;    /* the latest write's number */
        uint64_t revision;    /* in the latest reply to a write */
        uint64_t revision_ms; /* when that reply came */
    } order;
};

/* The callback for one call to the cluster. An object that makes calls embeds a
 * waiter. The call's tag is the waiter's address, so the object must last until
 * `done` is called. */
struct waiter {
    void (*done)(struct waiter *w, const struct baton_reply *reply);
};

/* One step of a waiting job. It returns false to go on waiting, and true once
 * it has ended the job or begun the job's next call or step. */
typedef bool (*wait_step)(struct backend_job *job, uint64_t now_ms);

/* One POST, from backend_start() until backend_next_answer(). */
struct backend_job {
    struct waiter waiter;  /* for job_call() */
    struct list_node node; /* in the backend's `answered` or `settling` */
    struct backend *backend;
    struct backend_client *client; /* for the namespace's cluster */
    /* As in struct backend_request. `caller` is NULL after
     * backend_abandon(). */
    void *caller;
    struct caller_state (*caller_state)(void *caller);
    char namespace_name[NAME_BYTES_MAX + 1]; /* from the token */
    /* The token's subject, which the cluster stores as the author of a
     * write. */
    char writer[NAME_BYTES_MAX + 1];
    struct api_request request;
    uint8_t correlation_id[16]; /* marks the job's calls in the logs */
    /* The job counts against one limit at a time: first shares.requests, and if
     * it may wait, shares.waits or its route's own limit. */
    struct share_hold share;

    struct { /* backend_order.c */
        const struct order_steps *steps;
        struct order_lateness lateness;
    } order;
    struct {           /* backend_wait.c */
        bool admitted; /* the job has passed wait_admit() */
        struct list_node in_waiting;
        wait_step step;
        uint64_t due_ms;
        struct hub_subscription *subscription;  /* NULL: none */
        void (*ready)(struct backend_job *job); /* see wait_subscribe() */
    } wait;

    /* The state that single routes keep between their callbacks. */
    struct session_job *sessions; /* /v1/sessions, until the answer */
    void (*term_found)(struct backend_job *job); /* session_term.c */
    struct follower_wait follower;               /* /v1/leader, with wait_ms */
    json_t *found; /* route_state.c: the key versions read so far */
    size_t found_bytes;
    struct { /* route_revoke.c: the answer, and when to give it */
        uint64_t revision;
        uint64_t before_ms;
        uint64_t until_ms;
        uint64_t settled_ms;
    } revoked;
    struct { /* route_jobs.c, which also lists into `found` */
        struct jobs_decision *decision; /* owned; may be NULL */
        uint32_t written_n;
        uint32_t conflicts_n;
    } jobs;
    struct { /* route_send.c */
        bool caller_gave_id;
        uint64_t id_revision; /* of the reply to record_id() */
        uint32_t checks_n;    /* of the receipt */
    } send;
    struct { /* route_verify.c */
        uint64_t current_epoch;
    } verify;
    struct {                /* route_operate.c */
        uint64_t successor; /* the session that was offered the baton */
        /* A hand-off reads its next events from this revision. An erasure keeps
         * its own revision here, for the answer. */
        uint64_t revision;
        uint64_t until_ms; /* when the job gives up */
    } poll;

    /* The answer's HTTP status and body, once the job has ended. */
    uint32_t status;
    char *json;
    uint8_t body[]; /* the request's JSON, which request.data may point into */
};

struct backend {
    const struct uplinks *uplinks;
    const struct relay_config *config;
    int epoll_fd; /* has the clients' descriptors */
    /* Both arrays have the indexes of the uplinks. Only HTTP sessions with a
     * long right use the second one. */
    struct backend_client clients[CLUSTER_MAP_CLUSTERS_MAX];
    struct backend_client long_clients[CLUSTER_MAP_CLUSTERS_MAX]
                                      [BACKEND_LONG_LEASES];
    struct sessions_route sessions;
    struct followers followers;
    struct group_watches group_watches;
    /* The limits for jobs, shared fairly among namespaces and users. */
    struct {
        struct resource requests;
        struct resource waits;
    } shares;
    struct list answered;    /* jobs that have ended, oldest first */
    struct list settling;    /* jobs of /v1/revoke whose answer waits */
    struct list waiting;     /* jobs in wait_for() */
    struct webhook *webhook; /* NULL: no webhook-url is set */
    bool stopping;           /* backend_stop() was called */
    struct waiter receipts;  /* route_send.c: for calls that no job awaits */
    struct absent_lookups lookups;
    struct forgotten_users forgotten;
    struct upcall_sender upcalls;
    struct backend_counts counts;
};

/* --- backend_job.c: clients and calls ------------------------------------- */

/* Returns NULL for an empty setting. */
static inline const char *setting_given(const char *text)
{
    return text[0] == 0 ? NULL : text;
}

/* Returns the libbaton client for the namespace's cluster, and opens it at the
 * first use. NULL: it can't be opened now. */
struct backend_client *backend_client(struct backend *b,
                                      const char *namespace_name);
/* The same, for a client whose lease covers a right of right_ms. */
struct backend_client *backend_client_for_right(struct backend *b,
                                                const char *namespace_name,
                                                uint64_t right_ms);

/* A call to the cluster has this form, and `done` then runs exactly once:
 *
 *   const struct baton_call call = job_call(job, done);
 *   waiter_submitted(&job->waiter,
 *                    baton_verify(job->client->baton, &call, &query, NULL));
 *
 * waiter_call() returns the options for a call whose reply goes to `done`. */
struct baton_call waiter_call(struct waiter *w,
                              void (*done)(struct waiter *w,
                                           const struct baton_reply *reply));
/* The same with the job's own waiter and correlation id. */
struct baton_call job_call(struct backend_job *job,
                           void (*done)(struct waiter *w,
                                        const struct baton_reply *reply));
/* Takes the status that libbaton returned for the call. If libbaton has refused
 * the call, `done` runs now, with that status. */
void waiter_submitted(struct waiter *w, enum baton_status status);
/* In the `done` of a job_call(), returns the job. */
static inline struct backend_job *job_of(struct waiter *w)
{
    return LIST_OWNER(w, struct backend_job, waiter);
}
/* In the `done` of a successful baton_events(), returns the events. */
const Pb__EventsResult *job_reply_events(const struct backend_job *job);

/* The group of the user or room that the request names. */
static inline struct baton_scope job_group(const struct backend_job *job)
{
    return (struct baton_scope){job->namespace_name, job->request.user, NULL};
}
/* That group, or the device, partition, slot or role in the request. */
static inline struct baton_scope job_scope(const struct backend_job *job)
{
    const struct api_request *r = &job->request;
    return (struct baton_scope){job->namespace_name,
                                r->slot_group[0] != 0 ? r->slot_group : r->user,
                                r->device};
}
/* The pool's group if job_scope() is a slot; otherwise empty. */
static inline const char *job_parent(const struct backend_job *job)
{
    return job->request.slot_group[0] != 0 ? job->request.user : "";
}
/* A job counts against the share of the user or room that it names, or else
 * against that of its token's subject. */
static inline struct share_owner job_owner(const struct backend_job *job)
{
    const char *named = job->request.user;
    return (struct share_owner){job->namespace_name,
                                named[0] != 0 ? named : job->writer};
}

/* --- backend_job.c: scopes ------------------------------------------------ */

/* A copy of a scope's names, padded with zeros, for work that outlives a job.
 * Here and in the functions' arguments, a group's scope has the device "". */
struct scope_names {
    char namespace_name[NAME_BYTES_MAX + 1];
    char group[NAME_BYTES_MAX + 1];
    char device[NAME_BYTES_MAX + 1];
};
struct scope_names scope_names_of(struct baton_scope scope);
static inline struct baton_scope scope_of_names(const struct scope_names *names)
{
    return (struct baton_scope){names->namespace_name, names->group,
                                names->device};
}
/* True if the event is about the scope. */
bool scope_matches_event(struct baton_scope scope, const Pb__Event *e);

/* --- backend_job.c: answers ----------------------------------------------- */

/* Opens a JSON object, with space for a few numbers and flags. `more_bytes`
 * must cover all else: up to 6 bytes for each byte of a text. */
struct json_writer answer_begin(size_t more_bytes);
/* Closes the object, and returns its text, which the caller frees. */
char *answer_end(struct json_writer *w);
/* If the job is about a room and `device` belongs to a member, writes that
 * member's name as the field `user`. */
void job_put_member(const struct backend_job *job, struct json_writer *w,
                    const char *device);
/* Writes a page's data as the field `data` if it's JSON, or else as
 * `data_base64`. */
void message_put_data(struct json_writer *w, const Pb__Delivery *d);

/* Ends the job with 200, and the object from answer_begin(). */
void job_answer(struct backend_job *job, struct json_writer *w);
/* Ends the job with any HTTP status. The job takes ownership of `json`. */
void job_finish(struct backend_job *job, uint32_t status, char *json);
/* Ends the job with an error, and the HTTP status that belongs to `status`. */
void job_fail(struct backend_job *job, enum baton_status status,
              const char *message);
/* Ends the job with an error and the HTTP status `code`. It's for work that may
 * have begun, where the 503 of job_fail() would invite a retry. */
void job_fail_with_code(struct backend_job *job, uint32_t code,
                        const char *error, const char *message);
/* In the `done` of a call, returns the pause that a rate limit asks for; 0: the
 * reply is no such refusal. */
uint32_t backend_retry_ms(const struct backend_client *c,
                          const struct baton_reply *reply);
/* Ends the job with 429 and `retry_ms`. */
void job_throttled(struct backend_job *job, const char *message,
                   uint32_t retry_ms);
/* Ends the job with 413. */
void job_too_long(struct backend_job *job, const char *message);
/* If the cluster's reply is an error, ends the job with it and returns true. */
bool job_refused(struct backend_job *job, const struct baton_reply *reply);

/* A correlation id as logs and pages show it; empty if there is none. */
struct correlation_text {
    char hex[2 * 16 + 1];
};
struct correlation_text backend_correlation(const Pb__Delivery *d);
/* Frees the value, and returns its JSON text, which the caller frees. */
char *backend_dump(json_t *value);

/* --- backend_order.c: writes and kept messages ---------------------------- */

struct order_steps {
    /* Makes the call to the cluster. It runs again for each retry. */
    enum baton_status (*submit)(struct backend_job *job,
                                const struct baton_call *call,
                                Pb__WriteOrder *order);
    void (*done)(struct backend_job *job, const struct baton_reply *reply);
};
/* Sends a write, and calls `done` with the final reply. If the write could undo
 * a later one, the job fails instead. `steps` must outlive the job. */
void order_run(struct backend_job *job, const struct order_steps *steps);
/* True if the caller has probably turned to another relay. Its stale request
 * must not open a session, take a sealed session away from that relay, or
 * replace what the caller has written there. */
bool job_was_given_up(const struct backend_job *job);
/* Ends a job whose write could undo a later one with 503. */
void order_fail_late(struct backend_job *job);
/* Returns a hash of the request's data and receivers; 0 without an id. By it,
 * the cluster distinguishes a repeat from another request with the same id. */
uint64_t order_fingerprint(const struct api_request *r);

/* --- backend_wait.c: jobs that wait --------------------------------------- */

/* A job waits as long for the hub or the cluster as a call of libbaton does. */
#define WAIT_TIMEOUT_MS 5000

void wait_init(struct backend *b);
/* Counts the job among those that wait, until it ends. False: too many jobs
 * wait, and this one has ended with an error. */
MUST_USE bool wait_admit(struct backend_job *job);
/* Runs `step` in each turn until it returns true, and makes sure that there is
 * a turn at due_ms. The job must have passed wait_admit(). */
void wait_for(struct backend_job *job, wait_step step, uint64_t due_ms);
/* Admits the job, subscribes to its group at the hub, and calls `ready` once
 * the hub knows the group. If any of this fails, the job ends with an error. */
void wait_subscribe(struct backend_job *job,
                    void (*ready)(struct backend_job *));
/* Returns the hub that serves the job's namespace. */
struct hub *wait_hub(const struct backend_job *job);
/* True if the job should end now: its caller has left, or the relay stops. */
bool wait_is_cancelled(const struct backend_job *job);
/* Closes the subscription of a job that has ended, if it has one. */
void wait_fini(struct backend_job *job);
/* Runs the waiting jobs' steps. Returns the time of the next call. */
uint64_t wait_tick(struct backend *b, uint64_t now_ms);

#endif
