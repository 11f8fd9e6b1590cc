/* holders.h - the latest holders of groups' scopes, by group. A relay that
 * begins to watch a group gets them with its state, for the pages that have
 * missed some. The history has the same grants, but only by revision.
 *
 *    heads --> newest record of a bucket --> older one --> ...
 *
 * Records fill two halves in turn, and a new half drops the older one. A record
 * without a session hides all earlier ones of its group, or without a group of
 * its namespace: that is how they are forgotten.
 *
 * Owns its memory. It isn't stored, so it begins again with each start. */
#ifndef NODE_EVENTS_HOLDERS_H
#define NODE_EVENTS_HOLDERS_H

#include "session/event.h"

/* the current one, and the 32 before it that a relay keeps */
#define HOLDERS_OF_GROUP_MAX 33u

struct holders;

/* Returns NULL if memory is short. `seed` is random, so that nobody can choose
 * names that share a bucket. */
struct holders *holders_new(size_t bytes_n, uint64_t seed);
void holders_free(struct holders *h);
/* Drops all records: events up to this revision were skipped. */
void holders_reset(struct holders *h, uint64_t revision);
/* Takes the events of each revision, in order. */
void holders_put(struct holders *h, uint64_t revision,
                 const struct event *events, uint32_t events_n);

struct holders_of_group {
    uint64_t since; /* no holder with a higher epoch is missing */
    uint32_t n;
    struct {
        uint64_t session;
        uint64_t epoch;
        const char *device;
        const char *tab;
    } newest_first[HOLDERS_OF_GROUP_MAX];
};
/* Both names are keys (session/table/spelling.h). The result is valid until the
 * next put. Returns how many records it looked at. */
uint32_t holders_get(const struct holders *h, struct bytes namespace_name,
                     struct bytes group, struct holders_of_group *out);

#endif
