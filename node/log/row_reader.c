#include "node/log/row_reader.h"

#include <string.h>

#include "node/memory/reserve.h"

/* A block of large rows ends early, so that one more always fits. */
#define BLOCK_BYTES (256u << 10)

static void fill(struct row_reader *reader, struct row_block *b)
{
    struct bytes key;
    struct bytes value;
    arena_reset(&b->arena);
    for (b->n = 0; b->n < ROW_BLOCK_ROWS && b->arena.used < BLOCK_BYTES;) {
        if (!store_rows_next(reader->store, &reader->cursor, &key, &value)) {
            b->last = true;
            return;
        }
        key = arena_copy(&b->arena, key);
        value = arena_copy(&b->arena, value);
        b->rows[b->n++] = load_read_row(key, value, &b->arena);
    }
}

static uint64_t ahead_n(const struct row_reader *reader)
{
    return reader->filled_n - reader->taken_n;
}

/* Hands over a filled block, and waits for a free one. False: stop. */
static bool hand_over(struct row_reader *reader, bool last)
{
    (void)pthread_mutex_lock(&reader->lock);
    reader->filled_n++;
    /* Each side wakes the other only when half of the blocks are ready. */
    if (last || ahead_n(reader) == ROW_BLOCKS_N / 2) {
        (void)pthread_cond_signal(&reader->changed);
    }
    while (!last && !reader->stops && ahead_n(reader) == ROW_BLOCKS_N - 1) {
        (void)pthread_cond_wait(&reader->changed, &reader->lock);
    }
    const bool more = !last && !reader->stops;
    (void)pthread_mutex_unlock(&reader->lock);
    return more;
}

static void *read_all(void *arg)
{
    struct row_reader *reader = arg;
    struct row_block *b = NULL;
    do {
        b = &reader->blocks[reader->filled_n % ROW_BLOCKS_N];
        /* The other core has these lines. Writing them whole is faster than
         * waiting for each. */
        memset(b->arena.base, 0, b->arena.used);
        fill(reader, b);
    } while (hand_over(reader, b->last));
    return NULL;
}

/* If the system refuses memory or the thread, the caller reads by itself. */
static void start(struct row_reader *reader, size_t arena_bytes)
{
    reader->blocks_bytes =
        ROW_BLOCKS_N * (sizeof *reader->blocks + arena_bytes);
    reader->blocks = reserve_take(reader->blocks_bytes);
    if (reader->blocks == NULL) {
        return;
    }
    uint8_t *arenas = (uint8_t *)&reader->blocks[ROW_BLOCKS_N];
    for (size_t i = 0; i < ROW_BLOCKS_N; i++) {
        arena_init(&reader->blocks[i].arena, arenas + i * arena_bytes,
                   arena_bytes);
    }
    if (pthread_create(&reader->thread, NULL, read_all, reader) != 0) {
        reserve_release(reader->blocks, reader->blocks_bytes);
        reader->blocks = NULL;
    }
}

void row_reader_begin(struct row_reader *reader, struct store *store,
                      const struct arena *arena, bool large)
{
    *reader = (struct row_reader){.store = store,
                                  .own.arena = *arena,
                                  .lock = PTHREAD_MUTEX_INITIALIZER,
                                  .changed = PTHREAD_COND_INITIALIZER};
    if (large) {
        start(reader, arena->n);
    }
}

const struct row_block *row_reader_next(struct row_reader *reader)
{
    if (reader->blocks == NULL) {
        fill(reader, &reader->own);
        return &reader->own;
    }
    (void)pthread_mutex_lock(&reader->lock);
    while (ahead_n(reader) == 0) {
        (void)pthread_cond_wait(&reader->changed, &reader->lock);
    }
    const uint64_t taken = reader->taken_n++;
    if (ahead_n(reader) == ROW_BLOCKS_N / 2) {
        (void)pthread_cond_signal(&reader->changed);
    }
    (void)pthread_mutex_unlock(&reader->lock);
    const struct row_block *b = &reader->blocks[taken % ROW_BLOCKS_N];
    for (size_t at = 0; at < b->arena.used; at += CACHE_LINE_BYTES) {
        __builtin_prefetch(b->arena.base + at);
    }
    return b;
}

void row_reader_end(struct row_reader *reader)
{
    if (reader->blocks != NULL) {
        (void)pthread_mutex_lock(&reader->lock);
        reader->stops = true;
        (void)pthread_cond_signal(&reader->changed);
        (void)pthread_mutex_unlock(&reader->lock);
        (void)pthread_join(reader->thread, NULL);
        reserve_release(reader->blocks, reader->blocks_bytes);
    }
    store_rows_end(reader->store);
}
