#include "node/log/backlog.h"

#include <stdlib.h>
#include <string.h>

#define FIRST_BYTES 4096u

/* Followed by the row's key and value. */
struct row_head {
    uint32_t key_n;
    uint32_t value_n;
};

struct backlog_part {
    struct backlog_part *next;
    struct store_checkpoint checkpoint;
    size_t rows_end;
    size_t n;
    size_t n_max;
    uint8_t bytes[]; /* the rows, then the checkpoint's configuration */
};

static bool resize(struct backlog *b, size_t n_max)
{
    struct backlog_part *part = realloc(b->open, sizeof *part + n_max);
    if (part == NULL) {
        return false;
    }
    if (b->open == NULL) {
        *part = (struct backlog_part){.next = NULL};
    }
    part->n_max = n_max;
    b->open = part;
    return true;
}

static bool append(struct backlog *b, struct bytes data)
{
    if (b->open == NULL && !resize(b, FIRST_BYTES)) {
        return false;
    }
    const size_t n = b->open->n + data.n;
    if (n > b->open->n_max && !resize(b, 2 * n)) {
        return false;
    }
    if (data.n > 0) {
        memcpy(b->open->bytes + b->open->n, data.data, data.n);
    }
    b->open->n = n;
    return true;
}

bool backlog_add_row(struct backlog *b, const struct row_change *row)
{
    const struct row_head head = {(uint32_t)row->key.n, (uint32_t)row->value.n};
    return append(b, (struct bytes){(const uint8_t *)&head, sizeof head}) &&
           append(b, row->key) && append(b, row->value);
}

bool backlog_add(struct backlog *b, const struct store_checkpoint *c)
{
    ASSERT_IMPLIES(b->last != NULL,
                   c->pos.index > b->last->checkpoint.pos.index);
    if (!append(b, c->config) || !resize(b, b->open->n)) {
        return false;
    }
    struct backlog_part *part = b->open;
    part->rows_end = part->n - c->config.n;
    part->checkpoint = *c;
    part->checkpoint.config.data = part->bytes + part->rows_end;
    *(b->last == NULL ? &b->first : &b->last->next) = part;
    b->last = part;
    b->open = NULL;
    b->bytes_n += part->n;
    return true;
}

const struct store_checkpoint *backlog_first(const struct backlog *b)
{
    return b->first == NULL ? NULL : &b->first->checkpoint;
}

bool backlog_first_row(const struct backlog *b, size_t *cursor,
                       struct row_change *out)
{
    struct row_head head;
    ASSERT(*cursor <= b->first->rows_end);
    if (*cursor == b->first->rows_end) {
        return false;
    }
    const uint8_t *at = b->first->bytes + *cursor;
    memcpy(&head, at, sizeof head);
    out->key = (struct bytes){at + sizeof head, head.key_n};
    out->value = (struct bytes){out->key.data + head.key_n, head.value_n};
    *cursor += sizeof head + head.key_n + head.value_n;
    return true;
}

void backlog_drop_first(struct backlog *b)
{
    struct backlog_part *part = b->first;
    b->first = part->next;
    b->last = b->first == NULL ? NULL : b->last;
    b->bytes_n -= part->n;
    free(part);
}

void backlog_fini(struct backlog *b)
{
    while (b->first != NULL) {
        backlog_drop_first(b);
    }
    free(b->open);
    b->open = NULL;
}
