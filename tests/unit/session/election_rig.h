/* election_rig.h - the commands of elections, on registry_kit.h. They use one
 * lease, and the resulting events become text.
 *
 * A path "ns/group/device/tab" and a priority describe a session. With the
 * default weight of 500, each step of priority is worth 5 points. Ids are log
 * indices, so they depend only on the test's commands. registry_check() runs
 * after each entry, and compares every scope with a slow model. */
#ifndef TESTS_UNIT_SESSION_ELECTION_RIG_H
#define TESTS_UNIT_SESSION_ELECTION_RIG_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/policy.h"
#include "session/election/former.h"
#include "session/registry.h"
#include "session/table/find.h"
#include "session/views.h"
#include "tests/unit/session/registry_kit.h"

#define RIG_TEXT 4096
#define RIG_ANY  UINT64_MAX /* means the scope's current epoch */

/* With `large_from`, tests have scopes of both kinds. */
#define RIG_LIMITS                                                             \
    {                                                                          \
        .namespaces_n = 16,                                                    \
        .groups_n = 64,                                                        \
        .devices_n = 256,                                                      \
        .sessions_n = 1024,                                                    \
        .leases_n = 64,                                                        \
        .window_blocks_n = 256,                                                \
        .scope_extras_n = 320,                                                 \
        .session_extras_n = 1024,                                              \
        .states_n = 2,                                                         \
        .shared_bytes = 8192,                                                  \
        .large_from = 3,                                                       \
    }

struct rig {
    struct kit k;
    uint64_t lease;
    bool hurries; /* for many entries: checks only after those with events */
    bool deaf;    /* former holders confirm nothing, so their waits run out */
    char text[RIG_TEXT]; /* events of the last entry */
    struct kit_path path;
};

struct rig_caps {
    Pb__Capability item[CAP_END];
    Pb__Capability *list[CAP_END];
    size_t n;
};

struct rig *rig_new(void);
void rig_free(struct rig *g);
Pb__Path *rig_path(struct rig *g, const char *text);
/* Returns the scope, which must exist. It may be vacant. */
struct scope_view rig_scope(struct rig *g, const char *path);
uint64_t rig_holder(struct rig *g, const char *path);
/* Returns the session, or id 0 if it doesn't exist. */
struct session_view rig_session(const struct rig *g, uint64_t id);

const struct reply *rig_apply(struct rig *g, Pb__Command *c);
const struct reply *rig_client(struct rig *g, Pb__Command *c);
/* Opens a lease, which the next commands use. */
uint64_t rig_lease(struct rig *g);
/* Reads all changed rows, which frees the slots of deleted objects. */
void rig_checkpoint(struct rig *g);
/* Replaces the registry by one that is loaded from its rows, as a restart does.
 * It needs all rows, so no rig_checkpoint() may come before it. */
void rig_restart(struct rig *g);
/* All former holders confirm that they have stopped, so that no deadlines of
 * theirs come between. Keeps the last entry's text. */
void rig_confirm(struct rig *g);
/* Applies all due commands, including those that become due by them. Returns
 * the number of entries. */
uint32_t rig_due(struct rig *g);
uint32_t rig_after(struct rig *g, uint64_t ms);

void rig_cap(struct rig_caps *caps, enum capability key, int32_t value);
/* Returns the id of the new session. */
uint64_t rig_open_caps(struct rig *g, const char *path, struct rig_caps *caps,
                       bool observer);
uint64_t rig_open(struct rig *g, const char *path, int32_t priority);
const struct reply *rig_update(struct rig *g, uint64_t session,
                               enum capability key, int32_t value);
const struct reply *rig_observe(struct rig *g, uint64_t session, bool observer);
const struct reply *rig_features(struct rig *g, uint64_t session, char **names,
                                 size_t n);
const struct reply *rig_close(struct rig *g, uint64_t session,
                              const char *state);
const struct reply *rig_attach(struct rig *g, uint64_t session);
/* Ends the rig's lease as a client does. */
void rig_close_lease(struct rig *g, bool detach);
const struct reply *rig_handoff(struct rig *g, const char *path, uint64_t to,
                                uint64_t epoch);
/* Answers the current offer. */
const struct reply *rig_answer(struct rig *g, const char *path,
                               uint64_t session, bool accept);
const struct reply *rig_yield(struct rig *g, const char *path, uint64_t session,
                              const char *state);
const struct reply *rig_resign(struct rig *g, const char *path, uint64_t epoch,
                               const char *state);
const struct reply *rig_demote(struct rig *g, const char *path, uint64_t epoch);
const struct reply *rig_policy(struct rig *g, const char *name,
                               Pb__Policy *policy);
/* Completes a hand-off that was offered to `to`. */
void rig_pass(struct rig *g, const char *path, uint64_t to, const char *state);
/* Asserts that the reply is this refusal. */
void rig_refused(const struct reply *reply, enum baton_status status,
                 uint32_t reason);

#endif
