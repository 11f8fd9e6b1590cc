/* The kept messages among a writer's jobs.
 *
 * While the cluster is away, a message stays in the line until its connection
 * ends. Clients repeat only unanswered messages, so this serves all of them. */
#include "relay/hub/hub_inner.h"
#include "relay/hub/state/hub_writer.h"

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
        copy.message = (Pb__KeptMessage *)(uintptr_t)write_job_unpack(h, j);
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
    struct write_job *j = hub_writer_add(h, c, re, &copy->message->base);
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

bool hub_keep_is_fenced(struct hub *h, const struct writer *w)
{
    if (!w->first->copied) {
        return false;
    }
    const Pb__Delivery *d =
        ((const Pb__KeptMessage *)write_job_unpack(h, w->first))->delivery;
    const char *device = d->level == PB__LEVEL__LEVEL_GROUP ? NULL : w->device;
    return d->epoch != 0 &&
           group_holder(w->group->cached, device).epoch > d->epoch;
}

ProtobufCMessage *hub_keep_begin(struct hub *h, struct writer *w)
{
    const Pb__KeptMessage *m = write_job_unpack(h, w->first);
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
    hub_writer_refuse_later(h, w, w->conn == NULL);
    w->waits = w->conn != NULL;
    if (w->waits) {
        const struct pending_call call = hub_writer_call(w);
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
        hub_writer_refuse_later(h, w, true);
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
        hub_send_live(h, w->group, write_job_unpack(h, w->first), reply_to);
        return;
    }
    /* A full cluster doesn't keep connected devices from hearing each other. */
    if (r->status == BATON_LIMIT && !w->first->copied) {
        copy_job(h, w, w->first, 0);
    }
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    hub_writer_answer(h, w, r, &frame);
    await_refusal_read(h, w, r);
}

static void post_kept(struct hub *h, struct writer *w,
                      const struct baton_reply *r)
{
    const Pb__KeptMessage *m = write_job_unpack(h, w->first);
    w->posted = max_u64(w->posted, r->id);
    if (w->conn != NULL) {
        w->conn->device->posted = max_u64(w->conn->device->posted, r->id);
    }
    hub_step(h, "kept", m->delivery, r->id);
    if (r->detail == 0) {
        hub_posted_add(h, w->group, w->first->packet, r->id);
    }
    Pb__Sent sent = PB__SENT__INIT;
    sent.revision = r->id;
    Pb__RelayFrame frame = PB__RELAY_FRAME__INIT;
    frame.body_case = PB__RELAY_FRAME__BODY_SENT;
    frame.sent = &sent;
    hub_writer_answer(h, w, r, &frame);
}

bool hub_keep_done(struct hub *h, struct writer *w, const struct baton_reply *r)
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
