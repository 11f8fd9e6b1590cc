#include "node/daemon/sizing.h"

#include <sys/resource.h>

#include "host/process_use.h"
#include "node/daemon/config_inner.h"
#include "session/deadlines.h"

#define MIB ((uint64_t)1 << 20)
/* With this much memory, the buffers have their full defaults. */
#define FULL_BYTES (8192 * MIB)
/* Memory that no setting sizes: the program, its scratch memory, LMDB's pages
 * and the connections; and the commands that wait outside the log. */
#define PROGRAM_BYTES (64 * MIB)
#define QUEUED_BYTES  (64 * MIB)
/* The same as address space, with the threads' stacks. */
#define PROGRAM_ADDRESS_BYTES (320 * MIB)
/* Divisors of the memory: for sockets, page tables and cached files; and the
 * least for the registry, if the buffers are too large for the node. */
#define KERNEL_SHARE   16u
#define REGISTRY_SHARE 4u
/* The database has this much beside its rows, and the map starts smaller. */
#define DATABASE_MIN_BYTES (128 * MIB)
#define MAP_START_MB       64u
/* A row may be in the table, in layers, and in a snapshot that arrives. Rows
 * get half of the database. */
#define ROW_TIMES         6u
#define SESSION_ROW_BYTES 512u

static uint64_t soft_limit(int resource)
{
    struct rlimit limit;
    return getrlimit(resource, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY
               ? UINT64_MAX
               : limit.rlim_cur;
}

struct sizing_limits sizing_limits(void)
{
    const uint64_t memory = process_use_memory_limit();
    return (struct sizing_limits){memory == 0 ? UINT64_MAX : memory,
                                  soft_limit(RLIMIT_AS),
                                  soft_limit(RLIMIT_DATA)};
}

/* --- memory --------------------------------------------------------------- */

static void scale_buffers(struct config *c, uint64_t bytes)
{
    const struct {
        const char *name;
        uint64_t *mb;
    } buffers[] = {{"queue-mb", &c->queue_mb},
                   {"entries-mb", &c->entries_mb},
                   {"events-mb", &c->events_mb},
                   {"output-queue-mb", &c->output_queue_mb},
                   {"peer-queue-mb", &c->peer_queue_mb}};
    for (size_t i = 0; i < countof(buffers); i++) {
        if (!config_is_given(c, buffers[i].name)) {
            *buffers[i].mb = max_u64(
                settings_find(&config_settings, buffers[i].name)->min,
                *buffers[i].mb * min_u64(bytes, FULL_BYTES) / FULL_BYTES);
        }
    }
}

/* The buffers that are taken from the heap while the node runs. */
static uint64_t heap_bytes(const struct config *c)
{
    const uint64_t peers_n = max_u64(c->members_n, 3) - 1;
    return QUEUED_BYTES +
           (c->output_queue_mb + peers_n * c->peer_queue_mb) * MIB;
}

/* The latest events, and a quarter as much for their holders. */
static uint64_t events_bytes(const struct config *c)
{
    return c->events_mb * MIB * 5 / 4;
}

static uint64_t registry_share(const struct config *c, uint64_t memory)
{
    /* The store has two queues. Entries count twice: those in flight may grow
     * the registry before a lower limit reaches it. */
    const uint64_t others =
        memory / KERNEL_SHARE + PROGRAM_BYTES + heap_bytes(c) +
        2 * (c->queue_mb + c->entries_mb) * MIB + events_bytes(c);
    return max_u64(memory - min_u64(memory, others), memory / REGISTRY_SHARE);
}

/* --- address space -------------------------------------------------------- */

static struct registry_limits limits_at(uint64_t percent)
{
    struct registry_limits limits = REGISTRY_LIMITS_DEFAULT;
    limits.capacity_percent = (uint32_t)percent;
    return limits;
}

/* Returns the address space of all but the database. */
static uint64_t reserved_bytes(const struct config *c)
{
    const struct registry_limits limits = limits_at(c->capacity_percent);
    const struct store_options store = {.queue_bytes_max = c->queue_mb * MIB,
                                        .rows_percent =
                                            (uint32_t)c->capacity_percent};
    return PROGRAM_ADDRESS_BYTES + heap_bytes(c) + registry_bytes(&limits) +
           deadlines_bytes(registry_pool_sizes(&limits).leases_n) +
           store_queues_bytes(&store) + c->entries_mb * MIB + events_bytes(c);
}

static bool fits(const struct config *c, struct sizing_limits limits)
{
    const struct registry_limits all = limits_at(c->capacity_percent);
    const struct registry_limits room = registry_pool_sizes(&all);
    const uint64_t rows_bytes =
        room.shared_bytes + (uint64_t)room.sessions_n / 2 * SESSION_ROW_BYTES;
    const uint64_t database =
        max_u64(c->map_mb * MIB, DATABASE_MIN_BYTES + ROW_TIMES * rows_bytes);
    return reserved_bytes(c) <= limits.data &&
           reserved_bytes(c) + database <= limits.address;
}

struct sizing sizing_fit(struct config *c, struct sizing_limits limits)
{
    struct sizing out = {.memory_bytes = c->memory_mb != 0 ? c->memory_mb * MIB
                                                           : limits.memory};
    /* Most of a limited address space goes to reservations. */
    scale_buffers(
        c, min_u64(out.memory_bytes, min_u64(limits.address, limits.data) / 4));
    if (limits.address != UINT64_MAX && !config_is_given(c, "map-mb")) {
        c->map_mb = MAP_START_MB;
    }
    while (!config_is_given(c, "capacity-percent") && c->capacity_percent > 1 &&
           !fits(c, limits)) {
        c->capacity_percent--;
    }
    if (out.memory_bytes != UINT64_MAX) {
        out.registry_bytes_max = registry_share(c, out.memory_bytes);
    }
    if (limits.address != UINT64_MAX) {
        out.database_bytes_max =
            max_u64(limits.address - min_u64(limits.address, reserved_bytes(c)),
                    c->map_mb * MIB);
    }
    return out;
}
