/* leases.h - the client's lease: opened on demand, renewed, ended.
 *
 * client/logic/logic_lease.h decides when, and how long its sessions may
 * lead. */
#ifndef CLIENT_SESSIONS_LEASES_H
#define CLIENT_SESSIONS_LEASES_H

#include "client/calls/calls.h"

void lease_step(struct baton *b, uint64_t now_ms);
uint64_t lease_next_ms(const struct baton *b);
void lease_open_answered(struct baton *b, const struct answer *a);
void lease_renew_answered(struct baton *b, uint32_t from,
                          const Pb__ClientMessage *m, uint64_t now_ms);
void lease_gone(struct baton *b, const char *why);
bool lease_is_renewal(const struct baton *b, uint64_t id);

#endif
