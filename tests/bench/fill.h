/* fill.h - the writes by which many users get their settings.
 *
 * In each round, one user after another writes all its keys. The users are the
 * groups "user-0", "user-1" and so on, the keys "prefs/k0" to "prefs/k4". The
 * value is the round's last digit. Like a page's write, each has a device's
 * name, an id and a base. Owns nothing. */
#ifndef TESTS_BENCH_FILL_H
#define TESTS_BENCH_FILL_H

#include "proto/codec.h"

#define FILL_KEYS_N 5u
/* Of a key's name and its value. */
#define FILL_KEY_BYTES 9u

struct fill {
    const char *namespace_name;
    uint32_t users_n;
    uint64_t seen; /* a recent revision; the caller keeps it fresh */
    /* The parts of the last command. */
    Pb__Command command;
    Pb__PutKey put;
    Pb__Path path;
    Pb__WriteOrder order;
    char group[16];
    char key[16];
    uint8_t value;
};

/* Returns the write with that number, from 0 on, without its lease. It is valid
 * until the next call. */
Pb__Command *fill_write(struct fill *f, uint64_t number);

#endif
