/* watch_events.h - turns the parts of a program's watch into its events. */
#ifndef CLIENT_WATCHES_WATCH_EVENTS_H
#define CLIENT_WATCHES_WATCH_EVENTS_H

#include "client/events.h"

/* The watch, and the revision that its event reports. */
struct watch_place {
    uint64_t tag;
    uint64_t revision;
};

/* The caller pushes it. */
struct event_node *watch_event_make(enum baton_event_type type,
                                    struct watch_place at);
/* `more`: events of the same revision follow. */
void watch_event_push(struct baton *b, struct watch_place at,
                      const Pb__Event *e, bool more);
/* Pushes the part's sessions, scopes and roles. */
void watch_rows_push(struct baton *b, uint64_t tag, const Pb__WatchPart *part);

#endif
