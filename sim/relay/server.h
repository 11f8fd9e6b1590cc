/* server.h - a simulated server of the app, which uses a relay's HTTP API as
 * docs/build/backend.md says. For its user, it contends with the pages for the
 * group's baton, writes keys and sends messages.
 *
 * It has one request about its session at a time, and one about data. After an
 * error or a timeout, it repeats the request at the next relay. Only the
 * first server numbers its writes. With rooms, that one serves the first room,
 * and doesn't contend.
 *
 * Beside that, it may run clients of a library (sim/library/library.h). */
#ifndef SIM_RELAY_SERVER_H
#define SIM_RELAY_SERVER_H

#include "relay/api/request.h"
#include "sim/library/library.h"
#include "sim/relay/page_oracle.h"
#include "sim/relay/process.h"

struct server {
    struct sim_process process;
    struct author author;
    struct relay_route lead;
    char session[REQUEST_HANDLE_BYTES]; /* empty: none */
    uint64_t epoch;
    uint64_t until_ms; /* the end of its right to lead */
    uint32_t late_n;   /* leases in a row that had ended when they arrived */
    struct relay_route data;
    uint32_t note; /* that the request about data is for; 0: none */
    struct library libraries[SIM_LIBRARIES_MAX];
};

extern const struct process_kind server_kind;

const struct server *server_at(const struct sim_world *w, uint32_t number);
/* These two count the libraries' clients across all servers. */
uint32_t server_libraries_n(const struct sim_world *w);
const struct library *server_library(const struct sim_world *w,
                                     uint32_t number);

#endif
