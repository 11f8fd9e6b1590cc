/* turn_bench.c - opens 10,000 sessions in a cluster of three nodes, and looks
 * up their leaders, without network, disk or threads.
 *
 *     turn_bench
 *
 * tests/cost_test.py counts the nodes' instructions and allocations:
 * unlike times, they hardly vary. */
#include <stdio.h>

#include "proto/codec.h"
#include "tests/lab/lab.h"
#include "tests/unit/assert_stub.h"

#define SESSIONS 10000u
#define AT_ONCE  1000u

struct answers {
    uint64_t lease;
    uint32_t n;
};

static void answered(void *arg, raft_id node, uint64_t conn, struct bytes body)
{
    static uint8_t memory[65536];
    struct answers *a = arg;
    struct arena arena;
    (void)node;
    (void)conn;
    arena_init(&arena, memory, sizeof memory);
    const Pb__ClientMessage *m = codec_decode_message(body, &arena);
    ASSERT(m != NULL);
    ASSERT(m->status == PB__STATUS__OK);
    a->n += a->lease != 0;
    a->lease = a->lease != 0 ? a->lease : m->reply->id;
}

static void ask(struct lab *lab, Pb__ClientRequest *request)
{
    static uint64_t id;
    static const uint8_t correlation[16];
    uint8_t body[1024];
    request->version = PROTOCOL_VERSION;
    request->id = ++id;
    request->correlation_id =
        codec_binary((struct bytes){correlation, sizeof correlation});
    request->timeout_ms = 10000;
    size_t n = codec_encode(&request->base, body, sizeof body);
    ASSERT(n > 0);
    lab_client(lab, 1, 1, (struct bytes){body, n});
}

static void order(struct lab *lab, Pb__Command *command)
{
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    request.op_case = PB__CLIENT_REQUEST__OP_COMMAND;
    request.command = command;
    command->version = COMMAND_VERSION;
    ask(lab, &request);
}

static void open_lease(struct lab *lab)
{
    static const uint8_t nonce[16] = {1};
    Pb__OpenLease lease = PB__OPEN_LEASE__INIT;
    lease.nonce = codec_binary((struct bytes){nonce, sizeof nonce});
    lease.ttl_ms = 600000;
    Pb__Command command = PB__COMMAND__INIT;
    command.op_case = PB__COMMAND__OP_OPEN_LEASE;
    command.open_lease = &lease;
    order(lab, &command);
}

/* Each session is a device of its own user. */
static Pb__Path user_of(uint64_t number, char name[32])
{
    Pb__Path path = PB__PATH__INIT;
    (void)snprintf(name, 32, "user-%llu", (unsigned long long)number);
    path.namespace_ = (char *)"app";
    path.group = name;
    return path;
}

static void open_session(struct lab *lab, uint64_t lease, uint64_t number)
{
    static const uint8_t secret[16] = {7};
    char user[32];
    Pb__Path path = user_of(number, user);
    path.device = (char *)"laptop";
    Pb__OpenSession session = PB__OPEN_SESSION__INIT;
    session.path = &path;
    session.tab = (char *)"tab";
    session.secret = codec_binary((struct bytes){secret, sizeof secret});
    Pb__Command command = PB__COMMAND__INIT;
    command.lease = lease;
    command.sequence = number;
    command.first_outstanding = number - (number - 1) % AT_ONCE;
    command.op_case = PB__COMMAND__OP_OPEN_SESSION;
    command.open_session = &session;
    order(lab, &command);
}

static void look_up(struct lab *lab, uint64_t lease, uint64_t number)
{
    char user[32];
    Pb__Path path = user_of(number, user);
    Pb__GetLeader leader = PB__GET_LEADER__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    (void)lease;
    leader.scope = &path;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_LEADER;
    request.get_leader = &leader;
    ask(lab, &request);
}

static void for_each(struct lab *lab, struct answers *answers,
                     void (*send)(struct lab *, uint64_t lease,
                                  uint64_t number))
{
    answers->n = 0;
    for (uint64_t i = 1; i <= SESSIONS; i += AT_ONCE) {
        lab_gather(lab, 1, true);
        for (uint64_t j = i; j < i + AT_ONCE; j++) {
            send(lab, answers->lease, j);
        }
        lab_gather(lab, 1, false);
        lab_settle(lab);
    }
    ASSERT(answers->n == SESSIONS);
}

/* The counts before this function and after it are kept apart. */
__attribute__((noinline)) static void look_up_all(struct lab *lab,
                                                  struct answers *answers)
{
    for_each(lab, answers, look_up);
}

int main(void)
{
    static struct lab lab;
    struct answers answers = {.lease = 0};
    lab_init(&lab, 3,
             &(struct lab_listener){.arg = &answers, .client = answered});
    struct registry_limits *limits = &lab.options.registry_limits;
    limits->groups_n = limits->devices_n = limits->sessions_n = 4 * SESSIONS;
    limits->scope_extras_n = limits->session_extras_n = 4 * SESSIONS;
    limits->window_blocks_n = 4 * SESSIONS;
    lab.options.pending_max = 4096;
    lab.options.reads_max = 4096;
    lab.options.entries_n = 8192;
    for (raft_id id = 1; id <= 3; id++) {
        ASSERT(lab_start(&lab, id));
    }
    lab_run(&lab, 5000);
    open_lease(&lab);
    lab_settle(&lab);
    for_each(&lab, &answers, open_session);
    look_up_all(&lab, &answers);
    lab_fini(&lab);
    return 0;
}
