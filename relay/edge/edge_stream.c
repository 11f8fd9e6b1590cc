/* edge_stream.c - serves GET /v1/watch. It reads a change stream
 * (relay/api/watch/change_stream.h), and writes the changes to the app's
 * backend as server-sent events. edge.h tells the story.
 *
 * A stream writes a batch of events only after its connection has accepted the
 * previous one, so a slow client costs one batch of memory. The streams are
 * served in rotation, within a time slice of each turn.
 *
 * No stream writes while the relay's copy of the cluster's list of revoked
 * tokens (the revocations) is old. So a revoked token gets no further event,
 * and silence tells the client that the cluster is out of reach. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "client/system.h"
#include "host/clock.h"
#include "proto/codec.h"
#include "relay/api/watch/change_stream.h"
#include "relay/edge/edge_inner.h"

/* A batch ends after this many bytes, or steps of the reader. The steps limit
 * the time of a reader that skips most changes. */
#define BATCH_BYTES 32768
#define BATCH_STEPS 4096
/* Without changes, each stream is still checked this often for reasons to
 * end. */
#define CHECK_MS 100
/* Changes gather for this long, so that a busy namespace costs each stream one
 * write for many. */
#define GATHER_MS 5
/* An idle stream writes a keep-alive comment this often. */
#define ALIVE_MS 1000
/* A stream waits for an unreachable cluster as long as other requests do. */
#define CLUSTER_WAIT_MS 6000
/* A stream ends if its client reads nothing for this long. */
#define BLOCKED_MS 60000

struct edge_stream {
    enum edge_user kind;
    struct http_conn *conn;
    struct list_node node;
    struct list_node in_ready;
    struct token_grant grant;
    struct share_hold stream_share;
    struct share_hold descriptor;
    const struct uplink *uplink;
    struct change_query query;
    /* NULL until the token has been checked against up-to-date revocations. */
    struct change_reader *reader;
    bool begun;          /* the answer's head was sent */
    uint64_t judged_n;   /* for edge_token_recheck() */
    uint64_t wrote_ms;   /* the last write, or at first the request's arrival */
    uint64_t reached_ms; /* when the cluster was last within reach */
};

/* --- the end -------------------------------------------------------------- */

static void free_stream(struct edge *e, struct edge_stream *s)
{
    change_reader_close(s->reader);
    list_remove(&s->node);
    list_remove(&s->in_ready);
    resource_release(&s->stream_share);
    resource_release(&s->descriptor);
    e->counts.streams--;
    free(s);
}

static void refuse(struct edge *e, struct http_conn *conn,
                   struct edge_verdict v)
{
    char *json = backend_error(v.status, v.text);
    const size_t n = strlen(json);
    /* The newline replaces the NUL, since the body is sent by length. */
    json[n] = '\n';
    e->counts.requests_failed++;
    http_answer(conn, &(struct http_answer){.status = v.code,
                                            .type = "application/json",
                                            .body = {(uint8_t *)json, n + 1}});
    free(json);
}

/* Writes the last event. It has the fields of the error's JSON object, whose
 * opening brace is skipped. */
static void put_end(struct edge_stream *s, struct edge_verdict v)
{
    char *json = backend_error(v.status, v.text);
    char *frame = NULL;
    const int n = asprintf(
        &frame, "event: end\ndata: {\"type\":\"end\",\"code\":%u,%s\n\n",
        v.code, json + 1);
    ASSERT(n > 0);
    http_answer_more(s->conn, codec_text(frame));
    free(frame);
    free(json);
}

/* Sends the client the reason, as an HTTP error or a last event, and frees the
 * stream. */
static void end(struct edge *e, struct edge_stream *s, struct edge_verdict v)
{
    if (!s->begun) {
        refuse(e, s->conn, v);
    } else {
        put_end(s, v);
        http_answer_end(s->conn);
    }
    /* If the HTTP client has stopped reading, its unsent output would delay the
     * relay's exit. */
    if (s->begun && http_is_blocked(s->conn)) {
        (void)shutdown(http_socket(s->conn), SHUT_RDWR);
    }
    free_stream(e, s);
}

/* --- reasons to end ------------------------------------------------------- */

/* True if both the changes and the revocations are up to date, so that the
 * stream may write. */
static bool reaches_cluster(const struct edge_stream *s, uint64_t now_ms)
{
    const struct revocations *list = &s->uplink->revocations;
    /* A change stream has its own connections to the cluster, so it may lag
     * although the relay's other calls succeed. */
    if (s->reader != NULL && change_reader_status(s->reader).lags) {
        return false;
    }
    /* Old nodes have no revocations, so the hub must say whether a majority
     * answers. */
    if (list->unsupported) {
        return !hub_is_stale(s->uplink->hub);
    }
    /* A new stream needs all revocations up to its request's arrival. A running
     * one only needs the updates to keep coming. */
    return s->reader == NULL ? revocations_cover(list, s->wrote_ms)
                             : revocations_keep_up(list, now_ms);
}

/* The status is OK if the stream may go on. */
static struct edge_verdict reason_to_end(struct edge *e, struct edge_stream *s,
                                         char buffer[TOKEN_WHY_BYTES],
                                         uint64_t now_ms)
{
    const char *token_error =
        edge_token_recheck(e, &s->grant, &s->judged_n, buffer);
    const struct change_status changes = s->reader != NULL
                                             ? change_reader_status(s->reader)
                                             : (struct change_status){0};
    if (token_error != NULL) {
        return (struct edge_verdict){401, BATON_NOT_ALLOWED, token_error};
    }
    if (e->draining) {
        return (struct edge_verdict){503, BATON_UNAVAILABLE,
                                     "this relay is stopping: try another one"};
    }
    if (changes.status != BATON_OK) {
        return (struct edge_verdict){changes.status == BATON_NOT_ALLOWED ? 403
                                                                         : 503,
                                     changes.status, changes.message};
    }
    /* A running stream counts from its last contact with the cluster, and a new
     * one from its request's arrival. */
    if (now_ms >= (s->begun ? s->reached_ms : s->wrote_ms) + CLUSTER_WAIT_MS) {
        return (struct edge_verdict){
            503, BATON_NO_QUORUM,
            "no majority of the cluster answers this relay: try another one"};
    }
    if (now_ms >= s->wrote_ms + BLOCKED_MS) {
        return (struct edge_verdict){503, BATON_BUSY,
                                     "the stream wasn't read for a minute"};
    }
    return (struct edge_verdict){200, BATON_OK, ""};
}

/* --- output --------------------------------------------------------------- */

static void begin(struct edge_stream *s)
{
    /* The header turns off nginx's buffering. `retry` sets the client's delay
     * before it reconnects, in ms. */
    http_answer_begin(
        s->conn, &(struct http_answer){.status = 200,
                                       .type = "text/event-stream",
                                       .headers = "x-accel-buffering: no\r\n",
                                       .body = codec_text("retry: 1000\n\n"),
                                       .last = true});
    s->begun = true;
}

/* Writes a keep-alive comment, with the stream's cursor as its id. A client
 * with few events then resumes from a recent revision, which spares a long
 * search of the history. */
static size_t write_alive(const struct edge_stream *s, char *batch)
{
    char id[CHANGE_ID_BYTES];
    const struct event_cursor cursor = change_reader_status(s->reader).cursor;
    if (cursor.revision == 0) {
        return (size_t)snprintf(batch, BATCH_BYTES, ": alive\n\n");
    }
    event_cursor_write(cursor, id);
    return (size_t)snprintf(batch, BATCH_BYTES, ": alive\nid: %s\n\n", id);
}

/* Returns true if more is ready. */
static bool write_batch(struct edge *e, struct edge_stream *s, uint64_t now_ms)
{
    char batch[BATCH_BYTES + CHANGE_FRAME_BYTES_MAX];
    size_t n = 0;
    uint32_t steps = BATCH_STEPS;
    struct change_event event;
    while (n < BATCH_BYTES && change_reader_next(s->reader, &steps, &event)) {
        memcpy(batch + n, event.frame.data, event.frame.n);
        n += event.frame.n;
        e->counts.stream_events++;
    }
    if (n == 0 && now_ms >= s->wrote_ms + ALIVE_MS) {
        n = write_alive(s, batch);
    }
    if (n > 0) {
        http_answer_more(s->conn, (struct bytes){(uint8_t *)batch, n});
        http_flush(s->conn);
        s->wrote_ms = now_ms;
    }
    return n >= BATCH_BYTES || steps == 0;
}

/* Takes the stream one step further: ends it, opens its reader, or writes a
 * batch. Returns true if more work is ready. May free the stream. */
static bool serve(struct edge *e, struct edge_stream *s, uint64_t now_ms)
{
    char buffer[TOKEN_WHY_BYTES];
    const bool reaches = reaches_cluster(s, now_ms);
    s->reached_ms = reaches ? now_ms : s->reached_ms;
    const struct edge_verdict v = reason_to_end(e, s, buffer, now_ms);
    if (v.status != BATON_OK) {
        end(e, s, v);
        return false;
    }
    if (!reaches) {
        return false;
    }
    if (s->reader == NULL) {
        s->reader = change_reader_open(e->o.change_streams,
                                       s->grant.namespace_name, &s->query);
        return true;
    }
    if (!s->begun && change_reader_status(s->reader).accepted) {
        begin(s);
    }
    if (s->begun && http_is_blocked(s->conn)) {
        http_want_room(s->conn);
        return false;
    }
    return s->begun && write_batch(e, s, now_ms);
}

/* --- the edge's side ------------------------------------------------------ */

static void make_ready(struct edge *e, struct edge_stream *s)
{
    if (!list_is_in(&s->in_ready)) {
        list_append(&e->streams.ready, &s->in_ready);
    }
}

/* `news` is a counter that all change streams share, so it doesn't say which
 * stream has output. All are therefore woken together: soon if the counter has
 * moved, and otherwise after CHECK_MS. */
uint64_t edge_stream_turn(struct edge *e, uint64_t now_ms)
{
    if (e->counts.streams == 0) {
        return UINT64_MAX;
    }
    const uint64_t news = change_streams_count(e->o.change_streams).news;
    const uint64_t until_us = host_now_us() + 2 * e->slice.us;
    if (now_ms >= e->streams.woken_ms +
                      (news != e->streams.news ? GATHER_MS : CHECK_MS)) {
        e->streams.woken_ms = now_ms;
        e->streams.news = news;
        for (struct list_node *n = list_first(&e->streams.all); n != NULL;
             n = list_after(&e->streams.all, n)) {
            make_ready(e, LIST_OWNER(n, struct edge_stream, node));
        }
    }
    for (struct list_node *n = list_first(&e->streams.ready); n != NULL;
         n = list_first(&e->streams.ready)) {
        struct edge_stream *s = LIST_OWNER(n, struct edge_stream, in_ready);
        /* clang-tidy can't follow this step in list_remove(). */
        e->streams.ready.head.next = n->next;
        list_remove(n);
        if (serve(e, s, now_ms)) {
            make_ready(e, s);
        }
        if (host_now_us() >= until_us) {
            return now_ms;
        }
    }
    return e->streams.woken_ms +
           (news != e->streams.news ? GATHER_MS : CHECK_MS);
}

void edge_stream_event(struct edge *e, const struct http_event *event)
{
    if (event->type == HTTP_ROOM) {
        make_ready(e, event->user);
    } else {
        ASSERT(event->type == HTTP_GONE);
        free_stream(e, event->user);
    }
}

/* A stream counts against the share of the first user that its query names, or
 * else of the token's user. */
static struct share_owner owner_of(const struct token_grant *grant,
                                   const struct change_query *query)
{
    return (struct share_owner){
        grant->namespace_name, query->names_n > 0 ? query->names : grant->user};
}

void edge_stream_open(struct edge *e, const struct http_event *incoming,
                      const struct token_grant *grant)
{
    const struct uplinks *uplinks = e->o.uplinks;
    const char *name = grant->namespace_name;
    char error[CHANGE_ERROR_BYTES];
    struct change_query query;
    struct edge_verdict v = {200, BATON_OK, ""};
    if (!change_query_read(incoming->request->target, &query, error)) {
        v = (struct edge_verdict){400, BATON_INVALID, error};
    } else if (!resource_allows(&e->shares.streams, owner_of(grant, &query),
                                1)) {
        v = (struct edge_verdict){
            503, BATON_BUSY,
            "this relay has too many streams: try another one"};
    } else if (!resource_allows(&e->shares.descriptors,
                                edge_namespace_owner(grant), 1)) {
        v = (struct edge_verdict){503, BATON_BUSY, EDGE_FULL_TEXT};
    }
    if (v.status != BATON_OK) {
        refuse(e, incoming->conn, v);
        return;
    }
    query.after = event_cursor_read(
        codec_text(incoming->request->headers[HEADER_LAST_EVENT_ID]));
    struct edge_stream *s = malloc(sizeof *s);
    ASSERT(s != NULL);
    *s = (struct edge_stream){
        .kind = EDGE_STREAM,
        .conn = incoming->conn,
        .grant = *grant,
        .uplink = &uplinks->all[uplinks_find(uplinks, name)],
        .query = query,
        .judged_n = UINT64_MAX, /* forces a first check for revocation */
        .wrote_ms = client_now_ms(),
    };
    resource_hold(&e->shares.streams, owner_of(grant, &query), 1,
                  &s->stream_share);
    resource_hold(&e->shares.descriptors, edge_namespace_owner(grant), 1,
                  &s->descriptor);
    http_set_user(s->conn, s);
    list_append(&e->streams.all, &s->node);
    make_ready(e, s);
    e->counts.streams++;
}
