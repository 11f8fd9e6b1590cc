/* `baton admin`: asks one node on this machine through its admin socket. */
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/status/cluster_status.h"
#include "host/log/log.h"
#include "proto/frame.h"
#include "transport/dial.h"
#include "transport/stream/net.h"

#define DEFAULT_DATA "/var/lib/baton"
#define SOCKET_NAME  "/admin.sock"
#define BUSY_MS      20
#define PEERS_MS     100
#define REPLY_BYTES  (4 * (size_t)FRAME_CLIENT_BYTES_MAX)

struct admin_call {
    const struct cli *c;
    char path[PATH_MAX];
    Pb__AdminRequest request;
    struct arena arena;
    Pb__AdminReply *reply; /* in `arena` */
};

/* --- the socket ----------------------------------------------------------- */

static int cannot_reach(const struct admin_call *a, const char *why)
{
    char text[PATH_MAX + 512];
    (void)snprintf(text, sizeof text, "%s: %s", a->path, why);
    return cli_fail(a->c, BATON_UNAVAILABLE, text);
}

/* The variables are those of batond, so a shell in its container finds it. */
static const char *place_of(const char *flag)
{
    const char *const places[] = {flag, getenv("BATON_ADMIN"),
                                  getenv("BATON_DATA")};
    for (size_t i = 0; i < countof(places); i++) {
        if (places[i] != NULL && places[i][0] != '\0') {
            return places[i];
        }
    }
    return DEFAULT_DATA;
}

/* Sets a->path. `place` is the socket or a data directory. */
static int find_socket(struct admin_call *a, const char *place)
{
    struct stat file;
    const bool folder = stat(place, &file) == 0 && S_ISDIR(file.st_mode);
    const int n = snprintf(a->path, sizeof a->path, "%s%s", place,
                           folder ? SOCKET_NAME : "");
    if (n < 0 || (size_t)n >= sizeof a->path) {
        return cli_usage(a->c, "the socket's path is too long");
    }
    if (stat(a->path, &file) != 0 || access(a->path, W_OK) != 0) {
        return cannot_reach(
            a, errno == EACCES
                   ? "permission denied: run this as the node's user, or as "
                     "root"
                   : "there is no such socket: start the node, or name its "
                     "data directory with --socket");
    }
    if (!S_ISSOCK(file.st_mode)) {
        return cli_usage(a->c, "%s is neither a socket nor a data directory",
                         a->path);
    }
    return CLI_DONE;
}

static int take_reply(struct admin_call *a, struct bytes body)
{
    a->reply = codec_decode_admin_reply(body, &a->arena);
    if (a->reply == NULL) {
        return cannot_reach(a, "this isn't the admin socket of a node");
    }
    if (a->reply->status != PB__STATUS__OK &&
        a->reply->status != PB__STATUS__BUSY) {
        return cli_fail(a->c, (enum baton_status)a->reply->status,
                        a->reply->message);
    }
    return CLI_DONE;
}

static int link_failed(const struct admin_call *a, const struct link *link)
{
    char why[400];
    (void)snprintf(why, sizeof why, "%.300s; is the node running?",
                   link_why(link));
    return cannot_reach(a, why);
}

static int exchange(struct admin_call *a, struct link_loop *loop)
{
    uint8_t frame[64];
    const size_t n = codec_encode(&a->request.base, frame, sizeof frame);
    ASSERT(n > 0);
    (void)link_open(loop,
                    &(struct link_options){.address = a->path, .admin = true});
    const uint64_t end_ms = host_now_ms() + a->c->timeout_ms;
    for (uint64_t now_ms = host_now_ms(); now_ms < end_ms;
         now_ms = host_now_ms()) {
        link_loop_wait(loop, (int)(end_ms - now_ms));
        struct link_event e;
        while (link_loop_next(loop, &e)) {
            if (e.type == LINK_FRAME) {
                return take_reply(a, e.body);
            }
            if (e.type == LINK_DOWN) {
                return link_failed(a, e.link);
            }
            if (e.type == LINK_UP) {
                (void)link_send(e.link, (struct bytes){frame, n});
            }
        }
        link_loop_flush(loop);
    }
    return cannot_reach(a,
                        "no answer within --timeout: the process is stopped, "
                        "or it gets no processor time");
}

/* Sends a->request. After CLI_DONE, a->reply has the answer. */
static int ask(struct admin_call *a)
{
    char error[256];
    const struct link_loop_options options = {.dial_ms = a->c->timeout_ms};
    struct link_loop *loop = link_loop_open(&options, error, sizeof error);
    if (loop == NULL) {
        return cannot_reach(a, error);
    }
    a->request.version = PROTOCOL_VERSION;
    const int rc = exchange(a, loop);
    link_loop_close(loop);
    return rc;
}

int cli_admin_request(const struct cli *c, const char *place,
                      const Pb__AdminRequest *request)
{
    uint8_t memory[8192];
    struct admin_call a = {.c = c, .request = *request};
    const uint64_t end_ms = host_now_ms() + c->timeout_ms;
    int rc = find_socket(&a, place_of(place));
    while (rc == CLI_DONE) {
        arena_init(&a.arena, memory, sizeof memory);
        rc = ask(&a);
        if (a.reply == NULL || a.reply->status != PB__STATUS__BUSY) {
            break;
        }
        if (host_now_ms() >= end_ms) {
            return cli_fail(c, BATON_UNKNOWN,
                            "no majority of the nodes answered in time; the "
                            "request may still take effect");
        }
        (void)poll(NULL, 0, BUSY_MS);
    }
    /* Unlike at the client port, only the user can go to the leader. */
    return a.reply != NULL && a.reply->status == PB__STATUS__NOT_LEADER
               ? CLI_REFUSED
               : rc;
}

/* --- the verbs ------------------------------------------------------------ */

static void collect_statuses(const Pb__AdminReply *reply,
                             struct cluster_status *out)
{
    Pb__StatusResult *own = reply->status_result;
    *out = (struct cluster_status){
        .nodes_n = 1, .overview = own->overview, .asked_by = own->node};
    out->nodes[0] = (struct status_node){.status = own,
                                         .id = own->node,
                                         .asked_ms = reply->now_ms,
                                         .answered_ms = reply->now_ms};
    (void)snprintf(out->nodes[0].address, sizeof out->nodes[0].address, "%s",
                   own->self->endpoint);
    for (size_t i = 0; i < min_u64(reply->n_peers, STATUS_NODES_MAX - 1); i++) {
        const Pb__AdminPeer *peer = reply->peers[i];
        if (peer->status != NULL && peer->status->self != NULL) {
            out->nodes[out->nodes_n++] =
                (struct status_node){.status = peer->status,
                                     .id = peer->status->node,
                                     .asked_ms = peer->asked_ms,
                                     .answered_ms = peer->answered_ms};
        }
    }
    cluster_status_settle(out);
}

/* The first request makes the node ask its peers, so wait for their answers. */
static int ask_until_complete(struct admin_call *a)
{
    const uint64_t end_ms = host_now_ms() + a->c->timeout_ms;
    int rc = ask(a);
    while (rc == CLI_DONE && a->reply->awaits_peers && host_now_ms() < end_ms) {
        (void)poll(NULL, 0, PEERS_MS);
        arena_reset(&a->arena);
        rc = ask(a);
    }
    return rc;
}

static int admin_status(struct admin_call *a)
{
    Pb__GetStatus op = PB__GET_STATUS__INIT;
    a->request.op_case = PB__ADMIN_REQUEST__OP_STATUS;
    a->request.status = &op;
    op.overview = true;
    const int rc = ask_until_complete(a);
    if (rc != CLI_DONE) {
        return rc;
    }
    Pb__StatusResult *s = a->reply->status_result;
    if (s == NULL || s->self == NULL) {
        return cannot_reach(a, "the answer has no status");
    }
    struct cluster_status cs;
    collect_statuses(a->reply, &cs);
    if (a->c->json) {
        cluster_status_print_json(&cs);
        return CLI_DONE;
    }
    cluster_status_print(&cs, stdout);
    (void)printf("\nversion %s, up for %s", s->self->version,
                 cli_span(s->self->uptime_ms));
    if (s->self->disk_ms >= 1000) {
        (void)printf("; a write has waited %s for the disk",
                     cli_span(s->self->disk_ms));
    }
    (void)printf("\n");
    cs.best = s; /* the figures above are this node's */
    if (cluster_status_age(&cs).kind != CLI_AGE_UNTOLD) {
        cli_one_view(a->c, cluster_status_age(&cs));
    }
    return CLI_DONE;
}

static int admin_metrics(struct admin_call *a, bool deprecated)
{
    Pb__GetMetrics op = PB__GET_METRICS__INIT;
    op.without_deprecated = !deprecated;
    a->request.op_case = PB__ADMIN_REQUEST__OP_METRICS;
    a->request.metrics = &op;
    const int rc = ask(a);
    if (rc == CLI_DONE && a->c->json) {
        json_put_text(cli_json_begin(), "metrics", a->reply->metrics);
        cli_json_end();
    } else if (rc == CLI_DONE) {
        (void)fputs(a->reply->metrics, stdout);
    }
    return rc;
}

/* `level` NULL: only asks for it. */
static int admin_log_level(struct admin_call *a, const enum log_level *level)
{
    Pb__GetLogLevel get = PB__GET_LOG_LEVEL__INIT;
    Pb__SetLogLevel set = PB__SET_LOG_LEVEL__INIT;
    if (level == NULL) {
        a->request.op_case = PB__ADMIN_REQUEST__OP_GET_LOG_LEVEL;
        a->request.get_log_level = &get;
    } else {
        set.level = (uint32_t)*level;
        a->request.op_case = PB__ADMIN_REQUEST__OP_SET_LOG_LEVEL;
        a->request.set_log_level = &set;
    }
    const int rc = ask(a);
    if (rc != CLI_DONE) {
        return rc;
    }
    /* An older node sets the level, but names none. */
    const char *now =
        level == NULL ? a->reply->log_level : log_level_name(*level);
    const char *before = a->reply->log_level_before;
    if (a->c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, "level", now);
        json_put_text(w, "before", before);
        cli_json_end();
    } else if (level == NULL) {
        (void)printf("%s\n", now);
    } else {
        (void)printf("%s until the node restarts%s%s\n", now,
                     before[0] == '\0' ? "" : "; it was ", before);
    }
    return CLI_DONE;
}

int cli_admin(struct cli *c)
{
    const char *place = NULL;
    bool deprecated = false;
    const struct option_row options[] = {
        {"--socket", OPTION_TEXT, &place},
        {"--deprecated", OPTION_FLAG, &deprecated},
        {NULL, OPTION_FLAG, NULL}};
    const char *args[CLI_POSITIONAL_MAX] = {""};
    int n = 0;
    int rc = cli_parse(c, options, CLI_POSITIONAL_MAX, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    const bool status = strcmp(args[0], "status") == 0;
    const bool metrics = strcmp(args[0], "metrics") == 0;
    const bool levels = strcmp(args[0], "log-level") == 0;
    enum log_level level = LOG_INFO;
    if (!status && !metrics && !levels) {
        return cli_usage(c, "expected status, metrics or log-level");
    }
    if (n > 1 + levels) {
        return cli_surplus(c, args[1 + levels]);
    }
    if (n == 2 && !log_level_from(args[1], &level)) {
        return cli_usage(
            c, "LEVEL must be error, warn, info or debug, not \"%s\"", args[1]);
    }
    if (deprecated && !metrics) {
        return cli_usage(c, "--deprecated is only for metrics");
    }
    if (c->endpoints != NULL) {
        return cli_usage(c, "admin asks a node on this machine: use --socket "
                            "instead of --endpoints");
    }
    struct admin_call a = {.c = c, .request = PB__ADMIN_REQUEST__INIT};
    rc = find_socket(&a, place_of(place));
    if (rc != CLI_DONE) {
        return rc;
    }
    void *memory = malloc(REPLY_BYTES);
    ASSERT(memory != NULL);
    arena_init(&a.arena, memory, REPLY_BYTES);
    if (levels) {
        rc = admin_log_level(&a, n == 2 ? &level : NULL);
    } else {
        rc = status ? admin_status(&a) : admin_metrics(&a, deprecated);
    }
    free(memory);
    return rc;
}
