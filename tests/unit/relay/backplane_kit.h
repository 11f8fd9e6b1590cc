/* backplane_kit.h - relays without browsers, for tests of the backplane. Each
 * relay records incoming mail. Tests run all relays until a condition holds, or
 * fail after a deadline. */
#ifndef TESTS_UNIT_RELAY_BACKPLANE_KIT_H
#define TESTS_UNIT_RELAY_BACKPLANE_KIT_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>
#include <poll.h>

#include "relay/backplane/backplane.h"
#include "tests/unit/assert_stub.h"
#include "transport/stream/net.h"

#define DEADLINE_MS 60000
#define RELAYS_MAX  24

struct relay {
    struct backplane *b;
    uint64_t lease;
    char address[160];
    uint64_t mails;
    uint64_t wrong; /* mail out of order or with wrong content */
    uint64_t from;  /* sender of the last mail */
    uint8_t last[BACKPLANE_MAIL_MAX];
    size_t last_n;
    struct backplane_change way; /* last change of a connection */
    uint64_t opened;             /* connections opened since the start */
    uint64_t lost;
    uint64_t next[RELAYS_MAX]; /* next number expected from lease 100 + i */
    bool stopped;              /* turn() skips this relay */
};

static struct relay relays[RELAYS_MAX];

static inline void relay_open(size_t i, const struct backplane_options *options)
{
    char error[512] = "";
    struct relay *r = &relays[i];
    *r = (struct relay){.lease = 100 + i};
    r->b = backplane_open(options, error, sizeof error);
    if (r->b == NULL) {
        fail_msg("%s", error);
    }
    (void)snprintf(r->address, sizeof r->address, "%s",
                   backplane_address(r->b));
    backplane_set_lease(r->b, r->lease);
}

static inline void relay_close(size_t i)
{
    backplane_close(relays[i].b);
    relays[i].b = NULL;
}

/* Tells each relay the addresses of all others, as the registry does. */
static inline void all_know_all(void)
{
    for (size_t i = 0; i < RELAYS_MAX; i++) {
        for (size_t k = 0; k < RELAYS_MAX; k++) {
            if (relays[i].b != NULL && relays[k].b != NULL) {
                backplane_peer(relays[i].b, relays[k].lease, relays[k].address);
            }
        }
    }
}

/* Writes a mail that the receiver can check: a number, followed by bytes that
 * depend on it. The length varies up to the maximum. */
static inline size_t numbered(uint64_t number, uint8_t out[BACKPLANE_MAIL_MAX])
{
    size_t n = number % 97 == 0 ? BACKPLANE_MAIL_MAX : 8 + number * 31 % 500;
    memcpy(out, &number, 8);
    memset(out + 8, (int)(number & 0xff), n - 8);
    return n;
}

static inline bool send_number(size_t from, size_t to, uint64_t number)
{
    uint8_t mail[BACKPLANE_MAIL_MAX];
    size_t n = numbered(number, mail);
    return backplane_send(relays[from].b, relays[to].lease,
                          (struct bytes){mail, n}) != BACKPLANE_DROPPED;
}

static inline void take(struct relay *r, uint64_t from, struct bytes mail)
{
    assert_true(mail.n > 0 && mail.n <= BACKPLANE_MAIL_MAX);
    r->mails++;
    r->from = from;
    memcpy(r->last, mail.data, mail.n);
    r->last_n = mail.n;
    if (from >= 100 && from < 100 + RELAYS_MAX && mail.n >= 8) {
        uint8_t expected[BACKPLANE_MAIL_MAX];
        uint64_t number = 0;
        memcpy(&number, mail.data, 8);
        size_t n = numbered(number, expected);
        uint64_t *next = &r->next[from - 100];
        r->wrong += number < *next || n != mail.n ||
                    memcmp(expected, mail.data, n) != 0;
        *next = number + 1;
    }
}

/* Runs each relay once, as an event loop does: wait for the descriptors, then
 * read all mail. */
static inline void turn(int wait_ms)
{
    struct pollfd p[RELAYS_MAX];
    nfds_t n = 0;
    for (size_t i = 0; i < RELAYS_MAX; i++) {
        if (relays[i].b != NULL && !relays[i].stopped) {
            backplane_flush(relays[i].b);
            p[n++] = (struct pollfd){backplane_fd(relays[i].b), POLLIN, 0};
        }
    }
    assert_true(poll(p, n, wait_ms) >= 0);
    for (size_t i = 0; i < RELAYS_MAX; i++) {
        struct relay *r = &relays[i];
        uint64_t from = 0;
        struct bytes mail;
        while (r->b != NULL && !r->stopped &&
               backplane_next(r->b, host_now_ms(), &from, &mail)) {
            take(r, from, mail);
        }
        while (r->b != NULL && !r->stopped &&
               backplane_next_change(r->b, &r->way)) {
            r->opened += r->way.open;
            r->lost += !r->way.open;
        }
    }
}

static inline void turn_until(uint64_t until_ms, const char *what)
{
    if (host_now_ms() > until_ms) {
        fail_msg("not in time: %s", what);
    }
    turn(20);
}

#define WAIT_FOR(cond)                                                         \
    for (uint64_t until_ = host_now_ms() + DEADLINE_MS; !(cond);               \
         turn_until(until_, #cond)) {                                          \
    }

/* The mesh connects in the background, and earlier mail is lost. */
static inline bool all_connected(void)
{
    for (size_t i = 0; i < RELAYS_MAX; i++) {
        if (relays[i].b != NULL) {
            struct backplane_counts c = backplane_count(relays[i].b);
            if (c.connected != c.peers) {
                return false;
            }
        }
    }
    return true;
}

#endif
