/* list.h - a list whose links are part of its items. It needs no memory, and an
 * item can be removed without searching.
 *
 * A node is in at most one list. Zeroed memory is a node in none. Call
 * list_init() before using a list. */
#ifndef UTIL_LIST_H
#define UTIL_LIST_H

#include "util/base.h"

struct list_node {
    struct list_node *next;
    struct list_node *prev;
};

struct list {
    struct list_node head;
};

/* Returns the struct that contains the node. */
#define LIST_OWNER(node, type, member)                                         \
    ((type *)(void *)((char *)(node) - offsetof(type, member)))

static inline void list_init(struct list *l)
{
    l->head.next = &l->head;
    l->head.prev = &l->head;
}

static inline bool list_is_in(const struct list_node *n)
{
    return n->next != NULL;
}

static inline struct list_node *list_first(struct list *l)
{
    return l->head.next == &l->head ? NULL : l->head.next;
}

/* Returns the next node, or NULL after the last. n must be in l. */
static inline struct list_node *list_after(struct list *l, struct list_node *n)
{
    ASSERT(list_is_in(n));
    return n->next == &l->head ? NULL : n->next;
}

static inline void list_append(struct list *l, struct list_node *n)
{
    ASSERT(!list_is_in(n));
    n->prev = l->head.prev;
    n->next = &l->head;
    l->head.prev->next = n;
    l->head.prev = n;
}

/* Removes the node from its list, if it is in one. */
static inline void list_remove(struct list_node *n)
{
    if (!list_is_in(n)) {
        return;
    }
    n->prev->next = n->next;
    n->next->prev = n->prev;
    n->next = NULL;
    n->prev = NULL;
}

/* Returns the first node, for lists whose items take turns: after `max` calls
 * in a row, *n counts them, the first node goes to the end. Set *n to 0 when
 * the item has had its turn. */
static inline struct list_node *list_turn(struct list *l, uint32_t *n,
                                          uint32_t max)
{
    struct list_node *first = list_first(l);
    if (first != NULL && ++*n > max) {
        list_remove(first);
        list_append(l, first);
        *n = 1;
    }
    return list_first(l);
}

#endif
