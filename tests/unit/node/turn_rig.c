#include "tests/unit/node/turn_rig.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/codec.h"

struct turns turns;
static uint64_t sequence; /* all leases share one count */

static void answered(void *arg, raft_id node, uint64_t conn, struct bytes body)
{
    static uint8_t memory[2 << 20];
    struct arena arena;
    (void)arg;
    (void)node;
    arena_init(&arena, memory, sizeof memory);
    const Pb__ClientMessage *m = codec_decode_message(body, &arena);
    assert_non_null(m);
    turns.answers_n[conn] += m->status == PB__STATUS__OK;
    turns.busy_n += m->status == PB__STATUS__BUSY;
    if (conn == LISTER &&
        m->result_case == PB__CLIENT_MESSAGE__RESULT_SESSIONS) {
        for (size_t i = 0; i < m->sessions->n_sessions; i++) {
            turns.listed[turns.listed_n++] = m->sessions->sessions[i]->session;
        }
        turns.next_page = m->sessions->next;
    }
    if (conn != 1) {
        return;
    }
    assert_int_equal(m->status, PB__STATUS__OK);
    if (m->result_case == PB__CLIENT_MESSAGE__RESULT_SNAPSHOT) {
        assert_false(m->snapshot->last);
        turns.saved_index = m->snapshot->index;
    } else {
        turns.ids[turns.ids_n++] = m->reply->id;
    }
}

static void logged(void *arg, raft_id node, int level, const char *line)
{
    (void)arg;
    (void)node;
    (void)level;
    const char *rows = strstr(line, " rows=");
    if (strstr(line, "checkpoint index=") == line && rows != NULL) {
        turns.largest_rows =
            max_u64(turns.largest_rows, strtoull(rows + 6, NULL, 10));
    }
}

int turns_start(void **state)
{
    lab_init(&turns.lab, 1,
             &(struct lab_listener){.client = answered, .log = logged});
    struct registry_limits *limits = &turns.lab.options.registry_limits;
    limits->groups_n = limits->devices_n = limits->sessions_n = 4 * SESSIONS;
    limits->scope_extras_n = limits->session_extras_n = 4 * SESSIONS;
    limits->window_blocks_n = limits->leases_n = 4096;
    turns.lab.options.pending_max = turns.lab.options.bulk_entries = 8192;
    turns.lab.options.entries_n = 16384;
    turns.lab.options.commands_held = *state != NULL ? *(uint32_t *)*state : 0;
    turns.lab.options.watches_max =
        turns.lab.options.watches_per_connection_max = 256;
    sequence = 0;
    turns.devices_n = 0;
    turns.replaces = false;
    assert_true(lab_start(&turns.lab, 1));
    lab_run(&turns.lab, 3000);
    return 0;
}

int turns_end(void **state)
{
    (void)state;
    lab_fini(&turns.lab);
    return 0;
}

void turns_gather(void)
{
    turns.ids_n = 0;
    turns.busy_n = 0;
    memset(turns.answers_n, 0, sizeof turns.answers_n);
    lab_gather(&turns.lab, 1, true);
}

void turns_settle(void)
{
    lab_gather(&turns.lab, 1, false);
    lab_settle(&turns.lab);
}

void turns_ask(uint64_t conn, Pb__ClientRequest *request)
{
    static const uint8_t correlation[16];
    static uint64_t id;
    uint8_t body[512];
    request->version = PROTOCOL_VERSION;
    request->id = ++id;
    request->correlation_id =
        codec_binary((struct bytes){correlation, sizeof correlation});
    const size_t n = codec_encode(&request->base, body, sizeof body);
    lab_client(&turns.lab, 1, conn, (struct bytes){body, n});
}

void turns_command(uint64_t lease, Pb__Command *c)
{
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    c->lease = lease;
    c->sequence = lease == 0 ? 0 : ++sequence;
    c->first_outstanding = c->sequence;
    request.op_case = PB__CLIENT_REQUEST__OP_COMMAND;
    request.command = c;
    turns_ask(1, &request);
}

uint64_t turns_open_leases(uint32_t n, uint32_t ttl_ms)
{
    turns_gather();
    for (uint32_t i = 0; i < n; i++) {
        const uint64_t nonce[2] = {1, ++sequence};
        Pb__OpenLease open = PB__OPEN_LEASE__INIT;
        Pb__Command c = PB__COMMAND__INIT;
        open.nonce =
            codec_binary((struct bytes){(const uint8_t *)nonce, sizeof nonce});
        open.ttl_ms = ttl_ms;
        c.op_case = PB__COMMAND__OP_OPEN_LEASE;
        c.open_lease = &open;
        turns_command(0, &c);
    }
    turns_settle();
    assert_int_equal(turns.ids[n - 1], turns.ids[0] + n - 1);
    return turns.ids[0];
}

void turns_ask_sessions(uint64_t first_lease, uint32_t leases_n, uint32_t n)
{
    static const uint8_t secret[16] = {7};
    turns_gather();
    for (uint32_t i = 0; i < n; i++) {
        char device[32];
        (void)snprintf(device, sizeof device, "d%u", turns.devices_n++);
        Pb__Path path = PB__PATH__INIT;
        Pb__OpenSession open = PB__OPEN_SESSION__INIT;
        Pb__Command c = PB__COMMAND__INIT;
        path.namespace_ = (char *)"ns";
        path.group = (char *)"g";
        path.device = device;
        open.path = &path;
        open.tab = (char *)"t";
        open.replace = turns.replaces;
        open.secret = codec_binary((struct bytes){secret, sizeof secret});
        c.op_case = PB__COMMAND__OP_OPEN_SESSION;
        c.open_session = &open;
        turns_command(first_lease + i % leases_n, &c);
    }
}

const struct node *turns_node(void)
{
    return lab_node(&turns.lab, 1)->real;
}
