#include "node/recovery/seed.h"

#include <errno.h>
#include <stdio.h>

#include "raft/config.h"
#include "store/store_identity.h"

#define BATCH_BYTES   ((uint64_t)1 << 20)
#define BATCHES_AHEAD 8u
#define CLOSE_MS      600000u
/* Term 1 is that of the entry which founders write themselves. */
#define FIRST_TERM 2u

static void on_store(void *arg)
{
    struct seed *s = arg;
    (void)sem_post(&s->woken);
}

/* Closes the open batch, and waits until at most `ahead_n` aren't stored. */
static void commit(struct seed *s, uint64_t ahead_n)
{
    const uint64_t batch = store_commit(s->store);
    while (s->error[0] == '\0' && s->stored_batch + ahead_n < batch) {
        struct store_event event;
        if (!store_next(s->store, &event)) {
            (void)sem_wait(&s->woken);
        } else if (event.type == STORE_FAILED) {
            (void)snprintf(s->error, sizeof s->error, "%s", event.error);
        } else {
            s->stored_batch = event.batch;
        }
    }
}

static bool has_space(struct seed *s)
{
    if (s->error[0] == '\0' && store_open_bytes(s->store) >= BATCH_BYTES) {
        commit(s, BATCHES_AHEAD);
    }
    return s->error[0] == '\0';
}

static struct bytes encode_config(struct seed *s, const struct seed_options *o)
{
    const struct wire_members with =
        o->founders.n > 0
            ? (struct wire_members){o->founders.members, o->founders.n, 0}
            : (struct wire_members){o->self, 1, 0};
    struct raft_config config = {.index = o->floor,
                                 .learners = o->founders.learners};
    uint8_t memory[4096];
    struct arena scratch;
    for (uint32_t i = 0; i < with.n; i++) {
        if (!nodes_has(&config.learners, with.members[i].id)) {
            config.voters.ids[config.voters.n++] = with.members[i].id;
        }
    }
    ASSERT(config_valid(&config));
    arena_init(&scratch, memory, sizeof memory);
    const size_t n =
        wire_config(&config, with, s->config, sizeof s->config, &scratch);
    ASSERT(n > 0);
    return (struct bytes){s->config, n};
}

bool seed_open(struct seed *s, const struct seed_options *options)
{
    const struct store_options store = {.dir = options->dir,
                                        .cluster = options->cluster,
                                        .node = options->self->id,
                                        .keys = options->keys,
                                        .map_bytes = 64 * BATCH_BYTES,
                                        .queue_bytes_max = 16 * BATCH_BYTES,
                                        .rows_percent =
                                            1, /* rows come in small batches */
                                        .create = true,
                                        .wake = on_store,
                                        .wake_arg = s};
    struct store_boot boot;
    *s = (struct seed){.store = NULL};
    (void)sem_init(&s->woken, 0, 0);
    s->store = store_open(&store, &boot, s->error, sizeof s->error);
    if (s->store == NULL) {
        return false;
    }
    ASSERT(boot.fresh);
    s->error[0] = '\0';
    s->checkpoint = (struct store_checkpoint){
        .pos = {options->floor, FIRST_TERM},
        /* random, and never "unknown" */
        .chain = (options->founders.n > 0 ? options->founders.chain
                                          : boot.incarnation) |
                 1,
        .config = encode_config(s, options),
        .config_index = options->floor,
        .compact = true,
    };
    store_put_hard_state(s->store, FIRST_TERM, 0);
    /* Before the rows, so that the store bundles them. Its hash follows. */
    store_put_checkpoint(s->store, &s->checkpoint);
    commit(s, 0);
    store_trim_events(s->store, options->events_from);
    return true;
}

void seed_row(struct seed *s, struct bytes key, struct bytes value)
{
    if (!has_space(s)) {
        return;
    }
    if (value.n == 0) {
        store_delete_row(s->store, key);
    } else {
        store_put_row(s->store, key, value);
    }
}

void seed_events(struct seed *s, raft_index revision, struct bytes batch)
{
    ASSERT(revision < s->checkpoint.pos.index);
    if (has_space(s)) {
        store_put_event(s->store, revision, batch);
    }
}

struct store *seed_store(struct seed *s)
{
    return has_space(s) ? s->store : NULL;
}

bool seed_close(struct seed *s, const struct registry *registry)
{
    if (registry != NULL && has_space(s)) {
        ASSERT(registry_applied(registry) == s->checkpoint.pos.index);
        s->checkpoint.hash = registry_hash(registry);
        s->checkpoint.time_ms = registry_time_ms(registry);
        s->checkpoint.lasts = true;
        store_put_checkpoint(s->store, &s->checkpoint);
        commit(s, 0);
    }
    if (!store_close(s->store, CLOSE_MS) && s->error[0] == '\0') {
        (void)snprintf(s->error, sizeof s->error,
                       "the disk failed, or didn't answer");
    }
    (void)sem_destroy(&s->woken);
    return registry != NULL && s->error[0] == '\0';
}
