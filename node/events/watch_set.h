/* watch_set.h - the groups of the watches that have a set (Watch in
 * client.proto), and the index by which an event finds these watches.
 *
 *    group --> member --> member     one for each set that has the group
 *                '--> set --> watch
 *
 *    added --> waiting --its state was sent--> loaded
 *
 * A member gets events from the beginning of its state on. An ended set leaves
 * its members in the index until sets_trim() frees them, some at a time.
 *
 * Members are on the heap, about 150 bytes and the name each. Limit: `max` in
 * all, which namespaces divide by domain/share.h. */
#ifndef NODE_EVENTS_WATCH_SET_H
#define NODE_EVENTS_WATCH_SET_H

#include "util/list.h"
#include "util/map.h"

/* A map moves all its entries when it grows, so members are spread over many.
 */
#define SET_MAPS_N 64u

struct set_member {
    struct watch_set *set;
    struct set_member *next; /* with the same key */
    struct set_member *prev;
    struct list_node in_set;
    uint64_t key;    /* hash of namespace and group */
    uint64_t number; /* the client's, for this addition */
    bool begun;      /* its state was sent, at least in part */
    char name[];     /* a key (session/table/spelling.h) */
};

struct watch_set {
    struct list_node in_ended;
    struct list waiting; /* only the first one may have begun */
    struct list loaded;
    uint64_t seed;   /* hash of the namespace */
    uint64_t salt;   /* differs from that of all other sets */
    uint32_t *tally; /* the members of its namespace */
    uint32_t slot;   /* of its watch; 0: it has ended */
};

#define SET_TALLIES_N 4096u

struct sets {
    struct map by_group[SET_MAPS_N]; /* the first member with each key */
    struct map by_set[SET_MAPS_N];   /* each member, by its key and the salt */
    uint32_t tallies[SET_TALLIES_N]; /* by the hash of a namespace */
    struct list ended;
    uint64_t seed;
    uint64_t opened_n;
    uint64_t n; /* members, also of ended sets */
    uint64_t max;
};

/* `all` is zeroed. */
void sets_init(struct sets *all, uint64_t members_max);
/* All sets must have ended. */
void sets_fini(struct sets *all);
/* Frees members of ended sets. Returns true if some are left. */
bool sets_trim(struct sets *all, uint64_t members_max);
/* Returns the first member for these keys, of any set; NULL: none. Other names
 * with the same hash may be among them. */
struct set_member *sets_first(const struct sets *all,
                              struct bytes namespace_name, struct bytes group);

struct watch_set *set_open(struct sets *all, uint32_t slot,
                           struct bytes namespace_name);
void set_end(struct sets *all, struct watch_set *set);
/* How many more members the set's namespace may have. */
uint64_t set_space(const struct sets *all, const struct watch_set *set);

/* These take a name in any spelling, of at most NAME_BYTES_MAX. */
struct set_member *set_find(const struct sets *all, const struct watch_set *set,
                            const char *group);
/* Returns the member, which now waits for its state, also if the set had it.
 * NULL: there is no space. */
struct set_member *set_add(struct sets *all, struct watch_set *set,
                           const char *group);
void set_drop(struct sets *all, struct watch_set *set, const char *group);

/* Returns the member whose state is due; NULL: none, or no set. */
struct set_member *set_due(struct watch_set *set);
void set_loaded(struct set_member *m);
/* All members wait for their state again. */
void set_unload(struct watch_set *set);

#endif
