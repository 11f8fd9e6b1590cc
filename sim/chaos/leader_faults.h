/* leader_faults.h - faults of several steps around the Raft leader, which
 * independent faults rarely add up to. chaos.c schedules them like its other
 * kinds. They need a cluster of at least two nodes. */
#ifndef SIM_CHAOS_LEADER_FAULTS_H
#define SIM_CHAOS_LEADER_FAULTS_H

#include "sim/chaos/injector.h"

/* Restarts a follower once or twice, and takes its leader away while the
 * follower's promise from before the restart still binds it. */
void leader_faults_aftershock(struct injector *in, raft_id leader);
/* Cuts clients off from the leader, or from all but one follower, so that their
 * requests are forwarded. */
void leader_faults_detour(struct injector *in, raft_id leader);
/* Breaks the followers' streams to a leader that stays alive. */
void leader_faults_reset(struct injector *in, raft_id leader);
/* Isolates the leader while it appends entries, then restarts it, so that no
 * messages wait in its links. If the others have dropped the log that it needs,
 * it gets a snapshot that ends within its own uncommitted entries. */
void leader_faults_strand(struct injector *in, raft_id leader);

#endif
