/* mesh.h - the backplane without a broker: each relay connects to the relays
 * that it has mail for, later to all others, and retries until it reaches them.
 *
 *   backplane_send() --> peer: waiting mail --dial, greeting--> other relay
 *                        (this stream is only written to)
 *   backplane_next() <-- streams that other relays opened, only read from
 *
 * Each pair has two streams, one per direction, so no relay has to read before
 * it can write. Mail is a message between relays, and a relay is known by the
 * id of its lease in the cluster.
 *
 * A stream begins with the nodes' Hello (transport/hello.h), in which each side
 * proves by an HMAC that it has the shared secret. The field `node` is 0,
 * `incarnation` is the sender's lease, and `boot` the receiver's. So a recorded
 * proof is useless with other relays and with nodes.
 *
 * The functions work as in backplane.h. */
#ifndef RELAY_BACKPLANE_MESH_H
#define RELAY_BACKPLANE_MESH_H

#include "relay/backplane/backplane.h"

struct mesh;

MUST_USE struct mesh *mesh_open(const struct backplane_options *options,
                                char *error, size_t error_bytes);
bool mesh_check(const struct backplane_options *options, char *error,
                size_t error_bytes);
void mesh_close(struct mesh *m);

const char *mesh_address(const struct mesh *m);
void mesh_set_lease(struct mesh *m, uint64_t lease);
void mesh_peer(struct mesh *m, uint64_t lease, const char *address);
enum backplane_result mesh_send(struct mesh *m, uint64_t lease,
                                struct bytes mail);
bool mesh_next_change(struct mesh *m, struct backplane_change *out);

int mesh_fd(const struct mesh *m);
bool mesh_next(struct mesh *m, uint64_t now_ms, uint64_t *out_from,
               struct bytes *out);
void mesh_flush(struct mesh *m);
struct backplane_counts mesh_count(const struct mesh *m);
size_t mesh_test(struct mesh *m, struct backplane_fault *out, size_t max);

#endif
