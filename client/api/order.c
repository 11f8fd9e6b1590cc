#include "client/api/order.h"

#include <stdlib.h>

#include "client/client.h"
#include "domain/order.h"

/* for the decoded messages, beside the bytes of their fields */
#define DECODED_BYTES 2048

uint64_t order_writer(const struct baton *b, const char *label, const char *key)
{
    const bool labelled = label != NULL && label[0] != '\0';
    return order_name(labelled ? order_name(0, label) : b->writer, key);
}

static Pb__WriteOrder *order_in(const Pb__Command *command)
{
    if (command->op_case == PB__COMMAND__OP_PUT_KEY) {
        return command->put_key->order;
    }
    return command->op_case == PB__COMMAND__OP_POST_MESSAGE
               ? command->post_message->order
               : NULL;
}

bool order_is_open(const Pb__ClientRequest *request)
{
    const Pb__WriteOrder *order =
        request->op_case == PB__CLIENT_REQUEST__OP_COMMAND
            ? order_in(request->command)
            : NULL;
    return order != NULL && order->sequence == 0;
}

void order_stamp(const struct baton *b, struct call *c)
{
    if (!c->ordered || c->sequence == 0) {
        return;
    }
    const size_t memory_n = DECODED_BYTES + c->op_n;
    void *memory = client_alloc(memory_n);
    struct arena arena;
    arena_init(&arena, memory, memory_n);
    const Pb__Command *command =
        codec_decode_command((struct bytes){c->op, c->op_n}, &arena);
    /* A node refuses such a command, too: it has malformed text. */
    if (command == NULL) {
        free(memory);
        return;
    }
    Pb__WriteOrder *order = order_in(command);
    order->source = c->lease;
    order->sequence = c->sequence;
    order->since = b->written_revision;
    order->contend_until_ms = c->lateness.contend_until_ms;
    const size_t n = codec_size(&command->base);
    uint8_t *op = client_alloc(n + 1);
    c->op_n = codec_encode(&command->base, op, n + 1);
    ASSERT(c->op_n == n);
    free(c->op);
    c->op = op;
    free(memory);
}

bool order_is_late(struct baton *b, struct call *c, const Pb__ClientMessage *m)
{
    if (m->result_case != PB__CLIENT_MESSAGE__RESULT_REPLY) {
        return false;
    }
    b->written_revision = max_u64(b->written_revision, m->reply->revision);
    if (!c->ordered || m->reason != REASON_WRITE_LATE) {
        return false;
    }
    order_note_late(&c->lateness, m->reply->detail);
    return true;
}
