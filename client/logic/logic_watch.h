/* logic_watch.h - where to continue a stream of events without gap or
 * duplicate. Owns no memory. */
#ifndef CLIENT_LOGIC_LOGIC_WATCH_H
#define CLIENT_LOGIC_LOGIC_WATCH_H

#include "util/base.h"

enum watch_verdict {
    WATCH_DELIVER,
    WATCH_DROP
};

struct client_watch {
    /* The first revision not delivered yet; 0: start with the state. */
    uint64_t next;
    bool synced;
    bool started; /* something was delivered */
    /* This stream told us to start again, so the rest of it is dropped. */
    bool stale;
};

/* `from` 0: start with the state. */
void watch_init(struct client_watch *w, uint64_t from);
/* The watch opens on a new stream. Returns the revision to ask for. *out_reset:
 * the program must forget what was delivered, because the state comes again. */
uint64_t watch_start(struct client_watch *w, bool *out_reset);
/* A row of the state. */
enum watch_verdict watch_row(struct client_watch *w);
enum watch_verdict watch_batch(struct client_watch *w, uint64_t revision);
enum watch_verdict watch_synced(struct client_watch *w, uint64_t revision);
/* No relevant event happened up to this revision. */
void watch_told(struct client_watch *w, uint64_t revision);
/* COMPACTED: start again with the state. */
void watch_reset(struct client_watch *w);
/* The stream was too slow and skips events from here on. The rest of it is
 * dropped until watch_start() asks for the missing ones. */
void watch_lagging(struct client_watch *w);

#endif
