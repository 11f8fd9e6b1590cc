#include "node/log/prefault.h"

#include <sys/mman.h>
#include <unistd.h>

static void advise(const struct prefault *p, int advice)
{
    const size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE);
    for (size_t i = 0; i < countof(p->parts); i++) {
        const struct census_memory part = p->parts[i];
        const size_t skip = -(uintptr_t)part.at % page_bytes;
        if (part.bytes_n > skip) {
            (void)madvise((uint8_t *)part.at + skip, part.bytes_n - skip,
                          advice);
        }
    }
}

/* Linux before 5.14 refuses the call. */
static void *take_pages(void *prefault)
{
    advise(prefault, MADV_POPULATE_WRITE);
    return NULL;
}

void prefault_begin(struct prefault *p, bool large)
{
    if (large) {
        advise(p, MADV_HUGEPAGE);
    }
    p->runs = large && pthread_create(&p->thread, NULL, take_pages, p) == 0;
    if (!p->runs) {
        (void)take_pages(p);
    }
}

void prefault_end(struct prefault *p)
{
    if (p->runs) {
        (void)pthread_join(p->thread, NULL);
    }
}
