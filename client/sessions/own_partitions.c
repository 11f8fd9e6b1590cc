#include "client/sessions/own_partitions.h"

#include "client/client.h"
#include "domain/partition.h"
#include "domain/reasons.h"

static void lose(struct baton *b, struct own_session *worker,
                 struct own_session *partition, struct news news)
{
    news.what = ROLE_NEWS_CLOSED;
    news.group = false;
    news_apply(b, partition, news);
    own_partition_remove(worker, partition);
}

/* news.left_ms isn't 0 if the worker must yield it. */
static void hold(struct baton *b, struct own_session *worker, uint32_t number,
                 struct news news)
{
    struct own_session *partition = map_get(&worker->partitions, number);
    if (partition != NULL && partition->device.epoch != news.epoch) {
        /* It was another worker's in between. */
        const struct news missed = {.revision = news.revision, .waits = true};
        lose(b, worker, partition, missed);
    }
    partition = own_partition_add(worker, number);
    partition->attachment = worker->attachment;
    partition->state_seen = worker->rows_n;
    struct news grant = news;
    grant.what = ROLE_NEWS_GRANTED;
    grant.left_ms = 0;
    news_apply(b, partition, grant);
    if (news.left_ms != 0) {
        news.what = ROLE_NEWS_YIELD;
        news.end_reason = END_REASON(HANDOFF);
        news_apply(b, partition, news);
    }
}

/* Loses the partitions that the worker's last row didn't have. */
static void lose_unseen(struct baton *b, struct own_session *worker,
                        struct news news)
{
    const struct map *all = &worker->partitions;
    for (uint32_t i = 0; i < all->size; i++) {
        /* A removal moves another entry here, so check the place again. */
        struct own_session *partition;
        while ((partition = all->entries[i].value) != NULL &&
               partition->state_seen != worker->rows_n) {
            lose(b, worker, partition, news);
        }
    }
}

void own_partitions_row(struct baton *b, const Pb__SessionInfo *row,
                        uint64_t revision)
{
    struct own_session *worker = own_session_find(&b->own, row->session);
    if (row->partitions == 0 || row->lease != b->lease.id || worker == NULL ||
        revision < worker->row_revision) {
        return;
    }
    worker->row_revision = revision;
    worker->rows_n++;
    for (size_t i = 0; i < row->n_held; i++) {
        const Pb__HeldPartition *held = row->held[i];
        if (held->partition < PARTITIONS_MAX && held->epoch != 0) {
            hold(b, worker, held->partition,
                 (struct news){.epoch = held->epoch,
                               .revision = revision,
                               .left_ms = held->yield_ms,
                               .state_bytes = held->state_bytes,
                               .waits = held->waits});
        }
    }
    /* The row doesn't tell whether a successor waits. */
    lose_unseen(b, worker, (struct news){.revision = revision, .waits = true});
}

/* Returns our worker with that id, unless its row is newer than the event: the
 * answer to a query can overtake the watch. */
static struct own_session *worker_for(const struct baton *b, uint64_t session,
                                      const Pb__Event *e)
{
    struct own_session *worker = own_session_find(&b->own, session);
    return worker != NULL && worker->row_revision < e->revision ? worker : NULL;
}

void own_partitions_event(struct baton *b, const Pb__Event *e)
{
    uint32_t number = 0;
    if (!partition_number(e->device, &number) || e->epoch == 0) {
        return;
    }
    struct news news = {.epoch = e->epoch,
                        .revision = e->revision,
                        .previous_session = e->previous_session,
                        .end_reason = e->end_reason,
                        .waits = e->waits};
    struct own_session *loser = worker_for(b, e->previous_session, e);
    struct own_session *lost =
        loser == NULL ? NULL : map_get(&loser->partitions, number);
    if (lost != NULL && e->session != loser->id) {
        lose(b, loser, lost, news);
    }
    struct own_session *holder = worker_for(b, e->session, e);
    if (holder != NULL) {
        news.state_bytes = e->state_bytes;
        news.left_ms =
            e->deadline_ms > e->time_ms ? e->deadline_ms - e->time_ms : 0;
        hold(b, holder, number, news);
    }
}

void own_partitions_drop_all(struct baton *b, struct own_session *worker,
                             struct news news)
{
    worker->rows_n++;
    lose_unseen(b, worker, news);
}
