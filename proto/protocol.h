/* protocol.h - the limits of message fields, and the versions of the wire
 * protocol and of the commands in the log.
 *
 * unit/log_meaning_test pins the policy's defaults and the registry's capacity,
 * because changing either needs a new command version. */
#ifndef PROTO_PROTOCOL_H
#define PROTO_PROTOCOL_H

/* Longest name (namespace, group, device, tab), in bytes of UTF-8. */
#define NAME_BYTES_MAX 128
/* Relays keep the reservations of all namespaces in this one. */
#define CLAIMS_NAMESPACE "baton-claims"

/* Limits for shared data, whatever the policy. A message has room for a value
 * and an envelope. */
#define KEY_BYTES_MAX       255
#define KEY_VALUE_BYTES_MAX 65536u
#define PAYLOAD_BYTES_MAX   (KEY_VALUE_BYTES_MAX + 4096u)
#define KEY_TTL_MAX_MS      (3650ull * 86400000)
/* A client's command in the log: the longest payload, with its names. */
#define COMMAND_BYTES_MAX (PAYLOAD_BYTES_MAX + 4096u)

/* Limits for a lease's TTL. */
#define LEASE_TTL_MIN_MS 1000u
#define LEASE_TTL_MAX_MS 600000u

/* The only device of a slot's group (client/names/slot_names.h). */
#define SLOT_DEVICE "slot"
/* The name of a slot's own group is this and a hash. */
#define SLOT_GROUP_PREFIX "#slot-"

/* Highest number of a node. */
#define NODE_MAX 1000000u

/* Versions of the wire protocol and of the commands in the log. They change
 * independently. */
#define PROTOCOL_VERSION 1
#define COMMAND_VERSION  12
/* The first command version with: */
/* EndGrace.wanted. Without it, a detached session keeps its name for its whole
 * grace. */
#define COMMAND_VERSION_WANTED 2
/* A group is settled after all sessions that end in the entry. Older commands
 * settle it after each of them, so it can go to a worse device. */
#define COMMAND_VERSION_GROUPS_LAST 3
/* Nodes that know this version accept requests that other nodes pass on. */
#define COMMAND_VERSION_PASSED_ON 2
/* Once the log has this version, no node returns to one that lacks data format
 * 3. */
#define COMMAND_VERSION_COMPACT 3
/* Shared data: its commands, and its fields in SetPolicy and SetLimits. */
#define COMMAND_VERSION_SHARED 4
/* The capabilities IDLE_DEVICE and IDLE_GROUP, and features. */
#define COMMAND_VERSION_IDLE 4
/* Identities and roles, and the actor of a command. */
#define COMMAND_VERSION_ACCESS 5
/* The parent of a session. */
#define COMMAND_VERSION_PARENT 6
/* Like COMMAND_VERSION_COMPACT, for data format 4. */
#define COMMAND_VERSION_LAYERED 6
/* Older nodes take the bookmark in a list's cursor for a part of its count. */
#define COMMAND_VERSION_BOOKMARKS 6
/* A successor waits until the former holder has stopped. */
#define COMMAND_VERSION_FORMER 7
/* The WriteOrder of a write or message. */
#define COMMAND_VERSION_WRITERS 7
/* Revoked tokens. */
#define COMMAND_VERSION_REVOKE 7
/* Commands correct the wall clock, and shared items keep their time of day. */
#define COMMAND_VERSION_WALL 7
/* Workers that share partitions. */
#define COMMAND_VERSION_PARTITIONS 8
/* Tenants: shares and quotas, the costs of shared data, the nodes' room,
 * forgetting a namespace, and the cluster map. */
#define COMMAND_VERSION_TENANTS 9
/* The fingerprint of a write or message. */
#define COMMAND_VERSION_FINGERPRINT 10
/* A reopened session outlasts a late goodbye. */
#define COMMAND_VERSION_REOPEN 10
/* A revocation can be lifted. */
#define COMMAND_VERSION_LIFT 10
/* A new cluster keeps idle groups' keys. */
#define COMMAND_VERSION_KEEP 10
/* A user's data in rooms has a share of its namespace. */
#define COMMAND_VERSION_MEMBER_SHARES 10
/* The work of servers: slow stops, waiters in order, saved progress, writes
 * that another scope fences, and the records of jobs. */
#define COMMAND_VERSION_WORK 11
/* The pipeline of a write or message. */
#define COMMAND_VERSION_PIPELINES 11
/* Finished work leaves no state for a later holder. */
#define COMMAND_VERSION_FINISHED 12
/* A session's long right can change, and its hand-offs allow for its round
 * trip. */
#define COMMAND_VERSION_SLOW_LINKS 12
/* A hand-off state stays until a write replaces it or later work outdates it,
 * and its loss is reported. */
#define COMMAND_VERSION_STATE_RECORD 12
/* When sessions of several devices end in one entry, a group that keeps its
 * holder always gets the best backup. */
#define COMMAND_VERSION_SWEPT_BACKUP 12
/* UpdateSession.failing and Resign.failing. */
#define COMMAND_VERSION_FAILING 12
/* Touched.relay_runs. */
#define COMMAND_VERSION_RELAY_RAN 12
/* A write may name the only source that it contends with. */
#define COMMAND_VERSION_RIVAL 12
/* WriteOrder.sole_source. */
#define COMMAND_VERSION_SOLE_SOURCE 12
/* An upgraded node in the simulator: a new version number with the same
 * commands. */
#define COMMAND_VERSION_NEXT (COMMAND_VERSION + 1)

#endif
