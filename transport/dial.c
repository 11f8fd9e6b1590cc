#include "transport/dial.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/access.h"
#include "proto/codec.h"
#include "proto/frame.h"
#include "transport/hello.h"
#include "transport/stream/net.h"
#include "transport/stream/stream.h"
#include "util/list.h"

/* Frames taken from one link in a row while others wait. */
#define TURN_FRAMES_MAX 64
/* Limit for simultaneous dials. The remote kernel queues at most 128, and
 * retries a dropped one only after a second. */
#define DIALS_MAX 64
/* How often to check the deadlines of links that aren't up. */
#define SWEEP_MS 100

enum link_state {
    LINK_WAITING = 1, /* waits to dial */
    LINK_DIALING,
    LINK_HELLO,
    LINK_OPEN,
    LINK_ENDED,
};

struct link {
    struct stream stream;
    struct link_loop *loop;
    enum link_state state;
    struct list_node in_all;
    struct list_node in_state; /* in `waiting` or `starting` */
    struct list_node in_ready;
    struct net_dialer *dialer;
    uint64_t deadline_ms;
    uint32_t dial_ms;
    uint32_t hello_ms;
    uint64_t cluster;
    bool admin;
    bool has_stream;
    bool told_up;
    bool told_down;
    bool gone; /* closed by the user */
    int status;
    void *user;
    struct link_peer peer;
    char address[128];
    char why[256];
};

struct link_loop {
    struct stream_env env;
    /* without the files, which were read at the start */
    struct link_loop_options o;
    struct tls_identity *tls; /* NULL: no TLS */
    struct list all;
    struct list waiting;  /* in state LINK_WAITING, oldest first */
    struct list starting; /* in states LINK_DIALING and LINK_HELLO */
    struct list ready;
    uint32_t turn_n; /* events in a row of the first link in `ready` */
    uint32_t dials_n;
    uint64_t sweep_ms;
    /* the request Authenticate; 0 bytes: there is no token */
    uint8_t authenticate[BEARER_BYTES_MAX + 64];
    size_t authenticate_n;
    struct arena arena;
    uint8_t arena_memory[HELLO_ARENA_BYTES];
};

/* --- life ----------------------------------------------------------------- */

static void make_ready(struct link *l)
{
    if (!list_is_in(&l->in_ready)) {
        list_append(&l->loop->ready, &l->in_ready);
    }
}

static void set_state(struct link *l, enum link_state state)
{
    list_remove(&l->in_state);
    l->state = state;
    if (state == LINK_WAITING) {
        list_append(&l->loop->waiting, &l->in_state);
    } else if (state == LINK_DIALING || state == LINK_HELLO) {
        list_append(&l->loop->starting, &l->in_state);
    }
}

static void end(struct link *l, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static void end(struct link *l, int status, const char *format, ...)
{
    if (l->state == LINK_ENDED) {
        return;
    }
    va_list args;
    va_start(args, format);
    (void)vsnprintf(l->why, sizeof l->why, format, args);
    va_end(args);
    l->status = status;
    set_state(l, LINK_ENDED);
    net_dial_cancel(&l->dialer);
    if (l->has_stream) {
        stream_close(&l->stream);
    }
    make_ready(l);
}

static void start_dial(struct link *l)
{
    struct link_loop *loop = l->loop;
    set_state(l, LINK_DIALING);
    l->dialer = net_dial(&loop->env.inbox,
                         &(struct net_dial_options){.address = l->address,
                                                    .ipc = l->admin,
                                                    .direct = loop->o.direct,
                                                    .limit_ms = l->dial_ms,
                                                    .user = l});
    l->deadline_ms = l->dialer->deadline_ms;
    loop->dials_n++;
}

static void start_dials(struct link_loop *loop)
{
    struct list_node *n = NULL;
    while (loop->dials_n < DIALS_MAX &&
           (n = list_first(&loop->waiting)) != NULL) {
        start_dial(LIST_OWNER(n, struct link, in_state));
    }
}

struct link *link_open(struct link_loop *loop,
                       const struct link_options *options)
{
    struct link *l = calloc(1, sizeof *l);
    ASSERT(l != NULL);
    l->loop = loop;
    l->admin = options->admin;
    l->cluster = options->cluster;
    l->user = options->user;
    l->dial_ms = (uint32_t)max_u64(loop->o.dial_ms, options->round_trip_max_ms);
    l->hello_ms =
        (uint32_t)max_u64(loop->o.hello_ms, 3ull * options->round_trip_max_ms);
    list_append(&loop->all, &l->in_all);
    set_state(l, LINK_WAITING);
    if (strlen(options->address) >= sizeof l->address) {
        end(l, BATON_UNAVAILABLE, "the address is too long");
        return l;
    }
    memcpy(l->address, options->address, strlen(options->address) + 1);
    start_dials(loop);
    return l;
}

/* Frees the link if the user has closed it and its stream has ended. */
static void ended(void *user)
{
    struct link *l = user;
    if (!l->gone) {
        return;
    }
    list_remove(&l->in_ready);
    list_remove(&l->in_all);
    if (l->has_stream) {
        stream_fini(&l->stream);
    }
    free(l);
}

void link_close(struct link *l)
{
    ASSERT(!l->gone);
    end(l, BATON_UNAVAILABLE, "closed here");
    l->gone = true;
    if (!l->has_stream) {
        ended(l);
    }
}

/* --- greeting ------------------------------------------------------------- */

static void send_hello(struct link *l)
{
    struct hello h = {
        .version = PROTOCOL_VERSION,
        .cluster = l->cluster,
        .frame_bytes_max = FRAME_CLIENT_BYTES_MAX,
        .wants_members = l->loop->o.wants_members,
        .wants_updates = l->loop->o.wants_updates,
    };
    if (!hello_nonce(h.nonce)) {
        end(l, BATON_UNAVAILABLE, "the system has no randomness");
        return;
    }
    uint8_t body[HELLO_BODY_MAX];
    size_t n = hello_encode_request(&h, body);
    stream_say(&l->stream, (struct bytes){body, n});
}

static void dialed(struct link_loop *loop, struct net_dialer *d)
{
    nng_stream *nng = NULL;
    int rv = 0;
    struct direct *direct = net_dialed_direct(d);
    struct link *l = net_dialed(d, &nng, &rv);
    ASSERT(loop->dials_n > 0);
    loop->dials_n--;
    if (l == NULL) {
        start_dials(loop);
        return;
    }
    l->dialer = NULL;
    struct stream_options o = {
        .body_max = FRAME_CLIENT_BYTES_MAX,
        .queue_max = loop->o.queue_bytes,
        .tls = {.identity = l->admin ? NULL : loop->tls, .role = TLS_DIALS},
        .user = l,
    };
    if (rv != 0 && direct == NULL) {
        end(l, BATON_UNAVAILABLE, "can't reach %s: %s", l->address,
            net_error(rv));
    } else if (direct != NULL
                   ? !stream_init_direct(&l->stream, &loop->env, direct, &o)
                   : !stream_init(&l->stream, &loop->env, nng, &o)) {
        end(l, BATON_UNAVAILABLE, "out of memory");
    } else {
        l->has_stream = true;
        l->deadline_ms = host_now_ms() + l->hello_ms;
        set_state(l, l->admin ? LINK_OPEN : LINK_HELLO);
        stream_read(&l->stream);
        make_ready(l);
        if (!l->admin) {
            send_hello(l);
        }
    }
    start_dials(loop);
}

static int shown_status(enum baton_status status)
{
    bool shown = status == BATON_UNSUPPORTED || status == BATON_NOT_ALLOWED ||
                 status == BATON_LIMIT;
    return (int)(shown ? status : BATON_UNAVAILABLE);
}

/* A link that has no space for it would go on under the old token. */
static void send_token(struct link *l)
{
    const struct bytes body = {l->loop->authenticate, l->loop->authenticate_n};
    if (body.n > 0 && !stream_send(&l->stream, body)) {
        end(l, BATON_UNAVAILABLE, "%s reads too slowly to get the new token",
            l->address);
    }
}

void link_loop_set_token(struct link_loop *loop, struct bytes token)
{
    static const uint8_t correlation[16] = {0};
    ASSERT(token.n > 0 && token.n <= BEARER_BYTES_MAX);
    Pb__Authenticate op = PB__AUTHENTICATE__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    op.token = codec_binary(token);
    request.version = PROTOCOL_VERSION;
    request.correlation_id =
        codec_binary((struct bytes){correlation, sizeof correlation});
    request.op_case = PB__CLIENT_REQUEST__OP_AUTHENTICATE;
    request.authenticate = &op;
    loop->authenticate_n = codec_encode(&request.base, loop->authenticate,
                                        sizeof loop->authenticate);
    ASSERT(loop->authenticate_n > 0);
    for (struct list_node *n = list_first(&loop->all); n != NULL;
         n = list_after(&loop->all, n)) {
        struct link *l = LIST_OWNER(n, struct link, in_all);
        if (l->state == LINK_OPEN && !l->admin) {
            send_token(l);
        }
    }
}

static void greet(struct link *l, struct bytes body)
{
    struct hello h;
    struct hello_frame f;
    if (hello_decode_message(body, &l->loop->arena, &h, &f) != HELLO_OK) {
        end(l, BATON_UNAVAILABLE,
            "the server at %s doesn't speak this protocol", l->address);
        return;
    }
    if (f.status != BATON_OK) {
        end(l, shown_status(f.status), "%s: %s", l->address, f.why);
        return;
    }
    if (h.version != PROTOCOL_VERSION) {
        end(l, BATON_UNSUPPORTED,
            "%s speaks protocol version %" PRIu32 ", this is version %d",
            l->address, h.version, PROTOCOL_VERSION);
        return;
    }
    if (l->cluster != 0 && h.cluster != l->cluster) {
        end(l, BATON_NOT_ALLOWED,
            "%s is of cluster %016" PRIx64 ", not of %016" PRIx64, l->address,
            h.cluster, l->cluster);
        return;
    }
    l->peer = (struct link_peer){
        .cluster = h.cluster,
        .bootstrap = h.bootstrap,
        .node = h.node,
        .incarnation = h.incarnation,
        .boot = h.boot,
        .mapped = h.mapped,
    };
    memcpy(l->peer.endpoint, h.endpoint, sizeof l->peer.endpoint);
    memcpy(l->peer.http, h.http, sizeof l->peer.http);
    set_state(l, LINK_OPEN);
    send_token(l);
}

/* --- the loop ------------------------------------------------------------- */

struct link_loop *link_loop_open(const struct link_loop_options *options,
                                 char *error, size_t error_bytes)
{
    if (!options->direct) {
        net_start();
    }
    struct link_loop *loop = calloc(1, sizeof *loop);
    if (loop == NULL || !stream_env_init(&loop->env)) {
        (void)snprintf(error, error_bytes, "out of memory or descriptors");
        free(loop);
        return NULL;
    }
    loop->o = *options;
    loop->o.queue_bytes =
        options->queue_bytes == 0 ? 4u << 20 : options->queue_bytes;
    loop->o.dial_ms = options->dial_ms == 0 ? 5000 : options->dial_ms;
    loop->o.hello_ms = options->hello_ms == 0 ? 5000 : options->hello_ms;
    struct list *lists[] = {&loop->all, &loop->waiting, &loop->starting,
                            &loop->ready};
    for (size_t i = 0; i < countof(lists); i++) {
        list_init(lists[i]);
    }
    arena_init(&loop->arena, loop->arena_memory, sizeof loop->arena_memory);
    const struct tls_files tls = {.ca = options->tls_ca_file,
                                  .cert_key = options->tls_cert_key_file,
                                  .key = options->tls_key_file,
                                  .dials_only = true,
                                  .to_nodes = true};
    if (!net_tls_open(&tls, &loop->tls, error, error_bytes)) {
        stream_env_fini(&loop->env);
        free(loop);
        return NULL;
    }
    return loop;
}

static void drain_inbox(struct link_loop *loop)
{
    struct inbox_node *next = NULL;
    for (struct inbox_node *n = inbox_take(&loop->env.inbox); n != NULL;
         n = next) {
        next = n->next;
        if (n->kind == INBOX_DIAL) {
            dialed(loop, n->owner);
        } else if (stream_took(n->owner, n->kind)) {
            make_ready(((struct stream *)n->owner)->user);
        }
    }
}

/* The lookup and the connection each get dial_ms. */
static void expire(struct link *l, uint64_t now_ms)
{
    uint64_t resolved_ms = 0;
    if (l->dialer != NULL && !net_dial_resolved(l->dialer, &resolved_ms)) {
        end(l, BATON_UNAVAILABLE, "%s: " LINK_UNRESOLVED, l->address);
    } else if (resolved_ms == 0 || now_ms >= resolved_ms + l->dial_ms) {
        end(l, BATON_UNAVAILABLE, "%s didn't answer in time", l->address);
    }
}

static void sweep(struct link_loop *loop)
{
    uint64_t now = host_now_ms();
    if (now < loop->sweep_ms) {
        return;
    }
    loop->sweep_ms = now + SWEEP_MS;
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&loop->starting); n != NULL;
         n = next) {
        next = list_after(&loop->starting, n);
        struct link *l = LIST_OWNER(n, struct link, in_state);
        if (now >= l->deadline_ms) {
            expire(l, now);
        }
    }
}

void link_loop_wait(struct link_loop *loop, int timeout_ms)
{
    drain_inbox(loop);
    int wait = list_first(&loop->ready) == NULL ? timeout_ms : 0;
    bool starts = list_first(&loop->starting) != NULL;
    if (starts && (wait < 0 || wait > SWEEP_MS)) {
        wait = SWEEP_MS;
    }
    inbox_sleep(&loop->env.inbox, wait);
    drain_inbox(loop);
    (void)inbox_woken(&loop->env.inbox);
    sweep(loop);
}

void link_loop_set_alarm(struct link_loop *loop, int fd)
{
    inbox_set_alarm(&loop->env.inbox, fd);
}

void link_loop_wake(struct link_loop *loop)
{
    inbox_wake(&loop->env.inbox);
}

/* A node with TLS can't tell its reason to a client without. */
static void end_closed(struct link *l)
{
    char why[TLS_WHY_BYTES];
    if (stream_refused(&l->stream, why)) {
        end(l, BATON_UNAVAILABLE, "%s" LINK_NO_TLS "%s", l->address, why);
    } else if (l->state == LINK_HELLO && l->loop->tls == NULL) {
        end(l, BATON_UNAVAILABLE,
            "%s" LINK_NO_TLS
            "it hung up before its greeting, so it probably needs "
            "TLS",
            l->address);
    } else {
        end(l, BATON_UNAVAILABLE, "%s closed the connection: %s", l->address,
            stream_why(&l->stream, why));
    }
}

/* Reads until there is an event (true) or no more data. */
static bool take_frames(struct link *l, struct link_event *out)
{
    while (l->state == LINK_HELLO || l->state == LINK_OPEN) {
        struct bytes body;
        enum stream_result r = stream_next(&l->stream, &body);
        if (r == STREAM_FRAME && l->state == LINK_OPEN) {
            *out = (struct link_event){LINK_FRAME, l, body};
            return true;
        }
        if (r == STREAM_FRAME) {
            greet(l, body);
            if (l->state == LINK_OPEN) {
                l->told_up = true;
                *out = (struct link_event){LINK_UP, l, {0}};
                return true;
            }
        } else if (r == STREAM_MORE) {
            stream_read(&l->stream);
            if (!l->stream.broken) {
                return false;
            }
            r = STREAM_END;
        }
        if (r == STREAM_END) {
            end_closed(l);
        } else if (r != STREAM_FRAME) {
            end(l, BATON_UNAVAILABLE,
                "%s sent a frame that is too long or empty", l->address);
        }
    }
    return false;
}

static bool serve(struct link *l, struct link_event *out)
{
    if (!l->gone && l->state == LINK_OPEN && !l->told_up) {
        l->told_up = true;
        *out = (struct link_event){LINK_UP, l, {0}};
        return true;
    }
    if (!l->gone && l->state == LINK_OPEN && stream_got_room(&l->stream)) {
        *out = (struct link_event){LINK_ROOM, l, {0}};
        return true;
    }
    if (!l->gone && take_frames(l, out)) {
        return true;
    }
    list_remove(&l->in_ready);
    if (!l->gone && l->state == LINK_ENDED && !l->told_down) {
        l->told_down = true;
        *out = (struct link_event){LINK_DOWN, l, {0}};
        return true;
    }
    return false;
}

bool link_loop_next(struct link_loop *loop, struct link_event *out)
{
    drain_inbox(loop);
    stream_env_reap(&loop->env, ended);
    struct list_node *n = NULL;
    while ((n = list_turn(&loop->ready, &loop->turn_n, TURN_FRAMES_MAX)) !=
           NULL) {
        if (serve(LIST_OWNER(n, struct link, in_ready), out)) {
            return true;
        }
        loop->turn_n = 0;
    }
    return false;
}

void link_loop_flush(struct link_loop *loop)
{
    stream_env_flush(&loop->env);
}

void link_loop_close(struct link_loop *loop)
{
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&loop->all); n != NULL; n = next) {
        next = list_after(&loop->all, n);
        struct link *l = LIST_OWNER(n, struct link, in_all);
        if (!l->gone) {
            link_close(l);
        }
    }
    const uint64_t until = host_now_ms() + NET_CLOSE_MS;
    do {
        drain_inbox(loop);
        stream_env_reap(&loop->env, ended);
    } while (net_wait_end(&loop->env.inbox, until));
    if (loop->env.inbox.users_n > 0) {
        return;
    }
    tls_close(loop->tls);
    stream_env_fini(&loop->env);
    free(loop);
}

/* --- one link ------------------------------------------------------------- */

bool link_send(struct link *l, struct bytes body)
{
    ASSERT(body.n <= FRAME_CLIENT_BYTES_MAX);
    if (l->state != LINK_OPEN) {
        return false;
    }
    const bool sent = stream_send(&l->stream, body);
    if (!sent) {
        stream_want_room(&l->stream);
    }
    return sent;
}

bool link_is_up(const struct link *l)
{
    return l->state == LINK_OPEN;
}

uint64_t link_room(const struct link *l)
{
    return l->state == LINK_OPEN ? stream_room(&l->stream) : 0;
}

uint64_t link_queued(const struct link *l)
{
    return l->state == LINK_OPEN ? stream_queued(&l->stream) : 0;
}

uint64_t link_received(const struct link *l)
{
    return l->has_stream ? l->stream.received_n : 0;
}

void *link_user(const struct link *l)
{
    return l->user;
}

const struct link_peer *link_peer(const struct link *l)
{
    return &l->peer;
}

const char *link_why(const struct link *l)
{
    return l->why;
}

int link_status(const struct link *l)
{
    return l->status;
}
