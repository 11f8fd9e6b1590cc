/* Sends a connection's writes and kept messages to the cluster, and answers the
 * client. hub_shared.h tells the story.
 *
 * A connection's *write queue* has a job for each request. Its oldest jobs are
 * *started*: each has a call, or an answer that waits for its turn. Their calls
 * form a pipeline (hub_order.h), so the cluster takes them only in order.
 *
 *   add_job --> hub_writes_wake --> hub_write_begin --> hub_write_done
 *                      ^------ next job ----'------------------'
 *
 * Only the first job's answer is handled. If it stops the pipeline, the queue
 * abandons the later jobs' calls, and starts those jobs again (go-back-N).
 *
 *   job          request      answer    while the cluster is unreachable
 *   -----------  -----------  --------  --------------------------------
 *   TabPut       PutKey       Written   fails, and the client retries
 *   KeptMessage  PostMessage  Sent      waits, and gets an early copy
 *   TabHistory   GetShared    Versions  fails
 *
 * A message waits as long as its connection lasts, because clients repeat only
 * unanswered messages. A key's history is a read, but waiting in this queue
 * bounds the memory of its answers.
 *
 * An *early copy* takes a waiting message directly to the connected receivers,
 * without the cluster. It confirms nothing to the sender. */
#include <stdlib.h>
#include <string.h>

#include "domain/retry.h"
#include "relay/hub/hub_inner.h"
#include "relay/hub/state/hub_command.h"

/* The memory of all queues' jobs. Jobs pile up while the cluster is slow;
 * beyond these limits, clients get BUSY. */
#define WRITES_BYTES_MAX (64u << 20)
/* One group's part of that memory, unless a single queue may have more. */
#define USER_WRITES_BYTES_MAX (WRITES_BYTES_MAX / 4)
/* One queue's part, as a multiple of a connection's send queue. */
#define SEND_QUEUES_MAX 4
/* The most started jobs of a queue; hub_call_has_spare() gives no user more. */
#define STARTED_MAX 128u

/* A started job's present attempt. All zero for other jobs. */
struct write_attempt {
    struct pending_call *call;   /* queued, delayed or out; NULL: answered */
    struct pipeline_place place; /* has no position until the call is out */
    /* An answer that came before those of earlier jobs; owned. */
    struct baton_reply *answer;
};

struct write_job {
    struct write_job *next;
    /* `packet` is an encoded TabPut, KeptMessage or TabHistory, as `type`
     * says. */
    const ProtobufCMessageDescriptor *type;
    struct packet *packet;
    struct correlation correlation;
    uint32_t re; /* id of the frame to answer; 0: none */
    struct write_attempt attempt;
    uint64_t id;       /* of the write or message; 0: none */
    uint64_t key_hash; /* of a TabPut; else 0 */
    uint64_t writer;   /* of a message that the client has numbered; else 0 */
    /* A pipeline with this job has lost its answers. */
    bool maybe_done;
    /* The job was in the queue while the cluster was unreachable. */
    bool waited;
    /* The client may not have read the relay's refusal of an earlier message.
     * From this message on, no job starts or gets an early copy. */
    bool follows_refusal;
    /* The remaining fields serve a kept message's early copy. The group's
     * revision when the job first went out; 0: it hasn't. */
    uint64_t sent_revision;
    /* A receiver needs all kept messages up to this revision first; UINT64_MAX
     * if the revision is unknown. */
    uint64_t after;
    /* The revision at which the sending tab got its session at this relay. */
    uint64_t since;
    /* send_early_copy() has handled this job at least once. */
    bool copied;
};

/* A queue exists while it has jobs. It may outlive its connection, so that a
 * page can write and then close at once. */
struct write_queue {
    struct write_queue *next;  /* in h->shared.queues */
    struct write_queue **at;   /* the pointer to this queue in that list */
    struct hub_group *group;   /* a reference */
    struct browser_conn *conn; /* NULL: the connection has ended */
    struct write_job *first;
    struct write_job *last;
    struct share_hold bytes; /* the jobs' share of WRITES_BYTES_MAX */
    /* While the first job reads a history: the cursor of the next page, and the
     * answer's frames so far, newest version first. */
    uint64_t next_page;
    struct outgoing *versions;
    /* The revision of this queue's last message that the cluster has kept. */
    uint64_t confirmed;
    /* When to offer all early copies again; 0 if none is new since the last
     * time. */
    uint64_t copy_again_ms;
    struct queue_order order;
    struct write_job *last_started; /* NULL: none */
    uint32_t started_n;
    /* Limits started_n. A failure halves it, and each success adds one, so that
     * repeated failures waste few entries of the log. */
    uint32_t window;
    /* The queue has had two jobs at once, or must learn the pipeline_limits.
     * Otherwise it saves the cluster a dedup record. */
    bool pipelined;
    /* A job of this queue has had `maybe_done`. */
    bool lost_answers;
    /* The first job is a message that found the cluster unreachable. New
     * messages get their early copies at once. */
    bool awaits_cluster;
    /* A receiver has connected since the sender's last echo, and gets its early
     * copies after the next one. */
    bool copy_awaits_echo;
    /* Two strings in a row: the device's name, and the thumbprint of its key.
     * They are copies, because the connection may end first. */
    char device[];
};

/* --- the queue of jobs ---------------------------------------------------- */

static char *device_key_of(struct write_queue *w)
{
    return w->device + strlen(w->device) + 1;
}

static bool is_message(const struct write_job *job)
{
    return job->type == &pb__kept_message__descriptor;
}

static bool is_history(const struct write_job *job)
{
    return job->type == &pb__tab_history__descriptor;
}

static uint32_t message_bytes(const struct write_job *job)
{
    return is_message(job) ? job->packet->n : 0;
}

static uint32_t bytes_of(const struct packet *p)
{
    return (uint32_t)(sizeof(struct write_job) + sizeof *p) + p->n;
}

/* A call that is out may still reach the cluster, but its answer is ignored. */
static void abandon_attempt(const struct write_queue *w, struct write_job *job)
{
    if (job->attempt.call != NULL) {
        job->attempt.call->job = NULL;
    }
    hub_order_leave(w->group, job->attempt.place);
    free(job->attempt.answer);
    job->attempt = (struct write_attempt){0};
}

static void free_job(struct write_queue *w, struct write_job *job)
{
    abandon_attempt(w, job);
    resource_resize(&w->bytes, w->bytes.n - bytes_of(job->packet));
    w->group->writes_bytes -= bytes_of(job->packet);
    hub_packet_drop(job->packet);
    free(job);
}

/* Removes the first job. With `send_versions`, the collected frames of a
 * history go to the client as the answer. */
static void end_first_job(struct hub *h, struct write_queue *w,
                          bool send_versions)
{
    while (w->versions != NULL) {
        struct outgoing *v = w->versions;
        w->versions = v->next;
        if (send_versions && w->conn != NULL) {
            (void)hub_send_packet(h, w->conn, HUB_SHARED, v->packet);
        }
        hub_packet_drop(v->packet);
        free(v);
    }
    struct write_job *job = w->first;
    w->first = job->next;
    w->next_page = 0;
    w->awaits_cluster = false;
    w->order.lateness = (struct order_lateness){0};
    free_job(w, job);
}

static void free_queue(struct hub *h, struct write_queue *w)
{
    while (w->first != NULL) {
        end_first_job(h, w, false);
    }
    *w->at = w->next;
    if (w->next != NULL) {
        w->next->at = w->at;
    }
    if (w->conn != NULL) {
        w->conn->writes = NULL;
    }
    resource_release(&w->bytes);
    hub_group_drop(h, w->group);
    free(w);
}

void hub_writes_init(struct hub *h)
{
    resource_init(&h->shared.writes_bytes, share_among_users(WRITES_BYTES_MAX));
}

void hub_writes_fini(struct hub *h)
{
    while (h->shared.queues != NULL) {
        free_queue(h, h->shared.queues);
    }
    resource_fini(&h->shared.writes_bytes);
}

/* Queues the call of the oldest job that isn't started. */
static void start_job(struct hub *h, struct write_queue *w,
                      struct write_job *job, bool delayed)
{
    ASSERT(job->attempt.call == NULL);
    const bool reads = is_history(job);
    const struct pending_call call = {.type = reads ? HUB_READ : HUB_WRITE,
                                      .class =
                                          reads ? CALLS_READS : CALLS_WRITES,
                                      .group = w->group,
                                      .writes = w,
                                      .job = job,
                                      .write_bytes = job->packet->n};
    job->attempt.call = delayed ? hub_call_again(h, &call) : hub_call(h, &call);
    /* The call is logged under its job's correlation id, and not under the id
     * of the frame that the hub is handling now. */
    job->attempt.call->correlation = job->correlation;
    job->attempt.place =
        hub_order_enter(h, w->group, &w->order, message_bytes(job));
    if (w->last_started != NULL) {
        job->attempt.place.previous = w->last_started->attempt.place.position;
    }
    w->last_started = job;
    w->started_n++;
}

/* Writes of one key go one at a time. If both answers were lost, the repeat of
 * a refused write could otherwise undo the later write. */
static bool key_is_in_flight(const struct write_queue *w,
                             const struct write_job *job)
{
    if (job->key_hash == 0) {
        return false;
    }
    const struct write_job *same = w->first;
    while (same != NULL && same->key_hash != job->key_hash) {
        same = same->next;
    }
    return same != job;
}

/* True if the job behind the started ones may join their pipeline now. It needs
 * an id, because it may be sent again. The previous call must have gone out, so
 * a user's connections take turns. */
static bool next_may_follow(const struct hub *h, const struct write_queue *w)
{
    const struct write_job *job = w->last_started->next;
    return job != NULL && job->id != 0 && !job->follows_refusal &&
           w->last_started->attempt.place.position != 0 &&
           w->started_n < w->window && !w->awaits_cluster &&
           hub_order_may_follow(h, w->group, &w->order, message_bytes(job)) &&
           hub_call_has_spare(h, w->group, job->packet->n) &&
           !key_is_in_flight(w, job);
}

/* If a job has `follows_refusal`, makes the queue wait for an echo and returns
 * true. One echo proves that the client has read all refusals so far. */
static bool pause_for_refusals(struct hub *h, struct write_queue *w)
{
    ASSERT(w->started_n == 0);
    bool found = false;
    for (struct write_job *job = w->first; job != NULL; job = job->next) {
        found |= job->follows_refusal;
        job->follows_refusal = false;
    }
    if (found) {
        hub_order_pause(h, w->conn, 0);
        w->order.awaits_echo = true;
        w->awaits_cluster = false;
    }
    return found;
}

void hub_writes_wake(struct hub *h, struct write_queue *w)
{
    if (w == NULL) {
        return;
    }
    if (w->last_started != NULL) {
        if (next_may_follow(h, w)) {
            start_job(h, w, w->last_started->next, false);
        }
        return;
    }
    /* The queue may wait for the echo of a ping, as proof that the client is
     * still here (hub_order.h). Without a connection, the echo never comes. The
     * client repeats the first job elsewhere, and no later job may overtake it,
     * so all are dropped. */
    if (w->order.awaits_echo) {
        if (w->conn == NULL) {
            free_queue(h, w);
        }
        return;
    }
    /* A history is of no use without a client that reads it. */
    while (w->first != NULL && is_history(w->first) && w->conn == NULL) {
        end_first_job(h, w, false);
    }
    if (w->first == NULL || (w->first->follows_refusal && w->conn == NULL)) {
        free_queue(h, w);
    } else if (w->first->follows_refusal) {
        (void)pause_for_refusals(h, w);
    } else if (is_history(w->first) && !hub_has_space(h, w->conn, HUB_SHARED)) {
        /* Writing to the socket frees space, which wakes this queue again. */
        h->wants_turn = true;
    } else {
        start_job(h, w, w->first, false);
    }
}

void hub_writes_leave(struct hub *h, struct browser_conn *c)
{
    struct write_queue *w = c->writes;
    if (w == NULL) {
        return;
    }
    c->writes = NULL;
    w->conn = NULL;
    /* Until the cluster has answered once, the relay knows no revocations, so
     * the client's token may turn out to be revoked. */
    if (h->cluster == 0) {
        hub_writes_forget(h, w);
    } else {
        hub_writes_wake(h, w);
    }
}

void hub_writes_forget(struct hub *h, struct write_queue *w)
{
    free_queue(h, w);
}

void hub_writes_forget_group(struct hub *h, const struct hub_group *g)
{
    struct write_queue *next = NULL;
    for (struct write_queue *w = h->shared.queues; w != NULL; w = next) {
        next = w->next;
        if (w->group == g) {
            hub_writes_forget(h, w);
        }
    }
}

static struct write_queue *make_queue(struct hub *h, struct browser_conn *c)
{
    const size_t n = strlen(c->device->name) + 1;
    const char *key = hub_device_key(h, c->id);
    const size_t key_n = strlen(key) + 1;
    struct write_queue *w = hub_alloc(sizeof *w + n + key_n);
    memcpy(w->device, c->device->name, n);
    memcpy(device_key_of(w), key, key_n);
    w->group = c->group;
    hub_group_hold(c->group);
    w->conn = c;
    w->window = STARTED_MAX;
    w->pipelined = c->group->ns->pipelines.lease != h->lease;
    resource_hold(&h->shared.writes_bytes, hub_user_of(c), 0, &w->bytes);
    w->order = hub_order_begin(h, c);
    w->next = h->shared.queues;
    w->at = &h->shared.queues;
    if (w->next != NULL) {
        w->next->at = &w->next;
    }
    h->shared.queues = w;
    return w;
}

static bool is_full(const struct hub *h, const struct browser_conn *c)
{
    const uint64_t queue_max = (uint64_t)SEND_QUEUES_MAX * h->o.queue_bytes;
    return !resource_allows(&h->shared.writes_bytes, hub_user_of(c), 1) ||
           c->group->writes_bytes >=
               max_u64(USER_WRITES_BYTES_MAX, queue_max) ||
           (c->writes != NULL && c->writes->bytes.n >= queue_max);
}

/* Appends a job, which hub_writes_wake() starts. Returns NULL if a limit is
 * reached; the client then has its answer. */
static struct write_job *add_job(struct hub *h, struct browser_conn *c,
                                 uint32_t re, const ProtobufCMessage *m)
{
    if (is_full(h, c)) {
        h->counts.refused_queue_full++;
        hub_answer(h, c, re, BATON_BUSY,
                   "too many writes wait for the cluster: try again later");
        return NULL;
    }
    if (c->writes == NULL) {
        c->writes = make_queue(h, c);
    }
    struct write_queue *w = c->writes;
    struct write_job *job = hub_alloc(sizeof *job);
    *job = (struct write_job){.type = m->descriptor,
                              .packet = hub_packet(m),
                              .correlation = h->correlation,
                              .re = re};
    resource_resize(&w->bytes, w->bytes.n + bytes_of(job->packet));
    w->group->writes_bytes += bytes_of(job->packet);
    w->pipelined |= w->first != NULL;
    *(w->first == NULL ? &w->first : &w->last->next) = job;
    w->last = job;
    return job;
}

/* Decodes the job's message. The result lasts until the next hub_unpack(). */
static const void *unpack_job(struct hub *h, const struct write_job *job)
{
    return hub_unpack(h, job->type,
                      (struct bytes){job->packet->data, job->packet->n});
}

/* True if a refused message may fit when older messages have expired, or the
 * rate limit has recovered. */
static bool may_fit_later(const struct baton_reply *r)
{
    return r->reason == REASON_SHARED_CLUSTER ||
           r->reason == REASON_SHARED_SHARE ||
           r->reason == REASON_MEMBER_SHARE ||
           r->reason == REASON_SHARED_QUOTA || reason_is_throttle(r->reason);
}

/* Adds the cluster's status to `frame`, which may have a body, and sends it. */
static void answer_first_job(struct hub *h, const struct write_queue *w,
                             const struct baton_reply *r, Pb__RelayFrame *frame)
{
    if (w->conn != NULL && w->first->re != 0) {
        frame->re = w->first->re;
        frame->status = (Pb__Status)r->status;
        frame->message =
            r->status == BATON_OK ? (char *)"" : (char *)r->message;
        if (hub_reply_is_too_long(r)) {
            frame->refusal = PB__REFUSAL__REFUSAL_BYTES;
        }
        const bool full = is_message(w->first) && may_fit_later(r);
        frame->retry_ms =
            status_is_temporary(r->status) || full ? HUB_RETRY_MS : 0;
        (void)hub_send(h, w->conn, HUB_CONTROL, frame);
    }
}

/* Selects jobs by comparing their type with the first job's. */
enum job_filter {
    JOBS_OF_SAME_TYPE,
    JOBS_OF_OTHER_TYPES
};

/* Refuses the selected jobs behind the first job. */
static void refuse_later_jobs(struct hub *h, struct write_queue *w,
                              enum job_filter filter)
{
    ASSERT(w->started_n == 0);
    w->last = w->first;
    while (w->last->next != NULL) {
        struct write_job *job = w->last->next;
        const enum job_filter matches = job->type == w->first->type
                                            ? JOBS_OF_SAME_TYPE
                                            : JOBS_OF_OTHER_TYPES;
        if (matches != filter) {
            w->last = job;
            continue;
        }
        w->last->next = job->next;
        if (w->conn != NULL) {
            hub_answer(h, w->conn, job->re,
                       job->maybe_done ? BATON_UNKNOWN : BATON_UNAVAILABLE,
                       "an earlier write has failed: try both again");
        }
        free_job(w, job);
    }
}

/* --- kept messages and their early copies --------------------------------- */

/* Only this many of a queue's waiting messages get an early copy. Clients
 * remember twice as many ids, so they recognize each message when it is
 * kept. */
#define COPIES_MAX 1000
/* All copies are offered again this long after a new copy, because a receiver
 * that has missed one copy takes no later copy. */
#define COPIES_AGAIN_MS 2000

/* Offers a copy of the job's message. `previous` is the id of the waiting
 * message before it, or 0. messages/hub_copies.c explains this chain. */
static void send_early_copy(struct hub *h, struct write_queue *w,
                            struct write_job *job, uint64_t previous)
{
    h->counts.messages_unkept += !job->copied;
    job->copied = true;
    Pb__MailCopy copy = PB__MAIL_COPY__INIT;
    copy.previous = previous;
    copy.after = max_u64(job->after, w->confirmed);
    copy.since = job->since;
    copy.kept_from = job->sent_revision == 0 ? 0 : job->sent_revision + 1;
    /* A receiver that has a message from `later_from` on knows that this copy
     * may be overtaken. The sender's later messages go through another
     * connection, and so after the last proof that it used this one
     * (hub_order.h). Or they have been in flight with this message. */
    const uint64_t known = w->lost_answers && job->sent_revision != 0
                               ? min_u64(job->sent_revision, w->order.since)
                               : w->order.since;
    const uint64_t last_kept =
        copy.after == UINT64_MAX ? w->confirmed : copy.after;
    copy.later_from = max_u64(last_kept, known) + 1;
    /* With neither `previous` nor `after`, no receiver could tell whether the
     * copy is in order. */
    if (previous != 0 || copy.after != UINT64_MAX) {
        copy.message = (Pb__KeptMessage *)(uintptr_t)unpack_job(h, job);
        w->copy_awaits_echo |=
            hub_copies_send(h, w->group, &copy, w->order.used_ms);
    }
}

/* With a newer proof that the sender is still here, the next offer of the
 * copies may reach more receivers. */
static void refresh_since(struct hub *h, const struct write_queue *w)
{
    const uint64_t revision = group_revision(w->group->cached);
    if (w->conn != NULL && (w->order.since < revision || w->copy_awaits_echo)) {
        hub_order_request_echo(h, w->conn, revision);
    }
}

/* Offers copies of the messages that have had none; with `again`, of all. */
static void copy_waiting_messages(struct hub *h, struct write_queue *w,
                                  bool again)
{
    uint64_t previous = 0;
    uint32_t n = 0;
    for (struct write_job *job = w->first;
         job != NULL && !job->follows_refusal && n < COPIES_MAX;
         job = job->next) {
        if (!is_message(job)) {
            continue;
        }
        if (!job->copied && w->copy_again_ms == 0) {
            w->copy_again_ms = h->now_ms + COPIES_AGAIN_MS;
            refresh_since(h, w);
        }
        if (again || !job->copied) {
            send_early_copy(h, w, job, previous);
        }
        previous = job->id;
        n++;
    }
    if (w->copy_awaits_echo) {
        refresh_since(h, w);
    }
}

void hub_writes_resume(struct hub *h, struct write_queue *w)
{
    if (w == NULL) {
        return;
    }
    w->order.since = w->conn->order.since;
    w->order.used_ms = w->conn->order.used_ms;
    w->order.awaits_echo = false;
    const bool offers_again = w->copy_awaits_echo && w->awaits_cluster;
    w->copy_awaits_echo = false;
    if (offers_again) {
        copy_waiting_messages(h, w, true);
    }
    hub_writes_wake(h, w);
}

void hub_write_message(struct hub *h, struct browser_conn *c, uint32_t re,
                       const Pb__MailCopy *copy)
{
    struct write_job *job = add_job(h, c, re, &copy->message->base);
    if (job == NULL) {
        hub_order_refused(c);
        return;
    }
    struct write_queue *w = c->writes;
    job->id = copy->message->delivery->id;
    job->writer = copy->message->delivery->writer;
    job->after = copy->after;
    job->since = copy->since;
    job->waited = w->awaits_cluster;
    job->follows_refusal = hub_order_take_refusal(c);
    if (w->awaits_cluster) {
        copy_waiting_messages(h, w, false);
    }
    hub_writes_wake(h, w);
}

/* True if the job is a leader's message, and a successor has taken over
 * while the message waited for the cluster. PostMessage has no epoch, so the
 * cluster can't check this. */
static bool message_is_fenced(struct hub *h, const struct write_queue *w,
                              const struct write_job *job)
{
    if (!job->waited) {
        return false; /* hub_send.c has checked the epoch on arrival */
    }
    const Pb__Delivery *d =
        ((const Pb__KeptMessage *)unpack_job(h, job))->delivery;
    if (d->term_slot[0] != '\0') {
        /* The slot leaves the cache only after the sender's contender has
         * ended. */
        const struct cached_group *slot =
            hub_slot_cached(h, w->group, d->term_slot);
        return slot == NULL || group_holder(slot, SLOT_DEVICE).epoch > d->epoch;
    }
    const char *device = d->level == PB__LEVEL__LEVEL_GROUP ? NULL : w->device;
    return d->epoch != 0 &&
           group_holder(w->group->cached, device).epoch > d->epoch;
}

/* Handles a message that found the cluster unreachable. Returns true if the
 * message stays in the queue for a retry. */
static bool retry_message(struct hub *h, struct write_queue *w)
{
    const bool again = w->copy_again_ms != 0 && h->now_ms >= w->copy_again_ms;
    copy_waiting_messages(h, w, again);
    w->copy_again_ms = again ? 0 : w->copy_again_ms;
    w->awaits_cluster = w->conn != NULL;
    if (w->conn == NULL) {
        /* The client repeats all its messages elsewhere. */
        refuse_later_jobs(h, w, JOBS_OF_SAME_TYPE);
        return false;
    }
    /* Other jobs would wait behind the messages for the whole outage. */
    refuse_later_jobs(h, w, JOBS_OF_OTHER_TYPES);
    for (struct write_job *job = w->first; job != NULL; job = job->next) {
        job->waited = true;
    }
    /* Asking for the echo now lets the early copies go on during the outage. */
    if (!pause_for_refusals(h, w)) {
        start_job(h, w, w->first, true);
    }
    return true;
}

/* Holds later jobs back until the client has read a message's refusal.
 * Otherwise the cluster could refuse message 1 and keep message 2, and the
 * connection could break before the client reads either answer. The client
 * would repeat message 1, and the cluster might then keep it after message
 * 2. */
static void await_refusal_read(struct hub *h, struct write_queue *w,
                               const struct baton_reply *r)
{
    if (r->status == BATON_CONFLICT || hub_reply_is_too_long(r)) {
        return; /* a repeat would fail, too */
    }
    if (w->conn == NULL) {
        refuse_later_jobs(h, w, JOBS_OF_SAME_TYPE);
    } else {
        hub_order_pause(h, w->conn, r->revision);
        w->order.awaits_echo = w->first->next != NULL;
    }
}

static void message_refused(struct hub *h, struct write_queue *w,
                            const struct baton_reply *r)
{
    /* A cluster that is too old to keep messages leaves only the direct way. */
    if (r->status == BATON_UNSUPPORTED) {
        struct reply_address reply_to =
            hub_reply_address(w->conn, w->first->re);
        reply_to.since = w->first->since;
        reply_to.wanted_kept = true;
        h->counts.messages_unkept++;
        hub_send_direct(h, w->group, unpack_job(h, w->first), reply_to);
        return;
    }
    /* A full cluster must not keep connected devices from hearing each
     * other. */
    if (r->status == BATON_LIMIT && !w->first->copied) {
        send_early_copy(h, w, w->first, 0);
    }
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    answer_first_job(h, w, r, &frame);
    await_refusal_read(h, w, r);
}

/* The cluster has the message, and r->id is its revision. */
static void message_kept(struct hub *h, struct write_queue *w,
                         const struct baton_reply *r)
{
    const Pb__KeptMessage *m = unpack_job(h, w->first);
    w->confirmed = max_u64(w->confirmed, r->id);
    if (w->conn != NULL) {
        w->conn->device->confirmed_revision =
            max_u64(w->conn->device->confirmed_revision, r->id);
    }
    hub_report_step(h, "kept", m->delivery, r->id);
    /* The detail is 1 for a repeat, which must not wake absent devices
     * again. A call without an answer has woken none. */
    if (r->detail == 0 || w->first->maybe_done) {
        hub_report_kept(h, w->group, w->first->packet, r->id);
    }
    /* A repeat's bytes may differ from those that the cluster has. */
    if (r->detail == 0) {
        hub_posted_answer(h, w->group, w->first->packet, r->id);
    }
    Pb__Sent sent = PB__SENT__INIT;
    sent.revision = r->id;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_SENT;
    frame.sent = &sent;
    answer_first_job(h, w, r, &frame);
}

/* Returns false if the message stays in the queue for another call. */
static bool message_done(struct hub *h, struct write_queue *w,
                         const struct baton_reply *r)
{
    if (status_is_temporary(r->status) ||
        hub_order_posted(w->conn, &w->order, w->first->writer, r)) {
        return !retry_message(h, w);
    }
    if (r->status == BATON_OK) {
        message_kept(h, w, r);
    } else {
        message_refused(h, w, r);
    }
    return true;
}

/* --- keys and histories; the start and end of each call ------------------- */

void hub_write(struct hub *h, struct browser_conn *c, uint32_t re,
               const ProtobufCMessage *m)
{
    struct write_job *job = add_job(h, c, re, m);
    if (job == NULL) {
        return;
    }
    if (!is_history(job)) {
        const Pb__TabPut *put = (const Pb__TabPut *)m;
        job->id = put->id;
        job->key_hash = order_name(0, put->key);
    }
    hub_writes_wake(h, c->writes);
}

static ProtobufCMessage *get_history(struct hub *h, const struct write_queue *w)
{
    const Pb__TabHistory *history = unpack_job(h, w->first);
    Pb__GetShared *get = hub_shared_read(h, w->group);
    get->key = history->key;
    get->versions = true;
    get->cursor = w->next_page;
    h->counts.state_reads++;
    return &get->base;
}

ProtobufCMessage *hub_write_begin(struct hub *h,
                                  const struct pending_call *call)
{
    static const struct baton_reply no_majority = {
        .status = BATON_UNAVAILABLE,
        .message = "no majority of the cluster answers: try again later"};
    static const struct baton_reply fenced = {
        .status = BATON_STALE_EPOCH,
        .message = "the term ended while the message waited for the cluster; "
                   "the message may have arrived"};
    struct write_job *job = call->job;
    if (job == NULL) {
        return NULL;
    }
    struct write_queue *w = call->writes;
    if (job == w->first) {
        job->attempt.place.previous = 0; /* that write has its answer */
    }
    /* A stale hub has lost the cluster, so the call fails without being sent.
     */
    if (h->stale) {
        hub_write_done(h, call, &no_majority, NULL);
        return NULL;
    }
    if (is_message(job) && message_is_fenced(h, w, job)) {
        hub_write_done(h, call, &fenced, NULL);
        return NULL;
    }
    if (is_history(job)) {
        return get_history(h, w);
    }
    job->attempt.place.position = w->pipelined ? call->tag : 0;
    if (job->sent_revision == 0) {
        job->sent_revision = max_u64(group_revision(w->group->cached), 1);
    }
    ASSERT(job == w->last_started);
    if (next_may_follow(h, w)) {
        start_job(h, w, job->next, false);
    }
    const struct write_origin from = {.group = w->group,
                                      .device = w->device,
                                      .device_key = device_key_of(w),
                                      .order = &w->order,
                                      .place = job->attempt.place};
    const struct bytes encoded = {job->packet->data, job->packet->n};
    return is_message(job) ? hub_command_post(h, &from, encoded)
                           : hub_command_put(h, &from, encoded);
}

static void put_done(struct hub *h, struct write_queue *w,
                     const struct baton_reply *r)
{
    Pb__Written written = PB__WRITTEN__INIT;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    struct baton_reply busy;
    /* BUSY makes the page retry, so the relay need not store the write. */
    if (reason_is_throttle(r->reason)) {
        busy = *r;
        busy.status = BATON_BUSY;
        r = &busy;
    }
    /* The client gets its write's revision, or after a failed condition the
     * revision that the key has instead. SUPERSEDED is no failed condition: a
     * later write has overtaken this one. */
    if (r->status == BATON_OK ||
        (r->status == BATON_CONFLICT && r->reason != REASON_SUPERSEDED)) {
        written.revision = r->status == BATON_OK ? r->id : (uint64_t)r->detail;
        frame.body_case = PB__RELAY_FRAME__BODY_WRITTEN;
        frame.written = &written;
    }
    answer_first_job(h, w, r, &frame);
    if (status_is_temporary(r->status)) {
        /* The client will repeat this write, and later writes must not overtake
         * it. */
        refuse_later_jobs(h, w, JOBS_OF_SAME_TYPE);
    }
}

/* Prepends a frame to a history's answer: the cluster lists the oldest version
 * first, but the client expects the newest first. If `v` is NULL, the frame is
 * the empty answer for an unknown key. */
static void add_version(struct write_queue *w, const Pb__KeyVersion *v)
{
    Pb__KeyState state = PB__KEY_STATE__INIT;
    Pb__KeyState *list[] = {&state};
    Pb__Versions versions = PB__VERSIONS__INIT;
    if (v != NULL) {
        state = hub_key_state(v);
        versions.versions = list;
        versions.n_versions = 1;
    }
    versions.more = w->versions != NULL;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.re = w->first->re;
    frame.body_case = PB__RELAY_FRAME__BODY_VERSIONS;
    frame.versions = &versions;
    struct outgoing *entry = hub_alloc(sizeof *entry);
    *entry = (struct outgoing){w->versions, hub_packet(&frame.base)};
    w->versions = entry;
}

/* Takes one page of a history. Returns false if more pages follow. */
static bool history_done(struct hub *h, struct write_queue *w,
                         const struct baton_reply *r,
                         const Pb__SharedResult *page)
{
    if (page == NULL) {
        Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
        answer_first_job(h, w, r, &frame);
        return true;
    }
    for (size_t i = 0; i < page->n_keys; i++) {
        add_version(w, page->keys[i]);
    }
    w->next_page = page->next;
    if (page->next == 0 && w->versions == NULL) {
        add_version(w, NULL);
    }
    return page->next == 0;
}

/* The cluster suspects that the client has moved to another connection. The job
 * is retried only if an echo shows that the client is still here
 * (hub_order.h). */
static void write_late(struct hub *h, struct write_queue *w,
                       const struct baton_reply *r)
{
    h->counts.writes_late++;
    if (w->conn == NULL) {
        w->order.awaits_echo = true;
    } else {
        hub_order_late(h, w->conn, &w->order, r);
    }
}

/* Ends the first job's attempt, and all later ones if `r` stops the pipeline.
 * Those can take effect only if the first one has. */
static void end_attempts(struct write_queue *w, const struct baton_reply *r)
{
    ASSERT(w->started_n > 0);
    struct write_job *job = w->first;
    abandon_attempt(w, job);
    if (order_advances(r->status, r->reason)) {
        w->window += w->window < STARTED_MAX;
        w->started_n--;
        w->last_started = w->started_n == 0 ? NULL : w->last_started;
        return;
    }
    while (job != w->last_started) {
        job = job->next;
        if (r->status == BATON_UNKNOWN && job->attempt.place.position != 0) {
            job->maybe_done = w->first->maybe_done = true;
            w->lost_answers = true;
        }
        abandon_attempt(w, job);
    }
    w->window = (w->started_n + 1) / 2;
    w->started_n = 0;
    w->last_started = NULL;
}

static void first_job_done(struct hub *h, struct write_queue *w,
                           const struct baton_reply *r,
                           const Pb__SharedResult *page)
{
    const bool followed = w->first->attempt.place.previous != 0;
    end_attempts(w, r);
    /* The job starts again if it may have failed only by coming early. */
    if (followed &&
        (r->reason == REASON_OUT_OF_ORDER || reason_is_throttle(r->reason))) {
        return;
    }
    bool finished = true;
    if (r->reason == REASON_WRITE_LATE) {
        write_late(h, w, r);
        finished = false;
    } else if (is_history(w->first)) {
        finished = history_done(h, w, r, page);
    } else if (is_message(w->first)) {
        finished = message_done(h, w, r);
    } else {
        put_done(h, w, r);
    }
    if (finished) {
        /* Only a history that was read to its end has a page here, and so sends
         * its versions. */
        end_first_job(h, w, page != NULL);
    }
}

void hub_write_done(struct hub *h, const struct pending_call *call,
                    const struct baton_reply *r, const Pb__SharedResult *page)
{
    static const struct baton_reply answer_lost = {
        .status = BATON_UNKNOWN,
        .message = "the relay lost the cluster's answer: try again"};
    static const struct baton_reply cluster_too_old = {
        .status = BATON_UNSUPPORTED,
        .message = "the cluster keeps no shared state: upgrade its nodes"};
    struct write_job *job = call->job;
    if (job == NULL) {
        return;
    }
    struct write_queue *w = call->writes;
    ASSERT(job->attempt.call == call);
    job->attempt.call = NULL;
    hub_order_answered(h, w->group, job->attempt.place, r);
    if (r->status == BATON_INVALID && r->reason == REASON_OP) {
        r = &cluster_too_old;
    }
    /* These two errors concern the relay's lease, not the page's session. They
     * leave open whether the write was applied. */
    if (r->status == BATON_EXPIRED || r->status == BATON_WINDOW) {
        r = &answer_lost;
    }
    if (job != w->first) {
        /* A write's reply has no pointers that are used. */
        job->attempt.answer = hub_alloc(sizeof *r);
        *job->attempt.answer = *r;
        return;
    }
    first_job_done(h, w, r, page);
    while (w->first != NULL && w->first->attempt.answer != NULL) {
        const struct baton_reply answer = *w->first->attempt.answer;
        first_job_done(h, w, &answer, NULL);
    }
    hub_writes_wake(h, w);
}
