#include "node/reads/node_pages.h"

#include <string.h>

#include "node/node_state.h"

/* The work of one lane in a row, so that small pages get a fair share. */
#define VISIT_BYTES (64u << 10)
/* A lane always takes so many, so one client can't exclude the others. */
#define LANE_SURE_N 128u

/* The mark of an item. */
enum page_kind {
    PAGE_UNWANTED, /* its connection has closed */
    PAGE_READ,
    PAGE_EVENTS,
};

union waiting_page {
    struct named_read named;
    struct history_read events;
};

static struct request_lane *lane_of(struct node *n, uint64_t conn)
{
    return &n->pages.all[conn % PAGE_LANES_N];
}

static bool add(struct node *n, uint64_t conn, struct bytes page,
                enum page_kind kind)
{
    struct lanes *lanes = &n->pages.lanes;
    struct request_lane *lane = lane_of(n, conn);
    return (lane->items_n < LANE_SURE_N ||
            lanes->items_n < n->options.reads_max) &&
           lanes_add(lanes, lane, page, kind) != NULL;
}

bool node_pages_add(struct node *n, const struct named_read *named)
{
    const struct bytes page = {(const uint8_t *)named, node_read_bytes(named)};
    return add(n, named->read.conn, page, PAGE_READ);
}

bool node_pages_add_events(struct node *n, const struct history_read *read)
{
    const struct bytes page = {(const uint8_t *)read, sizeof *read};
    return add(n, read->conn, page, PAGE_EVENTS);
}

bool node_pages_wait(const struct node *n)
{
    return n->pages.lanes.items_n > 0;
}

static void serve_first(struct node *n, struct request_lane *lane)
{
    union waiting_page page;
    const enum page_kind kind = (enum page_kind)lane->first->mark;
    memcpy(&page, lane->first->body, lane->first->n);
    lanes_drop_first(&n->pages.lanes, lane);
    turn_takes(n);
    switch (kind) {
    case PAGE_READ:
        node_read_page(n, &page.named);
        break;
    case PAGE_EVENTS:
        node_history_page(n, &page.events);
        break;
    case PAGE_UNWANTED:
        break;
    }
}

void node_pages_serve(struct node *n)
{
    turn_work_begin(n);
    /* A node that is ending may have an empty registry. */
    while (node_pages_wait(n) && turn_takes_more(n) && node_fatal(n) == NULL) {
        struct request_lane *lane = lanes_turn(&n->pages.lanes);
        const uint64_t until = turn_work_bytes(n) + VISIT_BYTES;
        while (lane->first != NULL && turn_work_bytes(n) < until &&
               turn_takes_more(n)) {
            serve_first(n, lane);
        }
    }
}

static bool is_for(const struct lane_item *item, uint64_t conn)
{
    union waiting_page page;
    memcpy(&page, item->body, item->n);
    if (item->mark == PAGE_EVENTS) {
        return page.events.conn == conn;
    }
    return item->mark == PAGE_READ && !page.named.read.http &&
           page.named.read.conn == conn;
}

void node_pages_closed(struct node *n, uint64_t conn)
{
    for (struct lane_item *item = lane_of(n, conn)->first; item != NULL;
         item = item->next) {
        if (is_for(item, conn)) {
            item->mark = PAGE_UNWANTED;
        }
    }
}

void node_pages_init(struct node *n)
{
    lanes_init(&n->pages.lanes);
}

void node_pages_fini(struct node *n)
{
    lanes_fini(&n->pages.lanes);
}
