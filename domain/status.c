#include "domain/status.h"

#include "baton/v1/types.pb-c.h"
#include "domain/status_template.h"
#include "util/base.h"

/* Status exists twice: in C for programs without protobuf, and in the
 * .proto. */
#define SAME(name)                                                             \
    static_assert((int)BATON_##name == (int)PB__STATUS__##name,                \
                  "status.h and types.proto disagree on " #name)
SAME(OK);
SAME(NOT_LEADER);
SAME(NO_QUORUM);
SAME(UNKNOWN);
SAME(NOT_FOUND);
SAME(EXPIRED);
SAME(STALE_EPOCH);
SAME(CONFLICT);
SAME(NOT_ALLOWED);
SAME(INVALID);
SAME(LIMIT);
SAME(COMPACTED);
SAME(WINDOW);
SAME(BUSY);
SAME(UNSUPPORTED);
SAME(UNAVAILABLE);

#define STATUS_END ((uint32_t)BATON_UNAVAILABLE + 1)

/* A message. {} becomes the detail as a number; {field} and {range} for the
 * policy field with that number and its range; {weight} for the capability with
 * that number; {is} for what is wrong with a name (domain/canon.h). */
struct status_message {
    enum baton_status status;
    enum baton_reason reason;
    const char *text;
};

#define AN_ADDRESS                                                             \
    "give HOST:PORT, with a host of at most 100 bytes and a port of 1 to "     \
    "65535."
#define A_NAME                                                                 \
    "give 1 to 128 bytes of UTF-8 without '/', control characters and "        \
    "invisible ones."
#define A_TEXT "bytes of UTF-8 without control characters."

/* The message for a status without a reason, in the order of their numbers. */
static const struct status_message by_status[] = {
    {BATON_OK, REASON_NONE, "Done."},
    {BATON_NOT_LEADER, REASON_NONE,
     "This node doesn't lead the cluster: ask the node that the answer "
     "names, or try again shortly if it names none."},
    {BATON_NO_QUORUM, REASON_NONE,
     "No majority of the nodes answered before the deadline, and nothing was "
     "done: see that most nodes run and reach each other, then try again."},
    {BATON_UNKNOWN, REASON_NONE,
     "The deadline passed first, so the request may or may not have been "
     "carried out: send it again with the same lease and sequence to learn "
     "which."},
    {BATON_NOT_FOUND, REASON_NONE,
     "There is no such object: check the name or the id."},
    {BATON_EXPIRED, REASON_NONE,
     "The lease or session has ended: open a new one."},
    {BATON_STALE_EPOCH, REASON_NONE,
     "The epoch isn't the scope's current one: stop acting as its leader."},
    {BATON_CONFLICT, REASON_NONE,
     "An object in the request has changed meanwhile: read the state again, "
     "then decide."},
    {BATON_NOT_ALLOWED, REASON_NONE,
     "This client may not do that: only the object's owner may."},
    {BATON_INVALID, REASON_NONE,
     "The request is malformed: docs/reference/protocol.md has its fields and "
     "their "
     "ranges."},
    {BATON_LIMIT, REASON_NONE,
     "The request would exceed a limit: close what isn't needed any more, or "
     "have the limit raised."},
    {BATON_COMPACTED, REASON_NONE,
     "The requested revision is no longer kept: start again from the state, or "
     "from revision {}, the oldest one kept."},
    {BATON_WINDOW, REASON_NONE,
     "The request is older than the replies kept for this client, so its "
     "result is no longer known: read the state, and continue with a new "
     "sequence."},
    {BATON_BUSY, REASON_NONE,
     "This node can't take the request right now, and nothing was done: try "
     "again after the time that the answer names."},
    {BATON_UNSUPPORTED, REASON_NONE,
     "This node doesn't speak that version or doesn't know that request: use "
     "client and nodes of versions that go together."},
    {BATON_UNAVAILABLE, REASON_NONE,
     "This node is starting, stopping or quarantined: ask another one."},
};
static_assert(countof(by_status) == STATUS_END, "a status has no sentence");

/* A reason's first row also applies to statuses that have no row of their
 * own. */
static const struct status_message by_reason[] = {
    {BATON_INVALID, REASON_NAMESPACE, "The namespace {is}: " A_NAME},
    {BATON_INVALID, REASON_GROUP, "The group's name {is}: " A_NAME},
    {BATON_INVALID, REASON_DEVICE, "The device's name {is}: " A_NAME},
    {BATON_INVALID, REASON_TAB, "The tab's name {is}: " A_NAME},
    {BATON_INVALID, REASON_LABEL,
     "The lease's label {is}: give at most 128 bytes of UTF-8 without control "
     "characters and invisible ones."},
    {BATON_INVALID, REASON_TTL,
     "The lease's TTL is out of range: give 1000 to 600000 ms."},
    {BATON_INVALID, REASON_NONCE,
     "The lease's nonce is malformed: give 16 random bytes, the same ones on "
     "a retry."},
    {BATON_INVALID, REASON_SECRET,
     "The session's secret is malformed: give the 16 random bytes that it "
     "was or is opened with."},
    {BATON_INVALID, REASON_CAPABILITY_KEY,
     "A capability isn't a known one: use battery, charging, kind, network, "
     "rtt_ms, visible, cores, memory_mb or priority."},
    {BATON_INVALID, REASON_CAPABILITY_TWICE,
     "A capability is given twice: give each at most once."},
    {BATON_INVALID, REASON_BATTERY,
     "The capability battery is out of range: give 0 to 100, in percent."},
    {BATON_INVALID, REASON_CHARGING,
     "The capability charging is out of range: give 0 or 1."},
    {BATON_INVALID, REASON_KIND,
     "The capability kind isn't a known one: give desktop, laptop, tablet, "
     "phone or server."},
    {BATON_INVALID, REASON_NETWORK,
     "The capability network isn't a known one: give ethernet, wifi, 4g, 3g, "
     "slow or none."},
    {BATON_INVALID, REASON_RTT,
     "The capability rtt_ms is out of range: give 0 to 600000 ms."},
    {BATON_INVALID, REASON_VISIBLE,
     "The capability visible is out of range: give 0 or 1."},
    {BATON_INVALID, REASON_CORES,
     "The capability cores is out of range: give 1 to 4096."},
    {BATON_INVALID, REASON_MEMORY,
     "The capability memory_mb is out of range: give 1 to 16777216 MiB."},
    {BATON_INVALID, REASON_PRIORITY,
     "The capability priority is out of range: give -100 to 100."},
    {BATON_INVALID, REASON_IDLE,
     "The capabilities idle_device and idle_group are 0 or 1."},
    {BATON_INVALID, REASON_FEATURES,
     "The features are invalid: give at most 16 different names, each of up to "
     "32 letters, digits, '_', '.', ':' or '-', and 128 bytes in all."},
    {BATON_INVALID, REASON_POLICY_FEATURES,
     "The policy's feature_weights are invalid: give at most 8 different "
     "features, each with -1000 to 1000 points."},
    {BATON_INVALID, REASON_STATE_BYTES,
     "The state for the successor is too long: give at most {} bytes; the "
     "namespace's policy can allow up to 65536 (state_bytes_max). A job stores "
     "data other than JSON in base64, which leaves 47 KiB."},
    {BATON_INVALID, REASON_TEXT,
     "The text is malformed: give at most 256 " A_TEXT},
    {BATON_INVALID, REASON_SEQUENCE,
     "The sequence is out of range: number a lease's requests from 1 up, and "
     "never below the first_outstanding that was sent."},
    {BATON_WINDOW, REASON_SEQUENCE,
     "The sequence is older than the replies kept for this client, so the "
     "request's result is no longer known: read the state, and continue with a "
     "new sequence."},
    {BATON_INVALID, REASON_OP,
     "The request has no operation, or one that clients can't request: "
     "docs/reference/protocol.md lists the requests."},
    {BATON_UNSUPPORTED, REASON_OP,
     "This node doesn't know the request: use client and nodes of versions "
     "that go together."},
    {BATON_INVALID, REASON_EPOCH,
     "The epoch is missing: give the one that the grant came with, which is "
     "1 or more."},
    {BATON_INVALID, REASON_SESSION,
     "The session is missing: give the id that opening it returned, which is "
     "1 or more."},
    {BATON_INVALID, REASON_CORRELATION,
     "The correlation id is malformed: give 16 bytes, random or the ones "
     "that the user's action came with."},
    {BATON_INVALID, REASON_LEASE_DELTAS,
     "The list of renewed leases is malformed: give 1 to 4096 ids in "
     "ascending order, as differences, none of them 0."},

    {BATON_INVALID, REASON_POLICY_FIELD,
     "The policy's field {field} is out of range, and nothing was changed: "
     "give {range}."},
    {BATON_INVALID, REASON_POLICY_WEIGHT,
     "The policy's weight of {weight} is wrong, and nothing was changed: name "
     "each known capability at most once, with -1000 to 1000 points."},

    {BATON_LIMIT, REASON_SESSIONS_NAMESPACE,
     "The namespace has all the {} sessions that its policy allows: close "
     "some, or raise sessions_max. Each partition counts as one."},
    {BATON_LIMIT, REASON_SESSIONS_LEASE,
     "The lease carries all the {} sessions that the namespace's policy "
     "allows: open another lease, or raise sessions_per_lease_max."},
    {BATON_LIMIT, REASON_SESSIONS_CLUSTER,
     "The cluster has all the {} sessions that it may have: close some, or "
     "raise the cluster's sessions_max. Each partition counts as one."},
    {BATON_LIMIT, REASON_LEASES_CLUSTER,
     "The cluster has all the {} leases that it may have: close some, or "
     "raise the cluster's leases_max."},
    {BATON_LIMIT, REASON_NAMESPACES_CLUSTER,
     "The cluster has all the {} namespaces that it may have: use one that's "
     "there, or raise the cluster's namespaces_max."},
    {BATON_INVALID, REASON_SESSIONS_CLUSTER,
     "The cluster's sessions_max is out of range: give 1 to {}, or 0 to leave "
     "it."},
    {BATON_INVALID, REASON_LEASES_CLUSTER,
     "The cluster's leases_max is out of range: give 1 to {}, or 0 to leave "
     "it."},
    {BATON_INVALID, REASON_NAMESPACES_CLUSTER,
     "The cluster's namespaces_max is out of range: give 1 to {}, or 0 to "
     "leave it."},
    {BATON_LIMIT, REASON_GROUPS_CLUSTER,
     "The cluster has all the {} groups that it can hold: wait until some "
     "are empty."},
    {BATON_LIMIT, REASON_DEVICES_CLUSTER,
     "The cluster has all the {} devices that it can hold: wait until some "
     "are empty."},
    {BATON_LIMIT, REASON_DEVICES_GROUP,
     "The group has all the {} devices that its policy allows: close the "
     "sessions of one, or raise devices_per_group_max."},
    {BATON_LIMIT, REASON_TABS_DEVICE,
     "The device has all the {} tabs that its policy allows: close one, or "
     "raise tabs_per_device_max."},
    {BATON_LIMIT, REASON_WINDOW_REPLIES,
     "This client has {} requests whose replies it hasn't acknowledged, the "
     "most there may be: raise first_outstanding as replies arrive."},
    {BATON_BUSY, REASON_WINDOW_REPLIES,
     "A node is short of room for replies, so each client may have only {} "
     "requests under way: try again when earlier ones are answered."},
    {BATON_LIMIT, REASON_STATES_CLUSTER,
     "The cluster keeps all the {} states for successors that it can hold: "
     "try again shortly, or hand over without one."},
    {BATON_LIMIT, REASON_WATCHES_NODE,
     "This node serves all the {} watches that it is configured for: end "
     "some, ask another node, or raise its limit."},
    {BATON_LIMIT, REASON_WATCHED_GROUPS,
     "This namespace has its share of the {} groups that watches may name on "
     "this node: ask another node, or raise watches-max or its memory."},
    {BATON_LIMIT, REASON_WATCHES_CONNECTION,
     "This connection has all the {} watches that it may have: end one "
     "before the next."},
    {BATON_LIMIT, REASON_QUEUE_BYTES,
     "The answer doesn't fit in the {} bytes that may go out on this "
     "connection: ask for less at once, and read what has arrived first."},
    {BATON_LIMIT, REASON_PENDING_NODE,
     "This node has {} requests under way, the most there may be: send "
     "fewer at once, or try again shortly."},
    {BATON_LIMIT, REASON_READS_NODE,
     "This node has {} reads under way, the most there may be: send fewer "
     "at once, or try again shortly."},

    {BATON_NOT_FOUND, REASON_NO_NAMESPACE,
     "There is no such namespace: it begins with its first session or "
     "policy."},
    {BATON_NOT_FOUND, REASON_NO_SCOPE,
     "There is no such group or device: it begins with its first session, "
     "and ends with its last."},
    {BATON_NOT_FOUND, REASON_NO_HOLDER,
     "Nobody leads the scope: wait until a session that can lead is there."},
    {BATON_NOT_FOUND, REASON_NO_SESSION,
     "There is no such session: check the id; it was never opened, or ended "
     "long ago."},
    {BATON_EXPIRED, REASON_NO_SESSION,
     "The session has ended: open a new one."},
    {BATON_NOT_FOUND, REASON_NO_LEASE,
     "There is no such lease: check the id; it was never opened, or ended "
     "long ago."},
    {BATON_EXPIRED, REASON_NO_LEASE,
     "The lease has ended: open a new one, and attach its sessions to that."},
    {BATON_EXPIRED, REASON_LEASE_ENDED,
     "The lease has ended: open a new one, and attach its sessions to that "
     "before their grace is over."},
    {BATON_CONFLICT, REASON_TAB_IN_USE,
     "Session {} has that tab's name on the device: use another name, or "
     "attach to that session with its secret."},
    {BATON_CONFLICT, REASON_ATTACHMENT,
     "The session was attached again, as attachment {}: requests with an older "
     "one are refused."},
    {BATON_NOT_ALLOWED, REASON_OTHER_LEASE,
     "The session is on lease {}: only that lease's client may do that, or "
     "one that attaches the session first."},
    {BATON_NOT_ALLOWED, REASON_WRONG_SECRET,
     "The secret isn't the one that the session was opened with: open a new "
     "session if it's lost."},
    {BATON_CONFLICT, REASON_NOT_ELIGIBLE,
     "That session can't lead now: it must be neither an observer nor "
     "detached, and to lead a group it must lead its device."},
    {BATON_CONFLICT, REASON_ALREADY_HOLDER,
     "That session leads the scope already: there is nothing to pass on."},
    {BATON_CONFLICT, REASON_HANDOFF_RUNNING,
     "The scope is being handed over, under offer {}: wait for its outcome."},
    {BATON_CONFLICT, REASON_NO_OFFER,
     "There is no such offer: it was answered, withdrawn, or ran out of "
     "time."},
    {BATON_CONFLICT, REASON_NO_SUCCESSOR,
     "Nobody else can lead the scope now: open another session that can, or "
     "resign to leave it without a leader."},
    {BATON_STALE_EPOCH, REASON_EPOCH_CURRENT,
     "The epoch isn't the scope's current one, which is {}: stop acting as "
     "its leader under the old one."},
    {BATON_NOT_FOUND, REASON_NO_STATE,
     "There is no state to fetch: the previous holder handed none over, or it "
     "was for another epoch."},
    {BATON_CONFLICT, REASON_OTHER_SCOPE,
     "The session isn't in that scope: name the group or device that it was "
     "opened in."},
    {BATON_CONFLICT, REASON_CONFIG_INDEX,
     "The members were changed meanwhile, by entry {}: read them again, then "
     "decide."},
    {BATON_CONFLICT, REASON_CONFIG_RUNNING,
     "Another change of the members is under way: wait until it is done."},
    {BATON_CONFLICT, REASON_LEARNER_BEHIND,
     "The learner still lacks {} entries: promote it once it has caught up "
     "(`baton status` shows what each node has applied)."},
    {BATON_NOT_FOUND, REASON_UNKNOWN_NODE,
     "The cluster has no such node: `baton status` lists the members."},
    {BATON_CONFLICT, REASON_MEMBER_ALREADY,
     "Node {} is a member already: a number is given to a new node once the "
     "old one was removed (`baton status` lists the members)."},
    {BATON_CONFLICT, REASON_NO_LEARNER,
     "Node {} isn't a learner: only one that was added and doesn't vote yet "
     "can be promoted (`baton status` lists the members and their roles)."},
    {BATON_NOT_FOUND, REASON_NO_MEMBER,
     "Node {} isn't a member: `baton status` lists them."},
    {BATON_CONFLICT, REASON_LAST_VOTER,
     "The change would leave no voter, or more members than a cluster can "
     "have."},
    {BATON_CONFLICT, REASON_MEMBER_SILENT,
     "The members that would vote then need node {}, and it doesn't follow the "
     "leader now: start it first, or remove that one instead (`baton status` "
     "shows which nodes answer)."},
    {BATON_CONFLICT, REASON_ADDRESS_TAKEN,
     "One of the addresses is node {}'s, or is given twice: each address "
     "serves one purpose of one node."},
    {BATON_CONFLICT, REASON_TERM,
     "The leader that proposed this was replaced before it was carried out: "
     "nothing was done, and nothing has to be."},
    {BATON_CONFLICT, REASON_NOT_DUE,
     "The condition for this command no longer holds: nothing was done, and "
     "nothing has to be."},
    {BATON_UNAVAILABLE, REASON_BEHIND,
     "This node has applied nothing after revision {} yet: ask another one, or "
     "try again shortly."},
    {BATON_INVALID, REASON_BEHIND,
     "The revision is from another cluster, or from before a recovery: read "
     "again from 0. This cluster is at revision {}."},
    {BATON_INVALID, REASON_NODE,
     "The new node's number is out of range: give 1 to 1000000."},
    {BATON_INVALID, REASON_PEER_ADDRESS,
     "The new node's address for peers is malformed: " AN_ADDRESS},
    {BATON_INVALID, REASON_CLIENT_ADDRESS,
     "The new node's address for clients is malformed: " AN_ADDRESS},
    {BATON_INVALID, REASON_HTTP_ADDRESS,
     "The new node's address for HTTP is malformed: " AN_ADDRESS},
    {BATON_BUSY, REASON_HANDING_OVER,
     "Leadership is being handed to node {}, and nothing was done: try again "
     "shortly. If that node doesn't take over, the old leader continues."},
    {BATON_BUSY, REASON_DISK_BEHIND,
     "The leader's disk is behind, and nothing was done: try again shortly."},
    {BATON_NOT_ALLOWED, REASON_UNIDENTIFIED,
     "The cluster doesn't know this client: give it the token or the "
     "certificate of an identity (docs/operate/security.md)."},
    {BATON_NOT_ALLOWED, REASON_VERB,
     "No role of this client's identity allows that: `baton auth whoami` "
     "shows its roles."},
    {BATON_NOT_ALLOWED, REASON_LEASE_OWNER,
     "The lease isn't this identity's, or has a session that its roles no "
     "longer allow: open a new lease."},
    {BATON_BUSY, REASON_RULES_CHANGED,
     "Identities or roles changed while the request was under way, and nothing "
     "was done: try again."},
    {BATON_INVALID, REASON_ACCESS_NAME,
     "The name of the identity or role is malformed: give 1 to 64 letters, "
     "digits, '_', '.', '@' or '-'. The role admin is built in, and can't be "
     "changed."},
    {BATON_INVALID, REASON_GRANTS,
     "The role's grants are invalid: give 1 to 16, each with verbs and a "
     "namespace that may end with '*'. The verbs admin and snapshot need '*' "
     "alone."},
    {BATON_INVALID, REASON_ROLES,
     "The identity's roles are invalid: give at most 8 different ones."},
    {BATON_INVALID, REASON_CREDENTIAL,
     "The credential is malformed: give a token's SHA-256, or a certificate's "
     "name of at most 128 " A_TEXT},
    {BATON_NOT_FOUND, REASON_NO_IDENTITY,
     "There is no such identity: `baton auth list` shows them."},
    {BATON_NOT_FOUND, REASON_NO_ROLE,
     "There is no such role: `baton auth list` shows them, and `baton auth "
     "role` creates one."},
    {BATON_CONFLICT, REASON_IDENTITY_EXISTS,
     "The identity exists already: `baton auth set` changes it, and `baton "
     "auth rotate` gives it a new token."},
    {BATON_CONFLICT, REASON_CREDENTIAL_TAKEN,
     "An identity has that token or certificate already: give each identity "
     "its own."},
    {BATON_CONFLICT, REASON_ROLE_IN_USE,
     "The role is in use: first take it from its {} identities, which `baton "
     "auth list` shows."},
    {BATON_CONFLICT, REASON_TOKENS,
     "The number of the identity's tokens is {}: `baton auth rotate` needs "
     "fewer than two, `baton auth retire` two, and with --newest one."},
    {BATON_CONFLICT, REASON_LOCKOUT,
     "That would lock you out, so nothing was changed: use the token or "
     "certificate of an identity that has the verb admin afterwards."},
    {BATON_LIMIT, REASON_ACCESS_CLUSTER,
     "The cluster has all the {} identities and roles that it can keep: remove "
     "some."},
    {BATON_INVALID, REASON_REVOKE_KEEP,
     "The revocation's duration is out of range: give 1000 to {} ms, or 0 for "
     "30 days."},
    {BATON_LIMIT, REASON_REVOCATIONS,
     "The cluster has all the {} revocations that it can keep: let them last "
     "only as long as your tokens, or replace the signing key."},
    {BATON_INVALID, REASON_PARTITIONS,
     "The number of partitions is out of range: give 1 to 4096."},
    {BATON_INVALID, REASON_WEIGHT,
     "The weight is out of range, or the session isn't a worker: give a "
     "worker 0 to 1000."},
    {BATON_INVALID, REASON_WORKER,
     "A worker has no device, and can't be an observer or idle: give it the "
     "weight 0 to take its partitions away."},
    {BATON_INVALID, REASON_PARTITION_NAME,
     "In a group with workers, no device can be named \"partitions\" or like "
     "a partition (\"partition-0\"): use another group, or rename the "
     "device."},
    {BATON_CONFLICT, REASON_PARTITION_COUNT,
     "The group's workers share {} partitions: give that number, or stop all "
     "workers and wait until their sessions have ended, which can take "
     "session_grace_ms."},
    {BATON_CONFLICT, REASON_PARTITION_PLACED,
     "The cluster places partitions by the workers' weights: change a weight, "
     "or demote the holder."},
    {BATON_LIMIT, REASON_PARTITIONS_CLUSTER,
     "The cluster can keep {} partitions in all: give fewer, or end the "
     "workers of another group."},
    {BATON_LIMIT, REASON_FORGETTING,
     "The namespace is being erased, and takes nothing new until that ends."},
    {BATON_NOT_ALLOWED, REASON_OTHER_CLUSTER,
     "The cluster map gives this namespace to another cluster: `baton "
     "clusters` shows which."},
    {BATON_NOT_ALLOWED, REASON_MOVING,
     "This namespace is moving to another cluster: try again, or finish an "
     "interrupted `baton clusters set` by repeating it."},
    {BATON_INVALID, REASON_CLUSTER_MAP,
     "The cluster map is malformed: give at most 4096 " A_TEXT},
    {BATON_CONFLICT, REASON_MAP_CHANGED,
     "The cluster map changed meanwhile, at revision {}: look at `baton "
     "clusters`, and try again."},
    {BATON_CONFLICT, REASON_NAMESPACE_IN_USE,
     "A namespace that would leave this cluster has sessions, shared data or a "
     "quota here: stop its programs and erase it, or use --force."},
    {BATON_LIMIT, REASON_SESSIONS_QUOTA,
     "The namespace's quota allows {} sessions: close some, or have an admin "
     "raise it (baton quota set). Each partition counts as one."},
    {BATON_LIMIT, REASON_SESSIONS_SHARE,
     "The namespace's share of the cluster is {} sessions: close some, or have "
     "an admin give it a quota or raise the cluster's sessions_max. Each "
     "partition counts as one."},
    {BATON_LIMIT, REASON_SHARED_QUOTA,
     "The namespace's quota allows {} bytes of shared data: delete some, or "
     "have an admin raise it (baton quota set)."},
    {BATON_LIMIT, REASON_WATCHES_QUOTA,
     "The namespace's quota allows {} watches on each node: end some, or have "
     "an admin raise it (baton quota set)."},
    {BATON_LIMIT, REASON_WATCHES_SHARE,
     "The share of this node's watches for one namespace, or for one "
     "identity's leases, is {}: end some, or have an admin raise watches-max."},
    {BATON_LIMIT, REASON_PARTITIONS_SHARE,
     "The namespace's share of the cluster is {} partitions: give fewer, or "
     "end the workers of another group."},
    {BATON_LIMIT, REASON_STATES_SHARE,
     "The namespace's share of the cluster is {} states for successors: try "
     "again shortly, or hand over without one."},
    {BATON_LIMIT, REASON_REVOCATIONS_SHARE,
     "The namespace's share of the cluster is {} revocations: wait until some "
     "are over, and keep new ones for a shorter time."},
    {BATON_LIMIT, REASON_LEASES_SHARE,
     "The identity's share of the cluster is {} leases: close some, or have an "
     "admin raise the cluster's leases_max."},
    {BATON_BUSY, REASON_WRITES_QUOTA,
     "The namespace's quota allows {} writes a second: try again shortly, or "
     "have an admin raise it (baton quota set)."},
    {BATON_BUSY, REASON_AT_SESSIONS,
     "The namespace keeps running into its limit of {} sessions: close some, "
     "or have an admin raise it (baton quota set)."},
    {BATON_BUSY, REASON_AT_SHARED,
     "The namespace keeps running into its limit of {} bytes of shared data: "
     "delete some, or have an admin raise it (baton quota set)."},
    {BATON_INVALID, REASON_QUOTA,
     "The quota is unknown or out of range: give 1 to {}, or 0 for none."},
    {BATON_UNSUPPORTED, REASON_UPGRADE,
     "The request needs command version {}, which not all nodes know yet: "
     "finish upgrading the cluster (`baton status` shows the nodes' "
     "versions), and remove `compatible-with` from their settings."},

    {BATON_INVALID, REASON_KEY, "The key is malformed: give 1 to 255 " A_TEXT},
    {BATON_INVALID, REASON_WRITER,
     "The writer's name is malformed: give at most 128 " A_TEXT},
    {BATON_INVALID, REASON_KEY_TTL,
     "The key's time to live is out of range: give at most {} ms, or 0 for "
     "none."},
    {BATON_INVALID, REASON_ERASE,
     "A deletion has a value, a time to live or the leader's mark: leave them "
     "out."},
    {BATON_INVALID, REASON_GROUP_ONLY,
     "The path names a device, but this request is about a whole group: give "
     "NAMESPACE/GROUP."},
    {BATON_LIMIT, REASON_VALUE_BYTES,
     "The value is longer than the {} bytes that are allowed: shorten it; the "
     "namespace's policy can allow up to 65536 (value_bytes_max)."},
    {BATON_LIMIT, REASON_KEYS_GROUP,
     "The group has all the {} keys that its policy allows: delete some, or "
     "raise keys_max."},
    {BATON_LIMIT, REASON_ADMISSIONS,
     "The user has all the {} admissions to rooms and removals that a user can "
     "have: end some, or use a pattern in the token's claim baton_rooms."},
    {BATON_LIMIT, REASON_MEMBER_SHARE,
     "The user's data in rooms would take more than its share of the "
     "namespace, {} bytes: delete some, or raise the namespace's limit."},
    {BATON_CONFLICT, REASON_HELD,
     "Another session holds the baton, under epoch {}: try again later, or "
     "wait for it."},
    {BATON_INVALID, REASON_STOP_TIME,
     "The time to stop is too long: give at most {} ms."},
    {BATON_NOT_ALLOWED, REASON_LONG_RIGHT,
     "The session may lead for {} ms beyond its lease: name that time to "
     "attach it, or open a new session."},
    {BATON_INVALID, REASON_CONTENDER,
     "The contender's names are malformed, or belong to another slot: give the "
     "parent, pool and number from which the scope was made."},
    {BATON_INVALID, REASON_SAVED_SCOPE,
     "This scope can't save that state: name a group, a slot or a partition, "
     "and say stopped only for a partition."},
    {BATON_NOT_ALLOWED, REASON_RESERVED_NAMESPACE,
     "The namespace is the relays' own, and serves all tenants: forget a user "
     "or namespace of your app instead."},
    {BATON_LIMIT, REASON_SHARED_GROUP,
     "The group's keys would take more than the {} bytes that its policy "
     "allows: delete some, or raise shared_bytes_max."},
    {BATON_LIMIT, REASON_SHARED_CLUSTER,
     "The shared data of all groups would take more than the {} bytes that the "
     "cluster allows: delete some, or raise the cluster's shared_bytes_max."},
    {BATON_LIMIT, REASON_SHARED_SHARE,
     "The namespace's shared data would take more than its share of the "
     "cluster, {} bytes: delete some, or raise the cluster's "
     "shared_bytes_max."},
    {BATON_INVALID, REASON_SHARED_CLUSTER,
     "The cluster's shared_bytes_max is out of range: give 1 to {}, or 0 to "
     "leave it."},
    {BATON_LIMIT, REASON_MESSAGE_BYTES,
     "The message is longer than the {} bytes that can be kept: shorten it; "
     "the namespace's policy can allow up to 69632 (message_bytes_kept)."},
    {BATON_CONFLICT, REASON_KEY_REVISION,
     "The key's revision is {} (0: absent), not the expected one: read it "
     "again, then decide."},
    {BATON_CONFLICT, REASON_WRITE_LATE,
     "The write may be older than another one of its writer, so it had no "
     "effect: send it again if it is still wanted."},
    {BATON_CONFLICT, REASON_OUT_OF_ORDER,
     "The previous write of the pipeline is missing or has failed, so this "
     "write had no effect: send it again after that write's answer."},
    {BATON_CONFLICT, REASON_SUPERSEDED,
     "The writer has reached sequence {}, so this older write had no effect: "
     "give each new write a higher sequence."},
    {BATON_NOT_ALLOWED, REASON_LEADERS_KEY,
     "The key belongs to the group's leader: write it under the group's "
     "current epoch. A named role can fence writes only to other keys."},
    {BATON_BUSY, REASON_EXPIRING,
     "A key's time to live is over, and its expiry isn't logged yet: try again "
     "shortly."},
};

const char *status_name(enum baton_status status)
{
    const ProtobufCEnumValue *known = protobuf_c_enum_descriptor_get_value(
        &pb__status__descriptor, (int)status);
    return known == NULL ? "?" : known->name;
}

const char *status_template(enum baton_status status, uint32_t reason)
{
    const char *text = NULL;
    for (size_t i = 0; i < countof(by_reason) && status != BATON_OK; i++) {
        if ((uint32_t)by_reason[i].reason != reason) {
            continue;
        }
        if (by_reason[i].status == status) {
            return by_reason[i].text;
        }
        if (text == NULL) {
            text = by_reason[i].text;
        }
    }
    if (text != NULL) {
        return text;
    }
    if ((uint32_t)status < STATUS_END) {
        ASSERT(by_status[status].status == status);
        return by_status[status].text;
    }
    return "The answer has a status that this version doesn't know: use "
           "client and nodes of versions that go together.";
}
