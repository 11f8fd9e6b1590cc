/* change.h - one event of a change stream, formatted for all its readers.
 * change_stream.h tells the story.
 *
 * The functions that return a change allocate it, and the caller frees it with
 * free(). The change_of_...() functions return NULL for an input that readers
 * don't see, such as the slots of pools.
 *
 * A *row* is a change that describes a current leader or tab; the rows make up
 * a new reader's initial state. A *vacancy* is a `leader` event that says that
 * a partition has no holder.
 *
 * Reservations, messages that aren't kept, and the relays' own keys produce no
 * changes. For a room's member, message_id is a digest of the device and its
 * number. */
#ifndef RELAY_API_WATCH_CHANGE_H
#define RELAY_API_WATCH_CHANGE_H

#include "baton/v1/client.pb-c.h"
#include "relay/api/watch/change_query.h"
#include "util/list.h"

/* change.c fills a change. Its stream sets `number`, `replaced_by` and
 * `replaced`. */
struct stream_change {
    /* The node in the stream's rows, or in a reader's page of the history. */
    struct list_node node;
    struct event_cursor cursor;
    /* The hash of the user's or room's group name, by which queries filter. */
    uint64_t user;
    /* The position in the stream's backlog, from 1. It's 0 for a row that came
     * with the watch's initial state. */
    uint64_t number;
    /* For a row, the number of the change that replaced it; 0: it's current. */
    uint64_t replaced_by;
    /* The row that this change replaced. That row is freed when this change
     * leaves the backlog. */
    struct stream_change *replaced;
    enum change_type type;
    /* The change describes a leader or a tab that exists. So it belongs to the
     * initial state, until a change with the same key replaces it. */
    bool is_row;
    /* Not 0 for the end of a worker. The frame is then followed by the set of
     * its partitions, with this many bytes, and by its group's name. */
    uint16_t vacated_n;
    /* The length of the frame's line "id:", which the initial state leaves
     * out. */
    uint16_t id_n;
    /* Where the JSON begins in the frame. Two line feeds follow the JSON. */
    uint16_t json_at;
    /* The length of the JSON's prefix that is the row's key; 0: the change
     * affects no row. */
    uint16_t key_n;
    /* The frame is the server-sent event, in n bytes: the lines "id:", "event:"
     * and "data:". */
    uint16_t n;
    char frame[];
};

/* Converts an event of a watch or of the history. */
struct stream_change *change_of_event(const Pb__Event *e,
                                      struct event_cursor cursor);
/* These four convert the rows of a watch's initial state. */
struct stream_change *change_of_session(const Pb__SessionInfo *row,
                                        uint64_t revision);
struct stream_change *change_of_scope(const Pb__LeaderResult *row);
struct stream_change *change_of_role(const Pb__RoleHolder *row);
struct stream_change *change_of_partition(const Pb__SessionInfo *worker,
                                          const Pb__HeldPartition *held);
/* A worker's end is one event of the cluster, but readers get a vacancy for
 * each of its partitions. Returns the next vacancy, or NULL. Pass 0 at first,
 * and then the previous result's cursor.vacancy. */
struct stream_change *change_vacancy(const struct stream_change *end,
                                     uint32_t vacancy);
/* These two make the events that a reader gets around its catch-up. */
struct stream_change *change_reset(const char *reason);
struct stream_change *change_synced(struct event_cursor cursor);
/* True for an event of the history whose names were erased with its user. */
bool change_is_erased(const Pb__Event *e);

#endif
