/* loop.h - the loop thread: its links to nodes, and the work that is due. */
#ifndef CLIENT_LOOP_H
#define CLIENT_LOOP_H

#include "client/baton.h"
#include "proto/codec.h"
#include "transport/dial.h"

/* Does the work that is due. Returns how long the loop may wait, in ms; -1:
 * until a message arrives. */
int loop_work(struct baton *b);
/* Handles the messages that have arrived. Returns true if it stopped so that
 * the application can fetch events first. */
bool loop_take(struct baton *b);
/* The node for a request that only the leader can answer, or ROUTE_NONE. If
 * that isn't the leader, the client also tries to reconnect to the leader. */
uint32_t loop_leader(struct baton *b, uint64_t now_ms);
/* Returns true if a link to `at` is up; otherwise begins to connect. */
bool loop_link_ready(struct baton *b, uint32_t at, uint64_t now_ms);
bool loop_any_up(const struct baton *b);
bool loop_send(struct baton *b, uint32_t at, struct bytes body);
/* `at` didn't answer a request of `sent_ms` in time: the next request goes to
 * another node. A link on which nothing at all arrives is closed. */
void loop_unanswered(struct baton *b, uint32_t at, uint64_t sent_ms,
                     uint64_t now_ms);
/* When a byte last arrived from `at`: a long answer on a slow link counts all
 * the while. */
uint64_t loop_heard_ms(struct baton *b, uint32_t at, uint64_t now_ms);
/* How long a node may take to answer while the lease runs out: the lease's TTL
 * / parts, at most most_ms. */
uint64_t loop_patience_ms(const struct baton *b, uint32_t parts,
                          uint64_t most_ms);
/* `at` went silent: closes the link and retries later. */
void loop_suspect(struct baton *b, uint32_t at, uint64_t now_ms);

/* --- system.c ------------------------------------------------------------- */
/* Opens b->loop and starts two threads: one repeats loop_work(), a wait and
 * loop_take(), the other runs losses_run(). */
bool loop_start(struct baton *b, const struct link_loop_options *options,
                char *error, size_t error_bytes);
void loop_stop(struct baton *b);

#endif
