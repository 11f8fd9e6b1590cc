/* relay_config.c - the table of baton-relay's settings, and the checks that go
 * beyond one setting's type and range. Some checks also normalise a value, or
 * derive fields from it. To add a setting, add a field to struct relay_config
 * (relay_config.h) and a row to the table. */
#include "relay/daemon/relay_config.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "domain/canon.h"
#include "host/settings/dry_run.h"
#include "proto/codec.h"
#include "relay/api/watch/change_query.h"
#include "relay/backplane/redis_url.h"
#include "relay/cluster/discovery.h"
#include "relay/common/origin.h"
#include "relay/token/token_fetch.h"
#include "relay/webhook/webhook.h"
#include "transport/http/http_request.h"
#include "util/text/address.h"
#include "util/text/digits.h"

#define SETTINGS_OF struct relay_config

/* A ping lets a tab lead for 2.5 s (profile fast: 1.8 s), but never longer than
 * the relay's lease. Just before a renewal, two thirds of the lease are left.
 * With a shorter lease, tabs would stop between two pings. */
#define TTL_MIN_MS      4000
#define TTL_FAST_MIN_MS 3000
/* Those two thirds must outlast an election among distant nodes. */
#define TTL_REGIONS_MS 10000

/* Each row has the name, the type with the field and its range, the default,
 * and the help text. */
/* clang-format off */
static const struct setting table[] = {
    {"endpoints", SET_LIST(endpoints), "", "Client addresses of the cluster's nodes, as `HOST:PORT,...`. If unset, the relay uses `BATON_ENDPOINTS`, or 127.0.0.1:7201 to 7203."},
    {"cluster-map", SET_MAP(cluster_map), "", "Routes namespaces to clusters other than the one in `endpoints`, as `NAMESPACE=HOST:PORT,...,PREFIX*=HOST:PORT,...`. A map stored with `baton clusters set` takes precedence. If unset, the relay uses `BATON_CLUSTER_MAP`."},
    {"state-dir", SET_PATH(state_dir), "", "Directory in which the relay caches the addresses of the cluster's nodes. If unset, it uses systemd's `STATE_DIRECTORY`, or else the directory of the settings file."},
    {"listen", SET_TEXT(listen), "127.0.0.1:7401", "The `HOST:PORT` on which the relay serves WebSocket connections, the browser library, the HTTP API and `/metrics`."},
    {"keys", SET_PATH(keys), "", "JWKS file with the keys that verify your users' tokens. You must set `keys`, `keys-url` or `secret-file`."},
    {"keys-url", SET_TEXT(keys_url), "", "URL of your login service's JWKS, the public keys that verify your users' tokens. It must use HTTPS, unless the service runs on this machine."},
    {"keys-url-ca", SET_PATH(keys_url_ca), "", "PEM file with the CA certificate to trust for `keys-url`. If unset, the relay trusts the system's CAs."},
    {"secret-file", SET_PATH(secret_file), "", "File with the shared secret, on one line, that verifies tokens signed with HS256, HS384 or HS512."},
    {"namespace", SET_TEXT(namespace_name), "", "Namespace (the app or tenant) for tokens that don't name one. If unset, every token must name its namespace."},
    {"backend-namespaces", SET_LIST(backend_namespaces), "", "Up to 64 namespaces that only accept backend tokens. Put your jobs and locks there, so that a user with the same name as a job can't interfere with it."},
    {"audience", SET_TEXT(audience), "", "Audience (the `aud` claim) that tokens must have. If unset, the relay rejects tokens that have an audience."},
    {"issuer", SET_TEXT(issuer), "", "Issuer (the `iss` claim) that tokens must have. If unset, the relay accepts any issuer."},
    {"user-claim", SET_TEXT(user_claim), "", "Token claim that identifies the user. It can be a name, or a path such as `user.id`. If unset, the relay uses `sub`."},
    {"namespace-claim", SET_TEXT(namespace_claim), "", "Token claim that contains the namespace. It can be a name, or a path such as `firebase.tenant`. If unset, the relay uses `ns`."},
    {"scope-claim", SET_TEXT(scope_claim), "", "Token claim that lists the user's permissions. If set, the relay rejects tokens without this claim. If unset, it uses `baton_scope`, or else `scope`."},
    {"ignore-scope", SET_SWITCH(ignore_scope, 1), "0", "Don't read permissions from a token's `scope` claim. Use this if your login service puts its own values there, such as `read`. The `baton_scope` claim still applies."},
    {"device-keys", SET_TEXT(device_keys), "check", "How to enforce device keys, which bind a token to one browser through its `cnf.jkt` claim. With `check`, a browser that presents a bound token must prove that it has the key. With `require`, every browser token must also be bound. With `lenient`, a bound token is accepted even without proof."},
    {"leeway-s", SET_NUMBER(leeway_s, 0, 3600), "30", "Clock skew to tolerate between this relay and the token issuer, in seconds."},
    {"origin", SET_LIST(origin), "", "Web origins and browser extensions that may connect, like a CORS allowlist. Separate them with commas. Examples are `https://app.example`, `https://*.example` and `chrome-extension://ID`. Use `*` to allow all. If unset, only web pages from the relay's own address may connect."},
    {"tls-cert", SET_PATH(tls_cert), "", "PEM file with the certificate chain that the relay presents to browsers. Setting it enables HTTPS and `wss://`."},
    {"tls-key", SET_PATH(tls_key), "", "PEM file with the private key for `tls-cert`."},
    {"http-token-file", SET_PATH(http_token_file), "", "File with bearer tokens, one per line. If set, `/metrics` and the details of `/readyz` need one of these tokens."},
    {"http-open-metrics", SET_SWITCH(http_open_metrics, 1), "0", "Serve `/metrics` without a token, even if `http-token-file` is set."},
    {"http-idle-ms", SET_NUMBER(http_idle_ms, 1000, 86400000), "620000", "Time after which an idle HTTP connection is closed. Keep it longer than your load balancer's idle timeout."},
    {"forwarded", SET_SWITCH(forwarded, 16), "0", "Number of addresses that your proxies append to the `X-Forwarded-For` or `Forwarded` header. The relay counts this many from the right to find the client's IP address. Most proxies append one address, and Google's load balancer appends two. The flag without a number means 1."},
    {"web", SET_PATH(web), "", "Directory with the browser library, which the relay serves at `/baton/`. If unset, the relay looks in `../web` and `../share/baton/web`, relative to its executable."},
    {"demo", SET_PATH(demo), "", "Directory with web pages to serve at `/` and `/demo/`. If unset, the relay serves no such pages."},
    {"profile", SET_TEXT(profile), "default", "Timing preset, which determines how quickly a frozen tab loses its leadership. On a good connection, that takes 4.6 s with `default`, or 1.4 s with `fast`, which sends more heartbeats. Use `regions` if the nodes use that profile. It is like `default`, with `ttl-ms` set to 10000."},
    {"ttl-ms", SET_NUMBER(ttl_ms, 1000, 600000), "5000", "Length of the lease that keeps this relay's sessions alive in the cluster. The lease expires if the relay can't renew it for this long. Must be at least 4000, or 3000 with the `fast` profile."},
    {"label", SET_TEXT(label), "", "Name that identifies this relay in logs and audit records. If unset, the relay uses its address."},
    {"connections-max", SET_NUMBER(connections_max, 0, 1000000), "0", "Maximum number of connected devices. There is a reserve above this limit, so that one namespace can't lock out the others. With 0, the limit depends on the available file descriptors, up to 65,536."},
    {"user-connections-max", SET_NUMBER(user_connections_max, 1, 1000000), "64", "Maximum number of connected devices per user."},
    {"memberships-max", SET_NUMBER(memberships_max, 1, 4000000), "262144", "Maximum number of room memberships, where each device counts once for every room that it has joined. There is a reserve above this limit, so that one namespace can't lock out the others."},
    {"room-connections-max", SET_NUMBER(room_connections_max, 1, 1000000), "2000", "Maximum number of connected devices per room."},
    {"connects-per-second", SET_NUMBER(connects_per_second, 0, 1000000), "50", "Rate limit for new connections from one IP address. Bursts can be ten times as large. Use 0 for no limit."},
    {"user-connects-per-second", SET_NUMBER(user_connects_per_second, 0, 1000000), "10", "Rate limit for new connections from one user. Bursts can be ten times as large. Use 0 for no limit."},
    {"messages-per-second", SET_NUMBER(messages_per_second, 1, 1000000), "100", "Rate limit for messages from one device. Bursts can be ten times as large."},
    {"user-messages-per-second", SET_NUMBER(user_messages_per_second, 1, 1000000), "1000", "Rate limit for messages from all devices of one user. Heartbeat replies and disconnect notices don't count. Bursts can be ten times as large."},
    {"address-messages-per-second", SET_NUMBER(address_messages_per_second, 0, 1000000), "5000", "Rate limit for messages from one IP address. Bursts can be ten times as large. Use 0 for no limit."},
    {"room-messages-per-second", SET_NUMBER(room_messages_per_second, 1, 1000000), "5000", "Rate limit for direct messages (those that the cluster doesn't retain) sent to one room. Bursts can be ten times as large."},
    {"backend-requests-per-second", SET_NUMBER(backend_requests_per_second, 0, 1000000), "2000", "Rate limit for requests to the HTTP API (`/v1/`) from one IP address. Bursts can be ten times as large. Use 0 for no limit."},
    {"payload-kb", SET_NUMBER(payload_kb, 1, 64), "64", "Maximum size of a message's payload, in KiB. Values in shared state are limited by the namespace's policy instead."},
    {"deflate-bytes", SET_NUMBER(deflate_bytes, 0, 1048576), "1024", "Minimum size of a WebSocket frame that the relay compresses, for clients that support `permessage-deflate`. Use 0 to disable compression in both directions."},
    {"queue-kb", SET_NUMBER(queue_kb, 16, 1048576), "256", "Maximum amount of outgoing data to buffer for one slow device, in KiB."},
    {"hello-ms", SET_NUMBER(hello_ms, 100, 600000), "10000", "Time limit for a new connection to send its first message, the `hello` that contains its token."},
    {"drain-ms", SET_NUMBER(drain_ms, 0, 600000), "5000", "Duration of a graceful shutdown. After SIGTERM, the relay moves its clients to other relays gradually over this time."},
    {"backend-url", SET_TEXT(backend_url), "", "URL of your backend. The relay sends it a POST for each message or request that a browser addresses to the backend. Requires `webhook-secret-file`. If unset, browsers can't call the backend through the relay."},
    {"backend-timeout-ms", SET_NUMBER(backend_timeout_ms, 100, 600000), "10000", "Time limit for `backend-url` to respond. A message can also wait up to this long in the queue before the relay sends it."},
    {"webhook-url", SET_TEXT(webhook_url), "", "URL that the relay notifies with a POST when a message is retained for an offline device, for example so that you can send a push notification. If unset, the relay sends no webhooks."},
    {"webhook-secret-file", SET_PATH(webhook_secret_file), "", "File with a secret of at least 32 bytes, which the relay uses to sign its requests to `webhook-url` and `backend-url`."},
    {"webhook-ca", SET_PATH(webhook_ca), "", "PEM file with the CA certificate to trust for `webhook-url` and `backend-url`. If unset, the relay trusts the system's CAs."},
    {"webhook-events", SET_LIST(webhook_events), "", "Additional event types to send to `webhook-url`, separated by commas. The types are `leader`, `presence`, `state`, `false_claim`, `message` and `role`."},
    {"webhook-namespaces", SET_LIST(webhook_namespaces), "", "Up to 64 namespaces for which the relay sends `webhook-events`. If unset, it uses the `namespace` setting."},
    {"webhook-queue", SET_NUMBER(webhook_queue, 1, 1000000), "10000", "Maximum number of webhooks that can wait for delivery. There is a reserve above this limit, so that one namespace can't lock out the others."},
    {"webhook-recheck-ms", SET_NUMBER(webhook_recheck_ms, 0, 600000), "25000", "Time after a retained message at which the relay checks again for offline devices. It sends a webhook for devices that have gone offline in the meantime. Use 0 to disable the second check."},
    {"backplane", SET_TEXT(backplane), "mesh", "How relays forward messages to each other. Use `mesh` for direct connections, `none` for no forwarding, or a Redis URL: `redis://[[USER]:PASSWORD@]HOST:PORT[/DATABASE or /PREFIX]`. For Redis with TLS, use `rediss://`."},
    {"redis-ca", SET_PATH(redis_ca), "", "PEM file with the CA certificate to trust for a `rediss://` backplane. If unset, the relay uses `cluster-tls-ca`, or else the system's CAs."},
    {"redis-cert-key", SET_PATH(redis_cert_key), "", "PEM file with a client certificate and private key, for a Redis server that requires one. If this and `redis-ca` are both unset, the relay uses `cluster-tls-cert-key`."},
    {"redis-cert", SET_PATH(redis_cert), "", "PEM file with the client certificate chain for Redis. Use it with `redis-key`, as an alternative to `redis-cert-key`."},
    {"redis-key", SET_PATH(redis_key), "", "PEM file with the private key for `redis-cert`."},
    {"ready-without-redis", SET_NUMBER(ready_without_redis, 0, 1), "0", "With 1, `/readyz` returns 200 even while the Redis backplane is down, so that your load balancer keeps sending clients to this relay."},
    {"mesh", SET_TEXT(mesh), "relays", "Name of the relay mesh. Relays with the same mesh name discover each other and exchange messages directly."},
    {"mesh-listen", SET_TEXT(mesh_listen), "127.0.0.1:0", "Local `HOST:PORT` to listen on for other relays. Port 0 selects any free port. Each additional cluster in `cluster-map` uses the next port number."},
    {"advertise", SET_TEXT(advertise), "", "The `HOST:PORT` at which other relays reach this relay, if it differs from `mesh-listen`."},
    {"mesh-secret-file", SET_PATH(mesh_secret_file), "", "File with a shared secret that relays use to authenticate each other. If you use neither this secret nor `cluster-tls-ca`, keep `mesh-listen` on a private network."},
    {"cluster-tls-ca", SET_PATH(cluster_tls_ca), "", "PEM file with the cluster's CA certificate. Setting it enables TLS for connections to nodes and other relays."},
    {"cluster-tls-cert-key", SET_PATH(cluster_tls_cert_key), "", "PEM file with this relay's certificate and private key, for connections to nodes and other relays. The cluster's CA must have signed the certificate."},
    {"cluster-tls-cert", SET_PATH(cluster_tls_cert), "", "PEM file with this relay's certificate chain for the cluster. Use it with `cluster-tls-key`, as an alternative to `cluster-tls-cert-key`."},
    {"cluster-tls-key", SET_PATH(cluster_tls_key), "", "PEM file with the private key for `cluster-tls-cert`."},
    {"cluster-token-file", SET_PATH(cluster_token_file), "", "File with the token that identifies this relay to a cluster with access control. The relay rereads the file every second, so you can rotate the token without a restart."},
    {"log-level", SET_TEXT(log_level), "info", "How much to log: error, warn, info or debug."},
    {"log-format", SET_TEXT(log_format), "text", "Format of the log: text or json. The JSON format has one object per line."},
    {"access-log", SET_SWITCH(access_log, 1), "0", "Log every connection, rejection and direct message, regardless of `log-level`. These log lines include user names and IP addresses."},
};
/* clang-format on */

/* No variable with the relay's prefix belongs to another program. */
static const char *const foreign[] = {NULL};

static const struct settings settings = {
    .program = "baton-relay",
    .about = "connects browsers and backends to a Baton cluster",
    .prefix = "BATON_RELAY_",
    .ending =
        "Signals:\n"
        "  SIGTERM, SIGINT  Shut down gracefully: move clients and their\n"
        "                   sessions to other relays, and exit with 0. A\n"
        "                   second signal exits immediately.\n"
        "  SIGHUP           Reload the keys and certificates.\n"
        "\n"
        "Example, with a cluster from `baton dev`:\n"
        "  baton-token new-key -o keys.json\n"
        "  baton-relay --keys keys.json --listen 127.0.0.1:7411\n"
        "  baton-token sign --keys keys.json --ns acme --user alice\n",
    .foreign = foreign,
    .table = table,
    .table_n = countof(table),
};
static_assert(countof(table) <= SETTINGS_MAX, "a place for each");

void relay_config_where(const struct relay_config *c, const char *name,
                        char out[SETTINGS_NAMED_BYTES])
{
    settings_named(&settings, c->where, name, out);
}

static enum token_binding binding_of(const struct relay_config *c)
{
    if (strcasecmp(c->device_keys, "require") == 0) {
        return TOKEN_BINDING_REQUIRE;
    }
    return strcasecmp(c->device_keys, "lenient") == 0 ? TOKEN_BINDING_LENIENT
                                                      : TOKEN_BINDING_CHECK;
}

struct token_rules relay_config_rules(const struct relay_config *c)
{
    return (struct token_rules){.audience = c->audience,
                                .issuer = c->issuer,
                                .namespace_name = c->namespace_name,
                                .backend_namespaces = c->backends_only,
                                .backend_namespaces_n = c->backends_only_n,
                                .user_claim = c->user_claim,
                                .namespace_claim = c->namespace_claim,
                                .scope_claim = c->scope_claim,
                                .ignore_scope = c->ignore_scope != 0,
                                .binding = binding_of(c),
                                .leeway_s = (uint32_t)c->leeway_s};
}

/* Returns the port of a checked HOST:PORT; 0 for an empty address. */
static uint64_t port_of(const char *address)
{
    const char *colon = strrchr(address, ':');
    uint64_t port = 0;
    return colon != NULL && decimal_read(colon + 1, UINT64_MAX, &port) ? port
                                                                       : 0;
}

void relay_config_mesh_address(const char *address, uint32_t at,
                               char out[SETTINGS_PATH_BYTES])
{
    const uint64_t port = port_of(address);
    if (port == 0 || at == 0) {
        (void)snprintf(out, SETTINGS_PATH_BYTES, "%s", address);
        return;
    }
    (void)snprintf(out, SETTINGS_PATH_BYTES, "%.*s:%u",
                   (int)(strrchr(address, ':') - address), address,
                   (uint32_t)port + at);
}

/* --- checks --------------------------------------------------------------- */

struct relay_check {
    struct relay_config *c;
    char *error;
    size_t error_bytes;
};

/* Writes an error about a setting, and returns false. A dry run (--check)
 * reports all errors, so there it returns true and the checks go on. */
static bool complain(const struct relay_check *k, const char *name,
                     const char *what)
{
    char named[SETTINGS_NAMED_BYTES];
    relay_config_where(k->c, name, named);
    (void)snprintf(k->error, k->error_bytes, "%s: %s", named, what);
    return dry_run_goes_on(name, k->error);
}

/* Two settings that must be given together, or not at all. */
struct setting_pair {
    const char *name;
    const char *value;
    const char *other_name;
    const char *other;
};

static bool take_certificate(const struct relay_check *k, const char *prefix)
{
    char what[SETTINGS_FAULT_BYTES];
    const char *wrong =
        settings_merge_certificate(&settings, k->c, prefix, what);
    return wrong == NULL || complain(k, wrong, what);
}

static bool check_pairs(const struct relay_check *k)
{
    const struct relay_config *c = k->c;
    const struct setting_pair pairs[] = {
        {"tls-cert", c->tls_cert, "tls-key", c->tls_key},
        {"cluster-tls-ca", c->cluster_tls_ca,
         c->cluster_tls_cert[0] != 0 ? "cluster-tls-cert"
                                     : "cluster-tls-cert-key",
         c->cluster_tls_cert_key},
        /* One secret signs the calls to both addresses. */
        {c->backend_url[0] != 0 ? "backend-url" : "webhook-url",
         c->backend_url[0] != 0 ? c->backend_url : c->webhook_url,
         "webhook-secret-file", c->webhook_secret_file},
    };
    for (size_t i = 0; i < countof(pairs); i++) {
        const struct setting_pair *p = &pairs[i];
        if ((p->value[0] == 0) == (p->other[0] == 0)) {
            continue;
        }
        char what[64];
        bool first = p->value[0] != 0;
        (void)snprintf(what, sizeof what, "needs %s",
                       first ? p->other_name : p->name);
        if (!complain(k, first ? p->name : p->other_name, what)) {
            return false;
        }
    }
    return true;
}

/* Browsers send origins in one canonical form; bring the list to the same. */
static bool check_origins(const struct relay_check *k)
{
    char *out = k->c->origin;
    const char *at = out;
    while (at[0] != 0) {
        char canonical[ORIGIN_BYTES];
        const size_t n = strcspn(at, ",");
        const bool more = at[n] == ',';
        if (!origin_canonical((struct bytes){(const uint8_t *)at, n},
                              canonical)) {
            char what[SETTINGS_LIST_BYTES + 96];
            (void)snprintf(what, sizeof what,
                           "expected https://HOST[:PORT],... as browsers name "
                           "a page's origin, got \"%.*s\"",
                           (int)n, at);
            return complain(k, "origin", what);
        }
        const size_t kept = strlen(canonical);
        ASSERT(kept <= n);
        memcpy(out, canonical, kept);
        out += kept;
        at += n + more;
        if (more) {
            *out++ = ',';
        } else {
            *out = 0;
        }
    }
    return true;
}

/* `listening` is true for an address that the relay binds, and false for one
 * that other relays dial. */
static bool check_address(const struct relay_check *k, const char *name,
                          char *address, bool listening)
{
    char what[SETTINGS_PATH_BYTES + 32];
    address_trim(address);
    if (address_ok(address, listening)) {
        return true;
    }
    (void)snprintf(what, sizeof what, "expected HOST:PORT, got \"%s\"",
                   address);
    return complain(k, name, what);
}

static bool check_backplane(const struct relay_check *k)
{
    static const char *const words[] = {"mesh", "none"};
    struct relay_config *c = k->c;
    bool tls = false;
    bool known = redis_url_scheme(c->backplane, &tls) != NULL;
    for (size_t i = 0; i < countof(words); i++) {
        if (strcasecmp(c->backplane, words[i]) == 0) {
            memcpy(c->backplane, words[i], strlen(words[i]) + 1);
            known = true;
        }
    }
    if (!known) {
        return complain(k, "backplane",
                        strcasestr(c->backplane, "sentinel") != NULL
                            ? REDIS_NO_SENTINEL
                            : "expected mesh, none or redis://HOST:PORT");
    }
    const char *cert = c->redis_cert[0] != 0 ? "redis-cert" : "redis-cert-key";
    return tls || (c->redis_ca[0] == 0 && c->redis_cert_key[0] == 0) ||
           complain(k, c->redis_ca[0] != 0 ? "redis-ca" : cert,
                    "needs a backplane that begins with rediss://");
}

static bool check_addresses(const struct relay_check *k)
{
    struct relay_config *c = k->c;
    return check_address(k, "listen", c->listen, true) &&
           check_address(k, "mesh-listen", c->mesh_listen, true) &&
           (c->advertise[0] == 0 ||
            check_address(k, "advertise", c->advertise, false)) &&
           check_backplane(k);
}

static bool check_mesh_ports(const struct relay_check *k, const char *name,
                             const char *address)
{
    const struct relay_config *c = k->c;
    return strcmp(c->backplane, "mesh") != 0 ||
           port_of(address) + c->map.clusters_n - 1 <= UINT16_MAX ||
           complain(k, name,
                    "expected a lower port: each cluster in cluster-map takes "
                    "the next one");
}

static bool check_map(const struct relay_check *k)
{
    struct relay_config *c = k->c;
    char map[SETTINGS_NAMED_BYTES];
    char endpoints[SETTINGS_NAMED_BYTES];
    relay_config_where(c, "cluster-map", map);
    relay_config_where(c, "endpoints", endpoints);
    const struct cluster_settings from = {
        .map = cluster_map_setting((struct cluster_setting){
            c->cluster_map[0] == 0 ? NULL : c->cluster_map, map}),
        .endpoints = cluster_map_endpoints((struct cluster_setting){
            c->endpoints[0] == 0 ? NULL : c->endpoints, endpoints}),
    };
    if (!cluster_map_read(&c->map, &from, k->error, k->error_bytes)) {
        return dry_run_goes_on("cluster-map", k->error);
    }
    return check_mesh_ports(k, "mesh-listen", c->mesh_listen) &&
           check_mesh_ports(k, "advertise", c->advertise);
}

static bool check_profile(const struct relay_check *k)
{
    struct relay_config *c = k->c;
    c->fast = strcasecmp(c->profile, "fast") == 0;
    const bool regions = strcasecmp(c->profile, "regions") == 0;
    if (!c->fast && !regions && strcasecmp(c->profile, "default") != 0) {
        return complain(k, "profile", "expected default, fast or regions");
    }
    /* The profile changes only the default of ttl-ms. A setting that wasn't
     * given has an empty entry in `where`. */
    if (regions &&
        c->where[settings_find(&settings, "ttl-ms") - table][0] == 0) {
        c->ttl_ms = TTL_REGIONS_MS;
    }
    const uint64_t ttl_min_ms = c->fast ? TTL_FAST_MIN_MS : TTL_MIN_MS;
    if (c->ttl_ms < ttl_min_ms) {
        char what[160];
        (void)snprintf(what, sizeof what,
                       "expected at least %llu by the profile %s, got %llu: "
                       "with less, leaders would stop and start again between "
                       "two pings",
                       (unsigned long long)ttl_min_ms,
                       c->fast   ? "fast"
                       : regions ? "regions"
                                 : "default",
                       (unsigned long long)c->ttl_ms);
        return complain(k, "ttl-ms", what);
    }
    return true;
}

/* Each clause has the form "the rule holds, or complain". binding_of() maps any
 * unknown word to TOKEN_BINDING_CHECK, so that result needs a second look. */
static bool check_keys(const struct relay_check *k)
{
    const struct relay_config *c = k->c;
    const char *error =
        c->keys_url[0] == 0 ? NULL : token_fetch_url_error(c->keys_url);
    return (c->keys[0] != 0 || c->secret_file[0] != 0 || c->keys_url[0] != 0 ||
            complain(k, "keys",
                     "needed: --keys FILE (baton-token new-key makes one), "
                     "--keys-url URL or --secret-file FILE")) &&
           (strncmp(c->keys, "https://", 8) != 0 ||
            complain(k, "keys",
                     "expected a file: keys-url takes an address")) &&
           (c->ignore_scope == 0 || strcmp(c->scope_claim, "scope") != 0 ||
            complain(k, "ignore-scope", "contradicts scope-claim = scope")) &&
           (binding_of(c) != TOKEN_BINDING_CHECK ||
            strcasecmp(c->device_keys, "check") == 0 ||
            complain(k, "device-keys", "expected check, require or lenient")) &&
           (error == NULL || complain(k, "keys-url", error)) &&
           (c->keys_url_ca[0] == 0 || c->keys_url[0] != 0 ||
            complain(k, "keys-url-ca", "needs keys-url"));
}

static bool check_webhook(const struct relay_check *k)
{
    const struct relay_config *c = k->c;
    const char *const urls[][2] = {{"webhook-url", c->webhook_url},
                                   {"backend-url", c->backend_url}};
    for (size_t i = 0; i < countof(urls); i++) {
        if (urls[i][1][0] != 0 && !webhook_url_is_good(urls[i][1]) &&
            !complain(k, urls[i][0],
                      "expected https://HOST/PATH or http://HOST/PATH")) {
            return false;
        }
    }
    return c->webhook_ca[0] == 0 || c->webhook_url[0] != 0 ||
           c->backend_url[0] != 0 ||
           complain(k, "webhook-ca", "needs webhook-url or backend-url");
}

/* Adds a namespace to the *n in `list`, unless it is there already. Returns
 * false if the name isn't allowed, or the list is full. */
static bool add_namespace(char list[][NAME_BYTES_MAX + 1], uint32_t *n,
                          struct bytes given)
{
    char name[NAME_BYTES_MAX + 1];
    struct canon_fault error;
    const struct bytes canonical = canon_name(
        given, (struct canon_buffer){(uint8_t *)name, sizeof name}, &error);
    if (canonical.data == NULL || *n == LISTED_NAMESPACES_MAX) {
        return false;
    }
    memmove(name, canonical.data, canonical.n);
    name[canonical.n] = 0;
    for (uint32_t i = 0; i < *n; i++) {
        if (strcmp(list[i], name) == 0) {
            return true;
        }
    }
    memcpy(list[(*n)++], name, canonical.n + 1);
    return strchr(name, '*') == NULL &&
           !namespace_is_reserved(codec_text(name));
}

static const char expected_namespaces[] =
    "expected up to 64 names of your namespaces, without *";

static bool check_backend_namespaces(const struct relay_check *k)
{
    struct relay_config *c = k->c;
    struct bytes rest = codec_text(c->backend_namespaces);
    c->backends_only_n = 0;
    while (rest.n > 0) {
        if (!add_namespace(c->backends_only, &c->backends_only_n,
                           http_take_item(&rest, ','))) {
            return complain(k, "backend-namespaces", expected_namespaces);
        }
    }
    return true;
}

static bool check_webhook_events(const struct relay_check *k)
{
    struct relay_config *c = k->c;
    struct bytes rest = codec_text(c->webhook_namespaces);
    c->reported_n = 0;
    if (c->webhook_events[0] == 0) {
        return rest.n == 0 ||
               complain(k, "webhook-namespaces", "needs webhook-events");
    }
    if (c->webhook_url[0] == 0) {
        return complain(k, "webhook-events", "needs webhook-url");
    }
    if (!change_types_read(c->webhook_events, &c->reported_types)) {
        return complain(k, "webhook-events", "expected " CHANGE_TYPES_TEXT);
    }
    if (rest.n == 0) {
        return add_namespace(c->reported, &c->reported_n,
                             codec_text(c->namespace_name)) ||
               complain(k, "webhook-events",
                        "needs webhook-namespaces or namespace");
    }
    while (rest.n > 0) {
        if (!add_namespace(c->reported, &c->reported_n,
                           http_take_item(&rest, ','))) {
            return complain(k, "webhook-namespaces", expected_namespaces);
        }
    }
    return true;
}

/* Replaces the names by their canonical forms. */
static bool check_names(const struct relay_check *k)
{
    const struct {
        const char *setting;
        char *value;
        bool may_be_empty;
    } names[] = {
        {"namespace", k->c->namespace_name, true},
        {"mesh", k->c->mesh, false},
        {"label", k->c->label, true},
    };
    for (size_t i = 0; i < countof(names); i++) {
        uint8_t buffer[NAME_BYTES_MAX + 1];
        char has[CANON_FAULT_BYTES];
        char what[CANON_FAULT_BYTES + 64];
        struct canon_fault error;
        const bool is_label = names[i].value == k->c->label;
        const struct bytes canonical = (is_label ? canon_text : canon_name)(
            codec_text(names[i].value),
            (struct canon_buffer){buffer, sizeof buffer}, &error);
        if (canonical.data != NULL) {
            memmove(names[i].value, canonical.data, canonical.n);
            names[i].value[canonical.n] = '\0';
        } else if (names[i].value[0] != 0 || !names[i].may_be_empty) {
            const bool known = canon_fault_text(error, has, sizeof has) > 0;
            (void)snprintf(
                what, sizeof what, "expected %s of at most 128 bytes%s%s%s",
                is_label ? "text" : "a name", is_label ? "" : ", without /",
                known ? ": it has " : "", has);
            if (!complain(k, names[i].setting, what)) {
                return false;
            }
        }
    }
    return true;
}

static bool check(const struct relay_check *k)
{
    const struct relay_config *c = k->c;
    if (!take_certificate(k, "cluster-tls") || !take_certificate(k, "redis")) {
        return false;
    }
    if (!check_pairs(k) || !check_origins(k) || !check_addresses(k)) {
        return false;
    }
    if (!check_keys(k) || !check_backend_namespaces(k) || !check_webhook(k)) {
        return false;
    }
    if (!check_names(k) || !check_map(k) || !check_webhook_events(k)) {
        return false;
    }
    return (log_level_from(c->log_level, &k->c->level) ||
            complain(k, "log-level", "expected error, warn, info or debug")) &&
           (log_format_from(c->log_format, &k->c->format) ||
            complain(k, "log-format", "expected text or json")) &&
           check_profile(k);
}

static void default_state_dir(struct relay_config *c,
                              const struct settings_source *source)
{
    static const char variable[] = "STATE_DIRECTORY=";
    settings_folder(&settings, source, c->state_dir);
    for (char **e = source->environment; *e != NULL; e++) {
        if (strncmp(*e, variable, strlen(variable)) == 0) {
            /* systemd joins several folders by colons. */
            const char *first = *e + strlen(variable);
            (void)snprintf(c->state_dir, sizeof c->state_dir, "%.*s",
                           (int)strcspn(first, ":"), first);
        }
    }
}

enum settings_result relay_config_read(struct relay_config *out,
                                       const struct settings_source *source,
                                       char *error, size_t error_bytes)
{
    memset(out, 0, sizeof *out);
    const struct settings_target target = {out, out->where, error, error_bytes};
    enum settings_result read = settings_read(&settings, source, &target);
    const struct relay_check k = {out, error, error_bytes};
    if (read == SETTINGS_RUN && out->state_dir[0] == 0) {
        default_state_dir(out, source);
    }
    return read == SETTINGS_RUN && !check(&k) ? SETTINGS_WRONG : read;
}
