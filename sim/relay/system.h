/* system.h - replaces what the relay's code asks of its machine: the log, the
 * clock of its slices, and the webhook. The linker takes these instead of the
 * product's, so baton-sim needs neither NNG nor libcurl. */
#ifndef SIM_RELAY_SYSTEM_H
#define SIM_RELAY_SYSTEM_H

#include "sim/relay/process.h"

/* Selects the relay whose code runs next. */
void relay_system_of(struct sim_process *p);
struct sim_process *relay_system_now(void);

#endif
