#include "store/store_layers.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

/* By key, and a row's newest change first. */
static int compare(const void *one, const void *other)
{
    const struct store_change *a = one;
    const struct store_change *b = other;
    const int order = store_key_compare(a->key, b->key);
    return order != 0 ? order
                      : (a->number < b->number) - (a->number > b->number);
}

/* Returns the record's key, in `buffer`. */
static struct bytes key_in_layer(uint64_t number, struct bytes key,
                                 uint8_t buffer[STORE_ROW_KEY_BYTES_MAX])
{
    ASSERT(key.n <= STORE_LAYER_KEY_BYTES_MAX);
    store_pack_u64(buffer, number);
    store_copy(buffer + STORE_KEY_BYTES, key.data, key.n);
    return (struct bytes){buffer, STORE_KEY_BYTES + key.n};
}

/* Returns the array with room for one more item; NULL: memory is short. */
static void *with_room(void *items, size_t n, size_t *max, size_t item_bytes)
{
    if (n < *max) {
        return items;
    }
    const size_t more = max_u64(2 * n, 64);
    void *grown = realloc(items, more * item_bytes);
    *max = grown == NULL ? *max : more;
    return grown;
}

/* --- writing -------------------------------------------------------------- */

int store_changes_add(struct store_changes *c,
                      const struct store_change *change)
{
    struct store_change *all = with_room(c->all, c->n, &c->max, sizeof *all);
    if (all == NULL) {
        return ENOMEM;
    }
    c->all = all;
    all[c->n] = *change;
    all[c->n].number = c->n;
    c->n++;
    return 0;
}

void store_changes_sort(struct store_changes *c)
{
    if (c->n == 0) {
        return;
    }
    size_t kept_n = 1;
    qsort(c->all, c->n, sizeof *c->all, compare);
    for (size_t i = 1; i < c->n; i++) {
        if (store_key_compare(c->all[kept_n - 1].key, c->all[i].key) != 0) {
            c->all[kept_n++] = c->all[i];
        }
    }
    c->n = kept_n;
}

int store_changes_write(struct store_changes *c, struct store_bundle *b,
                        struct store_table table, uint64_t number)
{
    uint8_t buffer[STORE_ROW_KEY_BYTES_MAX];
    int rc = 0;
    ASSERT(c->n > 0);
    store_changes_sort(c);
    for (size_t i = 0; rc == 0 && i < c->n; i++) {
        const struct store_change *change = &c->all[i];
        const uint8_t kind = (uint8_t)change->kind;
        rc = store_bundle_put(
            b, table,
            &(struct store_put){key_in_layer(number, change->key, buffer),
                                {&kind, sizeof kind},
                                change->value});
    }
    return rc != 0 ? rc : store_bundle_flush(b);
}

void store_changes_fini(struct store_changes *c)
{
    free(c->all);
    *c = (struct store_changes){.all = NULL};
}

/* --- reading one layer ---------------------------------------------------- */

struct layer_cursor {
    struct store_cursor records;
    struct store_change change;
};

/* Moves to a record, in whichever layer. */
static int cursor_get(struct layer_cursor *c, MDB_cursor_op op,
                      struct bytes key)
{
    struct bytes value;
    int rc = store_cursor_get(&c->records, op, &key, &value);
    if (rc != 0) {
        return rc;
    }
    if (!c->records.bundled || key.n <= STORE_KEY_BYTES || value.n == 0 ||
        value.data[0] > STORE_CHANGE_DONE) {
        return STORE_DAMAGED;
    }
    c->change = (struct store_change){
        .key = {key.data + STORE_KEY_BYTES, key.n - STORE_KEY_BYTES},
        .value = {value.data + 1, value.n - 1},
        .kind = (enum store_change_kind)value.data[0],
        .number = store_unpack_u64(key.data)};
    return 0;
}

/* Moves to the layer's first key that isn't below `from`. Without one, the
 * cursor is in a later layer. */
static int cursor_seek(struct layer_cursor *c, uint64_t number,
                       struct bytes from)
{
    uint8_t buffer[STORE_ROW_KEY_BYTES_MAX];
    const struct bytes fits = {from.data,
                               min_u64(from.n, STORE_LAYER_KEY_BYTES_MAX)};
    int rc = cursor_get(c, MDB_SET_RANGE, key_in_layer(number, fits, buffer));
    if (rc == 0 && c->change.number == number &&
        store_key_compare(c->change.key, from) < 0) {
        rc = cursor_get(c, MDB_NEXT, fits);
    }
    return rc;
}

static void cursor_free(struct layer_cursor *c)
{
    store_cursor_close(&c->records);
    free(c);
}

/* --- reading all ---------------------------------------------------------- */

static void insert(struct store_layers *l, struct layer_cursor *c)
{
    size_t low = 0;
    size_t high = l->n;
    ASSERT(l->n < l->max);
    while (low < high) {
        const size_t middle = (low + high) / 2;
        if (compare(&l->cursors[middle]->change, &c->change) > 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    memmove(&l->cursors[low + 1], &l->cursors[low],
            (l->n - low) * sizeof(struct layer_cursor *));
    l->cursors[low] = c;
    l->n++;
}

/* Adds the layer `*number` if it has keys from `from` on. Then `*number` is the
 * next one that may have some. */
static int add_layer(struct store_layers *l, struct store_table table,
                     struct bytes from, uint64_t *number)
{
    struct layer_cursor **cursors =
        with_room(l->cursors, l->n, &l->max, sizeof(struct layer_cursor *));
    struct layer_cursor *c = cursors == NULL ? NULL : calloc(1, sizeof *c);
    l->cursors = cursors == NULL ? l->cursors : cursors;
    if (c == NULL) {
        return ENOMEM;
    }
    int rc = store_cursor_open(&c->records, table);
    if (rc == 0) {
        rc = cursor_seek(c, *number, from);
    }
    if (rc == 0 && c->change.number < *number) {
        rc = STORE_DAMAGED;
    }
    if (rc == 0 && c->change.number == *number) {
        insert(l, c);
        ++*number;
        return 0;
    }
    *number = c->change.number;
    cursor_free(c);
    return rc;
}

int store_layers_open(struct store_layers *l, struct store_table table,
                      struct store_view view)
{
    int rc = 0;
    *l = (struct store_layers){.cursors = NULL};
    for (uint64_t number = 1; rc == 0 && number <= view.last;) {
        rc = add_layer(l, table, view.from, &number);
    }
    return rc == MDB_NOTFOUND ? 0 : rc;
}

const struct store_change *store_layers_first(const struct store_layers *l)
{
    return l->n == 0 ? NULL : &l->cursors[l->n - 1]->change;
}

int store_layers_pass(struct store_layers *l)
{
    bool older = true; /* another layer has a change of the same row */
    ASSERT(l->n > 0);
    while (older) {
        struct layer_cursor *c = l->cursors[--l->n];
        const uint64_t number = c->change.number;
        older = l->n > 0 && store_key_compare(store_layers_first(l)->key,
                                              c->change.key) == 0;
        const int rc = cursor_get(c, MDB_NEXT, c->change.key);
        if (rc == 0 && c->change.number == number) {
            insert(l, c);
        } else {
            cursor_free(c);
        }
        if (rc != 0 && rc != MDB_NOTFOUND) {
            return rc;
        }
    }
    return 0;
}

void store_layers_close(struct store_layers *l)
{
    for (size_t i = 0; i < l->n; i++) {
        cursor_free(l->cursors[i]);
    }
    free(l->cursors);
    *l = (struct store_layers){.cursors = NULL};
}
