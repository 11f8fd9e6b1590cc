/* watch_progress.h - tells by probes (probes.h) whether the program's watches
 * advance, and which of them should leave their node.
 *
 * Owner of each watcher's `proven_ms` and `behind_ms`, once it has a stream. */
#ifndef CLIENT_WATCHES_WATCH_PROGRESS_H
#define CLIENT_WATCHES_WATCH_PROGRESS_H

#include "client/watches/watches.h"

/* True if the watch's node has fallen behind another one. Call it in each step
 * for each watch that has a stream. */
bool watch_progress_lags(struct baton *b, struct watcher *w, uint64_t now_ms);
/* Sends the probes that the watches need now. */
void watch_progress_step(struct baton *b, uint64_t now_ms);
uint64_t watch_progress_next_ms(const struct baton *b, uint64_t now_ms);
/* Returns false if the message doesn't answer a probe. */
bool watch_progress_take(struct baton *b, uint32_t from,
                         const Pb__ClientMessage *m);
/* See baton_watch_age_ms(). */
uint64_t watch_progress_age_ms(const struct baton *b, uint64_t tag,
                               uint64_t now_ms);

#endif
