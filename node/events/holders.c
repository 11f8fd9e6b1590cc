#include "node/events/holders.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "session/table/spelling.h"

#define HALF_BYTES_MIN 1024u /* holds the longest record */
#define BYTES_A_BUCKET 64u   /* of a half: about one record */
/* A busy group in the same bucket must not make a search long. */
#define LOOKS_MAX 256u

struct holder_record {
    uint64_t key;
    uint64_t before; /* position of the bucket's previous record */
    uint64_t epoch;
    uint64_t session;
    char names[]; /* of the device, then of the tab */
};

/* Positions count all bytes so far, so an old one is never valid again. */
struct holders {
    uint8_t *halves;
    uint64_t *heads;
    uint64_t half_bytes;
    uint64_t seed;
    uint64_t first; /* records before this position are dropped */
    uint64_t end;
    uint64_t since;    /* as in struct holders_of_group, for all groups */
    uint64_t older_to; /* the newest epoch in the older half */
    uint64_t newest;
};

struct holders *holders_new(size_t bytes_n, uint64_t seed)
{
    struct holders *h = calloc(1, sizeof *h);
    if (h == NULL) {
        return NULL;
    }
    const uint64_t buckets_n =
        max_u64(bytes_n / 2, HALF_BYTES_MIN) / BYTES_A_BUCKET;
    h->half_bytes = buckets_n * BYTES_A_BUCKET;
    h->seed = seed;
    h->first = h->half_bytes;
    h->end = h->half_bytes;
    h->halves = malloc(2 * h->half_bytes);
    h->heads = calloc(buckets_n, sizeof *h->heads);
    if (h->halves == NULL || h->heads == NULL) {
        holders_free(h);
        return NULL;
    }
    return h;
}

void holders_free(struct holders *h)
{
    if (h == NULL) {
        return;
    }
    free(h->halves);
    free(h->heads);
    free(h);
}

void holders_reset(struct holders *h, uint64_t revision)
{
    h->first = h->end;
    h->since = revision;
}

static uint64_t key_of(const struct holders *h, struct bytes namespace_name,
                       struct bytes group)
{
    const uint64_t seed =
        XXH3_64bits_withSeed(namespace_name.data, namespace_name.n, h->seed);
    return XXH3_64bits_withSeed(group.data, group.n, seed);
}

static uint64_t *head_of(const struct holders *h, uint64_t key)
{
    return &h->heads[key % (h->half_bytes / BYTES_A_BUCKET)];
}

static struct holder_record *record_at(const struct holders *h,
                                       uint64_t position)
{
    ASSERT(position >= h->first);
    return (struct holder_record *)(void *)(h->halves +
                                            position % (2 * h->half_bytes));
}

/* Returns the position of space for a record. */
static uint64_t take_space(struct holders *h, uint64_t bytes_n)
{
    ASSERT(bytes_n <= h->half_bytes);
    const uint64_t left = h->half_bytes - h->end % h->half_bytes;
    h->end += left < bytes_n ? left : 0;
    if (h->end % h->half_bytes == 0) {
        h->first = max_u64(h->first, h->end - h->half_bytes);
        h->since = max_u64(h->since, h->older_to);
        h->older_to = h->newest;
    }
    const uint64_t position = h->end;
    h->end += (bytes_n + 7) / 8 * 8;
    return position;
}

static void put(struct holders *h, uint64_t revision, const struct event *e,
                uint64_t session)
{
    uint8_t buffers[2][NAME_BYTES_MAX + 1];
    const uint64_t key = key_of(h, spelling_key(e->namespace_name, buffers[0]),
                                spelling_key(e->group, buffers[1]));
    const size_t names_n = session == 0 ? 0 : e->device.n + e->tab.n + 2;
    const uint64_t position =
        take_space(h, sizeof(struct holder_record) + names_n);
    struct holder_record *r = record_at(h, position);
    *r = (struct holder_record){key, *head_of(h, key), revision, session};
    if (session != 0) {
        memcpy(r->names, e->device.data, e->device.n);
        r->names[e->device.n] = '\0';
        memcpy(r->names + e->device.n + 1, e->tab.data, e->tab.n);
        r->names[names_n - 1] = '\0';
    }
    *head_of(h, key) = position;
    h->newest = revision;
}

void holders_put(struct holders *h, uint64_t revision,
                 const struct event *events, uint32_t events_n)
{
    for (const struct event *e = events; e < events + events_n; e++) {
        if (e->kind == EVENT_GROUP_FORGOTTEN ||
            e->kind == EVENT_NAMESPACE_FORGOTTEN) {
            put(h, revision, e, 0);
        } else if (e->kind == EVENT_GRANTED && e->group_scope) {
            /* The Forget of a parent wouldn't find these names. */
            put(h, revision, e, e->parent.head == 0 ? e->session : 0);
        }
    }
}

/* Lists the key's holders after `out->since`, which it raises to the first one
 * that it leaves out. Returns how many records it looked at. */
static uint32_t list(const struct holders *h, uint64_t key,
                     struct holders_of_group *out)
{
    uint32_t looked_n = 0;
    uint64_t at = *head_of(h, key);
    while (at >= h->first && record_at(h, at)->epoch > out->since) {
        const struct holder_record *r = record_at(h, at);
        const bool own = r->key == key;
        if (++looked_n == LOOKS_MAX ||
            (own && (r->session == 0 || out->n == HOLDERS_OF_GROUP_MAX))) {
            out->since = r->epoch;
        } else if (own) {
            out->newest_first[out->n].session = r->session;
            out->newest_first[out->n].epoch = r->epoch;
            out->newest_first[out->n].device = r->names;
            out->newest_first[out->n++].tab = r->names + strlen(r->names) + 1;
        }
        at = r->before;
    }
    return looked_n;
}

uint32_t holders_get(const struct holders *h, struct bytes namespace_name,
                     struct bytes group, struct holders_of_group *out)
{
    const struct bytes none = {(const uint8_t *)"", 0};
    out->since = h->since;
    out->n = 0;
    const uint32_t looked_n = list(h, key_of(h, namespace_name, none), out);
    return looked_n + list(h, key_of(h, namespace_name, group), out);
}
