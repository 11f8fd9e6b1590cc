/* dev_site.h - the place where `baton dev` runs: its programs, folder and
 * ports.
 *
 *    DATA/pid                   of `baton dev`, which locks it
 *    DATA/secret                signs the tokens
 *    DATA/env                   variables for a shell
 *    DATA/jobs                  the same, for the namespace `jobs`
 *    DATA/jobs.reserved         if it exists, that namespace admits no pages
 *    DATA/n1 n2 n3 r1 r2        a child's pid, log, and data or settings
 *    DATA/single                the same for the node that runs alone
 *
 * A node's data name its cluster's members. So the single node has a folder of
 * its own, and --nodes may differ from one start to the next.
 *
 * The lock on `pid` keeps a second instance out of the folder. A file named
 * `jobs` that the user created is left alone. `./dev down --wipe` deletes the
 * secret too. */
#ifndef CLI_DEV_DEV_SITE_H
#define CLI_DEV_DEV_SITE_H

#include <limits.h>

#include "util/base.h"

#define DEV_JOBS_NAMESPACE "jobs"

#define DEV_NODES_MAX    3
#define DEV_RELAYS_MAX   2
#define DEV_PORTS_MAX    (3 * DEV_NODES_MAX + 2 * DEV_RELAYS_MAX + 2)
#define DEV_OFFSET_MAX   (65535 - DEV_PORT_LINKS)
#define DEV_SECRET_BYTES 4096
#define DEV_ERROR_BYTES  (PATH_MAX + 256)

/* The first port of each kind. The demo's page finds the last two by their
 * distance from its relay's, so all ports move together. */
enum dev_port {
    DEV_PORT_PEERS = 7101,
    DEV_PORT_CLIENTS = 7201,
    DEV_PORT_HTTP = 7301,
    DEV_PORT_RELAY = 7401,
    DEV_PORT_MESH = 7501,
    DEV_PORT_CONTROL = 7601,
    DEV_PORT_LINKS = 7602,
};

struct dev_wishes {
    uint32_t nodes_n;
    uint32_t offset;
    bool free_ports;  /* chooses the offset */
    bool container;   /* listens for published ports */
    const char *data; /* NULL: a temporary folder */
    const char *web;  /* NULL: beside the program */
    const char *demo; /* the same */
};

/* All paths are absolute. */
struct dev_site {
    uint32_t nodes_n;
    uint32_t relays_n;
    uint32_t offset;
    char batond[PATH_MAX];
    char relay[PATH_MAX];
    char web[PATH_MAX];
    char demo[PATH_MAX];
    char sdk[PATH_MAX]; /* the libraries' packages; empty: there are none */
    char data[PATH_MAX];
    bool container;
    bool temporary;
    bool reserves_jobs;
    int lock_fd; /* of DATA/pid */
    /* Bound but not listening, so that the kernel gives these ports to no other
     * socket while a child starts or is down. */
    int port_fds[DEV_PORTS_MAX];
    size_t ports_n;
    char secret[DEV_SECRET_BYTES];
    size_t secret_n;
};

/* False: `error` has a sentence. Call dev_site_close() in both cases. */
MUST_USE bool dev_site_open(struct dev_site *s, const struct dev_wishes *wishes,
                            char error[DEV_ERROR_BYTES]);
/* Removes a temporary folder. */
void dev_site_close(struct dev_site *s);

/* Returns the port of the node or relay `at`, counted from 0. */
uint16_t dev_port(const struct dev_site *s, enum dev_port kind, uint32_t at);
/* Connects to that port. Returns a socket that doesn't block, or -1. */
int dev_dial(uint16_t port);

#define DEV_LIST_BYTES 128
/* Writes the addresses of all nodes or relays with commas. Each follows
 * `prefix`, or "ID=" if that is NULL. Returns `out`. */
const char *dev_addresses(const struct dev_site *s, enum dev_port kind,
                          const char *prefix, char out[DEV_LIST_BYTES]);

/* Writes the address to listen at, for a port that the user's programs reach. A
 * container's published ports don't arrive at its loopback. Returns `out`. */
const char *dev_listen(const struct dev_site *s, enum dev_port kind,
                       uint32_t at, char out[DEV_LIST_BYTES]);

/* Writes the path of DATA/NAME. Returns `out`. */
const char *dev_path(const struct dev_site *s, const char *name,
                     char out[PATH_MAX]);
/* Replaces DATA/NAME by a file that only this user can read. False: errno. */
MUST_USE bool dev_write(const struct dev_site *s, const char *name,
                        const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static inline struct bytes dev_site_secret(const struct dev_site *s)
{
    return (struct bytes){(const uint8_t *)s->secret, s->secret_n};
}

#endif
