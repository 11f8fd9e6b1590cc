/* hub_say.h - frames as lines of text, so that a test shows a whole flow.
 *
 *    1: state tab 1 session 103 device candidate
 *    1: grant tab 1 device epoch 104 right 4851 echoes 0
 */
#ifndef TESTS_UNIT_RELAY_HUB_HUB_SAY_H
#define TESTS_UNIT_RELAY_HUB_HUB_SAY_H

#include "tests/unit/relay/hub/hub_kit.h"

#define SAY_BYTES 16384

/* All frames to the first client, a laptop, until it leads. */
#define LAPTOP_LEADS                                                           \
    "1: welcome acme/alice/laptop\n"                                           \
    "1: state tab 1 session 102\n"                                             \
    "1: state tab 1 session 102 device candidate\n"                            \
    "1: grant tab 1 device epoch 103 right 0 echoes 1\n"                       \
    "1: grant tab 1 group epoch 104 right 0 echoes 1\n"                        \
    "1: view whole\n"                                                          \
    "1: view laptop(active)\n"

struct say {
    char text[SAY_BYTES];
    size_t n;
    bool pings;   /* include pings */
    bool quiet;   /* only messages, shared data and answers */
    bool leaders; /* include the group's leader in views */
};

/* Returns a relay whose clients answer pings. It records all frames for
 * say_expect(). The caller closes it. */
struct kit *say_open(const struct hub_options *o);
/* Connects a laptop (1) and a phone (2) of one user; the laptop leads. Drops
 * the output so far. */
void say_two(struct kit *k);
/* Setup for cmocka: does the same on a new relay. */
int say_set_up_two(void **state);
/* Teardown for cmocka: closes the relay in *state. */
int say_tear_down(void **state);

/* For kit.on_frame and kit.on_close. kit.arg must be a struct say. */
void say_frame(struct kit *k, hub_conn c, const Pb__RelayFrame *frame);
void say_close(struct kit *k, hub_conn c, Pb__CloseCode code, const char *why);
/* Records mail to another relay. */
void say_mail(struct kit *k, uint64_t lease, const Pb__RelayMail *mail);
void say_forget(struct kit *k);
/* True if the output since it was last dropped contains `text`. */
bool say_has(const struct kit *k, const char *text);
/* Compares all output since the last call with `lines`. If they differ, the
 * test fails and prints both. */
/* NOLINTNEXTLINE(readability-identifier-naming): it's read as a call */
#define say_expect(k, lines) say_expect_at(k, lines, __LINE__)
void say_expect_at(struct kit *k, const char *lines, int line);

#endif
