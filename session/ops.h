/* ops.h - one row for each operation of proto/baton/v1/command.proto.
 *
 * A row says who sends the operation, which names it mentions, which fields
 * are refused, and what it does. The node reads it before it proposes a
 * command, and apply.c when it applies one. CONTRIBUTING.md, "Add a command",
 * lists the other files. */
#ifndef SESSION_OPS_H
#define SESSION_OPS_H

#include "session/apply.h"
#include "session/table/spelling.h"
#include "session/table/state.h"

enum op_sender {
    OP_NOBODY = 0, /* an operation that this version doesn't know */
    OP_CLIENT = 1,
    OP_LEADER = 2, /* the Raft leader, by itself */
    OP_EITHER = OP_CLIENT | OP_LEADER,
};

enum op_trait {
    /* It creates an object, for which the registry may have to free the memory
     * of a deleted one first. */
    OP_TAKES_SPACE = 1,
    /* It is frequent. For a client without an identity, it doesn't repeat the
     * certificate's name as its actor: the lease has that name. */
    OP_ROUTINE = 2,
    /* It counts against its namespace's writes a second. A command that gives
     * something up, or keeps it alive, must not have to wait. */
    OP_METERED = 4,
};

struct op {
    enum op_sender sender;
    /* Puts the names, and a session's id, into *out. Returns the path that
     * holds the names; NULL: it has none. No function: it mentions neither. */
    Pb__Path *(*names)(const Pb__Command *c, struct asked *out);
    /* INVALID if a field is wrong, regardless of the registry's content. No
     * function: every value is valid. Only clients' commands are checked. */
    enum baton_status (*check)(const Pb__Command *c, uint32_t *out_reason,
                               int64_t *out_detail);
    /* Changes the registry and fills the reply, which is OK at this revision
     * when the function is called. */
    void (*apply)(struct apply *a, const Pb__Command *c);
    /* The first COMMAND_VERSION that has it. In an older command it is unknown,
     * as it is to an older node. */
    uint32_t since;
    uint32_t traits; /* bits of enum op_trait */
};

/* Never NULL: an unknown operation has a row that nobody may send. */
const struct op *op_of(const Pb__Command *c);

/* The check of that row. */
MUST_USE enum baton_status op_check(const Pb__Command *c, uint32_t *out_reason,
                                    int64_t *out_detail);

/* The command's actor. An older leader passes on whatever its client put into
 * that field, so in older commands it is "". */
const char *op_actor(const Pb__Command *c);

/* True for an UpdateSession with features, in a version that has them. */
bool op_sets_features(const Pb__Command *c);
/* The same for an OpenSession with a parent. */
bool op_has_parent(const Pb__Command *c);
/* For an OpenSession of a worker, and an UpdateSession with a weight. */
bool op_opens_worker(const Pb__Command *c);
bool op_sets_weight(const Pb__Command *c);
/* For an UpdateSession. */
bool op_sets_long_right(const Pb__Command *c);
bool op_sets_failing(const Pb__Command *c);

#endif
