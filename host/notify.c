#include "host/notify.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "host/log/log.h"
#include "util/text/digits.h"

#define EVERY_MS       1000u
#define PINGS_A_PERIOD 4u

static void warn(const char *why)
{
    log_write(LOG_WARN,
              "notify_failed why=\"NOTIFY_SOCKET: %s\" action=\"systemd gets "
              "no sign of life; check the unit, or unset the variable\"",
              why);
}

static bool number_in(const char *variable, uint64_t *out)
{
    const char *text = getenv(variable);
    return text != NULL && decimal_read(text, UINT64_MAX, out);
}

static uint64_t every_ms(void)
{
    uint64_t period_us = 0;
    uint64_t pid = 0;
    if (!number_in("WATCHDOG_USEC", &period_us) || period_us == 0 ||
        (number_in("WATCHDOG_PID", &pid) && pid != (uint64_t)getpid())) {
        return EVERY_MS;
    }
    return max_u64(1, min_u64(EVERY_MS, period_us / 1000u / PINGS_A_PERIOD));
}

void notify_open(struct notify *n)
{
    const char *path = getenv("NOTIFY_SOCKET");
    *n = (struct notify){.fd = -1, .due_ms = UINT64_MAX};
    if (path == NULL || path[0] == 0) {
        return;
    }
    const size_t path_n = strlen(path);
    if ((path[0] != '/' && path[0] != '@') ||
        path_n >= sizeof n->address.sun_path) {
        warn("expected a path or @NAME of at most 107 bytes");
        return;
    }
    n->address.sun_family = AF_UNIX;
    memcpy(n->address.sun_path, path, path_n);
    if (path[0] == '@') {
        n->address.sun_path[0] = 0; /* Linux's abstract names */
    }
    n->address_bytes =
        (socklen_t)(offsetof(struct sockaddr_un, sun_path) + path_n);
    /* Not connected, because systemd makes a new socket when it is upgraded. */
    n->fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (n->fd < 0) {
        warn(strerror(errno));
        return;
    }
    n->every_ms = every_ms();
    n->due_ms = 0;
}

bool notify_is_due(const struct notify *n, uint64_t now_ms)
{
    return now_ms >= n->due_ms;
}

uint64_t notify_deadline_ms(const struct notify *n)
{
    return n->due_ms;
}

void notify_send(struct notify *n, uint64_t now_ms, const char *status)
{
    char state[64] = "READY=1";
    char text[sizeof state + NOTIFY_STATUS_BYTES + 32];
    ASSERT(n->fd >= 0);
    if (n->stopping) {
        const uint64_t left_ms =
            n->stopped_by_ms - min_u64(now_ms, n->stopped_by_ms);
        (void)snprintf(state, sizeof state,
                       "STOPPING=1\nEXTEND_TIMEOUT_USEC=%llu",
                       (unsigned long long)left_ms * 1000u);
    }
    const int text_n =
        snprintf(text, sizeof text, "%s\nWATCHDOG=1\nSTATUS=%.*s", state,
                 NOTIFY_STATUS_BYTES, status);
    const bool sent =
        sendto(n->fd, text, (size_t)text_n, MSG_NOSIGNAL,
               (const struct sockaddr *)&n->address, n->address_bytes) >= 0;
    if (!sent && !n->warned) {
        warn(strerror(errno));
    }
    n->warned = !sent;
    n->due_ms = now_ms + n->every_ms;
}

void notify_stopping(struct notify *n, uint64_t stopped_by_ms)
{
    if (n->fd >= 0 && !n->stopping) {
        n->stopping = true;
        n->stopped_by_ms = stopped_by_ms;
        n->due_ms = 0;
    }
}
