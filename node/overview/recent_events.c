#include <string.h>

#include "node/node_state.h"

/* One answer decodes no further batch after this many bytes. */
#define LOOK_BYTES (64u << 10)

static const uint64_t shown =
    RECENT_KIND(EVENT_SESSION_OPENED) | RECENT_KIND(EVENT_SESSION_DETACHED) |
    RECENT_KIND(EVENT_SESSION_ATTACHED) | RECENT_KIND(EVENT_SESSION_CLOSED) |
    RECENT_KIND(EVENT_GRANTED) | RECENT_KIND(EVENT_VACATED) |
    RECENT_KIND(EVENT_HANDOFF_FAILED) | RECENT_KIND(EVENT_DEMOTED) |
    RECENT_KIND(EVENT_CLAIM_REJECTED) | RECENT_KIND(EVENT_POLICY_SET) |
    RECENT_KIND(EVENT_ACCESS_CHANGED) | RECENT_KIND(EVENT_LIMITS_SET) |
    RECENT_KIND(EVENT_CLUSTER_CHANGED) | RECENT_KIND(EVENT_ROLE_CHANGED);

static void keep_claim(struct recent_events *f, const Pb__Event *e)
{
    struct recent_claim *c = &f->claims[f->claims_n++ % RECENT_CLAIMS_MAX];
    c->n = codec_encode(&e->base, c->encoded, sizeof c->encoded);
}

/* Returns NULL if there is none, or the arena is full. */
static Pb__Event *decode_claim(const struct recent_claim *c, struct arena *a)
{
    const struct bytes encoded = {c->encoded, c->n};
    return c->n == 0
               ? NULL
               : (Pb__Event *)codec_decode(&pb__event__descriptor, encoded, a);
}

static void forget_claims(struct node *n, const Pb__Event *record)
{
    for (size_t i = 0; i < RECENT_CLAIMS_MAX; i++) {
        struct recent_claim *c = &n->recent.claims[i];
        const Pb__Event *claim = decode_claim(c, &n->apply);
        if (c->n > 0 && (claim == NULL || erasures_covers(record, claim))) {
            memset(c, 0, sizeof *c);
        }
    }
}

/* True for a slot's false claim that the next event repeats with the name of
 * its role. */
static bool has_named_copy(const Pb__EventBatch *batch, size_t i)
{
    return i + 1 < batch->n_events &&
           batch->events[i + 1]->kind == PB__EVENT_KIND__CLAIM_REJECTED &&
           batch->events[i + 1]->contender != NULL;
}

/* Not inlined, so that other entries don't pay for its registers. */
__attribute__((noinline)) static void follow_claims(struct node *n,
                                                    const Pb__EventBatch *batch)
{
    for (size_t i = 0; i < batch->n_events; i++) {
        const Pb__Event *e = batch->events[i];
        if (e->kind == PB__EVENT_KIND__CLAIM_REJECTED &&
            !has_named_copy(batch, i)) {
            keep_claim(&n->recent, e);
        } else if (erasures_is_record(e)) {
            forget_claims(n, e);
        }
    }
}

void recent_events_put(struct node *n, const Pb__EventBatch *batch,
                       uint64_t kinds)
{
    struct recent_events *f = &n->recent;
    if ((kinds & shown) != 0) {
        f->revisions[f->revisions_n++ % RECENT_EVENTS_MAX] = batch->revision;
    }
    if ((kinds & (RECENT_KIND(EVENT_CLAIM_REJECTED) | RECENT_RECORDS)) != 0) {
        follow_claims(n, batch);
    }
}

void recent_events_reset(struct node *n)
{
    memset(&n->recent, 0, sizeof n->recent);
}

/* Adds a batch's events, the last one first, as far as there is space. */
static void add_batch(const struct node *n, struct bytes encoded,
                      struct arena *a, Pb__Overview *out)
{
    Pb__EventBatch *batch = codec_decode_event_batch(encoded, a);
    if (batch == NULL) {
        return;
    }
    (void)erasures_apply(node_erasures(n), batch);
    for (size_t i = batch->n_events; i > 0 && out->n_events < RECENT_EVENTS_MAX;
         i--) {
        Pb__Event *e = batch->events[i - 1];
        if ((shown & RECENT_KIND(e->kind)) != 0 && !erasures_is_erased(e) &&
            !has_named_copy(batch, i - 1)) {
            out->events[out->n_events++] = e;
        }
    }
}

static void fill_events(struct node *n, struct arena *a, Pb__Overview *out)
{
    const struct recent_events *f = &n->recent;
    const uint64_t count = min_u64(f->revisions_n, RECENT_EVENTS_MAX);
    size_t looked_n = 0;
    for (uint64_t i = 1; i <= count && out->n_events < RECENT_EVENTS_MAX &&
                         looked_n < LOOK_BYTES;
         i++) {
        const raft_index wanted =
            f->revisions[(f->revisions_n - i) % RECENT_EVENTS_MAX];
        uint64_t found = 0;
        struct bytes encoded;
        if (!history_get(n->history, wanted, &found, &encoded) ||
            found != wanted) {
            break;
        }
        add_batch(n, encoded, a, out);
        looked_n += encoded.n;
    }
    turn_charge(n, WORK_BYTE, looked_n);
}

void recent_events_fill(struct node *n, struct arena *a, Pb__Overview *out)
{
    const struct recent_events *f = &n->recent;
    out->events = arena_alloc(a, RECENT_EVENTS_MAX * sizeof(void *));
    out->claims = arena_alloc(a, RECENT_CLAIMS_MAX * sizeof(void *));
    ASSERT(out->events != NULL && out->claims != NULL);
    fill_events(n, a, out);
    for (uint64_t i = 1; i <= min_u64(f->claims_n, RECENT_CLAIMS_MAX); i++) {
        Pb__Event *e =
            decode_claim(&f->claims[(f->claims_n - i) % RECENT_CLAIMS_MAX], a);
        if (e != NULL) {
            out->claims[out->n_claims++] = e;
        }
    }
}
