/* records.h - the memory of shared data. Each record has a row.
 *
 *   group data -+- versions: a@3 <-> b@5 <-> a@8 <-> b@9 (deleted)  by revision
 *               |             '---- older ----'  the table finds a key's newest
 *               '- messages: @4 <-> @7           the table finds a write id
 *   tombstones:    oldest <-> ... <-> newest     the table finds a digest
 *   dedup records: oldest <-> ... <-> newest     the table finds a name
 *
 * A `struct group_data` holds the versions and messages of one group, and is
 * found by the group's name. It doesn't refer to the group or the namespace,
 * which may not exist. It is never removed while the group has sessions.
 * Afterwards a tombstone keeps the revision of its last message under a digest
 * of the name, so that readers learn of their gap. When the oldest tombstone
 * gives way, that revision goes into the horizon, which stands for all groups
 * without data and tombstone.
 *
 * Dedup (deduplication) records recognise repeated and late writes. They belong
 * to no group, so they outlive its items and need none of its space. They hold
 * only digests and numbers. order.h uses them.
 *
 * Replaced versions and deletions are *old*: they give way when the cluster is
 * full. A heap has each group's oldest one, so its top is the oldest of all.
 *
 * Records differ in size (layout.h), and lie in cells without holes. So they
 * move when a checkpoint frees deleted ones: an index is valid only until then.
 * Items name their group data by an id, so that it can move without them.
 *
 * The rows in command.proto have other names: a "ShelfRow" for group data, a
 * "trace" for a tombstone, and a "mark" for a dedup record. */
#ifndef SESSION_SHARED_RECORDS_H
#define SESSION_SHARED_RECORDS_H

#include "session/shared/cost.h"
#include "session/shared/digest.h"
#include "session/table/accounts.h"
#include "session/table/cells.h"
#include "session/table/objects.h"
#include "session/table/table.h"
#include "util/heap.h"

/* "NAMESPACE/GROUP" */
#define GROUP_DATA_NAME_BYTES_MAX (2 * NAME_BYTES_MAX + 1)
/* Only a room's message has a writer (members.h). */
#define MESSAGE_WRITER_BYTES_MAX 255

enum record_kind {
    RECORD_NONE = 0, /* a free record */
    RECORD_GROUP_DATA,
    RECORD_TOMBSTONE,
    RECORD_VERSION,
    RECORD_MESSAGE,
    RECORD_DEDUP,
};

struct record_list {
    pool_index first;
    pool_index last;
    uint32_t n;
    uint32_t bytes; /* sum of its items' sizes */
};

/* Of a tombstone, only `dropped` is used. */
struct group_data {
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
    uint32_t keys_bytes; /* size of those versions */
    uint32_t deleted_n;  /* the other keys */
    uint32_t kept_bytes; /* its part of the tally */
    pool_index tally;
    uint32_t id;
    uint32_t due_at; /* places in the heaps; 0: none */
    uint32_t old_at;
    /* The id of the group data at which that Forget goes on (members.h); 0: the
     * first. Not in the row, like `spared`. */
    uint32_t walk_id;
    uint16_t name_n; /* the last field: the name follows */
};

/* A version or a message. Its facts and its blob follow the flags. */
struct shared_item {
    uint64_t revision;
    uint32_t group_data_id;
    pool_index older; /* versions of the same key */
    pool_index newer;
    uint32_t blob_n : 17; /* key, writer and value */
    uint32_t widths : 15; /* of its facts */
    uint8_t key_n;
    uint8_t writer_n;
    bool deleted : 1;
    bool expired : 1;
    bool leader_only : 1;
};

/* The dedup records of one entry are made in this order. */
enum dedup_kind {
    DEDUP_ID = 1,       /* a write id was applied */
    DEDUP_WRITER = 2,   /* a writer's last write that was judged */
    DEDUP_FORGET = 3,   /* the group's older dedup records are void */
    DEDUP_PIPELINE = 4, /* a pipeline's position, as `sequence` */
};

struct dedup_record {
    uint64_t name; /* never 0 */
    uint64_t rest; /* of its group's short_digest; 0: unknown */
    union {
        uint64_t source;      /* of a writer */
        uint64_t fingerprint; /* of an id's data; 0: unknown */
    };
    uint64_t sequence;
    uint64_t result; /* Reply.id of the write */
    uint8_t kind;
    bool applied;
    bool sole; /* `source` is a WriteOrder.sole_source */
};

/* Never assign it, its group data or its item as a whole: their padding holds
 * the next part. */
struct shared_record {
    struct object object;
    pool_index next; /* in its list; that of group data is its tally's */
    pool_index prev;
    union {
        struct shared_item item;
        struct {
            uint64_t born; /* index of the entry that made it */
            union {
                struct group_data group_data;
                struct dedup_record dedup;
            };
        };
    };
};

struct group_data_id {
    pool_index free_next;  /* the pool's */
    pool_index group_data; /* 0: the id is free */
};

/* The sums of a namespace's group data: see tally.h. */
struct shared_tally {
    uint64_t bytes;            /* cost of the data that can't give way */
    struct record_list groups; /* oldest first */
    uint32_t keys_n;
    uint32_t rooms_n; /* groups that are rooms (domain/room.h) */
    uint32_t hash;
    pool_index hash_next;
};

struct shared_data {
    uint64_t bytes;      /* cost of all group data and items */
    uint64_t sizes;      /* the same by their sizes: see cost.h */
    uint64_t kept_bytes; /* sum of the tallies */
    uint64_t bytes_max;  /* replicated: SetLimits; 0: the default */
    uint64_t horizon;
    /* revision of the newest dedup record that gave way */
    uint64_t dedups_horizon;
    uint64_t namespace_forgotten; /* revision of the last such event */
    uint64_t unwritten_bytes;     /* size of the items that have no row yet */
    bool keeps_state;             /* as in ClusterRow */
    uint32_t groups_n;
    uint32_t keys_n;
    uint32_t messages_n;
    pool_index loading; /* the group data of the rows that are being loaded */
    struct record_list tombstones;
    struct record_list dedups;
    struct record_list deleted; /* they wait for a checkpoint */
    uint64_t deleted_bytes;
    struct cells cells; /* pools[OBJECT_RECORD] is a view of them */
    struct pool group_data_ids;
    struct heap old; /* at: the version's revision; id: its index */
    struct table table;
    struct heap due;
    uint32_t due_high; /* the most items that the two heaps have had */
    uint32_t old_high;
    struct pool tallies;
    struct table tally_table;
    uint64_t member_bytes[ACCOUNTS_N]; /* see tally.h */
    /* The views of the last event: chunks aren't contiguous. */
    char told_namespace[NAME_BYTES_MAX + 1];
    char told_group[NAME_BYTES_MAX + 1];
    char told_text[KEY_BYTES_MAX + 1];
};

#endif
