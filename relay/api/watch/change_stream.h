/* change_stream.h - a namespace's changes, as the events of /v1/watch and the
 * webhook (docs/reference/watch.md).
 *
 *   a watch of users   --> rows: leaders and tabs --> picture --.
 *   or of the namespace    the cluster's history --> past ------+--> reader
 *         '--------------> backlog: the latest changes ---------'
 *
 * Readers of the same users share a stream, and so do those of all users.
 *
 * A reader begins at the stream's newest revision. It gets the picture at that
 * revision, or the past from its cursor up to there, and then the backlog. Each
 * event follows from one event of the cluster alone, so all relays agree on
 * events and places. An event is formatted once, and readers only point at it.
 *
 * The libbaton clients are its own, so no answer waits behind a namespace's
 * state. No function blocks. */
#ifndef RELAY_API_WATCH_CHANGE_STREAM_H
#define RELAY_API_WATCH_CHANGE_STREAM_H

#include "relay/api/backend.h"
#include "relay/api/watch/change_query.h"

struct change_streams;
struct change_reader;

/* It lasts as long as the process, and so must both arguments. */
struct change_streams *change_streams_open(const struct uplinks *uplinks,
                                           struct backend *backend);
/* Has work when backend_fd() is readable. Returns the latest time for the next
 * call. */
uint64_t change_streams_turn(struct change_streams *all, uint64_t now_ms);

struct change_counts {
    uint64_t news; /* grows whenever a reader that waits may go on */
    uint64_t streams, rows, backlog_bytes; /* now */
    uint64_t overruns;                     /* readers that were too slow */
};
struct change_counts change_streams_count(const struct change_streams *all);

/* Copies its arguments. A refusal shows in change_reader_status(). */
struct change_reader *change_reader_open(struct change_streams *all,
                                         const char *namespace_name,
                                         const struct change_query *query);
/* Accepts NULL. */
void change_reader_close(struct change_reader *r);

struct change_status {
    bool accepted;            /* the cluster has begun to answer the watch */
    bool lags;                /* its node doesn't prove that it keeps up */
    enum baton_status status; /* not OK: no event follows */
    const char *message;
    /* No Forget that the stream has passed is newer than this revision. */
    uint64_t forgotten;
    uint64_t began; /* the stream's revision when the reader last began */
    /* A new reader with this cursor would get what this one hasn't read. */
    struct event_cursor cursor;
};
struct change_status change_reader_status(const struct change_reader *r);

/* Valid until the next call of any function here. */
struct change_event {
    struct bytes frame; /* as a server-sent event */
    struct bytes json;
};
#define CHANGE_FRAME_BYTES_MAX 4096

/* False: there is none now. Each event that is looked at costs one of *steps,
 * so call it again soon if they are used up. */
MUST_USE bool change_reader_next(struct change_reader *r, uint32_t *steps,
                                 struct change_event *out);

#endif
