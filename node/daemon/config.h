/* config.h - batond's settings, from flags, from BATON_* in the environment and
 * from a file. Flags override the environment, which overrides the file.
 *
 * One table in config_table.c has each setting's name, range, default and
 * description. --help, the checks and docs/reference/settings.md follow it. An
 * unknown or invalid setting stops the start; the message says where it was
 * found and what was expected. */
#ifndef NODE_DAEMON_CONFIG_H
#define NODE_DAEMON_CONFIG_H

#include "host/cipher/data_keys.h"
#include "host/log/log.h"
#include "host/settings/settings.h"
#include "node/node.h"

#define CONFIG_PATH_BYTES SETTINGS_PATH_BYTES
#define CONFIG_LIST_BYTES SETTINGS_LIST_BYTES /* a list of addresses */

struct config {
    uint64_t id;
    char data[CONFIG_PATH_BYTES];
    char data_key_file[CONFIG_PATH_BYTES];
    char cluster[CONFIG_PATH_BYTES];       /* in its canonical form */
    char cluster_given[CONFIG_PATH_BYTES]; /* as spelled in the settings */
    char peers[CONFIG_LIST_BYTES];         /* ID=HOST:PORT,... */
    char clients[CONFIG_LIST_BYTES];
    char http[CONFIG_LIST_BYTES];
    char listen_peer[CONFIG_PATH_BYTES];
    char listen_client[CONFIG_PATH_BYTES];
    char listen_http[CONFIG_PATH_BYTES];
    char admin[CONFIG_PATH_BYTES];
    char secret_file[CONFIG_PATH_BYTES];
    char other_secret_file[CONFIG_PATH_BYTES];
    char first_admin[CONFIG_PATH_BYTES];
    char first_relay[CONFIG_PATH_BYTES];
    char tls_ca[CONFIG_PATH_BYTES];
    char tls_cert_key[CONFIG_PATH_BYTES];
    char tls_cert[CONFIG_PATH_BYTES];
    char tls_key[CONFIG_PATH_BYTES];
    char http_tls_cert_key[CONFIG_PATH_BYTES];
    char http_tls_cert[CONFIG_PATH_BYTES];
    char http_tls_key[CONFIG_PATH_BYTES];
    char http_token_file[CONFIG_PATH_BYTES];
    char http_hosts[CONFIG_LIST_BYTES];
    uint64_t http_open_metrics;
    uint64_t http_idle_ms;
    char log_level[CONFIG_PATH_BYTES];
    char log_format[CONFIG_PATH_BYTES];
    char compatible_with[CONFIG_PATH_BYTES];
    char profile[CONFIG_PATH_BYTES];
    char backup_dir[CONFIG_PATH_BYTES];
    char backup_every[CONFIG_PATH_BYTES];
    char joined_file[CONFIG_PATH_BYTES];
    uint64_t backup_keep;
    uint64_t leader_priority;
    uint64_t join;
    uint64_t generation;
    uint64_t election_ms;
    uint64_t heartbeat_ms;
    uint64_t clock_drift_ppm;
    uint64_t lease_reads;
    uint64_t memory_mb;
    uint64_t capacity_percent;
    uint64_t map_mb;
    uint64_t reserve_mb;
    uint64_t queue_mb;
    uint64_t entries_mb;
    uint64_t events_mb;
    uint64_t events_keep;
    uint64_t events_keep_hours;
    uint64_t checkpoint_entries;
    uint64_t log_keep_entries;
    uint64_t connections_max;
    uint64_t client_queue_mb;
    uint64_t output_queue_mb;
    uint64_t peer_queue_mb;
    uint64_t pending_max;
    uint64_t bulk_entries;
    uint64_t watches_max;
    uint64_t watches_per_connection_max;
    uint64_t spin_us;

    /* Derived from the others. */
    enum log_level level;
    enum log_format format;
    uint32_t commands_held; /* see node_options */
    struct node_first first;
    uint64_t backup_every_ms; /* 0 without backup-dir */
    bool has_joined;          /* by joined_file; it sets `join`, too */
    uint64_t cluster_id;
    struct node_member members[RAFT_NODES_MAX];
    uint32_t members_n;
    struct data_keys data_keys; /* none without data_key_file */

    settings_where where[SETTINGS_MAX];
};

enum settings_result config_read(struct config *out,
                                 const struct settings_source *source,
                                 char *error, size_t error_bytes);
/* Sets settings_pair() of each setting, and returns their number. The texts are
 * never freed. */
size_t config_pairs(const struct config *c, char *out[SETTINGS_MAX]);
/* Returns this node's entry in `members`. */
const struct node_member *config_self(const struct config *c);

/* Gives `cluster` its canonical form, and sets the cluster's id. */
void config_name_cluster(struct config *c);
/* Returns the id of the name's generation 0 (domain/generation.h). */
uint64_t config_name_id(const struct config *c);
void config_set_generation(struct config *c, uint64_t generation);

/* Older versions derived the cluster's number from the name as spelled, with
 * quotes and accents. If existing data has such a number, the node continues to
 * use it. Returns false if the number doesn't match the name in any form. */
MUST_USE bool config_take_older_cluster(struct config *c, uint64_t cluster_id);

enum config_listener {
    CONFIG_PEER,
    CONFIG_CLIENT,
    CONFIG_HTTP,
};
struct config_listen {
    const char *setting; /* that has the address */
    const char *address; /* empty: don't listen */
};
/* Returns where to listen: the listen-* setting, or else this node's public
 * address. */
struct config_listen config_listen(const struct config *c,
                                   enum config_listener which);
/* Names a setting and its source for messages: "batond.conf:7: peers", or just
 * "peers" if it has its default. */
void config_where(const struct config *c, const char *name,
                  char out[SETTINGS_NAMED_BYTES]);

#endif
