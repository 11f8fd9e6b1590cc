#include "node/timeline/timeline_page.h"

#include <lz4.h>

#include "proto/frame.h"
#include "store/store_record.h"

#define HEAD_BYTES 12u

/* Appends a record at `to`, which has space for its stored form. Erasing only
 * shortens it. Returns its length. */
static size_t add_record(uint8_t *to, const struct store_record *stored,
                         const struct erasures *list, struct arena *a)
{
    const size_t mark = a->used;
    size_t n = stored->value.n;
    Pb__TimelineRecord *record =
        list->n == 0 ? NULL : timeline_decode(stored->value, a);
    ASSERT(list->n == 0 || record != NULL);
    if (record == NULL || !timeline_erase(list, stored->index, record)) {
        memcpy(to + HEAD_BYTES, stored->value.data, n);
    } else {
        n = timeline_is_empty(stored->index, record)
                ? 0
                : codec_encode(&record->base, to + HEAD_BYTES, n);
    }
    a->used = mark;
    store_pack_u64(to, stored->index);
    store_pack_u32(to + STORE_KEY_BYTES, (uint32_t)n);
    return n == 0 ? 0 : HEAD_BYTES + n;
}

Pb__TimelinePage *timeline_page_make(const struct store_event *read,
                                     const struct erasures *list,
                                     struct arena *a)
{
    size_t most = 0;
    for (uint32_t i = 0; i < read->records_n; i++) {
        most += HEAD_BYTES + read->records[i].value.n;
    }
    const int space = LZ4_compressBound((int)most);
    Pb__TimelinePage *page = arena_alloc(a, sizeof *page);
    uint8_t *plain = arena_alloc(a, most);
    uint8_t *block = arena_alloc(a, (size_t)space);
    ASSERT(page != NULL && plain != NULL && block != NULL);
    size_t n = 0;
    for (uint32_t i = 0; i < read->records_n; i++) {
        n += add_record(plain + n, &read->records[i], list, a);
    }
    pb__timeline_page__init(page);
    page->next = read->end ? 0 : read->records[read->records_n - 1].index + 1;
    page->records_bytes = (uint32_t)n;
    page->records.data = block;
    page->records.len = (size_t)LZ4_compress_default(
        (const char *)plain, (char *)block, (int)n, space);
    ASSERT(page->records.len > 0);
    return page;
}

struct timeline_page_reader timeline_page_open(const Pb__TimelinePage *page,
                                               struct arena *a)
{
    const uint32_t n = page->records_bytes;
    uint8_t *plain = n > FRAME_CLIENT_BYTES_MAX ? NULL : arena_alloc(a, n);
    const bool is_whole =
        plain != NULL && page->records.len > 0 &&
        LZ4_decompress_safe((const char *)page->records.data, (char *)plain,
                            (int)page->records.len, (int)n) == (int)n;
    return (struct timeline_page_reader){.rest = {plain, is_whole ? n : 0},
                                         .malformed = !is_whole,
                                         .arena = a,
                                         .mark = a->used};
}

bool timeline_page_next(struct timeline_page_reader *r)
{
    const uint64_t before = r->key;
    r->arena->used = r->mark;
    r->record = NULL;
    if (r->rest.n >= HEAD_BYTES) {
        const struct bytes value = {
            r->rest.data + HEAD_BYTES,
            store_unpack_u32(r->rest.data + STORE_KEY_BYTES)};
        r->key = store_unpack_u64(r->rest.data);
        if (value.n > 0 && value.n <= r->rest.n - HEAD_BYTES &&
            r->key > before && timeline_partition(r->key) <= TIMELINE_MARKS) {
            r->record = timeline_decode(value, r->arena);
        }
        if (r->record != NULL) {
            r->rest = (struct bytes){value.data + value.n,
                                     r->rest.n - HEAD_BYTES - value.n};
        }
    }
    r->malformed |= r->record == NULL && r->rest.n > 0;
    return r->record != NULL;
}
