/* registry_kit.h - a small registry for tests: common commands in one call,
 * rows in memory, and a comparison of two replicas' results. registry_check()
 * runs after each entry. */
#ifndef TESTS_UNIT_SESSION_REGISTRY_KIT_H
#define TESTS_UNIT_SESSION_REGISTRY_KIT_H

#include "proto/codec.h"
#include "session/registry.h"

struct kit {
    struct registry *r;
    struct registry_out *out; /* result of the last entry */
    uint64_t index;
    uint64_t term;
    uint64_t time_ms;
    uint32_t version; /* version of commands; tests can select an older one */
    /* last sequence number; all clients share one count */
    uint64_t sequence;
    bool unchecked; /* skip registry_check(), for tests with many objects */
    /* Expiries of shared data that are due together come in the order of their
     * names, instead of one that depends on slots. */
    bool sorts_expiries;
    /* called after each entry; NULL: none */
    void (*after)(struct kit *k, const Pb__Command *command);
};

#define KIT_LIMITS                                                             \
    {                                                                          \
        .namespaces_n = 16,                                                    \
        .groups_n = 128,                                                       \
        .devices_n = 256,                                                      \
        .sessions_n = 1024,                                                    \
        .leases_n = 64,                                                        \
        .window_blocks_n = 4096,                                               \
        .scope_extras_n = 512,                                                 \
        .session_extras_n = 1024,                                              \
        .states_n = 16,                                                        \
        .shared_bytes = 256u << 10,                                            \
    }

/* Time starts at 1,000,000 ms, and terms at 1. */
void kit_init(struct kit *k);
void kit_init_limits(struct kit *k, const struct registry_limits *limits);
void kit_fini(struct kit *k);

/* Applies the next entry at time_ms and runs registry_check(). Returns the
 * reply, which is also in k->out. */
const struct reply *kit_apply(struct kit *k, const Pb__Command *command);

/* Applies a client's command with the next sequence number. Its operation must
 * be set. */
const struct reply *kit_client(struct kit *k, uint64_t lease, Pb__Command *c);
/* Applies a leader's command with the present term. */
const struct reply *kit_leader(struct kit *k, Pb__Command *c);

/* Applies the commands that are due now, once. Returns their number. */
uint32_t kit_due(struct kit *k);
/* Applies at most `max` of them. */
uint32_t kit_due_some(struct kit *k, uint32_t max);
/* Advances the clock by `ms`, and applies each command when it is due. */
void kit_wait(struct kit *k, uint64_t ms);

/* These return the new id and fail the test on a refusal. Each lease needs
 * another `nonce`. */
uint64_t kit_lease(struct kit *k, uint16_t nonce, const char *label);
uint64_t kit_session(struct kit *k, uint64_t lease, const char *path,
                     int priority);
/* Sets the policy of namespace "ns" and fails the test on a refusal. */
void kit_set_policy(struct kit *k, uint64_t lease, Pb__Policy *policy);
/* Parses "ns/group/device/tab". Later parts may be missing. The result refers
 * to buffers in the struct. */
struct kit_path {
    Pb__Path path;
    char text[600];
    char *tab;
};
void kit_path(struct kit_path *out, const char *text);
const struct reply *kit_open(struct kit *k, uint64_t lease, const char *path,
                             int priority, uint8_t secret);
const struct reply *kit_attach(struct kit *k, uint64_t lease, uint64_t session,
                               uint8_t secret);
const struct reply *kit_close(struct kit *k, uint64_t lease, uint64_t session,
                              uint32_t attachment);
const struct reply *kit_close_lease(struct kit *k, uint64_t lease, bool detach);
const struct reply *kit_expire(struct kit *k, uint64_t lease);

/* Returns the holder of a scope, or 0 if it is vacant or doesn't exist. */
uint64_t kit_holder(struct kit *k, const char *path);
uint64_t kit_epoch(struct kit *k, const char *path);
/* Returns the number of events of this kind in the last entry. */
uint32_t kit_events(const struct kit *k, enum event_kind kind);

/* Creates a registry that uses every field of every row: namespaces with and
 * without a policy, a scope in a hand-off, a detached holder, a state for a
 * successor, and a known node. */
void kit_fill(struct kit *k);

/* --- rows: a checkpoint in memory ----------------------------------------- */
struct kit_row {
    uint8_t key[32];
    uint32_t key_n;
    uint32_t value_n;
    uint8_t *value;
};
struct kit_rows {
    struct kit_row *rows;
    uint32_t n;
    uint32_t capacity;
};
/* Updates `rows` with all changes since the last call. */
void kit_checkpoint(struct kit *k, struct kit_rows *rows);
/* Loads a second registry from the rows, at the same index. Checks that both
 * have the same hash. */
void kit_restore(const struct kit *from, struct kit_rows *rows,
                 struct kit *out);
void kit_rows_fini(struct kit_rows *rows);

/* Returns true if replies and events are equal except for slots. Prints the
 * first difference. */
bool kit_same_out(const struct registry_out *x, const struct registry_out *y);

#endif
