/* Makes the call for a writer's first job, and takes its answer. */
#include "relay/hub/hub_inner.h"
#include "relay/hub/state/hub_writer.h"

void hub_write(struct hub *h, struct browser_conn *c, uint32_t re,
               const ProtobufCMessage *m)
{
    if (hub_writer_add(h, c, re, m) != NULL) {
        hub_writer_wake(h, c->writer);
    }
}

/* --- calls ---------------------------------------------------------------- */

static ProtobufCMessage *put_key(struct hub *h, struct writer *w)
{
    const Pb__TabPut *from = write_job_unpack(h, w->first);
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
    const Pb__TabHistory *history = write_job_unpack(h, w->first);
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
    if (write_job_is_message(w->first) && hub_keep_is_fenced(h, w)) {
        hub_write_done(h, w, &fenced, NULL);
        return NULL;
    }
    if (write_job_is_history(w->first)) {
        return get_history(h, w);
    }
    return write_job_is_message(w->first) ? hub_keep_begin(h, w)
                                          : put_key(h, w);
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
    hub_writer_answer(h, w, r, &frame);
    if (status_is_temporary(r->status)) {
        /* The client will repeat it, and later ones must not overtake it. */
        hub_writer_refuse_later(h, w, true);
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
        hub_writer_answer(h, w, r, &frame);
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
        hub_writer_free(h, w);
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
        if (!hub_keep_done(h, w, r)) {
            return; /* its next call is on a timer */
        }
    } else {
        put_done(h, w, r);
    }
    if (over) {
        hub_writer_end_job(h, w, page != NULL);
    }
    w->calling = false;
    hub_writer_wake(h, w);
}
