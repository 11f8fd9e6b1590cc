#include <stdio.h>
#include <string.h>

#include "domain/canon.h"
#include "health/why/story.h"
#include "node/node_state.h"
#include "node/status/node_metrics.h"
#include "session/table/slot_contenders.h"
#include "util/text/digits.h"
#include "util/text/json.h"

/* The HTTP API. It is read-only; linearizable reads wait for a round, at any
 * node (node/reads/node_read.h).
 *
 *   /metrics   /healthz   /readyz   /status
 *   /overview                        ?samples=N; the data of the page at /
 *   /v1/leader/NAMESPACE/GROUP[/DEVICE]      ?consistency=stale | lease
 *   /v1/sessions/NAMESPACE[/GROUP]   ?consistency=stale, ?cursor=N, ?limit=N,
 *                                    ?contenders=1
 *   /v1/state/NAMESPACE/GROUP[/KEY]  ?consistency=stale, ?cursor=N, ?since=N,
 *                                    ?prefix=1, ?versions=1
 *   /v1/usage/NAMESPACE              ?consistency=stale, ?cursor=N, ?place=N
 *   /v1/why/NAMESPACE/GROUP          ?last_ms=N
 *
 * Routes under /v1/ refuse unknown parameters: after a typing error in
 * ?consistency=stale, the caller would expect another kind of answer. The other
 * routes ignore parameters, since health checks add some to bypass caches. */

#define JSON_BYTES      (1u << 20)
#define PARTS_MAX       4u
#define HTTP_TIMEOUT_MS 4000u
#define WHY_BYTES       256u
/* Of shared state. In JSON it fits JSON_BYTES even if each byte is escaped. */
#define STATE_PAGE_BYTES (64u << 10)

/* A response. */
struct http_page {
    uint64_t ticket;
    uint32_t status;
    const char *type;
};

static void reply(struct node *n, const struct http_page *page,
                  struct bytes body)
{
    turn_charge(n, WORK_BYTE, body.n);
    transport_http_reply(n->transport, page->ticket, page->status, page->type,
                         body);
}

static void reply_text(struct node *n, uint64_t ticket, uint32_t status,
                       const char *text)
{
    const struct http_page page = {ticket, status, "text/plain; charset=utf-8"};
    reply(n, &page, codec_text(text));
}

void node_http_too_large(struct node *n, uint64_t ticket)
{
    reply_text(n, ticket, 500, "the answer is too large: ask for less\n");
}

static void reply_json(struct node *n, uint64_t ticket, uint32_t status,
                       struct json_writer *w)
{
    size_t len = json_finish(w);
    if (len == 0) {
        node_http_too_large(n, ticket);
        return;
    }
    const struct http_page page = {ticket, status,
                                   "application/json; charset=utf-8"};
    reply(n, &page, (struct bytes){(const uint8_t *)w->out, len});
}

static uint32_t http_status(enum baton_status status)
{
    switch (status) {
    case BATON_OK:
        return 200;
    case BATON_NOT_FOUND:
        return 404;
    case BATON_INVALID:
    case BATON_UNSUPPORTED:
        return 400;
    case BATON_EXPIRED:
    case BATON_COMPACTED:
    case BATON_WINDOW:
        return 410;
    case BATON_STALE_EPOCH:
    case BATON_CONFLICT:
        return 409;
    case BATON_NOT_ALLOWED:
        return 403;
    case BATON_LIMIT:
        return 429;
    case BATON_NOT_LEADER:
    case BATON_NO_QUORUM:
    case BATON_UNKNOWN:
    case BATON_BUSY:
    case BATON_UNAVAILABLE:
        break;
    }
    return 503;
}

static struct json_writer json_begin(struct node *n)
{
    struct json_writer w;
    char *out = arena_alloc(&n->answer, JSON_BYTES);
    ASSERT(out != NULL);
    json_init(&w, out, JSON_BYTES);
    return w;
}

static void put_error(struct json_writer *w, enum baton_status status,
                      const char *message)
{
    json_put_text(w, "error", status_name(status));
    json_put_text(w, "message", message);
}

/* Leaves out what is unknown. */
static void put_leader_hint(struct node *n, struct json_writer *w)
{
    const struct node_member *leader =
        node_member_find(n, raft_leader(n->raft));
    if (leader == NULL) {
        return;
    }
    json_put_number(w, "leader", leader->id);
    if (leader->http[0] != 0) {
        json_put_text(w, "leader_http", leader->http);
    }
}

static void refuse(struct node *n, uint64_t ticket, enum baton_status status,
                   const char *message)
{
    arena_reset(&n->answer);
    struct json_writer w = json_begin(n);
    json_object_begin(&w);
    put_error(&w, status, message);
    if (status == BATON_NOT_LEADER) {
        put_leader_hint(n, &w);
    }
    json_object_end(&w);
    reply_json(n, ticket, http_status(status), &w);
}

void node_http_refuse(struct node *n, uint64_t ticket, enum baton_status status,
                      uint32_t reason, int64_t detail)
{
    char text[400];
    node_map_text(n, (struct refusal){status, reason, detail}, text,
                  sizeof text);
    refuse(n, ticket, status, text);
}

/* False: the request was refused. */
static bool may_show_names(struct node *n, uint64_t ticket)
{
    if (node_http_shows_names(n)) {
        return true;
    }
    refuse(n, ticket, BATON_NOT_ALLOWED,
           "Access control is on, so names need a token: set "
           "http-token-file on this node.");
    return false;
}

/* True if the request was for the value of one key, which has none. */
static bool is_absent(const struct named_read *asked,
                      const Pb__ClientMessage *m)
{
    const struct read *read = &asked->read;
    return m->result_case == PB__CLIENT_MESSAGE__RESULT_SHARED &&
           asked->names.key_bytes > 1 && !read->prefix && !read->versions &&
           read->since == 0 && read->cursor == 0 &&
           (m->shared->n_keys == 0 || m->shared->keys[0]->deleted);
}

void node_http_answer(struct node *n, const struct named_read *asked,
                      const Pb__ClientMessage *m)
{
    /* Access control may have been turned on while the request waited. */
    if (!may_show_names(n, asked->read.conn)) {
        return;
    }
    const bool absent = is_absent(asked, m);
    enum baton_status status =
        absent ? BATON_NOT_FOUND : (enum baton_status)m->status;
    struct json_writer w = json_begin(n);
    json_object_begin(&w);
    if (status != BATON_OK) {
        put_error(&w, status,
                  absent ? "The group has no such key." : m->message);
    }
    node_http_put_result(&w, m);
    json_object_end(&w);
    reply_json(n, asked->read.conn, http_status(status), &w);
}

void node_http_story(struct node *n, uint64_t ticket, const struct story *story)
{
    if (!may_show_names(n, ticket)) {
        return;
    }
    arena_reset(&n->answer);
    struct json_writer w = json_begin(n);
    json_object_begin(&w);
    story_json(&w, story);
    json_object_end(&w);
    reply_json(n, ticket, 200, &w);
}

/* --- the request ---------------------------------------------------------- */

/* Decodes %XX; + is a plus. The result ends with a NUL. NULL in data:
 * malformed. */
static struct bytes decode(struct node *n, struct bytes in)
{
    static const struct bytes none = {NULL, 0};
    uint8_t *out = arena_alloc(&n->input, in.n + 1);
    size_t len = 0;
    for (size_t i = 0; out != NULL && i < in.n; i++) {
        uint8_t c = in.data[i];
        if (c == '%') {
            if (i + 2 >= in.n || !hex_read(&c, in.data + i + 1, 1)) {
                return none;
            }
            i += 2;
        }
        out[len++] = c;
    }
    if (out == NULL) {
        return none;
    }
    out[len] = 0;
    return (struct bytes){out, len};
}

/* Returns the name in a path segment, or NULL if it is malformed or empty. */
static char *segment(struct node *n, struct bytes in)
{
    struct bytes name = decode(n, in);
    return name.data != NULL && name.n > 0 &&
                   memchr(name.data, '\0', name.n) == NULL
               ? (char *)(uintptr_t)name.data
               : NULL;
}

static bool same(struct bytes a, const char *b)
{
    return a.n == strlen(b) && memcmp(a.data, b, a.n) == 0;
}

static bool set_consistency(struct bytes text, struct read *read)
{
    if (same(text, "linearizable")) {
        read->consistency = PB__CONSISTENCY__LINEARIZABLE;
    } else if (same(text, "stale")) {
        read->consistency = PB__CONSISTENCY__STALE;
    } else if (same(text, "lease")) {
        read->consistency = PB__CONSISTENCY__LEASE;
    } else {
        return false;
    }
    return true;
}

static bool set_cursor(struct bytes text, struct read *read)
{
    return decimal_read_bytes(text, UINT64_MAX, &read->cursor);
}

static bool set_limit(struct bytes text, struct read *read)
{
    uint64_t limit = 0;
    if (!decimal_read_bytes(text, UINT32_MAX, &limit)) {
        return false;
    }
    read->limit = (uint32_t)limit;
    return true;
}

static bool set_since(struct bytes text, struct read *read)
{
    return decimal_read_bytes(text, UINT64_MAX, &read->since);
}

static bool set_place(struct bytes text, struct read *read)
{
    return decimal_read_bytes(text, UINT32_MAX, &read->since);
}

static bool set_prefix(struct bytes text, struct read *read)
{
    read->prefix = same(text, "1");
    return read->prefix || same(text, "0");
}

static bool set_versions(struct bytes text, struct read *read)
{
    read->versions = same(text, "1");
    return read->versions || same(text, "0");
}

static bool set_contenders(struct bytes text, struct read *read)
{
    read->contenders = same(text, "1");
    return read->contenders || same(text, "0");
}

static bool set_role(struct bytes text, struct read *read)
{
    read->of_role = true;
    return text.n > 0;
}

/* What a query contains besides the fields of its read. */
struct http_query {
    uint32_t seen; /* a bit for each of `parameters` */
    struct bytes role;
    char why[WHY_BYTES]; /* it was refused */
};

static const struct parameter {
    const char *name;
    bool (*set)(struct bytes text, struct read *read);
    const char *expected;
    uint32_t kinds; /* a bit for each kind of read that accepts it */
} parameters[] = {
    {"consistency", set_consistency, "linearizable, stale or lease",
     ~(1u << READ_WHY)},
    {"last_ms", set_since, "a whole number", 1u << READ_WHY},
    {"cursor", set_cursor, "a whole number, `next` of the page before",
     1u << READ_SESSIONS | 1u << READ_SHARED | 1u << READ_USAGE},
    {"place", set_place, "a whole number, `place` of the page before",
     1u << READ_USAGE},
    {"limit", set_limit, "a whole number up to 4294967295",
     1u << READ_SESSIONS},
    {"contenders", set_contenders, "0 or 1", 1u << READ_SESSIONS},
    {"role", set_role, "the name of a role", 1u << READ_LEADER},
    {"since", set_since, "a revision", 1u << READ_SHARED},
    {"prefix", set_prefix, "0 or 1", 1u << READ_SHARED},
    {"versions", set_versions, "0 or 1", 1u << READ_SHARED},
};

static const struct http_route {
    const char *form;
    size_t parts_min;
    size_t parts_max;
    const char *parameters;
} routes[] = {
    [READ_LEADER] = {"leader/NAMESPACE/GROUP[/DEVICE]", 2, 3,
                     "consistency or role"},
    [READ_SESSIONS] = {"sessions/NAMESPACE[/GROUP]", 1, 2,
                       "consistency, cursor, limit or contenders"},
    [READ_SHARED] = {"state/NAMESPACE/GROUP[/KEY]", 2, 2,
                     "consistency, cursor, since, prefix or versions"},
    [READ_USAGE] = {"usage/NAMESPACE", 1, 1, "consistency, cursor or place"},
    [READ_WHY] = {"why/NAMESPACE/GROUP", 2, 2, "last_ms"},
};

/* Reads NAME=VALUE or NAME. On failure returns false and a message. */
static bool take_parameter(struct node *n, struct bytes text, struct read *read,
                           struct http_query *q)
{
    char *why = q->why;
    const uint8_t *equals = memchr(text.data, '=', text.n);
    size_t len = equals == NULL ? text.n : (size_t)(equals - text.data);
    struct bytes name = decode(n, (struct bytes){text.data, len});
    struct bytes value = {text.data + len, 0};
    if (equals != NULL) {
        value = decode(n, (struct bytes){equals + 1, text.n - len - 1});
    }
    if (name.data == NULL || value.data == NULL) {
        (void)snprintf(why, WHY_BYTES,
                       "malformed parameter: expected two hex digits behind "
                       "each %%");
        return false;
    }
    for (size_t i = 0; i < countof(parameters); i++) {
        const struct parameter *p = &parameters[i];
        if (!same(name, p->name) || (p->kinds & 1u << read->kind) == 0) {
            continue;
        }
        if ((q->seen & 1u << i) != 0) {
            (void)snprintf(why, WHY_BYTES,
                           "%s is given twice: expected it once", p->name);
            return false;
        }
        q->seen |= 1u << i;
        q->role = p->set == set_role ? value : q->role;
        if (!p->set(value, read)) {
            (void)snprintf(why, WHY_BYTES, "%s: expected %s, got \"%.*s\"",
                           p->name, p->expected, (int)min_u64(value.n, 64),
                           (const char *)value.data);
            return false;
        }
        return true;
    }
    (void)snprintf(why, WHY_BYTES,
                   "there is no parameter \"%.*s\" here: expected %s",
                   (int)min_u64(name.n, 64), (const char *)name.data,
                   routes[read->kind].parameters);
    return false;
}

static bool take_query(struct node *n, struct bytes query, struct read *read,
                       struct http_query *q)
{
    size_t at = 0;
    while (at < query.n) {
        const uint8_t *from = query.data + at;
        const uint8_t *mark = memchr(from, '&', query.n - at);
        size_t len = mark == NULL ? query.n - at : (size_t)(mark - from);
        if (len > 0 && !take_parameter(n, (struct bytes){from, len}, read, q)) {
            return false;
        }
        at += len + 1;
    }
    return true;
}

/* Splits the path after the route's prefix at '/', into at most PARTS_MAX
 * parts. Returns 0 if it is malformed. */
static size_t split(struct node *n, struct bytes rest, char *out[PARTS_MAX])
{
    size_t count = 0;
    size_t at = 0;
    while (at <= rest.n && count < PARTS_MAX) {
        size_t end = at;
        while (end < rest.n && rest.data[end] != '/') {
            end++;
        }
        out[count] = segment(n, (struct bytes){rest.data + at, end - at});
        if (out[count++] == NULL) {
            return 0;
        }
        at = end + 1;
    }
    return at <= rest.n ? 0 : count;
}

/* Takes what follows NAMESPACE/GROUP/ off the path: a key may contain '/'.
 * NULL: it is malformed. */
static const char *cut_key(struct node *n, struct bytes *path)
{
    size_t slashes_n = 0;
    for (size_t i = 0; i < path->n; i++) {
        if (path->data[i] == '/' && ++slashes_n == 2) {
            const struct bytes key = {path->data + i + 1, path->n - i - 1};
            path->n = i;
            return segment(n, key);
        }
    }
    return "";
}

/* Replaces the path of a group or device by the path of its role, which then
 * points into `group`. False: a name is malformed. */
static bool resolve_role(struct bytes role, Pb__Path *path,
                         char group[NAME_BYTES_MAX + 1])
{
    uint8_t forms[3][NAME_BYTES_MAX + 1];
    struct canon_fault fault;
    Pb__Contender names = PB__CONTENDER__INIT;
    names.pool = answer_text(canon_text(
        role, (struct canon_buffer){forms[0], sizeof forms[0]}, &fault));
    names.device =
        answer_text(spelling_key(codec_text(path->device), forms[1]));
    names.per_device = names.device[0] != '\0';
    const char *parent =
        answer_text(spelling_key(codec_text(path->group), forms[2]));
    path->group = group;
    path->device = answer_text(codec_text(SLOT_DEVICE));
    return slot_contender_group(&names, parent, group);
}

static void api(struct node *n, uint64_t ticket, enum read_kind kind,
                struct bytes rest, struct bytes query)
{
    char *parts[PARTS_MAX];
    char why[WHY_BYTES];
    if (n->quarantined || n->stopping) {
        node_http_refuse(n, ticket, BATON_UNAVAILABLE, REASON_NONE, 0);
        return;
    }
    if (!may_show_names(n, ticket)) {
        return;
    }
    Pb__Path path = PB__PATH__INIT;
    struct read read = {
        .kind = (uint8_t)kind,
        .conn = ticket,
        .http = true,
        .deadline_ms = n->now_ms + HTTP_TIMEOUT_MS,
        .received_ms = n->now_ms,
    };
    const char *key = kind == READ_SHARED ? cut_key(n, &rest) : "";
    size_t len = split(n, rest, parts);
    if (len < routes[kind].parts_min || len > routes[kind].parts_max ||
        key == NULL) {
        (void)snprintf(why, sizeof why,
                       "expected GET /v1/%s, names of 1 to 128 bytes of UTF-8, "
                       "percent-encoded",
                       routes[kind].form);
        refuse(n, ticket, BATON_INVALID, why);
        return;
    }
    struct http_query q = {.seen = 0};
    if (!take_query(n, query, &read, &q)) {
        refuse(n, ticket, BATON_INVALID, q.why);
        return;
    }
    path.namespace_ = parts[0];
    path.group = len > 1 ? parts[1] : path.group;
    path.device = len > 2 ? parts[2] : path.device;
    char slot_group[NAME_BYTES_MAX + 1];
    if (read.of_role && !resolve_role(q.role, &path, slot_group)) {
        refuse(n, ticket, BATON_INVALID,
               "role: expected a name of 1 to 124 bytes of UTF-8, and a valid "
               "group and device");
    } else if (kind == READ_SHARED) {
        read.keys = true;
        read.limit = STATE_PAGE_BYTES;
        node_read_shared(n, &read, &path, key);
    } else if (kind == READ_WHY) {
        node_why_request(n, &read, &path);
    } else {
        node_read_request(n, &read, &path);
    }
}

static enum metrics_names names_asked(struct bytes query)
{
    static const char want[] = "deprecated=0";
    size_t begin = 0;
    for (size_t i = 0; i <= query.n; i++) {
        if (i < query.n && query.data[i] != '&') {
            continue;
        }
        if (i > begin &&
            same((struct bytes){query.data + begin, i - begin}, want)) {
            return METRICS_WITHOUT_DEPRECATED;
        }
        begin = i + 1;
    }
    return METRICS_ALL;
}

static void http_metrics(struct node *n, uint64_t ticket, struct bytes query)
{
    char *out = arena_alloc(&n->answer, NODE_METRICS_BYTES);
    ASSERT(out != NULL);
    peer_status_want(n);
    size_t len = node_metrics(n, names_asked(query), out);
    const struct http_page page = {ticket, 200,
                                   "text/plain; version=0.0.4; charset=utf-8"};
    reply(n, &page, (struct bytes){(const uint8_t *)out, len});
}

static void http_ready(struct node *n, uint64_t ticket)
{
    if (n->quarantined) {
        reply_text(n, ticket, 503, "not ready: quarantined\n");
    } else if (n->stopping) {
        reply_text(n, ticket, 503, "not ready: stopping\n");
    } else if (node_disk_hangs(n)) {
        reply_text(n, ticket, 503, "not ready: its disk hangs\n");
    } else if (raft_leader(n->raft) == 0) {
        reply_text(n, ticket, 503, "not ready: no leader is known\n");
    } else if (n->applied == 0) {
        reply_text(n, ticket, 503, "not ready: nothing is applied yet\n");
    } else if (node_lags(n)) {
        reply_text(n, ticket, 503, "not ready: it is behind the leader\n");
    } else {
        reply_text(n, ticket, 200, "ready\n");
    }
}

static void http_status_page(struct node *n, uint64_t ticket)
{
    struct json_writer w = json_begin(n);
    node_http_put_status(n, &w);
    reply_json(n, ticket, 200, &w);
}

static bool has_prefix(struct bytes path, const char *prefix,
                       struct bytes *out_rest)
{
    size_t n = strlen(prefix);
    if (path.n < n || memcmp(path.data, prefix, n) != 0) {
        return false;
    }
    *out_rest = (struct bytes){path.data + n, path.n - n};
    return true;
}

static void http_overview(struct node *n, uint64_t ticket, struct bytes query)
{
    struct bytes text;
    uint64_t samples_n = 0;
    if (!has_prefix(query, "samples=", &text) ||
        !decimal_read_bytes(text, UINT64_MAX, &samples_n)) {
        samples_n = TREND_SAMPLES;
    }
    struct json_writer w = json_begin(n);
    peer_status_want(n);
    node_http_put_overview(n, (uint32_t)min_u64(samples_n, TREND_SAMPLES), &w);
    reply_json(n, ticket, 200, &w);
}

void node_http(struct node *n, uint64_t ticket, struct bytes path)
{
    struct bytes query = {NULL, 0};
    struct bytes rest;
    arena_reset(&n->input);
    arena_reset(&n->answer);
    for (size_t i = 0; i < path.n; i++) {
        if (path.data[i] == '?') {
            query = (struct bytes){path.data + i + 1, path.n - i - 1};
            path.n = i;
            break;
        }
    }
    if (same(path, "/metrics")) {
        http_metrics(n, ticket, query);
    } else if (same(path, "/healthz")) {
        reply_text(n, ticket, 200, "ok\n");
    } else if (same(path, "/readyz")) {
        http_ready(n, ticket);
    } else if (same(path, "/status")) {
        http_status_page(n, ticket);
    } else if (same(path, "/overview")) {
        http_overview(n, ticket, query);
    } else if (has_prefix(path, "/v1/leader/", &rest)) {
        api(n, ticket, READ_LEADER, rest, query);
    } else if (has_prefix(path, "/v1/sessions/", &rest)) {
        api(n, ticket, READ_SESSIONS, rest, query);
    } else if (has_prefix(path, "/v1/state/", &rest)) {
        api(n, ticket, READ_SHARED, rest, query);
    } else if (has_prefix(path, "/v1/usage/", &rest)) {
        api(n, ticket, READ_USAGE, rest, query);
    } else if (has_prefix(path, "/v1/why/", &rest)) {
        api(n, ticket, READ_WHY, rest, query);
    } else {
        reply_text(n, ticket, 404,
                   "there is /metrics, /healthz, /readyz, /status, "
                   "/v1/leader/NAMESPACE/GROUP[/DEVICE], "
                   "/v1/sessions/NAMESPACE[/GROUP], "
                   "/v1/why/NAMESPACE/GROUP, "
                   "/v1/state/NAMESPACE/GROUP[/KEY] and "
                   "/v1/usage/NAMESPACE\n");
    }
}
