/* redis_link.h - a *link* to Redis, which redials after a failure. It outlasts
 * its TCP connections: each successful dial makes a new struct redis_conn.
 *
 *   dial --> AUTH, HELLO --+--> SSUBSCRIBE, then messages     a listening link
 *                          '--> CLUSTER SLOTS, then SPUBLISH  a sending link
 *
 * The link keeps each command until its reply, so that an error is matched with
 * its cause and redirected mail can be sent again. A listening link keeps only
 * AUTH and HELLO, since later replies are mixed with messages. Mail is a
 * message between relays; redis.h tells the story.
 *
 * The link still works if Redis refuses one of these commands:
 *
 *   HELLO    It recognizes no Sentinel or replica, and never marks a relay as
 *            REDIS_UNHEARD.
 *   CLUSTER  It learns of other nodes only from redirections.
 *   PING     Nothing changes: the refusal also shows that Redis answers. */
#ifndef RELAY_BACKPLANE_REDIS_LINK_H
#define RELAY_BACKPLANE_REDIS_LINK_H

#include "relay/backplane/redis_inner.h"

/* Sets up the unused entry r->links[i], and dials. */
void redis_link_start(struct redis *r, size_t i, const char *address);
void redis_link_stop(struct redis_link *l);
/* Moves a listening link to another node. */
void redis_link_move(struct redis_link *l, const char *address);
/* The link doesn't do its job: logs why, closes it and redials later. */
void redis_link_fail(struct redis_link *l, const char *why);
/* Only logs the event redis_down. */
void redis_link_log_down(const struct redis_link *l, const char *why);
/* Records that the link works, which resets its backoff. */
void redis_link_came_up(struct redis_link *l);

/* Returns a command of the kind REDIS_IGNORE_REPLY, for redis_link_ask() or
 * free(). A caller that needs the reply sets another kind. */
MUST_USE struct redis_command *redis_command_new(const struct bytes *words,
                                                 size_t words_n);
/* Takes the command, and sends it now or when the link has connected. False:
 * it was dropped. */
MUST_USE bool redis_link_ask(struct redis_link *l, struct redis_command *c);
/* Takes out the oldest command, to which the next reply belongs. The caller
 * frees it. NULL: none. */
MUST_USE struct redis_command *redis_link_pop_pending(struct redis_link *l);
/* Asks for the nodes of a Redis Cluster. */
void redis_link_ask_slots(struct redis_link *l);
/* Asks whether the server has become a replica. A failover leaves the
 * connections to the former primary open, so nothing else would show it. */
void redis_link_ask_role(struct redis_link *l);
/* Subscribes to this relay's channel. before: the previous channel, or NULL. */
void redis_link_subscribe(struct redis_link *l, const char *before);

/* These two handle a dial, or a read or write, that NNG has completed. */
void redis_link_dialed(struct redis *r, struct net_dialer *d);
void redis_link_io_done(struct redis_conn *c, enum inbox_kind kind);
/* Redials, sends a PING or fails the link, whichever is due. */
void redis_link_tick(struct redis_link *l, uint64_t now_ms);
/* The next mail from the link, held by r->reply. False: none now, and the link
 * has left `ready`. */
MUST_USE bool redis_link_next(struct redis_link *l, struct bytes *out);
/* For stream_env_reap(). */
void redis_conn_ended(void *conn);

#endif
