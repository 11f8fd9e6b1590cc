#include "tests/bench/crowd.h"

#include <stdio.h>
#include <stdlib.h>

#define MEANWHILE_SESSIONS 20000
#define IN_FLIGHT          1000u
#define IN_FLIGHT_MAX      8000u
#define IN_FLIGHT_BYTES    (4u << 20)
#define STATE_BYTES        65536u
#define NOISE_BYTES        (1u << 20)
/* A prime above any number of groups: its multiples visit each group once
 * before they repeat. */
#define STRIDE 2654435761u
/* Shorter than the defaults, so that a run doesn't mostly wait. */
#define HOLDER_GRACE_MS  1000u
#define SESSION_GRACE_MS 10000u

/* A command in flight. */
struct flight {
    struct wire_lease *lease;
    uint64_t *out_id; /* NULL: the reply's id isn't needed */
};

struct crowd {
    struct wire *stream;
    const char *name;
    struct crowd_shape shape;
    uint32_t group_size;
    struct wire_lease *leases;
    uint64_t *sessions; /* ids by place, group after group; 0: opening */
    uint64_t replaced_n;
    uint64_t sent;
    uint64_t answered;
    struct flight flights[IN_FLIGHT_MAX];
    uint8_t noise[NOISE_BYTES]; /* for states, so that they don't compress */
};

static void land(struct crowd *c)
{
    ASSERT(c->answered < c->sent);
    const struct flight *f = &c->flights[c->answered++ % IN_FLIGHT_MAX];
    const uint64_t id = wire_reply(c->stream, f->lease);
    if (f->out_id != NULL) {
        *f->out_id = id;
    }
}

/* Waits until at most `n` commands are in flight. */
static void land_until(struct crowd *c, uint32_t n)
{
    while (c->sent - c->answered > n) {
        land(c);
    }
}

/* Call this before sending each command. */
static void take_off(struct crowd *c, struct wire_lease *lease,
                     uint64_t *out_id)
{
    land_until(c, (c->shape.rushes ? IN_FLIGHT_MAX : IN_FLIGHT) - 1);
    c->flights[c->sent++ % IN_FLIGHT_MAX] = (struct flight){lease, out_id};
}

static void command(struct crowd *c, struct wire_lease *lease,
                    Pb__Command *command)
{
    take_off(c, lease, NULL);
    wire_command(c->stream, lease, command);
}

static struct wire_lease *lease_of(const struct crowd *c, uint32_t place)
{
    return &c->leases[place % c->shape.leases_n];
}

static void name_group(char out[32], uint32_t group)
{
    (void)snprintf(out, 32, "user-%u", group);
}

static uint32_t scattered_group(const struct crowd *c, uint64_t number)
{
    return (uint32_t)(number * STRIDE % c->shape.groups_n);
}

static void open_place(struct crowd *c, uint32_t place)
{
    char group[32];
    char device[32];
    char tab[32];
    const uint32_t in_group = place % c->group_size;
    name_group(group, place / c->group_size);
    (void)snprintf(device, sizeof device, "device-%u",
                   in_group / c->shape.tabs_n);
    (void)snprintf(tab, sizeof tab, "tab-%u", in_group % c->shape.tabs_n);
    take_off(c, lease_of(c, place), &c->sessions[place]);
    wire_open_session(c->stream, lease_of(c, place),
                      (const char *[]){c->name, group, device, tab});
}

static void close_place(struct crowd *c, uint32_t place, uint32_t state_bytes)
{
    ASSERT(state_bytes <= STATE_BYTES);
    while (c->sessions[place] == 0) {
        land(c);
    }
    Pb__CloseSession close = PB__CLOSE_SESSION__INIT;
    Pb__Command m = PB__COMMAND__INIT;
    close.session = c->sessions[place];
    /* Each state differs from those before it in the same batch. */
    const uint8_t *state =
        c->noise + c->replaced_n * state_bytes % (NOISE_BYTES - STATE_BYTES);
    close.state = codec_binary((struct bytes){state, state_bytes});
    m.op_case = PB__COMMAND__OP_CLOSE_SESSION;
    m.close_session = &close;
    command(c, lease_of(c, place), &m);
    c->sessions[place] = 0;
}

static void set_policy(struct crowd *c, const char *name)
{
    Pb__Policy policy = PB__POLICY__INIT;
    Pb__SetPolicy set = PB__SET_POLICY__INIT;
    Pb__Command m = PB__COMMAND__INIT;
    policy.holder_grace_ms = HOLDER_GRACE_MS;
    policy.session_grace_ms = SESSION_GRACE_MS;
    policy.tabs_per_device_max = c->shape.tabs_n;
    set.namespace_ = (char *)(uintptr_t)name;
    set.policy = &policy;
    m.op_case = PB__COMMAND__OP_SET_POLICY;
    m.set_policy = &set;
    command(c, &c->leases[0], &m);
}

struct crowd *crowd_open(uint16_t port, const char *name,
                         struct crowd_shape shape)
{
    struct crowd *c = load_alloc(1, sizeof *c);
    c->stream = wire_open(port);
    wire_draw(c->noise, sizeof c->noise);
    c->name = name;
    c->shape = shape;
    c->group_size = shape.devices_n * shape.tabs_n;
    const uint32_t places_n = shape.groups_n * c->group_size;
    c->leases = load_alloc(shape.leases_n, sizeof *c->leases);
    c->sessions = load_alloc(places_n, sizeof *c->sessions);
    for (uint32_t i = 0; i < shape.leases_n; i++) {
        take_off(c, NULL, &c->leases[i].id);
        wire_open_lease(c->stream);
    }
    land_until(c, 0);
    set_policy(c, name);
    land_until(c, 0);
    for (uint32_t place = 0; place < places_n; place++) {
        open_place(c, place);
        if (shape.meanwhile != NULL && place % MEANWHILE_SESSIONS == 0) {
            shape.meanwhile();
        }
    }
    land_until(c, 0);
    return c;
}

void crowd_end(struct crowd *c, bool detach)
{
    for (uint32_t i = 0; i < c->shape.leases_n; i++) {
        Pb__CloseLease close = PB__CLOSE_LEASE__INIT;
        Pb__Command m = PB__COMMAND__INIT;
        close.detach = detach;
        m.op_case = PB__COMMAND__OP_CLOSE_LEASE;
        m.close_lease = &close;
        command(c, &c->leases[i], &m);
    }
    land_until(c, 0);
    wire_close(c->stream);
    free(c->leases);
    free(c->sessions);
    free(c);
}

void crowd_replace(struct crowd *c, uint32_t n, uint32_t state_bytes)
{
    for (uint32_t i = 0; i < n; i++) {
        const uint64_t number = c->replaced_n++;
        const uint32_t oldest =
            (uint32_t)(number / c->shape.groups_n % c->group_size);
        const uint32_t place =
            scattered_group(c, number) * c->group_size + oldest;
        land_until(c, 2 * IN_FLIGHT_BYTES / (state_bytes + 1));
        close_place(c, place, state_bytes);
        open_place(c, place);
    }
    land_until(c, 0);
}

void crowd_close_leaders(struct crowd *c, uint32_t n)
{
    ASSERT(c->replaced_n == 0);
    ASSERT(n <= c->group_size);
    for (uint32_t place = 0; place < n; place++) {
        close_place(c, place, 0);
    }
    land_until(c, 0);
}

void crowd_read(struct crowd *c, uint32_t n)
{
    for (uint32_t i = 0; i < n + IN_FLIGHT; i++) {
        char group[32];
        if (i >= IN_FLIGHT) {
            (void)wire_next(c->stream);
        }
        if (i < n) {
            name_group(group, scattered_group(c, i));
            wire_get_leader(c->stream, c->name, group);
        }
    }
}

void crowd_set_policies(struct crowd *c, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        char name[32];
        (void)snprintf(name, sizeof name, "empty-%u", i);
        set_policy(c, name);
    }
    land_until(c, 0);
}
