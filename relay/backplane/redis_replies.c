/* redis_replies.c - acts on everything that Redis sends (redis_take_reply(), at
 * the end). A sending link gets replies to its commands, which show whether a
 * relay is reachable, or redirect mail to another shard. A listening link gets
 * mail, and notices about its subscription. redis.h tells the story. A link is
 * a connection to Redis, a mail is a message between relays, and a probe is an
 * empty mail that tests the path. redis_inner.h explains the fields. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "host/log/log.h"
#include "relay/backplane/redis_link.h"

/* While Redis moves slots, its nodes may redirect in a circle. */
#define HOPS_MAX 8

static bool begins(const char *text, const char *with)
{
    return strncmp(text, with, strlen(with)) == 0;
}

static bool is_text(const redisReply *r, const char *text)
{
    return r->type == REDIS_REPLY_STRING && strcmp(r->str, text) == 0;
}

/* True if the ACL allows the command, but not for this channel. */
static bool forbids_channel(const char *text)
{
    return begins(text, "NOPERM ") && strstr(text, " to access ") != NULL;
}

/* Fails the link after an error in reply to SPUBLISH or SSUBSCRIBE, with a
 * reason that an operator can act on. */
static void fail_by(struct redis_link *l, const char *text)
{
    char why[320];
    if (begins(text, "MOVED ")) {
        (void)snprintf(why, sizeof why,
                       "the cluster's redirections lead to no usable node: %s",
                       text);
    } else if (strstr(text, "unknown command") != NULL) {
        (void)snprintf(why, sizeof why,
                       "%s is unknown or disabled there: it needs Redis 7 or "
                       "newer, or Valkey",
                       redis_link_listens(l) ? "SSUBSCRIBE" : "SPUBLISH");
    } else {
        (void)snprintf(why, sizeof why, "%s", text);
    }
    redis_link_fail(l, why);
}

/* --- sending links -------------------------------------------------------- */

/* Returns the sending link to that node, which it starts if there is none.
 * Returns NULL if all entries are in use. */
static struct redis_link *link_to(struct redis *r, const char *address)
{
    size_t free_i = 0;
    for (size_t i = REDIS_FIRST_SENDER; i < REDIS_LINKS_MAX; i++) {
        if (r->links[i].redis == NULL) {
            free_i = free_i == 0 ? i : free_i;
        } else if (strcmp(r->links[i].address, address) == 0) {
            return &r->links[i];
        }
    }
    if (free_i == 0) {
        return NULL;
    }
    redis_link_start(r, free_i, address);
    return &r->links[free_i];
}

/* Sends a copy of the command, and has the reply to the original ignored. */
static void forward(struct redis_link *to, struct redis_command *c)
{
    struct redis_command *copy = malloc(sizeof *c + c->n);
    ASSERT(copy != NULL);
    memcpy(copy, c, sizeof *c + c->n);
    copy->node = (struct list_node){0};
    copy->hops++;
    if (!redis_link_ask(to, copy)) {
        to->redis->counts.dropped += c->kind == REDIS_MAIL;
        (void)redis_peer_set_reachable(to->redis, c->lease, false);
    }
    c->kind = REDIS_IGNORE_REPLY;
}

/* Follows a MOVED. The slot's later commands go along at once: new mail would
 * overtake them if each waited for its own redirection. */
static bool redirect(struct redis_link *l, struct redis_command *c,
                     const char *text)
{
    struct redis *r = l->redis;
    char address[REDIS_ADDRESS_BYTES];
    struct redis_link *to =
        c->hops < HOPS_MAX && redis_nodes_moved(l, text, address)
            ? link_to(r, address)
            : NULL;
    if (to == NULL || to == l) {
        return false;
    }
    r->routes[c->slot] = (uint8_t)(to - r->links);
    forward(to, c);
    for (struct list_node *n = list_first(&l->pending); n != NULL;
         n = list_after(&l->pending, n)) {
        struct redis_command *later = LIST_OWNER(n, struct redis_command, node);
        if ((later->kind == REDIS_MAIL || later->kind == REDIS_PROBE) &&
            later->slot == c->slot) {
            forward(to, later);
        }
    }
    /* A moved slot may mean that the cluster's list of nodes has changed. */
    if (l->has_slots) {
        redis_link_ask_slots(l);
    }
    return true;
}

/* Handles an error in reply to a mail or probe. The link stays open if the
 * error concerns only that channel. */
static void take_refusal(struct redis_link *l, struct redis_command *c,
                         const char *text)
{
    struct redis *r = l->redis;
    /* A usable redirection shows that this link works. */
    if (begins(text, "MOVED ") && redirect(l, c, text)) {
        redis_link_came_up(l);
        return;
    }
    r->counts.dropped += c->kind == REDIS_MAIL;
    const bool only_this_channel =
        forbids_channel(text) || begins(text, "ASK ") ||
        begins(text, "TRYAGAIN ") || begins(text, "CLUSTERDOWN Hash slot");
    /* If that relay has only now become unreachable, others may be affected
     * too. */
    if (redis_peer_set_reachable(r, c->lease, false)) {
        r->probe_all_due = true;
        l->up = false;
    }
    if (only_this_channel) {
        redis_link_log_down(l, text);
    } else {
        fail_by(l, text);
    }
}

/* Handles a successful SPUBLISH, which returns the number of subscribers. That
 * counts only those at the same node, and a proxy may know none. So for another
 * relay, the first matching row decides:
 *
 *   count  circumstances                                 that relay is
 *   > 0                                                  reachable
 *   0      our own subscription has failed too           unreachable
 *   0      a standalone server that counts ours rightly  unheard
 *   0      otherwise: the count proves nothing           reachable
 *
 * An unheard relay has probably died, but mail to it is still tried. */
static void take_published(struct redis_link *l, const struct redis_command *c,
                           const redisReply *reply)
{
    struct redis *r = l->redis;
    const bool own = c->lease == r->own.lease;
    const bool unheard =
        reply->type == REDIS_REPLY_INTEGER && reply->integer == 0;
    const bool both_unsubscribed =
        unheard && !own && r->links[redis_listener(r)].failed;
    r->counts.dropped += unheard && c->kind == REDIS_MAIL;
    /* Our probes to ourselves show whether this server counts subscribers. */
    r->counted = own ? !unheard : r->counted;
    if (unheard && !own && !both_unsubscribed && l->standalone && r->counted) {
        redis_peer_set_unheard(r, c->lease);
    } else {
        (void)redis_peer_set_reachable(r, c->lease, !both_unsubscribed);
    }
    redis_link_came_up(l);
}

/* --- listening links ------------------------------------------------------ */

static void take_listener_error(struct redis_link *l, const char *text)
{
    char address[REDIS_ADDRESS_BYTES];
    /* The ACL may forbid PING. */
    if (strcasestr(text, "'ping'") != NULL) {
        return; /* a refusal also shows that Redis answers */
    }
    if (begins(text, "MOVED ") && l->hops < HOPS_MAX &&
        redis_nodes_moved(l, text, address)) {
        redis_link_move(l, address);
        return;
    }
    if (forbids_channel(text) && !l->forbidden) {
        l->forbidden = true;
        l->redis->probe_all_due = true;
    }
    fail_by(l, text);
}

/* An unsubscription that the relay didn't ask for: Redis Cluster sends it when
 * the channel's slot moves or the shard has a new primary. The reply to a new
 * SSUBSCRIBE names the right node. */
static void subscribe_again(struct redis_link *l)
{
    log_write(LOG_WARN,
              "redis_unsubscribed address=%s why=\"the channel of this relay "
              "has moved\" action=\"none: it subscribes again\"",
              l->address);
    redis_link_subscribe(l, NULL);
}

/* Returns false for a probe, and for a message that is too short or too long
 * for a mail. */
static bool take_message(struct redis_link *l, const redisReply *mail,
                         struct bytes *out)
{
    struct redis *r = l->redis;
    if (l == &r->links[redis_listener(r)]) {
        r->probes_unheard = 0;
        r->heard = true;
    }
    *out = (struct bytes){(const uint8_t *)mail->str, mail->len};
    return mail->len > REDIS_HEAD_BYTES &&
           mail->len <= REDIS_HEAD_BYTES + BACKPLANE_MAIL_MAX;
}

/* Handles a message or a notice on a listening link. Returns true for a
 * mail. */
static bool take_push(struct redis_link *l, const redisReply *reply,
                      struct bytes *out)
{
    struct redis *r = l->redis;
    if (reply->type != REDIS_REPLY_ARRAY || reply->elements != 3) {
        return false;
    }
    /* The array is [kind, channel, message or count of subscriptions]. */
    if (is_text(reply->element[0], "smessage")) {
        return reply->element[2]->type == REDIS_REPLY_STRING &&
               take_message(l, reply->element[2], out);
    }
    if (!is_text(reply->element[1], redis_channel_of(l).name)) {
        return false;
    }
    if (is_text(reply->element[0], "ssubscribe")) {
        redis_link_came_up(l);
        /* A new subscription of the main listener has yet to deliver a
         * message. */
        r->heard = r->heard && l != &r->links[redis_listener(r)];
        r->probe_all_due = true;
    } else if (is_text(reply->element[0], "sunsubscribe")) {
        subscribe_again(l);
    }
    return false;
}

/* --- all links ------------------------------------------------------------ */

/* The reply to HELLO has names and values in turn. */
static bool has_field(const redisReply *hello, const char *name,
                      const char *value)
{
    for (size_t i = 1; i < hello->elements; i += 2) {
        if (is_text(hello->element[i - 1], name)) {
            return is_text(hello->element[i], value);
        }
    }
    return false;
}

/* Fails the link if its server is a Sentinel or a standalone replica. Such a
 * replica accepts messages, but doesn't pass them to its primary. */
static void take_hello(struct redis_link *l, const redisReply *reply)
{
    if (reply->type != REDIS_REPLY_ARRAY) {
        return;
    }
    l->standalone = has_field(reply, "mode", "standalone");
    if (has_field(reply, "mode", "sentinel")) {
        redis_link_fail(l, REDIS_NO_SENTINEL);
    } else if (l->standalone && has_field(reply, "role", "replica")) {
        redis_link_fail(l, "it is a replica: name the primary, by a host name "
                           "that follows its failovers");
    }
}

static void take_answer(struct redis_link *l, struct redis_command *c,
                        const redisReply *reply)
{
    const bool refused = reply->type == REDIS_REPLY_ERROR;
    switch (c->kind) {
    case REDIS_IGNORE_REPLY:
        break;
    /* A failed AUTH is reported only now, because the reply to HELLO may show a
     * better reason, such as a Sentinel. */
    case REDIS_HELLO:
        take_hello(l, reply);
        if (l->auth_refusal[0] != 0) {
            redis_link_fail(l, l->auth_refusal);
        }
        break;
    case REDIS_AUTH:
        /* The error for an unknown command would quote the password. */
        if (refused) {
            (void)snprintf(l->auth_refusal, sizeof l->auth_refusal, "%s",
                           strstr(reply->str, "unknown command") != NULL
                               ? "AUTH is unknown or disabled there"
                               : reply->str);
        }
        break;
    case REDIS_SLOTS_ASKED:
        l->has_slots = reply->type == REDIS_REPLY_ARRAY;
        redis_nodes_take(l, reply);
        break;
    case REDIS_PROBE:
    case REDIS_MAIL:
        if (refused) {
            take_refusal(l, c, reply->str);
        } else {
            take_published(l, c, reply);
        }
        break;
    }
}

bool redis_take_reply(struct redis_link *l, const redisReply *reply,
                      struct bytes *out)
{
    /* A server that turns a connection away says why before any command. */
    const bool refused = reply->type == REDIS_REPLY_ERROR;
    if (refused && (begins(reply->str, "DENIED ") ||
                    begins(reply->str, "ERR max number of clients"))) {
        redis_link_fail(l, reply->str);
        return false;
    }
    /* Redis replies in order, so this takes the oldest pending command. */
    struct redis_command *c = redis_link_pop_pending(l);
    if (c != NULL) {
        take_answer(l, c, reply);
        free(c);
    } else if (!redis_link_listens(l)) {
        redis_link_fail(l, refused ? reply->str : "a reply to no command");
    } else if (refused) {
        take_listener_error(l, reply->str);
    } else {
        return take_push(l, reply, out);
    }
    return false;
}
