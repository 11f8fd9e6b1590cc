/* hub_browser.h - connects the simulator's browsers (sim/relay/browser.h) to
 * the kit's hub, by a slow and unreliable network. They show which tabs believe
 * that they lead, and when.
 *
 * Each device has one connection at a time. Frames arrive in order, after
 * delay_ms and up to latency_ms more. */
#ifndef TESTS_UNIT_RELAY_HUB_HUB_BROWSER_H
#define TESTS_UNIT_RELAY_HUB_HUB_BROWSER_H

#include "sim/relay/browser.h"
#include "tests/unit/relay/hub/hub_kit.h"

#define BROWSERS 8

struct device {
    struct browser browser;
    struct kit *kit;
    char group[KIT_NAME];
    hub_conn conn;   /* 0: not connected */
    struct wire *in; /* frames to the browser, oldest first */
    struct wire *out;
};
struct browsers {
    struct device list[BROWSERS];
    uint32_t delay_ms;
    uint32_t latency_ms;
    uint64_t overlaps;
};

void browsers_open(struct kit *k, struct browsers *b);
void browsers_close(struct browsers *b);
/* Gives the device a new connection, and ends its last one. */
void browsers_dial(struct kit *k, uint32_t device);
/* Delivers frames that are due and ends rights. */
void browsers_step(struct kit *k);
/* Performs a random action of a user, a browser or the network. */
void browsers_act(struct kit *k);
/* Stops all random actions; every browser connects and wakes up. */
void browsers_calm(struct kit *k);

#endif
