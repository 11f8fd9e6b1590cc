/* probe_cause.h - the likely cause of a failed or silent connection, with its
 * remedy. It is a guess for people; no result of the probe depends on it. */
#ifndef CLI_PROBE_PROBE_CAUSE_H
#define CLI_PROBE_PROBE_CAUSE_H

#include "cli/probe/probe_socket.h"

/* A socket without an error has been silent until the deadline. Static. */
const char *probe_cause(const struct probe_socket *s);
/* Names a fault that has only delayed the connection; empty: there was none. */
void probe_warning(const struct probe_socket *s, char *out, size_t bytes);

#endif
