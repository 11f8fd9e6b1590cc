/* node_answer.h - replies to clients: to a connection, or through the node that
 * passed the request on. Owns no state. */
#ifndef NODE_CLIENTS_NODE_ANSWER_H
#define NODE_CLIENTS_NODE_ANSWER_H

#include "node/node.h"
#include "proto/codec.h"
#include "session/registry.h"
#include "session/views.h"

/* Why a request is refused, for status_text(). */
struct refusal {
    enum baton_status status;
    uint32_t reason;
    int64_t detail;
};

struct renewal {
    uint64_t lease;
    uint64_t number;
    uint32_t ttl_ms;
};

void answer_init(struct node *n, Pb__ClientMessage *m, uint64_t id);
bool answer_send(struct node *n, uint64_t conn, const Pb__ClientMessage *m);
/* Answers a linearizable look-up that wasn't passed on. The scope has a
 * holder. */
void answer_holder(struct node *n, uint64_t conn, uint64_t id,
                   const struct scope_view *scope);
void answer_refuse(struct node *n, uint64_t conn, uint64_t id,
                   struct refusal refusal);
void answer_not_leader(struct node *n, uint64_t conn, uint64_t id);
/* Names the leader in an answer, unless that's us. */
void answer_name_leader(const struct node *n, Pb__ClientMessage *m);
void answer_reply(struct node *n, uint64_t conn, uint64_t id,
                  const struct reply *reply);
/* Acknowledges a heartbeat. S4: this extends the right to lead, so the client
 * must know all changes of its roles first. */
void answer_renew(struct node *n, uint64_t conn, uint64_t id,
                  const struct renewal *renewal);
/* The same, after pending events. Not while an entry is applied. */
void node_renewed(struct node *n, uint64_t conn, uint64_t id,
                  const struct renewal *renewal);
/* Convert views to messages, with arrays in `a`. The names stay in the
 * registry, so they are valid until the next entry is applied. */
void answer_scope(const struct scope_view *scope, uint64_t time_ms,
                  Pb__LeaderResult *out, Pb__Path *out_path);
void answer_session(const struct session_view *session, uint64_t time_ms,
                    struct arena *a, Pb__SessionInfo *out);
/* Adds a worker's partitions to its message. That looks at all of its group's.
 * False: `a` is full. */
MUST_USE bool answer_held(const struct registry *r, uint64_t time_ms,
                          struct arena *a, Pb__SessionInfo *worker);
/* NULL: `a` is full. */
Pb__Contender *answer_contender(const struct contender_names *names,
                                struct arena *a);
size_t answer_features(struct bytes features, struct arena *a, char ***out);
size_t answer_caps(const struct capabilities *caps, struct arena *a,
                   Pb__Capability ***out);

/* Returns a name of the registry, or a string of a command, for a message. */
static inline char *answer_text(struct bytes text)
{
    ASSERT_IMPLIES(text.n > 0, text.data[text.n] == 0);
    /* Protobuf-c's strings aren't const, but encoding only reads them. */
    return (char *)(uintptr_t)(text.n > 0 ? (const char *)text.data : "");
}

/* After a restart the data may be of any age, until a leader sends its commit
 * index. */
bool answer_age_unknown(const struct node *n);

#endif
