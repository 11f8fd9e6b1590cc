#include "cli/probe/probe_cause.h"

#include <inttypes.h>
#include <resolv.h>
#include <stdio.h>
#include <string.h>

#include "baton/v1/relay.pb-c.h"

static const char *of_dial(const struct probe_socket *s)
{
    uint64_t resolved_ms = 0;
    if (s->unresolved ||
        (s->dialer != NULL && !net_dial_resolved(s->dialer, &resolved_ms))) {
        return "The host's name is wrong, or DNS doesn't answer for it.";
    }
    return s->error[0] != '\0' && !s->timed_out
               ? "Nothing listens at that port: the proxy or the relay is "
                 "down, or the URL has the wrong port."
               : "A firewall drops the packets, or the machine is down.";
}

static const char *of_handshake(const struct probe_socket *s)
{
    if (s->error[0] == '\0') {
        return "The server accepts connections, but hangs or has no TLS at "
               "this port.";
    }
    return s->tls_refused && strstr(s->error, "certificate") != NULL
               ? "The server needs a valid certificate for this name, with "
                 "its whole chain. For a private authority, give --tls-ca."
               : "This port has no TLS for this name: check the proxy, or try "
                 "ws://.";
}

/* A relay answers so if a request for a WebSocket has lost a header. */
static const char *of_relay_page(const char *answer)
{
    static const char *const without_upgrade[] = {
        "404 no such page", "\r\nbaton-relay ", "a WebSocket needs GET"};
    for (size_t i = 0; i < countof(without_upgrade); i++) {
        if (strstr(answer, without_upgrade[i]) != NULL) {
            return "The proxy reaches a relay, but drops the header Upgrade "
                   "or Connection, so pages fall back to slower POSTs. nginx "
                   "needs proxy_http_version 1.1, and proxy_set_header for "
                   "both.";
        }
    }
    return strstr(answer, "expected the subprotocol") != NULL ||
                   strstr(answer, "expected Sec-WebSocket") != NULL
               ? "The proxy drops the headers Sec-WebSocket-*: pass them on."
               : NULL;
}

static const char *of_status(const struct probe_socket *s)
{
    if (of_relay_page(s->answer) != NULL) {
        return of_relay_page(s->answer);
    }
    if (s->status / 100 == 3) {
        return "A WebSocket follows no redirect. Use the final address, or "
               "exempt this path from the redirect or the login.";
    }
    if (s->status >= 500) {
        return "The proxy reaches no relay that is ready: check its upstream "
               "addresses, and the relays in baton status.";
    }
    switch (s->status) {
    case 101:
        return "Another server's WebSocket is at this path, or the proxy "
               "drops that header.";
    case 400:
    case 426:
        return s->peer.tls == NULL
                   ? "This port expects TLS (wss://), or the proxy has "
                     "WebSockets turned off."
                   : "The proxy has WebSockets turned off.";
    case 401:
    case 403:
    case 407:
        return "The proxy denies this path, or asks for its own login. Check "
               "the path, and let it through: the relay checks tokens itself.";
    case 429:
        return "A rate limit of the proxy refuses this address.";
    default:
        return "The path is wrong: the proxy doesn't send it to a relay. The "
               "manual's recipes use /ws.";
    }
}

static const char *of_upgrade(const struct probe_socket *s)
{
    if (s->status != 0) {
        return of_status(s);
    }
    if (s->error[0] == '\0') {
        return "The proxy is silent: it buffers the answer, or waits for a "
               "relay that hangs or is behind a firewall.";
    }
    return s->peer.tls == NULL
               ? "This port expects TLS (wss://) or isn't for HTTP, or a "
                 "balancer has no relay behind it."
               : "A balancer has no relay behind it, or asks for a client's "
                 "certificate.";
}

static const char *of_close(const struct probe_socket *s)
{
    switch (s->close_code) {
    case PB__CLOSE_CODE__CLOSE_TOKEN:
        return "The relay refuses the token: baton-token check says why.";
    case PB__CLOSE_CODE__CLOSE_FORBIDDEN:
        return "The relay or the token doesn't allow this origin or device. "
               "Give your pages' origin as --origin. It must be in the "
               "relay's `origin`, or the proxy must pass Host on.";
    case PB__CLOSE_CODE__CLOSE_BUSY:
        return "The relay is full, or can't get its keys: see baton status.";
    case PB__CLOSE_CODE__CLOSE_RATE:
        return "A rate limit of the relay applies. Behind a proxy, set "
               "`forwarded`, or all users share one address.";
    case PB__CLOSE_CODE__CLOSE_DRAINING:
        return "The relay stops, or has lost its cluster: see baton status.";
    case PB__CLOSE_CODE__CLOSE_NO_HELLO:
    case PB__CLOSE_CODE__CLOSE_SILENT:
        return "The proxy buffers or drops the client's frames.";
    default:
        return s->close_code >= PB__CLOSE_CODE__CLOSE_SLOW
                   ? "The relay has closed the connection for that reason."
                   : "The proxy has a time-out for idle or long connections, "
                     "or the relay has died. Allow 30 s of silence (nginx: "
                     "proxy_read_timeout; HAProxy: timeout tunnel).";
    }
}

const char *probe_cause(const struct probe_socket *s)
{
    switch (s->phase) {
    case PROBE_UNUSED:
    case PROBE_DIALING:
        return of_dial(s);
    case PROBE_SHAKING:
        return of_handshake(s);
    case PROBE_UPGRADING:
        return of_upgrade(s);
    case PROBE_OPEN:
        break;
    }
    return s->error[0] != '\0' ? of_close(s)
                               : "The proxy buffers or drops the frames of a "
                                 "WebSocket, or the relay still waits for its "
                                 "cluster or its keys: see baton status.";
}

void probe_warning(const struct probe_socket *s, char *out, size_t bytes)
{
    out[0] = '\0';
    if (s->silent_host[0] != '\0') {
        (void)snprintf(out, bytes,
                       "The name's address %s is silent, so each connection "
                       "waits before it tries the next. Repair that machine "
                       "or the way to it, or remove its DNS record.",
                       s->silent_host);
    } else if (!s->unresolved &&
               s->resolved_ms >= s->dialed_ms + NAMES_LATE_MS) {
        const uint64_t took_ms = s->resolved_ms - s->dialed_ms;
        /* By then, each server has had its turn, and time to answer. */
        const bool all = took_ms >= (uint64_t)(MAXNS + 2) * NAMES_LATE_MS;
        (void)snprintf(out, bytes,
                       "DNS took %" PRIu64 " ms: %s name server in this "
                       "machine's /etc/resolv.conf is silent or slow.",
                       took_ms, all ? "every" : "the first");
    }
}
