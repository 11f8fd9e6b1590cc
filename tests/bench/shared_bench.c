/* shared_bench.c - users change their settings (fill.h) in a bare registry with
 * a node's limits.
 *
 *     shared_bench [USERS [ROUNDS]]      1,000,000 and 10 by default
 *
 * Prints a line after each round. "Beyond" is the resident memory for each key,
 * without its name and value. The rows of checkpoints are made and dropped. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <time.h>

#include "session/shared/read.h"
#include "tests/bench/fill.h"
#include "tests/unit/assert_stub.h"

/* Times as in a cluster that is a year old, so that they take all their
 * bytes. */
#define TIME_MS (365ull * 86400000)
#define WALL_MS 1800000000000ull

static struct registry *registry;
static struct registry_out out;

static uint64_t apply(Pb__Command *command)
{
    static uint8_t memory[ROW_BYTES_MAX];
    const uint64_t index = registry_applied(registry) + 1;
    command->version = COMMAND_VERSION;
    registry_apply(
        registry,
        &(struct registry_entry){index, 1, TIME_MS + index / 100, command},
        &out);
    ASSERT(out.reply.status == BATON_OK);
    for (bool more = registry_wants_checkpoint(registry); more;) {
        struct arena arena;
        struct row_change row;
        arena_init(&arena, memory, sizeof memory);
        more = registry_rows_next(registry, &arena, &row);
    }
    return out.reply.id;
}

static uint64_t open_lease(void)
{
    static const uint8_t nonce[16] = {1};
    Pb__OpenLease open = PB__OPEN_LEASE__INIT;
    Pb__Command command = PB__COMMAND__INIT;
    open.nonce = codec_binary((struct bytes){nonce, sizeof nonce});
    open.ttl_ms = LEASE_TTL_MAX_MS;
    command.wall_ms = WALL_MS;
    command.op_case = PB__COMMAND__OP_OPEN_LEASE;
    command.open_lease = &open;
    return apply(&command);
}

static double peak_bytes(void)
{
    struct rusage use;
    ASSERT(getrusage(RUSAGE_SELF, &use) == 0);
    return (double)use.ru_maxrss * 1024;
}

int main(int argc, char **argv)
{
    static const struct registry_limits limits = REGISTRY_LIMITS_DEFAULT;
    struct fill fill = {
        .namespace_name = "notes",
        .users_n = argc > 1 ? (uint32_t)strtoul(argv[1], NULL, 10) : 1000000};
    const uint64_t rounds_n = argc > 2 ? strtoul(argv[2], NULL, 10) : 10;
    const uint64_t keys_n = (uint64_t)fill.users_n * FILL_KEYS_N;
    void *memory = mmap(NULL, registry_bytes(&limits), PROT_READ | PROT_WRITE,
                        MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    ASSERT(memory != MAP_FAILED && keys_n > 0);
    registry = registry_init(memory, &limits);
    const uint64_t lease = open_lease();
    const double empty_bytes = peak_bytes();
    printf("%.2f GiB of address space\n",
           (double)registry_bytes(&limits) / (1 << 30));
    for (uint64_t round = 0; round < rounds_n; round++) {
        struct shared_counts counts;
        const clock_t begun = clock();
        for (uint64_t i = round * keys_n; i < (round + 1) * keys_n; i++) {
            Pb__Command *command = fill_write(&fill, i);
            command->lease = lease;
            command->sequence = command->first_outstanding = i + 1;
            fill.seen = apply(command);
        }
        registry_shared_counts(registry, &counts);
        ASSERT(counts.keys == keys_n);
        const double bytes = peak_bytes() - empty_bytes;
        printf("round %" PRIu64 ": %" PRIu64 " MiB current, %" PRIu64
               " MiB old, %.0f MiB resident, %.1f bytes beyond, %.2f us a "
               "write\n",
               round + 1, counts.bytes >> 20, counts.old_bytes >> 20,
               bytes / (1 << 20), bytes / (double)keys_n - FILL_KEY_BYTES,
               (double)(clock() - begun) * 1e6 / CLOCKS_PER_SEC /
                   (double)keys_n);
        (void)fflush(stdout);
    }
    return 0;
}
