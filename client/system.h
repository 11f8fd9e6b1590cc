/* system.h - the clock, the random numbers and the waits of this machine. The
 * simulator has its own. */
#ifndef CLIENT_SYSTEM_H
#define CLIENT_SYSTEM_H

#include <pthread.h>

#include "util/base.h"

uint64_t client_now_ms(void);
bool client_fill_random(void *out, size_t n);
/* Waits for the library's thread, as pthread_cond_wait() does. */
int client_wait(pthread_cond_t *signalled, pthread_mutex_t *lock);
/* A signal ends the wait early. */
void client_sleep_ms(int ms);

#endif
