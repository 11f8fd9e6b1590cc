#include "transport/stream/buffers.h"

#include <stdlib.h>
#include <string.h>

/* AddressSanitizer detects the use of a returned buffer only if it was
 * freed. */
#ifdef __SANITIZE_ADDRESS__
static const bool keeps = false;
#else
static const bool keeps = true;
#endif

static_assert(BUFFERS_BYTES_MIN << (BUFFERS_CLASSES - 1) == BUFFERS_BYTES_PART,
              "parts are the last class");

/* A kept buffer starts with a pointer to the next one. */
struct kept {
    struct kept *next;
};

void buffers_init(struct buffers *p)
{
    *p = (struct buffers){0};
}

static uint8_t *take_kept(struct buffers *p, size_t class)
{
    struct kept *k = p->kept[class];
    ASSERT(p->kept_n[class] > 0);
    p->kept[class] = k->next;
    p->kept_n[class]--;
    return (uint8_t *)k;
}

bool buffers_shrink(struct buffers *p)
{
    const size_t parts = BUFFERS_CLASSES - 1;
    for (size_t i = 0; i < parts; i++) {
        while (p->kept[i] != NULL) {
            free(take_kept(p, i));
        }
    }
    for (uint32_t n = 0; n < BUFFERS_FREED_MAX && p->kept[parts] != NULL; n++) {
        free(take_kept(p, parts));
    }
    return p->kept[parts] != NULL;
}

void buffers_fini(struct buffers *p)
{
    while (buffers_shrink(p)) {
    }
}

static size_t round_up(size_t n)
{
    size_t cap = BUFFERS_BYTES_MIN;
    while (cap < n) {
        ASSERT(cap <= SIZE_MAX / 2);
        cap *= 2;
    }
    return cap;
}

/* Returns BUFFERS_CLASSES if the buffer is too large to be kept. */
static size_t class_of(size_t cap)
{
    size_t i = 0;
    while (i < BUFFERS_CLASSES && (BUFFERS_BYTES_MIN << i) < cap) {
        i++;
    }
    return i;
}

bool buffers_take(struct buffers *p, size_t n, struct buffer *out)
{
    size_t cap = round_up(n);
    size_t i = class_of(cap);
    if (i < BUFFERS_CLASSES && p->kept[i] != NULL) {
        *out = (struct buffer){take_kept(p, i), cap};
        return true;
    }
    uint8_t *data = malloc(cap);
    if (data == NULL) {
        return false;
    }
    *out = (struct buffer){data, cap};
    return true;
}

void buffers_give(struct buffers *p, struct buffer *b)
{
    if (b->data == NULL) {
        return;
    }
    size_t i = class_of(b->cap);
    const bool wanted = b->cap <= BUFFERS_BYTES_KEPT
                            ? p->kept_n[i] < BUFFERS_KEPT_MAX
                            : b->cap == BUFFERS_BYTES_PART && p->keeps_parts;
    if (wanted && keeps) {
        struct kept *k = (struct kept *)(void *)b->data;
        k->next = p->kept[i];
        p->kept[i] = k;
        p->kept_n[i]++;
    } else {
        free(b->data);
    }
    *b = (struct buffer){0};
}

bool buffers_grow(struct buffers *p, struct buffer *b, size_t n,
                  struct bytes keep)
{
    ASSERT(keep.n <= n);
    if (n <= b->cap) {
        if (keep.n > 0 && keep.data != b->data) {
            memmove(b->data, keep.data, keep.n);
        }
        return true;
    }
    struct buffer bigger;
    if (!buffers_take(p, n, &bigger)) {
        return false;
    }
    if (keep.n > 0) {
        memcpy(bigger.data, keep.data, keep.n);
    }
    buffers_give(p, b);
    *b = bigger;
    return true;
}
