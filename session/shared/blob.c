#include "session/shared/blob.h"

#include <string.h>

struct chunk {
    uint32_t link; /* position of the field that leads here: see link_of() */
    pool_index next;
    uint8_t data[CHUNK_DATA_BYTES];
};

static struct chunk *chunk_at(const struct cells *cells, pool_index s)
{
    return cells_at(cells, s);
}

static pool_index *links(const struct cells *cells)
{
    return (pool_index *)(void *)cells->pages.base;
}

static uint32_t link_of(const struct cells *cells, const pool_index *at)
{
    return (uint32_t)(at - links(cells));
}

static void link_to(struct cells *cells, pool_index *at, pool_index chunk)
{
    *at = chunk;
    if (chunk != 0) {
        chunk_at(cells, chunk)->link = link_of(cells, at);
    }
}

/* The head or a chunk, and the link to the next piece. */
struct piece {
    uint8_t *data;
    size_t n;
    pool_index *next;
};

static struct piece piece_first(struct blob b)
{
    return (struct piece){b.head, b.n % CHUNK_DATA_BYTES, b.chunks};
}

static struct piece piece_next(const struct cells *cells, struct piece p)
{
    ASSERT(p.next != NULL);
    struct chunk *c = chunk_at(cells, *p.next);
    return (struct piece){c->data, CHUNK_DATA_BYTES, &c->next};
}

void blob_put(struct cells *cells, struct blob b, const struct bytes *parts,
              size_t parts_n)
{
    struct piece p = piece_first(b);
    for (const struct bytes *part = parts; part < parts + parts_n; part++) {
        for (size_t at = 0; at < part->n;) {
            if (p.n == 0) {
                ASSERT(p.next != NULL);
                link_to(cells, p.next,
                        cells_push(cells, CHUNK_BIN,
                                   sizeof(struct chunk) / CELL_BYTES));
                p = piece_next(cells, p);
            }
            const size_t n = min_u64(part->n - at, p.n);
            memcpy(p.data, part->data + at, n);
            p.data += n;
            p.n -= n;
            at += n;
        }
    }
    ASSERT(p.n == 0);
}

void blob_replace(struct cells *cells, struct blob b, struct bytes start)
{
    ASSERT(start.n <= b.n);
    struct piece p = piece_first(b);
    for (; start.n > p.n; p = piece_next(cells, p)) {
        memcpy(p.data, start.data, p.n);
        start = (struct bytes){start.data + p.n, start.n - p.n};
    }
    memcpy(p.data, start.data, start.n);
}

void blob_get(const struct cells *cells, struct blob b, uint8_t *out, size_t n)
{
    ASSERT(n <= b.n);
    for (struct piece p = piece_first(b);; p = piece_next(cells, p)) {
        const size_t part = min_u64(n, p.n);
        memcpy(out, p.data, part);
        if (part == n) {
            return;
        }
        out += part;
        n -= part;
    }
}

bool blob_begins(const struct cells *cells, struct blob b, struct bytes start)
{
    ASSERT(start.n <= b.n);
    struct piece p = piece_first(b);
    for (; start.n > p.n; p = piece_next(cells, p)) {
        if (memcmp(start.data, p.data, p.n) != 0) {
            return false;
        }
        start = (struct bytes){start.data + p.n, start.n - p.n};
    }
    return bytes_same(start, (struct bytes){p.data, start.n});
}

bool blob_ends(const struct cells *cells, struct blob b, struct bytes end)
{
    ASSERT(end.n <= b.n);
    size_t skip = b.n - end.n;
    for (struct piece p = piece_first(b);; p = piece_next(cells, p)) {
        const size_t from = min_u64(skip, p.n);
        const size_t n = p.n - from;
        if (n != 0 && memcmp(end.data, p.data + from, n) != 0) {
            return false;
        }
        if (n == end.n) {
            return true;
        }
        skip -= from;
        end = (struct bytes){end.data + n, end.n - n};
    }
}

void blob_drop(struct cells *cells, struct blob b)
{
    memset(b.head, 0, piece_first(b).n);
    while (b.chunks != NULL && *b.chunks != 0) {
        const pool_index hole = *b.chunks;
        const pool_index last = cells_last(cells, CHUNK_BIN);
        struct chunk *c = chunk_at(cells, hole);
        link_to(cells, b.chunks, c->next);
        if (last != hole) {
            *c = *chunk_at(cells, last);
            links(cells)[c->link] = hole;
            link_to(cells, &c->next, c->next);
        }
        cells_pop(cells, CHUNK_BIN);
    }
}

void blob_moved(struct cells *cells, struct blob b)
{
    if (b.chunks != NULL) {
        link_to(cells, b.chunks, *b.chunks);
    }
}

uint32_t blob_check(const struct cells *cells, struct blob b)
{
    uint32_t n = 0;
    for (const pool_index *at = b.chunks; at != NULL && *at != 0; n++) {
        ASSERT(chunk_at(cells, *at)->link == link_of(cells, at));
        at = &chunk_at(cells, *at)->next;
    }
    ASSERT(n == b.n / CHUNK_DATA_BYTES);
    return n;
}
