#include "sim/relay/relay_http.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/codec.h"
#include "relay/api/watch/change_stream.h"
#include "relay/edge/edge_inner.h"
#include "sim/relay/system.h"

/* A watch is blocked while so many of its bytes are under way. It's small, so
 * that readers fall behind their feed. */
#define WINDOW_BYTES 2048u

/* A request, until its answer is complete. Its stream's users[1] points to
 * it. */
struct http_conn {
    struct sim_stream *stream;
    struct backend_job *job; /* of a POST; else NULL */
    void *user;              /* of a watch; else NULL */
};

static void end_request(struct http_conn *c)
{
    c->stream->users[1] = NULL;
    free(c);
}

/* --- in place of transport/http/ and the tokens --------------------------- */

void http_set_user(struct http_conn *c, void *user)
{
    c->user = user;
}

void http_answer_more(struct http_conn *c, struct bytes part)
{
    const bool sent =
        sim_net_send(relay_system_now()->world->net, c->stream, 1, part);
    ASSERT(sent || !c->stream->open[1]);
}

void http_answer_begin(struct http_conn *c, const struct http_answer *a)
{
    char *text = NULL;
    const int n = asprintf(&text, "%u\n%.*s", a->status, (int)a->body.n,
                           (const char *)a->body.data);
    ASSERT(n > 0);
    http_answer_more(c, codec_text(text));
    free(text);
}

/* The edge still asks whether `c` is blocked, so it lasts until the reader
 * closes its stream. */
void http_answer_end(struct http_conn *c)
{
    c->user = NULL;
}

void http_answer(struct http_conn *c, const struct http_answer *a)
{
    http_answer_begin(c, a);
    end_request(c);
}

/* Each part is sent at once. */
void http_flush(struct http_conn *c)
{
    (void)c;
}

bool http_is_blocked(const struct http_conn *c)
{
    return c->stream->queued[1] >= WINDOW_BYTES;
}

void http_want_room(struct http_conn *c)
{
    c->stream->wants_room[1] = true;
}

int http_socket(const struct http_conn *c)
{
    (void)c;
    return -1;
}

/* Simulated tokens neither expire nor are revoked. */
const char *edge_token_recheck(struct edge *e, const struct token_grant *grant,
                               uint64_t *judged_n, char buffer[TOKEN_WHY_BYTES])
{
    (void)grant;
    *judged_n = e->o.uplinks->all[0].revocations.read_n;
    buffer[0] = 0;
    return NULL;
}

/* --- requests ------------------------------------------------------------- */

/* As the kernel does, this goes on counting while the relay is paused. */
static struct caller_state look_at(void *caller)
{
    const struct sim_stream *s = ((const struct http_conn *)caller)->stream;
    const uint64_t now_us = relay_system_now()->world->now_us;
    const bool is_reset = s->reset_us[0] != 0 && s->reset_us[0] <= now_us;
    return (struct caller_state){.closed = !s->open[1] || is_reset,
                                 .waited_ms =
                                     (now_us - s->frame_us[0]) / SIM_MS};
}

/* Frees `json`. */
static void answer(struct http_conn *c, uint32_t status, char *json)
{
    http_answer(
        c, &(struct http_answer){.status = status, .body = codec_text(json)});
    free(json);
}

static void take_request(struct edge *e, const struct process_input *in,
                         const struct token_grant *grant)
{
    struct http_conn *c = calloc(1, sizeof *c);
    char *target = process_text(in->body);
    ASSERT(c != NULL && target != NULL);
    char *body = strchr(target, '\n');
    ASSERT(body != NULL);
    *body++ = 0;
    c->stream = in->stream;
    c->stream->users[1] = c;
    if (e->draining) {
        answer(c, 503, backend_error(BATON_UNAVAILABLE, "it stops"));
    } else if (strncmp(target, EDGE_WATCH_PATH, strlen(EDGE_WATCH_PATH)) == 0) {
        const struct http_request request = {
            .target = target, .headers[HEADER_LAST_EVENT_ID] = body};
        edge_stream_open(
            e, &(struct http_event){.conn = c, .request = &request}, grant);
    } else {
        const struct backend_request q = {.path = request_path(target),
                                          .grant = grant,
                                          .body = codec_text(body),
                                          .caller = c,
                                          .caller_state = look_at};
        c->job = backend_start(e->o.backend, &q);
    }
    free(target);
}

/* As in the edge, a POST that doesn't wait keeps its caller. */
static void take_close(struct edge *e, struct http_conn *c)
{
    if (c->user != NULL) {
        edge_stream_event(
            e, &(struct http_event){.type = HTTP_GONE, .user = c->user});
    }
    if (c->job != NULL && !backend_job_waits(c->job)) {
        return;
    }
    if (c->job != NULL) {
        backend_abandon(c->job);
    }
    end_request(c);
}

void relay_http_take(struct edge *e, const struct process_input *in,
                     const struct token_grant *grant)
{
    struct http_conn *c = in->stream->users[1];
    if (in->type == PROCESS_FRAME) {
        ASSERT(c == NULL);
        take_request(e, in, grant);
    } else if (c != NULL && in->type == PROCESS_DOWN) {
        take_close(e, c);
    } else if (c != NULL && in->type == PROCESS_ROOM && c->user != NULL) {
        edge_stream_event(
            e, &(struct http_event){.type = HTTP_ROOM, .user = c->user});
    }
}

/* --- the relay's side ----------------------------------------------------- */

struct edge *relay_http_open(struct uplinks *uplinks, struct backend *backend)
{
    struct edge *e = calloc(1, sizeof *e);
    ASSERT(e != NULL);
    e->o.uplinks = uplinks;
    e->o.backend = backend;
    e->o.change_streams = change_streams_open(uplinks, backend);
    resource_init(&e->shares.streams, share_among_users(EDGE_STREAMS_MAX));
    resource_init(&e->shares.descriptors, share_among_users(EDGE_STREAMS_MAX));
    list_init(&e->streams.all);
    list_init(&e->streams.ready);
    return e;
}

/* Feeds and requests have no end, like the backend. */
void relay_http_close(struct edge *e)
{
    free(e);
}

uint64_t relay_http_turn(struct edge *e, struct slice now)
{
    struct backend_answer a;
    while (backend_next_answer(e->o.backend, &a)) {
        answer(a.caller, a.status, a.json);
    }
    e->slice = now;
    const uint64_t next_ms =
        change_streams_turn(e->o.change_streams, now.now_ms);
    return min_u64(next_ms, edge_stream_turn(e, now.now_ms));
}

void relay_http_drain(struct edge *e, uint64_t until_ms)
{
    e->draining = true;
    backend_stop(e->o.backend, until_ms);
}
