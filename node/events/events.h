/* events.h - converts the registry's events to messages, for the history and
 * for watches. */
#ifndef NODE_EVENTS_EVENTS_H
#define NODE_EVENTS_EVENTS_H

#include "baton/v1/types.pb-c.h"
#include "session/event.h"
#include "util/arena.h"

/* Values shared by all events of one entry. */
struct event_stamp {
    uint64_t revision;
    uint64_t time_ms; /* cluster time */
    uint64_t wall_ms; /* 0: unknown */
};

/* Returns one message with all events of an entry; its arrays and strings live
 * in `a`. NULL: `a` is full. */
Pb__EventBatch *events_to_batch(const struct event *events, uint32_t n,
                                struct event_stamp stamp, struct arena *a);

#endif
