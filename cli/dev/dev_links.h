/* dev_links.h - the links between the demo's devices and the relays, which can
 * fail. A page can't do that itself: its connection is in a SharedWorker.
 *
 *    browser -- GET /r1/DEVICE --> links -- GET /ws --> relay r1
 *
 * After the first line, a link passes bytes unread. The relay checks origin and
 * token as for any other connection. */
#ifndef CLI_DEV_DEV_LINKS_H
#define CLI_DEV_DEV_LINKS_H

#include "cli/dev/dev_site.h"
#include "transport/http/http_listen.h"

#define DEV_NAME_BYTES  160
#define DEV_DEVICES_MAX 1024
#define DEV_LINKS_MAX   1024

enum dev_network {
    DEV_ONLINE,
    DEV_CUT,     /* connections stay open but pass nothing, as in a lift */
    DEV_OFFLINE, /* connections end, and new ones fail, as in flight mode */
};

struct dev_device {
    char name[DEV_NAME_BYTES]; /* empty: the place is free */
    enum dev_network network;
    uint64_t online_ms; /* when the fault ends by itself; 0: never */
    uint32_t open_n;    /* links */
    uint32_t made_n;
};

struct dev_link;

struct dev_links {
    const struct dev_site *site;
    struct http_places places;
    int fd; /* readable if dev_links_step() has work */
    struct dev_link *links[DEV_LINKS_MAX];
    struct dev_device devices[DEV_DEVICES_MAX];
    size_t device_next; /* the search for a place begins here */
};

/* False: `error` has a sentence. Call dev_links_close() in both cases. */
MUST_USE bool dev_links_open(struct dev_links *l, const struct dev_site *site,
                             char error[DEV_ERROR_BYTES]);
/* Accepts zeroed memory. */
void dev_links_close(struct dev_links *l);
/* Passes bytes on. Returns when the next fault ends; UINT64_MAX: never. */
uint64_t dev_links_step(struct dev_links *l, uint64_t now_ms);

/* A new device takes the place of one that is online and has no link. NULL: the
 * name is empty or too long, or there is no such place. */
struct dev_device *dev_links_device(struct dev_links *l, const char *name);
void dev_links_set(struct dev_links *l, struct dev_device *device,
                   enum dev_network network, uint64_t online_ms);
/* Brings all devices online that are named USER.SOMETHING. */
void dev_links_restore(struct dev_links *l, const char *user);

#endif
