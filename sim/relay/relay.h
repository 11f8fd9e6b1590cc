/* relay.h - a simulated baton-relay with its default settings. It has the loop
 * of baton_relay_main.c, and the part of the edge that moves frames.
 *
 * On a page's stream, each frame is a TabFrame or a RelayFrame, and a token is
 * the user's name. relay_http.h serves the servers. */
#ifndef SIM_RELAY_RELAY_H
#define SIM_RELAY_RELAY_H

#include "sim/relay/process.h"

/* The last frame to a page may be this byte, which begins no message, and the
 * close code in two bytes, high first. */
#define RELAY_CLOSE_MARK  0
#define RELAY_CLOSE_BYTES 3u

extern const struct process_kind relay_kind;

#endif
