/* change_stream_inner.h - state and functions that the streams' files share.
 *
 *   change_stream.c         the watches, their rows and backlogs; the turn
 *   change_reader.c  a reader's way through picture, past and backlog
 *   change.c  turns the cluster's events into ours
 *
 * A row that was replaced stays until its replacement leaves the backlog. So a
 * reader gets the exact picture of its revision, however slowly it reads, and
 * needs no copy. */
#ifndef RELAY_API_WATCH_CHANGE_STREAM_INNER_H
#define RELAY_API_WATCH_CHANGE_STREAM_INNER_H

#include "baton/v1/client.pb-c.h"
#include "host/growing.h"
#include "proto/list.h"
#include "proto/partition.h"
#include "relay/api/watch/change_stream.h"

/* reads of the history at once; a node has room for 64 of all clients */
#define CHANGE_READS_LIMIT 8
#define CHANGE_READS_MAX   16 /* with the reserve */

/* One event for readers. */
struct stream_change {
    struct list_node node; /* in the stream's rows, or in a reader's past */
    struct event_cursor cursor;
    uint64_t user;
    uint64_t
        number;     /* counts the stream's changes; 0: from the watch's state */
    uint64_t ended; /* the number of the change that replaced this row */
    struct stream_change *replaced; /* freed when this one leaves the backlog */
    enum change_type type;
    bool is_row; /* it belongs to the picture until it is replaced */
    /* Not 0: a worker ended. The set of partitions that it vacated follows the
     * frame with so many bytes, and then the user's name. */
    uint16_t vacated_n;
    uint16_t id_n;    /* length of the first line, which a picture leaves out */
    uint16_t json_at; /* the JSON ends two bytes before the frame */
    uint16_t key_n;   /* so much of the JSON names the row; 0: there is none */
    uint16_t n;
    char frame[];
};

struct change_stream {
    struct list_node node;
    struct change_streams *all;
    struct baton *baton;
    uint64_t tag;
    char name[NAME_BYTES_MAX + 1];
    struct change_query users; /* of its watch, with all types */
    bool accepted;
    bool lags;
    bool synced;
    enum baton_status status;
    char message[BATON_MESSAGE_BYTES];
    struct event_cursor cursor; /* behind the last complete revision */
    uint32_t index;             /* of the next event in its revision */
    struct list rows;           /* in the order of their numbers */
    struct map rows_by_key;     /* those that weren't replaced */
    struct {
        struct map by_number; /* those after `dropped`, up to `last` */
        uint64_t dropped;
        uint64_t whole; /* the last one of a complete revision */
        uint64_t last;
        size_t bytes;             /* those that count against its limit */
        struct share_hold memory; /* of all its changes */
    } backlog;
    struct {
        uint64_t revision; /* of the latest Forget, or of the state */
        uint64_t number;   /* of its change */
        /* At due_ms, the changes up to `due` go, with the names in them. */
        uint64_t due;
        uint64_t due_ms;
    } forgotten;
    struct list readers;
    uint32_t painting_n; /* readers in READER_PICTURE */
    uint64_t used_ms;    /* when it last had a reader */
};

enum reader_phase {
    READER_WAITS, /* until the stream is synced */
    READER_PICTURE,
    READER_PAST,
    READER_LIVE,
};

struct change_reader {
    struct list_node node;
    struct change_stream *stream;
    struct change_query query; /* `after` moves with each event */
    enum reader_phase phase;
    const char *reason;        /* for the next `reset` */
    struct event_cursor began; /* where its picture or past ends */
    uint64_t taken;            /* the backlog's number that it has passed */
    struct list_node *row;     /* the picture's next one; NULL: none */
    struct {
        struct list page;
        uint64_t from; /* of the next page; 0: there is none */
        uint64_t retry_ms;
        struct page_read *read; /* NULL: none is under way */
    } past;
    struct stream_change *lent; /* its own last event; freed at the next read */
};

/* A call for a page of the history. Its tag is its index, from 1. */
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
    uint64_t tags; /* the last watch's */
    struct page_read reads[CHANGE_READS_MAX];
    struct resource read_shares;
    struct resource backlog_shares;
    struct list trash;     /* rows, which are freed over several turns */
    uint32_t partitions_n; /* changed by one client's events in this turn */
    uint64_t now_ms;
    uint64_t look_ms;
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

/* --- change.c: the caller frees the results -------------------------- */
/* NULL: readers don't see it. */
struct stream_change *change_of_event(const Pb__Event *e,
                                      struct event_cursor cursor);
struct stream_change *change_of_session(const Pb__SessionInfo *row,
                                        uint64_t revision);
struct stream_change *change_of_scope(const Pb__LeaderResult *row);
struct stream_change *change_of_held(const Pb__SessionInfo *worker,
                                     const Pb__HeldPartition *held);
/* Returns the first vacancy behind `part` that follows from the change; NULL:
 * none. Its cursor is the change's, with a part of its own. */
struct stream_change *change_vacancy(const struct stream_change *end,
                                     uint32_t vacancy);
struct stream_change *change_reset(const char *reason);
struct stream_change *change_synced(struct event_cursor cursor);
/* True for a forgotten user's event in the history, which has no names. */
bool change_is_erased(const Pb__Event *e);

/* --- change_reader.c --------------------------------------------------------
 */
struct change_reader *change_reader_add(struct change_stream *f,
                                        const struct change_query *q);
/* Makes the reader begin again at its cursor, or with a picture if it has none.
 * `reason` is for that `reset`. */
void change_reader_restart(struct change_reader *r, const char *reason);
/* Takes the answer to a read of the history. */
void change_reader_page(struct change_streams *all, const struct baton_event *e,
                        const Pb__ClientMessage *m);

#endif
