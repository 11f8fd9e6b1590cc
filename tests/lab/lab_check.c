#include "tests/lab/lab_check.h"

#include "session/views.h"

/* Up to this size, a registry is checked after every turn. */
#define OBJECTS_A_TURN 64u

void lab_check_last_turn(struct lab_node *node)
{
    if (node->unchecked_n > 0 && node_fatal(node->real) == NULL) {
        node_check(node->real);
    }
    node->unchecked_n = 0;
}

void lab_check(struct lab *lab)
{
    for (raft_id id = 1; id <= lab->n; id++) {
        lab_check_last_turn(lab_node(lab, id));
    }
}

void lab_check_turn(struct lab_node *node)
{
    const struct registry *r = node_registry(node->real);
    /* Slots count, because the check also visits those that are free again. */
    const uint32_t objects_n = registry_lease_index_max(r) +
                               registry_session_index_max(r) +
                               registry_group_index_max(r);
    raft_check(node_raft(node->real));
    if (++node->unchecked_n * OBJECTS_A_TURN >= objects_n) {
        lab_check_last_turn(node);
    }
}
