/* load_growth.c - the load of growth.py, on a cluster at 127.0.0.1.
 *
 *     load growth FILE PORT PID...
 *
 * FILE is created, for the probe of the disk. PORT and the first PID are the
 * Raft leader's, the other PIDs the followers'. Each line of stdin is an order,
 * and gets a line of JSON when the cluster has done all that follows from it.
 * There are two crowds (crowd.h), C is 0 or 1.
 *
 *     open C GROUPS DEVICES TABS LEASES
 *     end C DETACH
 *     replace C N STATE_BYTES
 *     close C N        N leaders at once
 *     read C N
 *     policies C N
 *     clients C N REVISIONS
 *                      this and the next one: see mob.h
 *     flood C N
 *     idle C MS
 *     save C GROUPS DEVICES TABS LEASES
 *                      like open, while the leader sends a snapshot
 *     rush C GROUPS DEVICES TABS LEASES
 *                      like open, with 8,000 commands in flight
 *     show C GROUPS DEVICES TABS LEASES
 *                      like open and end, while 100 watches get each event
 *     explain C N      this and the next ones: see readers.h
 *     identities C N
 *     list C N
 *     sync C N
 *     search C N REVISIONS
 *                      the last so many must have an event of the first group
 *     relay PORT PID SECRET_FILE
 *                      from now on, the probes are devices at this relay
 *     cut C USERS DEVICES TABS SLOTS
 *                      browsers (browsers.h) come to it, and are cut off
 *     freeze C USERS DEVICES TABS SLOTS
 *                      they come and fall silent
 *     talk C USERS DEVICES TABS MESSAGES
 *                      they come, send, and are cut off
 *
 * The answer has the time until then, and the processor time of all nodes.
 * With "probe" before the order, it also has the waits of three probes. */
#include <inttypes.h>
#include <limits.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/bench/browsers.h"
#include "tests/bench/crowd.h"
#include "tests/bench/load_device.h"
#include "tests/bench/mob.h"
#include "tests/bench/probe.h"
#include "tests/bench/readers.h"

#define NODES_MAX   16
#define NUMBERS_MAX 5
#define LOOK_MS     20
/* Nodes that use less processor time in LOOK_MS, so often in a row, have
 * nothing left to do. For a few looks, all their stores may just wait for the
 * disk. */
#define QUIET_US    1500u
#define QUIET_LOOKS 10u

static const char *probed_file;
static uint16_t port;
static pid_t pids[NODES_MAX];
static int pids_n;
static uint16_t relay_port; /* 0: no relay */
static pid_t relay_pid;
static struct wire *control;
static struct probe *writer; /* NULL: no probes run */
static struct crowd *crowds[2];
static uint64_t crowd_sessions[2];

static uint64_t nodes_used_us(void)
{
    uint64_t sum = 0;
    for (int i = 0; i < pids_n; i++) {
        clockid_t clock = 0;
        if (clock_getcpuclockid(pids[i], &clock) != 0) {
            load_fail("can't read a node's processor time", "it has ended");
        }
        sum += load_clock_ns(clock) / 1000;
    }
    return sum;
}

static const Pb__StatusResult *status(void)
{
    Pb__GetStatus get = PB__GET_STATUS__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    request.op_case = PB__CLIENT_REQUEST__OP_GET_STATUS;
    request.get_status = &get;
    wire_ask(control, &request);
    return wire_next(control)->status_result;
}

/* The entries in the log besides the probe's. */
static uint64_t entries_of_others(void)
{
    const uint64_t last = status()->self->log_last;
    return last - probe_count(writer);
}

/* Waits for the work that the cluster does by itself after an order. The count
 * of the probe's entries may be off by the one in flight. */
static void wait_for_rest(void)
{
    const bool probed = writer != NULL;
    if (probed && relay_port != 0) {
        return; /* the number of a visit's entries varies */
    }
    uint64_t now = probed ? entries_of_others() : nodes_used_us();
    for (uint32_t quiet_n = 0; quiet_n < (probed ? 1 : QUIET_LOOKS);) {
        const uint64_t before = now;
        probe_pause(LOOK_MS);
        now = probed ? entries_of_others() : nodes_used_us();
        quiet_n = now > before + (probed ? 1 : QUIET_US) ? 0 : quiet_n + 1;
    }
}

static void end_crowd(uint32_t c, bool detach)
{
    const uint64_t left = status()->sessions - crowd_sessions[c];
    crowd_end(crowds[c], detach);
    crowds[c] = NULL;
    while (status()->sessions > left) {
        probe_pause(LOOK_MS);
    }
}

/* A snapshot that is being read. Its first page pins the leader's rows. */
struct saving {
    uint64_t checkpoint;
    uint8_t key[512];
    size_t key_n;
    bool done;
};

static struct saving saving;

/* A node drops a save after 10 s without a request. */
static void save_page(void)
{
    struct saving *s = &saving;
    if (s->done) {
        return;
    }
    Pb__GetSnapshot get = PB__GET_SNAPSHOT__INIT;
    Pb__ClientRequest request = PB__CLIENT_REQUEST__INIT;
    get.checkpoint = s->checkpoint;
    get.after = codec_binary((struct bytes){s->key, s->key_n});
    request.op_case = PB__CLIENT_REQUEST__OP_GET_SNAPSHOT;
    request.get_snapshot = &get;
    wire_ask(control, &request);
    const Pb__SnapshotChunk *page = wire_next(control)->snapshot;
    s->checkpoint = page->index;
    s->done = page->last;
    if (!s->done) {
        const struct bytes key = codec_bytes(page->rows[page->n_rows - 1]->key);
        s->key_n = min_u64(key.n, sizeof s->key);
        memcpy(s->key, key.data, s->key_n);
    }
}

/* Also waits until the leader has stored what changed meanwhile. */
static void save_rest(void)
{
    while (!saving.done) {
        save_page();
    }
    const uint64_t made = status()->state_hash_index;
    while (status()->self->checkpoint < made) {
        probe_pause(LOOK_MS);
    }
}

static const char *const names[] = {"app", "other"};

static void open_crowd(const char *verb, const uint32_t numbers[NUMBERS_MAX])
{
    const uint32_t c = numbers[0];
    const bool saves = strcmp(verb, "save") == 0;
    const struct crowd_shape shape = {.groups_n = numbers[1],
                                      .devices_n = numbers[2],
                                      .tabs_n = numbers[3],
                                      .leases_n = numbers[4],
                                      .rushes = strcmp(verb, "rush") == 0,
                                      .meanwhile = saves ? save_page : NULL};
    struct audience *audience = NULL;
    crowd_sessions[c] =
        (uint64_t)shape.groups_n * shape.devices_n * shape.tabs_n;
    if (saves) {
        saving = (struct saving){.checkpoint = 0};
        save_page();
    } else if (strcmp(verb, "show") == 0) {
        audience = audience_start(port, names[c], crowd_sessions[c]);
    }
    crowds[c] = crowd_open(port, names[c], shape);
    if (saves) {
        save_rest();
    } else if (audience != NULL) {
        end_crowd(c, true);
        audience_end(audience);
    }
}

/* Returns when the relay has closed the browsers' sessions. */
static void browse(const char *verb, const uint32_t numbers[NUMBERS_MAX])
{
    const bool talks = strcmp(verb, "talk") == 0;
    const struct browsers_shape shape = {numbers[1], numbers[2], numbers[3],
                                         talks ? 0 : numbers[4]};
    const uint64_t before = status()->sessions;
    struct browsers *b = browsers_come(relay_port, names[numbers[0]], shape);
    if (talks) {
        browsers_talk(b, numbers[4]);
    } else if (strcmp(verb, "freeze") == 0) {
        browsers_freeze(b);
    }
    browsers_cut(b);
    while (status()->sessions > before) {
        probe_pause(LOOK_MS);
    }
}

static void carry_out(const char *verb, const uint32_t numbers[NUMBERS_MAX])
{
    const uint32_t c = numbers[0];
    const uint32_t n = numbers[1];
    const bool opens = strcmp(verb, "open") == 0 || strcmp(verb, "save") == 0 ||
                       strcmp(verb, "rush") == 0 || strcmp(verb, "show") == 0;
    const bool idles = strcmp(verb, "idle") == 0;
    const bool browses = strcmp(verb, "cut") == 0 ||
                         strcmp(verb, "freeze") == 0 ||
                         strcmp(verb, "talk") == 0;
    if (c >= countof(crowds) ||
        (!idles && !browses && (crowds[c] == NULL) != opens)) {
        load_fail(verb, "the crowd isn't there, or is open already");
    }
    if (opens) {
        open_crowd(verb, numbers);
    } else if (browses) {
        browse(verb, numbers);
    } else if (strcmp(verb, "end") == 0) {
        end_crowd(c, n != 0);
    } else if (strcmp(verb, "replace") == 0) {
        crowd_replace(crowds[c], n, numbers[2]);
    } else if (strcmp(verb, "close") == 0) {
        crowd_close_leaders(crowds[c], n);
        crowd_sessions[c] -= n;
    } else if (strcmp(verb, "read") == 0) {
        crowd_read(crowds[c], n);
    } else if (strcmp(verb, "policies") == 0) {
        crowd_set_policies(crowds[c], n);
    } else if (strcmp(verb, "clients") == 0) {
        mob_start(port, n,
                  numbers[2] == 0 ? 0 : status()->self->log_last - numbers[2]);
    } else if (strcmp(verb, "flood") == 0) {
        mob_flood(port, n);
    } else if (strcmp(verb, "explain") == 0) {
        readers_explain(port, names[c], n);
    } else if (strcmp(verb, "identities") == 0) {
        readers_identities(port, n);
    } else if (strcmp(verb, "list") == 0) {
        readers_list(port, names[c], n);
    } else if (strcmp(verb, "sync") == 0) {
        readers_sync(port, names[c], n);
    } else if (strcmp(verb, "search") == 0) {
        readers_search(port, names[c], n,
                       status()->self->log_last - numbers[2]);
    } else if (idles) {
        probe_pause((int)n);
    } else {
        load_fail(verb, "unknown order");
    }
    wait_for_rest();
}

static void print_waits(const char *name, struct probe_waits w)
{
    printf(",\"%s\":{\"n\":%" PRIu64 ",\"p99_us\":%" PRIu64
           ",\"longest_us\":%" PRIu64 ",\"loop_us\":%" PRIu64 "}",
           name, w.n, w.p99_us, w.longest_us, w.loop_us);
}

static void take_relay(char *rest)
{
    relay_port = (uint16_t)strtoul(rest, &rest, 10);
    relay_pid = (pid_t)strtol(rest, &rest, 10);
    load_device_begin(strtok_r(NULL, "\n", &rest) + 1);
    printf("{}\n");
}

static struct probe *start_probe(enum probe_kind at_node,
                                 enum probe_kind at_relay)
{
    return relay_port == 0 ? probe_start(at_node, port, pids[0])
                           : probe_start(at_relay, relay_port, relay_pid);
}

static void take_order(char *line)
{
    char *rest = NULL;
    const char *verb = strtok_r(line, " \n", &rest);
    struct probe *reader = NULL;
    struct probe *disk = NULL;
    if (verb != NULL && strcmp(verb, "relay") == 0) {
        take_relay(rest);
        return;
    }
    if (verb != NULL && strcmp(verb, "probe") == 0) {
        reader = start_probe(PROBE_READ, PROBE_ASK);
        writer = start_probe(PROBE_WRITE, PROBE_VISIT);
        disk = probe_disk(probed_file);
        verb = strtok_r(NULL, " \n", &rest);
    }
    uint32_t numbers[NUMBERS_MAX] = {0};
    for (size_t i = 0; verb != NULL && i < NUMBERS_MAX; i++) {
        numbers[i] = (uint32_t)strtoul(rest, &rest, 10);
    }
    const uint64_t begun_us = load_now_us();
    const uint64_t used_us = nodes_used_us();
    carry_out(verb == NULL ? "" : verb, numbers);
    printf("{\"took_us\":%" PRIu64 ",\"used_us\":%" PRIu64,
           load_now_us() - begun_us, nodes_used_us() - used_us);
    if (reader != NULL) {
        print_waits("read", probe_stop(reader));
        print_waits("write", probe_stop(writer));
        print_waits("disk", probe_stop(disk));
        writer = NULL;
    }
    printf("}\n");
}

int growth_run(int argc, char **argv)
{
    char line[PATH_MAX];
    if (argc < 4 || argc > 3 + NODES_MAX) {
        load_fail("usage", "load growth FILE PORT PID...");
    }
    /* The load keeps its memory. A virtual machine would return it to its host
     * two seconds later, and stall the nodes' disk during the next order. */
    (void)mallopt(M_MMAP_MAX, 0);
    (void)mallopt(M_TRIM_THRESHOLD, -1);
    probed_file = argv[1];
    port = (uint16_t)strtoul(argv[2], NULL, 10);
    for (int i = 3; i < argc; i++) {
        pids[pids_n++] = (pid_t)strtol(argv[i], NULL, 10);
    }
    control = wire_open(port);
    while (fgets(line, sizeof line, stdin) != NULL) {
        take_order(line);
        (void)fflush(stdout);
    }
    return 0;
}
