#include "node/reads/node_save.h"

#include "node/node_state.h"

#define PIN_MS 10000u

bool node_saves(const struct node *n)
{
    return n->saving.conn != 0 && n->now_ms < n->saving.until_ms;
}

void node_save_closed(struct node *n, uint64_t conn)
{
    if (n->saving.conn == conn) {
        n->saving.conn = 0;
        n->saving.reading = false;
    }
}

/* Makes sure that the offered checkpoint has the revision `seen`. */
static struct refusal begin(struct node *n, uint64_t seen)
{
    seen = max_u64(seen, 1);
    if (n->applied < seen) {
        return (struct refusal){BATON_UNAVAILABLE, REASON_BEHIND,
                                (int64_t)n->applied};
    }
    if (node_checkpoint_last(n)->pos.index < seen) {
        node_checkpoint_early(n);
    }
    const bool has = node_checkpoint_offered(n)->pos.index >= seen;
    return (struct refusal){has ? BATON_OK : BATON_BUSY, REASON_NONE, 0};
}

static struct refusal read_page(struct node *n, uint64_t conn,
                                const Pb__ClientRequest *request)
{
    const Pb__GetSnapshot *get = request->get_snapshot;
    struct saving *s = &n->saving;
    struct refusal result = {BATON_OK, REASON_NONE, 0};
    if (get->after.len > STORE_ROW_KEY_BYTES_MAX) {
        return (struct refusal){BATON_INVALID, REASON_OP, 0};
    }
    if (node_saves(n) && (s->conn != conn || s->reading)) {
        return (struct refusal){BATON_BUSY, REASON_NONE, 0};
    }
    node_save_closed(n, s->conn);
    if (get->checkpoint == 0) {
        result = begin(n, get->seen);
    } else if (get->checkpoint != node_checkpoint_offered(n)->pos.index) {
        result.status = BATON_CONFLICT;
    }
    if (result.status == BATON_OK) {
        *s = (struct saving){.conn = conn,
                             .until_ms = n->now_ms + PIN_MS,
                             .reading = true,
                             .id = request->id,
                             .hash = node_checkpoint_offered(n)->hash,
                             .serial = s->serial + 1};
        store_read_rows(n->store, TAG(TAG_SAVE, s->serial),
                        node_checkpoint_offered(n)->pos.index,
                        codec_bytes(get->after),
                        (uint32_t)n->options.watch_space_bytes);
    }
    return result;
}

void node_save_request(struct node *n, uint64_t conn,
                       const Pb__ClientRequest *request)
{
    const Pb__GetSnapshot *get = request->get_snapshot;
    if (get->confirm) {
        const struct read read = {.kind = READ_REVISION,
                                  .conn = conn,
                                  .id = request->id,
                                  .deadline_ms = node_deadline_of(n, request),
                                  .received_ms = n->now_ms};
        node_read_request(n, &read, NULL);
    } else if (get->events != NULL) {
        node_history_request(n, conn, request);
    } else {
        const struct refusal result = read_page(n, conn, request);
        if (result.status != BATON_OK) {
            answer_refuse(n, conn, request->id, result);
        }
    }
}

static void send_page(struct node *n, const struct saving *to,
                      const struct store_event *event)
{
    Pb__ClientMessage m;
    Pb__SnapshotChunk chunk = PB__SNAPSHOT_CHUNK__INIT;
    arena_reset(&n->answer);
    Pb__Row *all = arena_alloc(&n->answer, event->records_n * sizeof *all);
    chunk.rows = arena_alloc(&n->answer, event->records_n * sizeof(void *));
    ASSERT(all != NULL && chunk.rows != NULL);
    for (uint32_t i = 0; i < event->records_n; i++) {
        pb__row__init(&all[i]);
        all[i].key = codec_binary(event->records[i].key);
        all[i].value = codec_binary(event->records[i].value);
        chunk.rows[chunk.n_rows++] = &all[i];
    }
    chunk.index = event->checkpoint.pos.index;
    chunk.hash = to->hash;
    chunk.last = event->end;
    const struct store_checkpoint *offered = node_checkpoint_offered(n);
    chunk.config = codec_binary(offered->config);
    chunk.config_index = offered->config_index;
    answer_init(n, &m, to->id);
    m.result_case = PB__CLIENT_MESSAGE__RESULT_SNAPSHOT;
    m.snapshot = &chunk;
    (void)answer_send(n, to->conn, &m);
}

void node_save_rows(struct node *n, const struct store_event *event)
{
    const struct saving asked = n->saving;
    if (!asked.reading || TAG_ID(event->tag) != asked.serial) {
        return;
    }
    n->saving.reading = false;
    if (event->gone || event->end) {
        node_save_closed(n, asked.conn);
    }
    if (event->gone) {
        answer_refuse(n, asked.conn, asked.id,
                      (struct refusal){BATON_CONFLICT, REASON_NONE, 0});
    } else {
        send_page(n, &asked, event);
    }
}
