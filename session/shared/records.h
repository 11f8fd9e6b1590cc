/* records.h - the memory of shared data. Each record has a row.
 *
 *   shelf -+- versions: a@3 <-> b@5 <-> a@8 <-> b@9 (deleted)     by revision
 *          |             '---- older ----'  the table finds a key's newest
 *          '- messages: @4 <-> @7           the table finds a write id
 *   traces: oldest <-> ... <-> newest       the table finds a digest
 *   marks:  oldest <-> ... <-> newest       the table finds a name
 *
 * A shelf holds the data of one group, and is found by the group's name. It
 * doesn't refer to the group or the namespace, which may not exist. It is never
 * removed while the group has sessions. Afterwards a trace keeps the revision
 * of its last message under a digest of the name, so that readers learn of
 * their gap. When the oldest trace gives way, that revision goes into the
 * horizon, which stands for all groups without shelf and trace.
 *
 * Marks belong to no shelf, so they outlive its items and need none of its
 * room. They hold only digests and numbers. order.h uses them.
 *
 * Limits count costs, which cover a record and its chunks. So the pools can't
 * run out before the replicated limit does. */
#ifndef SESSION_SHARED_RECORDS_H
#define SESSION_SHARED_RECORDS_H

#include "proto/heap.h"
#include "session/shared/digest.h"
#include "session/table/objects.h"
#include "session/table/table.h"

#define ITEM_COST  256u /* besides its key, writer and value */
#define SHELF_COST 512u
/* "NAMESPACE/GROUP" */
#define SHELF_NAME_BYTES_MAX (2 * NAME_BYTES_MAX + 1)

#define SHARED_BYTES_DEFAULT (256u << 20) /* the cluster's limit */
#define SHARED_BYTES_SMALL   (2u << 20)   /* see registry_limits */
/* Beyond the highest limit: room for shelves that only mark a Forget, and for
 * a new item until old ones have given way. */
#define SHARED_FORGET_BYTES (32u << 10)
#define SHARED_SPARE_BYTES  (SHARED_FORGET_BYTES + (72u << 10))
/* Bytes of the highest limit for each trace that is kept. */
#define SHARED_BYTES_PER_TRACE 4096u

/* Returns how many marks are kept under that highest limit: 131,072 at a node.
 * The least number leaves room for those of one entry. */
static inline uint32_t marks_max(uint32_t shared_bytes)
{
    return (uint32_t)max_u64(shared_bytes / 8192, 4);
}

enum record_kind {
    RECORD_NONE = 0, /* a free slot */
    RECORD_SHELF,
    RECORD_TRACE,
    RECORD_VERSION,
    RECORD_MESSAGE,
    RECORD_MARK,
};

struct record_list {
    slot first;
    slot last;
    uint32_t n;
    uint32_t bytes; /* sum of costs */
};

/* Of a trace, only `dropped` is used. */
struct shelf {
    /* No deletion with a higher revision was dropped. */
    uint64_t purged;
    uint64_t dropped; /* the same for messages */
    uint64_t idle_ms; /* the last write, or the end of the last session */
    /* When to look whether the data has stayed long enough. 0: not before the
     * group's last session ends. */
    uint64_t until_ms;
    uint64_t forgetting; /* index of the Forget that is under way; 0: none */
    /* A session that opened after that Forget, like all before it in the
     * family's order; 0: none is known. Not in the row: only the leader's
     * search begins there. */
    uint64_t spared;
    struct record_list versions;
    struct record_list messages;
    uint32_t keys_n;     /* keys whose newest version isn't a deletion */
    uint32_t keys_bytes; /* cost of those versions */
    uint32_t deleted_n;  /* the other keys */
    slot tally;
};

/* A version or a message. Its blob has key, writer and value. */
struct shared_item {
    uint64_t revision;
    uint64_t base;
    uint64_t write_id;
    uint64_t written_ms;
    uint64_t wall_ms;    /* the same in Unix ms; 0: undated (session/wall.h) */
    uint64_t expires_ms; /* 0: never */
    slot shelf;
    slot older; /* versions of the same key */
    slot newer;
    uint8_t key_n;
    uint8_t writer_n;
    bool deleted;
    bool expired;
    bool leader_only;
};

/* The marks of one entry are made in this order. */
enum mark_kind {
    MARK_ID = 1,     /* a write id was applied */
    MARK_WRITER = 2, /* a writer's last write that was judged */
    MARK_FORGET = 3, /* the group's older marks are void */
};

struct shared_mark {
    uint64_t name; /* never 0 */
    uint64_t rest; /* of its group's short_digest; 0: unknown */
    uint64_t source;
    uint64_t sequence;
    uint64_t result; /* Reply.id of the write */
    uint8_t kind;
    bool applied;
};

struct shared_record {
    struct object object;
    /* Index of the entry that made the shelf, trace or mark; of an item: its
     * shelf's. */
    uint64_t born;
    slot next; /* in its list; that of a shelf is its tally's */
    slot prev;
    slot blob;
    uint32_t blob_n;
    uint32_t heap_at;
    uint8_t kind;
    union {
        struct shelf shelf;
        struct shared_item item;
        struct shared_mark mark;
    };
};
_Static_assert(sizeof(struct shared_record) + 64 <= ITEM_COST,
               "covers a last chunk");

/* The sums of a namespace's shelves: see tally.h. */
struct shared_tally {
    uint64_t bytes;             /* cost of the data that can't give way */
    struct record_list shelves; /* oldest first */
    uint32_t keys_n;
    uint32_t hash;
    slot hash_next;
};

struct shared_data {
    uint64_t bytes;      /* cost of all shelves and items */
    uint64_t kept_bytes; /* sum of the tallies */
    uint64_t bytes_max;  /* replicated: SetLimits; 0: the default */
    uint64_t horizon;
    uint64_t marks_horizon; /* revision of the newest mark that gave way */
    uint64_t namespace_forgotten; /* revision of the last such event */
    uint64_t unwritten_bytes;     /* cost of the items that have no row yet */
    uint32_t shelves_n;
    uint32_t keys_n;
    uint32_t messages_n;
    slot loading; /* the shelf of the rows that are being loaded */
    struct record_list traces;
    struct record_list marks;
    struct pool chunks;
    struct table table;
    struct heap due;
    struct pool tallies;
    struct table tally_table;
    /* The views of the last event: chunks aren't contiguous. */
    char told_namespace[NAME_BYTES_MAX + 1];
    char told_group[NAME_BYTES_MAX + 1];
    char told_text[KEY_BYTES_MAX + 1];
};

#endif
