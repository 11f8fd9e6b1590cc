/* hub_posted.h - remembers the kept messages that this relay has just posted,
 * so that it needn't read them back from the cluster. hub_messages.h tells the
 * story.
 *
 * Two inputs describe a message, and may come in either order. The cluster's
 * answer gives its bytes a revision. The watch's event proves that the group
 * has no message between this one and the previous event's:
 *
 *   cursor 42      40 <-- 45 <-- 51 = newest_kept      the page has 45 and 51
 *
 * If a link or its bytes are missing, the hub reads as usual. So the table may
 * drop an entry at any time. */
#ifndef RELAY_HUB_MESSAGES_HUB_POSTED_H
#define RELAY_HUB_MESSAGES_HUB_POSTED_H

#include "baton/v1/client.pb-c.h"
#include "relay/hub/hub.h"

struct hub_group;
struct packet;

/* An entry usually lasts for one turn. Its index is its revision modulo this
 * number. */
#define POSTED_MAX 128

struct posted_message {
    const struct hub_group *group; /* NULL: the entry is free */
    uint64_t revision;
    uint64_t added_ms;
    /* From the event: the group's newest_kept before it; 0: no event yet. */
    uint64_t previous;
    /* From the answer: a reference to the encoded KeptMessage, or NULL. */
    struct packet *message;
};

struct posted_page {
    Pb__SharedResult result;
    Pb__SharedMessage *list[POSTED_MAX];
    Pb__SharedMessage messages[POSTED_MAX];
};

/* The cluster has stored exactly these bytes at this revision. */
void hub_posted_answer(struct hub *h, const struct hub_group *g,
                       struct packet *message, uint64_t revision);
/* Takes the event of any kept message, before g->newest_kept changes. */
void hub_posted_event(struct hub *h, const struct hub_group *g,
                      uint64_t revision);
/* Builds the result of a read of kept messages, up to g->newest_kept. It points
 * into the entries. False: the cluster must answer. */
bool hub_posted_page(struct hub *h, const struct hub_group *g,
                     const Pb__GetShared *get, struct posted_page *out);
/* Drops the entries up to g->newest_kept, once no read needs them. */
void hub_posted_trim(struct hub *h, const struct hub_group *g);
/* Drops the group's entries, because it ends or its watch may miss events. */
void hub_posted_forget(struct hub *h, const struct hub_group *g);

#endif
