/* group_set.h - the groups of a watch with a set (Watch.set in client.proto).
 * It tells the node what the program has added and dropped, one batch at a
 * time, and restores the set on each new stream.
 *
 *    put --> changed --sent--> asked --its state is complete--> loaded
 *               ^----------------'  a new stream  '--> to_keep --sent--^
 *
 * The watch is BATON_WATCH_SYNCED while its set is still empty, and again when
 * it has passed revisions without events. An added group's state begins with a
 * BATON_WATCH_RESET and ends with a BATON_WATCH_SYNCED. These two have a scope,
 * and a GroupMark as their message. A status in the first says that the node
 * has no space: the state will begin again. After a BATON_WATCH_RESET without a
 * scope, the states of all groups follow. Rows and events of a group that was
 * dropped, or added again, may still arrive.
 *
 * An older node sends the whole namespace. Then the set filters its events, and
 * gets each added group's state from a short watch on the same connection. */
#ifndef CLIENT_WATCHES_GROUP_SET_H
#define CLIENT_WATCHES_GROUP_SET_H

#include "client/watches/watches.h"

struct group_set *group_set_open(uint64_t seed);
/* Accepts NULL. */
void group_set_close(struct group_set *set);
/* Adds a group under a new number, or drops it with 0. The name is canonical.
 * Returns true if no other change waits. */
bool group_set_put(struct group_set *set, const char *group, uint64_t number);

/* The watch has a new stream, which `resumes` or begins without any state. */
void group_set_begin(struct group_set *set, bool resumes);
/* The watch's stream has ended. */
void group_set_end(struct baton *b, struct watcher *w);
/* The node has handled the request for the watch. */
void group_set_heard(struct group_set *set);
/* Sends what is due. Returns false if the watch should try another node. */
bool group_set_step(struct baton *b, struct watcher *w, uint64_t now_ms);
/* When a step is due without a message; UINT64_MAX: never. */
uint64_t group_set_next_ms(const struct group_set *set);
/* True while the state of a group is on its way. */
bool group_set_loads(struct group_set *set);

/* Takes a message with `taken`, or one for a short watch. */
void group_set_answer(struct baton *b, struct watcher *w,
                      const Pb__ClientMessage *m, uint64_t now_ms);
/* Delivers the states in a part of the watch's stream. */
void group_set_rows(struct baton *b, struct watcher *w,
                    const Pb__WatchPart *part);
/* True if the program gets this event of the stream. */
bool group_set_wants(const struct group_set *set, const Pb__Event *e,
                     uint64_t revision);

#endif
