#include "node/daemon/config_inner.h"

#include "domain/generation.h"

#define SETTINGS_OF struct config

/* clang-format off */
static const struct setting table[] = {
    {"id", SET_NUMBER(id, 1, NODE_MAX), "", "This node's number, unique in the cluster. Required."},
    {"data", SET_PATH(data), "", "Directory for this node's data; created if absent. Required."},
    {"data-key-file", SET_PATH(data_key_file), "", "File with keys of 64 hex digits, one on each line. The first encrypts the data; a start converts data of another. Empty: no encryption."},
    {"cluster", SET_TEXT(cluster), "", "The cluster's name. Nodes and data of another name are refused. Required."},
    {"peers", SET_LIST(peers), "", "Addresses for nodes: ID=HOST:PORT,... Equal on all nodes at the first start. Required."},
    {"clients", SET_LIST(clients), "", "Addresses for clients: ID=HOST:PORT,... Required."},
    {"http", SET_LIST(http), "", "Addresses for HTTP: ID=HOST:PORT,... Empty: no HTTP."},
    {"listen-peer", SET_TEXT(listen_peer), "", "HOST:PORT to bind, if it differs from this node's address in `peers`."},
    {"listen-client", SET_TEXT(listen_client), "", "The same for `clients`."},
    {"listen-http", SET_TEXT(listen_http), "", "The same for `http`."},
    {"admin", SET_PATH(admin), "", "Path of the admin socket. Empty: DATA/admin.sock."},
    {"secret-file", SET_PATH(secret_file), "", "File with the secret that nodes prove to each other, at least 16 bytes. Empty: no proof."},
    {"other-secret-file", SET_PATH(other_secret_file), "", "File with a secret that is accepted but not demanded, while you add or replace the secret."},
    {"first-admin", SET_TEXT(first_admin), "", "SHA-256 of a token, in hex. A cluster that never had identities starts with access control on, and the identity admin."},
    {"first-relay", SET_TEXT(first_relay), "", "The same for the identity relay, whose role has the verbs of a relay on all namespaces. Needs first-admin."},
    {"tls-ca", SET_PATH(tls_ca), "", "PEM file of the authority that signs only this cluster's certificates. Turns on mutual TLS."},
    {"tls-cert-key", SET_PATH(tls_cert_key), "", "PEM file with this node's certificate and key. Required with tls-ca."},
    {"tls-cert", SET_PATH(tls_cert), "", "In place of tls-cert-key: PEM file with only the certificate chain."},
    {"tls-key", SET_PATH(tls_key), "", "PEM file with the key of tls-cert."},
    {"http-tls-cert-key", SET_PATH(http_tls_cert_key), "", "PEM file with a certificate chain and its key. Turns HTTP into HTTPS."},
    {"http-tls-cert", SET_PATH(http_tls_cert), "", "In place of http-tls-cert-key: PEM file with only the certificate chain."},
    {"http-tls-key", SET_PATH(http_tls_key), "", "PEM file with the key of http-tls-cert."},
    {"http-token-file", SET_PATH(http_token_file), "", "File with bearer tokens, one on each line. All HTTP but /healthz and /readyz then needs one."},
    {"http-hosts", SET_LIST(http_hosts), "", "Names that the header Host may have: NAME,... An address always passes. Empty: any name."},
    {"http-open-metrics", SET_SWITCH(http_open_metrics, 1), "0", "Serve /metrics without a token."},
    {"http-idle-ms", SET_NUMBER(http_idle_ms, 1000, 86400000), "620000", "An HTTP connection closes after this time without a request. Keep it above your load balancer's idle timeout."},
    {"join", SET_SWITCH(join, 1), "0", "Start empty, and wait for baton member add."},
    {"joined-file", SET_PATH(joined_file), "", "File outside `data` that the node writes once it is in a cluster. From then on, it implies join."},
    {"generation", SET_NUMBER(generation, 0, GENERATION_MAX), "0", "The number that batond recover or restore printed. Implies join. A node with data of a later one uses that."},
    {"compatible-with", SET_TEXT(compatible_with), "", "An older release, such as 0.5.0, to which the cluster can return while this is set. Newer features wait."},
    {"backup-dir", SET_PATH(backup_dir), "", "Existing directory, outside `data`, in which this node saves snapshots. Empty: it saves none."},
    {"backup-every", SET_TEXT(backup_every), "1h", "Time between those snapshots, with a unit: s, m, h or d."},
    {"backup-keep", SET_NUMBER(backup_keep, 1, 10000), "24", "How many of them stay. The node deletes its older ones."},
    {"log-level", SET_TEXT(log_level), "info", "error, warn, info or debug."},
    {"log-format", SET_TEXT(log_format), "text", "text, or json: one object a line."},
    {"profile", SET_TEXT(profile), "default", "default, or regions for round trips up to 150 ms: election-ms 2000, heartbeat-ms 200 and bulk-entries 8192, unless you set them."},
    {"election-ms", SET_NUMBER(election_ms, RAFT_ELECTION_MIN_MS, RAFT_ELECTION_MAX_MS), "1000", "Election timeout: after this time without a Raft leader, the others elect a new one. Equal on all nodes."},
    {"heartbeat-ms", SET_NUMBER(heartbeat_ms, RAFT_HEARTBEAT_MIN_MS, RAFT_ELECTION_MAX_MS / RAFT_HEARTBEATS_MIN), "100", "Time between the Raft leader's heartbeats, at most a third of election-ms. Equal on all nodes."},
    {"leader-priority", SET_NUMBER(leader_priority, 0, 1000), "0", "The Raft leader hands over to a healthy node with a higher number. Give the highest to the node near the relays."},
    {"clock-drift-ppm", SET_NUMBER(clock_drift_ppm, 0, 100000), "10000", "Largest difference between the rates of two nodes' clocks, in millionths. Equal on all nodes."},
    {"lease-reads", SET_SWITCH(lease_reads, 1), "0", "Answer reads with consistency `lease` without asking other nodes. Relies on clock-drift-ppm. A crashed leader is then replaced only after election-ms."},
    {"memory-mb", SET_NUMBER(memory_mb, 0, 16777216), "0", "Memory that this node may use, MiB. 0: the limit of its control group, or the machine's memory. Below 8192, buffers have smaller defaults."},
    {"capacity-percent", SET_NUMBER(capacity_percent, 1, 100), "100", "Share of the cluster's highest limits for which this node reserves address space. Under ulimit -v or -d, the default is the most that fits."},
    {"map-mb", SET_NUMBER(map_mb, 16, 1048576), "1024", "Address space for the database at the start, MiB. Grows by itself."},
    {"reserve-mb", SET_NUMBER(reserve_mb, 0, 65536), "16", "Disk space reserved for an orderly stop when the disk is full, MiB."},
    {"queue-mb", SET_NUMBER(queue_mb, 16, 65536), "128", "Data that may wait for the disk, MiB."},
    {"entries-mb", SET_NUMBER(entries_mb, 8, 65536), "64", "Log entries in memory for slow peers, MiB."},
    {"events-mb", SET_NUMBER(events_mb, 1, 65536), "32", "History in memory for slow watches, MiB. 4 are used while none lags."},
    {"events-keep", SET_NUMBER(events_keep, 1, 1000000000000), "1000000", "History on disk, in log entries. For baton why, a node keeps up to 1 KiB for each."},
    {"events-keep-hours", SET_NUMBER(events_keep_hours, 1, 1000000), "168", "History on disk, in hours, also for baton why. The lower limit applies."},
    {"checkpoint-entries", SET_NUMBER(checkpoint_entries, 16, 131072), "8192", "Log entries from one checkpoint to the next. Equal on all nodes."},
    {"log-keep-entries", SET_NUMBER(log_keep_entries, 0, 100000000), "16384", "Log entries kept before a checkpoint, for nodes that were away."},
    {"connections-max", SET_NUMBER(connections_max, 1, 500000), "10000", "Client connections. The node refuses further ones."},
    {"client-queue-mb", SET_NUMBER(client_queue_mb, 1, 4096), "8", "Data that may wait for one slow client, MiB."},
    {"output-queue-mb", SET_NUMBER(output_queue_mb, 1, 1048576), "512", "Data that may wait for all clients, MiB. Above it, watches pause, and the slowest client is disconnected."},
    {"peer-queue-mb", SET_NUMBER(peer_queue_mb, 16, 4096), "64", "Data that may wait for one peer, MiB."},
    {"pending-max", SET_NUMBER(pending_max, 64, 1048576), "65536", "Commands in flight, and reads in flight. Rounded up to a power of two."},
    {"bulk-entries", SET_NUMBER(bulk_entries, 1, 1048576), "1024", "Commands of busy clients in the log at a time; a sixth while others write. Raise it if a commit takes over 10 ms."},
    {"watches-max", SET_NUMBER(watches_max, 1, 10000000), "65536", "Watches on this node."},
    {"spin-us", SET_NUMBER(spin_us, 0, 10000), "0", "Time to poll for an expected answer before the loop sleeps, in microseconds. Helps only if the node has a core to itself that is slow to wake."},
    {"watches-per-connection-max", SET_NUMBER(watches_per_connection_max, 1, 1000000), "1024", "Watches of one connection."},
};
/* clang-format on */

/* Other variables with our prefix: the command line's, those set by `baton
 * elect`, and the relay's. */
static const char *const foreign[] = {"BATON_ENDPOINTS",
                                      "BATON_EPOCH",
                                      "BATON_SCOPE",
                                      "BATON_BIN",
                                      "BATON_RELAY_",
                                      "BATON_CLUSTER_MAP",
                                      "BATON_TOKEN_FILE",
                                      "BATON_CONTEXT",
                                      "BATON_STATE_FILE",
                                      "BATON_JOB_",
                                      NULL};

const struct settings config_settings = {
    .program = "batond",
    .about = "a node of a Baton cluster",
    .prefix = "BATON_",
    .ending = "For a stopped node, each with --help: batond doctor, batond "
              "recover, batond restore.\n"
              "SIGTERM, SIGINT: hand over leadership, finish writing, exit 0.\n"
              "SIGHUP: read the TLS files and the HTTP tokens again.",
    .foreign = foreign,
    .table = table,
    .table_n = countof(table),
};
_Static_assert(countof(table) <= SETTINGS_MAX, "a place for each");
