/* register.h - a client of register.py, the resource that refuses writes with
 * the epochs of former leaders. */
#ifndef TESTS_FAULT_REGISTER_H
#define TESTS_FAULT_REGISTER_H

#include <stdint.h>

struct register_entry {
    const char *scope;
    uint64_t epoch;
    uint64_t session;
    uint32_t client;
};

/* Returns a socket, or -1 after it printed the reason to stderr. */
int register_connect(const char *path);
/* Waits for the answer. Returns false if the write was refused or the register
 * is gone. */
bool register_write(int fd, const struct register_entry *entry);

#endif
