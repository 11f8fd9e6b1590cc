/* sharer.h - the part of a client's program that uses shared data through
 * libbaton. It has its own random numbers and calls, beside those of program.h.
 *
 *   sharer_write.c   write --> outbox --> call --> decided? else sent again,
 *                    under the same write id, by this client or another one
 *   sharer_read.c    pages --> next copy --> copy; its own write replaced?
 *                    then it reads the key's versions, to find a conflict
 *
 * Copies and the outbox are the device's storage: they outlive the process. */
#ifndef SIM_SHARED_SHARER_H
#define SIM_SHARED_SHARER_H

#include "sim/shared/names.h"
#include "sim/world/client.h"

/* An app may use one write id for many messages. All other ids are odd. */
#define SHARER_REUSED_ID 2u

#define SHARER_CALLS_MAX    8u
#define SHARER_OUTBOX_MAX   6u
#define SHARER_POLICY_BYTES 256u
#define SHARER_QUIET_US     (2 * SIM_S) /* between two reads, without load */

enum sharer_kind {
    SHARER_WRITE,
    SHARER_FORGET,
    SHARER_ERASE, /* ForgetNamespace */
    SHARER_LIMIT,
    SHARER_HISTORY,
    SHARER_GET,
    SHARER_LIST, /* one page, of which it keeps nothing */
    SHARER_MESSAGES,
    SHARER_FOLLOW,
    SHARER_SUCCESSOR, /* the versions that follow its own write */
};

/* Sets or deletes a key, or posts a message. */
struct sharer_write {
    uint32_t group;
    uint32_t key;
    struct shared_value value;
    char writer[SHARED_WRITER_BYTES];
    uint64_t write_id;
    uint64_t base;
    uint64_t expected;
    uint64_t epoch;
    uint64_t ttl_ms;
    /* As in WriteOrder. Writer 0: libbaton gives it an order. */
    struct {
        uint64_t writer;
        uint64_t sequence;
        uint64_t since;
    } order;
    bool conditional;
    bool leader_only;
    bool erase;
};

/* A call between its request and its answer. */
struct sharer_call {
    uint64_t tag; /* 0: unused */
    enum sharer_kind kind;
    uint32_t group;
    uint64_t floor; /* committed before the call */
    bool ready;     /* the log had the version for shared data by then */
    struct sharer_write write;
    struct baton_read read;
    bool with_versions;
};

/* What a reader knows of a group. */
struct sharer_copy {
    uint64_t revision;
    uint64_t keys[SHARED_KEYS_N]; /* their revisions; 0: absent */
    uint64_t messages_n;          /* all that it ever got */
    uint64_t gaps_n;
};

struct sharer_reader {
    struct sharer_copy copy;
    struct sharer_copy next;      /* with the pages so far */
    uint64_t cursor;              /* 0: between two reads */
    bool asking;                  /* a call for a page is pending */
    uint64_t mine[SHARED_KEYS_N]; /* its last confirmed writes; 0: none */
    uint64_t epoch;               /* under which a tab last led the group */
};

struct sharer {
    struct sim_random random;
    struct sharer_call calls[SHARER_CALLS_MAX];
    uint64_t tags;
    struct sharer_reader readers[SHARED_GROUPS_N];
    struct sharer_write outbox[SHARER_OUTBOX_MAX];
    uint32_t outbox_n;
    uint64_t sequence;   /* of its last numbered write */
    uint64_t revision;   /* the newest in an answer to a write */
    uint64_t offline_us; /* until then, it makes no calls and queues writes */
    uint64_t step_us;
    bool has_limited; /* it has set the run's first limits */
};

/* --- sharer.c: for the client. These accept one without a sharer ---------- */
/* NULL: the run has no shared data. Release it with free(). */
struct sharer *sharer_new(const struct sim_options *o, uint32_t client);
/* The process ends: its pending writes go back to the outbox. */
void sharer_gone(struct sim_client *c);
/* True if the event was for the sharer alone. */
bool sharer_event(struct sim_client *c, const struct baton_event *e);
/* Does what is due, and returns the time of its next step. */
uint64_t sharer_step(struct sim_client *c);
/* Writes fields of a policy in JSON, each followed by a comma; or "". */
void sharer_policy(struct sim_client *c, char out[SHARER_POLICY_BYTES]);

/* --- sharer.c: for the other two files ------------------------------------ */
/* Returns the group that the client still follows when the load has ended. */
uint32_t sharer_home(const struct sim_client *c);
struct baton_scope sharer_scope(uint32_t group);
/* NULL: too many calls are pending. */
struct sharer_call *sharer_call(struct sim_client *c, enum sharer_kind kind,
                                uint32_t group);

/* --- sharer_write.c ------------------------------------------------------- */
/* Makes a random write or message, and puts it into the outbox. */
void sharer_write_any(struct sim_client *c, uint32_t group);
/* Adds 1 to the group's counter, which had this value at this revision. */
void sharer_count(struct sim_client *c, uint32_t group, uint64_t revision,
                  uint64_t count);
/* Drops the write if the outbox is full. */
void sharer_queue(struct sharer *s, const struct sharer_write *w);
/* Sends the writes in the outbox, unless the device is offline. */
void sharer_send(struct sim_client *c);
void sharer_wrote(struct sim_client *c, const struct sharer_call *call,
                  const struct baton_reply *reply);

/* --- sharer_read.c -------------------------------------------------------- */
/* Asks for the next page of changes, from revision `seen` or a later one. */
void sharer_follow(struct sim_client *c, uint32_t group, uint64_t seen);
/* Gets a key. For SHARED_COUNTER, it then counts. */
void sharer_get(struct sim_client *c, uint32_t group, uint32_t key);
/* Makes a read with random parameters. */
void sharer_list(struct sim_client *c, uint32_t group);
void sharer_read(struct sim_client *c, const struct sharer_call *call,
                 const struct baton_reply *reply);

#endif
