/* store_tape.h - the queue between the loop and the writer: batches of
 * operations as consecutive bytes.
 *
 *   | head | op | op | head | op | ... | head | op | ... | head | op | op |
 *   0                taken             synced            open             end
 *     in LMDB          in the journal    committed,        the open
 *                                        not yet stored    batch
 *
 * The loop alone moves `end` and `open`; the store's lock guards the others.
 * There are two tapes. The loop switches to the other one when that is empty,
 * so neither grows beyond the queued work, and a batch never moves. A tape is
 * address space, without memory until it is used.
 *
 * The journal stores batches as they are here, little-endian. So these structs
 * and the numbers of operations never change their meaning. */
#ifndef STORE_STORE_TAPE_H
#define STORE_STORE_TAPE_H

#include "store/store.h"

enum store_op_type {
    STORE_OP_HARD_STATE = 1,
    STORE_OP_TRUNCATE,
    STORE_OP_APPEND,
    STORE_OP_PUT_ROW,
    STORE_OP_DELETE_ROW,
    STORE_OP_CHECKPOINT,
    STORE_OP_EVENT,
    STORE_OP_TRIM_LOG,
    STORE_OP_TRIM_EVENTS,
    STORE_OP_INCOMING_BEGIN,
    STORE_OP_INCOMING_ROW,
    STORE_OP_INCOMING_INSTALL,
    STORE_OP_PROMISE,
    STORE_OP_REPLACE_EVENT,
    STORE_OP_ERASURES,
    /* These are always derived. */
    STORE_OP_PIN,
    STORE_OP_TIMELINE,
    STORE_OP_EXTENT,
};

/* Flags in `kind`, above an entry's. The journal has no derived operation. */
#define STORE_KIND_DERIVED 0x100u
#define STORE_KIND_COMPACT 0x200u /* see struct store_checkpoint */
#define STORE_KIND_LAYERED 0x400u /* likewise */

/* One operation, followed by its key and its data. */
struct store_op {
    uint32_t type;
    uint32_t kind;
    /* the entry, the revision, the first index to keep, the vote, or 1 to pin
     */
    uint64_t index;
    uint64_t term;
    uint64_t time_ms; /* time of the entry, or the promise */
    /* The entry's chain hash. A run of derived operations has its size here, in
     * the first one, so that the journal can skip the run at once. */
    uint64_t chain;
    uint32_t key_n;
    uint32_t data_n;
};

struct store_batch {
    uint64_t number;
    uint64_t committed_us;
    uint64_t bytes; /* including this head */
    /* The journal can't hold it: it is stored once LMDB has it. */
    uint64_t direct;
};

struct store_tape {
    uint8_t *memory;
    size_t bytes_max;
    size_t taken;
    size_t synced;
    size_t committed;
    size_t open;
    size_t end;
    /* The open batch ends with derived operations, from this one on. */
    struct store_op *derived;
};

/* Returns 0 or errno. */
MUST_USE int store_tape_init(struct store_tape *tape, size_t bytes_max);
/* True if the open batch can take an operation with so much key and data. */
bool store_tape_fits(const struct store_tape *tape, size_t bytes_n);
void store_tape_fini(struct store_tape *tape);

/* Empties the tape, so that the loop writes from its start. */
void store_tape_rewind(struct store_tape *tape);

/* Returns the memory of an empty tape that grew large. Its content is lost. */
void store_tape_shrink(struct store_tape *tape);

/* Adds an operation to the open batch, with key and data and their lengths. A
 * full tape is a bug in the caller, which ignored store_room(). */
void store_tape_add(struct store_tape *tape, const struct store_op *op,
                    struct bytes key, struct bytes data);

/* Closes the open batch. */
void store_tape_close(struct store_tape *tape, uint64_t number, uint64_t now_us,
                      bool direct);

/* True if `data` consists of whole batches of whole operations. */
MUST_USE bool store_tape_sound(struct bytes data);

/* Returns the batch at `offset`. Walk its operations with store_tape_op() until
 * that returns NULL. */
const struct store_batch *store_tape_batch(const struct store_tape *tape,
                                           size_t offset);

struct store_tape_walk {
    const uint8_t *at;
    const uint8_t *end;
};
struct store_tape_walk store_tape_ops(const struct store_batch *batch);
const struct store_op *store_tape_op(struct store_tape_walk *walk,
                                     struct bytes *out_key,
                                     struct bytes *out_data);

/* Copies whole batches without their derived operations. `out` has space for
 * all. Returns the bytes copied; 0 if no operation is left. */
size_t store_tape_lasting(struct bytes batches, uint8_t *out);
/* The size of such a copy of one batch, with its head. */
size_t store_tape_lasting_bytes(const struct store_batch *batch);

/* Size of the open batch. */
static inline size_t store_tape_open_bytes(const struct store_tape *tape)
{
    return tape->end - tape->open;
}

#endif
