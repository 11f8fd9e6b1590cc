/* The buffers that connections hold between their turns. */
#include <stdlib.h>
#include <string.h>

#include "transport/http/httpd_inner.h"

#define ROOM_MIN 512

static const size_t pool_bytes_max[POOLS] = {
    [POOL_TRUSTED] = 256u << 20,
    [POOL_STRANGERS_IN] = 16u << 20,
    /* Pages are public, and the largest one has 16 MiB. */
    [POOL_STRANGERS_OUT] = 128u << 20,
};

static struct http_held *take(struct http_conn *c, enum http_use use)
{
    struct http_held *h = c->held[use];
    if (h != NULL) {
        ASSERT(c->d->pools[h->pool].bytes >= h->room);
        c->d->pools[h->pool].bytes -= h->room;
        list_remove(&h->in_pool);
        c->held[use] = NULL;
    }
    return h;
}

void http_drop(struct http_conn *c, enum http_use use)
{
    free(take(c, use));
}

struct bytes http_held(const struct http_conn *c, enum http_use use)
{
    const struct http_held *h = c->held[use];
    return h == NULL ? (struct bytes){(const uint8_t *)"", 0}
                     : (struct bytes){h->data + h->from, h->to - h->from};
}

struct bytes http_give_part(struct http_conn *c)
{
    const struct bytes part = http_held(c, HELD_PART);
    free(c->d->given);
    c->d->given = take(c, HELD_PART);
    return part;
}

/* Another connection may be in the middle of a write, so this sends nothing. */
static void evict(struct http_conn *c, enum http_use use)
{
    http_drop(c, use);
    if (use == HELD_OUT) {
        http_conn_enter(c, PHASE_ENDED);
        return;
    }
    c->evicted = true;
    http_conn_ready(c);
}

/* False: even an empty pool is too small. */
static bool make_space(struct httpd *d, enum http_pool pool, size_t bytes,
                       const struct http_held *spared)
{
    struct list *all = &d->pools[pool].all;
    struct list_node *next = list_first(all);
    while (d->pools[pool].bytes + bytes > pool_bytes_max[pool]) {
        if (next == NULL) {
            return false;
        }
        const struct http_held *h = LIST_OWNER(next, struct http_held, in_pool);
        next = list_after(all, next);
        if (h != spared) {
            evict(h->conn, h->use);
        }
    }
    return true;
}

/* Replaces the buffer by one with room for n more bytes. It keeps its age. */
static bool grow(struct http_conn *c, enum http_use use, size_t n)
{
    struct http_held *old = c->held[use];
    const struct bytes kept = http_held(c, use);
    const enum http_pool pool = old != NULL       ? old->pool
                                : c->trusted      ? POOL_TRUSTED
                                : use == HELD_OUT ? POOL_STRANGERS_OUT
                                                  : POOL_STRANGERS_IN;
    size_t space = ROOM_MIN;
    while (space < kept.n + n) {
        space *= 2;
    }
    struct http_held *h =
        make_space(c->d, pool, space, old) ? malloc(sizeof *h + space) : NULL;
    if (h == NULL) {
        return false;
    }
    *h = (struct http_held){
        .conn = c, .use = use, .pool = pool, .to = kept.n, .room = space};
    memcpy(h->data, kept.data, kept.n);
    if (old != NULL) {
        /* A list is a ring, so any node can serve as its end. */
        list_append(LIST_OWNER(&old->in_pool, struct list, head), &h->in_pool);
    } else {
        list_append(&c->d->pools[pool].all, &h->in_pool);
    }
    http_drop(c, use);
    c->d->pools[pool].bytes += space;
    c->held[use] = h;
    return true;
}

bool http_hold(struct http_conn *c, enum http_use use, struct bytes b)
{
    if (b.n == 0) {
        return true;
    }
    const struct http_held *old = c->held[use];
    if ((old == NULL || old->room - old->to < b.n) && !grow(c, use, b.n)) {
        evict(c, use);
        return false;
    }
    struct http_held *h = c->held[use];
    memcpy(h->data + h->to, b.data, b.n);
    h->to += b.n;
    return true;
}
