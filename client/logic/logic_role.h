/* logic_role.h - one session's role in one scope, from news of the cluster.
 * Owns no memory. */
#ifndef CLIENT_LOGIC_LOGIC_ROLE_H
#define CLIENT_LOGIC_LOGIC_ROLE_H

#include "util/base.h"

enum role_kind { /* values of Role in types.proto */
    ROLE_IS_NONE = 0,
    ROLE_IS_OBSERVER = 1,
    ROLE_IS_CANDIDATE = 2,
    ROLE_IS_BACKUP = 3,
    ROLE_IS_LEADER = 4,
};

/* The meaning of an event or row for one session's role in a scope. */
enum role_news {
    ROLE_NEWS_GRANTED,   /* we got the baton: epoch */
    ROLE_NEWS_LOST,      /* another session holds it, or none */
    ROLE_NEWS_BACKUP,    /* we are the backup */
    ROLE_NEWS_CANDIDATE, /* we aren't the backup */
    ROLE_NEWS_OFFERED,   /* we got an offer: offer, deadline_ms */
    /* we hold it and the successor accepted: stop and hand over */
    ROLE_NEWS_YIELD,
    ROLE_NEWS_KEPT,   /* the hand-off failed, so we still hold it */
    ROLE_NEWS_CLOSED, /* the session has ended */
};

enum role_change {
    ROLE_SAME,
    ROLE_CHANGED, /* between none, observer, candidate and backup */
    ROLE_GRANTED,
    ROLE_LOST,
    ROLE_OFFERED,
    ROLE_YIELD,
};

/* Invariant: epoch != 0 exactly if role is LEADER; `told` implies LEADER. */
struct client_role {
    enum role_kind role;
    uint64_t epoch;
    uint64_t last_epoch; /* highest one granted so far; older news is ignored */
    uint64_t told_epoch; /* last one reported to the program */
    uint64_t offer;      /* a pending offer to us */
    uint32_t state_bytes; /* that came with the last grant */
    bool idle;            /* the last grant is no right to work */
    bool yielding;        /* we were asked to hand over */
    /* The program knows that it leads, and not yet that this ended. */
    bool told;
    bool grant_fetched; /* the last BATON_GRANTED reached the program */
};

/* Takes news with its epoch (GRANTED, LOST: the granted or ended one; OFFERED:
 * the offer's number). `leads` is lease_leads() now, and false while the scope
 * waits for a former holder; without it, a grant isn't reported until it's
 * repeated. */
enum role_change role_news(struct client_role *r, enum role_news news,
                           uint64_t epoch, bool leads);
/* The lease's deadline has passed: LOST or SAME. A later renewal doesn't
 * restore the role, because another session may have got the baton. Only new
 * news of the same grant does. */
enum role_change role_lapse(struct client_role *r);

#endif
