#include "sim/relay/server.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/relay/relay_world.h"

#define TIMEOUT_MS 3000u
#define RETRY_MS   300u
#define RENEW_MS   1000u
#define TTL_MS     5000u
/* the mean time between two writes or messages */
#define DATA_MS 300u
/* renewals after which it closes its session, or uses another relay */
#define CLOSE_PERMILLE 30u
#define MOVE_PERMILLE  100u

#define HTTP_OK          200
#define HTTP_WRONG       400
#define HTTP_TOO_LONG    413
#define HTTP_GONE        410
#define HTTP_UNAVAILABLE 503

const struct server *server_at(const struct sim_world *w, uint32_t number)
{
    ASSERT(number < w->options.servers_n);
    return (const struct server *)relay_world_at(w->relays,
                                                 SIM_HOST_OF_SERVER(number));
}

static struct page_oracle *oracle_of(const struct server *s)
{
    return s->process.world->relays->oracle;
}

/* --- requests ------------------------------------------------------------- */

static void transmit(const struct server *s, const struct server_request *r)
{
    (void)sim_net_send(s->process.world->net, r->stream, 0,
                       codec_text(r->text));
}

static void ask(struct server *s, struct server_request *r)
{
    if (r->stream == NULL) {
        r->stream = process_dial_relay(&s->process, r->relay);
    } else {
        transmit(s, r);
    }
    r->waits = true;
    r->sent_ms = s->process.now_ms;
    r->due_ms = r->sent_ms + TIMEOUT_MS;
}

static void move_on(struct server *s, struct server_request *r)
{
    process_close(&s->process, &r->stream);
    r->waits = false;
    r->relay++;
}

static void retry(struct server *s, struct server_request *r)
{
    move_on(s, r);
    r->due_ms = s->process.now_ms + RETRY_MS;
}

static void ask_lead(struct server *s)
{
    struct sim_random *random = &s->process.client->random;
    struct server_request *r = &s->lead;
    const bool load = process_has_load(&s->process);
    if (load && sim_chance(random, MOVE_PERMILLE)) {
        move_on(s, r);
    }
    if (s->session[0] == 0) {
        (void)snprintf(r->text, sizeof r->text,
                       "/v1/sessions\n{\"op\":\"open\",\"user\":\"u%u\","
                       "\"device\":\"s%u\",\"ttl_ms\":%u,\"priority\":%d}",
                       s->author.user, s->process.number, TTL_MS,
                       (int)sim_below(random, 3) * 100 - 100);
        ask(s, r);
        return;
    }
    const bool closes = load && sim_chance(random, CLOSE_PERMILLE);
    (void)snprintf(r->text, sizeof r->text,
                   "/v1/sessions\n{\"op\":\"%s\",\"session\":\"%s\"}",
                   closes ? "close" : "renew", s->session);
    if (closes) {
        s->session[0] = 0;
        s->until_ms = 0;
    }
    ask(s, r);
}

/* A note's number is also its id, and its place in the writer's order. */
static void make_note(struct server *s)
{
    struct sim_random *random = &s->process.client->random;
    struct server_request *r = &s->data;
    const enum page_note_kind kind =
        sim_chance(random, 750) ? NOTE_WRITE : NOTE_MESSAGE;
    const uint32_t key = s->process.number % NOTE_KEYS;
    char what[64] = "/v1/send\n{\"data\"";
    if (kind == NOTE_WRITE) {
        (void)snprintf(what, sizeof what,
                       "/v1/state\n{\"op\":\"set\",\"key\":\"%s\",\"value\"",
                       note_key_name(key).text);
    }
    s->note = page_oracle_note(oracle_of(s), &s->author, kind,
                               kind == NOTE_WRITE ? key : 0);
    char order[64] = "";
    if (s->process.number == 0) {
        (void)snprintf(order, sizeof order,
                       ",\"writer\":\"w%u\",\"sequence\":%u", s->author.id,
                       s->note);
    }
    (void)snprintf(r->text, sizeof r->text,
                   "%s:%u,\"id\":\"%u\",\"%s\":\"%s\"%s}", what, s->note,
                   s->note, relay_is_room(s->author.user) ? "room" : "user",
                   relay_user_name(s->author.user).word, order);
}

static void ask_data(struct server *s)
{
    if (s->note == 0 && process_has_load(&s->process)) {
        make_note(s);
    }
    if (s->note != 0) {
        ask(s, &s->data);
    } else {
        s->data.due_ms = s->process.now_ms + RENEW_MS;
    }
}

/* --- answers -------------------------------------------------------------- */

static uint64_t number_in(const json_t *answer, const char *field)
{
    return (uint64_t)json_integer_value(json_object_get(answer, field));
}

/* An earlier answer's promise holds, whatever later ones say. */
static void take_lead(struct server *s, long status, const json_t *answer)
{
    const char *session = json_string_value(json_object_get(answer, "session"));
    const uint64_t leads_ms = number_in(answer, "leads_ms");
    s->lead.due_ms = s->process.now_ms + RENEW_MS;
    if (status == HTTP_GONE) {
        s->session[0] = 0;
    } else if (session != NULL) {
        (void)snprintf(s->session, sizeof s->session, "%s", session);
    }
    if (leads_ms > 0) {
        s->process.world->coverage.server_leads++;
        s->epoch = number_in(answer, "epoch");
        s->until_ms = max_u64(s->until_ms, s->lead.sent_ms + leads_ms);
        page_oracle_rights(oracle_of(s), s->author.host);
    }
}

static void take_data(struct server *s, long status, const json_t *answer)
{
    if (status == HTTP_OK) {
        s->process.world->coverage.server_writes++;
        page_oracle_acknowledged(oracle_of(s), s->note,
                                 number_in(answer, "revision"));
    }
    s->note = 0;
    s->data.due_ms = process_sometime_ms(&s->process, DATA_MS);
}

static void take_answer(struct server *s, struct server_request *r,
                        struct bytes body)
{
    char text[1024];
    char *json = NULL;
    (void)snprintf(text, sizeof text, "%.*s", (int)body.n,
                   (const char *)body.data);
    const long status = strtol(text, &json, 10);
    json_t *answer = json_loads(json, 0, NULL);
    ASSERT(answer != NULL);
    ASSERT(status != HTTP_WRONG && status != HTTP_TOO_LONG);
    process_log(&s->process, "%s: %ld %s", strchr(r->text, '\n') + 1, status,
                json + 1);
    r->waits = false;
    if (status == HTTP_UNAVAILABLE) {
        retry(s, r);
    } else if (r == &s->lead) {
        take_lead(s, status, answer);
    } else {
        take_data(s, status, answer);
    }
    json_decref(answer);
}

/* --- the process ---------------------------------------------------------- */

static void take(struct sim_process *p, const struct process_input *in)
{
    struct server *s = (struct server *)p;
    struct server_request *r =
        in->stream == s->lead.stream ? &s->lead : &s->data;
    if (in->stream != r->stream) {
        return;
    }
    if (in->type == PROCESS_UP) {
        transmit(s, r);
    } else if (in->type == PROCESS_FRAME) {
        take_answer(s, r, in->body);
    } else if (in->type == PROCESS_DOWN) {
        retry(s, r);
    }
}

/* True if the next request is due. Ends one that has timed out. */
static bool is_due(struct server *s, struct server_request *r)
{
    if (r->waits && s->process.now_ms >= r->due_ms) {
        retry(s, r);
    }
    return s->process.now_ms >= r->due_ms;
}

static uint64_t turn(struct sim_process *p)
{
    struct server *s = (struct server *)p;
    if (is_due(s, &s->lead)) {
        ask_lead(s);
    }
    if (is_due(s, &s->data)) {
        ask_data(s);
    }
    return min_u64(s->lead.due_ms, s->data.due_ms);
}

static void start(struct sim_process *p)
{
    struct server *s = (struct server *)p;
    *s = (struct server){
        .process = *p, .lead.relay = p->number, .data.relay = p->number};
    const struct sim_options *o = &p->world->options;
    const bool in_room = o->rooms_n > 0 && p->number == 0;
    s->author =
        page_oracle_author(oracle_of(s), p->client->host,
                           in_room ? RELAY_ROOM(0) : p->number % o->users_n);
    s->lead.due_ms = in_room ? UINT64_MAX : 0;
}

/* Its session ends by its TTL. */
static void stop(struct sim_process *p)
{
    p->exits = true;
}

const struct process_kind server_kind = {
    sizeof(struct server), start, NULL, stop, take, turn};
