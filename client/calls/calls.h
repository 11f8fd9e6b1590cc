/* calls.h - requests to the cluster, from the question to the answer.
 *
 *    ask --call_make--> calls.all --attempts.h--> calls.finished --> loop.c
 *
 * struct baton owns all calls; its lock guards them. */
#ifndef CLIENT_CALLS_CALLS_H
#define CLIENT_CALLS_CALLS_H

#include "client/baton.h"
#include "client/logic/logic_call.h"
#include "client/logic/logic_route.h"
#include "domain/order.h"
#include "proto/codec.h"
#include "util/list.h"

#define CALLS_MAX     65536 /* in flight and waiting */
#define CORRELATION_N 16
/* room for the fields before the operation: version, id, correlation, timeout
 * and the Command's own fields */
#define CALL_HEAD_BYTES 128

enum call_place {
    PLACE_LEADER,
    PLACE_ANY,
    PLACE_NODE, /* this endpoint and no other */
};

/* An answer as it was received. An empty body: the client made the status and
 * the message itself. */
struct answer {
    enum baton_status status;
    uint8_t *body;
    size_t body_n;
    char message[BATON_MESSAGE_BYTES];
};

struct ask {
    /* only the operation is set; call_make() adds the rest */
    const Pb__ClientRequest *request;
    enum call_kind kind;
    enum call_place place;
    uint32_t endpoint; /* PLACE_NODE */
    const struct baton_call *call;
};

enum call_purpose {
    FOR_CALLER,
    FOR_TAG,        /* BATON_DONE */
    FOR_OPEN_LEASE, /* the client's own */
    FOR_SESSION,    /* GetSessions for an attached session */
    FOR_LOCATE,     /* GetClusterMap: see locate.h */
    FOR_NOBODY,     /* sent by a setting of the caller (accepts an offer) */
};

struct call {
    struct list_node in_all;
    struct list_node in_finished;
    uint64_t id;
    enum call_purpose purpose;
    enum call_place place;
    struct call_state state;
    bool is_command;
    /* A Command that waits for its lease and sequence, or has them. */
    bool wants_lease;
    bool done;
    bool attaches;
    bool pass_on; /* this attempt goes to a node that isn't the leader */
    bool ordered; /* a write whose order the library completes (order.h) */
    struct order_lateness lateness;
    uint64_t lease;
    uint64_t sequence;
    uint64_t behind; /* id of the call that must finish first; 0: none */
    uint64_t tag;    /* FOR_SESSION: the session */
    uint32_t node;   /* PLACE_NODE: endpoint */
    /* PLACE_ANY: the nodes that lack the revision or all data, and the oldest
     * revision that any of them keeps; `answer` is from that node. */
    route_set without;
    uint64_t kept_from;
    /* The names of the session that the call opens, if it opens one. */
    struct own_session *opening;
    uint8_t *op; /* a Command's operation, else the ClientRequest's */
    size_t op_n;
    uint8_t correlation[CORRELATION_N];
    struct answer answer;
};

/* id & (CALLS_MAX - 1) is the slot, so an answer finds its call at once. The
 * upper bits make each id unique. */
struct calls {
    struct call *slots[CALLS_MAX];
    struct list all;          /* oldest first */
    struct list finished;     /* the loop still has to hand out their answers */
    uint32_t free[CALLS_MAX]; /* slots to reuse, the last one first */
    uint32_t free_n;
    /* slots from here on were never used, so their memory is untouched */
    uint32_t fresh;
    uint64_t round;
    /* The last call that updated a session, by the session's id modulo
     * CALLS_MAX. Two sessions in one place wait for each other, too: that's
     * rare and costs one round trip. */
    uint64_t reports[CALLS_MAX];
    uint64_t scout; /* id of the call that seeks a leader; 0: there is one */
    bool changed;   /* a call may be ready to send: look through them now */
    uint64_t wake_ms;
};

/* A request with this operation, which must be one of ClientRequest's. */
Pb__ClientRequest request_of(ProtobufCMessage *op);
/* The same for an operation of Command. */
Pb__Command command_of(ProtobufCMessage *op);
/* Whether the request reads or changes data, and which nodes may answer it. */
struct ask ask_of(const Pb__ClientRequest *request);

void calls_init(struct calls *c);
void calls_fini(struct baton *b);
/* NULL: CALLS_MAX calls are outstanding. */
struct call *call_make(struct baton *b, const struct ask *ask,
                       enum call_purpose purpose);
/* The same for a request of the client itself; `op` as for request_of(). */
struct call *call_make_own(struct baton *b, ProtobufCMessage *op,
                           enum call_purpose purpose);
void call_free(struct baton *b, struct call *c);
/* Waits for the answer, which the caller frees. */
enum baton_status client_ask(struct baton *b, const struct ask *ask,
                             struct answer *out);
/* Asynchronous if ask->call has a tag. */
enum baton_status client_call(struct baton *b, const struct ask *ask,
                              struct baton_reply *out);

/* --- ops.c ---------------------------------------------------------------- */
/* Make a call of baton.h, with an operation of ClientRequest or of Command. */
enum baton_status ops_query(struct baton *b, const struct baton_call *call,
                            ProtobufCMessage *op, struct baton_reply *out);
enum baton_status ops_command(struct baton *b, const struct baton_call *call,
                              ProtobufCMessage *op, struct baton_reply *out);
/* Fields of OpenSession that baton_session_options lacks. */
struct ops_opening {
    bool replace;
    const char *parent;             /* NULL: none */
    const char *parent_namespace;   /* NULL: the session's */
    const Pb__Contender *contender; /* NULL: none; it needs `parent` */
    uint32_t partitions;            /* not 0: a worker */
    uint32_t weight;
    const char *device_key; /* NULL: none */
    uint32_t stop_ms;
    uint32_t long_right_ms;
    bool in_order;
    bool if_vacant;
    Pb__Transport transport; /* 0: libbaton */
    const char
        *process; /* any text, of which the cluster gets a hash; NULL: none */
};
enum baton_status ops_open(struct baton *b, const struct baton_call *call,
                           const struct baton_session_options *o,
                           struct ops_opening more, struct baton_reply *out);
/* baton_session_update(), which also sets UpdateSession.failing unless
 * `failing` is NULL. */
enum baton_status ops_update(struct baton *b, const struct baton_call *call,
                             uint64_t session,
                             const struct baton_session_changes *changes,
                             const bool *failing);
/* baton_resign(), which also sets Resign.failing. */
enum baton_status ops_resign(struct baton *b, const struct baton_call *call,
                             const struct baton_handover *h, bool failing,
                             struct baton_reply *out);
/* baton_watch() for some groups of a namespace (watches.h), or with NULL for
 * all that `w` names. Its state has BATON_WATCH_ROLE, too. */
struct watch_groups;
enum baton_status ops_watch(struct baton *b, const struct baton_watch *w,
                            const struct watch_groups *groups);
/* As group_set_put(), for the watch with that tag, unless it has ended. */
void ops_watch_group(struct baton *b, uint64_t tag, const char *group,
                     uint64_t number);
/* Refuses a call without asking a node. `out` may be NULL. */
enum baton_status ops_refuse(struct baton_reply *out, enum baton_status status,
                             const char *message);

/* --- shared.c ------------------------------------------------------------- */
/* baton_key_set() or baton_key_delete(), and baton_message_post(), with the
 * caller's own order. */
struct ops_ordered {
    const struct baton_call *call;
    Pb__WriteOrder *order;
    /* of a message, for the history; NULL: none */
    const char *sender;
    const char *kind;
    const char *receiver; /* as in PostMessage; NULL: none */
    uint64_t fingerprint; /* as in PutKey; 0: that of the data's bytes */
    const struct baton_scope *fence; /* as in PutKey; NULL: the group's scope */
};
/* Returns the order that baton_key_set() uses for a writer's label and key. */
Pb__WriteOrder ops_write_order(const struct baton *b, const char *label,
                               const char *key);
enum baton_status ops_set(struct baton *b, struct ops_ordered how,
                          const struct baton_write *w, struct baton_reply *out);
enum baton_status ops_delete(struct baton *b, struct ops_ordered how,
                             const struct baton_write *w,
                             struct baton_reply *out);
enum baton_status ops_post(struct baton *b, struct ops_ordered how,
                           const struct baton_post *p, struct baton_reply *out);

/* --- slots.c -------------------------------------------------------------- */
/* Sets OpenSession.stop_ms for the contenders that open from now on. */
void slots_set_stop_ms(struct baton_slots *s, uint32_t stop_ms);
/* Likewise their secret, which must outlast `s`. */
void slots_set_secret(struct baton_slots *s, const uint8_t *secret);
/* Marks those as contenders for a named role. The pool has one slot. */
void slots_set_role(struct baton_slots *s);
/* Returns the session that contends for the slot; 0: none is known. */
uint64_t slots_contender(const struct baton_slots *s, int slot);

/* --- reply.c -------------------------------------------------------------- */
void answer_free(struct answer *a);
void answer_set(struct answer *a, enum baton_status status,
                const char *message);
/* The message, in memory that the caller frees (*out_memory); NULL if there's
 * none. */
Pb__ClientMessage *answer_decode(const struct answer *a, void **out_memory);
void reply_fill(struct baton_reply *out, const struct answer *a);
Pb__Path path_of(const struct baton_scope *s);

#endif
