/* model.h - a second implementation of what commands do to sessions. It's based
 * on docs/reference/guarantees.md and proto/baton/v1/, not on session/.
 *
 *   command + events of the nodes --> model_take() --> a broken rule, or a
 *                                      session's state at any revision
 *
 * The model takes time-dependent decisions from the events, such as expired
 * leases and offers, and checks that the rules allow them. It computes the
 * effects of commands itself: capabilities, scores, policies, attachments,
 * handed-over state, and that a command counts once. Where the documents allow
 * several results, so does the model: a cooldown that has just passed may be
 * over or not until an entry confirms it. After a new policy, a session has its
 * old or new score until it's computed again.
 *
 * Owns its memory. It knows the names of spaces.h, and the capabilities that
 * program.c reports. */
#ifndef SIM_MODEL_MODEL_H
#define SIM_MODEL_MODEL_H

#include "proto/codec.h"
#include "sim/rules/facts.h"

#define MODEL_GROUPS_MAX    32u
#define MODEL_DEVICES_MAX   16u
#define MODEL_STATE_BYTES   32u /* largest state in a generated command */
#define MODEL_STATE_KEEP_MS 60000u

#define MODEL_NO_PRIORITY (-1000)

/* Clients name their features in this order. */
#define MODEL_FEATURES 3u
extern const char *const model_features[MODEL_FEATURES];

/* Rounded as for scores. -1: unknown; priority: MODEL_NO_PRIORITY. */
struct model_caps {
    int32_t visible;
    int32_t battery;
    int32_t rtt_ms;
    int32_t priority;
    int32_t idle_device;
    int32_t idle_group;
    int32_t features; /* bit i: model_features[i] */
};
extern const struct model_caps model_caps_unknown;
/* `key` has the same values in types.proto and baton.h. */
void model_caps_set(struct model_caps *caps, int key, int32_t value);

/* The range of acceptable scores. */
struct model_score {
    int32_t low;
    int32_t high;
};

/* A session's state as clients may see it, from `revision` on. */
struct model_session_then {
    uint64_t revision;
    uint64_t lease;
    struct model_caps caps;
    struct model_score score;
    uint32_t attachment;
    bool observer;
    bool detached;
};

/* With defaults filled in. */
struct model_policy {
    uint64_t revision; /* of the last change; 0: none */
    uint32_t space;
    bool erased; /* with its namespace, so it counts as never set */
    int32_t weight_of_priority;
    int32_t feature_weights[MODEL_FEATURES];
    uint32_t margin;
    uint64_t min_tenure_ms;
    uint64_t max_tenure_ms;
    uint64_t offer_ms;
    uint64_t yield_ms;
    uint64_t session_grace_ms;
    uint64_t holder_grace_ms;
};

struct model_state {
    uint64_t epoch; /* of the holder that it's for */
    uint64_t time_ms;
    uint32_t n; /* 0: no state */
    uint8_t data[MODEL_STATE_BYTES];
};

struct model_entry {
    uint64_t revision;
    uint64_t term;
    uint64_t time_ms;
    const Pb__Command *command; /* NULL: no command */
    Pb__Event *const *events;
    size_t events_n;
};

struct model_fault {
    char rule[8]; /* "": no fault */
    char text[300];
    bool released; /* a known bug, which entries of older versions must keep */
};

struct model;
struct model *model_new(void);
void model_free(struct model *m);
/* Takes the next entry; revisions rise by one. False: a rule is broken; see
 * *out. */
bool model_take(struct model *m, const struct model_entry *e,
                struct model_fault *out);
/* True if the last entry had a command that was neither a repetition nor
 * void. */
bool model_counted(const struct model *m);
/* Returns the time of the last entry. */
uint64_t model_time_ms(const struct model *m);

/* --- state at a revision -------------------------------------------------- */

/* NULL: the session wasn't open yet. */
const struct model_session_then *
model_session_at(const struct model *m, uint64_t session, uint64_t revision);
const struct model_policy *model_policy_at(const struct model *m,
                                           uint32_t space, uint64_t revision);
/* Returns the state that the holder of this epoch got; NULL: none. device
 * MODEL_DEVICES_MAX means the group's scope. */
const struct model_state *model_state_of(const struct model *m, uint32_t group,
                                         uint32_t device, uint64_t epoch);
/* True if at some moment between these revisions the session had all known
 * values of `caps`. */
bool model_session_had(const struct model *m, uint64_t session,
                       const struct model_caps *caps, uint64_t from,
                       uint64_t to);
/* True if the entry at `revision` began a hand-off of that scope. */
bool model_offered_at(const struct model *m, uint32_t group, uint32_t device,
                      uint64_t revision);
/* Returns a live session whose cooldown ended more than `ms` before the last
 * entry, without an entry that confirms it; 0: none. */
uint64_t model_overdue(const struct model *m, uint64_t ms);
/* True if the session got that grant while it had no work for the scope. */
bool model_granted_idle(const struct model *m, uint64_t session, uint64_t epoch,
                        bool of_group);
/* True if the command of that entry was logged again later. */
bool model_came_again(const struct model *m, uint64_t revision);

#endif
