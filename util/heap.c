#include "util/heap.h"

static void put(struct heap *h, uint32_t place, const struct heap_item *item)
{
    h->items[place] = *item;
    if (item->place != NULL) {
        *item->place = place;
    }
}

/* Puts the item into the free place, or where it belongs above or below. */
static void settle(struct heap *h, uint32_t place, struct heap_item item)
{
    while (place > 1 && heap_is_before(&item, &h->items[place / 2])) {
        put(h, place, &h->items[place / 2]);
        place /= 2;
    }
    for (uint32_t child = 2 * place; child <= h->n; child = 2 * place) {
        if (child < h->n &&
            heap_is_before(&h->items[child + 1], &h->items[child])) {
            child++;
        }
        if (!heap_is_before(&h->items[child], &item)) {
            break;
        }
        put(h, place, &h->items[child]);
        place = child;
    }
    put(h, place, &item);
}

void heap_set(struct heap *h, struct heap_item item)
{
    uint32_t place = item.place == NULL ? 0 : *item.place;
    if (place == 0) {
        ASSERT(h->n + 1 < h->size);
        place = ++h->n;
    } else {
        ASSERT(h->items[place].place == item.place);
    }
    settle(h, place, item);
}

static void take_out(struct heap *h, uint32_t place)
{
    ASSERT(place <= h->n);
    const struct heap_item last = h->items[h->n--];
    if (place <= h->n) {
        settle(h, place, last);
    }
}

void heap_drop(struct heap *h, uint32_t *place)
{
    const uint32_t at = *place;
    if (at != 0) {
        ASSERT(h->items[at].place == place);
        *place = 0;
        take_out(h, at);
    }
}

bool heap_take(struct heap *h, uint64_t now, struct heap_item *out)
{
    if (h->n == 0 || h->items[1].at > now) {
        return false;
    }
    *out = h->items[1];
    if (out->place != NULL) {
        *out->place = 0;
    }
    take_out(h, 1);
    return true;
}

uint64_t heap_at(const struct heap *h, uint32_t place)
{
    return place == 0 || place > h->n ? UINT64_MAX : h->items[place].at;
}

void heap_check(const struct heap *h)
{
    for (uint32_t i = 1; i <= h->n; i++) {
        const struct heap_item *item = &h->items[i];
        ASSERT(item->place == NULL || *item->place == i);
        ASSERT(i == 1 || !heap_is_before(item, &h->items[i / 2]));
    }
}
