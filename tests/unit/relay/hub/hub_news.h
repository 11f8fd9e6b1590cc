/* hub_news.h - news of the simulated cluster, and how the hub's library handles
 * them. */
#ifndef TESTS_UNIT_RELAY_HUB_HUB_NEWS_H
#define TESTS_UNIT_RELAY_HUB_HUB_NEWS_H

#include "tests/unit/relay/hub/hub_kit.h"

/* How the library handles the news on delivery. */
enum kit_news_kind {
    AS_IT_IS,
    OF_ROLE,  /* `what` changed e.session's role in a scope */
    OF_END,   /* the session was closed, or attached elsewhere */
    OF_LEASE, /* the lease ended with all sessions that the library knows */
};

/* One item of news on its way to the hub. */
struct kit_news {
    struct kit_news *next;
    enum kit_news_kind kind;
    enum role_news what;
    /* from the library itself: arrives even while the cluster is away */
    bool local;
    bool idle; /* a grant that is no right to work */
    uint64_t at_ms;
    struct baton_event e;
    struct baton_reply reply;
    Pb__Event event;
    Pb__ClientMessage answer; /* to HUB_SESSION and HUB_CLUSTER */
    Pb__StatusResult status;
    Pb__SessionsResult result;
    struct baton_session found; /* the same row in the reply */
    Pb__SessionInfo row;
    Pb__SessionInfo *rows[1];
    Pb__LeaderResult holder; /* in the state of a watch */
    Pb__Path path;
    Pb__GroupMark mark;
    Pb__Capability told[9];
    Pb__Capability *capabilities[9];
    char scope[NAME_BYTES_MAX + 2 * KIT_NAME + 8];
    char group[NAME_BYTES_MAX + 1];
    char device[KIT_NAME];
    char tab[KIT_NAME];
    char state[64];
};

/* Adds news of this type. It arrives in order, as on one stream. */
struct kit_news *kit_news(struct kit *k, enum baton_event_type type);
void kit_news_name(struct kit_news *n, const struct kit_session *s);
/* Adds news for the watch of the namespace. */
struct kit_news *kit_news_show(struct kit *k, Pb__EventKind kind,
                               const struct kit_session *s);
/* Adds the beginning of a watch, and the states of its groups. */
void kit_news_state(struct kit *k);
/* Adds the group to the watch's set, with its state, or drops it with 0. */
void kit_news_group(struct kit *k, const char *group, uint64_t number);
/* Adds a change of a session's role in a scope, which the library handles on
 * delivery. Returns NULL if the session isn't on the hub's lease. */
struct kit_news *kit_news_tell(struct kit *k, uint64_t session,
                               enum role_news what,
                               const struct kit_scope *scope);
/* Reports the end or the return of the right to lead to all sessions. */
void kit_news_leads(struct kit *k);
/* Removes and returns the first item that may be delivered now, or NULL. */
struct kit_news *kit_news_take(struct kit *k);
void kit_news_deliver(struct kit *k, struct kit_news *n);

#endif
