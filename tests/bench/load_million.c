/* load_million.c - the devices of users who have their settings (fill.h).
 *
 *     load million RELAY,... SECRET_FILE NAMESPACE FIRST STEP USERS DEVICES
 *
 * The users have the numbers FIRST, FIRST + STEP and so on, and one or two
 * DEVICES each. The devices take the relays in turn. The program prints
 * {"connected":N} when each device leads itself and has all its settings. Then
 * it answers pings until a line comes to stdin:
 *
 *     SAMPLES
 *
 * Users with two devices then take turns. In a turn, the leading device either
 * writes a setting or leaves, and the time runs until the other device has the
 * value or leads. A line of JSON has the times of SAMPLES turns of each kind,
 * and the number of sessions and connections that were lost so far. With one
 * device, SAMPLES must be 0. The program ends with stdin. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/bench/fill.h"
#include "tests/bench/fleet.h"
#include "tests/bench/load_device.h"

/* Devices between dial and settings, as in load_group.c. */
#define ARRIVING_MAX 100
/* A turn begins by the clock, not after the previous one. So a stall counts for
 * each user whose turn falls into it. */
#define TURN_US 10000u

enum turn {
    TURN_WRITE,
    TURN_LEAVE,
    TURN_RETURN, /* the device that left opens a tab again */
    TURN_NONE,
};

struct client {
    struct ws ws;
    struct load_device device;
    uint32_t keys_n;
    bool ready;
};

struct user {
    enum turn turn;
    uint32_t turns_n;
    uint32_t leader; /* a client's index; clients_n: none */
    uint32_t actor;  /* the client that began the turn */
    uint64_t write_id;
    uint64_t begun_us;
};

struct samples {
    uint64_t *us;
    uint32_t begun_n;
    uint32_t n;
};

static size_t relays_n;
static struct client *clients;
static uint32_t clients_n;
static uint32_t dialed_n;
static uint32_t ready_n;
static uint32_t lost_n;
static struct user *users;
static uint32_t devices_n;
static uint64_t now_us;
/* The current run. */
static bool running;
static struct samples samples[TURN_LEAVE + 1];
static uint32_t wanted_n;
static uint32_t next_user;
static uint64_t next_us;

/* --- turns ---------------------------------------------------------------- */

static void write_setting(struct user *u)
{
    uint8_t value = (uint8_t)('0' + u->turns_n % 10);
    u->write_id = now_us;
    Pb__TabPut put = PB__TAB_PUT__INIT;
    put.key = (char *)"prefs/k0";
    put.value = codec_binary((struct bytes){&value, 1});
    put.id = u->write_id;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.id = u->turns_n + 1;
    frame.op_case = PB__TAB_FRAME__OP_PUT;
    frame.put = &put;
    load_device_say(&clients[u->actor].ws, &frame);
}

static void leave(struct user *u)
{
    Pb__TabLeave tab = PB__TAB_LEAVE__INIT;
    tab.tab = 1;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_LEAVE;
    frame.leave = &tab;
    u->leader = clients_n;
    load_device_say(&clients[u->actor].ws, &frame);
}

static void begin_turn(struct user *u)
{
    if (u->turn != TURN_NONE || u->leader == clients_n) {
        return;
    }
    const enum turn turn = u->turns_n++ % 2 == 0 ? TURN_WRITE : TURN_LEAVE;
    if (samples[turn].begun_n == wanted_n) {
        return;
    }
    samples[turn].begun_n++;
    u->turn = turn;
    u->actor = u->leader;
    u->begun_us = load_now_us();
    if (turn == TURN_WRITE) {
        write_setting(u);
    } else {
        leave(u);
    }
}

static void end_turn(struct user *u, enum turn next)
{
    struct samples *s = &samples[u->turn];
    ASSERT(s->n < s->begun_n);
    s->us[s->n++] = now_us - u->begun_us;
    u->turn = next;
}

/* --- messages of the relay ------------------------------------------------ */

static void subscribe(struct client *c)
{
    Pb__TabSubscribe whole = PB__TAB_SUBSCRIBE__INIT;
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_SUBSCRIBE;
    frame.subscribe = &whole;
    c->keys_n = 0;
    load_device_say(&c->ws, &frame);
}

static void take_shared(uint32_t i, const Pb__Shared *shared)
{
    struct user *u = &users[i / devices_n];
    clients[i].keys_n += (uint32_t)shared->n_keys;
    if (shared->revision != 0 && clients[i].keys_n < FILL_KEYS_N) {
        load_fail("a user lacks settings", "run load fill first");
    }
    for (size_t k = 0; k < shared->n_keys; k++) {
        if (u->turn == TURN_WRITE && i != u->actor &&
            shared->keys[k]->id == u->write_id) {
            end_turn(u, TURN_NONE);
        }
    }
}

static void take_epoch(uint32_t i, Pb__Level level)
{
    struct user *u = &users[i / devices_n];
    if (level == PB__LEVEL__LEVEL_GROUP) {
        u->leader = i;
    }
    if (u->turn == TURN_LEAVE && u->leader != clients_n) {
        end_turn(u, TURN_RETURN);
        load_device_open(&clients[u->actor].device, &clients[u->actor].ws);
    } else if (u->turn == TURN_RETURN && i == u->actor) {
        u->turn = TURN_NONE;
    }
}

static void take_state(uint32_t i, const Pb__TabState *state)
{
    const struct user *u = &users[i / devices_n];
    const bool has_left =
        i == u->actor && (u->turn == TURN_LEAVE || u->turn == TURN_RETURN);
    if (state->session == 0 && !has_left) {
        lost_n++;
        load_device_open(&clients[i].device, &clients[i].ws);
    }
}

static void look_at(struct client *c)
{
    if (c->ready || !c->device.granted[0] || c->keys_n < FILL_KEYS_N) {
        return;
    }
    c->ready = true;
    if (++ready_n == clients_n) {
        printf("{\"connected\":%" PRIu32 "}\n", ready_n);
        (void)fflush(stdout);
    }
}

static void take_frame(uint32_t i, const Pb__RelayFrame *frame)
{
    struct client *c = &clients[i];
    if (frame->re != 0 && frame->status != PB__STATUS__OK) {
        load_fail("a write was refused", frame->message);
    }
    if (load_device_answer(&c->device, &c->ws, frame, now_us / 1000)) {
        take_epoch(i, frame->grant->level);
    } else if (frame->body_case == PB__RELAY_FRAME__BODY_WELCOME) {
        subscribe(c);
    } else if (frame->body_case == PB__RELAY_FRAME__BODY_SHARED) {
        take_shared(i, frame->shared);
    } else if (frame->body_case == PB__RELAY_FRAME__BODY_STATE) {
        take_state(i, frame->state);
    }
    look_at(c);
}

static void dial(uint32_t i)
{
    if (!fleet_dial(i, &clients[i].ws, i % relays_n)) {
        load_fail("can't connect", "no socket is available");
    }
}

static void take(uint32_t i, struct ws *w, enum ws_result event,
                 struct bytes message)
{
    now_us = load_now_us();
    if (event == WS_OPENED) {
        load_device_hello(&clients[i].device, w, now_us / 1000);
    } else if (event == WS_MESSAGE) {
        take_frame(i, load_device_read(message));
    } else if (devices_n == 1 && lost_n < clients_n) {
        lost_n++;
        ws_close(w);
        dial(i);
    } else {
        char code[8];
        (void)snprintf(code, sizeof code, "%u", w->code);
        load_fail("a connection was closed", code);
    }
}

static struct ws *find(uint32_t i, int fd)
{
    return clients[i].ws.fd == fd ? &clients[i].ws : NULL;
}

/* --- the loop ------------------------------------------------------------- */

/* Reads the next run from stdin. Returns false at its end. */
static bool take_order(void)
{
    char line[32] = "";
    if (fgets(line, sizeof line, stdin) == NULL) {
        return false;
    }
    wanted_n = (uint32_t)strtoul(line, NULL, 10);
    ASSERT(ready_n == clients_n && !running);
    ASSERT(wanted_n == 0 || devices_n == 2);
    for (size_t k = 0; k < countof(samples); k++) {
        free(samples[k].us);
        samples[k] =
            (struct samples){.us = load_alloc(wanted_n + 1, sizeof(uint64_t))};
    }
    running = true;
    next_us = now_us;
    return true;
}

static void print_samples(const char *name, struct samples *s)
{
    const size_t last = s->n == 0 ? 0 : s->n - 1;
    load_sort(s->us, s->n);
    printf("\"%s\":{\"p50_us\":%" PRIu64 ",\"p99_us\":%" PRIu64 "},", name,
           s->us[last / 2], s->us[last * 99 / 100]);
}

static void go_on(void)
{
    while (dialed_n < min_u64(clients_n, ready_n + ARRIVING_MAX)) {
        dial(dialed_n++);
    }
    for (; running && next_us <= now_us; next_us += TURN_US) {
        begin_turn(&users[next_user]);
        next_user = (next_user + 1) % (clients_n / devices_n);
    }
    if (running && samples[TURN_WRITE].n == wanted_n &&
        samples[TURN_LEAVE].n == wanted_n) {
        running = false;
        printf("{");
        print_samples("write", &samples[TURN_WRITE]);
        print_samples("succession", &samples[TURN_LEAVE]);
        printf("\"lost\":%" PRIu32 "}\n", lost_n);
        (void)fflush(stdout);
    }
}

/* `words`: the arguments from NAMESPACE on. */
static void make_users(char **words)
{
    const uint32_t first = (uint32_t)strtoul(words[1], NULL, 10);
    const uint32_t step = (uint32_t)strtoul(words[2], NULL, 10);
    const uint64_t users_n = strtoul(words[3], NULL, 10);
    devices_n = (uint32_t)strtoul(words[4], NULL, 10);
    if (users_n == 0 || users_n > WS_CLIENTS_MAX / 2 || devices_n == 0 ||
        devices_n > 2) {
        load_fail("usage", "expected 1 to 500,000 users with 1 or 2 devices");
    }
    clients_n = (uint32_t)users_n * devices_n;
    clients = load_alloc(clients_n, sizeof *clients);
    users = load_alloc(users_n, sizeof *users);
    for (uint32_t i = 0; i < clients_n; i++) {
        load_device_init(&clients[i].device, i, first + i / devices_n * step);
        clients[i].device.namespace_name = words[0];
        clients[i].device.user_prefix = "user-";
        users[i / devices_n] =
            (struct user){.turn = TURN_NONE, .leader = clients_n};
    }
}

int million_run(int argc, char **argv)
{
    if (argc != 8) {
        load_fail("usage", "load million RELAY,... SECRET_FILE NAMESPACE FIRST "
                           "STEP USERS DEVICES");
    }
    relays_n = fleet_begin(
        argv[1], (struct ws_target){.path = "/ws", .protocol = "baton.v1"},
        (struct fleet_hooks){find, take});
    fleet_watch_stdin();
    load_device_begin(argv[2]);
    make_users(argv + 3);
    for (;;) {
        const bool has_order = fleet_turn();
        now_us = load_now_us();
        if (has_order && !take_order()) {
            return 0;
        }
        go_on();
    }
}
