/* node_backup.h - the loop's share in scheduled snapshots. A thread writes them
 * (node/backup/backup.h). The loop answers its requests, and makes its reports
 * known: in the log, the status, the metrics and the history.
 *
 * Only the Raft leader can add an event. So a follower repeats the text in its
 * frames to the leader, until it has applied that event.
 *
 * Owner of `struct backups`.
 *
 * The event is cluster_changed, with the file name and an actor such as node:2.
 * A Raft election can duplicate it, and it is missing if the node stops
 * first. */
#ifndef NODE_BACKUP_NODE_BACKUP_H
#define NODE_BACKUP_NODE_BACKUP_H

#include "node/log/node_peer.h"
#include "node/node.h"
#include "proto/codec.h"

/* A backup needs a leader, so few events wait, unless that leader is of an
 * older release. Then the oldest gives way. */
#define BACKUP_EVENTS_MAX 8u

struct backups {
    struct node_backup_report report;
    uint64_t conn; /* of the thread's last request */
    /* the events that the history lacks, oldest first */
    char unrecorded[BACKUP_EVENTS_MAX][NODE_BACKUP_NAME_BYTES + 80];
    uint32_t unrecorded_n;
    uint64_t ask_ms;   /* the leader isn't asked for the oldest again before */
    uint64_t recorded; /* as `backup_recorded` in struct catchup */
};

/* Answers GetSnapshot on the admin socket. */
void node_backup_request(struct node *n, uint64_t conn, Pb__GetSnapshot *get);

void node_backup_send(struct node *n, raft_id to, Pb__PeerFrame *frame);
void node_backup_heard(struct node *n, struct catchup *c,
                       const Pb__PeerFrame *frame);
void node_backup_tick(struct node *n);
/* Call it for each applied command of a Raft leader. */
void node_backup_applied(struct node *n, const Pb__Command *command);

/* NULL: the node saves no backups. */
Pb__BackupStatus *node_backup_status(struct node *n, struct arena *a);
void node_backup_metrics(const struct node *n, struct exposition *x);

#endif
