#include "session/shared/jobs.h"

#include "domain/jobs.h"
#include "session/shared/group_data.h"
#include "session/shared/usage.h"

#define PAGE_GROUPS_MAX 2048u
#define PAGE_JOBS_MAX   24u

/* A version's blob. A value that is too long for a record is cut, but stays too
 * long. */
struct value_buffer {
    uint8_t bytes[KEY_BYTES_MAX + NAME_BYTES_MAX + JOBS_RECORD_BYTES_MAX + 1];
};
static_assert((sizeof(struct value_buffer) + 1024) * PAGE_JOBS_MAX <
                  JOBS_PAGE_ARENA_BYTES,
              "a page fits");

/* Returns 0 if the key is absent. */
static pool_index find_present(const struct registry *r, pool_index data,
                               const char *key)
{
    const pool_index s =
        data == 0 ? 0 : item_find_key(r, data, codec_text(key));
    return s == 0 || item_at(r, s)->deleted ? 0 : s;
}

static struct bytes value_of(const struct registry *r, pool_index s,
                             struct value_buffer *buffer)
{
    if (s == 0) {
        return (struct bytes){buffer->bytes, 0};
    }
    const struct shared_item *item = item_at(r, s);
    const size_t names_n = (size_t)item->key_n + item->writer_n;
    const size_t n = min_u64(item->blob_n, sizeof buffer->bytes);
    record_get(r, s, buffer->bytes, n);
    return (struct bytes){buffer->bytes + names_n, n - names_n};
}

static Pb__JobInfo *info_of(const struct registry *r,
                            const struct shared_place *p, struct arena *arena)
{
    struct value_buffer buffer;
    const pool_index s = find_present(r, p->group_data, JOBS_RECORD_KEY);
    Pb__JobInfo *info = arena_alloc(arena, sizeof *info);
    ASSERT(info != NULL);
    pb__job_info__init(info);
    info->job = (char *)(uintptr_t)arena_copy(arena, p->group_name).data;
    info->record = codec_binary(arena_copy(arena, value_of(r, s, &buffer)));
    ASSERT(!arena->full);
    info->revision = s == 0 ? 0 : item_at(r, s)->revision;
    if (p->group != 0 && group_at(r, p->group)->scope.holder_session != 0) {
        info->epoch = group_at(r, p->group)->scope.epoch;
    }
    return info;
}

/* Sets info->archived, and returns the number of pages that it has read. */
static uint32_t search_archive(const struct registry *r, pool_index data,
                               Pb__JobInfo *info, uint64_t digest)
{
    struct jobs_memory memory;
    struct value_buffer buffer;
    char key[JOBS_PAGE_KEY_BYTES];
    const Pb__JobRecord *record =
        digest == 0 ? NULL : jobs_decode(codec_bytes(info->record), &memory);
    uint32_t age = 0;
    while (record != NULL && info->archived == 0 &&
           jobs_page_key(record, age, key)) {
        info->archived = jobs_page_find(
            value_of(r, find_present(r, data, key), &buffer), digest);
        age++;
    }
    return age;
}

uint32_t registry_jobs(const struct registry *r, const Pb__GetJobs *ask,
                       struct arena *arena, Pb__JobsResult *out)
{
    const struct bytes namespace_name = codec_text(ask->namespace_);
    struct shared_place p;
    pb__jobs_result__init(out);
    out->jobs = arena_alloc(arena, PAGE_JOBS_MAX * sizeof(void *));
    ASSERT(out->jobs != NULL);
    if (ask->job[0] != '\0') {
        place_find(r, namespace_name, codec_text(ask->job), &p);
        out->jobs[out->n_jobs++] = info_of(r, &p, arena);
        return 1 + search_archive(r, p.group_data, out->jobs[0], ask->digest);
    }
    struct shared_cursor cursor = {ask->cursor, ask->place};
    uint32_t n = 0;
    for (; n < PAGE_GROUPS_MAX && out->n_jobs < PAGE_JOBS_MAX; n++) {
        struct shared_group group;
        if (!registry_shared_next(r, namespace_name, &cursor, &group)) {
            return n;
        }
        const pool_index data = group_data_id_at(r, cursor.hint)->group_data;
        if (group.keys_n > 0 && find_present(r, data, JOBS_RECORD_KEY) != 0) {
            place_find(r, namespace_name, codec_text(group.name), &p);
            out->jobs[out->n_jobs++] = info_of(r, &p, arena);
        }
    }
    out->next = cursor.born;
    out->place = cursor.hint;
    return n;
}

/* Returns the revision of the record's newest archive page; 0: none. */
static uint64_t page_revision(const struct registry *r, pool_index data,
                              struct bytes value)
{
    struct jobs_memory memory;
    char key[JOBS_PAGE_KEY_BYTES];
    const Pb__JobRecord *record = jobs_decode(value, &memory);
    const pool_index s = record != NULL && jobs_page_key(record, 0, key)
                             ? find_present(r, data, key)
                             : 0;
    return s == 0 ? 0 : item_at(r, s)->revision;
}

bool registry_job_write_completes(const struct registry *r, const Pb__PutKey *c)
{
    struct value_buffer buffer;
    struct shared_place p;
    if (!c->conditional || c->expected == 0 ||
        !bytes_same(codec_text(c->key), codec_text(JOBS_RECORD_KEY))) {
        return false;
    }
    place_of_path(r, c->group, &p);
    const pool_index s = find_present(r, p.group_data, JOBS_RECORD_KEY);
    if (s == 0 || c->expected > item_at(r, s)->revision) {
        return false;
    }
    /* An outdated write only gets the conflict that makes it read again. */
    return c->expected < item_at(r, s)->revision ||
           jobs_is_finish(value_of(r, s, &buffer), codec_bytes(c->value)) ||
           page_revision(r, p.group_data, codec_bytes(c->value)) > c->expected;
}

uint32_t registry_job_index_max(const struct registry *r)
{
    return r->shared.group_data_ids.high;
}

bool registry_job_at(const struct registry *r, uint32_t at, uint64_t wall_ms,
                     struct job_view *out)
{
    const pool_index data = at > registry_job_index_max(r)
                                ? 0
                                : group_data_id_at(r, at)->group_data;
    const pool_index s = find_present(r, data, JOBS_RECORD_KEY);
    if (s == 0) {
        return false;
    }
    struct jobs_memory memory;
    struct value_buffer buffer;
    char names[GROUP_DATA_NAME_BYTES_MAX + 1];
    const Pb__JobRecord *record = jobs_decode(value_of(r, s, &buffer), &memory);
    const char *job = group_data_names(r, data, names);
    memcpy(out->namespace_name, names, (size_t)(job - names));
    memcpy(out->job, job, strlen(job) + 1);
    out->overdue_ms = record == NULL ? 0 : jobs_overdue_ms(record, wall_ms);
    return true;
}
