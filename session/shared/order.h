/* order.h - keeps a late write from undoing a later one. WriteOrder in
 * command.proto has the rules, and records.h the dedup records. For the files
 * of session/ alone.
 *
 *   order_admit() --true--> the write is judged --> order_note() --.
 *        '--false: a repeat, late, superseded or out of order -----+
 *                                                 order_advance() <'
 */
#ifndef SESSION_SHARED_ORDER_H
#define SESSION_SHARED_ORDER_H

#include "session/shared/group_data.h"

/* A PutKey or PostMessage, as far as its order matters. */
struct ordered_write {
    const struct shared_place *place;
    const Pb__WriteOrder *order; /* may be NULL */
    struct bytes key;            /* empty: a message */
    struct bytes member;         /* the user who writes to a room; else empty */
    /* the key is an admission to a room, with dedup records of its own */
    bool admits;
    uint64_t write_id;
    uint64_t fingerprint;
    /* revision of the kept version or message with that id; 0: none */
    uint64_t kept;
    /* order_admit() sets the names of its dedup records; 0: it leaves no such
     * record */
    uint64_t id_name;
    uint64_t writer_name;
    uint64_t pipeline_name;
    uint64_t rest; /* as in those dedup records */
};

/* Returns false if the write must change nothing. The reply is then set. */
bool order_admit(struct apply *a, struct ordered_write *w);
/* True if the write has been applied before. It sets no reply. */
bool order_is_repeat(const struct apply *a, struct ordered_write w);
/* Leaves the dedup records of an admitted write, whose reply is final. */
void order_note(struct apply *a, const struct ordered_write *w);
/* Lets the next write of the pipeline follow, if the reply allows that. */
void order_advance(struct apply *a, const struct ordered_write *w);
/* Voids the group's dedup records. Writes from before this entry are late. */
void order_forget(struct apply *a, const struct shared_place *p);
/* The same for all groups of a namespace, by one dedup record. */
void order_forget_namespace(struct apply *a, struct bytes name);

/* Answers that the write was applied before, with that revision. */
void order_repeat(struct apply *a, uint64_t revision);
/* Refuses a write whose writer has reached this higher sequence. */
void order_supersede(struct apply *a, uint64_t sequence);

#endif
