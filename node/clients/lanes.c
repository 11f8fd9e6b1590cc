#include "node/clients/lanes.h"

#include <stdlib.h>
#include <string.h>

#define SMALL_BYTES 256u
#define SPARES_MAX  2048u

static struct lane_item *take_memory(struct lanes *all, size_t n)
{
    struct lane_item *spare = all->spare;
    if (n > SMALL_BYTES || spare == NULL) {
        return malloc(sizeof *spare + max_u64(n, SMALL_BYTES));
    }
    all->spare = spare->next;
    all->spares_n--;
    return spare;
}

void lanes_init(struct lanes *all)
{
    *all = (struct lanes){.items_n = 0};
    list_init(&all->turns);
}

void lanes_fini(struct lanes *all)
{
    while (all->items_n > 0) {
        lanes_drop_first(all, lanes_turn(all));
    }
    while (all->spare != NULL) {
        free(take_memory(all, 0));
    }
}

struct lane_item *lanes_add(struct lanes *all, struct request_lane *lane,
                            struct bytes body, uint64_t mark)
{
    struct lane_item *item = take_memory(all, body.n);
    if (item == NULL) {
        return NULL;
    }
    item->next = NULL;
    item->mark = mark;
    item->n = body.n;
    memcpy(item->body, body.data, body.n);
    if (lane->first == NULL) {
        lane->first = item;
        list_append(&all->turns, &lane->in_turns);
    } else {
        lane->last->next = item;
    }
    lane->last = item;
    lane->items_n++;
    all->items_n++;
    all->bytes_n += body.n;
    return item;
}

void lanes_drop_first(struct lanes *all, struct request_lane *lane)
{
    struct lane_item *item = lane->first;
    lane->first = item->next;
    if (lane->first == NULL) {
        list_remove(&lane->in_turns);
    }
    lane->items_n--;
    all->items_n--;
    all->bytes_n -= item->n;
    if (item->n > SMALL_BYTES || all->spares_n == SPARES_MAX) {
        free(item);
        return;
    }
    item->next = all->spare;
    all->spare = item;
    all->spares_n++;
}

struct request_lane *lanes_after(struct lanes *all, struct request_lane *lane)
{
    struct list_node *next = lane == NULL
                                 ? list_first(&all->turns)
                                 : list_after(&all->turns, &lane->in_turns);
    return next == NULL ? NULL
                        : LIST_OWNER(next, struct request_lane, in_turns);
}

struct request_lane *lanes_turn(struct lanes *all)
{
    struct request_lane *lane = lanes_after(all, NULL);
    ASSERT(lane != NULL);
    list_remove(&lane->in_turns);
    list_append(&all->turns, &lane->in_turns);
    return lane;
}
