/* change_stream.h - a namespace's changes, as the events of GET /v1/watch and
 * of the webhook (docs/reference/watch.md).
 *
 * A change stream is one libbaton watch, of a namespace or of some of its
 * users. A reader is one consumer: an HTTP response (relay/edge/) or the
 * webhook's reporter. Readers that name the same users share a stream, so that
 * the cluster sends each event once, and the relay formats it once.
 *
 *   the watch --> change.c --+--> rows: the current ---1a--.
 *                            |    leaders and tabs         |
 *                            '--> backlog: the latest --2--+--> reader
 *                                 changes                  |
 *   the nodes' history ------------------------------- 1b--'
 *
 * A reader begins at the stream's newest revision, and first catches up to it:
 *
 * 1a. Without a cursor, it gets `reset` and then the rows as of that revision.
 *     This is the initial state, which the manual calls the snapshot.
 * 1b. With a cursor (Last-Event-ID), it gets its missed events from the nodes.
 * 2.  It then gets `synced`, and follows the backlog.
 *
 * Each of our events follows from one event of the cluster alone. So all relays
 * agree on events and cursors, and a reader can resume at any relay.
 *
 * The streams have their own libbaton clients, so that no other route's answer
 * waits behind a namespace's state. No function blocks. change_stream_inner.h
 * has the state.
 *
 * A stream stays open for 10 s after its last reader. A slow reader holds 36
 * KiB of output, and delays no other reader. An error before the first event
 * arrives within 6 s. A reader gets the reset "compacted" if the relay reloads
 * the state during that reader's snapshot. */
#ifndef RELAY_API_WATCH_CHANGE_STREAM_H
#define RELAY_API_WATCH_CHANGE_STREAM_H

#include "relay/api/backend.h"
#include "relay/api/watch/change_query.h"

struct change_streams;
struct change_reader;

/* The result lasts as long as the process, and so must both arguments. */
struct change_streams *change_streams_open(const struct uplinks *uplinks,
                                           struct backend *backend);
/* Takes the watches' events; there are some when backend_fd() is readable.
 * Returns the latest time for the next call. */
uint64_t change_streams_turn(struct change_streams *all, uint64_t now_ms);

struct change_counts {
    /* Grows whenever a waiting reader may be able to go on. While it stays the
     * same, callers needn't poll their readers. */
    uint64_t news;
    uint64_t streams, rows, backlog_bytes; /* now */
    uint64_t overruns;                     /* readers that were too slow */
};
struct change_counts change_streams_count(const struct change_streams *all);

/* Copies the name and the query. It never returns NULL: a refusal shows in
 * change_reader_status(). */
struct change_reader *change_reader_open(struct change_streams *all,
                                         const char *namespace_name,
                                         const struct change_query *query);
/* Accepts NULL. */
void change_reader_close(struct change_reader *r);

struct change_status {
    bool accepted; /* the cluster has begun to answer the watch */
    /* The watch's node hasn't proved lately that it keeps up with the
     * cluster. */
    bool lags;
    enum baton_status status; /* not OK: no event follows */
    const char *message;
    /* The revision of the latest erasure of a user that the stream has seen.
     * Until then it's the revision of the stream's initial state. */
    uint64_t forgotten;
    /* The stream's revision when the reader last began to catch up. */
    uint64_t began;
    /* A new reader with this cursor gets the events that this reader hasn't
     * read. */
    struct event_cursor cursor;
};
struct change_status change_reader_status(const struct change_reader *r);

/* The bytes are valid until the next call of any function of this header. */
struct change_event {
    struct bytes frame; /* as a server-sent event */
    struct bytes json;
};
#define CHANGE_FRAME_BYTES_MAX 4096

/* Returns false if it has no event now. Each event that it examines costs one
 * of *steps, also an event that the query filters out. If the steps are used
 * up, call it again soon. */
MUST_USE bool change_reader_next(struct change_reader *r, uint32_t *steps,
                                 struct change_event *out);

#endif
