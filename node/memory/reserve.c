#include "node/memory/reserve.h"

#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define PAGES_AT_ONCE 16384u

void *reserve_take(size_t bytes_n)
{
    void *memory = mmap(NULL, bytes_n, PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    return memory == MAP_FAILED ? NULL : memory;
}

bool reserve_arena(struct arena *a, size_t bytes_n)
{
    void *memory = reserve_take(bytes_n);
    arena_init(a, memory, memory == NULL ? 0 : bytes_n);
    return memory != NULL;
}

void reserve_release(void *memory, size_t bytes_n)
{
    if (memory != NULL) {
        (void)munmap(memory, bytes_n);
    }
}

void reserve_give_back(void *memory, size_t bytes_n)
{
    /* If that fails, the memory stays in use. */
    (void)madvise(memory, bytes_n, MADV_DONTNEED);
}

/* A page that isn't resident may have its content in swap, so it's dropped. */
static void clear_run(uint8_t *at, size_t bytes_n, bool resident)
{
    if (resident || madvise(at, bytes_n, MADV_DONTNEED) != 0) {
        memset(at, 0, bytes_n);
    }
}

/* Some sandboxes call every page resident. Zeroing those would back all of a
 * reservation. */
static bool knows_residents(void)
{
    uint8_t resident = 1;
    void *unused = reserve_take(1);
    const bool knows = unused != NULL && mincore(unused, 1, &resident) == 0 &&
                       (resident & 1) == 0;
    reserve_release(unused, 1);
    return knows;
}

void reserve_clear(void *memory, size_t bytes_n)
{
    const size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE);
    const size_t pages_n = (bytes_n + page_bytes - 1) / page_bytes;
    const bool knows = knows_residents();
    uint8_t resident[PAGES_AT_ONCE];
    for (size_t first = 0; first < pages_n; first += PAGES_AT_ONCE) {
        uint8_t *const base = (uint8_t *)memory + first * page_bytes;
        const size_t n = min_u64(pages_n - first, PAGES_AT_ONCE);
        if (!knows || mincore(base, n * page_bytes, resident) != 0) {
            memset(resident, 0, n);
        }
        for (size_t from = 0, to = 1; from < n; to++) {
            if (to == n || ((resident[to] ^ resident[from]) & 1) != 0) {
                clear_run(base + from * page_bytes, (to - from) * page_bytes,
                          (resident[from] & 1) != 0);
                from = to;
            }
        }
    }
}
