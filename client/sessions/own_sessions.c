#include <stdlib.h>
#include <string.h>

#include "client/client.h"
#include "client/sessions/own_sessions.h"
#include "domain/partition.h"

struct own_session *own_session_find(const struct own_sessions *m, uint64_t id)
{
    return map_get(&m->by_id, id);
}

const char *own_session_name(const struct own_session *m, int at)
{
    const char *name = m->path;
    for (int i = 0; i < at; i++) {
        name += strlen(name) + 1;
    }
    return name;
}

struct own_session *own_session_make(uint64_t id, const char *const names[4])
{
    size_t n = 0;
    for (int i = 0; i < 4; i++) {
        n += strlen(names[i]) + 1;
    }
    struct own_session *made = client_alloc(sizeof *made + n);
    made->id = id;
    char *to = made->path;
    for (int i = 0; i < 4; i++) {
        to = stpcpy(to, names[i]) + 1;
    }
    return made;
}

void own_session_free(struct own_session *gone)
{
    if (gone == NULL) {
        return;
    }
    for (uint32_t i = 0; i < gone->partitions.size; i++) {
        free(gone->partitions.entries[i].value);
    }
    map_fini(&gone->partitions);
    free(gone);
}

struct own_session *own_session_add(struct own_sessions *m, uint64_t id,
                                    const char *const names[4])
{
    ASSERT(id != 0);
    struct own_session *made = own_session_find(m, id);
    if (made == NULL) {
        struct own_session *awaited = map_get(&m->awaited, id);
        if (awaited != NULL) {
            (void)map_take(&m->awaited, id, awaited);
            own_session_free(awaited);
        }
        made = own_session_make(id, names);
        map_put(&m->by_id, id, made);
    }
    return made;
}

void own_session_remove(struct own_sessions *m, struct own_session *gone)
{
    (void)map_take(&m->by_id, gone->id, gone);
    own_session_free(gone);
}

struct own_session *own_session_on(const struct own_sessions *m, uint64_t id,
                                   const char *device)
{
    struct own_session *session = own_session_find(m, id);
    uint32_t number = 0;
    return session != NULL && session->partitions.n > 0 &&
                   partition_number(device, &number)
               ? map_get(&session->partitions, number)
               : session;
}

struct own_session *own_partition_add(struct own_session *worker,
                                      uint32_t number)
{
    struct own_session *made = map_get(&worker->partitions, number);
    if (made == NULL) {
        char name[PARTITION_NAME_BYTES];
        (void)partition_name(number, name);
        const char *const names[4] = {own_session_name(worker, 0),
                                      own_session_name(worker, 1), name,
                                      own_session_name(worker, 3)};
        made = own_session_make(worker->id, names);
        made->number = number;
        map_put(&worker->partitions, number, made);
    }
    return made;
}

void own_partition_remove(struct own_session *worker, struct own_session *gone)
{
    (void)map_take(&worker->partitions, gone->number, gone);
    free(gone);
}

void own_sessions_drop_awaited(struct own_sessions *m)
{
    for (uint32_t i = 0; i < m->awaited.size; i++) {
        own_session_free(m->awaited.entries[i].value);
    }
    map_fini(&m->awaited);
}

void own_sessions_fini(struct own_sessions *m)
{
    for (uint32_t i = 0; i < m->by_id.size; i++) {
        own_session_free(m->by_id.entries[i].value);
    }
    own_sessions_drop_awaited(m);
    map_fini(&m->backups);
    map_fini(&m->by_id);
    *m = (struct own_sessions){0};
}
