/* Each kind's name, level, effect and remedy. */
#include "health/finding.h"

static const char renew[] =
    "Run baton cert renew for a certificate, or ask your own authority, "
    "and copy the new files to nodes, relays and clients: see tls.md "
    "in the manual. No restart is needed.";
static const char start_relay[] =
    "Start baton-relay; journalctl -u baton-relay says why it ended. If it "
    "runs and logs cluster_away, open the nodes' port in `clients` for it. The "
    "finding ends when a relay replaces it.";
static const char fetch_keys[] =
    "Check keys-url and keys-url-ca, and that the relay's machine reaches that "
    "address. The relay retries by itself.";

static const char check_disk[] =
    "Move other writers off that disk, or raise the volume's IOPS; "
    "iostat -x shows its load. If the node leads, run baton transfer 0.";
static const char add_relay[] =
    "Add a relay, or raise connections-max and the limit of open files.";
static const char check_tokens[] =
    "The relay's log has the reason, as token_refused. Check that its keys, "
    "issuer and audience match those of your login service, and that its clock "
    "is right.";
static const char check_load[] =
    "Look for a slow disk, processor or network with baton top. If the Raft "
    "leader is the cause, run baton transfer 0.";

static const struct finding_type types[FINDING_KINDS] = {
    [FINDING_TLS_ENDED] = {"certificate", "critical", EFFECT_ALARMS, renew},
    [FINDING_QUARANTINED] =
        {"quarantined", "critical", EFFECT_DEGRADES,
         "Stop the node, move its data directory away for a report, start "
         "it, and run baton member replace with its number."},
    [FINDING_NO_DATA] =
        {"no_data", "critical", EFFECT_DEGRADES,
         "If its disk only isn't mounted, stop the node and mount it. If the "
         "data is lost, run baton member replace with its number."},
    [FINDING_DISK_HANGS] =
        {"disk_hangs", "critical", EFFECT_ALARMS,
         "Repair the disk; dmesg may say what is wrong. The node then "
         "continues by itself."},
    [FINDING_DISK_FULL] =
        {"disk_full", "critical", EFFECT_ALARMS,
         "Grow the disk, or delete other files, but nothing in `data`. A "
         "full disk stops the node."},
    [FINDING_DOWN] =
        {"down", "critical", EFFECT_DEGRADES,
         "Start batond on its machine; journalctl -u batond says why it "
         "ended. If the process exists, it is paused or has no network. If "
         "the machine is lost, see baton help member."},
    [FINDING_DISK_SLOW] = {"disk_slow", "warning", EFFECT_DEGRADES, check_disk},
    [FINDING_CUT_OFF] =
        {"cut_off", "critical", EFFECT_DEGRADES,
         "Open the port in `peers` between the nodes, and give them the same "
         "secret-file and tls-ca. Its log has the reason, as "
         "peer_unreachable, peer_refused_us or tls_refused. If the finding "
         "comes and goes, look for packet loss."},
    [FINDING_NO_LINK] =
        {"no_link", "critical", EFFECT_DEGRADES,
         "Open the port in `peers` between these nodes, in both directions. "
         "They need each other when the leader fails. If the finding comes "
         "and goes, look for packet loss."},
    [FINDING_NO_LEADER] =
        {"no_leader", "critical", EFFECT_ALARMS,
         "Start the missing nodes, or repair the network between them. "
         "Delete no data: the cluster loses nothing by waiting. If most "
         "nodes are lost for good, see recovery.md in the manual."},
    [FINDING_BEHIND] =
        {"behind", "critical", EFFECT_DEGRADES,
         "Wait while the number falls, and restart no other node. If it "
         "rises, check this node's disk, processor and network."},
    [FINDING_UNREACHABLE] =
        {"unreachable", "critical", EFFECT_DEGRADES,
         "Open its port in `clients` to this machine and to your programs, "
         "or run this command where that port is open. If the finding comes "
         "and goes, look for packet loss."},
    [FINDING_ALARM] = {"alarm", "critical", EFFECT_ALARMS,
                       "See Alarms in the manual's runbook.md."},
    [FINDING_RELAY_REFUSED] =
        {"relay_refused", "critical", EFFECT_ALARMS,
         "For a token, run baton auth rotate relay --out FILE, and put that "
         "into the relay's cluster-token-file. For TLS, give it a certificate "
         "and the authority of this cluster (baton cert issue). No restart is "
         "needed."},
    [FINDING_RELAYS_VANISHED] = {"relay_vanished", "critical", EFFECT_ALARMS,
                                 start_relay},
    [FINDING_RELAYS_STOPPED] =
        {"relays_stopped", "critical", EFFECT_ALARMS,
         "Start baton-relay; journalctl -u baton-relay says why it ended. If "
         "the cluster no longer needs relays, the finding ends after a day."},
    [FINDING_RELAY_VANISHED] = {"relay_vanished", "warning", EFFECT_DEGRADES,
                                start_relay},
    [FINDING_RELAY_NO_KEYS] = {"relay_keys", "critical", EFFECT_ALARMS,
                               fetch_keys},
    [FINDING_RELAY_NO_NODE] =
        {"relay_no_node", "warning", EFFECT_RISK,
         "Open that node's port in `clients` for the relay. Until then, the "
         "relay depends on the other nodes."},
    [FINDING_RELAY_NO_LINK] =
        {"relay_no_link", "warning", EFFECT_DEGRADES,
         "Open the port in mesh-listen between the relays, and check their "
         "`advertise`, mesh-secret-file and certificates. With Redis, "
         "redis_down in the relay's log has the reason."},
    [FINDING_RELAY_NOT_READY] =
        {"relay_not_ready", "critical", EFFECT_DEGRADES,
         "Its log has the reason, as cluster_away or cluster_refused. Check "
         "its `endpoints`, its roles, and its network to the nodes."},
    [FINDING_RELAY_SLOW] = {"relay_slow", "warning", EFFECT_DEGRADES,
                            "Check its machine's load and its network to the "
                            "nodes. If it is that far away, raise its ttl-ms."},
    [FINDING_RELAY_FULL] = {"relay_full", "warning", EFFECT_DEGRADES,
                            add_relay},
    [FINDING_RELAY_ALL_TOKENS] = {"relay_tokens", "warning", EFFECT_DEGRADES,
                                  check_tokens},
    [FINDING_RELAY_ORIGINS] =
        {"relay_origins", "warning", EFFECT_DEGRADES,
         "The relay's log names the origin, as origin_refused. If it is yours, "
         "add it to the relay's setting `origin`."},
    [FINDING_RELAY_NO_PAGES] =
        {"relay_no_pages", "warning", EFFECT_RISK,
         "Check the proxy and the network in front of it, with baton probe. "
         "The finding ends when any page reaches it."},
    [FINDING_RELAY_OLD_KEYS] = {"relay_keys", "warning", EFFECT_RISK,
                                fetch_keys},
    [FINDING_JOB_OVERDUE] =
        {"job_overdue", "warning", EFFECT_DEGRADES,
         "Run baton jobs with its name to see its last runs and their errors, "
         "and check that its program is running. See BatonJobOverdue in the "
         "manual's runbook.md."},
    [FINDING_WRITES_SLOW] = {"disk_slow", "warning", EFFECT_RISK, check_disk},
    [FINDING_COMMANDS_SLOW] = {"commands_slow", "warning", EFFECT_RISK,
                               check_load},
    [FINDING_COMMANDS_TIME_OUT] = {"commands_time_out", "warning", EFFECT_RISK,
                                   check_load},
    [FINDING_TLS_REFUSED] = {"tls_refused", "warning", EFFECT_RISK,
                             "Search its log for tls_refused, which has the "
                             "address and the certificate. Renew that "
                             "certificate, or add its authority to tls-ca."},
    [FINDING_STRANGER_REFUSED] =
        {"stranger_refused", "warning", EFFECT_RISK,
         "Its log has the address. Stop that node, or correct its `cluster`, "
         "`peers` and secret-file."},
    [FINDING_ACCESS_REFUSED] =
        {"access_refused", "warning", EFFECT_RISK,
         "Its log has the identity. Give that program a current token, or the "
         "role that it needs: see baton help auth."},
    [FINDING_ERASURE_PENDING] =
        {"erasure_pending", "warning", EFFECT_RISK,
         "Check this node's disk and load. Answers already omit these names, "
         "and the node continues by itself."},
    [FINDING_RELAY_TLS_REFUSED] =
        {"relay_tls_refused", "warning", EFFECT_RISK,
         "Search its log for tls_refused. Renew that certificate, or add its "
         "authority to cluster-tls-ca."},
    [FINDING_RELAY_CALLS_FAIL] =
        {"relay_calls_fail", "warning", EFFECT_RISK,
         "Check its network to the nodes, and the nodes' load with baton top."},
    [FINDING_RELAY_TOKENS] = {"relay_tokens", "warning", EFFECT_RISK,
                              check_tokens},
    [FINDING_RELAY_PAGES_SLOW] =
        {"relay_pages_slow", "warning", EFFECT_RISK,
         "Check its machine's load, and the proxy in front of it with baton "
         "probe. Pages that block their main thread are slow, too."},
    [FINDING_RELAY_MESSAGES_LOST] =
        {"relay_messages_lost", "warning", EFFECT_RISK,
         "Check the links between the relays, and whether a namespace is full: "
         "see baton namespaces."},
    [FINDING_CHANGING] =
        {"changing", "critical", EFFECT_NO_SPARE,
         "Wait a moment. If it lasts, start the nodes that are down: the "
         "change needs them."},
    [FINDING_FEW_VOTERS] = {"few_voters", "critical", EFFECT_NO_SPARE,
                            "Run three or five nodes: see baton setup grow, or "
                            "baton help member."},
    [FINDING_CLOCK_RATE] =
        {"clock_rate", "critical", EFFECT_ADVICE,
         "Run chrony or NTP on that machine, or check its virtual clock. "
         "Leaders stop by their own clocks, so two of them could overlap."},
    [FINDING_NO_SYNC] =
        {"no_sync", "critical", EFFECT_ADVICE,
         "Move `data` to a local disk with ext4 or XFS: stop the node, copy "
         "the directory, and start it."},
    [FINDING_CERTIFICATE] = {"certificate", "warning", EFFECT_RISK, renew},
    [FINDING_RELAY_CERTIFICATE] = {"relay_certificate", "warning", EFFECT_RISK,
                                   renew},
    [FINDING_DISK_LOW] =
        {"disk_low", "warning", EFFECT_RISK,
         "Grow the disk, or delete other files, but nothing in `data`."},
    [FINDING_MEMORY] = {"memory", "warning", EFFECT_RISK,
                        "Allow the node more memory, or lower the cluster's "
                        "limits with baton limits set."},
    [FINDING_RELAY_MEMORY] = {"relay_memory", "warning", EFFECT_RISK,
                              "Allow the relay more memory, or add a relay."},
    [FINDING_RELAY_ALMOST_FULL] = {"relay_full", "warning", EFFECT_RISK,
                                   add_relay},
    [FINDING_BACKUP_FAILS] =
        {"backup_fails", "warning", EFFECT_RISK,
         "Check that its backup-dir exists, has room, and lets the node "
         "write. The node tries again by itself."},
    [FINDING_CLOCK_OFFSET] =
        {"clock_offset", "warning", EFFECT_RISK,
         "Run chrony or NTP on that machine. Certificates, expiring keys and "
         "restores depend on the date."},
    [FINDING_LIMIT] =
        {"limit", "warning", EFFECT_RISK,
         "Raise it with baton limits set, or find the largest users with "
         "baton namespaces. At the limit, the cluster refuses what is new."},
    [FINDING_QUOTA] =
        {"quota", "warning", EFFECT_RISK,
         "Find it with baton namespaces, and raise its quota with baton "
         "quota set."},
    [FINDING_DATA_KEYS] =
        {"data_keys_differ", "warning", EFFECT_RISK,
         "Give all nodes the same data-key-file, and restart them one at a "
         "time: see disks.md in the manual. Keep each key while a backup "
         "needs it."},
    [FINDING_JOB_COLLISION] =
        {"job_collision", "warning", EFFECT_ADVICE,
         "Move the job to a namespace in the relays' backend-namespaces, such "
         "as jobs, and retire its old record: see tokens.md in the manual."},
    [FINDING_LEARNER] =
        {"learner", "warning", EFFECT_ADVICE,
         "Give it a vote with baton member promote, or repeat an interrupted "
         "baton member replace."},
    [FINDING_STRANGER] =
        {"stranger", "warning", EFFECT_ADVICE,
         "Stop it, or add it with baton member add. Programs that reach it "
         "get no service."},
    [FINDING_EVEN_VOTERS] =
        {"even_voters", "warning", EFFECT_ADVICE,
         "Add a node, or remove one: see baton help member."},
    [FINDING_VERSIONS] =
        {"versions", "warning", EFFECT_ADVICE,
         "Install the same version on all nodes, one at a time: see "
         "upgrades.md in the manual."},
    [FINDING_UPGRADE_OPEN] =
        {"upgrade_open", "warning", EFFECT_ADVICE,
         "When you no longer need the way back, remove compatible-with and "
         "restart the nodes, one at a time."},
    [FINDING_SETTINGS_DIFFER] =
        {"settings_differ", "warning", EFFECT_ADVICE,
         "Give all nodes the same value, and restart them one at a time. "
         "Otherwise the cluster's behaviour depends on which node answers."},
    [FINDING_NO_BACKUP] =
        {"no_backup", "warning", EFFECT_ADVICE,
         "Set backup-dir on a node: see recovery.md in the manual. If your "
         "own timer saves snapshots, skip this finding."},
    [FINDING_UNENCRYPTED] =
        {"unencrypted", "warning", EFFECT_ADVICE,
         "Set data-key-file: see disks.md in the manual. If the volume "
         "itself is encrypted, skip this finding."},
    [FINDING_NO_TLS] =
        {"no_tls", "warning", EFFECT_ADVICE,
         "Set tls-ca and tls-cert-key on all nodes: see tls.md in the "
         "manual."},
    [FINDING_NO_SECRET] =
        {"no_secret", "warning", EFFECT_ADVICE,
         "Set secret-file on all nodes. In a running cluster, take the steps "
         "in the manual's tls.md."},
    [FINDING_TWO_SECRETS] =
        {"two_secrets", "warning", EFFECT_ADVICE,
         "When all nodes have the new secret in secret-file, remove "
         "other-secret-file and restart them, one at a time."},
    [FINDING_NO_ACCESS] =
        {"no_access_control", "warning", EFFECT_ADVICE,
         "Give each program an identity, and run baton auth enable: see "
         "security.md in the manual."},
    [FINDING_HTTP_OPEN] = {"http_open", "warning", EFFECT_ADVICE,
                           "Set http-token-file, and restart the node."},
    [FINDING_NO_JOIN] =
        {"no_join", "warning", EFFECT_ADVICE,
         "Add join = 1 to its settings. It takes effect at the next start."},
    [FINDING_NOT_EXAMINED] =
        {"not_examined", "warning", EFFECT_ADVICE,
         "Upgrade a node that is too old. Otherwise, run this with an "
         "admin's token."},
    [FINDING_ELECTIONS] =
        {"elections", "note", EFFECT_PAST,
         "Look for stalls of disks, processors or network, or raise "
         "election-ms on all nodes."},
    [FINDING_RESTARTS] = {"restarts", "note", EFFECT_PAST,
                          "Unless you restarted it yourself, journalctl -u "
                          "batond says why it ended."},
    [FINDING_STALLS] =
        {"stalls", "note", EFFECT_PAST,
         "Look for swapping, a CPU limit, or a paused virtual machine."},
    [FINDING_TIMELINE_GAP] =
        {"timeline_gap", "note", EFFECT_PAST,
         "It copies that part from the other members by itself. Until then, "
         "keep at least one member that has it."},
    [FINDING_FLAPPING] =
        {"flapping", "note", EFFECT_PAST,
         "Run baton why with that name to see how each term ended."},
    [FINDING_RELAY_WEBHOOK_DROPS] = {"relay_webhook_drops", "note", EFFECT_PAST,
                                     "Check that your backend answers the "
                                     "webhook quickly, and with a 2xx status."},
    [FINDING_RELAY_TOKEN_WITHOUT_KEY] =
        {"relay_token_without_key", "note", EFFECT_PAST,
         "The relay's log has the user. The token may be stolen: see "
         "device-keys.md in the manual."},
    [FINDING_FALSE_CLAIM] =
        {"false_claim", "note", EFFECT_PAST,
         "baton top has the evidence. Check that your storage refuses old "
         "epochs."},
    [FINDING_LOCK_COLLISION] =
        {"lock_collision", "note", EFFECT_HINT,
         "Move the lock to a namespace in the relays' backend-namespaces, such "
         "as jobs: see tokens.md in the manual. If the server is meant to "
         "stand in for this user's pages, use a named role or a negative "
         "priority."},
};

const struct finding_type *finding_type(enum finding_kind kind)
{
    ASSERT(kind < FINDING_KINDS);
    ASSERT(types[kind].name != NULL);
    return &types[kind];
}
