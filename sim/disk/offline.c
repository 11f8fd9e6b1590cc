#include "sim/disk/offline.h"

#include "sim/disk/disk.h"

static const struct sim_disk *looked;

bool sim_disk_look(const struct sim_disk *d, struct store_look *out)
{
    struct sim_disk unchanged = *d; /* a start counts itself */
    ASSERT(looked == NULL);
    *out = (struct store_look){.store = NULL};
    sim_store_crash(sim_store_open(&unchanged, 0, &out->boot));
    looked = d;
    return true;
}

bool store_look_walk(struct store_look *look, enum store_look_table table,
                     store_look_visit *visit, void *arg)
{
    const bool log = table == STORE_LOOK_LOG;
    const struct sim_items *const tables[] = {
        [STORE_LOOK_ROWS] = &looked->rows,
        [STORE_LOOK_EVENTS] = &looked->events,
        [STORE_LOOK_LOG] = &looked->log,
        [STORE_LOOK_TIMELINE] = &looked->timeline};
    const struct sim_items *items = tables[table];
    look->error[0] = '\0';
    for (uint32_t i = 0; i < items->n; i++) {
        const struct sim_item *item = &items->at[i];
        const struct store_record record = {.index = item->index,
                                            .key = item->key,
                                            .value = item->value,
                                            .entry = {.index = item->index,
                                                      .term = item->term,
                                                      .kind = item->kind,
                                                      .time_ms = item->time_ms,
                                                      .chain = item->chain,
                                                      .data = item->value}};
        if ((!log || item->index > look->boot.checkpoint.index) &&
            !visit(arg, &record)) {
            return false;
        }
    }
    return true;
}

void store_look_close(struct store_look *look)
{
    (void)look;
    looked = NULL;
}

bool sim_disk_rot_events(struct sim_disk *d, uint32_t i)
{
    static const uint8_t no_message[] = {0xFF};
    if (d->events.n == 0) {
        return false;
    }
    struct bytes *value = &d->events.at[i % d->events.n].value;
    sim_drop(value);
    *value = sim_copy((struct bytes){no_message, sizeof no_message});
    return true;
}

struct store *store_open(const struct store_options *options,
                         struct store_boot *out_boot, char *error,
                         size_t error_bytes)
{
    (void)error;
    (void)error_bytes;
    return sim_seed_open(options, out_boot);
}

bool store_close(struct store *s, uint64_t timeout_ms)
{
    (void)timeout_ms;
    sim_store_crash(s);
    return true;
}
