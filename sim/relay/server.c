#include "sim/relay/server.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "sim/relay/relay_world.h"

#define TIMEOUT_MS 3000u
#define RENEW_MS   1000u
#define TTL_MS     5000u
/* the mean time between two writes or messages */
#define DATA_MS 300u
/* renewals after which it closes its session, or uses another relay */
#define CLOSE_PERMILLE 30u
#define MOVE_PERMILLE  100u

const struct server *server_at(const struct sim_world *w, uint32_t number)
{
    ASSERT(number < w->options.servers_n);
    return (const struct server *)relay_world_at(w->relays,
                                                 SIM_HOST_OF_SERVER(number));
}

uint32_t server_libraries_n(const struct sim_world *w)
{
    return w->options.servers_n * w->options.libraries_n;
}

const struct library *server_library(const struct sim_world *w, uint32_t number)
{
    const uint32_t each = w->options.libraries_n;
    ASSERT(each > 0);
    return &server_at(w, number / each)->libraries[number % each];
}

static struct page_oracle *oracle_of(const struct server *s)
{
    return s->process.world->relays->oracle;
}

/* --- requests ------------------------------------------------------------- */

static void ask_lead(struct server *s)
{
    struct sim_random *random = &s->process.client->random;
    struct relay_route *r = &s->lead;
    const bool load = process_has_load(&s->process);
    if (load && sim_chance(random, MOVE_PERMILLE)) {
        relay_route_retry(r);
    }
    if (s->session[0] == 0) {
        (void)snprintf(r->text, sizeof r->text,
                       "/v1/sessions\n{\"op\":\"open\",\"user\":\"u%u\","
                       "\"device\":\"s%u\",\"ttl_ms\":%u,\"priority\":%d}",
                       s->author.user, s->process.number, TTL_MS,
                       (int)sim_below(random, 3) * 100 - 100);
        relay_route_ask(r, TIMEOUT_MS);
        return;
    }
    const bool closes = load && sim_chance(random, CLOSE_PERMILLE);
    /* Without a copy, GCC suspects that the two fields of `s` overlap. */
    char session[sizeof s->session];
    memcpy(session, s->session, sizeof session);
    (void)snprintf(r->text, sizeof r->text,
                   "/v1/sessions\n{\"op\":\"%s\",\"session\":\"%s\"}",
                   closes ? "close" : "renew", session);
    if (closes) {
        s->session[0] = 0;
        s->until_ms = 0;
    }
    relay_route_ask(r, TIMEOUT_MS);
}

/* A note's number is also its id, and its place in the writer's order. */
static void make_note(struct server *s)
{
    struct sim_random *random = &s->process.client->random;
    struct relay_route *r = &s->data;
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
    if (s->author.numbered) {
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
    if (s->note != 0 && s->data.in_transit) {
        page_oracle_held(oracle_of(s), s->note);
    }
    s->data.in_transit = false;
    if (s->note == 0 && process_has_load(&s->process)) {
        make_note(s);
    }
    if (s->note != 0) {
        relay_route_ask(&s->data, TIMEOUT_MS);
    } else {
        s->data.due_ms = s->process.now_ms + RENEW_MS;
    }
}

/* --- answers -------------------------------------------------------------- */

/* An earlier answer's promise holds, whatever later ones say. */
static void take_lead(struct server *s, long status, const json_t *answer)
{
    const char *session = json_string_value(json_object_get(answer, "session"));
    const uint64_t leads_ms = relay_route_number(answer, "leads_ms");
    s->lead.due_ms = s->process.now_ms + RENEW_MS;
    if (status == ROUTE_GONE) {
        s->session[0] = 0;
    } else if (session != NULL) {
        (void)snprintf(s->session, sizeof s->session, "%s", session);
    }
    if (leads_ms > 0) {
        s->process.world->coverage.server_leads++;
        s->epoch = relay_route_number(answer, "epoch");
        s->until_ms = max_u64(s->until_ms, s->lead.sent_ms + leads_ms);
        page_oracle_rights(oracle_of(s), s->author.host);
    }
    /* A relay whose leases end before they arrive is as useless as a dead one.
     * Its first answer may be late, because the session has just moved. */
    const bool is_late = leads_ms > 0 && s->until_ms <= s->process.now_ms;
    s->late_n = is_late ? s->late_n + 1 : 0;
    if (s->late_n == 2) {
        s->late_n = 0;
        relay_route_retry(&s->lead);
    }
}

static void take_data(struct server *s, long status, const json_t *answer)
{
    if (status == ROUTE_OK) {
        s->process.world->coverage.server_writes++;
        page_oracle_acknowledged(oracle_of(s), s->note,
                                 relay_route_number(answer, "revision"));
    }
    s->note = 0;
    s->data.due_ms = process_sometime_ms(&s->process, DATA_MS);
}

/* --- the process ---------------------------------------------------------- */

static void take(struct sim_process *p, const struct process_input *in)
{
    struct server *s = (struct server *)p;
    struct route_answer answer = {.json = NULL};
    if (relay_route_take_answer(&s->lead, in, &answer)) {
        take_lead(s, answer.status, answer.json);
    } else if (relay_route_take_answer(&s->data, in, &answer)) {
        take_data(s, answer.status, answer.json);
    }
    json_decref(answer.json);
    for (uint32_t i = 0; i < p->world->options.libraries_n; i++) {
        library_take(&s->libraries[i], in);
    }
}

static uint64_t turn(struct sim_process *p)
{
    struct server *s = (struct server *)p;
    if (relay_route_is_due(&s->lead)) {
        ask_lead(s);
    }
    if (relay_route_is_due(&s->data)) {
        ask_data(s);
    }
    uint64_t next_ms = min_u64(s->lead.due_ms, s->data.due_ms);
    for (uint32_t i = 0; i < p->world->options.libraries_n; i++) {
        next_ms = min_u64(next_ms, library_turn(&s->libraries[i]));
    }
    return next_ms;
}

static void start(struct sim_process *p)
{
    struct server *s = (struct server *)p;
    const struct relay_route route = {.process = p, .relay = p->number};
    *s = (struct server){.process = *p, .lead = route, .data = route};
    const struct sim_options *o = &p->world->options;
    const bool in_room = o->rooms_n > 0 && p->number == 0;
    s->author =
        page_oracle_author(oracle_of(s), p->client->host,
                           in_room ? RELAY_ROOM(0) : p->number % o->users_n);
    s->author.numbered = p->number == 0;
    s->lead.due_ms = in_room ? UINT64_MAX : 0;
    for (uint32_t i = 0; i < o->libraries_n; i++) {
        library_init(&s->libraries[i], p, i);
    }
}

static void end(struct sim_process *p)
{
    for (uint32_t i = 0; i < p->world->options.libraries_n; i++) {
        library_fini(&((struct server *)p)->libraries[i]);
    }
}

/* Its plain session ends by its TTL. */
static void stop(struct sim_process *p)
{
    const struct server *s = (const struct server *)p;
    p->exits = true;
    for (uint32_t i = 0; i < p->world->options.libraries_n; i++) {
        p->exits = p->exits && library_has_left(&s->libraries[i]);
    }
}

const struct process_kind server_kind = {
    sizeof(struct server), start, end, stop, take, turn};
