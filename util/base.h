/* base.h - assertions and views of bytes.
 *
 * ASSERT is always on: a process with a broken invariant must stop before it
 * sends anything. It calls assert_failed(), which each program defines:
 * node/daemon/die.c logs and aborts. So pure code needs nothing from libc. */
#ifndef UTIL_BASE_H
#define UTIL_BASE_H

#include <stddef.h>
#include <stdint.h>

#define ASSERT(cond)                                                           \
    ((cond) ? (void)0 : assert_failed(#cond, __FILE__, __LINE__, __func__))
#define ASSERT_IMPLIES(a, b) ASSERT(!(a) || (b))
#define countof(array)       (sizeof(array) / sizeof((array)[0]))
/* For the smallest steps of hot paths, in files so large that the compiler
 * gives up on them. */
#define ALWAYS_INLINE inline __attribute__((always_inline))
#define MUST_USE      __attribute__((warn_unused_result))

/* Each program that links pure code defines it. */
[[noreturn]] void assert_failed(const char *condition, const char *file,
                                int line, const char *function);

/* A view of n bytes. It owns nothing, and a NUL at the end isn't guaranteed. */
struct bytes {
    const uint8_t *data;
    size_t n;
};

static inline bool bytes_same(struct bytes a, struct bytes b)
{
    return a.n == b.n &&
           (a.n == 0 || __builtin_memcmp(a.data, b.data, a.n) == 0);
}

#define CACHE_LINE_BYTES 64u

static inline uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* For a buffer that is used from front to back, and too large for the cache.
 * The caller uses `n` bytes at `at`. Asks the processor for as many further
 * on, which may lie behind the buffer's end. */
static inline void fetch_further(const void *at, size_t n)
{
    for (size_t i = 0; i < min_u64(n, 1024); i += CACHE_LINE_BYTES) {
        __builtin_prefetch((const char *)at + 1024 + i, 1);
    }
}

static inline uint64_t max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

#endif
