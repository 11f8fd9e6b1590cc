/* news.h - applies a piece of news to one role of a session, and reports the
 * change to the program. client/logic/logic_role.h decides what it means. */
#ifndef CLIENT_SESSIONS_NEWS_H
#define CLIENT_SESSIONS_NEWS_H

#include "client/events.h"
#include "client/sessions/own_sessions.h"

struct news {
    enum role_news what;
    bool group;
    uint64_t epoch; /* or the offer's number */
    uint64_t revision;
    uint64_t previous_session;
    uint64_t left_ms; /* until its deadline */
    uint32_t state_bytes;
    Pb__EndReason end_reason; /* of a loss, a yield or a close */
    bool idle;                /* of a grant */
    /* a grant waits for the former holder; a loss is waited for */
    bool waits;
};

void news_apply(struct baton *b, struct own_session *m, struct news news);
/* The lease's right to lead has ended. `r` is one of the session's roles. */
void news_lapse(struct baton *b, const struct own_session *m,
                struct client_role *r);
/* Updates the backups after a role changed from `before`. */
void news_seat(struct own_sessions *ms, struct own_session *m, bool group,
               enum role_kind before);
/* Returns a scope's key among those backups. */
uint64_t news_hash_scope(const char *namespace_name, const char *group,
                         const char *device);

struct event_node *news_event(enum baton_event_type type,
                              const struct own_session *m,
                              const struct news *news);
/* Queues the event. If the answer that tells the program of the session may
 * still come, the event is held back until then. The events of one session
 * always keep their order. */
void news_push(struct baton *b, const struct own_session *m,
               struct event_node *n);
/* Queues the held events that need no answer any more, and all those of the
 * session `attached`, unless that is 0. */
void news_release(struct baton *b, uint64_t attached);

#endif
