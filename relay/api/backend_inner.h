/* backend_inner.h - state and functions that the backend's files share. */
#ifndef RELAY_API_BACKEND_INNER_H
#define RELAY_API_BACKEND_INNER_H

#include <jansson.h>

#include "host/growing.h"
#include "proto/list.h"
#include "proto/order.h"
#include "proto/room.h"
#include "proto/text/json.h"
#include "relay/api/backend.h"
#include "relay/api/sessions/sessions.h"
#include "relay/webhook/outbound.h"

/* the library's word for data that it doesn't read as JSON */
#define BYTES_KIND "bytes"
/* A right must end before its session's lease does. So longer rights have
 * clients of their own, with longer leases. */
#define BACKEND_LONG_LEASES  4
#define BACKEND_RIGHT_MAX_MS 300000
#define BACKEND_NO_CLIENT                                                      \
    "this relay is out of memory, threads or descriptors, or can't use its "   \
    "files; its log says which: try another one"

/* The client of one cluster. */
struct backend_client {
    struct backend *backend;
    struct baton *baton;   /* NULL: not needed so far */
    uint64_t lease;        /* 0: none */
    uint32_t right_max_ms; /* the longest right that the lease covers */
    struct lease_sessions sessions;
    struct {
        uint64_t source; /* 0: it hasn't written yet */
        uint64_t sequence;
        uint64_t revision;    /* of the last answer to a write */
        uint64_t revision_ms; /* when that came */
    } order;
};

/* Part of each object that calls the cluster. The call's tag is its address,
 * so the object must last until `done` is called. */
struct waiter {
    void (*done)(struct waiter *w, const struct baton_reply *reply);
};

/* See wait_for() in routes.h. */
typedef bool (*wait_step)(struct backend_job *job, uint64_t now_ms);

struct backend_job {
    struct waiter waiter;
    struct list_node node; /* in `answered` or `settling` */
    struct backend *backend;
    struct backend_client *client;
    void *caller; /* NULL: gone */
    struct caller_state (*look)(void *caller);
    char namespace_name[NAME_BYTES_MAX + 1];
    char writer[NAME_BYTES_MAX + 1];
    struct api_request request;
    uint8_t correlation_id[16];
    struct share_hold share; /* in shares.requests, .asks or .renewals */
    json_t *found;           /* route_state.c: the versions of earlier pages */
    size_t found_bytes;
    struct {
        const struct order_steps *steps;
        struct order_lateness lateness;
    } order;
    struct session_job *sessions; /* until its answer */
    struct { /* route_revoke.c: the answer, and when to give it */
        uint64_t revision;
        uint64_t before_ms;
        uint64_t until_ms;
        uint64_t settled_ms;
    } revoked;
    struct { /* ask/ */
        struct list_node in_waiting;
        wait_step step;
        uint64_t due_ms;
        bool admitted;
        struct hub_subscription *subscription; /* NULL: none */
        void (*ready)(struct backend_job *job);
        bool named;         /* the caller has given the message its id */
        uint64_t epoch;     /* the current one */
        uint64_t successor; /* of a hand-off */
        uint64_t from;      /* the revision to read on from */
        uint64_t until_ms;  /* when it stops reading */
    } ask;
    uint32_t status;
    char *json;
    uint8_t body[];
};

struct backend {
    const struct uplinks *uplinks;
    const struct relay_config *config;
    int epoll_fd; /* has the clients' descriptors */
    struct backend_client clients[CLUSTER_MAP_CLUSTERS_MAX];
    struct backend_client long_clients[CLUSTER_MAP_CLUSTERS_MAX]
                                      [BACKEND_LONG_LEASES];
    struct sessions_route sessions;
    struct {
        struct resource requests;
        struct resource asks;
    } shares;
    struct list answered;
    struct list settling; /* jobs of /v1/revoke whose answer waits */
    struct {
        struct list waiting;
    } asks;                  /* backend_wait.c */
    struct webhook *webhook; /* NULL: none */
    bool stopping;           /* second looks don't wait for their time */
    struct absent_lookups lookups;
    struct forgotten_users forgotten;
    struct upcall_sender upcalls;
    struct backend_counts counts;
};

/* --- backend_job.c -------------------------------------------------------- */
static inline const char *setting_given(const char *text)
{
    return text[0] == 0 ? NULL : text;
}

/* NULL: it can't be opened now. */
struct backend_client *backend_client(struct backend *b,
                                      const char *namespace_name);
/* The same, with a lease that covers such a right. */
struct backend_client *backend_client_for_right(struct backend *b,
                                                const char *namespace_name,
                                                uint64_t right_ms);
/* Returns the call whose answer goes to `done`. */
struct baton_call waiter_call(struct waiter *w,
                              void (*done)(struct waiter *w,
                                           const struct baton_reply *reply));
/* Takes libbaton's result of that call. If it was refused, `done` runs now. */
void waiter_submitted(struct waiter *w, enum baton_status status);

/* The same with the job's correlation id. */
struct baton_call job_call(struct backend_job *job,
                           void (*done)(struct waiter *w,
                                        const struct baton_reply *reply));
static inline struct backend_job *job_of(struct waiter *w)
{
    return LIST_OWNER(w, struct backend_job, waiter);
}
static inline struct baton_scope job_group(const struct backend_job *job)
{
    return (struct baton_scope){job->namespace_name, job->request.user, NULL};
}
/* A request counts for the user or room that it names, else for its token's. */
static inline struct share_owner job_owner(const struct backend_job *job)
{
    const char *named = job->request.user;
    return (struct share_owner){job->namespace_name,
                                named[0] != 0 ? named : job->writer};
}
/* Opens an answer's object, with room for a few short fields and for
 * `more_bytes`. answer_end() returns its text, which the caller frees. */
struct json_writer answer_begin(size_t more_bytes);
char *answer_end(struct json_writer *w);
/* In a room, writes the field `user` for a member's device. */
void job_put_member(const struct backend_job *job, struct json_writer *w,
                    const char *device);
/* Each of these ends the job. */
void job_answer(struct backend_job *job, struct json_writer *w);
/* Takes `json`. */
void job_finish(struct backend_job *job, uint32_t status, char *json);
void job_fail(struct backend_job *job, enum baton_status status,
              const char *message);
void job_too_long(struct backend_job *job, const char *message);
/* Returns false, and leaves the job alone, if the reply is OK. */
bool job_refused(struct backend_job *job, const struct baton_reply *reply);

/* A correlation id as logs and pages show it; empty if there is none. */
struct correlation_text {
    char hex[2 * 16 + 1];
};
struct correlation_text backend_correlation(const Pb__Delivery *d);
/* Returns the JSON text of a value, which it frees; the caller frees the text.
 */
char *backend_dump(json_t *value);

/* --- backend_message.c ---------------------------------------------------- */
/* Gives the message of /v1/send its ids. False: it's too long, and the job has
 * ended. */
MUST_USE bool job_prepare_message(struct backend_job *job);
/* The results point into the job. */
void job_message(struct backend_job *job, Pb__KeptMessage *m,
                 Pb__Delivery *delivery);
/* Writes the field `data`, or `data_base64` unless the bytes are JSON. */
void message_put_data(struct json_writer *w, const Pb__Delivery *d);

/* --- route_state.c ----------------------------------------------------- */
void shared_send(struct backend_job *job);
void shared_write(struct backend_job *job);
void shared_read(struct backend_job *job);

/* --- backend_order.c ------------------------------------------------------ */
struct order_steps {
    /* Makes the call; perhaps several times. */
    enum baton_status (*ask)(struct backend_job *job,
                             const struct baton_call *call,
                             Pb__WriteOrder *order);
    void (*done)(struct backend_job *job, const struct baton_reply *reply);
};
/* Calls `done` with the final answer, or fails a job that is too late. */
void order_run(struct backend_job *job, const struct order_steps *steps);

/* --- route_revoke.c ----------------------------------------------------- */
void revoke_start(struct backend_job *job);
/* Returns the time of the next call. */
uint64_t revoke_tick(struct backend *b, uint64_t now_ms);

#endif
