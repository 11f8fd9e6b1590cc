/* Gives a connection's writes and kept messages to the cluster, one at a time:
 * retries could change the order of calls that are pending together. Requests
 * for a key's history wait in the same line, which bounds their memory. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"

/* for all writers together */
#define WRITES_BYTES_MAX (64u << 20)
/* for one group's, unless a single writer may have more */
#define USER_WRITES_BYTES_MAX (WRITES_BYTES_MAX / 4)
/* for one writer, in units of the connection's queue */
#define WRITER_QUEUES 4

struct write_job {
    struct write_job *next;
    const ProtobufCMessageDescriptor *type;
    struct packet *packet;
    struct correlation correlation;
    uint32_t re;
    /* of a message: its id, and as in MailCopy */
    uint64_t id;
    uint64_t after;
    uint64_t since;
    bool copied;
};

/* Exists while it has jobs. Only the first one can have a call. */
struct writer {
    struct writer *next;
    struct writer **at;
    struct hub_group *group;   /* a reference */
    struct browser_conn *conn; /* NULL: it has ended */
    struct write_job *first;
    struct write_job *last;
    struct share_hold bytes; /* of its jobs */
    /* of a history: the next page, and the answer's frames, newest first */
    uint64_t page;
    struct outgoing *versions;
    uint64_t posted;        /* revision of its last confirmed message */
    uint64_t copy_again_ms; /* when to offer all copies again; 0: no need */
    struct writer_order order;
    bool calling;
    bool waits;     /* the first job is a message, and the cluster was away */
    bool forgotten; /* the first job belongs to a group that was erased */
    char
        device[]; /* after its NUL, the device's key: see writer_device_key() */
};

static char *writer_device_key(struct writer *w)
{
    return w->device + strlen(w->device) + 1;
}

static bool write_job_is_message(const struct write_job *j)
{
    return j->type == &pb__kept_message__descriptor;
}

static bool write_job_is_history(const struct write_job *j)
{
    return j->type == &pb__tab_history__descriptor;
}

static uint64_t bytes_of(const struct packet *p)
{
    return sizeof(struct write_job) + sizeof *p + p->n;
}

static void free_job(struct writer *w, struct write_job *j)
{
    resource_resize(&w->bytes, w->bytes.n - bytes_of(j->packet));
    w->group->writes_bytes -= bytes_of(j->packet);
    hub_packet_drop(j->packet);
    free(j);
}

static void end_first_job(struct hub *h, struct writer *w, bool send)
{
    while (w->versions != NULL) {
        struct outgoing *v = w->versions;
        w->versions = v->next;
        if (send && w->conn != NULL) {
            (void)hub_send_packet(h, w->conn, HUB_SHARED, v->packet);
        }
        hub_packet_drop(v->packet);
        free(v);
    }
    struct write_job *j = w->first;
    w->first = j->next;
    w->page = 0;
    w->waits = false;
    w->order.lateness = (struct order_lateness){0};
    w->forgotten = false;
    free_job(w, j);
}

static void free_writer(struct hub *h, struct writer *w)
{
    while (w->first != NULL) {
        end_first_job(h, w, false);
    }
    *w->at = w->next;
    if (w->next != NULL) {
        w->next->at = w->at;
    }
    if (w->conn != NULL) {
        w->conn->writer = NULL;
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
    while (h->shared.writers != NULL) {
        free_writer(h, h->shared.writers);
    }
    resource_fini(&h->shared.writes_bytes);
}

static struct pending_call call_for_first_job(struct writer *w)
{
    const bool reads = write_job_is_history(w->first);
    return (struct pending_call){.type = reads ? HUB_READ : HUB_WRITE,
                                 .class = reads ? CALLS_READS : CALLS_WRITES,
                                 .group = w->group,
                                 .writer = w,
                                 .write_bytes = w->first->packet->n,
                                 .correlation = w->first->correlation};
}

void hub_writer_wake(struct hub *h, struct writer *w)
{
    if (w == NULL || w->calling) {
        return;
    }
    /* The client repeats a late job elsewhere, and none may overtake it. */
    if (w->order.waits) {
        if (w->conn == NULL) {
            free_writer(h, w);
        }
        return;
    }
    while (w->first != NULL && write_job_is_history(w->first) &&
           w->conn == NULL) {
        end_first_job(h, w, false);
    }
    if (w->first == NULL) {
        free_writer(h, w);
    } else if (write_job_is_history(w->first) &&
               !hub_has_space(h, w->conn, HUB_SHARED)) {
        h->wants_turn = true;
    } else {
        w->calling = true;
        const struct pending_call call = call_for_first_job(w);
        hub_call(h, &call)->correlation = call.correlation;
    }
}

void hub_writer_resume(struct hub *h, struct writer *w, uint64_t since)
{
    if (w != NULL) {
        w->order.since = since;
        w->order.waits = false;
        hub_writer_wake(h, w);
    }
}

void hub_writer_leave(struct hub *h, struct browser_conn *c)
{
    struct writer *w = c->writer;
    if (w == NULL) {
        return;
    }
    c->writer = NULL;
    w->conn = NULL;
    if (h->cluster == 0) {
        hub_writer_forget(h, w); /* its token may turn out to be revoked */
    } else {
        hub_writer_wake(h, w);
    }
}

void hub_writer_forget(struct hub *h, struct writer *w)
{
    if (!w->calling) {
        free_writer(h, w);
        return;
    }
    w->forgotten = true;
    w->last = w->first;
    while (w->first->next != NULL) {
        struct write_job *j = w->first->next;
        w->first->next = j->next;
        free_job(w, j);
    }
}

void hub_writes_forget(struct hub *h, const struct hub_group *g)
{
    struct writer *next = NULL;
    for (struct writer *w = h->shared.writers; w != NULL; w = next) {
        next = w->next;
        if (w->group == g) {
            hub_writer_forget(h, w);
        }
    }
}

static struct writer *make_writer(struct hub *h, struct browser_conn *c)
{
    const size_t n = strlen(c->device->name) + 1;
    const char *key = hub_device_key(h, c->id);
    const size_t key_n = strlen(key) + 1;
    struct writer *w = hub_alloc(sizeof *w + n + key_n);
    memcpy(w->device, c->device->name, n);
    memcpy(writer_device_key(w), key, key_n);
    w->group = c->group;
    hub_group_hold(c->group);
    w->conn = c;
    resource_hold(&h->shared.writes_bytes, hub_user_of(c), 0, &w->bytes);
    w->order = hub_order_begin(h, c);
    w->next = h->shared.writers;
    w->at = &h->shared.writers;
    if (w->next != NULL) {
        w->next->at = &w->next;
    }
    h->shared.writers = w;
    return w;
}

static bool is_full(const struct hub *h, const struct browser_conn *c)
{
    const uint64_t writer_max = (uint64_t)WRITER_QUEUES * h->o.queue_bytes;
    return !resource_allows(&h->shared.writes_bytes, hub_user_of(c), 1) ||
           c->group->writes_bytes >=
               max_u64(USER_WRITES_BYTES_MAX, writer_max) ||
           (c->writer != NULL && c->writer->bytes.n >= writer_max);
}

static struct write_job *add_job(struct hub *h, struct browser_conn *c,
                                 uint32_t re, const ProtobufCMessage *m)
{
    if (is_full(h, c)) {
        h->counts.refused_bulk++;
        hub_answer(h, c, re, BATON_BUSY,
                   "too many writes wait for the cluster: try again later");
        return NULL;
    }
    if (c->writer == NULL) {
        c->writer = make_writer(h, c);
    }
    struct writer *w = c->writer;
    struct write_job *j = hub_alloc(sizeof *j);
    *j = (struct write_job){.type = m->descriptor,
                            .packet = hub_packet(m),
                            .correlation = h->correlation,
                            .re = re};
    resource_resize(&w->bytes, w->bytes.n + bytes_of(j->packet));
    w->group->writes_bytes += bytes_of(j->packet);
    *(w->first == NULL ? &w->first : &w->last->next) = j;
    w->last = j;
    return j;
}

static const void *unpack_job(struct hub *h, const struct write_job *j)
{
    return hub_unpack(h, j->type,
                      (struct bytes){j->packet->data, j->packet->n});
}

static void answer_first_job(struct hub *h, const struct writer *w,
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
        const bool full =
            write_job_is_message(w->first) &&
            (r->reason == REASON_SHARED_CLUSTER ||
             r->reason == REASON_SHARED_SHARE ||
             r->reason == REASON_MEMBER_SHARE ||
             r->reason == REASON_SHARED_QUOTA || reason_is_throttle(r->reason));
        frame->retry_ms =
            status_is_temporary(r->status) || full ? HUB_RETRY_MS : 0;
        (void)hub_send(h, w->conn, HUB_CONTROL, frame);
    }
}

static void refuse_later_jobs(struct hub *h, struct writer *w, bool same)
{
    w->last = w->first;
    while (w->last->next != NULL) {
        struct write_job *j = w->last->next;
        if ((j->type == w->first->type) != same) {
            w->last = j;
            continue;
        }
        w->last->next = j->next;
        if (w->conn != NULL) {
            hub_answer(h, w->conn, j->re, BATON_UNAVAILABLE,
                       "an earlier write has failed: try both again");
        }
        free_job(w, j);
    }
}

/* The kept messages among a writer's jobs.
 *
 * While the cluster is away, a message stays in the line until its connection
 * ends. Clients repeat only unanswered messages, so this serves all of them. */

/* a writer's messages with an early copy; clients remember twice as many ids */
#define COPIES_MAX 1000
/* Copies are offered again this often, if there are new ones. A receiver that
 * has missed one takes no later one. */
#define COPIES_AGAIN_MS 2000

/* --- early copies --------------------------------------------------------- */

static void copy_job(struct hub *h, const struct writer *w, struct write_job *j,
                     uint64_t previous)
{
    h->counts.messages_unkept += !j->copied;
    j->copied = true;
    Pb__MailCopy copy = PB__MAIL_COPY__INIT;
    copy.previous = previous;
    copy.after = max_u64(j->after, w->posted);
    copy.since = j->since;
    const uint64_t last_kept =
        copy.after == UINT64_MAX ? w->posted : copy.after;
    copy.later_from = max_u64(last_kept, group_revision(w->group->cached)) + 1;
    if (previous != 0 || copy.after != UINT64_MAX) {
        copy.message = (Pb__KeptMessage *)(uintptr_t)unpack_job(h, j);
        hub_copies_send(h, w->group, &copy);
    }
}

/* Offers copies of the waiting messages; without `again`, only of new ones. */
static void copy_line(struct hub *h, struct writer *w, bool again)
{
    uint64_t previous = 0;
    uint32_t n = 0;
    for (struct write_job *j = w->first; j != NULL && n < COPIES_MAX;
         j = j->next) {
        if (!write_job_is_message(j)) {
            continue;
        }
        if (!j->copied && w->copy_again_ms == 0) {
            w->copy_again_ms = h->now_ms + COPIES_AGAIN_MS;
        }
        if (again || !j->copied) {
            copy_job(h, w, j, previous);
        }
        previous = j->id;
        n++;
    }
}

void hub_write_message(struct hub *h, struct browser_conn *c, uint32_t re,
                       const Pb__MailCopy *copy)
{
    struct write_job *j = add_job(h, c, re, &copy->message->base);
    if (j == NULL) {
        return;
    }
    struct writer *w = c->writer;
    j->id = copy->message->delivery->id;
    j->after = copy->after;
    j->since = copy->since;
    if (w->waits) {
        copy_line(h, w, false);
    }
    hub_writer_wake(h, w);
}

/* --- calls ---------------------------------------------------------------- */

static bool message_is_fenced(struct hub *h, const struct writer *w)
{
    if (!w->first->copied) {
        return false;
    }
    const Pb__Delivery *d =
        ((const Pb__KeptMessage *)unpack_job(h, w->first))->delivery;
    const char *device = d->level == PB__LEVEL__LEVEL_GROUP ? NULL : w->device;
    return d->epoch != 0 &&
           group_holder(w->group->cached, device).epoch > d->epoch;
}

static ProtobufCMessage *post_message(struct hub *h, struct writer *w)
{
    const Pb__KeptMessage *m = unpack_job(h, w->first);
    Pb__PostMessage *post = &h->shared.op.post;
    pb__post_message__init(post);
    post->group = hub_shared_path(h, w->group);
    post->payload = codec_binary(
        (struct bytes){w->first->packet->data, w->first->packet->n});
    post->write_id = hub_writer_number(w->group, w->device, m->delivery->id);
    hub_receiver_of(post->group->group, m, h->shared.op.receiver);
    post->receiver = h->shared.op.receiver;
    post->sender = w->device;
    post->sender_tab = m->delivery->tab;
    post->sender_session = m->delivery->session;
    post->kind = m->delivery->kind;
    post->device_key = writer_device_key(w);
    post->order =
        hub_order_of(h, &w->order,
                     (struct told_order){w->device, true, m->delivery->writer,
                                         m->delivery->sequence});
    return &post->base;
}

/* True: the message stays in the line for another call. */
static bool post_waits(struct hub *h, struct writer *w)
{
    const bool again = w->copy_again_ms != 0 && h->now_ms >= w->copy_again_ms;
    copy_line(h, w, again);
    w->copy_again_ms = again ? 0 : w->copy_again_ms;
    /* Without the connection, the client repeats all messages elsewhere. With
     * it, other jobs get their answer, since they would wait for long. */
    refuse_later_jobs(h, w, w->conn == NULL);
    w->waits = w->conn != NULL;
    if (w->waits) {
        const struct pending_call call = call_for_first_job(w);
        hub_call_again(h, &call)->correlation = call.correlation;
    }
    return w->waits;
}

/* A client that misses a refusal sends that message again. Without a mark of
 * its sequence, the cluster would then keep it after the later ones. */
static void await_refusal_read(struct hub *h, struct writer *w,
                               const struct baton_reply *r)
{
    if (r->status == BATON_CONFLICT || hub_reply_is_too_long(r)) {
        return; /* a repeat fails, too */
    }
    if (w->conn == NULL) {
        refuse_later_jobs(h, w, true);
    } else {
        hub_order_pause(h, w->conn, r->revision);
        w->order.waits = w->first->next != NULL;
    }
}

static void post_refused(struct hub *h, struct writer *w,
                         const struct baton_reply *r)
{
    if (r->status == BATON_UNSUPPORTED) {
        struct reply_address reply_to =
            hub_reply_address(w->conn, w->first->re);
        reply_to.since = w->first->since;
        reply_to.keeps = true;
        h->counts.messages_unkept++;
        hub_send_direct(h, w->group, unpack_job(h, w->first), reply_to);
        return;
    }
    /* A full cluster doesn't keep connected devices from hearing each other. */
    if (r->status == BATON_LIMIT && !w->first->copied) {
        copy_job(h, w, w->first, 0);
    }
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    answer_first_job(h, w, r, &frame);
    await_refusal_read(h, w, r);
}

static void post_kept(struct hub *h, struct writer *w,
                      const struct baton_reply *r)
{
    const Pb__KeptMessage *m = unpack_job(h, w->first);
    w->posted = max_u64(w->posted, r->id);
    if (w->conn != NULL) {
        w->conn->device->posted = max_u64(w->conn->device->posted, r->id);
    }
    hub_report_step(h, "kept", m->delivery, r->id);
    if (r->detail == 0) {
        hub_report_kept(h, w->group, w->first->packet, r->id);
    }
    Pb__Sent sent = PB__SENT__INIT;
    sent.revision = r->id;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_SENT;
    frame.sent = &sent;
    answer_first_job(h, w, r, &frame);
}

static bool message_done(struct hub *h, struct writer *w,
                         const struct baton_reply *r)
{
    if (status_is_temporary(r->status)) {
        return !post_waits(h, w);
    }
    if (r->status == BATON_OK) {
        post_kept(h, w, r);
    } else {
        post_refused(h, w, r);
    }
    return true;
}

/* Makes the call for a writer's first job, and takes its answer. */

void hub_write(struct hub *h, struct browser_conn *c, uint32_t re,
               const ProtobufCMessage *m)
{
    if (add_job(h, c, re, m) != NULL) {
        hub_writer_wake(h, c->writer);
    }
}

/* --- calls ---------------------------------------------------------------- */

static ProtobufCMessage *put_key(struct hub *h, struct writer *w)
{
    const Pb__TabPut *from = unpack_job(h, w->first);
    Pb__PutKey *put = &h->shared.op.put;
    pb__put_key__init(put);
    put->group = hub_shared_path(h, w->group);
    put->key = from->key;
    put->erase = from->deleted;
    put->conditional = from->conditional;
    put->expected = from->conditional ? from->based_on : 0;
    put->epoch = from->epoch;
    put->writer = w->device;
    put->device_key = writer_device_key(w);
    put->base_revision = from->based_on;
    put->write_id = from->id;
    const uint64_t writer =
        hub_writer_number(w->group, w->device, from->writer);
    put->order = hub_order_of(
        h, &w->order,
        (struct told_order){w->device, false, writer, from->sequence});
    if (!from->deleted) {
        put->value = from->value;
        put->ttl_ms = from->ttl_ms;
        put->leader_only = from->leader_only;
    }
    h->counts.state_writes++;
    return &put->base;
}

static ProtobufCMessage *get_history(struct hub *h, const struct writer *w)
{
    const Pb__TabHistory *history = unpack_job(h, w->first);
    Pb__GetShared *get = hub_shared_read(h, w->group);
    get->key = history->key;
    get->versions = true;
    get->cursor = w->page;
    h->counts.state_reads++;
    return &get->base;
}

ProtobufCMessage *hub_write_begin(struct hub *h, struct writer *w)
{
    static const struct baton_reply away = {
        .status = BATON_UNAVAILABLE,
        .message = "no majority of the cluster answers: try again later"};
    static const struct baton_reply fenced = {
        .status = BATON_STALE_EPOCH,
        .message = "the term ended while the message waited for the cluster"};
    ASSERT(w->calling);
    if (h->stale || w->forgotten) {
        hub_write_done(h, w, &away, NULL);
        return NULL;
    }
    if (write_job_is_message(w->first) && message_is_fenced(h, w)) {
        hub_write_done(h, w, &fenced, NULL);
        return NULL;
    }
    if (write_job_is_history(w->first)) {
        return get_history(h, w);
    }
    return write_job_is_message(w->first) ? post_message(h, w) : put_key(h, w);
}

/* --- answers -------------------------------------------------------------- */

static void put_done(struct hub *h, struct writer *w,
                     const struct baton_reply *r)
{
    Pb__Written written = PB__WRITTEN__INIT;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    struct baton_reply busy;
    if (reason_is_throttle(r->reason)) {
        /* So the page keeps its write, and the relay needn't. */
        busy = *r;
        busy.status = BATON_BUSY;
        r = &busy;
    }
    if (r->status == BATON_OK ||
        (r->status == BATON_CONFLICT && r->reason != REASON_SUPERSEDED)) {
        written.revision = r->status == BATON_OK ? r->id : (uint64_t)r->detail;
        frame.body_case = PB__RELAY_FRAME__BODY_WRITTEN;
        frame.written = &written;
    }
    answer_first_job(h, w, r, &frame);
    if (status_is_temporary(r->status)) {
        /* The client will repeat it, and later ones must not overtake it. */
        refuse_later_jobs(h, w, true);
    }
}

/* Adds a frame before the older ones. NULL: one without a version. */
static void add_version(struct writer *w, const Pb__KeyVersion *v)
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
    struct outgoing *add = hub_alloc(sizeof *add);
    *add = (struct outgoing){w->versions, hub_packet(&frame.base)};
    w->versions = add;
}

/* False: more pages follow. */
static bool history_done(struct hub *h, struct writer *w,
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
    w->page = page->next;
    if (page->next == 0 && w->versions == NULL) {
        add_version(w, NULL);
    }
    return page->next == 0;
}

static void write_late(struct hub *h, struct writer *w,
                       const struct baton_reply *r)
{
    h->counts.writes_late++;
    w->calling = false;
    if (w->conn == NULL) {
        free_writer(h, w);
    } else {
        hub_order_late(h, w->conn, &w->order, r);
    }
}

void hub_write_done(struct hub *h, struct writer *w,
                    const struct baton_reply *r, const Pb__SharedResult *page)
{
    static const struct baton_reply unsure = {
        .status = BATON_UNKNOWN,
        .message = "the relay lost the cluster's answer: try again"};
    static const struct baton_reply older = {
        .status = BATON_UNSUPPORTED,
        .message = "the cluster keeps no shared state: upgrade its nodes"};
    ASSERT(w->calling);
    if (r->status == BATON_INVALID && r->reason == REASON_OP) {
        r = &older;
    }
    if (r->status == BATON_EXPIRED || r->status == BATON_WINDOW) {
        r = &unsure; /* these are about the relay's lease */
    }
    if (r->reason == REASON_WRITE_LATE && !w->forgotten) {
        write_late(h, w, r);
        return;
    }
    bool over = true;
    if (w->forgotten) {
        page = NULL;
    } else if (write_job_is_history(w->first)) {
        over = history_done(h, w, r, page);
    } else if (write_job_is_message(w->first)) {
        if (!message_done(h, w, r)) {
            return; /* its next call is on a timer */
        }
    } else {
        put_done(h, w, r);
    }
    if (over) {
        end_first_job(h, w, page != NULL);
    }
    w->calling = false;
    hub_writer_wake(h, w);
}
