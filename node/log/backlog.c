#include "node/log/backlog.h"

#include <lz4.h>
#include <stdlib.h>
#include <string.h>

/* Followed by the row's key and value. */
struct row_head {
    uint32_t key_n;
    uint32_t value_n;
};

struct backlog_part {
    struct backlog_part *next;
    struct store_checkpoint checkpoint;
    int rows_n;
    int packed_n;
    uint8_t bytes[]; /* the checkpoint's configuration, then the packed rows */
};

static size_t part_bytes(size_t config_n, int packed_n)
{
    return sizeof(struct backlog_part) + config_n + (size_t)packed_n;
}

static bool append(struct backlog *b, struct bytes data)
{
    const size_t n = b->rows_n + data.n;
    if (n > b->rows_max) {
        uint8_t *more =
            n > LZ4_MAX_INPUT_SIZE / 2 ? NULL : realloc(b->rows, 2 * n);
        if (more == NULL) {
            return false;
        }
        b->rows = more;
        b->rows_max = 2 * n;
    }
    if (data.n > 0) {
        memcpy(b->rows + b->rows_n, data.data, data.n);
    }
    b->rows_n = n;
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
    ASSERT(b->rows_n > 0); /* each entry changes the cluster's row */
    ASSERT_IMPLIES(b->last != NULL,
                   c->pos.index > b->last->checkpoint.pos.index);
    const int room = LZ4_compressBound((int)b->rows_n);
    struct backlog_part *part = malloc(part_bytes(c->config.n, room));
    if (part == NULL) {
        return false;
    }
    *part = (struct backlog_part){.checkpoint = *c, .rows_n = (int)b->rows_n};
    memcpy(part->bytes, c->config.data, c->config.n);
    part->packed_n = LZ4_compress_default((const char *)b->rows,
                                          (char *)part->bytes + c->config.n,
                                          part->rows_n, room);
    ASSERT(part->packed_n > 0);
    const size_t bytes_n = part_bytes(c->config.n, part->packed_n);
    struct backlog_part *shorter = realloc(part, bytes_n);
    part = shorter != NULL ? shorter : part;
    part->checkpoint.config.data = part->bytes;
    *(b->last == NULL ? &b->first : &b->last->next) = part;
    b->last = part;
    b->bytes_n += bytes_n;
    b->rows_n = 0;
    return true;
}

const struct store_checkpoint *backlog_first(const struct backlog *b)
{
    return b->first == NULL ? NULL : &b->first->checkpoint;
}

bool backlog_first_row(struct backlog *b, size_t *cursor,
                       struct row_change *out)
{
    const struct backlog_part *part = b->first;
    struct row_head head;
    ASSERT(b->rows_n == 0); /* none is being added */
    ASSERT(*cursor <= (size_t)part->rows_n);
    if (*cursor == 0) {
        /* They were in this buffer before, so they fit. */
        const int n = LZ4_decompress_safe(
            (const char *)part->bytes + part->checkpoint.config.n,
            (char *)b->rows, part->packed_n, (int)b->rows_max);
        ASSERT(n == part->rows_n);
    } else if (*cursor == (size_t)part->rows_n) {
        return false;
    }
    const uint8_t *at = b->rows + *cursor;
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
    b->bytes_n -= part_bytes(part->checkpoint.config.n, part->packed_n);
    free(part);
    if (b->first == NULL) {
        backlog_fini(b);
    }
}

void backlog_fini(struct backlog *b)
{
    while (b->first != NULL) {
        struct backlog_part *part = b->first;
        b->first = part->next;
        free(part);
    }
    free(b->rows);
    *b = (struct backlog){.first = NULL};
}
