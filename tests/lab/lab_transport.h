/* lab_transport.h - transport/transport.h in memory, linked by tests in place
 * of the real transport. It only forwards calls. The test decides which
 * connections exist and what arrives (tests/lab/lab.h, or the test's own
 * hooks). */
#ifndef TESTS_LAB_LAB_TRANSPORT_H
#define TESTS_LAB_LAB_TRANSPORT_H

#include "transport/transport.h"

/* Each hook is called during the call that it serves. If a hook is NULL, such
 * calls fail or do nothing. `node` is the owner of the transport. */
struct lab_transport_hooks {
    void *arg;
    bool (*peer_send)(void *arg, uint32_t node, uint32_t to, struct bytes body);
    void (*peer_refuse)(void *arg, uint32_t node, uint32_t peer,
                        const char *reason);
    bool (*send)(void *arg, uint32_t node, uint64_t conn, struct bytes body);
    uint64_t (*room)(void *arg, uint32_t node, uint64_t conn);
    struct transport_output (*output)(void *arg, uint32_t node, uint64_t conn);
    void (*close)(void *arg, uint32_t node, uint64_t conn, const char *reason);
    void (*http)(void *arg, uint32_t node, uint64_t ticket, uint32_t status,
                 struct bytes body);
};

struct transport *lab_transport_new(uint32_t node,
                                    const struct lab_transport_hooks *hooks);
void lab_transport_free(struct transport *t);
/* Returns the address of `node` from the last transport_set_peers(), or
 * NULL. */
const char *lab_transport_dials(const struct transport *t, uint32_t node);

#endif
