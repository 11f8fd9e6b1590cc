#include "cli/dev/dev_control.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/dev/dev_token.h"
#include "host/clock.h"
#include "proto/codec.h"
#include "transport/http/http_answer.h"
#include "transport/http/http_request.h"
#include "util/text/digits.h"

#define BODY_BYTES   4096
#define TOKEN_S      3600
#define SLEEP_MS_MAX 60000
/* between two reports of a stream */
#define TELL_MS 150

struct dev_route;

struct dev_call {
    size_t at; /* in `calls` */
    struct http_conn *conn;
    const struct dev_route *route;
    char headers[96]; /* lets the page read the answer */
    /* Waits for the end of this round of probes; 0: it doesn't. */
    uint64_t round;
    bool is_stream;
    char user[DEV_NAME_BYTES]; /* of a stream */
    char *told;                /* its last report */
};

struct dev_route {
    const char *method;
    const char *path;
    /* Gets the query of a GET, or the body of a POST, as an object. Answers or
     * sets `round`, unless it returns why the request is wrong. */
    const char *(*run)(struct dev_control *c, struct dev_call *call,
                       const json_t *fields);
};

static const char *text_of(const json_t *fields, const char *name,
                           const char *usual)
{
    const char *text = json_string_value(json_object_get(fields, name));
    return text != NULL ? text : usual;
}

static void end_call(struct dev_control *c, struct dev_call *call)
{
    c->calls[call->at] = NULL;
    free(call->told);
    free(call);
}

static void answer_text(struct dev_call *call, uint32_t status,
                        const char *text)
{
    http_answer(call->conn, &(struct http_answer){.status = status,
                                                  .type = HTTP_TEXT,
                                                  .headers = call->headers,
                                                  .body = codec_text(text)});
}

/* Frees the value. The caller frees the text. */
static char *text_for(json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT);
    ASSERT(text != NULL);
    json_decref(value);
    return text;
}

/* Frees the value. Returns NULL, for a route's result. */
static const char *answer_json(struct dev_call *call, json_t *value)
{
    char *text = text_for(value);
    http_answer(call->conn, &(struct http_answer){.status = 200,
                                                  .type = "application/json",
                                                  .headers = call->headers,
                                                  .body = codec_text(text)});
    free(text);
    return NULL;
}

/* --- an app's server ------------------------------------------------------ */

static const char *get_token(struct dev_control *c, struct dev_call *call,
                             const json_t *fields)
{
    char token[DEV_TOKEN_BYTES];
    const char *seconds = text_of(fields, "seconds", NULL);
    const bool past = seconds != NULL && seconds[0] == '-';
    uint64_t n = TOKEN_S;
    if (seconds != NULL && !decimal_read(seconds + past, UINT32_MAX, &n)) {
        return "seconds must be a whole number";
    }
    const struct dev_claims claims = {
        .namespace_name = text_of(fields, "ns", "demo"),
        .user = text_of(fields, "user", "alice"),
        .rooms = text_of(fields, "room", NULL),
        .seconds = past ? -(int64_t)n : (int64_t)n};
    if (!dev_token(dev_site_secret(c->children->site), &claims, token)) {
        return "the names are too long";
    }
    answer_text(call, 200, token);
    return NULL;
}

static struct dev_counter *counter_of(struct dev_control *c,
                                      const json_t *fields)
{
    return dev_counter_of(&c->counters, text_of(fields, "user", "alice"));
}

static const char *get_count(struct dev_control *c, struct dev_call *call,
                             const json_t *fields)
{
    const struct dev_counter *counter = counter_of(c, fields);
    json_t *all = dev_counter_json(counter);
    (void)json_object_set(all, "terms", counter->terms);
    return answer_json(call, all);
}

static const char *post_write(struct dev_control *c, struct dev_call *call,
                              const json_t *fields)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    const struct dev_count write = {
        .writer = text_of(fields, "writer", ""),
        .epoch = json_integer_value(json_object_get(fields, "epoch")),
        .leading = json_is_true(json_object_get(fields, "leading")),
        .sent_ms = json_integer_value(json_object_get(fields, "sentAt")),
        .now_ms = (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000};
    if (write.epoch < 1 || strlen(write.writer) >= DEV_NAME_BYTES) {
        return "expected an epoch from 1, and a writer's short name";
    }
    const char *why = dev_counter_write(counter_of(c, fields), &write);
    answer_text(call, why == NULL ? 200 : 409, why == NULL ? "accepted" : why);
    return NULL;
}

/* --- states --------------------------------------------------------------- */

static const char *get_machines(struct dev_control *c, struct dev_call *call,
                                const json_t *fields)
{
    (void)fields;
    call->round = c->probes.begun_n + 1;
    return NULL;
}

static const char *get_events(struct dev_control *c, struct dev_call *call,
                              const json_t *fields)
{
    const char *user = text_of(fields, "user", "alice");
    if (strlen(user) >= sizeof call->user) {
        return "the user's name is too long";
    }
    memcpy(call->user, user, strlen(user));
    call->is_stream = true;
    http_answer_begin(call->conn,
                      &(struct http_answer){.status = 200,
                                            .type = "text/event-stream",
                                            .headers = call->headers});
    return get_machines(c, call, fields);
}

static void tell(struct dev_control *c, struct dev_call *call)
{
    call->round = c->probes.begun_n + 1;
    char *text = text_for(
        json_pack("{s:o,s:o}", "counter",
                  dev_counter_json(dev_counter_of(&c->counters, call->user)),
                  "machines", dev_probes_json(&c->probes)));
    if (http_is_blocked(call->conn) ||
        (call->told != NULL && strcmp(text, call->told) == 0)) {
        free(text);
        return;
    }
    http_answer_more(call->conn, codec_text("data: "));
    http_answer_more(call->conn, codec_text(text));
    http_answer_more(call->conn, codec_text("\n\n"));
    http_flush(call->conn);
    free(call->told);
    call->told = text;
}

/* Serves the calls whose round has ended, and begins the next one if it's due.
 */
static void serve_waiting(struct dev_control *c, uint64_t now_ms)
{
    uint32_t pause_ms = UINT32_MAX;
    for (size_t i = 0; i < DEV_CALLS_MAX; i++) {
        struct dev_call *call = c->calls[i];
        if (call == NULL || call->round == 0) {
            continue;
        }
        const bool due = call->round <= c->probes.ended_n;
        if (due && !call->is_stream) {
            (void)answer_json(call, dev_probes_json(&c->probes));
            end_call(c, call);
            continue;
        }
        if (due) {
            tell(c, call);
        }
        pause_ms = (uint32_t)min_u64(pause_ms, call->is_stream ? TELL_MS : 0);
    }
    if (pause_ms != UINT32_MAX) {
        dev_probes_ask(&c->probes, now_ms, pause_ms);
        const uint64_t next_ms = c->probes.begun_ms + TELL_MS;
        c->due_ms =
            min_u64(c->due_ms, next_ms > now_ms ? next_ms : now_ms + TELL_MS);
    }
}

/* --- faults --------------------------------------------------------------- */

static const char *post_fault(struct dev_control *c, struct dev_call *call,
                              const json_t *fields)
{
    struct dev_child *child =
        dev_children_find(c->children, text_of(fields, "name", ""));
    if (child == NULL) {
        return "no node or relay of this name is running";
    }
    if (strcmp(call->route->path, "/kill") == 0) {
        dev_child_kill(child, host_now_ms());
    } else {
        dev_child_stall(child, host_now_ms());
    }
    return answer_json(call, json_object());
}

static struct dev_device *device_of(struct dev_control *c, const json_t *fields)
{
    return dev_links_device(&c->links, text_of(fields, "device", ""));
}

static const char *get_wires(struct dev_control *c, struct dev_call *call,
                             const json_t *fields)
{
    const struct dev_device *device = device_of(c, fields);
    if (device == NULL) {
        return "expected a device";
    }
    return answer_json(call, json_pack("{s:I,s:I}", "open",
                                       (json_int_t)device->open_n, "made",
                                       (json_int_t)device->made_n));
}

static const char *post_network(struct dev_control *c, struct dev_call *call,
                                const json_t *fields)
{
    static const char *const words[] = {
        [DEV_ONLINE] = "online", [DEV_CUT] = "cut", [DEV_OFFLINE] = "offline"};
    struct dev_device *device = device_of(c, fields);
    const double ms = json_number_value(json_object_get(fields, "ms"));
    if (device == NULL || ms < 0 || ms > SLEEP_MS_MAX) {
        return "expected a device, and ms up to 60000";
    }
    for (size_t i = 0; i < countof(words); i++) {
        if (strcmp(text_of(fields, "network", ""), words[i]) == 0) {
            dev_links_set(&c->links, device, (enum dev_network)i,
                          ms > 0 ? host_now_ms() + (uint64_t)ms : 0);
            return answer_json(call, json_object());
        }
    }
    return "network must be online, cut or offline";
}

/* --- requests ------------------------------------------------------------- */

static const struct dev_route routes[] = {
    {"GET", "/token", get_token},       {"GET", "/count", get_count},
    {"POST", "/write", post_write},     {"GET", "/machines", get_machines},
    {"GET", "/events", get_events},     {"POST", "/kill", post_fault},
    {"POST", "/stall", post_fault},     {"GET", "/wires", get_wires},
    {"POST", "/network", post_network},
};

/* True if the text is `scheme` and this port of loopback. */
static bool names_port(const char *text, const char *scheme, uint16_t port)
{
    static const char *const hosts[] = {"127.0.0.1", "localhost"};
    for (size_t i = 0; i < countof(hosts); i++) {
        char ours[32];
        (void)snprintf(ours, sizeof ours, "%s%s:%u", scheme, hosts[i], port);
        if (strcmp(text, ours) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_admitted(const struct dev_site *s, const struct http_request *r)
{
    const char *origin = r->headers[HEADER_ORIGIN];
    bool known = origin[0] == 0;
    for (uint32_t at = 0; at < s->relays_n; at++) {
        known = known ||
                names_port(origin, "http://", dev_port(s, DEV_PORT_RELAY, at));
    }
    return known && names_port(r->headers[HEADER_HOST], "",
                               dev_port(s, DEV_PORT_CONTROL, 0));
}

/* Returns the query of a checked target as an object. NULL: it isn't UTF-8. */
static json_t *query_of(const char *target)
{
    json_t *fields = json_object();
    struct bytes rest = codec_text(target);
    (void)http_take_item(&rest, '?');
    while (rest.n > 0) {
        const struct bytes item = http_take_item(&rest, '&');
        char text[HTTP_TARGET_MAX + 1];
        size_t n = 0;
        for (size_t i = 0; i < item.n && n < HTTP_TARGET_MAX; i++) {
            uint8_t byte = item.data[i] == '+' ? ' ' : item.data[i];
            i += byte == '%' && hex_read(&byte, item.data + i + 1, 1) ? 2 : 0;
            text[n++] = (char)byte;
        }
        text[n] = 0;
        char *value = text + strcspn(text, "=");
        if (*value != 0) {
            *value++ = 0;
        }
        if (json_object_set_new(fields, text, json_string(value)) != 0) {
            json_decref(fields);
            return NULL;
        }
    }
    return fields;
}

/* Frees `fields`, which may be NULL. */
static void run(struct dev_control *c, struct dev_call *call, json_t *fields)
{
    const char *wrong = json_is_object(fields)
                            ? call->route->run(c, call, fields)
                            : "expected a query, or a JSON object, in UTF-8";
    json_decref(fields);
    if (wrong != NULL) {
        http_refuse_with(call->conn, 400, wrong, call->headers);
    }
    if (call->round == 0) {
        end_call(c, call);
    }
}

static const struct dev_route *route_of(const struct http_request *r)
{
    for (size_t i = 0; i < countof(routes); i++) {
        if (strcmp(r->method, routes[i].method) == 0 &&
            http_is_at(r->target, routes[i].path)) {
            return &routes[i];
        }
    }
    return NULL;
}

/* NULL: there are too many. */
static struct dev_call *begin_call(struct dev_control *c,
                                   const struct http_event *asked)
{
    const char *origin = asked->request->headers[HEADER_ORIGIN];
    size_t at = 0;
    while (at < DEV_CALLS_MAX && c->calls[at] != NULL) {
        at++;
    }
    struct dev_call *call = at < DEV_CALLS_MAX ? calloc(1, sizeof *call) : NULL;
    if (call == NULL) {
        return NULL;
    }
    *call = (struct dev_call){
        .at = at, .conn = asked->conn, .route = route_of(asked->request)};
    if (origin[0] != 0) {
        (void)snprintf(call->headers, sizeof call->headers,
                       "access-control-allow-origin: %s\r\n", origin);
    }
    http_set_user(asked->conn, call);
    c->calls[at] = call;
    return call;
}

static void take_request(struct dev_control *c, const struct http_event *asked)
{
    const struct http_request *r = asked->request;
    const char *fault = http_target_fault(r->target);
    if (!is_admitted(c->children->site, r)) {
        http_refuse(asked->conn, 403, "only the demo's page may ask this");
        return;
    }
    if (fault != NULL || route_of(r) == NULL) {
        http_refuse(asked->conn, fault != NULL ? 400 : 404,
                    fault != NULL ? fault : "no such page");
        return;
    }
    struct dev_call *call = begin_call(c, asked);
    if (call == NULL) {
        http_refuse(asked->conn, 503, "too many requests are open");
    } else if (strcmp(r->method, "POST") == 0) {
        http_read_body(asked->conn, BODY_BYTES);
    } else {
        run(c, call, query_of(r->target));
    }
}

static void take_event(struct dev_control *c, const struct http_event *event)
{
    struct dev_call *call = event->user;
    if (event->type == HTTP_ASKED) {
        take_request(c, event);
    } else if (event->type == HTTP_BODY) {
        run(c, call,
            json_loadb((const char *)event->data.data, event->data.n, 0, NULL));
    } else if (event->type == HTTP_GONE) {
        /* A cut link would never notice that its page has gone. */
        if (call->is_stream) {
            dev_links_restore(&c->links, call->user);
        }
        end_call(c, call);
    } else {
        http_refuse(event->conn, 413, "the body is too long");
        end_call(c, call);
    }
}

/* --- the loop ------------------------------------------------------------- */

bool dev_control_open(struct dev_control *c, struct dev_children *children,
                      char error[DEV_ERROR_BYTES])
{
    char address[DEV_LIST_BYTES];
    const struct httpd_options options = {
        .listen = dev_listen(children->site, DEV_PORT_CONTROL, 0, address),
        .connections_max = DEV_CALLS_MAX,
        .answer_ms = 30000,
        .idle_ms = 600000};
    c->children = children;
    c->httpd = httpd_open(&options, error, DEV_ERROR_BYTES);
    if (c->httpd == NULL || !dev_links_open(&c->links, children->site, error)) {
        return false;
    }
    dev_probes_init(&c->probes, children, c->httpd);
    const bool watched = httpd_watch(c->httpd, c->links.fd);
    ASSERT(watched);
    return true;
}

void dev_control_close(struct dev_control *c)
{
    httpd_close(c->httpd);
    dev_links_close(&c->links);
    dev_counters_fini(&c->counters);
    for (size_t i = 0; i < DEV_CALLS_MAX; i++) {
        if (c->calls[i] != NULL) {
            end_call(c, c->calls[i]);
        }
    }
}

void dev_control_turn(struct dev_control *c, uint32_t wait_ms)
{
    struct http_event event;
    const uint64_t before_ms = host_now_ms();
    httpd_wait(c->httpd, c->due_ms > before_ms
                             ? min_u64(c->due_ms - before_ms, wait_ms)
                             : 0);
    while (httpd_next(c->httpd, &event)) {
        take_event(c, &event);
    }
    const uint64_t now_ms = host_now_ms();
    c->due_ms = dev_links_step(&c->links, now_ms);
    dev_probes_step(&c->probes, now_ms);
    serve_waiting(c, now_ms);
}
