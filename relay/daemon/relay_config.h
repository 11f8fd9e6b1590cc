/* relay_config.h - the settings of baton-relay, from flags, BATON_RELAY_*
 * variables and a file (host/settings/settings.h).
 *
 * One table defines all settings, their checks, --help and the list in
 * docs/reference/settings.md. */
#ifndef RELAY_DAEMON_RELAY_CONFIG_H
#define RELAY_DAEMON_RELAY_CONFIG_H

#include "client/names/cluster_map.h"
#include "host/log/log.h"
#include "host/settings/settings.h"
#include "relay/token/token.h"

#define LISTED_NAMESPACES_MAX 64  /* in one setting */
#define UPCALLS_MAX           256 /* POSTs to backend-url at once */

/* A field for each setting; the table in relay_config.c describes them. An
 * empty string means that the setting isn't given. */
struct relay_config {
    char endpoints[SETTINGS_LIST_BYTES];
    char cluster_map[VALUE_BYTES_MAX + 1];
    char state_dir[VALUE_BYTES_MAX + 1];
    char cluster_tls_ca[SETTINGS_PATH_BYTES];
    char cluster_tls_cert_key[SETTINGS_PATH_BYTES];
    char cluster_tls_cert[SETTINGS_PATH_BYTES];
    char cluster_tls_key[SETTINGS_PATH_BYTES];
    char cluster_token_file[SETTINGS_PATH_BYTES];
    char listen[SETTINGS_PATH_BYTES];
    char tls_cert[SETTINGS_PATH_BYTES];
    char tls_key[SETTINGS_PATH_BYTES];
    char http_token_file[SETTINGS_PATH_BYTES];
    uint64_t http_open_metrics;
    uint64_t http_idle_ms;
    char origin[SETTINGS_LIST_BYTES];
    uint64_t forwarded;
    char keys[SETTINGS_PATH_BYTES];
    char secret_file[SETTINGS_PATH_BYTES];
    char keys_url[SETTINGS_PATH_BYTES];
    char keys_url_ca[SETTINGS_PATH_BYTES];
    char namespace_name[SETTINGS_PATH_BYTES];
    char backend_namespaces[SETTINGS_LIST_BYTES];
    char audience[SETTINGS_PATH_BYTES];
    char issuer[SETTINGS_PATH_BYTES];
    char user_claim[SETTINGS_PATH_BYTES];
    char namespace_claim[SETTINGS_PATH_BYTES];
    char scope_claim[SETTINGS_PATH_BYTES];
    uint64_t ignore_scope;
    char device_keys[SETTINGS_PATH_BYTES];
    uint64_t leeway_s;
    char backplane[SETTINGS_PATH_BYTES];
    char redis_ca[SETTINGS_PATH_BYTES];
    char redis_cert_key[SETTINGS_PATH_BYTES];
    char redis_cert[SETTINGS_PATH_BYTES];
    char redis_key[SETTINGS_PATH_BYTES];
    uint64_t ready_without_redis;
    char mesh[SETTINGS_PATH_BYTES];
    char mesh_listen[SETTINGS_PATH_BYTES];
    char advertise[SETTINGS_PATH_BYTES];
    char mesh_secret_file[SETTINGS_PATH_BYTES];
    char label[SETTINGS_PATH_BYTES];
    char profile[SETTINGS_PATH_BYTES];
    uint64_t ttl_ms;
    uint64_t connections_max;
    uint64_t user_connections_max;
    uint64_t memberships_max;
    uint64_t room_connections_max;
    uint64_t room_messages_per_second;
    uint64_t connects_per_second;
    uint64_t user_connects_per_second;
    uint64_t messages_per_second;
    uint64_t user_messages_per_second;
    uint64_t address_messages_per_second;
    uint64_t payload_kb;
    uint64_t deflate_bytes;
    uint64_t queue_kb;
    uint64_t hello_ms;
    uint64_t drain_ms;
    char web[SETTINGS_PATH_BYTES];
    char demo[SETTINGS_PATH_BYTES];
    uint64_t backend_requests_per_second;
    char backend_url[SETTINGS_PATH_BYTES];
    uint64_t backend_timeout_ms;
    char webhook_url[SETTINGS_PATH_BYTES];
    char webhook_secret_file[SETTINGS_PATH_BYTES];
    char webhook_ca[SETTINGS_PATH_BYTES];
    char webhook_events[SETTINGS_LIST_BYTES];
    char webhook_namespaces[SETTINGS_LIST_BYTES];
    uint64_t webhook_queue;
    uint64_t webhook_recheck_ms;
    char log_level[SETTINGS_PATH_BYTES];
    char log_format[SETTINGS_PATH_BYTES];
    uint64_t access_log;

    /* Derived from the settings above. */
    enum log_level level;
    enum log_format format;
    bool fast; /* the profile is "fast" */
    struct cluster_map map;
    /* The events (a bit for each enum change_type) and the namespaces that are
     * reported to the webhook. */
    uint32_t reported_types;
    uint32_t reported_n;
    char reported[LISTED_NAMESPACES_MAX][NAME_BYTES_MAX + 1];
    /* The canonical names in backend-namespaces. */
    uint32_t backends_only_n;
    char backends_only[LISTED_NAMESPACES_MAX][NAME_BYTES_MAX + 1];

    settings_where where[SETTINGS_MAX]; /* each setting's source, for errors */
};

/* Reads and checks all settings. With SETTINGS_WRONG, `error` has a
 * sentence. */
enum settings_result relay_config_read(struct relay_config *out,
                                       const struct settings_source *source,
                                       char *error, size_t error_bytes);

/* Returns the rules for tokens; they point into *c. */
struct token_rules relay_config_rules(const struct relay_config *c);

static inline uint32_t relay_config_upcalls_max(const struct relay_config *c)
{
    return c->backend_url[0] == 0 ? 0 : UPCALLS_MAX;
}

/* Writes mesh-listen or advertise for the map's cluster number `at`. Each
 * cluster has a mesh of its own, at the next port; port 0 and an empty address
 * stay. */
void relay_config_mesh_address(const char *address, uint32_t at,
                               char out[SETTINGS_PATH_BYTES]);

/* Writes a setting's name for an error, as settings_named() does. */
void relay_config_where(const struct relay_config *c, const char *name,
                        char out[SETTINGS_NAMED_BYTES]);

#endif
