/* http_session.h - a relay's record of one HTTP session that is, or may be, on
 * one of its leases. sessions.h tells the story, and has the numbered rules.
 *
 * A record has three states, which change independently. Only http_session.c
 * writes a record.
 *
 * proof    UNVERIFIED --the cluster accepts--> VERIFIED --we send--> ANSWERED
 *                            the key                    the handle
 *
 * attach   SETTLED ---an attach ends with an unknown outcome---> IN_DOUBT
 *             ^-------an attach or an event shows the session here---'
 *
 * close    NONE --expired--> SENT --fails--> IN_DOUBT --after 1 s--> RESENT
 *                             |                 ^--------fails--------|
 *                             '--> freed <--closed, gone or not ours--'
 *
 * In CLOSE_NONE, a record is also freed when an event reports the session's
 * end, or when the attach for which it was made is refused.
 *
 * The *key* is the parsed handle, the string by which the HTTP caller names its
 * session. An *attach* moves the session to our lease. A *right* is the time
 * for which an answer lets the caller work as the leader.
 *
 * An attach and a close of ours are never under way at the same time. Suppose
 * the caller has moved to relay B, which gives it a right, and our record
 * expires. The cluster would refuse our close. But if our attach overtook that
 * close, the close would succeed, and a successor would begin during B's right.
 *
 * Roles come from events, and from the session's row: its description in the
 * answer to a read. These overtake each other, so the higher revision wins.
 *
 * A silent partition worker is detached at its TTL, which takes one of the
 * cluster's leases. While three quarters of leases_max are in use, the worker
 * is closed instead. A detached worker keeps its partitions if it renews within
 * holder_grace_ms, and gets a new share within session_grace_ms. */
#ifndef RELAY_API_SESSIONS_HTTP_SESSION_H
#define RELAY_API_SESSIONS_HTTP_SESSION_H

#include "domain/partition.h"
#include "relay/api/backend_inner.h"

/* How far the record's key can be trusted, and whether a caller has it. */
enum http_session_proof {
    /* The key is a caller's claim, or our guess from an event. */
    SESSION_UNVERIFIED,
    /* The cluster has accepted the key for the record's namespace. */
    SESSION_VERIFIED,
    /* An answer of this relay has also given the handle to a caller. */
    SESSION_ANSWERED,
};

/* The outcome of the attaches that have ended. */
enum http_session_attach {
    ATTACH_SETTLED,
    /* The cluster may still apply an attach for which we got no answer. */
    ATTACH_IN_DOUBT,
};

/* The relay's own close of an expired session. A caller's close is an ordinary
 * command (session_op.h), and doesn't show here. */
enum http_session_close {
    CLOSE_NONE,
    CLOSE_SENT,
    /* A close has failed, but the cluster may still apply it. So this record
     * never gives a right again. */
    CLOSE_IN_DOUBT,
    /* As CLOSE_IN_DOUBT, while a further close waits for its answer. */
    CLOSE_RESENT,
};

/* A session's role for one baton, as far as the relay knows it. */
struct http_role {
    /* The epoch under which the caller may work; 0: it may not. */
    uint64_t epoch;
    /* The revision of the row or event that last set this role. */
    uint64_t revision;
    /* The deadline of a hand-off that waits for the caller's yield; 0: none. */
    uint64_t yield_until_ms;
    /* The size of the state that the predecessor has left in the cluster. */
    uint32_t state_bytes;
    /* Why the latest term ends, once an event has said so. */
    Pb__EndReason end_reason;
    /* For a partition: the last epoch whose state one of our answers had. */
    uint64_t fetched_epoch;
    /* The newest epoch that the session has lost, and for which the relay tells
     * the cluster that the caller has stopped (rule 4). No late row or event
     * may revive that epoch. */
    uint64_t lost_epoch;
};

struct http_session {
    struct waiter waiter;  /* for the relay's own close */
    struct list_node node; /* in the client's sessions.all */
    struct backend_client *client;
    struct session_key key;

    enum http_session_proof proof;
    enum http_session_attach attach;
    enum http_session_close close;
    /* The number of attaches that wait for their answer. Several requests may
     * name one session at the same time. */
    uint32_t attaching_n;

    /* The namespace is empty until the key is verified, and the other names
     * until the first row. `share` counts the session for the known names. */
    char namespace_name[NAME_BYTES_MAX + 1];
    char group[NAME_BYTES_MAX + 1];
    char device[NAME_BYTES_MAX + 1];
    char parent[NAME_BYTES_MAX + 1]; /* of a contender: its pool's group */
    struct share_hold share;

    /* When the relay closes the session, unless a renewal comes first. */
    uint64_t expires_ms;
    /* When the right runs out that another relay may have given before the
     * session moved here (rule 3); 0: the session has not moved here. */
    uint64_t inherited_until_ms;
    /* When the last right from this relay's answers runs out. All partitions of
     * a worker share one right. */
    uint64_t given_until_ms[BATONS_N];

    struct http_role roles[OF_DEVICE + 1];
    /* For a worker, this maps a partition's number to its struct
     * http_role. A lost partition stays until the next row. */
    struct map partitions;
    /* The revision of the newest row, which includes all events up to there. */
    uint64_t read_revision;
    /* Counts the events that make the roles uncertain, such as those without a
     * revision. An operation reads again if this has changed since its read. */
    uint32_t invalidations;

    /* The session's attachment in the newest row. The next two fields and the
     * partitions are complete only while the cluster has this attachment. */
    uint32_t attachment;
    /* No answer of any relay had the state of a grant from this epoch on, so a
     * close leaves such states to the next holder; 0: unknown. */
    uint64_t unseen_from;
    /* For grants from this epoch on, the partitions' fetched_epoch tells of
     * every fetch; 0: for none. */
    uint64_t fetches_known_from;
    /* The cluster's answer to our last attach. While the session keeps that
     * attachment, no other relay can show a later grant. */
    struct {
        uint32_t attachment;
        uint64_t revision;
    } arrival;
    uint64_t shown_epoch; /* the highest one in an answer of this relay */
    /* The caller has published a value here, or perhaps at its former relay. */
    bool may_have_value;
    bool has_stop_ms; /* the session was opened with that option */
    /* The number of the caller's latest request at this relay. */
    uint64_t last_request;
    /* When we noticed that the caller had hung up on that request; 0: it
     * hasn't. */
    uint64_t hung_up_ms;

    /* For a contender, a session that competes for a pool's slot: when its last
     * offer is over, unless a grant comes first (0: no offer is open), and
     * whether we accepted that offer. */
    uint64_t offer_ends_ms;
    bool offer_accepted;

    struct list watches; /* of struct http_session_watch */
};

/* A request's reference to a record, which wakes the request when the session
 * changes or ends. */
struct http_session_watch {
    struct list_node node;
    struct http_session *session; /* NULL: none, or the record was freed */
    struct list_node *wakes;      /* the request's node for sessions_wake() */
};

/* --- keys ----------------------------------------------------------------- */

/* True for a session that has only the options of the first release. */
static inline bool key_is_plain(const struct session_key *key)
{
    return key->traits == 0;
}
/* True for a session that holds partitions. */
static inline bool key_is_worker(const struct session_key *key)
{
    return (key->traits & TRAIT_WORKER) != 0;
}
/* Returns the session's main baton, which an answer's `leads` is about. */
static inline enum session_baton key_baton(const struct session_key *key)
{
    return key_is_worker(key)                ? OF_PARTITION
           : (key->traits & TRAIT_SLOT) != 0 ? OF_DEVICE
                                             : OF_GROUP;
}
/* True if the caller gets rights to that baton. The cluster may grant the
 * session another baton as well, but the caller never hears of that. */
static inline bool key_uses(const struct session_key *key,
                            enum session_baton baton)
{
    return baton == key_baton(key) ||
           (baton == OF_DEVICE && (key->traits & TRAIT_DEVICE_BATON) != 0);
}
/* Returns the longest right that any relay gives for this key, counted from the
 * relay's read. */
uint64_t key_right_ms(const struct session_key *key);
/* Returns the TTL in the tab's name of a plain session; 0 for any other
 * name. */
uint32_t plain_tab_ttl_ms(const char *tab);

/* --- records -------------------------------------------------------------- */

/* Returns NULL if the client has no record of that session. */
struct http_session *http_session_find(const struct backend_client *c,
                                       uint64_t id);
/* Finds or creates the record. A new record expires after the key's TTL. */
struct http_session *http_session_need(struct backend_client *c,
                                       const struct session_key *key);
/* Makes the session last at least for its TTL, counted from from_ms. */
void http_session_renew(struct http_session *s, uint64_t from_ms);
/* In the `done` of a successful read of one session, returns its row; NULL: the
 * session is gone. */
const Pb__SessionInfo *http_session_polled_row(const struct backend_client *c);
/* Takes the names and roles from the answer to a read that began at asked_ms.
 */
void http_session_take_row(struct http_session *s, const Pb__SessionInfo *row,
                           uint64_t revision, uint64_t asked_ms);
/* Records that an answer gives the caller a right until until_ms. */
void http_session_note_right(struct http_session *s, enum session_baton baton,
                             uint64_t until_ms);
/* Records that no other relay's right can last beyond until_ms. */
void http_session_limit_inherited(struct http_session *s, uint64_t until_ms);
/* Points the watch at a record, or with NULL at none. */
void http_session_watch(struct http_session_watch *w, struct http_session *s);
/* Returns a number that changes when the session's record is freed, or our
 * close of it fails. A node may read the row just before a close, and its reply
 * reach us after the close's. So an operation compares this number before and
 * after its read. */
uint8_t http_session_end_count(const struct backend_client *c, uint64_t id);

/* --- the caller ----------------------------------------------------------- */

/* A request with this number has arrived, so the caller is alive. */
void http_session_note_request(struct http_session *s, uint64_t number);
/* The caller has hung up on that request. Unless the caller has a right or
 * sends another request, the relay closes the session soon. */
void http_session_note_hang_up(struct http_session *s, uint64_t number);
/* An answer has the grant of this epoch, with its state. */
void http_session_note_shown(struct http_session *s, uint64_t epoch);
/* An answer has the state of this partition, which the worker holds. */
void http_session_note_fetched(struct http_session *s, uint32_t partition);
/* The caller publishes a value, which the relay deletes after the session's
 * end. */
void http_session_note_published(struct http_session *s);
/* Sets the fields by which a close leaves untouched states to the next holder.
 * `begun` is the caller's word (session_request.h); with NULL, our own answers
 * count. The command then points into `set`. */
void http_session_put_unseen(const struct http_session *s,
                             const uint64_t *begun,
                             uint8_t set[PARTITION_SET_BYTES],
                             Pb__CloseSession *out);
/* Logs and returns the number of states that a close has lost. */
uint32_t http_session_report_lost(const struct baton_reply *closed);

/* --- transitions ---------------------------------------------------------- */

/* The cluster has opened a new session with this key on the client's lease. */
void http_session_opened(struct backend_client *c,
                         const struct session_key *key,
                         const char *namespace_name);
/* Call the first before sending an attach, and the second with its result. The
 * second may free the record. */
void http_session_attach_begin(struct backend_client *c,
                               const struct session_key *key);
void http_session_attach_end(struct backend_client *c,
                             const struct session_key *key,
                             const char *namespace_name,
                             const struct baton_reply *reply);
/* The key has proved right, so it replaces an unverified key of the record. */
void http_session_verify(struct http_session *s, const struct session_key *key,
                         const char *namespace_name);
/* An answer gives the handle of this verified session to a caller. */
void http_session_answered(struct http_session *s);
/* Closes the session now, unless a caller may know of it or a request uses it.
 * May free the record. */
void http_session_end_unused(struct http_session *s);

static inline bool http_session_is_verified(const struct http_session *s)
{
    return s->proof != SESSION_UNVERIFIED;
}
/* True if the cluster may apply the relay's own close at any moment. */
static inline bool http_session_awaits_close(const struct http_session *s)
{
    return s->close != CLOSE_NONE;
}
static inline bool http_session_close_in_doubt(const struct http_session *s)
{
    return s->close == CLOSE_IN_DOUBT || s->close == CLOSE_RESENT;
}

/* Queues a request for its next round in sessions_turn(). */
static inline void sessions_wake(struct backend *b, struct list_node *request)
{
    if (!list_is_in(request)) {
        list_append(&b->sessions.woken, request);
    }
}

#endif
