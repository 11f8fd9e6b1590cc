/* library.h - a client of the libraries for Node.js, Python and Go, inside a
 * simulated server. It makes four calls at once, each by its own route: it
 * contends for the baton of the workers' group and for a slot, shares the
 * workers' partitions (library_session.h), and watches (watcher.h). In a run
 * with `jobs`, it also runs a job under a lock (once_caller.h), and saves
 * progress (saver.h). Every second library then renews its locks together
 * (shared_renewals.h). */
#ifndef SIM_LIBRARY_LIBRARY_H
#define SIM_LIBRARY_LIBRARY_H

#include "sim/library/library_session.h"
#include "sim/library/once_caller.h"
#include "sim/library/saver.h"
#include "sim/library/watcher.h"

struct library {
    struct worker_holder holder;
    struct library_session sessions[LIBRARY_JOBS_N];
    struct shared_renewals renewals;
    struct http_watcher watcher;
    struct once_caller once;
    struct library_saver saver;
};

/* `number`: among those of its process. */
void library_init(struct library *l, struct sim_process *p, uint32_t number);
void library_fini(struct library *l);
/* Takes any input of the process. */
void library_take(struct library *l, const struct process_input *in);
/* Returns the time of the next turn. */
uint64_t library_turn(struct library *l);
/* After SIGTERM: true once it has closed all sessions. */
bool library_has_left(const struct library *l);

#endif
