#include "session/shared/change.h"

#include <string.h>

#include "domain/jobs.h"
#include "domain/policy.h"
#include "proto/codec.h"
#include "session/emit.h"

/* After the limit was lowered, each write frees so much more than it takes. */
#define SHRINK_BYTES 4096u

/* A job's record must outlast the pause of a yearly job. */
static bool has_job(const struct registry *r, pool_index group_data)
{
    const pool_index s =
        r->commands < COMMAND_VERSION_WORK
            ? 0
            : item_find_key(r, group_data, codec_text(JOBS_RECORD_KEY));
    return s != 0 && !item_at(r, s)->deleted;
}

uint64_t change_kept_until_ms(const struct apply *a,
                              const struct shared_place *p)
{
    const struct group_data *group_data = group_data_at(a->r, p->group_data);
    if (p->policy.shared_keep_ms != 0) {
        return group_data->idle_ms + p->policy.shared_keep_ms;
    }
    /* Keys that stay need another look, too: a policy may come, or they may
     * expire. */
    const bool stays = a->r->shared.keeps_state ? group_data->keys_n > 0
                                                : has_job(a->r, p->group_data);
    return (stays ? a->time_ms : group_data->idle_ms) + SHARED_IDLE_MS;
}

void change_used(struct apply *a, const struct shared_place *p)
{
    struct group_data *group_data = group_data_at(a->r, p->group_data);
    group_data->idle_ms = a->time_ms;
    group_data->until_ms = p->group != 0 ? 0 : change_kept_until_ms(a, p);
    group_data_changed(a->r, p->group_data);
}

static void drop_older(struct registry *r, pool_index version)
{
    while (item_at(r, version)->older != 0) {
        item_remove(r, item_at(r, version)->older);
    }
}

/* Readers that haven't seen the deletion must prune from now on. */
static void purge(struct registry *r, pool_index deletion)
{
    const struct shared_item *item = item_at(r, deletion);
    struct group_data *group_data =
        group_data_at(r, item_group_data(r, deletion));
    ASSERT(item->deleted);
    ASSERT(item->newer == 0);
    group_data->purged = max_u64(group_data->purged, item->revision);
    drop_older(r, deletion);
    item_remove(r, deletion);
}

void change_remove_key(struct apply *a, pool_index newest)
{
    const pool_index group_data = item_group_data(a->r, newest);
    ASSERT(item_is_current(item_at(a->r, newest)));
    drop_older(a->r, newest);
    item_remove(a->r, newest);
    group_data_at(a->r, group_data)->purged = a->index;
    group_data_changed(a->r, group_data);
}

static void trim_versions(struct registry *r, pool_index s, uint32_t kept)
{
    for (uint32_t n = 1; n < kept && item_at(r, s)->older != 0; n++) {
        s = item_at(r, s)->older;
    }
    drop_older(r, s);
}

static void trim_deleted(struct registry *r, const struct shared_place *p)
{
    const struct group_data *group_data = group_data_at(r, p->group_data);
    pool_index s = group_data->versions.first;
    while (group_data->deleted_n > p->policy.keys_max) {
        const pool_index next = record_at(r, s)->next;
        if (item_at(r, s)->newer == 0 && item_at(r, s)->deleted) {
            purge(r, s);
        }
        s = next;
    }
}

static void trim_bytes(struct registry *r, const struct shared_place *p)
{
    const struct group_data *group_data = group_data_at(r, p->group_data);
    const uint64_t cluster_max =
        shared_has_shares(r) ? UINT64_MAX : shared_bytes_limit(r);
    pool_index s = group_data->versions.first;
    while (group_data->versions.bytes > group_data->keys_bytes &&
           (group_data->versions.bytes > p->policy.shared_bytes_max ||
            r->shared.sizes > cluster_max)) {
        const pool_index next = record_at(r, s)->next;
        if (item_at(r, s)->newer != 0) {
            item_remove(r, s);
        } else if (item_at(r, s)->deleted) {
            purge(r, s);
        }
        s = next;
    }
}

void change_trim(struct registry *r, const struct shared_place *p,
                 pool_index newest)
{
    if (newest != 0) {
        trim_versions(r, newest, p->policy.versions_kept);
    }
    trim_deleted(r, p);
    trim_bytes(r, p);
}

void change_make_space(struct registry *r, uint64_t before_bytes)
{
    const struct heap *old = &r->shared.old;
    const uint64_t goal =
        max_u64(shared_bytes_limit(r),
                before_bytes - min_u64(before_bytes, SHRINK_BYTES));
    while (shared_has_shares(r) && r->shared.bytes > goal && old->n > 0) {
        const pool_index s = (pool_index)old->items[1].id;
        const pool_index group_data = item_group_data(r, s);
        if (item_at(r, s)->newer != 0) {
            item_remove(r, s);
        } else {
            purge(r, s);
            group_data_changed(r, group_data);
        }
    }
}

void change_drop_oldest_message(struct registry *r, pool_index group_data)
{
    struct group_data *s = group_data_at(r, group_data);
    const uint64_t revision = item_at(r, s->messages.first)->revision;
    /* A user's Forget may have dropped a later one. */
    s->dropped = max_u64(s->dropped, revision);
    item_remove(r, s->messages.first);
}

static struct bytes keep(char *buffer, size_t buffer_n, struct bytes text)
{
    ASSERT(text.n < buffer_n);
    buffer[text.n] = 0;
    if (text.n > 0) {
        memcpy(buffer, text.data, text.n);
    }
    return (struct bytes){(const uint8_t *)buffer, text.n};
}

struct event *change_emit(struct apply *a, const struct shared_place *p,
                          enum event_kind kind, struct bytes text)
{
    struct shared_data *s = &a->r->shared;
    struct event *e = emit_session(a, kind, 0);
    e->namespace_name =
        keep(s->told_namespace, sizeof s->told_namespace, p->namespace_name);
    e->group = keep(s->told_group, sizeof s->told_group, p->group_name);
    e->text = keep(s->told_text, sizeof s->told_text, text);
    e->namespace_index = p->namespace_;
    e->group_index = p->group;
    return e;
}
