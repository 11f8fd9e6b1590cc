/* node_state.h - the state of a node, which is private to node/.
 *
 * A part belongs to the file that its comment names; the others call the
 * functions in that file's header. tests/tidy.py checks it. Fields that several
 * files use directly are above the parts. */
#ifndef NODE_NODE_STATE_H
#define NODE_NODE_STATE_H

#include "node/backup/node_backup.h"
#include "node/clients/node_access.h"
#include "node/clients/node_actions.h"
#include "node/clients/node_answer.h"
#include "node/clients/node_client.h"
#include "node/clients/node_map.h"
#include "node/clients/node_meters.h"
#include "node/clients/node_names.h"
#include "node/clients/node_pass_on.h"
#include "node/clients/node_pending.h"
#include "node/clients/node_queue.h"
#include "node/daemon/node_http.h"
#include "node/events/history.h"
#include "node/events/node_lag.h"
#include "node/events/node_past.h"
#include "node/events/node_why.h"
#include "node/events/watches.h"
#include "node/leader/node_capacity.h"
#include "node/leader/node_duty.h"
#include "node/leader/node_prefer.h"
#include "node/log/entries.h"
#include "node/log/node_apply.h"
#include "node/log/node_catchup.h"
#include "node/log/node_checkpoint.h"
#include "node/log/node_erase.h"
#include "node/log/node_install.h"
#include "node/log/node_peer.h"
#include "node/log/node_raft.h"
#include "node/log/node_wire.h"
#include "node/members/node_address.h"
#include "node/members/node_member.h"
#include "node/memory/reserve.h"
#include "node/node_boot.h"
#include "node/overview/node_overdue.h"
#include "node/overview/node_overview.h"
#include "node/overview/node_relays.h"
#include "node/overview/node_symptoms.h"
#include "node/overview/peer_status.h"
#include "node/reads/node_read.h"
#include "node/reads/node_save.h"
#include "node/reads/node_sessions.h"
#include "node/reads/node_shared.h"
#include "node/status/node_advice.h"
#include "node/status/node_alarms.h"
#include "node/status/node_status.h"
#include "node/timeline/node_outage.h"
#include "node/timeline/node_timeline.h"
#include "node/timeline/timeline_copy.h"
#include "node/turn.h"
#include "proto/frame.h"
#include "session/deadlines.h"

/* Sizes of the buffer for one frame, and of the arenas for their purposes. */
#define FRAME_SCRATCH_BYTES (FRAME_PEER_BYTES_MAX + 4096u)
#define ARENA_INPUT_BYTES   (64u << 20)
#define ARENA_APPLY_BYTES   (8u << 20)
#define ARENA_ANSWER_BYTES  (16u << 20)

/* Tags of store reads, with the kind in the high byte. */
enum read_tag {
    TAG_APPLY = 1,
    TAG_PEER_LOG,
    TAG_PEER_ROWS,
    TAG_INCOMING,
    TAG_HISTORY,
    TAG_WATCH,
    TAG_AGE,
    TAG_ERASE,
    TAG_SAVE,
    TAG_MARK,
    TAG_TIMELINE,
};
#define TAG(kind, id) (((uint64_t)(kind) << 56) | (uint64_t)(id))
#define TAG_KIND(tag) ((enum read_tag)((tag) >> 56))
#define TAG_ID(tag)   ((tag) & ((1ull << 56) - 1))

struct node {
    /* Set once, when the node starts. Only the log level changes later, through
     * the admin socket (node_status.c). */
    struct node_options options;
    bool log_level_set;
    char settings[NODE_SETTINGS_BYTES]; /* that must be equal on all nodes */
    struct store *store;
    struct transport *transport;
    struct raft *raft;
    struct entries *entries;
    struct history *history;
    struct holders *holders;
    struct watches *watches;
    void *raft_memory;
    void *registry_memory;
    size_t registry_memory_bytes;
    void *deadlines_memory;
    size_t deadlines_memory_bytes;
    uint64_t started_ms;
    uint64_t promise_ms; /* see store_boot; turn.c ends it */

    /* Written by turn.c. */
    uint64_t now_ms;
    uint64_t last_turn_ms;
    uint64_t wall_ms;
    /* Cluster time: the last stamp, plus the time since then on our clock. */
    uint64_t clock_base_cluster_ms;
    uint64_t clock_base_ms;
    bool stopping;
    bool quarantined;
    char quarantine_reason[160];
    char fatal[512]; /* why this node can't continue; empty: it can */

    /* Written by node_apply.c. */
    struct registry *registry;
    struct deadlines *deadlines;
    struct registry_out result; /* of the last entry */
    raft_index applied;
    bool apply_reading; /* entries to apply are being read from the disk */

    /* Written by node_peer.c. node_peer.h describes each peer's fields. */
    struct catchup catchups[RAFT_NODES_MAX * 2];
    struct peer_self me;
    /* No member has other settings; the quorum lease needs that. */
    bool settings_agree;
    raft_id peers_leader; /* the leader when the peers were last set */
    /* configuration that `peers` was last compared with */
    raft_index peers_compared;

    bool unfounded; /* node_boot.c: an alarm says that no cluster exists yet */
    /* node_names.c: the last proposed entry that may create a non-canonical
     * group. A new term starts without one (node_duty.c). */
    raft_index odd_index;

    /* Scratch memory. Each user resets it first, and needs it no longer when it
     * calls another user. */
    struct arena input;  /* the decoded input and everything derived from it */
    struct arena apply;  /* the decoded command of one entry */
    struct arena answer; /* an answer being built, or rows of a checkpoint */
    uint8_t *frame;      /* one encoded message; FRAME_SCRATCH_BYTES */
    uint8_t *command;    /* one encoded command; FRAME_CLIENT_BYTES_MAX */
    /* The output of a call of the core, which node_act() carries out. */
    struct raft_out out;
    /* The APPEND being received, with the data that the core wants stored. */
    const Pb__PeerFrame *incoming;

    struct counters counters; /* each file counts what it does */

    /* Parts. Only the named file uses their fields. */
    struct turn turn;                       /* turn.c */
    struct log_tail tail;                   /* node_boot.c */
    struct addresses addresses;             /* node_address.c */
    struct checkpoints checkpoints;         /* node_checkpoint.c */
    struct kept_events kept;                /* node_checkpoint.c */
    struct erasing erasing;                 /* node_erase.c */
    struct snapshots snapshots;             /* node_catchup.c */
    struct batches batches;                 /* node_raft.c */
    struct held_messages held;              /* node_raft.c */
    struct installing install;              /* node_install.c */
    struct pending_commands pending;        /* node_pending.c */
    struct queues queues;                   /* node_queue.c */
    struct meters meters;                   /* node_meters.c */
    struct reads reads;                     /* node_read.c */
    struct bookmarks bookmarks;             /* node_sessions.c */
    struct past_reads past;                 /* node_past.c */
    struct why_reads why;                   /* node_why.c */
    struct node_timeline timeline;          /* node_timeline.c */
    struct timeline_copies timeline_copies; /* timeline_copy.c */
    struct outage_watch outage;             /* node_outage.c */
    struct passed_on_requests passed_on;    /* node_pass_on.c */
    struct saving saving;                   /* node_save.c */
    struct gate gate;                       /* node_access.c */
    struct duties duties;                   /* node_duty.c */
    struct member_changes changes;          /* node_member.c */
    struct lag lag;                         /* node_lag.c */
    struct preference preference;           /* node_prefer.c */
    struct backups backups;                 /* node_backup.c */
    struct capacities capacities;           /* node_capacity.c */
    struct advice advice;                   /* node_advice.c */
    struct alarms alarms;                   /* node_alarms.c */
    struct trend trend;                     /* node_trend.c */
    struct recent_events recent;            /* recent_events.c */
    struct survey survey;                   /* node_fullest.c */
    struct overdue_survey overdue;          /* node_overdue.c */
    struct node_symptoms symptoms;          /* node_symptoms.c */
    struct known_relays known_relays;       /* node_relays.c */
    struct member_status member_status;     /* member_status.c */
    struct peer_statuses peer_statuses;     /* peer_status.c */
};

/* PeerFrame types besides the core's. */
#define PEER_SNAPSHOT_ACK                                                      \
    20 /* chunk.index: the checkpoint; chunk.from_key: the last row stored */
#define PEER_PLACE 21 /* only has the fields of every frame, such as sender */
/* 22 is a pulse of the transport (transport/hello.c). */
#define PEER_PASSED_ON 23
#define PEER_STATUS    24
#define PEER_TIMELINE  25

#endif
