/* Elects the relay that posts a namespace's events to the webhook, and posts
 * them in batches (reporter.h). In each turn, post() continues a reporter's
 * delivery, and next_call() derives from its state what it needs from the
 * cluster.
 *
 * The *cursor* is the position in the change stream up to which the receiver
 * has accepted the events. */
#include "relay/webhook/reporter.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/names/slot_names.h"
#include "client/system.h"
#include "host/log/log.h"
#include "proto/codec.h"
#include "util/text/digits.h"
#include "util/text/json.h"

#define CURSOR_KEY HUB_OWN_KEYS "webhook"
/* Common servers refuse a JSON body of more than 100 kB. */
#define BODY_BYTES 65536
/* One batch examines at most this many events, which bounds a turn's work. */
#define BODY_STEPS      4096
#define CALL_TIMEOUT_MS 2000
#define RETRY_MS        1000
/* The relay's loop doesn't wait on this webhook's descriptor, so it polls while
 * a POST is under way. */
#define POLL_MS 5
/* Each save of the cursor costs a log entry, so saves are this far apart. */
#define SAVE_MS 500
/* Without events, the cursor is saved only so that it stays within the nodes'
 * history. */
#define QUIET_SAVE_MS 60000
/* webhook_pause() reaches its longest pause at this count, and takes no higher
 * one. */
#define FAILURES_MAX 7

/* A reporter's calls to the cluster: it opens and closes its session, and loads
 * and saves the cursor. */
enum reporter_call {
    CALL_NONE,
    CALL_OPEN,
    CALL_LOAD,
    CALL_SAVE,
    CALL_CLOSE,
};

struct reporter {
    const char *namespace_name;
    uint32_t uplink;
    /* The session's random name; empty: none is drawn yet. A retried open keeps
     * the name, and so finds the session of an attempt whose answer was
     * lost. */
    char tab[2 * 8 + 1];
    uint64_t session;
    uint64_t epoch; /* 0: this reporter doesn't lead */
    /* The one call that waits for its answer, and `epoch` when it began. A
     * cursor that was loaded under another epoch may be stale. */
    enum reporter_call pending;
    uint64_t epoch_at_call;
    /* After a failure, the earliest time for another call. */
    uint64_t next_call_ms;
    /* NULL unless the reporter leads and has loaded the cursor. */
    struct change_reader *reader;
    /* The receiver has accepted all wanted events up to here. */
    struct event_cursor delivered;
    bool unsaved; /* events were delivered since the last save began */
    uint64_t saved_ms;
    struct {
        /* The current batch (NULL: none), and the cursor after its last
         * event. */
        char *body;
        struct event_cursor end;
        /* The stream's revision when the batch's reader last began to catch up.
         * is_outdated() compares erasures with it. */
        uint64_t began;
        bool under_way;
        struct webhook_attempt attempt;
        uint32_t failures;
        /* The earliest time for the next attempt. */
        uint64_t due_ms;
    } post;
};

struct reporters {
    const struct uplinks *uplinks;
    const struct relay_config *config;
    struct backend *backend;
    struct change_streams *streams;
    struct baton *clients[CLUSTER_MAP_CLUSTERS_MAX]; /* NULL: not needed yet */
    char group[BATON_SLOT_GROUP_BYTES];
    uint64_t now_ms;
    uint64_t next_log_ms; /* earliest time to log again */
    bool stopping;
    uint32_t n;
    struct reporter list[];
};

struct reporters *reporters_open(const struct uplinks *uplinks,
                                 struct backend *backend,
                                 struct change_streams *streams)
{
    const struct relay_config *c = uplinks->o.config;
    struct reporters *all =
        calloc(1, sizeof *all + c->reported_n * sizeof *all->list);
    ASSERT(all != NULL);
    all->uplinks = uplinks;
    all->config = c;
    all->backend = backend;
    all->streams = streams;
    all->n = c->reported_n;
    /* The election's group is named like a pool's slot, because change streams
     * hide such groups. No user has the empty name, so no real slot
     * collides. */
    slot_names_hash(SLOT_GROUP_PREFIX, (const char *const[]){"", c->mesh},
                    all->group);
    for (uint32_t i = 0; i < all->n; i++) {
        all->list[i].namespace_name = c->reported[i];
        all->list[i].uplink = uplinks_find(uplinks, c->reported[i]);
    }
    return all;
}

static struct baton_scope group_of(const struct reporters *all,
                                   const struct reporter *r)
{
    return (struct baton_scope){r->namespace_name, all->group, NULL};
}

static void stop_reading(struct reporter *r)
{
    change_reader_close(r->reader);
    r->reader = NULL;
    free(r->post.body);
    r->post.body = NULL;
}

static void read_from(struct reporters *all, struct reporter *r,
                      struct event_cursor cursor)
{
    const struct change_query query = {.types = all->config->reported_types,
                                       .after = cursor,
                                       .resumes_when_slow = true};
    stop_reading(r);
    r->reader = change_reader_open(all->streams, r->namespace_name, &query);
    r->delivered = cursor;
}

/* Begins or, with 0, ends the reporter's leadership. Another relay may have
 * posted meanwhile, so each epoch loads the cursor again. */
static void set_epoch(struct reporter *r, uint64_t epoch)
{
    stop_reading(r);
    r->epoch = epoch;
    r->unsaved = false;
    r->post.failures = 0;
    r->post.due_ms = 0;
}

static void lose_session(struct reporter *r)
{
    set_epoch(r, 0);
    r->session = 0;
    r->tab[0] = 0;
}

/* Delays the next call. A stopping relay doesn't retry, because the end of its
 * lease ends the session anyway. */
static void fail(struct reporters *all, struct reporter *r, const char *why)
{
    r->next_call_ms = all->now_ms + RETRY_MS;
    if (all->stopping) {
        lose_session(r);
    } else if (log_is_due(&all->next_log_ms, all->now_ms)) {
        log_write(LOG_WARN,
                  "webhook_events_wait namespace=\"%s\" why=\"%s\" "
                  "action=\"check the cluster, and this relay's role in it\"",
                  r->namespace_name, why);
    }
}

/* --- the cluster ---------------------------------------------------------- */

static enum baton_status open_session(struct reporters *all, struct reporter *r,
                                      const struct baton_call *call)
{
    uint8_t random[sizeof r->tab / 2];
    if (r->tab[0] == 0) {
        if (!client_fill_random(random, sizeof random)) {
            return BATON_UNAVAILABLE;
        }
        hex_write(r->tab, random, sizeof random);
    }
    const struct baton_session_options o = {
        .scope = {r->namespace_name, all->group, SLOT_DEVICE}, .tab = r->tab};
    return baton_session_open(all->clients[r->uplink], call, &o, NULL);
}

static enum baton_status save_cursor(struct reporters *all, struct reporter *r,
                                     const struct baton_call *call)
{
    char id[CHANGE_ID_BYTES];
    event_cursor_write(r->delivered, id);
    const struct baton_write write = {.scope = group_of(all, r),
                                      .key = CURSOR_KEY,
                                      .value = id,
                                      .value_n = strlen(id),
                                      .epoch = r->epoch};
    r->unsaved = false;
    r->saved_ms = all->now_ms;
    return baton_key_set(all->clients[r->uplink], call, &write, NULL);
}

static enum baton_status call_cluster(struct reporters *all, struct reporter *r,
                                      enum reporter_call what)
{
    struct baton *b = all->clients[r->uplink];
    /* The tag is the reporter's index + 1, by which take_events() finds it. */
    const struct baton_call call = {.tag = (uint64_t)(r - all->list) + 1,
                                    .timeout_ms = CALL_TIMEOUT_MS};
    const struct baton_read read = {.scope = group_of(all, r),
                                    .key = CURSOR_KEY};
    switch (what) {
    case CALL_OPEN:
        return open_session(all, r, &call);
    case CALL_LOAD:
        return baton_key_get(b, &call, &read, NULL);
    case CALL_SAVE:
        return save_cursor(all, r, &call);
    case CALL_CLOSE:
        return baton_session_close(b, &call, r->session, NULL, 0);
    case CALL_NONE:
        break;
    }
    return BATON_OK;
}

static enum reporter_call next_call(const struct reporters *all,
                                    const struct reporter *r)
{
    if (r->session == 0) {
        return all->stopping ? CALL_NONE : CALL_OPEN;
    }
    if (all->stopping) {
        /* First finish the POST, then save the cursor, then close the
         * session. */
        return r->post.under_way ? CALL_NONE
               : r->unsaved      ? CALL_SAVE
                                 : CALL_CLOSE;
    }
    if (r->reader == NULL) {
        return r->epoch != 0 ? CALL_LOAD : CALL_NONE;
    }
    return all->now_ms >= r->saved_ms + (r->unsaved ? SAVE_MS : QUIET_SAVE_MS)
               ? CALL_SAVE
               : CALL_NONE;
}

static void call_if_due(struct reporters *all, struct reporter *r)
{
    const enum reporter_call what = next_call(all, r);
    if (what == CALL_NONE || r->pending != CALL_NONE ||
        (all->now_ms < r->next_call_ms && !all->stopping)) {
        return;
    }
    if (what == CALL_OPEN) {
        r->uplink = uplinks_find(all->uplinks, r->namespace_name);
    }
    struct baton **client = &all->clients[r->uplink];
    if (*client == NULL) {
        *client = backend_connect(all->backend, r->uplink);
    }
    const enum baton_status status =
        *client != NULL ? call_cluster(all, r, what) : BATON_UNAVAILABLE;
    if (status != BATON_OK) {
        fail(all, r, status_name(status));
        return;
    }
    r->pending = what;
    r->epoch_at_call = r->epoch;
}

static void take_failure(struct reporters *all, struct reporter *r,
                         const char *why, bool save_again)
{
    if (r->uplink != uplinks_find(all->uplinks, r->namespace_name)) {
        lose_session(r); /* the cluster map has come or changed meanwhile */
        return;
    }
    r->unsaved = r->unsaved || save_again;
    fail(all, r, why);
}

static void take_answer(struct reporters *all, struct reporter *r,
                        const struct baton_reply *reply)
{
    const enum reporter_call what = r->pending;
    const bool same_epoch = r->epoch != 0 && r->epoch == r->epoch_at_call;
    r->pending = CALL_NONE;
    if (what == CALL_OPEN && reply->status == BATON_CONFLICT) {
        /* An earlier attempt opened the session, but the cluster's reply was
         * lost. `detail` has the session's id. */
        r->session = (uint64_t)reply->detail;
    } else if (reply->status != BATON_OK) {
        take_failure(all, r, reply->message, what == CALL_SAVE && same_epoch);
    } else if (what == CALL_OPEN) {
        r->session = reply->id;
    } else if (what == CALL_CLOSE) {
        lose_session(r);
    } else if (what == CALL_LOAD && same_epoch) {
        read_from(
            all, r,
            event_cursor_read((struct bytes){reply->state, reply->state_n}));
        r->saved_ms = all->now_ms;
    }
}

/* Reporters share a libbaton client, and each sees all its events. A grant may
 * come before the session's id is known, so the namespace in its scope shows
 * whose it is. */
static void take_session_event(struct reporter *r, const struct baton_event *e)
{
    const size_t n = strlen(r->namespace_name);
    const bool leadership = e->group_scope &&
                            strncmp(e->scope, r->namespace_name, n) == 0 &&
                            e->scope[n] == '/';
    if (e->type == BATON_GRANTED && leadership) {
        set_epoch(r, e->epoch);
    } else if (e->type == BATON_LOST && leadership) {
        set_epoch(r, 0);
    } else if (e->type == BATON_LEASE_ENDED ||
               (e->type == BATON_SESSION_CLOSED && e->session == r->session)) {
        lose_session(r);
    }
}

static void take_events(struct reporters *all, uint32_t uplink)
{
    struct baton_event e;
    while (baton_poll(all->clients[uplink], 0, &e)) {
        if (e.type == BATON_DONE) {
            take_answer(all, &all->list[e.tag - 1], e.reply);
            continue;
        }
        for (uint32_t i = 0; i < all->n; i++) {
            if (all->list[i].uplink == uplink) {
                take_session_event(&all->list[i], &e);
            }
        }
    }
}

/* --- the webhook ---------------------------------------------------------- */

/* Makes the next batch, if there are events. Returns true if it has used up its
 * steps without finding any, and should be called again at once. */
static bool gather_batch(struct reporter *r)
{
    uint32_t steps = BODY_STEPS;
    struct change_event event;
    struct json_writer w;
    if (!change_reader_next(r->reader, &steps, &event)) {
        r->delivered = change_reader_status(r->reader).cursor;
        return steps == 0;
    }
    r->post.body = malloc(BODY_BYTES);
    ASSERT(r->post.body != NULL);
    json_init(&w, r->post.body, BODY_BYTES);
    json_object_begin(&w);
    json_put_text(&w, "namespace", r->namespace_name);
    json_key(&w, "events");
    json_array_begin(&w);
    do {
        json_raw(&w, event.json);
    } while (w.n + CHANGE_FRAME_BYTES_MAX < BODY_BYTES &&
             change_reader_next(r->reader, &steps, &event));
    json_array_end(&w);
    json_object_end(&w);
    const size_t n = json_finish(&w);
    ASSERT(n > 0);
    r->post.end = change_reader_status(r->reader).cursor;
    r->post.began = change_reader_status(r->reader).began;
    return false;
}

/* True if the batch may name a user who has been erased since. For example, the
 * reader began at revision 10, the batch has a user's event of revision 12, and
 * that user is erased at 15 while the POST fails. The retry then reads the
 * events again, from a history that no longer has the name. The new reader
 * begins at 15 or later, so this happens once for each erasure. */
static bool is_outdated(const struct reporter *r)
{
    const struct event_cursor forgotten = {
        .revision = change_reader_status(r->reader).forgotten,
        .index = CHANGE_WHOLE};
    return forgotten.revision > r->post.began &&
           event_cursor_is_before(r->delivered, forgotten);
}

/* Takes an attempt's outcome: advances the cursor, or schedules the retry. */
static void end_post(struct reporters *all, struct reporter *r)
{
    r->post.under_way = false;
    if (r->post.body == NULL) {
        return; /* the batch was dropped meanwhile */
    }
    if (!r->post.attempt.delivered) {
        r->post.failures += r->post.failures < FAILURES_MAX;
        r->post.due_ms =
            all->now_ms +
            webhook_pause(r->post.failures, r->post.attempt.retry_after_s)
                .usual_ms;
        return;
    }
    free(r->post.body);
    r->post.body = NULL;
    r->post.failures = 0;
    r->delivered = r->post.end;
    r->unsaved = true;
}

/* POSTs the current or the next batch, but only while the reporter's right to
 * lead lasts. Returns true if it should be called again at once. */
static bool post(struct reporters *all, struct reporter *r)
{
    const struct change_status stream = change_reader_status(r->reader);
    const struct baton_handover leadership = {
        .scope = group_of(all, r), .session = r->session, .epoch = r->epoch};
    if (stream.status != BATON_OK) {
        fail(all, r, stream.message);
        stop_reading(r);
        return false;
    }
    if (r->post.body != NULL && r->post.failures > 0 && is_outdated(r)) {
        read_from(all, r, r->delivered);
    }
    if (all->now_ms < r->post.due_ms) {
        return false;
    }
    const bool more = r->post.body == NULL && gather_batch(r);
    if (r->post.body != NULL &&
        baton_leads_ms(all->clients[r->uplink], &leadership) > 0) {
        webhook_try(backend_webhook(all->backend), r->post.body,
                    &r->post.attempt);
        r->post.under_way = true;
    }
    return more;
}

/* --- the turn ------------------------------------------------------------- */

uint64_t reporters_turn(struct reporters *all, uint64_t now_ms)
{
    uint64_t next_ms = UINT64_MAX;
    all->now_ms = now_ms;
    for (uint32_t i = 0; i < all->uplinks->n; i++) {
        if (all->clients[i] != NULL) {
            take_events(all, i);
        }
    }
    for (uint32_t i = 0; i < all->n; i++) {
        struct reporter *r = &all->list[i];
        if (r->post.under_way &&
            webhook_has_tried(backend_webhook(all->backend),
                              &r->post.attempt)) {
            end_post(all, r);
        }
        const bool more = r->reader != NULL && !r->post.under_way &&
                          !all->stopping && post(all, r);
        call_if_due(all, r);
        /* Run again at once if events are left to examine, soon during a POST,
         * and otherwise in time for the next save. */
        next_ms = min_u64(next_ms, now_ms + (more                ? 0
                                             : r->post.under_way ? POLL_MS
                                                                 : SAVE_MS));
    }
    return next_ms;
}

void reporters_stop(struct reporters *all)
{
    all->stopping = true;
}

bool reporters_are_idle(const struct reporters *all)
{
    for (uint32_t i = 0; i < all->n; i++) {
        if (all->list[i].session != 0 || all->list[i].pending != CALL_NONE) {
            return false;
        }
    }
    return true;
}

uint32_t reporters_leading(const struct reporters *all)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < all->n; i++) {
        n += all->list[i].epoch != 0;
    }
    return n;
}
