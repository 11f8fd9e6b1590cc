/* The content of each folder that setup_site.h lists. */
#include <openssl/evp.h>
#include <string.h>

#include "cli/setup/cli_context.h"
#include "cli/setup/setup_relays.h"
#include "cli/setup/setup_site.h"
#include "client/system.h"
#include "util/text/digits.h"

#define SECRET_BYTES 32

/* A node and a relay may share /etc/baton, but not a group. So no file of one
 * has the name of a file of the other. */
const struct site_form site_forms[CERT_CLIENT + 1] = {
    [CERT_NODE] = {"ca.pem", "node.pem"},
    [CERT_RELAY] = {"relay-ca.pem", "relay.pem"},
    [CERT_CLIENT] = {"ca.pem", "client.pem"},
};

static const char *const node_secrets[] = {"secret", "data.key", "http.token",
                                           NULL};
static const char *const relay_secrets[] = {"relay.token", "relay-mesh.secret",
                                            "relay-users.secret",
                                            "relay-http.token", NULL};
static const char *const admin_secrets[] = {"http.token", "relay-http.token",
                                            NULL};
static const char *const no_secrets[] = {NULL};

static const char nodes_share[] = "data = $HERE/data\n"
                                  "joined-file = $HERE/joined\n"
                                  "data-key-file = $HERE/data.key\n"
                                  "tls-ca = $HERE/ca.pem\n"
                                  "tls-cert-key = $HERE/node.pem\n"
                                  "secret-file = $HERE/secret\n"
                                  "http-tls-cert-key = $HERE/node.pem\n"
                                  "http-token-file = $HERE/http.token\n"
                                  "backup-dir = $HERE/backups\n";

/* The build embeds install.sh. */
extern const char setup_install_sh[];

/* --- one folder ----------------------------------------------------------- */

struct site_folder {
    struct site *site;
    char name[ACCESS_NAME_BYTES_MAX + 16];
    struct setup_path path;
    enum cert_kind kind;
    const char *const *secrets;
};

static void put(const struct site_folder *f, const char *name, const char *text)
{
    struct setup *s = &f->site->s;
    setup_create(s, setup_join(s, f->path.text, name).text, text);
}

/* Ends and frees the text. */
static void put_text(const struct site_folder *f, const char *name,
                     struct setup_text *t)
{
    put(f, name, setup_text_end(t));
    file_free(&t->all);
}

static struct file_text shared(struct site *site, const char *name)
{
    return setup_read(&site->s, site_authority(site, name).text);
}

/* Makes the folder with its certificates and secrets. It reads all of them
 * first, so that a missing one leaves no half of a folder. */
static void begin(struct site_folder *f, const char *name, const char *host)
{
    struct site *site = f->site;
    const struct cert_subject subject = {f->kind, name, host};
    struct file_text secrets[countof(relay_secrets)] = {{0}};
    struct file_text ca = shared(site, "ca.pem");
    struct file_text own = cert_issue(&site->s, &site->issuer, &subject);
    for (size_t i = 0; f->secrets[i] != NULL; i++) {
        ASSERT(i < countof(secrets));
        secrets[i] = shared(site, f->secrets[i]);
    }
    f->path = setup_begin_folder(&site->s, site->dir, f->name);
    put(f, site_forms[f->kind].ca, ca.text);
    put(f, site_forms[f->kind].cert_key, own.text);
    for (size_t i = 0; f->secrets[i] != NULL; i++) {
        put(f, f->secrets[i], secrets[i].text);
        file_free(&secrets[i]);
    }
    file_free(&ca);
    file_free(&own);
}

static void finish(const struct site_folder *f, const char *about)
{
    struct site *site = f->site;
    setup_rename(&site->s, f->path.text,
                 setup_join(&site->s, site->dir, f->name).text);
    site_report(site, f->name, about);
}

static void begin_server(struct site_folder *f, const struct site_machine *m)
{
    char host[sizeof m->host];
    const int brackets = m->host[0] == '[';
    (void)snprintf(host, sizeof host, "%.*s",
                   (int)strlen(m->host) - 2 * brackets, m->host + brackets);
    (void)snprintf(f->name, sizeof f->name, "%s%u",
                   f->kind == CERT_NODE ? "node" : "relay", m->id);
    begin(f, f->name, host);
}

void site_report(const struct site *site, const char *folder, const char *about)
{
    struct setup s = {0};
    if (site->s.failed) {
        return;
    }
    const struct setup_path path = setup_join(&s, site->dir, folder);
    if (site->c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, "folder", path.text);
        json_put_text(w, "about", about);
        cli_json_end();
    } else {
        (void)printf("%-*s %s\n", (int)(strlen(site->dir) + 11), path.text,
                     about);
    }
}

void site_put_nodes(struct setup_text *t, const struct site *site,
                    const char *setting, int port)
{
    const bool numbered = strcmp(setting, "endpoints") != 0;
    setup_put(t, "%s = ", setting);
    for (size_t i = 0; i < site->nodes.n; i++) {
        const struct site_machine *m = &site->nodes.all[i];
        if (numbered) {
            setup_put(t, "%u=", m->id);
        }
        setup_put(t, "%s:%u%s", m->host, m->ports[port],
                  i + 1 < site->nodes.n ? "," : "\n");
    }
}

bool site_update_script(struct site *site, const char *folder)
{
    return setup_update(&site->s, site_file(site, folder, "install.sh").text,
                        setup_install_sh);
}

/* --- the kinds ------------------------------------------------------------ */

static void begin_settings(struct setup_text *t, const struct site_folder *f)
{
    setup_text_begin(t);
    setup_put(t,
              "# %s of the cluster %s (%s). install.sh looks for this line.\n"
              "# $HERE is this file's folder. `%s --help` lists all "
              "settings.\n\n",
              f->name, f->site->cluster, f->site->mark,
              f->kind == CERT_NODE ? "batond" : "baton-relay");
}

void site_write_node(struct site *site, const struct site_machine *node,
                     bool joins)
{
    char about[HOST_BYTES_MAX + 96];
    struct site_folder f = {site, .kind = CERT_NODE, .secrets = node_secrets};
    struct file_text common = shared(site, "nodes.conf");
    struct setup_text t;
    const uint32_t *ports = node->ports;
    begin_server(&f, node);
    begin_settings(&t, &f);
    setup_put(&t, "id = %u\n", node->id);
    site_put_nodes(&t, site, "peers", SITE_PEER);
    site_put_nodes(&t, site, "clients", SITE_CLIENT);
    site_put_nodes(&t, site, "http", SITE_HTTP);
    if (site_is_named(node)) {
        setup_put(&t,
                  "# A machine may take its own name for a loopback address.\n"
                  "listen-peer = :%u\nlisten-client = :%u\nlisten-http = :%u\n",
                  ports[SITE_PEER], ports[SITE_CLIENT], ports[SITE_HTTP]);
    }
    setup_put(&t, "%s\n%s", joins ? "join = 1\n" : "",
              site->s.failed ? "" : common.text);
    put_text(&f, "batond.conf", &t);
    put(&f, "install.sh", setup_install_sh);
    setup_make_folder(&site->s,
                      setup_join(&site->s, f.path.text, "backups").text);
    file_free(&common);
    (void)snprintf(about, sizeof about,
                   "%s, ports %u (nodes), %u (clients), %u (HTTPS)", node->host,
                   ports[SITE_PEER], ports[SITE_CLIENT], ports[SITE_HTTP]);
    finish(&f, about);
}

void site_write_relay(struct site *site, const struct site_machine *relay)
{
    char about[HOST_BYTES_MAX + 96];
    struct site_folder f = {site, .kind = CERT_RELAY, .secrets = relay_secrets};
    struct file_text common = shared(site, "relays.conf");
    struct setup_text t;
    const uint32_t *ports = relay->ports;
    const char *bound = site_is_named(relay) ? "0.0.0.0" : relay->host;
    /* Browsers come by a public address, and other relays by a private one. */
    const bool serves_wss =
        setup_exists(site_authority(site, RELAYS_WSS_SCRIPT).text);
    begin_server(&f, relay);
    begin_settings(&t, &f);
    site_put_nodes(&t, site, "endpoints", SITE_CLIENT);
    setup_put(&t, "listen = %s:%u\nmesh-listen = %s:%u\n",
              serves_wss ? "*" : bound, ports[SITE_LISTEN], bound,
              ports[SITE_MESH]);
    if (site_is_named(relay)) {
        setup_put(&t, "advertise = %s:%u\n", relay->host, ports[SITE_MESH]);
    }
    if (site_is_named(relay) || serves_wss) {
        setup_put(&t, "label = %s\n", f.name);
    }
    setup_put(&t, "\n%s", site->s.failed ? "" : common.text);
    put_text(&f, "baton-relay.conf", &t);
    put(&f, "install.sh", setup_install_sh);
    if (serves_wss) {
        struct file_text script = shared(site, RELAYS_WSS_SCRIPT);
        put(&f, RELAYS_WSS_SCRIPT, script.text);
        file_free(&script);
    }
    file_free(&common);
    (void)snprintf(about, sizeof about, "%s, ports %u (browsers), %u (relays)",
                   relay->host, ports[SITE_LISTEN], ports[SITE_MESH]);
    finish(&f, about);
}

static void put_context(const struct site_folder *f, const char *more)
{
    struct setup_text t;
    setup_text_begin(&t);
    setup_put(&t, "# For baton context add, or baton --context FOLDER.\n");
    site_put_nodes(&t, f->site, "endpoints", SITE_CLIENT);
    setup_put(&t, "tls-ca = $HERE/ca.pem\ntls-cert-key = $HERE/client.pem\n%s",
              more);
    put_text(f, CONTEXT_FILE, &t);
}

void site_write_client(struct site *site, const char *name)
{
    struct site_folder f = {site, .kind = CERT_CLIENT, .secrets = no_secrets};
    (void)snprintf(f.name, sizeof f.name, "client-%s", name);
    begin(&f, name, NULL);
    put_context(&f, "");
    finish(&f, "a client's certificate");
}

/* --- a new cluster -------------------------------------------------------- */

struct site_secret {
    char line[sizeof TOKEN_PREFIX + 2 * SECRET_BYTES + 1];
    char hash[2 * TOKEN_HASH_BYTES + 1]; /* of the line without its end */
};

static struct site_secret draw(struct setup *s, const char *name)
{
    struct site_secret secret = {"", ""};
    uint8_t random[SECRET_BYTES] = {0};
    uint8_t hash[TOKEN_HASH_BYTES] = {0};
    size_t n = 0;
    if (strstr(name, ".token") != NULL) {
        n = (size_t)snprintf(secret.line, sizeof secret.line, TOKEN_PREFIX);
    }
    const bool drawn = client_fill_random(random, sizeof random);
    hex_write(secret.line + n, random, sizeof random);
    n += 2 * sizeof random;
    if (!drawn ||
        EVP_Digest(secret.line, n, hash, NULL, EVP_sha256(), NULL) != 1) {
        setup_fail(s, "out of memory or random numbers");
    }
    hex_write(secret.hash, hash, sizeof hash);
    secret.line[n] = '\n';
    return secret;
}

/* Returns the first of these secrets. */
static struct site_secret put_secrets(const struct site_folder *f,
                                      const char *const *names)
{
    const struct site_secret first = draw(&f->site->s, names[0]);
    put(f, names[0], first.line);
    for (size_t i = 1; names[i] != NULL; i++) {
        put(f, names[i], draw(&f->site->s, names[i]).line);
    }
    return first;
}

static void put_authority(const struct site_folder *f)
{
    struct site *site = f->site;
    struct file_text own = cert_new_authority(&site->s, site->cluster);
    put(f, "ca.key", own.text);
    if (!site->s.failed) {
        own.text[cert_public_bytes(own.text)] = '\0';
    }
    put(f, "ca.pem", own.text);
    file_free(&own);
    cert_issuer_open(&site->s, site_authority(site, "ca.key").text,
                     &site->issuer);
}

void site_found(struct site *site)
{
    struct setup *s = &site->s;
    const struct site_folder f = {
        site, .path = setup_join(s, site->dir, SITE_AUTHORITY)};
    struct site_folder admin = {site, "admin", .kind = CERT_CLIENT,
                                .secrets = admin_secrets};
    const struct site_secret admin_token = draw(s, "admin.token");
    struct setup_text t;
    memcpy(site->mark, draw(s, "mark").hash, sizeof site->mark - 1);
    setup_make_folder(s, f.path.text);
    put_authority(&f);
    (void)put_secrets(&f, node_secrets);
    const struct site_secret relay_token = put_secrets(&f, relay_secrets);
    setup_text_begin(&t);
    setup_put(&t,
              "cluster = %s\n%s\n"
              "# The hashes of the first tokens. A cluster takes them only at "
              "its first start.\n"
              "first-admin = %s\nfirst-relay = %s\n",
              site->cluster, nodes_share, admin_token.hash, relay_token.hash);
    put_text(&f, "nodes.conf", &t);
    site_write(site);
    site_report(site, SITE_AUTHORITY, "the authority's key, and all secrets");

    begin(&admin, "admin", NULL);
    put(&admin, "admin.token", admin_token.line);
    put_context(&admin, "token-file = $HERE/admin.token\n");
    finish(&admin, "the admin's certificate and token");
}
