#include "node/daemon/config_inner.h"

#include "domain/generation.h"

#define SETTINGS_OF struct config

/* clang-format off */
static const struct setting table[] = {
    {"id", SET_NUMBER(id, 1, NODE_MAX), "", "This node's ID, which must be unique in the cluster. Required."},
    {"data", SET_PATH(data), "", "Directory where this node stores its data. It is created if it doesn't exist. Required."},
    {"data-key-file", SET_PATH(data_key_file), "", "File with the keys for encryption at rest, one per line, each 64 hex digits. The first key encrypts the data. At startup, the node re-encrypts data that uses another key in the file. If unset, data isn't encrypted."},
    {"cluster", SET_TEXT(cluster), "", "Name of the cluster. The node rejects other nodes and data directories that have a different cluster name. Required."},
    {"peers", SET_LIST(peers), "", "Addresses at which the nodes reach each other, as `ID=HOST:PORT,...`. The list must be the same on all nodes when you bootstrap the cluster. Required."},
    {"clients", SET_LIST(clients), "", "Addresses at which relays and other clients reach the nodes, as `ID=HOST:PORT,...`. Required."},
    {"http", SET_LIST(http), "", "Addresses at which the nodes serve their dashboard, metrics and HTTP API, as `ID=HOST:PORT,...`. If unset, HTTP is off."},
    {"listen-peer", SET_TEXT(listen_peer), "", "Local `HOST:PORT` to listen on for other nodes, if it differs from this node's address in `peers`."},
    {"listen-client", SET_TEXT(listen_client), "", "Local `HOST:PORT` to listen on for clients, if it differs from this node's address in `clients`."},
    {"listen-http", SET_TEXT(listen_http), "", "Local `HOST:PORT` to listen on for HTTP, if it differs from this node's address in `http`."},
    {"admin", SET_PATH(admin), "", "Path of the Unix socket that `baton admin` connects to. If unset, it is `admin.sock` in the data directory."},
    {"secret-file", SET_PATH(secret_file), "", "File with a shared secret of at least 16 bytes, which the nodes use to authenticate each other. If unset, no secret is required."},
    {"other-secret-file", SET_PATH(other_secret_file), "", "File with a second secret that this node accepts from other nodes but doesn't require. Use it to introduce or rotate `secret-file` without downtime."},
    {"first-admin", SET_TEXT(first_admin), "", "SHA-256 hash, in hex, of the token for an initial identity named `admin`. A cluster that has never had identities then starts with access control enabled."},
    {"first-relay", SET_TEXT(first_relay), "", "SHA-256 hash, in hex, of the token for an initial identity named `relay`, which has the permissions that relays need on all namespaces. Requires `first-admin`."},
    {"tls-ca", SET_PATH(tls_ca), "", "PEM file with the cluster's CA certificate. Setting it enables mutual TLS. Use a CA that signs certificates for this cluster only."},
    {"tls-cert-key", SET_PATH(tls_cert_key), "", "PEM file with this node's certificate and private key. With `tls-ca`, you must set either this or `tls-cert` and `tls-key`."},
    {"tls-cert", SET_PATH(tls_cert), "", "PEM file with this node's certificate chain. Use it with `tls-key`, as an alternative to `tls-cert-key`."},
    {"tls-key", SET_PATH(tls_key), "", "PEM file with the private key for `tls-cert`."},
    {"http-tls-cert-key", SET_PATH(http_tls_cert_key), "", "PEM file with a certificate chain and private key for the HTTP port. Setting it enables HTTPS."},
    {"http-tls-cert", SET_PATH(http_tls_cert), "", "PEM file with the certificate chain for HTTPS. Use it with `http-tls-key`, as an alternative to `http-tls-cert-key`."},
    {"http-tls-key", SET_PATH(http_tls_key), "", "PEM file with the private key for `http-tls-cert`."},
    {"http-token-file", SET_PATH(http_token_file), "", "File with bearer tokens, one per line. If set, every HTTP request except `/healthz` and `/readyz` needs one of these tokens."},
    {"http-hosts", SET_LIST(http_hosts), "", "Host names that are allowed in the HTTP `Host` header, separated by commas. This protects against DNS rebinding. IP addresses are always allowed. If unset, any name is allowed."},
    {"http-open-metrics", SET_SWITCH(http_open_metrics, 1), "0", "Serve `/metrics` without a token, even if other HTTP requests need one."},
    {"http-idle-ms", SET_NUMBER(http_idle_ms, 1000, 86400000), "620000", "Time after which an idle HTTP connection is closed. Keep it longer than your load balancer's idle timeout."},
    {"join", SET_SWITCH(join, 1), "0", "Never bootstrap a new cluster. A node that starts without data waits until you add it to an existing cluster with `baton member add`."},
    {"joined-file", SET_PATH(joined_file), "", "Path of a marker file, outside the data directory, that the node writes when it becomes a cluster member. Once the file exists, the node behaves as if `join` were set, so losing its data can't make it bootstrap a second cluster."},
    {"generation", SET_NUMBER(generation, 0, GENERATION_MAX), "0", "The number that `batond recover` or `batond restore` printed. It keeps the node from starting with data from before that recovery, and implies `join`. If the node's data has a later generation, the node uses the later one."},
    {"compatible-with", SET_TEXT(compatible_with), "", "An older release, such as 0.5.0, that you want to be able to roll back to. Features that would prevent the rollback stay off until you remove this setting."},
    {"backup-dir", SET_PATH(backup_dir), "", "Directory in which this node saves scheduled backups (snapshots). It must already exist, outside the data directory. If unset, the node makes no backups."},
    {"backup-every", SET_TEXT(backup_every), "1h", "Time between scheduled backups, with the unit s, m, h or d."},
    {"backup-keep", SET_NUMBER(backup_keep, 1, 10000), "24", "Number of scheduled backups to keep. The node deletes its older backups."},
    {"log-level", SET_TEXT(log_level), "info", "How much to log: error, warn, info or debug."},
    {"log-format", SET_TEXT(log_format), "text", "Format of the log: text or json. The JSON format has one object per line."},
    {"profile", SET_TEXT(profile), "default", "Timing preset. Use `regions` instead of `default` for nodes in different regions, with round trips of up to 150 ms. It changes the defaults of `election-ms` to 2000, `heartbeat-ms` to 200 and `bulk-entries` to 8192."},
    {"election-ms", SET_NUMBER(election_ms, RAFT_ELECTION_MIN_MS, RAFT_ELECTION_MAX_MS), "1000", "Raft election timeout. If the nodes don't hear from the Raft leader (the node that coordinates the cluster) for this long, they elect a new one. Must be the same on all nodes."},
    {"heartbeat-ms", SET_NUMBER(heartbeat_ms, RAFT_HEARTBEAT_MIN_MS, RAFT_ELECTION_MAX_MS / RAFT_HEARTBEATS_MIN), "100", "Time between the Raft leader's heartbeats to the other nodes. Must be at most a third of `election-ms`, and the same on all nodes."},
    {"leader-priority", SET_NUMBER(leader_priority, 0, 1000), "0", "Preference for this node as the Raft leader. The Raft leader transfers leadership to a healthy node with a higher priority. For the lowest latency, give the highest priority to the node nearest your relays."},
    {"clock-drift-ppm", SET_NUMBER(clock_drift_ppm, 0, 100000), "10000", "Maximum difference in speed between the clocks of any two nodes, in parts per million. Must be the same on all nodes."},
    {"lease-reads", SET_SWITCH(lease_reads, 1), "0", "Let the Raft leader answer reads that ask for `lease` consistency without contacting the other nodes. This is only safe if the clocks stay within `clock-drift-ppm`. It also slows failover, because the nodes must wait the full `election-ms` to replace a crashed Raft leader."},
    {"memory-mb", SET_NUMBER(memory_mb, 0, 16777216), "0", "Memory budget of this node, in MiB. With 0, the node uses its cgroup limit or the machine's total memory. Below 8192 MiB, the default buffer sizes shrink."},
    {"capacity-percent", SET_NUMBER(capacity_percent, 1, 100), "100", "Percentage of the maximum cluster capacity for which this node reserves virtual address space. Lower it only if address space is limited. Under `ulimit -v` or `ulimit -d`, the default drops to the highest value that fits."},
    {"map-mb", SET_NUMBER(map_mb, 16, 1048576), "1024", "Initial size of the database's memory map, in MiB. It grows automatically."},
    {"reserve-mb", SET_NUMBER(reserve_mb, 0, 65536), "16", "Disk space that the node sets aside so that it can shut down gracefully when the disk is full, in MiB."},
    {"queue-mb", SET_NUMBER(queue_mb, 16, 65536), "128", "Size of the buffer for data that is waiting to be written to disk, in MiB."},
    {"entries-mb", SET_NUMBER(entries_mb, 8, 65536), "64", "Size of the in-memory cache of Raft log entries, which lets lagging nodes catch up, in MiB."},
    {"events-mb", SET_NUMBER(events_mb, 1, 65536), "32", "Maximum size of the in-memory cache of recent events, which lets lagging watches (subscriptions to changes) catch up, in MiB. The node uses only 4 MiB while no watch lags."},
    {"events-keep", SET_NUMBER(events_keep, 1, 1000000000000), "1000000", "How much event history to keep on disk, counted in Raft log entries. The history for `baton why` takes up to 1 KiB per entry. `events-keep-hours` also limits the history."},
    {"events-keep-hours", SET_NUMBER(events_keep_hours, 1, 1000000), "168", "How many hours of event history to keep on disk, including the history for `baton why`. Events are deleted sooner if the history exceeds `events-keep`."},
    {"checkpoint-entries", SET_NUMBER(checkpoint_entries, 16, 131072), "8192", "Number of Raft log entries between checkpoints. A checkpoint saves the current state to disk, so that older log entries can be deleted. Must be the same on all nodes."},
    {"log-keep-entries", SET_NUMBER(log_keep_entries, 0, 100000000), "16384", "Number of Raft log entries to keep from before the latest checkpoint, so that a node that was offline can catch up from the log."},
    {"connections-max", SET_NUMBER(connections_max, 1, 500000), "10000", "Maximum number of client connections to this node. The node rejects additional connections."},
    {"client-queue-mb", SET_NUMBER(client_queue_mb, 1, 4096), "8", "Maximum amount of outgoing data to buffer for one slow client, in MiB."},
    {"output-queue-mb", SET_NUMBER(output_queue_mb, 1, 1048576), "512", "Maximum amount of outgoing data to buffer for all clients together, in MiB. Above this limit, the node pauses watches (subscriptions to changes) and disconnects the slowest client."},
    {"peer-queue-mb", SET_NUMBER(peer_queue_mb, 16, 4096), "64", "Maximum amount of outgoing data to buffer for each other node, in MiB."},
    {"pending-max", SET_NUMBER(pending_max, 64, 1048576), "65536", "Maximum number of writes in progress. The same limit applies separately to reads. The value is rounded up to a power of two."},
    {"bulk-entries", SET_NUMBER(bulk_entries, 1, 1048576), "1024", "Maximum number of writes from high-volume clients that can be in progress at once, so that they don't delay other clients. While other clients are writing, the limit is a sixth of this value. Raise it for more throughput if commits take longer than 10 ms."},
    {"watches-max", SET_NUMBER(watches_max, 1, 10000000), "65536", "Maximum number of watches (subscriptions to changes) on this node."},
    {"spin-us", SET_NUMBER(spin_us, 0, 10000), "0", "Time to busy-wait for an expected reply before sleeping, in microseconds. This reduces latency only if the node has a dedicated CPU core that is slow to wake up."},
    {"watches-per-connection-max", SET_NUMBER(watches_per_connection_max, 1, 1000000), "1024", "Maximum number of watches (subscriptions to changes) per client connection."},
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
    .ending =
        "Commands for a stopped node (each has its own --help):\n"
        "  doctor   Check the data directory for corruption\n"
        "  recover  Create a new cluster from this node's data\n"
        "  restore  Create a new cluster from a snapshot\n"
        "\n"
        "Signals:\n"
        "  SIGTERM, SIGINT  Shut down gracefully: transfer Raft leadership,\n"
        "                   finish pending writes, and exit with 0.\n"
        "  SIGHUP           Reload the TLS files and the HTTP tokens.\n",
    .foreign = foreign,
    .table = table,
    .table_n = countof(table),
};
static_assert(countof(table) <= SETTINGS_MAX, "a place for each");
