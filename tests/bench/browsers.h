/* browsers.h - devices at one relay, which take each step together. They answer
 * the relay only while a call runs. A refusal or a closed connection ends the
 * program. load_device_begin() must come first. */
#ifndef TESTS_BENCH_BROWSERS_H
#define TESTS_BENCH_BROWSERS_H

#include "util/base.h"

struct browsers_shape {
    uint32_t users_n;
    uint32_t devices_n; /* of each user */
    uint32_t tabs_n;    /* of each device */
    uint32_t slots_n;   /* each device contends for the user's first so many */
};

struct browsers;

/* All connect to 127.0.0.1, then all say hello. Returns when each tab has its
 * session, and each device has seen its group. */
struct browsers *browsers_come(uint16_t port, const char *namespace_name,
                               struct browsers_shape shape);
/* Each device sends so many messages to its group, and then asks. */
void browsers_talk(struct browsers *b, uint32_t messages_n);
/* Each device asks something that the relay answers by itself. */
void browsers_ask(struct browsers *b);
/* Each device opens one more tab, which leaves when it has its session. */
void browsers_visit(struct browsers *b);
/* They stop answering pings. Returns when the relay has ended all tabs. */
void browsers_freeze(struct browsers *b);
/* Closes all connections without a goodbye, and frees `b`. */
void browsers_cut(struct browsers *b);

#endif
