#include "sim/workers/worker_oracle.h"

#include <stdlib.h>
#include <string.h>

/* The newest epoch under which a partition was worked on. */
struct partition_seen {
    uint64_t epoch;
    uint64_t session;
    uint64_t epoch_before;
    uint32_t worker;
};

struct worker_oracle {
    struct sim_world *world;
    struct partition_seen partitions[SIM_PARTITIONS_MAX];
};

struct worker_oracle *worker_oracle_new(struct sim_world *w)
{
    struct worker_oracle *o = calloc(1, sizeof *o);
    ASSERT(o != NULL);
    o->world = w;
    return o;
}

void worker_oracle_free(struct worker_oracle *o)
{
    free(o);
}

static void check_overlap(struct sim_world *w, const struct sim_worker *k,
                          uint32_t partition)
{
    for (uint32_t i = 0; i < w->options.workers_n; i++) {
        const struct sim_worker *other = worker_at(w, i);
        if (other != k && worker_works_ms(other, partition) > 0) {
            sim_world_fail(
                w, SIM_UNSAFE, "W1",
                "w%u may work on partition %u under epoch %llu, while w%u may "
                "for another %llu ms under epoch %llu",
                k->process.number, partition,
                (unsigned long long)k->tasks[partition].epoch, i,
                (unsigned long long)worker_works_ms(other, partition),
                (unsigned long long)other->tasks[partition].epoch);
        }
    }
}

void worker_oracle_works(struct worker_oracle *o, const struct sim_worker *k,
                         uint32_t partition)
{
    struct sim_world *w = o->world;
    const struct worker_task *t = &k->tasks[partition];
    struct partition_seen *seen = &o->partitions[partition];
    if (worker_works_ms(k, partition) == 0) {
        return;
    }
    check_overlap(w, k, partition);
    if (t->epoch > seen->epoch) {
        const bool again = seen->epoch != 0;
        const bool moved = seen->worker != k->process.number;
        w->coverage.partition_moves += again && moved;
        w->coverage.partitions_inherited +=
            again && !moved && seen->session != t->session;
        *seen = (struct partition_seen){t->epoch, t->session, seen->epoch,
                                        k->process.number};
    } else if (t->epoch < seen->epoch || t->session != seen->session) {
        sim_world_fail(w, SIM_UNSAFE, "W2",
                       "w%u may work on partition %u under epoch %llu, after "
                       "w%u did under epoch %llu",
                       k->process.number, partition,
                       (unsigned long long)t->epoch, seen->worker,
                       (unsigned long long)seen->epoch);
    }
}

void worker_oracle_state(struct worker_oracle *o, struct worker_state taker,
                         struct bytes state)
{
    const struct partition_seen *seen = &o->partitions[taker.partition];
    struct worker_state giver = {0};
    if (state.n == sizeof giver) {
        memcpy(&giver, state.data, sizeof giver);
    }
    /* The taker may not have begun yet. A late answer tells nothing. */
    const uint64_t due =
        seen->epoch < taker.epoch ? seen->epoch : seen->epoch_before;
    if (seen->epoch <= taker.epoch &&
        (giver.partition != taker.partition || giver.epoch < due ||
         giver.epoch == 0 || giver.epoch >= taker.epoch)) {
        sim_world_fail(
            o->world, SIM_UNSAFE, "W3",
            "epoch %llu of partition %llu gets the state of epoch %llu of "
            "partition %llu, but the last work was under epoch %llu",
            (unsigned long long)taker.epoch,
            (unsigned long long)taker.partition,
            (unsigned long long)giver.epoch,
            (unsigned long long)giver.partition, (unsigned long long)due);
    }
    o->world->coverage.partition_states++;
}

bool worker_oracle_converged(struct worker_oracle *o, bool last)
{
    struct sim_world *w = o->world;
    const int64_t n = w->options.partitions_n;
    int64_t weights = 0;
    int64_t all_n = 0;
    for (uint32_t i = 0; i < w->options.workers_n; i++) {
        weights += worker_at(w, i)->weight;
    }
    for (uint32_t i = 0; i < w->options.workers_n; i++) {
        const struct sim_worker *k = worker_at(w, i);
        int64_t has_n = 0;
        for (uint32_t partition = 0; partition < n; partition++) {
            has_n += worker_works_ms(k, partition) > 0;
        }
        all_n += has_n;
        if (llabs(has_n * weights - n * k->weight) < weights &&
            (i + 1 < w->options.workers_n || all_n == n)) {
            continue;
        }
        if (last) {
            sim_world_fail(w, SIM_NOT_LIVE, "W4",
                           "w%u has %u of %u weights, and works on %u of %u "
                           "partitions; w0 to w%u on %u",
                           i, k->weight, (unsigned)weights, (unsigned)has_n,
                           (unsigned)n, i, (unsigned)all_n);
        }
        return false;
    }
    w->coverage.workers_converged += w->options.workers_n > 0;
    return true;
}
