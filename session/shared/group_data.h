/* group_data.h - finds, makes and removes the records of records.h. Only
 * group_data.c changes their links and counts. For the files of session/shared/
 * alone. */
#ifndef SESSION_SHARED_GROUP_DATA_H
#define SESSION_SHARED_GROUP_DATA_H

#include "session/apply.h"
#include "session/shared/layout.h"

static inline struct group_data *group_data_at(const struct registry *r,
                                               pool_index s)
{
    struct shared_record *record = record_at(r, s);
    ASSERT(record->object.kind == RECORD_GROUP_DATA ||
           record->object.kind == RECORD_TOMBSTONE);
    return &record->group_data;
}

static inline struct shared_item *item_at(const struct registry *r,
                                          pool_index s)
{
    struct shared_record *record = record_at(r, s);
    ASSERT(record->object.kind == RECORD_VERSION ||
           record->object.kind == RECORD_MESSAGE);
    return &record->item;
}

static inline struct group_data_id *group_data_id_at(const struct registry *r,
                                                     uint32_t id)
{
    return pool_at(&r->shared.group_data_ids, id);
}

static inline pool_index item_group_data(const struct registry *r, pool_index s)
{
    return group_data_id_at(r, item_at(r, s)->group_data_id)->group_data;
}

static inline uint32_t item_size(const struct registry *r, pool_index s)
{
    return ITEM_SIZE + item_at(r, s)->blob_n;
}

static inline uint32_t item_cost(const struct registry *r, pool_index s)
{
    const struct shared_item *item = item_at(r, s);
    const bool expires = item->key_n > 0 && item_expires_ms(item) != 0;
    return cost_of(ITEM_COST + (expires ? EXPIRY_COST : 0), item->blob_n);
}

static inline uint32_t seed_cost(const struct item_seed *seed)
{
    const bool expires = seed->key.n > 0 && seed->facts.expires_ms != 0;
    return cost_of(ITEM_COST + (expires ? EXPIRY_COST : 0),
                   seed->key.n + seed->writer.n + seed->value.n);
}

static inline bool seed_fits(const struct item_seed *seed)
{
    return seed->key.n <= KEY_BYTES_MAX && seed->value.n <= PAYLOAD_BYTES_MAX &&
           seed->writer.n <=
               (seed->key.n > 0 ? NAME_BYTES_MAX : MESSAGE_WRITER_BYTES_MAX);
}

/* True for a key's newest version, unless that is a deletion. */
static inline bool item_is_current(const struct shared_item *item)
{
    return item->newer == 0 && !item->deleted;
}

static inline bool item_is_over(const struct shared_item *item, uint64_t now_ms)
{
    const uint64_t expires_ms = item_expires_ms(item);
    return expires_ms != 0 && expires_ms <= now_ms;
}

/* True once the cluster counts costs, and namespaces have shares. The
 * registry's version decides, because a new leader's first commands may have an
 * older one than its log. */
static inline bool shared_has_shares(const struct registry *r)
{
    return r->commands >= COMMAND_VERSION_TENANTS;
}

/* --- a group, and what the registry has under its name -------------------- */
struct shared_place {
    struct bytes namespace_name; /* the caller's memory */
    struct bytes group_name;
    pool_index namespace_; /* each 0 if it doesn't exist */
    pool_index group;
    pool_index group_data;
    struct shared_policy policy;
};
/* Both names are valid. */
void place_find(const struct registry *r, struct bytes namespace_name,
                struct bytes group, struct shared_place *out);
void place_of_path(const struct registry *r, const Pb__Path *path,
                   struct shared_place *out);
/* Returns the cost of the group data that the place lacks; 0: it exists. */
uint32_t place_cost(const struct shared_place *p);
/* Returns a revision that no dropped message of the group exceeds. */
uint64_t place_dropped(const struct registry *r, const struct shared_place *p);

/* --- group data and tombstones -------------------------------------------- */
/* Return the cluster's limit: the one in force, and the one that was set. */
uint64_t shared_bytes_limit(const struct registry *r);
uint64_t shared_bytes_configured(const struct registry *r);
/* Returns the highest one that can be set. */
uint64_t shared_bytes_highest(const struct registry *r);
/* Finds group data by its name, or a tombstone by its digest. */
pool_index group_data_find(const struct registry *r, enum record_kind kind,
                           struct bytes name);
/* The same as place_find(), for a caller that needs only the group data. */
pool_index group_data_named(const struct registry *r,
                            struct bytes namespace_name, struct bytes group);
/* Adds empty group data, or a tombstone. The name is new. */
pool_index group_data_add(struct registry *r, enum record_kind kind,
                          uint64_t born, struct bytes name);
/* Creates the place's group data unless it exists. It replaces the
 * tombstone. */
void group_data_need(struct apply *a, struct shared_place *p);
/* Removes the empty data of a group without sessions, and leaves a
 * tombstone. */
void group_data_remove(struct apply *a, struct shared_place *p);
/* Writes "NAMESPACE\0GROUP\0". Returns the group's name. */
char *group_data_names(const struct registry *r, pool_index data,
                       char out[GROUP_DATA_NAME_BYTES_MAX + 1]);
bool group_data_is_room(const struct registry *r, pool_index data);
/* Returns the group data's next deadline, or UINT64_MAX. */
uint64_t group_data_due_ms(const struct registry *r, pool_index data);
/* Call this after changing group data or its lists: marks its row, and
 * schedules it. */
void group_data_changed(struct registry *r, pool_index data);

/* --- items ---------------------------------------------------------------- */
/* Returns the key's newest version, or the message with that write id; 0: none.
 * `data` may be 0. */
pool_index item_find_key(const struct registry *r, pool_index data,
                         struct bytes key);
pool_index item_find_message(const struct registry *r, pool_index data,
                             uint64_t write_id);

/* Adds an item, whose revision is the group's highest. */
pool_index item_add(struct registry *r, pool_index data,
                    const struct item_seed *seed);
/* A key's newest version goes only as its last one. */
void item_remove(struct registry *r, pool_index item);

/* --- dedup records -------------------------------------------------------- */
/* Finds a dedup record by its kind, name and rest; 0: none. An unknown rest
 * matches any. */
pool_index dedup_find(const struct registry *r,
                      const struct dedup_record *like);
/* Adds the newest dedup record. Its kind and name are new. */
pool_index dedup_add(struct registry *r, uint64_t born,
                     const struct dedup_record *dedup);
void dedup_remove(struct registry *r, pool_index dedup);

#endif
