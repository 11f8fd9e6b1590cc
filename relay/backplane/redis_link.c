/* redis_link.c - one connection to Redis: it dials, sends commands, parses
 * replies for redis_replies.c, and redials after a failure. redis_link.h shows
 * a link's steps; redis.h tells the story. A link either listens (subscribes)
 * or sends (publishes); redis_inner.h explains its fields. */
#include "relay/backplane/redis_link.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "host/log/log.h"
#include "proto/codec.h"

/* limit until the connection is made and Redis has answered */
#define GREETING_MS   5000
#define REDIAL_MIN_MS 50
#define REDIAL_MAX_MS 2000
/* No reply to a relay is longer. */
#define ANSWER_BYTES_MAX (1u << 20)

/* Queues the link for reading by redis_next(). */
static void make_ready(struct redis_link *l)
{
    if (!list_is_in(&l->in_ready)) {
        list_append(&l->redis->ready, &l->in_ready);
    }
}

/* --- sending -------------------------------------------------------------- */

static size_t put(uint8_t *out, const void *bytes, size_t n)
{
    memcpy(out, bytes, n);
    return n;
}

/* Encodes a command in RESP, the protocol of Redis: an array of strings, each
 * with its length in front. */
struct redis_command *redis_command_new(const struct bytes *words,
                                        size_t words_n)
{
    char head[24];
    size_t capacity = sizeof head;
    for (size_t i = 0; i < words_n; i++) {
        capacity += sizeof head + words[i].n + 2;
    }
    struct redis_command *c = malloc(sizeof *c + capacity);
    ASSERT(c != NULL);
    *c = (struct redis_command){.kind = REDIS_IGNORE_REPLY};
    int head_n = snprintf(head, sizeof head, "*%zu\r\n", words_n);
    c->n = put(c->bytes, head, (size_t)head_n);
    for (size_t i = 0; i < words_n; i++) {
        head_n = snprintf(head, sizeof head, "$%zu\r\n", words[i].n);
        c->n += put(c->bytes + c->n, head, (size_t)head_n);
        c->n += put(c->bytes + c->n, words[i].data, words[i].n);
        c->n += put(c->bytes + c->n, "\r\n", 2);
    }
    return c;
}

static bool write_out(struct redis_link *l, const struct redis_command *c)
{
    return stream_send_bytes(&l->conn->stream, (struct bytes){c->bytes, c->n});
}

bool redis_link_ask(struct redis_link *l, struct redis_command *c)
{
    /* An empty queue takes a command of any size. During a dial the command
     * waits; between two dials it is dropped. */
    const bool full =
        l->pending_bytes > 0 && l->pending_bytes + c->n > l->redis->queue_bytes;
    if (full || (l->conn != NULL ? !write_out(l, c) : l->dialer == NULL)) {
        free(c);
        return false;
    }
    list_append(&l->pending, &c->node);
    l->pending_bytes += c->n;
    return true;
}

struct redis_command *redis_link_pop_pending(struct redis_link *l)
{
    struct list_node *n = list_first(&l->pending);
    if (n == NULL) {
        return NULL;
    }
    struct redis_command *c = LIST_OWNER(n, struct redis_command, node);
    list_remove(n);
    l->pending_bytes -= c->n;
    return c;
}

/* `a` and `b` are the arguments; NULL: none. */
static struct redis_command *command(const char *name, const char *a,
                                     const char *b)
{
    const struct bytes words[] = {codec_text(name),
                                  codec_text(a == NULL ? "" : a),
                                  codec_text(b == NULL ? "" : b)};
    return redis_command_new(words, 1 + (size_t)(a != NULL) + (b != NULL));
}

/* If the command doesn't fit into the queue, redis_link_tick() notices that
 * replies are missing. */
static void ask(struct redis_link *l, enum redis_kind kind,
                struct redis_command *c)
{
    c->kind = kind;
    const bool queued = redis_link_ask(l, c);
    (void)queued;
}

/* Sends a command without tracking its reply. A listening link needs that,
 * because its replies are mixed with messages. */
static void send_untracked(struct redis_link *l, struct redis_command *c)
{
    (void)write_out(l, c);
    free(c);
}

/* Until the reply sets has_slots again, redirections don't repeat this
 * request. */
void redis_link_ask_slots(struct redis_link *l)
{
    l->has_slots = false;
    ask(l, REDIS_SLOTS_ASKED, command("CLUSTER", "SLOTS", NULL));
}

/* The reply to HELLO shows whether the server has become a replica. "2" is the
 * version of RESP. */
void redis_link_ask_role(struct redis_link *l)
{
    if (l->conn != NULL && l->standalone) {
        ask(l, REDIS_HELLO, command("HELLO", "2", NULL));
    }
}

/* `before` is the channel of this relay's previous lease, or NULL. A relay
 * without a lease has no channel to subscribe to. */
void redis_link_subscribe(struct redis_link *l, const char *before)
{
    if (l->conn != NULL && before != NULL) {
        send_untracked(l, command("SUNSUBSCRIBE", before, NULL));
    }
    if (l->conn != NULL && l->redis->own.lease != 0) {
        l->up = false;
        send_untracked(l,
                       command("SSUBSCRIBE", redis_channel_of(l).name, NULL));
    }
}

/* AUTH is first, because Redis 8 and Valkey 8 don't answer a wrong password
 * while an earlier reply is unsent. HELLO reveals a Sentinel, which may have
 * its own password or none. */
static void greet(struct redis_link *l)
{
    const struct redis_url *u = &l->redis->url;
    if (u->password[0] != 0) {
        ask(l, REDIS_AUTH,
            u->user[0] != 0 ? command("AUTH", u->user, u->password)
                            : command("AUTH", u->password, NULL));
    }
    ask(l, REDIS_HELLO, command("HELLO", "2", NULL));
    if (!redis_link_listens(l)) {
        redis_link_ask_slots(l);
    }
}

/* --- opening and closing -------------------------------------------------- */

/* Closes the connection. Mail without a reply counts as dropped. */
static void hang_up(struct redis_link *l)
{
    net_dial_cancel(&l->dialer);
    if (l->conn != NULL) {
        l->conn->link = NULL;
        stream_close(&l->conn->stream);
        l->conn = NULL;
    }
    list_remove(&l->in_ready);
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(&l->pending); n != NULL; n = next) {
        struct redis_command *c = LIST_OWNER(n, struct redis_command, node);
        next = list_after(&l->pending, n);
        l->redis->counts.dropped += c->kind == REDIS_MAIL;
        free(c);
    }
    list_init(&l->pending);
    l->pending_bytes = 0;
    l->auth_refusal[0] = 0;
    l->up = false;
}

void redis_conn_ended(void *conn)
{
    struct redis_conn *c = conn;
    stream_fini(&c->stream);
    redisReaderFree(c->reader);
    free(c);
}

/* Logs each reason as a warning once, until a link is up again. */
static enum log_level level_of(const struct redis_link *l, const char *why)
{
    struct redis *r = l->redis;
    const uint64_t hash =
        XXH3_64bits_withSeed(why, strlen(why), redis_link_listens(l));
    for (size_t i = 0; i < r->logged_n; i++) {
        if (r->logged[i] == hash) {
            return LOG_DEBUG;
        }
    }
    r->logged_n = r->logged_n == REDIS_LOGGED_MAX ? 0 : r->logged_n;
    r->logged[r->logged_n++] = hash;
    return LOG_WARN;
}

static const char *use_of(const struct redis_link *l)
{
    return redis_link_listens(l) ? "receive" : "send";
}

void redis_link_log_down(const struct redis_link *l, const char *why)
{
    l->redis->counts.has_failed = true;
    log_write(level_of(l, why), "redis_down address=%s use=%s why=\"%s\"",
              l->address, use_of(l), why);
}

void redis_link_came_up(struct redis_link *l)
{
    if (!l->up) {
        l->up = true;
        l->failed = false;
        l->forbidden = false;
        l->failures = 0;
        l->hops = 0;
        l->redis->logged_n = 0;
        log_write(LOG_INFO, "redis_up address=%s use=%s", l->address,
                  use_of(l));
    }
}

/* Redials later, with a backoff. A link to a discovered shard is dropped
 * instead: its hash slots return to the link REDIS_FIRST_SENDER, where Redis
 * redirects them again. The other links try all known nodes in turn, so the
 * longest delay is divided among those and the configured node. */
void redis_link_fail(struct redis_link *l, const char *why)
{
    struct redis *r = l->redis;
    size_t i = (size_t)(l - r->links);
    const struct backoff redial = {REDIAL_MIN_MS,
                                   REDIAL_MAX_MS / (uint32_t)(r->nodes_n + 1)};
    l->redial_ms = net_redial_ms(redial, ++l->failures);
    redis_link_log_down(l, why);
    hang_up(l);
    /* Other relays may have lost their subscriptions too, so all are tested. */
    r->probe_all_due |= redis_link_listens(l) && !l->failed;
    l->failed = true;
    l->hops = 0;
    redis_peers_link_failed(l);
    if (i > REDIS_FIRST_SENDER) {
        for (size_t slot = 0; slot < REDIS_SLOTS; slot++) {
            r->routes[slot] =
                r->routes[slot] == i ? REDIS_FIRST_SENDER : r->routes[slot];
        }
        redis_link_stop(l);
    } else {
        (void)snprintf(l->address, sizeof l->address, "%s",
                       redis_nodes_next(r, l->failures));
    }
}

static void dial(struct redis_link *l)
{
    l->dialer = net_dial(&l->redis->env.inbox,
                         &(struct net_dial_options){.address = l->address,
                                                    .limit_ms = GREETING_MS,
                                                    .user = l});
    /* The greeting waits in `pending`, ahead of any mail, until
     * redis_link_dialed() sends it. */
    greet(l);
}

void redis_link_start(struct redis *r, size_t i, const char *address)
{
    struct redis_link *l = &r->links[i];
    ASSERT(l->redis == NULL);
    ASSERT(strlen(address) < sizeof l->address);
    *l = (struct redis_link){.redis = r};
    list_init(&l->pending);
    memcpy(l->address, address, strlen(address) + 1);
    dial(l);
}

/* Only the first redirection is followed at once; the next ones wait for a
 * tick, in case they form a circle. */
void redis_link_move(struct redis_link *l, const char *address)
{
    hang_up(l);
    (void)snprintf(l->address, sizeof l->address, "%s", address);
    if (l->hops++ == 0) {
        dial(l);
    }
}

void redis_link_stop(struct redis_link *l)
{
    if (l->redis != NULL) {
        hang_up(l);
        *l = (struct redis_link){0};
    }
}

void redis_link_dialed(struct redis *r, struct net_dialer *d)
{
    nng_stream *nng = NULL;
    int rv = 0;
    struct redis_link *l = net_dialed(d, &nng, &rv);
    if (l == NULL) {
        return;
    }
    l->dialer = NULL;
    if (rv != 0) {
        redis_link_fail(l, net_error(rv));
        return;
    }
    struct redis_conn *c = calloc(1, sizeof *c);
    redisReader *reader = redisReaderCreate();
    ASSERT(c != NULL);
    ASSERT(reader != NULL);
    /* The link reads raw bytes, not frames, so body_max is a placeholder. */
    struct stream_options o = {
        .body_max = 1, .queue_max = r->queue_bytes, .tls = r->tls, .user = c};
    if (!stream_init(&c->stream, &r->env, nng, &o)) {
        redisReaderFree(reader);
        free(c);
        redis_link_fail(l, "out of memory");
        return;
    }
    c->reader = reader;
    c->link = l;
    l->conn = c;
    l->heard_ms = host_now_ms();
    for (struct list_node *n = list_first(&l->pending); n != NULL;
         n = list_after(&l->pending, n)) {
        if (!write_out(l, LIST_OWNER(n, struct redis_command, node))) {
            redis_link_fail(l, "out of memory");
            return;
        }
    }
    if (redis_link_listens(l)) {
        redis_link_subscribe(l, NULL);
    }
    /* The relay can publish again, so it tests which relays it reaches. */
    r->probe_all_due |= l == &r->links[REDIS_FIRST_SENDER];
    stream_flush(&c->stream);
    stream_read(&c->stream);
    make_ready(l);
}

/* --- receiving ------------------------------------------------------------ */

void redis_link_io_done(struct redis_conn *c, enum inbox_kind kind)
{
    if (stream_took(&c->stream, kind) && c->link != NULL) {
        make_ready(c->link);
    }
}

/* Passes received bytes to hiredis' parser. Returns false if there are none;
 * the link has then left `ready`. */
static bool read_more(struct redis_link *l)
{
    struct redis_conn *c = l->conn;
    struct bytes in;
    enum stream_result result = stream_next_bytes(&c->stream, &in);
    if (result == STREAM_FRAME) {
        l->heard_ms = host_now_ms();
        if (redisReaderFeed(c->reader, (const char *)in.data, in.n) ==
                REDIS_OK &&
            c->reader->len - c->reader->pos <= ANSWER_BYTES_MAX) {
            return true;
        }
        redis_link_fail(l, "an answer that is too long");
        return false;
    }
    stream_read(&c->stream);
    list_remove(&l->in_ready);
    if (c->stream.broken) {
        char why[TLS_WHY_BYTES];
        redis_link_fail(l, l->auth_refusal[0] != 0
                               ? l->auth_refusal
                               : stream_why(&c->stream, why));
    }
    return false;
}

bool redis_link_next(struct redis_link *l, struct bytes *out)
{
    struct redis *r = l->redis;
    while (l->conn != NULL) {
        void *reply = NULL;
        if (redisReaderGetReply(l->conn->reader, &reply) != REDIS_OK) {
            redis_link_fail(l, "the server there isn't Redis");
            return false;
        }
        if (reply == NULL) {
            if (!read_more(l)) {
                return false;
            }
            continue;
        }
        if (r->reply != NULL) {
            freeReplyObject(r->reply);
        }
        r->reply = reply;
        if (redis_take_reply(l, reply, out)) {
            return true;
        }
    }
    return false;
}

/* --- time ----------------------------------------------------------------- */

/* Times out a dial, or starts a redial that is due. A connected link sends a
 * PING after half of answer_ms without input, and fails if the other half
 * passes without input too. */
void redis_link_tick(struct redis_link *l, uint64_t now_ms)
{
    if (l->redis == NULL) {
        return;
    }
    if (l->dialer != NULL) {
        if (now_ms >= l->dialer->deadline_ms) {
            redis_link_fail(l, "nobody answers");
        }
    } else if (l->conn == NULL) {
        if (now_ms >= l->redial_ms) {
            dial(l);
        }
    } else if (l->ping_ms > l->heard_ms) {
        if (now_ms >= l->ping_ms + l->redis->answer_ms / 2) {
            redis_link_fail(l, "it no longer answers");
        }
    } else if (now_ms >= l->heard_ms + l->redis->answer_ms / 2) {
        l->ping_ms = now_ms;
        if (redis_link_listens(l)) {
            send_untracked(l, command("PING", NULL, NULL));
        } else {
            ask(l, REDIS_IGNORE_REPLY, command("PING", NULL, NULL));
        }
    }
}
