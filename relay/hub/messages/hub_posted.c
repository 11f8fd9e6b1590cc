/* Answers reads of kept messages from those that this relay has posted.
 * hub_posted.h has the rule. */
#include "relay/hub/messages/hub_posted.h"

#include "relay/hub/hub_inner.h"

/* No event reports that a message has expired, or that its sender was erased.
 * So an entry may be no older than the answer to a read could be. */
#define AGE_MS_MAX 100

static void drop(struct posted_message *p)
{
    if (p->message != NULL) {
        hub_packet_drop(p->message);
    }
    *p = (struct posted_message){0};
}

static struct posted_message *find(struct hub *h, const struct hub_group *g,
                                   uint64_t revision)
{
    struct posted_message *p = &h->messages.posted[revision % POSTED_MAX];
    return p->group == g && p->revision == revision ? p : NULL;
}

/* Returns NULL if the message has no entry, and its event won't come. */
static struct posted_message *
find_or_add(struct hub *h, const struct hub_group *g, uint64_t revision)
{
    struct posted_message *p = find(h, g, revision);
    if (p == NULL && revision > g->newest_kept && group_ready(g->cached)) {
        p = &h->messages.posted[revision % POSTED_MAX];
        drop(p);
        *p = (struct posted_message){
            .group = g, .revision = revision, .added_ms = h->now_ms};
    }
    return p;
}

void hub_posted_answer(struct hub *h, const struct hub_group *g,
                       struct packet *message, uint64_t revision)
{
    struct posted_message *p = find_or_add(h, g, revision);
    if (p != NULL && p->message == NULL) {
        p->message = message;
        message->refs++;
    }
}

void hub_posted_event(struct hub *h, const struct hub_group *g,
                      uint64_t revision)
{
    struct posted_message *p = find_or_add(h, g, revision);
    if (p != NULL && revision > g->newest_kept) {
        p->previous = g->newest_kept;
    }
}

/* True if the read is only for messages that the watch has reported. A client
 * that resumes needs the cluster's word that it has missed nothing more. */
static bool follows_events(const struct hub_group *g)
{
    for (const struct browser_conn *c = g->conns; c != NULL;
         c = c->group_next) {
        const struct kept_cursor *k = &c->kept;
        if (k->at.in_read &&
            (!k->caught_up || k->at.revision >= g->newest_kept)) {
            return false;
        }
    }
    return true;
}

/* Follows the links back to the read's start, and fills the page from its
 * end. */
bool hub_posted_page(struct hub *h, const struct hub_group *g,
                     const Pb__GetShared *get, struct posted_page *out)
{
    size_t first = POSTED_MAX;
    uint64_t bytes = 0;
    for (uint64_t revision = g->newest_kept; revision > get->since;) {
        const struct posted_message *p = find(h, g, revision);
        if (p == NULL || p->message == NULL || p->previous == 0 ||
            h->now_ms > p->added_ms + AGE_MS_MAX) {
            return false;
        }
        ASSERT(first > 0);
        first--;
        Pb__SharedMessage *m = &out->messages[first];
        pb__shared_message__init(m);
        m->revision = revision;
        m->payload =
            codec_binary((struct bytes){p->message->data, p->message->n});
        out->list[first] = m;
        bytes += p->message->n;
        revision = p->previous;
    }
    pb__shared_result__init(&out->result);
    out->result.messages = out->list + first;
    out->result.n_messages = POSTED_MAX - first;
    out->result.revision = g->newest_kept;
    return bytes <= get->limit_bytes && follows_events(g);
}

void hub_posted_trim(struct hub *h, const struct hub_group *g)
{
    struct posted_message *p = find(h, g, g->newest_kept);
    while (p != NULL) {
        const uint64_t previous = p->previous;
        drop(p);
        p = find(h, g, previous);
    }
}

void hub_posted_forget(struct hub *h, const struct hub_group *g)
{
    for (size_t i = 0; i < POSTED_MAX; i++) {
        if (h->messages.posted[i].group == g) {
            drop(&h->messages.posted[i]);
        }
    }
}
