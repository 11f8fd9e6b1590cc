/* timeline.h - the part of the history that `baton why` tells: sessions, terms
 * and outages.
 *
 *   an entry's events --+--> the history: all of them, by revision
 *                       '--> the timeline: those of a story, by partition
 *
 * Writes and messages soon push an event out of the history. The timeline has a
 * shortened copy, which stays for as long as the settings allow. A hash of the
 * group's name chooses one of 256 partitions (store/timeline_keys.h), so a
 * story reads only that one. Outages and erased namespaces concern any group,
 * so every partition has them.
 *
 *   timeline.h        the records
 *   node_timeline.h   which revisions a node has, and when it drops them
 *   timeline_copy.h   how a node gets those that it missed
 *   timeline_page.h   many records in one message, for peers and snapshots
 *   node_outage.h     how a Raft leader notices an outage
 *
 * Owns no memory. */
#ifndef NODE_TIMELINE_TIMELINE_H
#define NODE_TIMELINE_TIMELINE_H

#include "node/events/erasures.h"
#include "proto/codec.h"
#include "store/store.h"

/* No release that lacks the timeline can open data with this version, and so
 * none can skip an entry or a Forget behind its back. */
#define COMMAND_VERSION_TIMELINE 12

/* False for the group of a slot. Its parent's story tells who held a role, and
 * the contenders' own events would triple the timeline. */
bool timeline_has_group(const char *group);
/* The names may have any spelling. */
uint32_t timeline_partition_of(const char *namespace_name, const char *group);

/* Records on their way to the store. It rewrites a page of each partition in
 * every transaction that has new records, so they go there in large groups.
 * Zeroed memory is empty, and takes no pages until it is used. */
struct timeline_backlog {
    size_t n;
    uint8_t bytes[2u << 20];
};

void timeline_flush(struct timeline_backlog *b, struct store *store);

struct timeline_writer {
    struct store *store;
    struct timeline_backlog *backlog; /* NULL: records go straight to it */
    const struct erasures *erasures;  /* are applied first; may be NULL */
    struct arena *arena;              /* is left as it was */
    uint8_t *buffer;
    size_t buffer_bytes; /* enough for the largest batch of events */
};

/* These three return the bytes that they gave to the store. */
uint64_t timeline_put(const struct timeline_writer *w, uint64_t key,
                      const Pb__TimelineRecord *record);
/* `command` is the entry's; NULL: the events are of a recovery. */
uint64_t timeline_put_events(const struct timeline_writer *w,
                             const Pb__Command *command,
                             const Pb__EventBatch *batch);
uint64_t timeline_put_outage(const struct timeline_writer *w,
                             Pb__Outage *outage);

/* NULL: the record is malformed, or the arena is full. */
Pb__TimelineRecord *timeline_decode(struct bytes value, struct arena *a);
/* Gives the record's events their revision and time back. The result points
 * into the record. */
Pb__EventBatch timeline_batch(uint64_t key, const Pb__TimelineRecord *record);
/* Removes the events that the list erases. True: the record has changed. */
bool timeline_erase(const struct erasures *list, uint64_t key,
                    Pb__TimelineRecord *record);
/* True if erasing has left nothing that a reader needs. */
bool timeline_is_empty(uint64_t key, const Pb__TimelineRecord *record);

#endif
