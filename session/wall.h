/* wall.h - the time of day that events and shared items show. It decides
 * nothing.
 *
 * The registry keeps the offset between the wall clock and cluster time. Each
 * TermStart sets it, and so does any command that the Raft leader proposes
 * while its clock disagrees. Events and items keep the time of their entry.
 *
 * Items of logs before COMMAND_VERSION_WALL are *undated*: they have only their
 * cluster time, and share one offset. Older nodes must get equal rows, so each
 * node holds that offset in memory until a newer command settles it for all. */
#ifndef SESSION_WALL_H
#define SESSION_WALL_H

#include "proto/codec.h"

struct registry;
struct item_facts;

/* Offsets are the wall clock minus cluster time. */
struct wall {
    int64_t offset_ms;
    int64_t undated_offset_ms; /* 0: there was no undated item */
    bool known;                /* false before the first term */
    bool settled;              /* the cluster's row has undated_offset_ms */
};

/* For the Raft leader: overwrites both clock fields of a command that it will
 * propose at cluster time `time_ms`. */
void wall_stamp(const struct registry *r, uint64_t time_ms, uint64_t wall_ms,
                Pb__Command *command);
/* True if the offset of undated items waits for a command that settles it. */
bool wall_is_unsettled(const struct registry *r);

/* Applies these fields, before the command's operation. */
void wall_apply(struct registry *r, const Pb__Command *command);
/* The last entry's time of day is `wall_ms`. */
void wall_set(struct registry *r, uint64_t wall_ms);
/* 0 has no effect, nor has any call after the first. */
void wall_settle(struct registry *r, int64_t undated_offset_ms);

/* Returns item_facts.wall_ms for an item of the entry that is applied. */
uint64_t wall_date_item(struct registry *r);
/* Call it for each undated item that is loaded, after the cluster's row. */
void wall_note_undated(struct registry *r);
/* Returns when the item was written, in Unix ms; 0: unknown. */
uint64_t wall_of_item(const struct registry *r, const struct item_facts *item);

#endif
