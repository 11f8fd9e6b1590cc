#include "relay/webhook/reporter.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/names/slot_names.h"
#include "client/system.h"
#include "host/log/log.h"
#include "proto/codec.h"
#include "proto/text/digits.h"
#include "proto/text/json.h"

#define PLACE_KEY HUB_OWN_KEYS "webhook"
/* Common servers refuse a JSON body of more than 100 kB. */
#define BODY_BYTES 65536
#define BODY_STEPS 4096
#define ASK_MS     2000 /* the timeout of a call to the cluster */
#define RETRY_MS   1000
/* The webhook's thread doesn't wake the loop. */
#define POLL_MS 5
#define SAVE_MS 500
/* Without events, the cursor is saved only so that it stays in the history. */
#define QUIET_SAVE_MS 60000
#define FAILURES_MAX  7 /* for the longest pause */

enum reporter_ask {
    ASK_NONE,
    ASK_OPEN,
    ASK_LOAD,
    ASK_SAVE,
    ASK_CLOSE,
};

struct reporter {
    const char *name; /* of the namespace */
    uint32_t uplink;
    char tab[2 * 8 + 1]; /* empty: the next session needs a new name */
    uint64_t session;
    uint64_t epoch;           /* 0: it doesn't lead */
    enum reporter_ask asking; /* one call to the cluster at a time */
    uint64_t asking_epoch;
    uint64_t ask_ms; /* the earliest time for the next one */
    struct change_reader *reader;
    struct event_cursor delivered;
    bool unsaved; /* events were delivered since the last save began */
    uint64_t saved_ms;
    struct {
        char *body; /* NULL: none waits or is under way */
        struct event_cursor end;
        uint64_t began; /* as in the reader's status */
        bool runs;
        struct webhook_attempt attempt;
        uint32_t failures;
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
    bool stops;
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
    /* No user has the empty name, so this is no user's slot. */
    slot_names_hash(SLOT_GROUP_PREFIX, (const char *const[]){"", c->mesh},
                    all->group);
    for (uint32_t i = 0; i < all->n; i++) {
        all->list[i].name = c->reported[i];
        all->list[i].uplink = uplinks_find(uplinks, c->reported[i]);
    }
    return all;
}

static struct baton_scope group_of(const struct reporters *all,
                                   const struct reporter *r)
{
    return (struct baton_scope){r->name, all->group, NULL};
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
    const struct change_query query = {
        .types = all->config->reported_types, .after = cursor, .patient = true};
    stop_reading(r);
    r->reader = change_reader_open(all->streams, r->name, &query);
    r->delivered = cursor;
}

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

/* A stopping relay doesn't retry: its lease ends the session. */
static void fail(struct reporters *all, struct reporter *r, const char *why)
{
    r->ask_ms = all->now_ms + RETRY_MS;
    if (all->stops) {
        lose_session(r);
    } else if (log_is_due(&all->next_log_ms, all->now_ms)) {
        log_write(LOG_WARN,
                  "webhook_events_wait namespace=\"%s\" why=\"%s\" "
                  "action=\"check the cluster, and this relay's role in it\"",
                  r->name, why);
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
        .scope = {r->name, all->group, SLOT_DEVICE}, .tab = r->tab};
    return baton_session_open(all->clients[r->uplink], call, &o, NULL);
}

static enum baton_status save_place(struct reporters *all, struct reporter *r,
                                    const struct baton_call *call)
{
    char id[CHANGE_ID_BYTES];
    event_cursor_write(r->delivered, id);
    const struct baton_write write = {.scope = group_of(all, r),
                                      .key = PLACE_KEY,
                                      .value = id,
                                      .value_n = strlen(id),
                                      .epoch = r->epoch};
    r->unsaved = false;
    r->saved_ms = all->now_ms;
    return baton_key_set(all->clients[r->uplink], call, &write, NULL);
}

static enum baton_status call_cluster(struct reporters *all, struct reporter *r,
                                      enum reporter_ask what)
{
    struct baton *b = all->clients[r->uplink];
    const struct baton_call call = {.tag = (uint64_t)(r - all->list) + 1,
                                    .timeout_ms = ASK_MS};
    const struct baton_read read = {.scope = group_of(all, r),
                                    .key = PLACE_KEY};
    switch (what) {
    case ASK_OPEN:
        return open_session(all, r, &call);
    case ASK_LOAD:
        return baton_key_get(b, &call, &read, NULL);
    case ASK_SAVE:
        return save_place(all, r, &call);
    case ASK_CLOSE:
        return baton_session_close(b, &call, r->session, NULL, 0);
    case ASK_NONE:
        break;
    }
    return BATON_OK;
}

static enum reporter_ask next_ask(const struct reporters *all,
                                  const struct reporter *r)
{
    if (r->session == 0) {
        return all->stops ? ASK_NONE : ASK_OPEN;
    }
    if (all->stops) {
        return r->post.runs ? ASK_NONE : r->unsaved ? ASK_SAVE : ASK_CLOSE;
    }
    if (r->reader == NULL) {
        return r->epoch != 0 ? ASK_LOAD : ASK_NONE;
    }
    return all->now_ms >= r->saved_ms + (r->unsaved ? SAVE_MS : QUIET_SAVE_MS)
               ? ASK_SAVE
               : ASK_NONE;
}

static void ask(struct reporters *all, struct reporter *r)
{
    const enum reporter_ask what = next_ask(all, r);
    if (what == ASK_NONE || r->asking != ASK_NONE ||
        (all->now_ms < r->ask_ms && !all->stops)) {
        return;
    }
    if (what == ASK_OPEN) {
        r->uplink = uplinks_find(all->uplinks, r->name);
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
    r->asking = what;
    r->asking_epoch = r->epoch;
}

static void take_failure(struct reporters *all, struct reporter *r,
                         const char *why, bool save_again)
{
    if (r->uplink != uplinks_find(all->uplinks, r->name)) {
        lose_session(r); /* the cluster map has come or changed meanwhile */
        return;
    }
    r->unsaved = r->unsaved || save_again;
    fail(all, r, why);
}

static void take_answer(struct reporters *all, struct reporter *r,
                        const struct baton_reply *reply)
{
    const enum reporter_ask what = r->asking;
    const bool same_tenure = r->epoch != 0 && r->epoch == r->asking_epoch;
    r->asking = ASK_NONE;
    if (what == ASK_OPEN && reply->status == BATON_CONFLICT) {
        /* An earlier attempt opened it, but its answer was lost. */
        r->session = (uint64_t)reply->detail;
    } else if (reply->status != BATON_OK) {
        take_failure(all, r, reply->message, what == ASK_SAVE && same_tenure);
    } else if (what == ASK_OPEN) {
        r->session = reply->id;
    } else if (what == ASK_CLOSE) {
        lose_session(r);
    } else if (what == ASK_LOAD && same_tenure) {
        read_from(
            all, r,
            event_cursor_read((struct bytes){reply->state, reply->state_n}));
        r->saved_ms = all->now_ms;
    }
}

/* A grant may come before the session's id, so the scope tells whose it is. */
static void take_news(struct reporter *r, const struct baton_event *e)
{
    const size_t n = strlen(r->name);
    const bool leadership = e->group_scope &&
                            strncmp(e->scope, r->name, n) == 0 &&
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
                take_news(&all->list[i], &e);
            }
        }
    }
}

/* --- the webhook ---------------------------------------------------------- */

/* Makes the next body, if there are events. True: call it again at once. */
static bool gather(struct reporter *r)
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
    json_put_text(&w, "namespace", r->name);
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

/* True if the body may name a user who has been forgotten. */
static bool is_outdated(const struct reporter *r)
{
    const struct event_cursor forgotten = {
        .revision = change_reader_status(r->reader).forgotten,
        .index = CHANGE_WHOLE};
    return forgotten.revision > r->post.began &&
           event_cursor_is_before(r->delivered, forgotten);
}

static void end_post(struct reporters *all, struct reporter *r)
{
    r->post.runs = false;
    if (r->post.body == NULL) {
        return; /* the tenure ended meanwhile */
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

/* Returns true if it should be called again at once. */
static bool post(struct reporters *all, struct reporter *r)
{
    const struct change_status stream = change_reader_status(r->reader);
    const struct baton_handover tenure = {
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
    const bool more = r->post.body == NULL && gather(r);
    if (r->post.body != NULL &&
        baton_leads_ms(all->clients[r->uplink], &tenure) > 0) {
        webhook_try(backend_webhook(all->backend), r->post.body,
                    &r->post.attempt);
        r->post.runs = true;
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
        if (r->post.runs && webhook_has_tried(backend_webhook(all->backend),
                                              &r->post.attempt)) {
            end_post(all, r);
        }
        const bool more =
            r->reader != NULL && !r->post.runs && !all->stops && post(all, r);
        ask(all, r);
        next_ms = min_u64(next_ms, now_ms + (more           ? 0
                                             : r->post.runs ? POLL_MS
                                                            : SAVE_MS));
    }
    return next_ms;
}

void reporters_stop(struct reporters *all)
{
    all->stops = true;
}

bool reporters_are_idle(const struct reporters *all)
{
    for (uint32_t i = 0; i < all->n; i++) {
        if (all->list[i].session != 0 || all->list[i].asking != ASK_NONE) {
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
