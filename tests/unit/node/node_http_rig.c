#include "tests/unit/node/node_http_rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/unit/session/registry_kit.h"

#define ANSWER_BYTES (2u << 20)

struct rig *rig;

static void on_http(void *arg, uint64_t ticket, uint32_t status,
                    struct bytes body)
{
    (void)arg;
    assert_true(body.n < ANSWER_BYTES);
    rig->status = status;
    rig->ticket = ticket;
    rig->answers++;
    rig->answers_bytes += body.n;
    memcpy(rig->body, body.data, body.n);
    rig->body[body.n] = 0;
}

static void on_client(void *arg, raft_id node, uint64_t conn, struct bytes body)
{
    static uint8_t memory[1 << 16];
    struct arena arena;
    (void)arg;
    (void)node;
    arena_init(&arena, memory, sizeof memory);
    Pb__ClientMessage *m = codec_decode_message(body, &arena);
    assert_non_null(m);
    rig->client_status = (uint32_t)m->status;
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_REPLY) {
        assert_int_equal(conn, 1);
        rig->reply_id = m->reply->id;
    }
}

static void on_end(void *arg, raft_id node, const char *why)
{
    (void)arg;
    fail_msg("node %u ended: %s", node, why);
}

void begin_turn(void)
{
    struct store_event event;
    rig->answers = 0;
    rig->answers_bytes = 0;
    turn_begin(rig->node, rig->place->now_ms, lab_wall_ms(rig->place));
    while (store_next(rig->place->store, &event)) {
        turn_store(rig->node, &event);
    }
}

void turn(const struct transport_input *input)
{
    rig->answers = 0;
    rig->answers_bytes = 0;
    if (input != NULL) {
        lab_give(&rig->lab, 1, *input);
    } else {
        lab_stall(&rig->lab, 1, 0);
    }
}

void run(uint64_t ms)
{
    lab_run(&rig->lab, ms);
}

uint32_t get(const char *path)
{
    static uint64_t tickets;
    const struct transport_input input = {
        .type = TRANSPORT_HTTP, .conn = ++tickets, .body = codec_text(path)};
    rig->status = 0;
    rig->body[0] = 0;
    turn(&input);
    if (rig->status == 0) {
        run(300);
    }
    assert_int_not_equal(rig->status, 0);
    assert_int_equal(rig->ticket, tickets);
    return rig->status;
}

struct transport_input frame_of(uint64_t conn, Pb__ClientRequest *request)
{
    static uint8_t frame[4096];
    uint8_t correlation[16] = {1};
    request->version = PROTOCOL_VERSION;
    request->correlation_id =
        codec_binary((struct bytes){correlation, sizeof correlation});
    size_t n = codec_encode(&request->base, frame, sizeof frame);
    assert_true(n > 0);
    return (struct transport_input){
        .type = TRANSPORT_CLIENT_FRAME, .conn = conn, .body = {frame, n}};
}

void ask(uint64_t lease, Pb__Command *command)
{
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    command->lease = lease;
    command->sequence = lease == 0 ? 0 : ++rig->sequence;
    request.id = 1;
    request.op_case = PB__CLIENT_REQUEST__OP_COMMAND;
    request.command = command;
    const struct transport_input input = frame_of(1, &request);
    turn(&input);
}

/* Returns the id that the command has made. */
static uint64_t call(uint64_t lease, Pb__Command *command)
{
    rig->reply_id = 0;
    ask(lease, command);
    run(50);
    assert_int_equal(rig->client_status, PB__STATUS__OK);
    assert_int_not_equal(rig->reply_id, 0);
    return rig->reply_id;
}

uint64_t open_lease(void)
{
    uint8_t nonce[16] = {3};
    Pb__Command c = PB__COMMAND__INIT;
    Pb__OpenLease m = PB__OPEN_LEASE__INIT;
    m.nonce = codec_binary((struct bytes){nonce, sizeof nonce});
    m.ttl_ms = 600000;
    m.label = (char *)(uintptr_t)"relay-1";
    c.op_case = PB__COMMAND__OP_OPEN_LEASE;
    c.open_lease = &m;
    return call(0, &c);
}

Pb__Command *open_command(const char *text)
{
    static uint8_t secret[16] = {7};
    static struct kit_path path;
    static Pb__Command c;
    static Pb__OpenSession m = PB__OPEN_SESSION__INIT;
    kit_path(&path, text);
    m.path = &path.path;
    m.tab = path.tab;
    m.secret = codec_binary((struct bytes){secret, sizeof secret});
    pb__command__init(&c);
    c.op_case = PB__COMMAND__OP_OPEN_SESSION;
    c.open_session = &m;
    return &c;
}

uint64_t open_session(uint64_t lease, const char *text)
{
    return call(lease, open_command(text));
}

int make_rig(void **state)
{
    (void)state;
    const struct lab_listener listener = {
        .client = on_client, .http = on_http, .ended = on_end};
    rig = calloc(1, sizeof *rig);
    assert_non_null(rig);
    rig->body = malloc(ANSWER_BYTES);
    lab_init(&rig->lab, 1, &listener);
    rig->lab.options.registry_limits = (struct registry_limits)KIT_LIMITS;
    rig->lab.options.watches_max = 64;
    assert_true(lab_start(&rig->lab, 1));
    rig->place = lab_node(&rig->lab, 1);
    rig->node = rig->place->real;
    return 0;
}

int drop_rig(void **state)
{
    (void)state;
    lab_fini(&rig->lab);
    free(rig->body);
    free(rig);
    return 0;
}

bool has(const char *text)
{
    return strstr(rig->body, text) != NULL;
}
