/* store_map.c - replaces LMDB's map of the database: by a larger one, or by an
 * untouched one.
 *
 * Each page that LMDB touches stays in the process's resident memory, with its
 * neighbours, though a node seldom reads it again. A new map starts without
 * them. They remain in the kernel's cache, like those of any file. */
#include "store/store_inner.h"

#include <errno.h>
#include <sys/mman.h>

#define MAP_BYTES_MAX ((size_t)1 << 46)
/* Address space that a new map leaves to the other threads. */
#define MAP_SPARE_BYTES ((size_t)32 << 20)
#define MAP_STEP_BYTES  ((size_t)1 << 20)

static bool has_address_space(size_t bytes)
{
    void *probe = mmap(NULL, bytes, PROT_NONE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    return probe != MAP_FAILED && munmap(probe, bytes) == 0;
}

/* Returns `bytes`, or a smaller size to which the map can grow; 0: none. LMDB
 * gives up its map before it asks for the new one, so a refusal must be known
 * beforehand. */
static size_t map_within_limit(const struct store *s, size_t bytes)
{
    size_t more = bytes - s->map_bytes;
    while (!has_address_space(more + MAP_SPARE_BYTES)) {
        more = more / 2 / MAP_STEP_BYTES * MAP_STEP_BYTES;
        if (more == 0) {
            return 0;
        }
    }
    return s->map_bytes + more;
}

/* Call it with the lock held, while no walk is open: LMDB can't replace the map
 * during a transaction of this process. */
static int remap(struct store *s, size_t bytes)
{
    ASSERT(s->walks == 0);
    s->remapping = true;
    s->map_uses = 0;
    (void)pthread_mutex_unlock(s->lock);
    bytes = map_within_limit(s, bytes);
    int rc = bytes == 0 ? ENOMEM : mdb_env_set_mapsize(s->env, bytes);
    if (bytes != 0 && rc != 0 && rc != EINVAL) {
        /* Any use of LMDB would crash now. */
        store_exit(s, "the database's map can't grow: " STORE_NO_MEMORY);
    }
    (void)pthread_mutex_lock(s->lock);
    s->remapping = false;
    if (rc == 0) {
        s->map_bytes = bytes;
        s->stats.map_bytes = bytes;
    }
    (void)pthread_cond_broadcast(&s->done);
    return rc;
}

int store_map_set(struct store *s, size_t bytes)
{
    (void)pthread_mutex_lock(s->lock);
    while (s->walks > 0 && !s->stop) {
        (void)pthread_cond_wait(&s->done, s->lock);
    }
    const int rc = s->walks > 0 ? EBUSY : remap(s, bytes);
    (void)pthread_mutex_unlock(s->lock);
    return rc;
}

int store_map_grow(struct store *s, uint64_t more)
{
    uint64_t used = store_used_bytes(s);
    size_t bytes = s->map_bytes;
    while (bytes < MAP_BYTES_MAX && used + more > bytes / 4 * 3) {
        bytes *= 2;
    }
    const uint64_t wanted_max = s->options.map_bytes_wanted_max;
    if (wanted_max != 0 && bytes > wanted_max && used + more <= wanted_max) {
        /* The heap needs the rest of the address space. */
        bytes =
            max_u64(s->map_bytes, wanted_max / MAP_STEP_BYTES * MAP_STEP_BYTES);
    }
    return bytes == s->map_bytes ? 0 : store_map_set(s, bytes);
}

bool store_map_shed(struct store *s)
{
    if (s->map_uses < STORE_MAP_USES_MAX || s->walks > 0) {
        return false;
    }
    /* After a refusal, the old map still works. */
    (void)remap(s, s->map_bytes);
    return true;
}
