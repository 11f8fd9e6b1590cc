#include "session/table/cells.h"

#include <string.h>

static_assert(sizeof(struct cell_page) == CELL_BYTES, "takes one cell");

static struct cell_page *page_at(const struct cells *c, pool_index page)
{
    return pool_at(&c->pages, page);
}

static bool is_full(const struct cell_page *p)
{
    return 1u + (p->objects_n + 1u) * p->cells_n > CELLS_PER_PAGE;
}

pool_index cells_push(struct cells *c, uint8_t bin, uint8_t cells_n)
{
    ASSERT(bin < CELL_BINS);
    pool_index *top = &c->tops[bin];
    if (*top == 0 || is_full(page_at(c, *top))) {
        const struct cell_page fresh = {*top, 0, bin, cells_n};
        *top = pool_take(&c->pages);
        *page_at(c, *top) = fresh;
    }
    ASSERT(page_at(c, *top)->cells_n == cells_n);
    page_at(c, *top)->objects_n++;
    return cells_last(c, bin);
}

pool_index cells_last(const struct cells *c, uint8_t bin)
{
    const struct cell_page *p = page_at(c, c->tops[bin]);
    ASSERT(p->objects_n > 0);
    return c->tops[bin] * CELLS_PER_PAGE + 1 + (p->objects_n - 1u) * p->cells_n;
}

void cells_pop(struct cells *c, uint8_t bin)
{
    const pool_index top = c->tops[bin];
    struct cell_page *p = page_at(c, top);
    memset(cells_at(c, cells_last(c, bin)), 0, (size_t)p->cells_n * CELL_BYTES);
    if (--p->objects_n == 0) {
        c->tops[bin] = p->below;
        pool_give(&c->pages, top);
    }
}

pool_index cells_after(const struct cells *c, uint8_t bin_min, pool_index s)
{
    pool_index page = s / CELLS_PER_PAGE;
    if (s != 0) {
        const struct cell_page *p = page_at(c, page);
        if (s % CELLS_PER_PAGE + p->cells_n <=
            (uint32_t)p->objects_n * p->cells_n) {
            return s + p->cells_n;
        }
    }
    while (++page <= c->pages.high) {
        const struct cell_page *p = page_at(c, page);
        if (p->objects_n > 0 && p->bin >= bin_min) {
            return page * CELLS_PER_PAGE + 1;
        }
    }
    return 0;
}

uint32_t cells_check(const struct cells *c)
{
    uint32_t pages_n = 0;
    uint32_t objects_n = 0;
    for (uint8_t bin = 0; bin < CELL_BINS; bin++) {
        for (pool_index s = c->tops[bin]; s != 0; s = page_at(c, s)->below) {
            const struct cell_page *p = page_at(c, s);
            ASSERT(p->bin == bin);
            ASSERT(s == c->tops[bin] ? p->objects_n > 0 : is_full(p));
            objects_n += p->objects_n;
            pages_n++;
        }
    }
    ASSERT(pages_n == c->pages.live);
    return objects_n;
}
