/* watcher.h - reads /v1/watch as docs/reference/watch.md says. After `end`, a
 * refusal or 5 s of silence, it resumes at the next relay. Under load it also
 * hangs up after any event, stays away for a while, or begins another watch.
 * feed_oracle.h judges what it gets. */
#ifndef SIM_LIBRARY_WATCHER_H
#define SIM_LIBRARY_WATCHER_H

#include "relay/api/watch/change_query.h"
#include "sim/library/feed_oracle.h"
#include "sim/library/relay_route.h"

/* A watch leaves a relay that has been silent for this long. */
#define WATCHER_SILENCE_MS 5000u

struct http_watcher {
    struct relay_route route;
    struct feed_seen seen;
    char id[CHANGE_ID_BYTES]; /* the last one; empty: none */
    bool begun;               /* this connection's answer has the status 200 */
};

/* `name` must outlive it. */
void watcher_init(struct http_watcher *w, const char *name,
                  const struct relay_route *route);
void watcher_fini(struct http_watcher *w);
/* Takes any input of the process. */
void watcher_take(struct http_watcher *w, const struct process_input *in);
/* Returns the time of the next turn. */
uint64_t watcher_turn(struct http_watcher *w);

#endif
