#include <string.h>

#include "node/node_state.h"

/* One answer decodes no further batch after this many bytes. */
#define LOOK_BYTES (64u << 10)

static bool is_shown(const Pb__Event *e)
{
    static const uint64_t shown =
        1u << PB__EVENT_KIND__SESSION_OPENED |
        1u << PB__EVENT_KIND__SESSION_DETACHED |
        1u << PB__EVENT_KIND__SESSION_ATTACHED |
        1u << PB__EVENT_KIND__SESSION_CLOSED | 1u << PB__EVENT_KIND__GRANTED |
        1u << PB__EVENT_KIND__VACATED | 1u << PB__EVENT_KIND__HANDOFF_FAILED |
        1u << PB__EVENT_KIND__DEMOTED | 1u << PB__EVENT_KIND__CLAIM_REJECTED |
        1u << PB__EVENT_KIND__POLICY_SET |
        1u << PB__EVENT_KIND__ACCESS_CHANGED |
        1u << PB__EVENT_KIND__LIMITS_SET |
        1u << PB__EVENT_KIND__CLUSTER_CHANGED;
    return (uint32_t)e->kind < 64 && (shown >> e->kind & 1) != 0;
}

static void keep_claim(struct event_feed *f, const Pb__Event *e)
{
    struct feed_claim *c = &f->claims[f->claims_n++ % FEED_CLAIMS];
    c->group = erasures_hash(e->namespace_, e->group);
    c->n = codec_encode(&e->base, c->encoded, sizeof c->encoded);
}

static void forget_claims(struct event_feed *f, const Pb__Event *e)
{
    const uint64_t group = erasures_hash(e->namespace_, e->group);
    for (size_t i = 0; i < FEED_CLAIMS; i++) {
        if (f->claims[i].group == group) {
            memset(&f->claims[i], 0, sizeof f->claims[i]);
        }
    }
}

void node_feed_put(struct node *n, const Pb__EventBatch *batch)
{
    struct event_feed *f = &n->feed;
    bool shown = false;
    for (size_t i = 0; i < batch->n_events; i++) {
        const Pb__Event *e = batch->events[i];
        shown = shown || is_shown(e);
        if (e->kind == PB__EVENT_KIND__CLAIM_REJECTED) {
            keep_claim(f, e);
        } else if (e->kind == PB__EVENT_KIND__GROUP_FORGOTTEN) {
            forget_claims(f, e);
        }
    }
    if (shown) {
        f->revisions[f->revisions_n++ % FEED_EVENTS] = batch->revision;
    }
}

void node_feed_reset(struct node *n)
{
    memset(&n->feed, 0, sizeof n->feed);
}

/* Adds a batch's events, the last one first, as far as there is room. */
static void add_batch(const struct node *n, struct bytes encoded,
                      struct arena *a, Pb__Overview *out)
{
    Pb__EventBatch *batch = codec_decode_event_batch(encoded, a);
    if (batch == NULL) {
        return;
    }
    (void)erasures_apply(node_erasures(n), batch);
    for (size_t i = batch->n_events; i > 0 && out->n_events < FEED_EVENTS;
         i--) {
        Pb__Event *e = batch->events[i - 1];
        if (is_shown(e) && !erasures_is_erased(e)) {
            out->events[out->n_events++] = e;
        }
    }
}

static void fill_events(struct node *n, struct arena *a, Pb__Overview *out)
{
    const struct event_feed *f = &n->feed;
    const uint64_t count = min_u64(f->revisions_n, FEED_EVENTS);
    size_t looked_n = 0;
    for (uint64_t i = 1;
         i <= count && out->n_events < FEED_EVENTS && looked_n < LOOK_BYTES;
         i++) {
        const raft_index wanted =
            f->revisions[(f->revisions_n - i) % FEED_EVENTS];
        uint64_t found = 0;
        struct bytes encoded;
        if (!history_get(n->history, wanted, &found, &encoded) ||
            found != wanted) {
            break;
        }
        add_batch(n, encoded, a, out);
        looked_n += encoded.n;
    }
    turn_worked(n, looked_n);
}

void node_feed_fill(struct node *n, struct arena *a, Pb__Overview *out)
{
    const struct event_feed *f = &n->feed;
    out->events = arena_alloc(a, FEED_EVENTS * sizeof(void *));
    out->claims = arena_alloc(a, FEED_CLAIMS * sizeof(void *));
    ASSERT(out->events != NULL && out->claims != NULL);
    fill_events(n, a, out);
    for (uint64_t i = 1; i <= min_u64(f->claims_n, FEED_CLAIMS); i++) {
        const struct feed_claim *c =
            &f->claims[(f->claims_n - i) % FEED_CLAIMS];
        ProtobufCMessage *e =
            c->n == 0 ? NULL
                      : codec_decode(&pb__event__descriptor,
                                     (struct bytes){c->encoded, c->n}, a);
        if (e != NULL) {
            out->claims[out->n_claims++] = (Pb__Event *)e;
        }
    }
}
