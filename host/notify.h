/* notify.h - reports a server's state to systemd (sd_notify(3)).
 *
 *    notify_open --> notify_is_due? --> notify_send --> ... --> notify_stopping
 *
 * Each datagram carries the whole state: ready or stopping, the watchdog's
 * ping, and a line for `systemctl status`. So a lost one needs no retry, and
 * the loop never waits for systemd. Only the loop sends, so that the watchdog
 * fires if the loop hangs.
 *
 * "Ready" means that the process serves its ports, not that the cluster has a
 * majority: nodes that are started one after the other must not wait for each
 * other. Without NOTIFY_SOCKET, nothing is ever due. */
#ifndef HOST_NOTIFY_H
#define HOST_NOTIFY_H

#include <sys/socket.h>
#include <sys/un.h>

#include "util/base.h"

#define NOTIFY_STATUS_BYTES 160

struct notify {
    int fd; /* -1: no service manager listens */
    struct sockaddr_un address;
    socklen_t address_bytes;
    uint64_t every_ms;
    uint64_t due_ms;
    bool stopping;
    uint64_t stopped_by_ms;
    bool warned; /* the log has the present failure */
};

/* Reads NOTIFY_SOCKET, WATCHDOG_USEC and WATCHDOG_PID. Logs a warning if the
 * socket can't be used. The descriptor stays open until the process ends. */
void notify_open(struct notify *n);

/* True once a second, or four times in each period of a faster watchdog. */
bool notify_is_due(const struct notify *n, uint64_t now_ms);
/* Returns when the next datagram is due; UINT64_MAX: never. */
uint64_t notify_deadline_ms(const struct notify *n);

/* `status` is one line; it is cut at NOTIFY_STATUS_BYTES. */
void notify_send(struct notify *n, uint64_t now_ms, const char *status);

/* Makes a datagram due, which asks systemd to wait for the exit until
 * `stopped_by_ms`, even beyond TimeoutStopSec. Later calls have no effect. */
void notify_stopping(struct notify *n, uint64_t stopped_by_ms);

#endif
