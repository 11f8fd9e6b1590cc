/* store_layers.h - changes of rows that the table of rows doesn't have yet.
 *
 *   layer 3     b'        e-        Each layer is sorted by key. A row's
 *   layer 2  a'    c'     e'        newest change counts: readers see
 *   rows     a  b  c   d  e         a' b' c' d.
 *
 * Scattered changes would rewrite a page each. As a layer they are appended,
 * and a merge (store_merge.c) later takes many layers to each page at once.
 * Layers are records in the bundles of their own table:
 *
 *   key      layer's number:8, row's key
 *   value    enum store_change_kind:1, the row's value
 *
 * A pinned checkpoint is the rows with the layers up to some number. While it
 * is pinned, every change goes into a later layer, and no merge sees those.
 *
 * Invariants: a row changes directly only while that table is empty, or with a
 * record that says so. Records leave the table in the order of their keys. So a
 * row's newest change leaves last, and neither a reader nor a start has to know
 * how far a merge has come. Functions return 0, errno, an LMDB code or
 * STORE_DAMAGED. */
#ifndef STORE_STORE_LAYERS_H
#define STORE_STORE_LAYERS_H

#include "store/store_bundle.h"

/* Rows with longer keys always change directly. */
#define STORE_LAYER_KEY_BYTES_MAX (STORE_ROW_KEY_BYTES_MAX - STORE_KEY_BYTES)

enum store_change_kind {
    STORE_CHANGE_DELETE = 0,
    STORE_CHANGE_PUT = 1,
    STORE_CHANGE_DONE = 2, /* the table of rows has it; no value */
};

struct store_change {
    struct bytes key;
    struct bytes value;
    enum store_change_kind kind;
    uint64_t number; /* of its layer, or in a new layer: the highest counts */
};

/* The changes for a new layer. It points to their keys and values. Owns its
 * memory; zeroed, it is empty. */
struct store_changes {
    struct store_change *all;
    size_t n;
    size_t max;
};

MUST_USE int store_changes_add(struct store_changes *c,
                               const struct store_change *change);
/* Sorts the changes by key, and keeps only the newest one of each key. */
void store_changes_sort(struct store_changes *c);
/* Sorts the changes, and appends them as the layer with that number. */
MUST_USE int store_changes_write(struct store_changes *c,
                                 struct store_bundle *b,
                                 struct store_table table, uint64_t number);
void store_changes_fini(struct store_changes *c);

/* Reads the newest change of each row, by rising key. Owns its memory; zeroed,
 * it has no changes. */
struct store_layers {
    struct layer_cursor **cursors; /* sorted: the last has the first change */
    size_t n;
    size_t max;
};

/* The part of the layers that a reader sees. */
struct store_view {
    struct bytes from; /* it begins at this key, or behind it */
    uint64_t last;     /* later layers are hidden */
};
#define STORE_LAYERS_ALL UINT64_MAX

/* Close it after an error, too. */
MUST_USE int store_layers_open(struct store_layers *l, struct store_table table,
                               struct store_view view);
/* Returns the first change, valid until store_layers_pass(); NULL: none. */
const struct store_change *store_layers_first(const struct store_layers *l);
/* Goes on to the next row. */
MUST_USE int store_layers_pass(struct store_layers *l);
void store_layers_close(struct store_layers *l);

#endif
