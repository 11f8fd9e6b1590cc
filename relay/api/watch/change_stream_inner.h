/* change_stream_inner.h - the state of streams (change_stream.c) and of their
 * readers (change_reader.c). change_stream.h tells the story.
 *
 * A stream numbers its changes, and keeps each in the backlog until all readers
 * have passed it. A replaced row stays in the list of rows until its
 * replacement leaves the backlog. So a slow reader still finds the exact rows
 * of the revision at which it began, and needs no copy of them.
 *
 * A *row* is a change that describes a current leader or tab; the rows make up
 * a new reader's initial state. */
#ifndef RELAY_API_WATCH_CHANGE_STREAM_INNER_H
#define RELAY_API_WATCH_CHANGE_STREAM_INNER_H

#include "baton/v1/client.pb-c.h"
#include "domain/partition.h"
#include "relay/api/watch/change.h"
#include "relay/api/watch/change_stream.h"
#include "util/growing.h"
#include "util/list.h"

/* The limit for a relay's concurrent reads of the history. It's small, because
 * a node serves only 64 for all its clients together. */
#define CHANGE_READS_LIMIT 8
#define CHANGE_READS_MAX   16 /* with the reserve */

struct change_stream {
    struct list_node node;
    struct change_streams *all;
    struct baton *baton;
    /* libbaton's events of this stream's watch have this tag. */
    uint64_t tag;
    char namespace_name[NAME_BYTES_MAX + 1];
    /* Selects the watch's users, with all types of events. */
    struct change_query filter;
    /* Readers see `accepted`, `lags`, `status` and `message` in struct
     * change_status, which explains them. */
    bool accepted;
    bool lags;
    /* The watch has delivered its whole initial state, so readers may begin. */
    bool synced;
    enum baton_status status;
    char message[BATON_MESSAGE_BYTES];
    /* The position after the last complete revision. */
    struct event_cursor cursor;
    /* The index that the watch's next event has within its revision. */
    uint32_t index;
    /* The current and the replaced rows, in the order of their numbers. */
    struct list rows;
    /* Only the current rows, by a hash of their keys. */
    struct map rows_by_key;
    struct {
        /* Has the changes after `dropped`, up to `last`. */
        struct map by_number;
        uint64_t dropped;
        /* The last change of the last complete revision. Readers stop here. */
        uint64_t complete;
        uint64_t last;
        /* The bytes that count against this backlog's limit. */
        size_t bytes;
        /* Counts all of the backlog's bytes against the namespace's share. */
        struct share_hold memory;
    } backlog;
    struct {
        /* The revision of the latest erasure of a user. At first it's that of
         * the initial state, because earlier erasures are unknown. */
        uint64_t revision;
        /* The changes up to this number may name an erased user. */
        uint64_t number;
        /* At due_ms, the changes up to `due` are dropped, even if a reader
         * still needs them. */
        uint64_t due;
        uint64_t due_ms;
    } forgotten;
    struct list readers;
    /* The number of readers in READER_INITIAL_STATE. Only those point into
     * `rows`. */
    uint32_t initial_readers_n;
    uint64_t used_ms; /* when it last had a reader */
};

/* change_reader.c has the diagram. */
enum reader_phase {
    READER_WAITS, /* until the stream is synced */
    READER_INITIAL_STATE,
    READER_HISTORY,
    READER_LIVE,
};

struct change_reader {
    struct list_node node;
    struct change_stream *stream;
    /* query.after is the reader's cursor, and advances with each event. */
    struct change_query query;
    enum reader_phase phase;
    const char *reason; /* for the next `reset` */
    /* The stream's cursor when the reader left READER_WAITS. Its initial state
     * or history ends there. */
    struct event_cursor began;
    /* The reader needs only the backlog's changes after this number. */
    uint64_t passed;
    /* The next row of the initial state; NULL: none. */
    struct list_node *row;
    struct {
        /* The unread changes of the current page, which the reader owns. */
        struct list page;
        /* The revision at which the next page begins; 0: no page follows. */
        uint64_t from;
        uint64_t retry_ms;
        struct page_read *read; /* NULL: none is under way */
    } history;
    /* The last event, if it was made for this reader alone. The caller uses its
     * bytes until the next read, which frees it. */
    struct stream_change *own_change;
};

/* A call for a page of the history. It may outlive its reader. The call's tag
 * is its index in `reads` + 1. */
struct page_read {
    struct share_hold share;      /* not held: the index is free */
    struct change_reader *reader; /* NULL: it no longer needs the page */
};

struct change_streams {
    const struct uplinks *uplinks;
    struct backend *backend;
    struct baton *clients[CLUSTER_MAP_CLUSTERS_MAX]; /* NULL: not needed yet */
    struct list streams;
    struct map by_tag;
    /* The newest watch's tag. These tags begin above those of `reads`. */
    uint64_t last_tag;
    struct page_read reads[CHANGE_READS_MAX];
    struct resource read_shares;
    struct resource backlog_shares;
    /* The rows of cleared streams. They are freed over several turns, because a
     * large namespace would stall the relay. */
    struct list trash;
    /* The number of partitions that the events of one libbaton client have
     * changed in this turn of the event loop. It bounds the turn's work. */
    uint32_t partitions_n;
    uint64_t now_ms;
    uint64_t next_scan_ms;
    struct change_counts counts;
};

/* Removes and returns the first node, or NULL. */
static inline struct list_node *change_list_take(struct list *l)
{
    struct list_node *first = list_first(l);
    if (first != NULL) {
        /* clang-tidy can't follow this step in list_remove(). */
        l->head.next = first->next;
        list_remove(first);
    }
    return first;
}

/* --- change_reader.c ------------------------------------------------------ */
struct change_reader *change_reader_add(struct change_stream *s,
                                        const struct change_query *q);
/* Makes the reader catch up again from its cursor. Without a cursor, it gets a
 * `reset` with this reason, and the initial state. */
void change_reader_restart(struct change_reader *r, const char *reason);
/* Takes the answer to a read of the history. */
void change_reader_page(struct change_streams *all, const struct baton_event *e,
                        const Pb__ClientMessage *m);

#endif
