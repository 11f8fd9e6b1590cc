#include "session/shared/blob.h"

#include <string.h>

slot blob_put(struct pool *chunks, const struct bytes *parts, size_t parts_n)
{
    slot first = 0;
    struct chunk *last = NULL;
    size_t used = 0;
    for (const struct bytes *part = parts; part < parts + parts_n; part++) {
        for (size_t at = 0; at < part->n;) {
            if (last == NULL || used == CHUNK_DATA_BYTES) {
                slot *link = last == NULL ? &first : &last->next;
                *link = pool_take(chunks);
                last = pool_at(chunks, *link);
                used = 0;
            }
            const size_t n = min_u64(part->n - at, CHUNK_DATA_BYTES - used);
            memcpy(last->data + used, part->data + at, n);
            used += n;
            at += n;
        }
    }
    return first;
}

void blob_get(const struct pool *chunks, slot blob, uint8_t *out, size_t n)
{
    for (size_t at = 0; at < n; at += CHUNK_DATA_BYTES) {
        const struct chunk *c = pool_at(chunks, blob);
        memcpy(out + at, c->data, min_u64(n - at, CHUNK_DATA_BYTES));
        blob = c->next;
    }
}

bool blob_begins(const struct pool *chunks, slot blob, struct bytes start)
{
    for (size_t at = 0; at < start.n; at += CHUNK_DATA_BYTES) {
        const struct chunk *c = pool_at(chunks, blob);
        const size_t n = min_u64(start.n - at, CHUNK_DATA_BYTES);
        if (memcmp(start.data + at, c->data, n) != 0) {
            return false;
        }
        blob = c->next;
    }
    return true;
}

void blob_drop(struct pool *chunks, slot blob)
{
    while (blob != 0) {
        const struct chunk *c = pool_at(chunks, blob);
        const slot next = c->next;
        pool_give(chunks, blob);
        blob = next;
    }
}

uint32_t blob_chunks(const struct pool *chunks, slot blob)
{
    uint32_t n = 0;
    for (; blob != 0; n++) {
        const struct chunk *c = pool_at(chunks, blob);
        ASSERT(n < chunks->live);
        blob = c->next;
    }
    return n;
}
