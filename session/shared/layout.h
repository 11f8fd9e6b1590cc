/* layout.h - where the parts of a record lie.
 *
 *     | fields of its kind | facts | blob's head | place in a heap | chunks |
 *
 * A record takes the cells that its parts need, so most are shorter than their
 * struct. Only an item has facts, each in as few bytes as it needs. Only a
 * version that expires has a place at its end. For the files of session/
 * alone. */
#ifndef SESSION_SHARED_LAYOUT_H
#define SESSION_SHARED_LAYOUT_H

#include "session/shared/blob.h"
#include "session/table/state.h"

/* Group data without its name, a whole tombstone, and a dedup record. */
#define GROUP_DATA_BYTES                                                       \
    (offsetof(struct shared_record, group_data.name_n) + sizeof(uint16_t))
#define TOMBSTONE_BYTES (sizeof(struct shared_record) + DIGEST_BYTES)
#define DEDUP_BYTES                                                            \
    (offsetof(struct shared_record, dedup) + sizeof(struct dedup_record))

/* The numbers of an item that no search needs. */
struct item_facts {
    uint64_t base;
    uint64_t write_id;
    uint64_t written_ms;
    uint64_t wall_ms;    /* the same in Unix ms; 0: undated (session/wall.h) */
    uint64_t expires_ms; /* 0: never */
};

struct item_seed {
    uint64_t revision;
    struct item_facts facts;
    bool deleted;
    bool expired;
    bool leader_only;
    struct bytes key; /* empty: a message */
    struct bytes writer;
    struct bytes value;
};

static inline struct shared_record *record_at(const struct registry *r,
                                              pool_index s)
{
    return cells_at(&r->shared.cells, s);
}

static inline enum record_kind record_kind(const struct registry *r,
                                           pool_index s)
{
    return (enum record_kind)record_at(r, s)->object.kind;
}

static inline bool record_is_item(const struct registry *r, pool_index s)
{
    const enum record_kind kind = record_kind(r, s);
    return kind == RECORD_VERSION || kind == RECORD_MESSAGE;
}

/* Each returns a record without links. */
pool_index layout_item(struct registry *r, const struct item_seed *seed);
pool_index layout_group_data(struct registry *r, enum record_kind kind,
                             struct bytes name);
pool_index layout_dedup(struct registry *r);

struct item_facts item_facts(const struct shared_item *item);
uint64_t item_expires_ms(const struct shared_item *item);

/* Of an item: its key, writer and value. Of group data or a tombstone: its
 * name. */
struct blob record_blob(const struct registry *r, pool_index s);
/* Like blob_get(), blob_begins() and blob_ends(). */
void record_get(const struct registry *r, pool_index s, uint8_t *out, size_t n);
bool record_begins(const struct registry *r, pool_index s, struct bytes start);
bool record_ends(const struct registry *r, pool_index s, struct bytes end);
/* Returns its place among the deadlines; NULL: it never has one. */
uint32_t *record_due_at(const struct registry *r, pool_index s);

#endif
