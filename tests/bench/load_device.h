/* load_device.h - a simulated device. Its hello and its answers to the relay
 * match those of @baton/client. The state is that of tab 1. */
#ifndef TESTS_BENCH_LOAD_DEVICE_H
#define TESTS_BENCH_LOAD_DEVICE_H

#include "baton/v1/relay.pb-c.h"
#include "tests/bench/load.h"
#include "tests/bench/ws_client.h"

/* Room for the frames of a relay. */
#define LOAD_MEMORY_BYTES (1u << 20)

/* Maximum number of echoes that the relay hasn't confirmed yet. The real number
 * is far lower. */
#define LOAD_ECHOES_MAX 16
/* Tabs and contenders that a relay allows on one connection. */
#define LOAD_TABS_MAX (64 + 256)

struct load_device {
    uint32_t number;
    uint32_t user;
    const char *namespace_name;
    const char *user_prefix; /* the number `user` follows it in the name */
    bool may_join;           /* its token has all rights in all rooms */
    /* Not NULL: this is a membership in that room, inside another device's
     * connection. It has the number 1 there. */
    const char *room;
    uint32_t tabs_n;
    uint32_t slots_n; /* contenders; their numbers follow the tabs' */
    uint32_t names;   /* number of tab names used so far */
    uint64_t session;
    uint64_t stream;
    uint64_t revision;
    uint64_t epochs[2]; /* last epochs: of its device, of its user's group */
    bool granted[2];    /* granted on this connection */
    uint64_t right_until_ms[2]; /* end of the right to lead; 0: doesn't lead */
    /* time of echo n, at n % LOAD_ECHOES_MAX; echo 0 is the hello */
    uint64_t echo_ms[LOAD_ECHOES_MAX];
    uint32_t echoes;
    bool resumed; /* the relay resumed the earlier session */
    uint8_t secret[16];
};

/* Reads the secret that signs the tokens of all devices (HS256). */
void load_device_begin(const char *secret_path);
void load_device_init(struct load_device *d, uint32_t number, uint32_t user);
/* Decodes a message of the relay. The result is valid until the next call. */
const Pb__RelayFrame *load_device_read(struct bytes message);

void load_device_hello(struct load_device *d, struct ws *w, uint64_t now_ms);
/* Opens a new session under a new name after the old one ended. */
void load_device_open(struct load_device *d, struct ws *w);
void load_device_say(struct ws *w, const Pb__TabFrame *frame);
/* The same through the device's membership, if it is one. */
void load_device_tell(const struct load_device *d, struct ws *w,
                      Pb__TabFrame *frame);
/* Answers pings, offers and revokes, and keeps what the next hello needs.
 * Returns true if the device got a new epoch. */
bool load_device_answer(struct load_device *d, struct ws *w,
                        const Pb__RelayFrame *frame, uint64_t now_ms);

#endif
