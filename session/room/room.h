/* room.h - the cluster's limits in force.
 *
 *   SetLimits (the operator) ----.
 *                                +--> the lower one: room_max()
 *   SetRoom (the Raft leader) ---'
 *
 * The Raft leader lowers a limit to the room of the smallest member
 * (node/node_room.h). Both commands are in the log, so all replicas refuse the
 * same request. Owns no memory. Only room.c changes the registry's room. */
#ifndef SESSION_ROOM_ROOM_H
#define SESSION_ROOM_ROOM_H

#include "session/registry.h"

struct apply;

/* The numbers are those of RoomKind in command.proto. */
enum room_kind {
    ROOM_SESSIONS, /* with partitions; covers their devices and groups */
    ROOM_LEASES,
    ROOM_NAMESPACES,
    ROOM_SHARED,  /* bytes */
    ROOM_REPLIES, /* blocks of WINDOW_BLOCK */
    ROOM_STATES,  /* for successors */
    ROOM_KINDS,
};

#define ROOM_SIZES_MAX 32 /* members, also while they change */
/* A lease always has room for this many blocks of replies, which hold a
 * window of WINDOW_BLOCK. */
#define ROOM_BLOCKS_A_LEASE 2u

/* The size of a node. */
struct room_size {
    uint32_t node;
    uint32_t percent; /* registry_limits.room_percent; 0: all */
    uint64_t bytes;   /* of memory for its registry; 0: no end */
};

struct room_limit {
    uint64_t max;
    uint32_t node;  /* that has no room for more; 0: there is no such limit */
    bool by_memory; /* else by its `percent` */
};

struct room {
    struct room_limit limits[ROOM_KINDS];
    /* The members that lack room for some highest limit. A later leader needs
     * their sizes while they are down. */
    struct room_size sizes[ROOM_SIZES_MAX];
    uint32_t sizes_n;
};

/* Returns the limit in force. It may be below room_used(). */
uint64_t room_max(const struct registry *r, enum room_kind kind);
uint64_t room_used(const struct registry *r, enum room_kind kind);
/* Returns the limit as the operator set it, or its default. */
uint64_t room_configured(const struct registry *r, enum room_kind kind);
/* Returns the last SetRoom. */
const struct room *room_of(const struct registry *r);
/* Returns the member's limit if it is the one in force; else NULL. */
const struct room_limit *room_binding(const struct registry *r,
                                      enum room_kind kind);
/* Returns the bytes of shared data that the pools of all members hold. */
uint64_t room_shared_pools_bytes(const struct registry *r);

/* The memory of a message. */
struct room_message {
    Pb__Room room;
    Pb__RoomLimit limits[ROOM_KINDS];
    Pb__RoomLimit *limit_pointers[ROOM_KINDS];
    Pb__RoomSize sizes[ROOM_SIZES_MAX];
    Pb__RoomSize *size_pointers[ROOM_SIZES_MAX];
};
/* Returns the message, in `memory`. */
Pb__Room *room_encode(const struct room *room, struct room_message *memory);
/* Accepts NULL, and skips the parts that make no sense. */
void room_decode(const Pb__Room *m, struct room *out);

/* --- for session/ --------------------------------------------------------- */
void room_apply(struct apply *a, const Pb__Command *command);
/* Takes the room of a row. NULL: none. */
void room_load(struct registry *r, const Pb__Room *m);
/* Returns the message for the row; NULL: no member lacks room. */
Pb__Room *room_row(const struct registry *r, struct room_message *memory);

#endif
