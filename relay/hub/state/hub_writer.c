/* Gives a connection's writes and kept messages to the cluster, one at a time:
 * retries could change the order of calls that are pending together. Requests
 * for a key's history wait in the same line, which bounds their memory. */
#include <stdlib.h>
#include <string.h>

#include "relay/hub/hub_inner.h"
#include "relay/hub/state/hub_writer.h"

/* for all writers together */
#define WRITES_BYTES_MAX (64u << 20)
/* for one group's, unless a single writer may have more */
#define USER_WRITES_BYTES_MAX (WRITES_BYTES_MAX / 4)
/* for one writer, in units of the connection's queue */
#define WRITER_QUEUES 4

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

void hub_writer_end_job(struct hub *h, struct writer *w, bool send)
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

void hub_writer_free(struct hub *h, struct writer *w)
{
    while (w->first != NULL) {
        hub_writer_end_job(h, w, false);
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
        hub_writer_free(h, h->shared.writers);
    }
    resource_fini(&h->shared.writes_bytes);
}

struct pending_call hub_writer_call(struct writer *w)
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
            hub_writer_free(h, w);
        }
        return;
    }
    while (w->first != NULL && write_job_is_history(w->first) &&
           w->conn == NULL) {
        hub_writer_end_job(h, w, false);
    }
    if (w->first == NULL) {
        hub_writer_free(h, w);
    } else if (write_job_is_history(w->first) &&
               !hub_has_space(h, w->conn, HUB_SHARED)) {
        h->hurries = true;
    } else {
        w->calling = true;
        const struct pending_call call = hub_writer_call(w);
        hub_call(h, &call)->correlation = call.correlation;
    }
}

void hub_writer_since(struct hub *h, struct writer *w, uint64_t since)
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
        hub_writer_free(h, w);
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

struct write_job *hub_writer_add(struct hub *h, struct browser_conn *c,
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

const void *write_job_unpack(struct hub *h, const struct write_job *j)
{
    return hub_unpack(h, j->type,
                      (struct bytes){j->packet->data, j->packet->n});
}

void hub_writer_answer(struct hub *h, const struct writer *w,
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

void hub_writer_refuse_later(struct hub *h, struct writer *w, bool same)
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
