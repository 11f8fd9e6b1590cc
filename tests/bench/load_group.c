/* load_group.c - groups of clients that send each other messages, through
 * relays or through the servers that rivals.mjs compares them with.
 *
 *     load group KIND SERVER,... CLIENTS GROUP_N [SECRET_FILE [N]]
 *
 * KIND is baton, room, ws or socket.io. With baton, a group is a user. With
 * room, it is a shared room of so many users, and a client is ready once it
 * knows all of them.
 *
 * SERVER is IPV4:PORT. A list that begins with wss:// uses TLS. With several
 * servers, the clients of a group connect to different ones. N of them dial in
 * a second; without it, as many as the servers take. The program prints
 * {"connected":N} when every client got an answer to its hello. Then it is idle
 * until a line comes to stdin:
 *
 *     GROUPS SECONDS
 *
 * In each of GROUPS groups, one client then sends a message to the others, and
 * the next one as soon as all have received it. A line of JSON reports the
 * number of messages and their latency. A group of one (baton only) is a device
 * with two tabs. If GROUPS exceeds their number, groups have several senders.
 * The program ends with stdin. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/codec.h"
#include "tests/bench/fleet.h"
#include "tests/bench/load_device.h"

#define ARRIVALS_A_TURN 20
/* Clients between dial and welcome. Thousands of handshakes at once would count
 * in the memory of idle connections. */
#define ARRIVING_MAX  100
#define MESSAGE_BYTES 64
#define SEQ_DIGITS    8
#define LOST_NS       1000000000u

struct client {
    struct ws ws;
    struct load_device device; /* only for relays */
    struct load_device member; /* only in a room */
    uint32_t known_n;          /* devices in its view of the room */
    bool arrived;
    bool ready;
};

/* A sender in its group. */
struct group {
    uint64_t said_ns; /* 0: no message is under way */
    uint32_t seq;
    uint32_t heard_n; /* number of clients that received the message */
};

enum heard {
    HEARD_NOTHING,
    HEARD_ARRIVAL, /* it isn't ready yet, but needs the others for that */
    HEARD_WELCOME,
    HEARD_MESSAGE,
};

/* One protocol. hear() narrows `in` to the message of another client. */
struct kind {
    const char *name;
    struct ws_target target;
    void (*hello)(uint32_t i);
    enum heard (*hear)(uint32_t i, struct bytes *in);
    void (*say)(uint32_t i, struct bytes message);
};

static size_t servers_n;
static const struct kind *kind;
static struct client *clients;
static uint32_t clients_n;
static uint32_t dialed_n;
static uint64_t dials_a_second; /* 0: no limit */
static uint64_t started_ns;
static uint32_t arrived_n;
static uint32_t ready_n;
static struct group *groups;
static uint32_t group_n;
static uint64_t now_ns;
/* Results of the current run. */
static uint64_t *times_us;
static size_t times_n;
static size_t times_max;
static uint32_t active_n;
static uint32_t warm_n; /* groups whose first message reached every client */
static uint32_t lost_n;
static uint64_t begun_ns; /* 0: some groups aren't warm yet */
static uint64_t ends_ns;
static uint64_t seconds;

/* --- relays --------------------------------------------------------------- */

static void baton_hello(uint32_t i)
{
    load_device_hello(&clients[i].device, &clients[i].ws, now_ns / 1000000);
}

static enum heard baton_hear(uint32_t i, struct bytes *in)
{
    struct client *c = &clients[i];
    const Pb__RelayFrame *frame = load_device_read(*in);
    (void)load_device_answer(&c->device, &c->ws, frame, now_ns / 1000000);
    if (frame->body_case == PB__RELAY_FRAME__BODY_DELIVERY) {
        *in = (struct bytes){frame->delivery->data.data,
                             frame->delivery->data.len};
        return HEARD_MESSAGE;
    }
    return frame->body_case == PB__RELAY_FRAME__BODY_STATE &&
                   frame->state->tab == c->device.tabs_n
               ? HEARD_WELCOME
               : HEARD_NOTHING;
}

static void baton_say(uint32_t i, struct bytes message)
{
    Pb__TabSend send = PB__TAB_SEND__INIT;
    send.tab = 1;
    send.target = PB__TARGET__TARGET_ALL;
    send.data = codec_binary(message);
    Pb__TabFrame frame = PB__TAB_FRAME__INIT;
    frame.op_case = PB__TAB_FRAME__OP_SEND;
    frame.send = &send;
    load_device_tell(&clients[i].member, &clients[i].ws, &frame);
}

static void room_hello(uint32_t i)
{
    struct client *c = &clients[i];
    char room[16];
    (void)snprintf(room, sizeof room, "g%" PRIu32, i / group_n);
    c->device.user = i;
    c->device.may_join = true;
    baton_hello(i);
    load_device_init(&c->member, i, i);
    c->member.room = strdup(room);
    load_device_hello(&c->member, &c->ws, now_ns / 1000000);
}

/* No member leaves, so each change of presence is a new device. */
static enum heard room_hear(uint32_t i, struct bytes *in)
{
    struct client *c = &clients[i];
    const Pb__RelayFrame *frame = load_device_read(*in);
    if (frame->body_case != PB__RELAY_FRAME__BODY_ROOM) {
        (void)load_device_answer(&c->device, &c->ws, frame, now_ns / 1000000);
        return HEARD_NOTHING;
    }
    if (frame->room->closed != 0) {
        load_fail("a membership has ended", frame->room->reason);
    }
    frame = frame->room->frame;
    (void)load_device_answer(&c->member, &c->ws, frame, now_ns / 1000000);
    if (frame->body_case == PB__RELAY_FRAME__BODY_DELIVERY) {
        *in = codec_bytes(frame->delivery->data);
        return HEARD_MESSAGE;
    }
    if (frame->body_case != PB__RELAY_FRAME__BODY_VIEW) {
        return HEARD_NOTHING;
    }
    c->known_n = frame->view->whole ? 0 : c->known_n;
    for (size_t at = 0; at < frame->view->n_devices; at++) {
        c->known_n +=
            frame->view->devices[at]->presence == PB__PRESENCE__PRESENCE_ACTIVE;
    }
    return c->known_n >= group_n ? HEARD_WELCOME : HEARD_ARRIVAL;
}

/* --- other servers -------------------------------------------------------- */

static void say_text(uint32_t i, const char *text)
{
    ws_send(&clients[i].ws,
            (struct bytes){(const uint8_t *)text, strlen(text)});
}

static bool begins(struct bytes in, const char *text)
{
    const size_t n = strlen(text);
    return in.n >= n && memcmp(in.data, text, n) == 0;
}

static void ws_hello(uint32_t i)
{
    char name[16];
    (void)snprintf(name, sizeof name, "g%" PRIu32, i / group_n);
    say_text(i, name);
}

static enum heard ws_hear(uint32_t i, struct bytes *in)
{
    (void)i;
    return begins(*in, "welcome") ? HEARD_WELCOME : HEARD_MESSAGE;
}

static void ws_say(uint32_t i, struct bytes message)
{
    ws_send(&clients[i].ws, message);
}

/* Engine.IO 4 without polling, with Socket.IO 5 inside. The digits at the start
 * are the packet types. */
static void socketio_hello(uint32_t i)
{
    say_text(i, "40");
}

static enum heard socketio_hear(uint32_t i, struct bytes *in)
{
    static const char said[] = "42[\"said\",\"";
    char join[40];
    if (begins(*in, "2")) {
        say_text(i, "3");
    } else if (begins(*in, "40")) {
        (void)snprintf(join, sizeof join, "420[\"join\",\"g%" PRIu32 "\"]",
                       i / group_n);
        say_text(i, join);
    } else if (begins(*in, "430")) {
        return HEARD_WELCOME;
    } else if (begins(*in, said)) {
        in->data += sizeof said - 1;
        in->n -= sizeof said - 1;
        return HEARD_MESSAGE;
    }
    return HEARD_NOTHING;
}

static void socketio_say(uint32_t i, struct bytes message)
{
    char text[MESSAGE_BYTES + 16];
    (void)snprintf(text, sizeof text, "42[\"say\",\"%.*s\"]", (int)message.n,
                   (const char *)message.data);
    say_text(i, text);
}

static const struct kind kinds[] = {
    {"baton",
     {.path = "/ws", .protocol = "baton.v1"},
     baton_hello,
     baton_hear,
     baton_say},
    {"room",
     {.path = "/ws", .protocol = "baton.v1"},
     room_hello,
     room_hear,
     baton_say},
    {"ws", {.path = "/", .text = true}, ws_hello, ws_hear, ws_say},
    {"socket.io",
     {.path = "/socket.io/?EIO=4&transport=websocket", .text = true},
     socketio_hello,
     socketio_hear,
     socketio_say},
};

/* --- a run ---------------------------------------------------------------- */

static void say_next(uint32_t g)
{
    struct group *group = &groups[g];
    char text[MESSAGE_BYTES + 1];
    group->seq++;
    group->heard_n = 0;
    group->said_ns = now_ns;
    (void)snprintf(text, sizeof text, "%08" PRIx32 "%0*" PRIx32, group->seq,
                   MESSAGE_BYTES - SEQ_DIGITS, g);
    const uint32_t groups_n = clients_n / group_n;
    kind->say(g % groups_n * group_n + g / groups_n,
              (struct bytes){(const uint8_t *)text, MESSAGE_BYTES});
}

static void note(uint64_t took_ns)
{
    if (times_n == times_max) {
        times_max = times_max == 0 ? 1u << 16 : times_max * 2;
        times_us = realloc(times_us, times_max * sizeof *times_us);
        ASSERT(times_us != NULL);
    }
    times_us[times_n++] = took_ns / 1000;
}

static uint32_t number_at(const uint8_t *digits)
{
    char text[SEQ_DIGITS + 1] = "";
    memcpy(text, digits, SEQ_DIGITS);
    return (uint32_t)strtoul(text, NULL, 16);
}

/* A group's first message can be lost while connections between relays still
 * open. So it is repeated until every client has it, and it isn't counted. */
static void take_message(struct bytes in)
{
    ASSERT(in.n >= MESSAGE_BYTES);
    const uint32_t g = number_at(in.data + MESSAGE_BYTES - SEQ_DIGITS);
    ASSERT(g < clients_n);
    struct group *group = &groups[g];
    if (group->said_ns == 0 || number_at(in.data) != group->seq) {
        return;
    }
    if (begun_ns != 0) {
        note(now_ns - group->said_ns);
    }
    group->heard_n++;
    if (group->heard_n < (group_n == 1 ? 1 : group_n - 1)) {
        return;
    }
    if (begun_ns == 0) {
        group->said_ns = 0;
        warm_n++;
    } else {
        say_next(g);
    }
}

static void begin_run(void)
{
    begun_ns = now_ns;
    ends_ns = now_ns + seconds * 1000000000u;
    for (uint32_t g = 0; g < active_n; g++) {
        say_next(g);
    }
}

static uint64_t of_1000(size_t part)
{
    return times_n == 0 ? 0 : times_us[(times_n - 1) * part / 1000];
}

static void end_run(void)
{
    load_sort(times_us, times_n);
    printf("{\"groups\":%" PRIu32 ",\"group\":%" PRIu32
           ",\"deliveries\":%zu,\"per_second\":%.0f,\"lost\":%" PRIu32
           ",\"p50_us\":%" PRIu64 ",\"p99_us\":%" PRIu64 ",\"max_us\":%" PRIu64
           "}\n",
           active_n, group_n, times_n,
           (double)times_n * 1e9 / (double)(now_ns - begun_ns), lost_n,
           of_1000(500), of_1000(990), of_1000(1000));
    (void)fflush(stdout);
    for (uint32_t g = 0; g < active_n; g++) {
        groups[g].said_ns = 0;
    }
    active_n = 0;
}

static void go_on(void)
{
    if (active_n == 0) {
        return;
    }
    if (begun_ns == 0 && warm_n == active_n) {
        begin_run();
    } else if (begun_ns != 0 && now_ns >= ends_ns) {
        end_run();
    }
    for (uint32_t g = 0; g < active_n; g++) {
        if (groups[g].said_ns != 0 && now_ns > groups[g].said_ns + LOST_NS) {
            lost_n += begun_ns != 0;
            say_next(g);
        }
    }
}

/* Reads the next run from stdin. Returns false at its end. */
static bool take_order(void)
{
    char line[64] = "";
    if (fgets(line, sizeof line, stdin) == NULL) {
        return false;
    }
    char *rest = NULL;
    active_n = (uint32_t)strtoul(line, &rest, 10);
    seconds = strtoul(rest, NULL, 10);
    ASSERT(ready_n == clients_n);
    ASSERT(active_n > 0 && active_n <= clients_n && seconds > 0);
    begun_ns = 0;
    warm_n = 0;
    lost_n = 0;
    times_n = 0;
    for (uint32_t g = 0; g < active_n; g++) {
        say_next(g);
    }
    return true;
}

/* --- the loop ------------------------------------------------------------- */

static void dial_some(void)
{
    uint64_t until_n = min_u64(clients_n, arrived_n + ARRIVING_MAX);
    if (dials_a_second != 0) {
        until_n = min_u64(until_n,
                          (now_ns - started_ns) * dials_a_second / 1000000000);
    }
    for (int n = 0; n < ARRIVALS_A_TURN && dialed_n < until_n; n++) {
        uint32_t i = dialed_n++;
        ASSERT(fleet_dial(i, &clients[i].ws, i % servers_n));
    }
}

static void arrive(uint32_t i)
{
    arrived_n += !clients[i].arrived;
    clients[i].arrived = true;
}

static void welcome(uint32_t i)
{
    arrive(i);
    ready_n += !clients[i].ready;
    if (!clients[i].ready && ready_n == clients_n) {
        printf("{\"connected\":%" PRIu32 "}\n", ready_n);
        (void)fflush(stdout);
    }
    clients[i].ready = true;
}

static void take(uint32_t i, struct ws *w, enum ws_result r,
                 struct bytes message)
{
    now_ns = load_clock_ns(CLOCK_MONOTONIC);
    if (r == WS_ENDED) {
        (void)fprintf(stderr, "load: client %" PRIu32 " was closed: %u\n", i,
                      w->code);
        exit(1);
    }
    if (r == WS_OPENED) {
        kind->hello(i);
        return;
    }
    switch (kind->hear(i, &message)) {
    case HEARD_NOTHING:
        break;
    case HEARD_ARRIVAL:
        arrive(i);
        break;
    case HEARD_WELCOME:
        welcome(i);
        break;
    case HEARD_MESSAGE:
        take_message(message);
        break;
    }
}

static struct ws *find(uint32_t i, int fd)
{
    (void)fd;
    return &clients[i].ws;
}

static bool read_arguments(int argc, char **argv)
{
    if (argc < 5) {
        return false;
    }
    for (size_t i = 0; i < countof(kinds); i++) {
        kind = strcmp(argv[1], kinds[i].name) == 0 ? &kinds[i] : kind;
    }
    clients_n = (uint32_t)strtoul(argv[3], NULL, 10);
    group_n = (uint32_t)strtoul(argv[4], NULL, 10);
    dials_a_second = argc > 6 ? strtoul(argv[6], NULL, 10) : 0;
    return kind != NULL && clients_n <= WS_CLIENTS_MAX && group_n > 0 &&
           clients_n >= group_n && (kind->say != baton_say || argc > 5);
}

int group_run(int argc, char **argv)
{
    if (!read_arguments(argc, argv)) {
        load_fail("usage",
                  "load group baton|room|ws|socket.io SERVER,... CLIENTS "
                  "GROUP_N [SECRET_FILE [N]]");
    }
    static const char scheme[] = "wss://";
    struct ws_target target = kind->target;
    target.tls = strncmp(argv[2], scheme, strlen(scheme)) == 0;
    servers_n = fleet_begin(argv[2] + (target.tls ? strlen(scheme) : 0), target,
                            (struct fleet_hooks){find, take});
    fleet_watch_stdin();
    if (kind->say == baton_say) {
        load_device_begin(argv[5]);
    }
    clients = load_alloc(clients_n, sizeof *clients);
    groups = load_alloc(clients_n, sizeof *groups);
    for (uint32_t i = 0; i < clients_n; i++) {
        load_device_init(&clients[i].device, i, i / group_n);
        clients[i].device.tabs_n = group_n == 1 ? 2 : 1;
    }
    started_ns = load_clock_ns(CLOCK_MONOTONIC);
    for (;;) {
        const bool has_order = fleet_turn();
        now_ns = load_clock_ns(CLOCK_MONOTONIC);
        if (has_order && !take_order()) {
            return 0;
        }
        dial_some();
        go_on();
    }
}
