/* hub_shelf.h - the shared data of the group alice in the simulated cluster of
 * hub_kit.h, and the frames of clients about it. */
#ifndef TESTS_UNIT_RELAY_HUB_HUB_SHELF_H
#define TESTS_UNIT_RELAY_HUB_HUB_SHELF_H

#include "tests/unit/relay/hub/hub_say.h"

#define SHELF_ITEMS_MAX 256

struct shelf_item { /* a version or, without a key, a message */
    char key[KIT_NAME];
    uint64_t revision;
    uint64_t id;
    bool deleted;
    struct bytes value; /* owned */
};
struct shelf {
    struct shelf_item items[SHELF_ITEMS_MAX];
    uint32_t n;
    uint64_t dropped;          /* messages up to this revision are gone */
    enum baton_status refusal; /* for all calls; BATON_OK: none */
    uint32_t reason;           /* of that refusal */
    uint64_t sole_source;      /* of the last message that wasn't refused */
};

/* Like say_open(), with a shelf and quiet output. Connects a laptop (1) and a
 * phone (2), whose hellos have cursors and all features. */
struct kit *shelf_open(const struct hub_options *o);
/* Teardown for cmocka. */
int shelf_tear_down(void **state);

/* Another relay writes a key, or with "" posts a payload. */
void shelf_add(struct kit *k, const char *key, struct bytes value);
/* Returns `n` times the letter; valid until the next call. */
struct bytes shelf_filler(char letter, size_t n);

/* Sends from tab 1, in a frame with id 9, without a turn. */
void shelf_send(struct kit *k, hub_conn c, Pb__TabSend *send,
                struct bytes data);

#endif
