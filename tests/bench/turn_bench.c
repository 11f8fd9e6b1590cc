/* turn_bench.c - opens 10,000 sessions in a cluster of three nodes, and looks
 * up their leaders, without network, disk or threads. Shorter phases follow, by
 * HTTP and with access control.
 *
 *     turn_bench
 * tests/cost_test.py counts the nodes' instructions and allocations:
 * unlike times, they hardly vary. */
#include <stdio.h>

#include "domain/access.h"
#include "proto/codec.h"
#include "tests/lab/lab.h"
#include "tests/unit/assert_stub.h"

#define SESSIONS 10000u
#define AT_ONCE  1000u
/* HTTP has one request on each connection. */
#define HTTP_AT_ONCE  50u
#define HTTP_REQUESTS 200u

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

static void answered_http(void *arg, uint64_t ticket, uint32_t status,
                          struct bytes body)
{
    struct answers *a = arg;
    (void)ticket;
    (void)body;
    a->n += status == 200;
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

static void open_lease(struct lab *lab, uint8_t number)
{
    const uint8_t nonce[16] = {number};
    Pb__OpenLease lease = PB__OPEN_LEASE__INIT;
    lease.nonce = codec_binary((struct bytes){nonce, sizeof nonce});
    lease.ttl_ms = 600000;
    Pb__Command command = PB__COMMAND__INIT;
    command.op_case = PB__COMMAND__OP_OPEN_LEASE;
    command.open_lease = &lease;
    order(lab, &command);
    lab_settle(lab);
}

static void change_access(struct lab *lab, uint64_t lease,
                          Pb__ChangeAccess *change)
{
    static uint64_t sequence;
    Pb__Command command = PB__COMMAND__INIT;
    command.lease = lease;
    command.sequence = ++sequence;
    command.op_case = PB__COMMAND__OP_CHANGE_ACCESS;
    command.change_access = change;
    order(lab, &command);
    lab_settle(lab);
}

/* Gives the connection another certificate. */
static void connect_as(struct lab *lab, const char *certificate)
{
    lab_client_close(lab, 1, 1);
    lab_give(lab, 1,
             (struct transport_input){.type = TRANSPORT_CLIENT_OPEN,
                                      .conn = 1,
                                      .body = codec_text(certificate)});
}

/* Afterwards, the client has a role that names its namespace last of three. */
static void secure(struct lab *lab, struct answers *answers)
{
    static char *const spaces[] = {(char *)"jobs", (char *)"shop-*",
                                   (char *)"app"};
    static char *names[] = {(char *)"admin", (char *)"worker"};
    Pb__AccessGrant grants[countof(spaces)];
    Pb__AccessGrant *list[countof(spaces)];
    for (size_t i = 0; i < countof(spaces); i++) {
        pb__access_grant__init(&grants[i]);
        grants[i].namespaces = spaces[i];
        grants[i].verbs = VERB_READ | VERB_REGISTER | VERB_LEAD;
        list[i] = &grants[i];
    }
    connect_as(lab, names[0]);
    answers->lease = 0;
    open_lease(lab, 2);
    Pb__ChangeAccess change = PB__CHANGE_ACCESS__INIT;
    change.change = PB__ACCESS_CHANGE__ACCESS_SET_ROLE;
    change.name = names[1];
    change.grants = list;
    change.n_grants = countof(list);
    change_access(lab, answers->lease, &change);
    for (size_t i = 0; i < countof(names); i++) {
        pb__change_access__init(&change);
        change.change = PB__ACCESS_CHANGE__ACCESS_ADD_IDENTITY;
        change.name = change.certificate = names[i];
        change.roles = &names[i];
        change.n_roles = 1;
        change_access(lab, answers->lease, &change);
    }
    pb__change_access__init(&change);
    change.change = PB__ACCESS_CHANGE__ACCESS_ENABLE;
    change_access(lab, answers->lease, &change);
    connect_as(lab, names[1]);
    answers->lease = 0;
    open_lease(lab, 3);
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

/* The counts before this function and after it are kept apart. */
__attribute__((noinline)) static void next_phase(struct answers *answers)
{
    __asm__ volatile(""); /* so that the call stays */
    answers->n = 0;
}

/* Sends the requests of the users `from` to `to`. */
static void
for_each(struct lab *lab, struct answers *answers, uint64_t from, uint64_t to,
         void (*send)(struct lab *, uint64_t lease, uint64_t number))
{
    for (uint64_t i = from; i <= to; i += AT_ONCE) {
        lab_gather(lab, 1, true);
        for (uint64_t j = i; j < i + AT_ONCE; j++) {
            send(lab, answers->lease, j);
        }
        lab_gather(lab, 1, false);
        lab_settle(lab);
    }
    ASSERT(answers->n == to - from + 1);
    next_phase(answers);
}

static void look_up_by_http(struct lab *lab, struct answers *answers,
                            raft_id node)
{
    for (uint32_t i = 1; i <= HTTP_REQUESTS; i += HTTP_AT_ONCE) {
        lab_gather(lab, node, true);
        for (uint32_t j = i; j < i + HTTP_AT_ONCE; j++) {
            char path[64];
            (void)snprintf(path, sizeof path, "/v1/leader/app/user-%u", j);
            lab_give(lab, node,
                     (struct transport_input){.type = TRANSPORT_HTTP,
                                              .conn = j,
                                              .body = codec_text(path)});
        }
        lab_gather(lab, node, false);
        lab_settle(lab);
    }
    ASSERT(answers->n == HTTP_REQUESTS);
    next_phase(answers);
}

int main(void)
{
    static struct lab lab;
    struct answers answers = {.lease = 0};
    lab_init(&lab, 3,
             &(struct lab_listener){
                 .arg = &answers, .client = answered, .http = answered_http});
    struct registry_limits *limits = &lab.options.registry_limits;
    limits->groups_n = limits->devices_n = limits->sessions_n = 4 * SESSIONS;
    limits->scope_extras_n = limits->session_extras_n = 4 * SESSIONS;
    limits->window_blocks_n = 4 * SESSIONS;
    lab.commands = COMMAND_VERSION;
    lab.options.pending_max = 4096;
    lab.options.reads_max = 4096;
    lab.options.entries_n = 8192;
    for (raft_id id = 1; id <= 3; id++) {
        ASSERT(lab_start(&lab, id));
    }
    lab_run(&lab, 5000);
    open_lease(&lab, 1);
    for_each(&lab, &answers, 1, SESSIONS, open_session);
    for_each(&lab, &answers, 1, SESSIONS, look_up);
    look_up_by_http(&lab, &answers, 1);
    look_up_by_http(&lab, &answers, 2);
    /* The checkpoint ends during these opens, so the later ones have none. */
    const uint64_t more = SESSIONS + AT_ONCE;
    for_each(&lab, &answers, SESSIONS + 1, more, open_session);
    secure(&lab, &answers);
    next_phase(&answers);
    for_each(&lab, &answers, more + 1, more + AT_ONCE, open_session);
    for_each(&lab, &answers, 1, AT_ONCE, look_up);
    lab_fini(&lab);
    return 0;
}
