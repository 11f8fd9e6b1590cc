/* baton.h - libbaton: leadership and sessions from a Baton cluster, in C.
 *
 *   struct baton *b;
 *   char error[256];
 *   struct baton_options o = {.endpoints = "10.0.0.1:7201,10.0.0.2:7201",
 *                             .label = "relay-7"};
 *   if (baton_open(&o, &b, error, sizeof error) != BATON_OK) ...
 *
 *   struct baton_reply r;
 *   struct baton_session_options s = {.scope = {"acme", "alice", "laptop"},
 *                                     .tab = "tab-3"};
 *   if (baton_session_open(b, NULL, &s, &r) == BATON_OK) ... r.id
 *
 *   struct baton_event e;
 *   while (baton_poll(b, -1, &e)) {
 *       if (e.type == BATON_GRANTED) ... lead e.scope; send e.epoch with
 *                                        everything that you write
 *       if (e.type == BATON_LOST) ... stop
 *   }
 *
 * A `struct baton` is one client process: the nodes' addresses, a lease, and
 * the sessions on it. The first call that needs a lease opens it; a thread of
 * the library renews it. The library finds the Raft leader by itself and
 * follows it.
 *
 * Calls: each function with a `struct baton_call *` works in two ways. With
 * NULL, or tag 0, it waits for the answer, at most call->timeout_ms, and fills
 * *out. With another tag it returns at once: BATON_OK, BATON_INVALID or
 * BATON_LIMIT. Then `out` must be NULL, and the answer comes from baton_poll()
 * as BATON_DONE with that tag. A command is retried only as the same request,
 * so it takes effect once. At its deadline the status is BATON_UNKNOWN if it
 * may have taken effect, and BATON_NO_QUORUM if it hasn't.
 *
 * Events: fetch them with baton_poll() on a thread of yours. So no callback
 * interrupts your code, and your code can't delay the lease's renewal.
 * baton_fd() is readable while events wait, for poll(2) and event loops. The
 * only callback is on_lost, because it can't wait for you. A program with
 * sessions must fetch its events, because they are kept until then. (Watches
 * pause when many wait, once their state is complete; roles don't.)
 *
 * The right to lead ends before the cluster can grant it to another session:
 * TTL * (1 - drift) / (1 + drift) after the last acknowledged renewal was sent.
 * The clock is CLOCK_BOOTTIME, which includes the machine's sleep. A renewal
 * counts only if the node that acknowledged it also reports events of our
 * sessions. BATON_ENDING comes warn_ms before the end, BATON_LOST and on_lost
 * at the end or earlier. baton_leads_ms() returns the time left. A process that
 * is stopped beyond the end (SIGSTOP, a suspended machine) can't learn of it in
 * time. So send the epoch with everything you do, and let the receiver refuse
 * older ones.
 *
 * A baton can also move while its holder's lease lives: by a demotion, or a
 * hand-off that the holder didn't answer. The successor then gets BATON_GRANTED
 * only after the holder has stopped, or its right has run out. You confirm that
 * you have stopped by the next baton_poll() after BATON_LOST, and by returning
 * from on_lost. So stop the work first, or call baton_stopping(). Your own
 * close, yield or resignation confirms it, too, and so does becoming an
 * observer. Until their answer, begin no work under what you give up.
 *
 * Names that look the same are the same (docs/reference/names.md): for example
 * with composed or decomposed accents, or a blank at the end. Events and
 * replies have the canonical form, so use that for your tables. The `scope` of
 * an event can be passed back unchanged.
 *
 * fork(): a child calls baton_open() and gets a working client with a lease of
 * its own, whatever its parent has opened. An inherited client stays the
 * parent's, with its sessions, and no call in the child affects it. There,
 * calls return BATON_INVALID, baton_leads_ms() and baton_right_ms() 0,
 * baton_poll() false and baton_fd() -1. baton_close() does nothing: the memory
 * and descriptors stay until exec() or the child's end. So a daemon opens its
 * client after its last fork(). Don't call fork() in on_lost, or while another
 * thread is in baton_open().
 *
 * Threads: any thread may call any function, but only one at a time may call
 * baton_poll(), and baton_close() comes last. Strings are UTF-8 and
 * NUL-terminated; arguments are copied. Times are in ms. Sessions, leases,
 * epochs and revisions are 64-bit log indexes; 0: none. */
#ifndef BATON_H
#define BATON_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "domain/status.h"

#ifdef __cplusplus
extern "C" {
#endif

#define BATON_STATE_BYTES_MAX 65536
#define BATON_SECRET_BYTES    16
#define BATON_MESSAGE_BYTES   512

struct baton;
struct baton_event;

struct baton_options {
    /* HOST:PORT,... of one cluster's nodes. NULL: $BATON_ENDPOINTS if it's set,
     * else 127.0.0.1:7201 to 7203. An empty list is refused. If the cluster
     * lost its data and another one replaces it, the lease ends and watches
     * start again. The client learns the other members from these nodes, and
     * turns to them when these fail. */
    const char *endpoints;
    /* Name of this process in the event history, up to 128 bytes; NULL:
     * none. */
    const char *label;
    uint32_t ttl_ms;     /* of the lease: 1,000 to 600,000; 0: 10,000 */
    uint32_t timeout_ms; /* default for calls; 0: 5,000 */
    /* Largest drift between clocks, up to 200; 0: 10 (1 %). */
    uint32_t drift_permille;
    /* How long before the end of the right to lead BATON_ENDING comes; 0: a
     * quarter of the TTL. */
    uint32_t warn_ms;
    /* The lease isn't renewed if no thread has called baton_poll() for this
     * long, because a hung program shouldn't lead. 0: off. baton_fd() wakes a
     * waiting program in time, even without an event. */
    uint32_t stall_ms;
    /* The program answers offers by baton_answer(); otherwise they are accepted
     * at once. */
    bool answer_offers;
    /* Leaves `json` empty in events of watches, which saves time with thousands
     * of events per second. */
    bool without_json;
    /* For mutual TLS; set both or neither. A PEM file with the authority.
     * Certificates that OpenSSL can't read are skipped, with a line on
     * stderr. */
    const char *tls_ca_file;
    const char *tls_cert_key_file; /* certificate and key in one file */
    /* Called before the right to lead `scope` under `epoch` ends. NULL: none.
     * It runs on a thread of its own; further calls, and baton_close(), wait
     * until it returns. It may take a lock that you hold during calls other
     * than baton_close(). The only functions of this header that it may call
     * are baton_leads_ms() and baton_right_ms(). BATON_LOST reports the same; a
     * BATON_GRANTED that you haven't fetched yet is dropped. */
    void (*on_lost)(void *arg, uint64_t session, const char *scope,
                    uint64_t epoch);
    void *arg;
};

/* Opens a client without waiting for a node; the first call does that.
 * BATON_INVALID: a wrong option. BATON_UNAVAILABLE: no threads or descriptors,
 * or a bad certificate. `error` has the details; it may be NULL with
 * error_bytes 0. */
enum baton_status baton_open(const struct baton_options *options,
                             struct baton **out, char *error,
                             size_t error_bytes);

/* Selects one of several clusters (docs/operate/clusters.md), and the token for
 * it.
 */
struct baton_place {
    /* The program's own map, which a stored one makes unnecessary:
     * "shop|team-*=HOST:PORT,...,games=HOST:PORT,...". NULL:
     * $BATON_CLUSTER_MAP; "": none. If the clusters store none, or another one,
     * a line on stderr or a refusal says so. */
    const char *cluster_map;
    /* NULL, or not in the map: the cluster of options->endpoints. */
    const char *namespace_name;
    /* File with the token, for a cluster with access control
     * (docs/operate/security.md). NULL: $BATON_TOKEN_FILE; "": no token. The
     * library reads it again every second, so a new token needs no restart.
     * Opening fails with BATON_INVALID if the file has no token.
     *
     * A call that the roles don't allow ends with BATON_NOT_ALLOWED, and a
     * watch with BATON_WATCH_FAILED; the message names identity, verb and
     * namespace. If renewals are refused, the right to lead runs out as if they
     * were lost. Then BATON_LEASE_ENDED comes, with BATON_NOT_ALLOWED and the
     * reason. */
    const char *token_file;
};
/* Like baton_open(), but opens a client of the cluster that has the namespace.
 * Unless its own map names another, the client asks the cluster of
 * options->endpoints for the stored map, once, before its first call.
 * BATON_INVALID also for a wrong or ambiguous map.
 *
 * A client has one cluster, with its own lease, session ids, epochs and
 * revisions: never pass these to a client of another cluster. Calls and watches
 * that name a namespace of another cluster get BATON_NOT_ALLOWED by the stored
 * map (REASON_OTHER_CLUSTER), or BATON_INVALID by the program's own. "All
 * namespaces" means those of this cluster. baton_open() is this function with a
 * zeroed place, so the map in the environment guards its clients, too. */
enum baton_status baton_open_for(const struct baton_options *options,
                                 const struct baton_place *place,
                                 struct baton **out, char *error,
                                 size_t error_bytes);
/* True if the program's own map puts the namespace into the client's cluster;
 * always true without one. One client is enough for all such namespaces. Asks
 * no node, so it doesn't know the stored map. */
bool baton_serves(const struct baton *b, const char *namespace_name);

enum baton_leave {
    /* close the lease: its sessions end, and others take over at once */
    BATON_LEAVE_CLOSE,
    /* keep the sessions for their grace, so that another client can attach
     * them */
    BATON_LEAVE_DETACH,
    BATON_LEAVE_ABANDON, /* do nothing: the lease expires */
    /* like BATON_LEAVE_DETACH, but the leaders haven't stopped: other sessions
     * begin only when their right has run out */
    BATON_LEAVE_RUNNING,
};
/* Leaves the cluster, waits up to timeout_ms (0: the default) for the answer,
 * and frees everything. Pending calls and events are dropped. First stop all
 * work of your sessions as leaders, because on_lost may not be called for it
 * any more. Returns the result of leaving: BATON_OK, BATON_UNKNOWN or
 * BATON_NO_QUORUM. Accepts NULL. */
enum baton_status baton_close(struct baton *b, enum baton_leave how,
                              uint32_t timeout_ms);

struct baton_call {
    /* 0: wait for the answer; otherwise it comes as BATON_DONE with this
     * tag. */
    uint64_t tag;
    uint32_t timeout_ms; /* 0: the default */
    bool correlated; /* use correlation_id; otherwise a random one is made */
    uint8_t correlation_id[16]; /* appears in the nodes' logs */
};

/* A device's scope, led by a tab. If `device` is NULL or "": the group's scope,
 * led by a device. */
struct baton_scope {
    const char *namespace_name;
    const char *group;
    const char *device;
};

enum baton_consistency {
    BATON_LINEARIZABLE = 0, /* confirmed by a majority after the call */
    BATON_STALE = 1, /* one node's knowledge; age_ms tells how old it is */
    /* from the leader under its quorum lease: faster, but relies on bounded
     * drift */
    BATON_LEASED = 2,
};

enum baton_role {
    BATON_ROLE_NONE = 0, /* can't lead now */
    BATON_ROLE_OBSERVER = 1,
    BATON_ROLE_CANDIDATE = 2,
    BATON_ROLE_BACKUP = 3, /* the next holder */
    BATON_ROLE_LEADER = 4,
};

/* A session in a list. Its group role is set only if it leads its device. */
struct baton_session {
    uint64_t session;
    uint64_t lease;
    const char *namespace_name;
    const char *group;
    const char *device;
    const char *tab;
    enum baton_role role;
    bool group_leader;
    bool group_backup;
    bool detached;
    bool observer;
    int32_t score;
    uint32_t attachment;
    uint64_t device_epoch; /* epoch under which it leads; 0: it doesn't */
    uint64_t group_epoch;
    uint64_t opened_ms; /* how long ago */
};

/* The answer to a call. Strings and arrays are in `memory`; free them by
 * baton_reply_free(). Each function's comment names the fields that it sets;
 * the others are 0. */
struct baton_reply {
    enum baton_status status;
    uint32_t reason;                   /* enum baton_reason */
    char message[BATON_MESSAGE_BYTES]; /* why it was refused; empty if OK */
    uint64_t id;
    uint64_t epoch;
    uint64_t revision; /* the revision that the answer shows */
    int64_t detail;
    /* From baton_leader(), baton_verify(), baton_claim(): */
    uint64_t session;
    uint64_t backup;
    uint64_t since_ms;
    /* For BATON_STALE, baton_sessions() and baton_events(): how long ago the
     * node heard of a Raft leader. */
    uint64_t age_ms;
    bool age_unknown; /* not since its start, which was age_ms ago */
    bool valid;
    bool handing_over;
    const char *device;
    const char *tab;
    /* From baton_sessions(): */
    const struct baton_session *sessions;
    size_t sessions_n;
    uint64_t next; /* cursor of the next page; 0: the end */
    /* From baton_state(), baton_key_get(): */
    const uint8_t *state;
    size_t state_n;
    /* From baton_explain(), baton_policy(), baton_events() and baton_cluster():
     * the answer as a JSON document with the field names of
     * docs/reference/protocol.md. New fields appear in it without a new
     * library. */
    const char *json;
    void *memory;
};
/* Also accepts a reply that is zeroed or already freed. */
void baton_reply_free(struct baton_reply *r);

/* --- sessions ------------------------------------------------------------- */
enum baton_capability_key {
    BATON_BATTERY = 1,   /* 0 to 100, percent */
    BATON_CHARGING = 2,  /* 0 or 1 */
    BATON_KIND = 3,      /* 1 desktop, 2 laptop, 3 tablet, 4 phone, 5 server */
    BATON_NETWORK = 4,   /* 1 ethernet, 2 wifi, 3 4g, 4 3g, 5 slow, 6 none */
    BATON_RTT_MS = 5,    /* 0 to 600,000 */
    BATON_VISIBLE = 6,   /* 0 or 1 */
    BATON_CORES = 7,     /* 1 to 4,096 */
    BATON_MEMORY_MB = 8, /* 1 to 16,777,216 */
    BATON_PRIORITY = 9,  /* -100 to 100 */
    /* 1: the session has no work for its device's or its group's scope. It then
     * holds that baton only while no session with work can, and may lose it
     * without a hand-off. So stop the work before you set 1, and
     * begin it only under a BATON_GRANTED whose `kind` isn't "IDLE". A holder
     * gets one when you set 0. */
    BATON_IDLE_DEVICE = 10,
    BATON_IDLE_GROUP = 11,
};
struct baton_capability {
    enum baton_capability_key key;
    int32_t value;
};

struct baton_session_options {
    struct baton_scope scope; /* including a device */
    const char *tab;
    /* BATON_SECRET_BYTES bytes, with which another client can attach the
     * session. NULL: a random secret. */
    const uint8_t *secret;
    /* Missing ones are unknown, which counts as neutral. */
    const struct baton_capability *capabilities;
    size_t capabilities_n;
    bool observer; /* never leads */
};

/* Opens a session. OK: id is the session, detail its attachment. Its events
 * follow after the BATON_DONE; for a call without a tag, they may come just
 * before this returns. CONFLICT: the tab's name is in use by session `detail`.
 * INVALID, LIMIT. EXPIRED: the lease has ended; the next call opens a new one.
 *
 * After UNKNOWN, call it again. Session `detail` of a CONFLICT may then be your
 * own: baton_session_attach() with your `secret` succeeds only if it is.
 *
 * The name becomes free when the old session closes, at the latest a grace (30
 * s by default) after the end of its lease. */
enum baton_status baton_session_open(struct baton *b,
                                     const struct baton_call *call,
                                     const struct baton_session_options *o,
                                     struct baton_reply *out);

/* Like baton_session_open(), but replaces a session with the same name whose
 * lease has ended, for a program that was killed and starts again. The new
 * session has its own id and epochs.
 *
 * If the name is in use, call this about every second. The answer is CONFLICT
 * while the other process runs, and after it was killed until its lease has
 * ended, which takes at most its TTL. After UNKNOWN, first try to attach. */
enum baton_status baton_session_replace(struct baton *b,
                                        const struct baton_call *call,
                                        const struct baton_session_options *o,
                                        struct baton_reply *out);

struct baton_session_changes {
    /* Others keep their values. */
    const struct baton_capability *capabilities;
    size_t capabilities_n;
    /* change `observer`; a session that leads gives up the baton by this */
    bool set_observer;
    bool observer;
};
/* Updates a session. OK, NOT_FOUND, EXPIRED, NOT_ALLOWED (on another lease),
 * INVALID. */
enum baton_status
baton_session_update(struct baton *b, const struct baton_call *call,
                     uint64_t session,
                     const struct baton_session_changes *changes);
/* Replaces the session's features: the app's own capabilities, such as "print".
 * Watches show them, and the policy's feature_weights give points for them. At
 * most 16 different names of up to 32 letters, digits, '_', '.', ':' or '-',
 * and 128 bytes in all, with one more for each. Statuses as for an update;
 * UNSUPPORTED until all nodes know features. */
enum baton_status baton_session_features(struct baton *b,
                                         const struct baton_call *call,
                                         uint64_t session,
                                         const char *const *names, size_t n);
/* Closes a session. Its successor gets `state`, up to BATON_STATE_BYTES_MAX; it
 * may be NULL with 0. OK, NOT_FOUND, NOT_ALLOWED, LIMIT. In BATON_DONE, detail
 * is 1 if the cluster couldn't keep the state for a successor. */
enum baton_status baton_session_close(struct baton *b,
                                      const struct baton_call *call,
                                      uint64_t session, const void *state,
                                      size_t state_n);
/* Moves a session from another lease to ours, with its secret. It keeps its
 * roles and epochs. OK: id, detail is the attachment. NOT_FOUND, NOT_ALLOWED
 * (wrong secret). */
enum baton_status baton_session_attach(struct baton *b,
                                       const struct baton_call *call,
                                       uint64_t session, const uint8_t *secret,
                                       struct baton_reply *out);

/* --- leading -------------------------------------------------------------- */
/* A session that leads a scope under an epoch, and the state for its
 * successor. */
struct baton_handover {
    struct baton_scope scope;
    uint64_t session;
    uint64_t epoch;
    const void *state;
    size_t state_n;
};
/* Returns for how many ms h->session may still lead h->scope under h->epoch
 * without further renewals; 0: it may not. Doesn't block; any thread may call
 * it. Call it right before an action that must not happen twice. Ignores
 * h->state. */
uint64_t baton_leads_ms(struct baton *b, const struct baton_handover *h);
/* Returns the same for the lease, which limits all of its sessions. It doesn't
 * tell whether a session still has its baton. */
uint64_t baton_right_ms(struct baton *b);

/* Accepts or declines a BATON_OFFERED, if answer_offers is set. OK, CONFLICT
 * (the offer is over). */
enum baton_status baton_answer(struct baton *b, const struct baton_call *call,
                               const struct baton_event *offered, bool accept);
/* Hands over after BATON_YIELD, once the work has stopped; `state` is for the
 * successor. OK, STALE_EPOCH, CONFLICT, LIMIT. */
enum baton_status baton_yield(struct baton *b, const struct baton_call *call,
                              const struct baton_handover *h,
                              struct baton_reply *out);
/* Call it after fetching BATON_LOST if the work stops only after your next
 * baton_poll(). True: a successor waits for your baton_stopped(), at most until
 * the lost right has run out. */
bool baton_stopping(struct baton *b);
/* Confirms that h->session does no more work under h->epoch. OK, also if no
 * successor waits; INVALID until all nodes know it. Ignores h->state. */
enum baton_status baton_stopped(struct baton *b, const struct baton_call *call,
                                const struct baton_handover *h);
/* Gets the previous holder's state for (session, epoch): state, state_n, epoch.
 * NOT_FOUND: none. */
enum baton_status baton_state(struct baton *b, const struct baton_call *call,
                              const struct baton_handover *h,
                              struct baton_reply *out);
/* Gives up the baton of `epoch`. OK: epoch is the new one (0: vacant), id the
 * new holder. STALE_EPOCH, NOT_FOUND. Ignores h->session. */
enum baton_status baton_resign(struct baton *b, const struct baton_call *call,
                               const struct baton_handover *h,
                               struct baton_reply *out);
/* Claims to lead. OK in any case: valid tells whether it's true, epoch is the
 * current one, session its holder. A false claim is recorded in the history
 * with both sides, if the scope still exists. */
enum baton_status baton_claim(struct baton *b, const struct baton_call *call,
                              const struct baton_handover *h,
                              struct baton_reply *out);

/* --- queries -------------------------------------------------------------- */
struct baton_query {
    /* baton_policy: only the namespace; baton_sessions, baton_events: namespace
     * and group may be empty. */
    struct baton_scope scope;
    enum baton_consistency consistency;
    uint64_t session; /* baton_sessions: only this one */
    uint64_t epoch;   /* for baton_verify */
    /* baton_events: first revision; baton_sessions: cursor, at first 0. */
    uint64_t from;
    uint64_t to;    /* baton_events: last revision; 0: the newest */
    uint32_t limit; /* per page; 0: 1,000 */
    /* baton_events: `revision` of the previous page; 0: none. Another node may
     * answer the next page. If it lags behind this revision, it doesn't report
     * the end too early. */
    uint64_t seen;
};
/* Gets the holder: session, device, tab, epoch, backup, since_ms, age_ms,
 * handing_over. NOT_FOUND: none. */
enum baton_status baton_leader(struct baton *b, const struct baton_call *call,
                               const struct baton_query *q,
                               struct baton_reply *out);
/* Checks whether q->epoch is current. OK in any case: valid, epoch (the current
 * one), session (its holder). The last two are 0 if there's no holder or no
 * such scope. */
enum baton_status baton_verify(struct baton *b, const struct baton_call *call,
                               const struct baton_query *q,
                               struct baton_reply *out);
/* Lists sessions: sessions[0 .. sessions_n), next. */
enum baton_status baton_sessions(struct baton *b, const struct baton_call *call,
                                 const struct baton_query *q,
                                 struct baton_reply *out);
/* Explains the score of each candidate, in json. */
enum baton_status baton_explain(struct baton *b, const struct baton_call *call,
                                const struct baton_query *q,
                                struct baton_reply *out);
/* Gets the policy, in json. */
enum baton_status baton_policy(struct baton *b, const struct baton_call *call,
                               const struct baton_query *q,
                               struct baton_reply *out);
/* Reads the kept history: json, next (revision to continue from; 0: the end),
 * revision, age_ms. COMPACTED: no reachable node has q->from any more; id is
 * the oldest revision that one of them has. */
enum baton_status baton_events(struct baton *b, const struct baton_call *call,
                               const struct baton_query *q,
                               struct baton_reply *out);
/* Gets one node's view of the cluster, in json; session is the Raft leader's
 * node id, 0: unknown. */
enum baton_status baton_cluster(struct baton *b, const struct baton_call *call,
                                struct baton_reply *out);

/* --- shared data: a group's keys and kept messages ------------------------ */
#include "client/baton_shared.h"

/* --- slots: at most N workers at once ------------------------------------- */
#include "client/baton_slots.h"

/* --- partitions: N scopes over M workers ---------------------------------- */
#include "client/baton_partitions.h"

/* --- operator's commands -------------------------------------------------- */
/* Offers the baton to session `to` (0: the backup). OK: id is the offer; a
 * watch reports the outcome. NOT_FOUND, CONFLICT. */
enum baton_status baton_handoff(struct baton *b, const struct baton_call *call,
                                const struct baton_scope *scope, uint64_t to,
                                struct baton_reply *out);
/* Takes the baton from its holder, for `reason` (at most 256 bytes). OK: epoch
 * is the new one, id the new holder. CONFLICT: there's no other candidate. */
enum baton_status baton_demote(struct baton *b, const struct baton_call *call,
                               const struct baton_scope *scope,
                               const char *reason, struct baton_reply *out);
/* Replaces the namespace's policy. `json` is an object with fields of Policy.
 * INVALID: a field is unknown, has a wrong type or is out of range; the message
 * names it, and nothing changes. */
enum baton_status baton_policy_set(struct baton *b,
                                   const struct baton_call *call,
                                   const char *namespace_name, const char *json,
                                   struct baton_reply *out);
/* Erases a group: its sessions, slots, reservations, shared data and names in
 * the kept history (docs/operate/erasing.md). OK, also for an unknown group.
 * detail 1: it has many sessions, and the cluster closes them in parts; the
 * event "GROUP_FORGOTTEN" marks the end. */
enum baton_status baton_forget(struct baton *b, const struct baton_call *call,
                               const struct baton_scope *group,
                               struct baton_reply *out);
/* Makes `node` the Raft leader (0: the best follower). OK: session is the new
 * leader's node id, epoch its term. */
enum baton_status baton_transfer(struct baton *b, const struct baton_call *call,
                                 uint32_t node, struct baton_reply *out);

/* --- watches -------------------------------------------------------------- */
/* Reports the state and then all events, in order of their revisions, without
 * gaps or duplicates. If a node fails, the watch continues at another one.
 * Events carry w->tag. With `from` 0, the state comes first
 * (BATON_WATCH_SESSION, BATON_WATCH_SCOPE), then BATON_WATCH_SYNCED; otherwise
 * all events from that revision on. Returns at once. BATON_LIMIT: more than
 * 1,023 watches. */
struct baton_watch {
    uint64_t tag;               /* not 0 and not in use */
    const char *namespace_name; /* NULL or "": all namespaces */
    const char *group;          /* NULL or "": all groups */
    uint64_t from;
};
enum baton_status baton_watch(struct baton *b, const struct baton_watch *w);
/* How long ago the watch's node last proved that it keeps up with the cluster:
 * normally up to two seconds. A watch leaves a node that falls behind, so a
 * growing age means that no reachable node follows a Raft leader. With tag 0,
 * the highest age of all watches. 0: there is no such watch. */
uint64_t baton_watch_age_ms(struct baton *b, uint64_t tag);
/* Ends a watch. Events that already wait are still delivered. */
enum baton_status baton_unwatch(struct baton *b, uint64_t tag);

/* --- events --------------------------------------------------------------- */
enum baton_event_type {
    /* answer to a call: tag, reply (valid until the next baton_poll()) */
    BATON_DONE = 1,
    BATON_LEASE_OPENED, /* session is the lease's id */
    /* the lease expired or was closed, and its sessions are lost; message has
     * the reason */
    BATON_LEASE_ENDED,
    /* the session's role in `scope` changed, without a grant or loss */
    BATON_ROLE,
    /* the session leads `scope` under `epoch`; baton_state() has state_bytes of
     * state. The same epoch may come again after BATON_LOST if the lease was
     * only late: no other session led in between, and state_bytes is 0, because
     * you had that state before. If it's over before you fetch it, only
     * BATON_LOST comes. If it came before the answer that opened the session,
     * as it may after a lost answer, it comes again behind that answer */
    BATON_GRANTED,
    /* the session may get the baton; answer within deadline_ms. epoch is the
     * offer's number */
    BATON_OFFERED,
    /* the successor is ready: stop, then call baton_yield() within
     * deadline_ms */
    BATON_YIELD,
    /* renewals aren't acknowledged; the right to lead ends in deadline_ms */
    BATON_ENDING,
    BATON_LOST, /* the session doesn't lead any more, or may not: stop */
    BATON_SESSION_CLOSED,
    BATON_SESSION_TAKEN, /* attached to another lease */
    BATON_WATCH_SESSION, /* part of the state: a session */
    BATON_WATCH_SCOPE,   /* part of the state: a scope's holder */
    BATON_WATCH_SYNCED, /* the state is complete at `revision`; events follow */
    /* forget everything from this watch: the state comes again */
    BATON_WATCH_RESET,
    BATON_WATCH_EVENT, /* an event: kind, and json with all fields */
    /* the watch was refused and has ended: status, message */
    BATON_WATCH_FAILED,
    /* a named role's holder, for Baton's own programs; baton_watch() never
     * reports it */
    BATON_WATCH_ROLE,
};

struct baton_event {
    enum baton_event_type type;
    enum baton_status status;
    enum baton_role role;
    uint64_t tag;
    uint64_t session;
    uint64_t epoch;
    uint64_t revision;
    uint64_t previous_session;
    uint64_t deadline_ms; /* from now */
    uint32_t state_bytes;
    bool group_scope;
    bool more; /* BATON_WATCH_EVENT: more events of this revision follow */
    const char *scope;  /* NS/GROUP or NS/GROUP/DEVICE */
    const char *device; /* of the session */
    const char *tab;
    /* BATON_WATCH_EVENT: a name of EventKind in proto/baton/v1/types.proto,
     * such as "GRANTED". BATON_GRANTED: "IDLE" if the session has no work for
     * the scope. BATON_LOST: "AWAITED" if a successor waits for it to stop. */
    const char *kind;
    const char *json; /* BATON_WATCH_*: all fields */
    /* Text for people; may be empty. BATON_YIELD, BATON_LOST and
     * BATON_SESSION_CLOSED: the reason, in one word of `baton why`. */
    const char *message;
    const struct baton_reply *reply;
};

/* Gets the next event; waits at most timeout_ms (-1: forever, 0: not at all).
 * False: none. *out is valid until the next call. Strings are never NULL. */
bool baton_poll(struct baton *b, int timeout_ms, struct baton_event *out);
/* Readable while baton_poll() has an event. With stall_ms, it's also readable
 * now and then without one, until baton_poll() is called. Belongs to the
 * library: don't read or close it. */
int baton_fd(struct baton *b);

#ifdef __cplusplus
}
#endif

#endif
