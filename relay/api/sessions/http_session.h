/* held.h - the sessions of HTTP callers that are, or may be, on one client's
 * lease, with their roles as this relay knows them.
 *
 * A session is on the lease of the relay that renewed it last. That relay
 * closes it when its TTL passes without a renewal, and confirms a lost baton
 * only when the rights that it knows of have run out. The close of any other
 * relay is refused, because the session isn't on its lease. So relays need to
 * know nothing of each other (docs/internals/adr/0038-long-rights.md).
 *
 * Roles come from reads and from events, which overtake each other; the higher
 * revision counts. */
#ifndef RELAY_API_SESSIONS_HTTP_SESSION_H
#define RELAY_API_SESSIONS_HTTP_SESSION_H

#include "relay/api/backend_inner.h"

struct http_role {
    uint64_t epoch; /* 0: it may not work under this baton */
    uint64_t revision;
    uint64_t yield_until_ms; /* 0: no hand-off waits */
    uint32_t state_bytes;
    uint64_t lost_epoch;     /* the newest one that was taken from it */
    uint64_t given_until_ms; /* when the rights from our answers have run out */
};

struct http_session {
    struct waiter waiter;
    struct list_node node;
    struct backend_client *client;
    struct session_key key;
    bool verified; /* the cluster has accepted `key` for `names` */
    char names[3][NAME_BYTES_MAX + 1]; /* namespace, group, device */
    struct share_hold place;           /* for the names that are known so far */
    uint64_t ends_ms;
    /* When the rights have run out that another relay may have given before the
     * session came here. */
    uint64_t inherited_until_ms;
    uint32_t attaching_n;
    bool answered; /* an answer of this relay has named it */
    bool expected; /* an attach without an answer may still take effect */
    bool closing;  /* a close is under way */
    bool doomed;   /* an earlier close may still take effect */
    struct http_role roles[BATONS_N];
    /* Of a worker: a struct http_role for each number that it has, or has lost
     * since its last row. Their one right counts in roles[OF_DEVICE]. */
    struct map partitions;
    uint64_t read_revision;
    uint32_t
        invalidations; /* counts the news that only a read can put in order */
    /* A contender for a slot: when its last offer is over. 0: it had none. */
    uint64_t lapse_ms;
    bool accepted;
    struct list watches;
};

/* A request's interest in a session. Any change puts `wakes` on the backend's
 * list of woken requests. */
struct http_session_watch {
    struct list_node node;
    struct http_session *session; /* NULL: none, or released */
    struct list_node *wakes;
};

static inline bool key_is_worker(const struct session_key *key)
{
    return (key->traits & TRAIT_WORKER) != 0;
}
/* The baton that an answer's `leads` is about. */
static inline enum session_baton key_baton(const struct session_key *key)
{
    return (key->traits & (TRAIT_SLOT | TRAIT_WORKER)) != 0 ? OF_DEVICE
                                                            : OF_GROUP;
}
/* False: the caller gets no right to that baton. */
static inline bool key_uses(const struct session_key *key,
                            enum session_baton baton)
{
    return baton == key_baton(key) ||
           (baton == OF_DEVICE && (key->traits & TRAIT_DEVICE_BATON) != 0);
}
/* No relay gives a right that ends later than this after its read. */
uint64_t key_right_ms(const struct session_key *key);
/* Returns the TTL in the name of a plain session's tab; 0: it has none. */
uint32_t plain_tab_ttl_ms(const char *tab);

struct http_session *http_session_find(const struct backend_client *c,
                                       uint64_t id);
/* Returns the session. One that wasn't held yet ends after its TTL. */
struct http_session *http_session_need(struct backend_client *c,
                                       const struct session_key *key);
/* The cluster has accepted the key. */
void http_session_verify(struct http_session *s, const struct session_key *key,
                         const char *namespace_name);
/* The session ends no sooner than its TTL after from_ms. */
void http_session_renew(struct http_session *s, uint64_t from_ms);
/* The session has come, or may have come, from another relay just now. */
void http_session_inherit(struct http_session *s);
/* An attach had no effect. Frees a session that was held only for its sake,
 * because the key, and so its TTL, may be wrong. */
void http_session_not_attached(struct http_session *s);
/* Ends the session now, unless a caller may know of it or a request uses it.
 * May free it. */
void http_session_end_unused(struct http_session *s);
/* Ends a worker's session, but lets another one with its name inherit. */
enum baton_status http_session_detach(const struct http_session *s,
                                      const struct baton_call *call);
/* Takes a row that was asked for at asked_ms. */
void http_session_take_row(struct http_session *s, const Pb__SessionInfo *row,
                           uint64_t revision, uint64_t asked_ms);
/* Replaces the watch's session; NULL: by none. */
void http_session_watch(struct http_session_watch *w, struct http_session *s);
/* Changes whenever that session is released or fails to close, so that a read
 * can tell whether it was overtaken. */
uint8_t http_session_ends(const struct backend_client *c, uint64_t id);

static inline bool http_session_awaits_close(const struct http_session *s)
{
    return s->closing || s->doomed;
}
static inline bool reply_is_gone(const struct baton_reply *reply)
{
    return reply->status == BATON_NOT_FOUND && reply->reason != REASON_NO_LEASE;
}
static inline void sessions_wake(struct backend *b, struct list_node *request)
{
    if (!list_is_in(request)) {
        list_append(&b->sessions.woken, request);
    }
}

#endif
