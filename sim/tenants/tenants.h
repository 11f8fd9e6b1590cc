/* tenants.h - several namespaces in one cluster, and access control: the load
 * and the rules S31 to S33.
 *
 *   admin.c    keeps changing identities, roles and the clients' tokens
 *   prober.c   asks any node about any namespace, session or lease
 *   quotas.c   keeps changing quotas, and checks that they hold
 *
 *   requests, as nodes take them --.    .--> space_oracle.c   S31
 *   answers, as nodes send them ---+----+
 *   committed entries -------------'    '--> access_oracle.c  S32, S33
 *              tenants.c                       by access_model.c and need.c
 *
 * Relays and workers share one identity, whose role is the one that
 * docs/operate/security.md recommends. The admin changes it like the others.
 *
 * The rules look at frames, so they judge every request of every client, also
 * if a follower passed it on. Only runs with several namespaces or access
 * control have all this. All functions accept NULL. */
#ifndef SIM_TENANTS_TENANTS_H
#define SIM_TENANTS_TENANTS_H

#include "sim/model/model.h"
#include "sim/world/client.h"

/* The number of a probe's heartbeat, which may name any lease. libbaton's own
 * heartbeats never reach it. */
#define TENANT_PROBE_RENEWAL (1ull << 40)

/* NULL: the run needs none. */
struct tenants *tenants_new(struct sim_world *w);
void tenants_free(struct tenants *t);
/* From now on, the admin only gives clients back what they need. */
void tenants_calm(struct tenants *t);

/* A client's process has started, and reads its token. */
void tenants_started(struct tenants *t, struct sim_client *c);
/* The same for a libbaton client that a relay, a worker or their admin has
 * opened. */
void tenants_opened(struct tenants *t, struct sim_process *p);
/* True if no access rule and no quota restricts the relays. */
bool tenants_allow_relays(const struct tenants *t);
/* True if the event is the answer to the admin's call. */
bool tenants_event(struct tenants *t, const struct baton_event *e);
/* Returns the name in the host's certificate; empty: it has none. */
struct bytes tenants_certificate(struct tenants *t, uint32_t host);
/* Returns the token of the operator who changes members; empty: none. */
struct bytes tenants_root_token(struct tenants *t);

/* Call these before a node handles a client's frame, and before it sends
 * one. */
void tenants_request(struct tenants *t, const struct sim_node *n, uint64_t conn,
                     struct bytes frame);
void tenants_answer(struct tenants *t, const struct sim_node *n, uint64_t conn,
                    struct bytes frame);
/* Takes the next committed entry, after the model. `counts`: its command is
 * neither a repetition nor void. */
void tenants_entry(struct tenants *t, const struct model_entry *e, bool counts);
/* Takes the relays' share of that entry (relay_world_take_entry()). */
void tenants_relay_entry(struct tenants *t, const struct model_entry *e);

#endif
