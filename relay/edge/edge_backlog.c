/* edge_backlog.c - keeps a turn of the loop short when many messages arrive
 * together. Once input has used up its time slice, further messages wait here
 * for later turns. edge.h tells the story.
 *
 * The connections are served fairly by bytes (relay/common/fair.h), so a short
 * request overtakes thousands of hellos. The messages of one connection stay in
 * order.
 *
 * The relay doesn't read from a connection with a long backlog, so that TCP
 * slows its client. A backlog outlives its network connection, since the last
 * message may be a tab's goodbye. */
#include <stdlib.h>

#include "host/clock.h"
#include "relay/edge/edge_inner.h"

#define BACKLOG_BYTES_MAX (16u << 20) /* of all connections */
/* The relay stops reading from a connection with this many queued messages. */
#define PAUSE_MESSAGES 8
#define BACKLOG_AT(at) LIST_OWNER(at, struct edge_backlog, heap_index)

/* The queued messages of one connection. It exists only while it has some. */
struct edge_backlog {
    struct socket *socket;
    struct edge_queue queue;
    uint32_t heap_index; /* in e->backlogs */
};

/* Schedules the backlog by the size of its first message. Returns its due time,
 * which is at least `after`. That time is virtual: it only orders the
 * backlogs. */
static uint64_t schedule(struct edge *e, struct edge_backlog *b, uint64_t after)
{
    const struct edge_waiting *m = b->queue.first;
    return fair_put(&e->backlogs, &b->heap_index, sizeof *m + m->n, after);
}

static void set_paused(const struct socket *s, bool paused)
{
    if (s->transport != NULL) {
        edge_socket_pause(s, paused);
    }
}

/* Handles the connection's first message. */
static void handle_first(struct edge *e, struct socket *s)
{
    struct edge_backlog *b = s->backlog;
    struct edge_waiting *m = edge_queue_take(&b->queue);
    e->backlog_bytes -= m->n;
    if (b->queue.first != NULL) {
        (void)schedule(e, b, 0);
    } else {
        set_paused(s, false);
        heap_drop(&e->backlogs.members, &b->heap_index);
        free(b);
        s->backlog = NULL;
    }
    edge_message(e, s, (struct bytes){m->data, m->n}, m->arrival);
    free(m);
}

void edge_backlog_finish(struct edge *e, struct socket *s)
{
    while (s->backlog != NULL) {
        handle_first(e, s);
    }
}

static struct edge_backlog *backlog_of(struct socket *s)
{
    if (s->backlog == NULL) {
        s->backlog = calloc(1, sizeof *s->backlog);
        ASSERT(s->backlog != NULL);
        s->backlog->socket = s;
    }
    return s->backlog;
}

void edge_backlog_put(struct edge *e, struct socket *s, struct bytes in,
                      Pb__CloseCode refusal)
{
    const struct edge_arrival arrival = {.key_fetches =
                                             token_source_fetches(e->o.source),
                                         .refusal = (uint16_t)refusal};
    /* An entry waits behind its connection's older messages, or if this turn's
     * time for input is used up. A refusal only closes the connection, which is
     * too cheap to postpone. */
    const bool waits =
        s->backlog != NULL || (refusal == PB__CLOSE_CODE__CLOSE_NONE &&
                               host_now_us() >= e->input_us + e->slice.us);
    if (waits && e->backlog_bytes + in.n <= BACKLOG_BYTES_MAX) {
        struct edge_backlog *b = backlog_of(s);
        edge_queue_put(&b->queue, in, arrival);
        e->backlog_bytes += in.n;
        e->counts.delayed++;
        if (b->queue.n >= PAUSE_MESSAGES) {
            set_paused(s, true);
        }
        /* The index is 0 for a new backlog, which isn't scheduled yet. */
        if (b->heap_index == 0) {
            (void)schedule(e, b, 0);
        }
        return;
    }
    /* A full backlog drops nothing: the turn just takes longer. The
     * connection's older messages go first. */
    edge_backlog_finish(e, s);
    edge_message(e, s, in, arrival);
}

uint64_t edge_backlog_put_first(struct edge *e, struct socket *s,
                                struct edge_queue older, uint64_t after)
{
    struct edge_backlog *b = backlog_of(s);
    for (struct edge_waiting *m = older.first; m != NULL; m = m->next) {
        e->backlog_bytes += m->n;
    }
    older.last->next = b->queue.first;
    older.last = b->queue.first != NULL ? b->queue.last : older.last;
    older.n += b->queue.n;
    b->queue = older;
    return schedule(e, b, after);
}

void edge_backlog_turn(struct edge *e)
{
    const uint64_t until_us = host_now_us() + e->slice.us;
    for (uint32_t *heap_index = fair_first(&e->backlogs); heap_index != NULL;
         heap_index = host_now_us() < until_us ? fair_first(&e->backlogs)
                                               : NULL) {
        struct socket *s = BACKLOG_AT(heap_index)->socket;
        fair_take(&e->backlogs);
        handle_first(e, s);
        /* The socket of a disconnected client was kept only for its backlog. */
        if (s->transport == NULL && s->backlog == NULL) {
            edge_socket_end(e, s);
        }
    }
}
