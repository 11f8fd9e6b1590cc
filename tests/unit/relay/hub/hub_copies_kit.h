/* hub_copies_kit.h - a laptop that sends kept messages and a phone that
 * receives them, for the tests of early copies. */
#ifndef TESTS_UNIT_RELAY_HUB_HUB_COPIES_KIT_H
#define TESTS_UNIT_RELAY_HUB_HUB_COPIES_KIT_H

#include <stdio.h>

#include "tests/unit/relay/hub/hub_shelf.h"

#define PHONE_SESSION 105

static inline int set_up(void **state)
{
    const struct hub_options o = {.connections_max = 16};
    *state = shelf_open(&o);
    return 0;
}

/* A kept message whose text is its id. */
static inline void send_as(struct kit *k, hub_conn c, Pb__TabSend s)
{
    char text[24];
    (void)snprintf(text, sizeof text, "%llu", (unsigned long long)s.id);
    s.keep = true;
    s.target = s.device[0] == '\0' ? PB__TARGET__TARGET_ALL
                                   : PB__TARGET__TARGET_DEVICE;
    shelf_send(k, c, &s, codec_text(text));
    kit_wait(k, 20);
}

static inline void send_to(struct kit *k, uint64_t id, const char *device)
{
    Pb__TabSend s = PB__TAB_SEND__INIT;
    s.id = id;
    s.device = (char *)device;
    send_as(k, 1, s);
}

static inline hub_conn phone_returns_with(struct kit *k, Pb__Cursor cursor)
{
    static const struct kit_hello phone = {"alice", "phone", "app",
                                           PHONE_SESSION};
    k->kept = &cursor;
    const hub_conn c = kit_hello(k, &phone);
    k->kept = NULL;
    kit_wait(k, 20);
    return c;
}

static inline hub_conn phone_returns(struct kit *k, uint64_t revision)
{
    Pb__Cursor cursor = PB__CURSOR__INIT;
    cursor.stream = k->cluster;
    cursor.revision = revision;
    return phone_returns_with(k, cursor);
}

#endif
