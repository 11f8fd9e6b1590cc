#include "cli/setup/setup_site.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "host/settings/settings.h"
#include "proto/text/digits.h"

#define RECORD     "cluster.conf"
#define NODE_PORT  7101u
#define RELAY_PORT 7401u
/* From one of a machine's ports to the next, as in 7101, 7201, 7301. */
#define PORT_STEP 100u
#define PORT_MAX  65535u

/* --- machines ------------------------------------------------------------- */

/* Others must reach the host, so an address for "any" won't do. */
static bool is_host(const char *host)
{
    static const char name_letters[] = "abcdefghijklmnopqrstuvwxyz"
                                       "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
                                       "0123456789-._";
    char inner[HOST_BYTES_MAX + 1];
    struct in6_addr v6;
    struct in_addr v4;
    const size_t n = strlen(host);
    if (n > 2 && host[0] == '[' && host[n - 1] == ']') {
        (void)snprintf(inner, sizeof inner, "%.*s", (int)n - 2, host + 1);
        return inet_pton(AF_INET6, inner, &v6) == 1 &&
               memcmp(&v6, &in6addr_any, sizeof v6) != 0;
    }
    if (strspn(host, "0123456789.") == n) {
        return inet_pton(AF_INET, host, &v4) == 1 && v4.s_addr != INADDR_ANY;
    }
    return strspn(host, name_letters) == n && strchr("-.", host[0]) == NULL &&
           strstr(host, "..") == NULL;
}

bool site_is_named(const struct site_machine *m)
{
    return m->host[0] != '[' &&
           m->host[strspn(m->host, "0123456789.")] != '\0' &&
           strcasecmp(m->host, "localhost") != 0;
}

/* Returns the number of ports in the text; -1: it is wrong. */
static int read_machine(const char *text, struct site_machine *out)
{
    const char *bracket = text[0] == '[' ? strchr(text, ']') : NULL;
    const size_t host_n =
        bracket != NULL ? (size_t)(bracket + 1 - text) : strcspn(text, ":");
    if (host_n > HOST_BYTES_MAX) {
        return -1;
    }
    memcpy(out->host, text, host_n);
    int ports_n = 0;
    for (const char *at = text + host_n; *at != '\0'; ports_n++) {
        char digits[8];
        uint64_t port = 0;
        const size_t n = strcspn(at + 1, ":");
        (void)snprintf(digits, sizeof digits, "%.*s", (int)n, at + 1);
        if (*at != ':' || ports_n == SITE_PORTS_MAX || n >= sizeof digits ||
            !decimal_read(digits, PORT_MAX, &port) || port == 0) {
            return -1;
        }
        out->ports[ports_n] = (uint32_t)port;
        at += n + 1;
    }
    return is_host(out->host) ? ports_n : -1;
}

/* Returns a port that the machine uses twice or shares with another; 0:
 * none. */
static uint32_t shared_port(const struct site_machine *m,
                            const struct site_machines *taken)
{
    for (size_t i = 0; i < (taken->n + 1) * SITE_PORTS_MAX; i++) {
        const size_t at = i / SITE_PORTS_MAX;
        const struct site_machine *other = at < taken->n ? &taken->all[at] : m;
        const uint32_t *port = &other->ports[i % SITE_PORTS_MAX];
        for (size_t j = 0; j < SITE_PORTS_MAX; j++) {
            if (*port != 0 && *port == m->ports[j] && port != &m->ports[j] &&
                strcasecmp(m->host, other->host) == 0) {
                return *port;
            }
        }
    }
    return 0;
}

static void set_ports(struct site_machine *m, uint32_t first, int n)
{
    for (int i = 0; i < n; i++) {
        m->ports[i] = first + (uint32_t)i * PORT_STEP;
    }
}

void site_add_machine(struct setup *s, enum cert_kind kind, const char *text,
                      struct site_machines *taken)
{
    const bool is_node = kind == CERT_NODE;
    const int wanted = is_node ? SITE_HTTP + 1 : SITE_MESH + 1;
    const size_t most = is_node ? SITE_NODES_MAX : countof(taken->all);
    struct site_machine m = {0};
    const int given = read_machine(text, &m);
    if (given == 1) {
        set_ports(&m, m.ports[0], wanted);
    }
    /* Each pass avoids one of the finitely many ports that are taken. */
    for (uint32_t port = is_node ? NODE_PORT : RELAY_PORT;
         given == 0 && (m.ports[0] == 0 || shared_port(&m, taken) != 0);
         port++) {
        set_ports(&m, port, wanted);
    }
    if (given < 0 || (given > 1 && given != wanted) ||
        m.ports[wanted - 1] > PORT_MAX) {
        setup_fail(s,
                   "expected HOST, HOST:PORT or HOST:%s, with a name or an "
                   "address (IPv6 in brackets), not \"%.200s\"",
                   is_node ? "PEER:CLIENT:HTTP" : "LISTEN:MESH", text);
    } else if (shared_port(&m, taken) != 0) {
        setup_fail(s, "%s:%u would be used twice", m.host,
                   shared_port(&m, taken));
    } else if (taken->n >= most) {
        setup_fail(s, "expected at most %zu %s", most,
                   is_node ? "nodes" : "nodes and relays at once");
    } else {
        taken->all[taken->n++] = m;
    }
}

/* --- the record ----------------------------------------------------------- */

struct site_record {
    char cluster[sizeof((struct site *)NULL)->cluster];
    char mark[sizeof((struct site *)NULL)->mark];
    char nodes[VALUE_BYTES_MAX + 1];
    settings_where where[SETTINGS_MAX];
};

#define SETTINGS_OF struct site_record
static const struct setting table[] = {{"cluster", SET_TEXT(cluster), "", ""},
                                       {"mark", SET_TEXT(mark), "", ""},
                                       {"nodes", SET_LIST(nodes), "", ""}};
static const char *const foreign[] = {NULL};
static const struct settings settings = {.program = "baton cert",
                                         .prefix = "BATON_",
                                         .foreign = foreign,
                                         .table = table,
                                         .table_n = countof(table)};

struct setup_path site_authority(struct site *site, const char *name)
{
    return setup_join(
        &site->s, setup_join(&site->s, site->dir, SITE_AUTHORITY).text, name);
}

/* Reads ID=MACHINE. */
static bool take_node(struct site *site, char *text)
{
    struct setup s = {0};
    uint64_t id = 0;
    const char *digits = strsep(&text, "=");
    if (text == NULL || !decimal_read(digits, NODE_MAX, &id) || id == 0) {
        return false;
    }
    site_add_machine(&s, CERT_NODE, text, &site->nodes);
    if (!s.failed) {
        site->nodes.all[site->nodes.n - 1].id = (uint32_t)id;
    }
    return !s.failed;
}

void site_read(struct site *site)
{
    static struct site_record r;
    struct setup *s = &site->s;
    const struct settings_target target = {&r, r.where, s->error,
                                           sizeof s->error};
    const struct setup_path path = site_authority(site, RECORD);
    if (!setup_exists(path.text)) {
        setup_fail(s, "%s is missing: name the folder of baton init with --dir",
                   path.text);
    }
    s->failed = s->failed || !settings_read_only(&settings, path.text, &target);
    memcpy(site->cluster, r.cluster, sizeof site->cluster);
    memcpy(site->mark, r.mark, sizeof site->mark);
    bool good = access_is_name(r.cluster);
    for (char *rest = r.nodes; good && rest != NULL;) {
        good = take_node(site, strsep(&rest, ","));
    }
    if (!good) {
        setup_fail(s,
                   "%s: expected cluster = NAME, and nodes = "
                   "ID=HOST:PEER:CLIENT:HTTP,... without a repeated address",
                   path.text);
    }
}

void site_write(struct site *site)
{
    struct setup_text t;
    setup_text_begin(&t);
    setup_put(&t,
              "# baton cert issue reads this file, and adds each new node.\n"
              "cluster = %s\nmark = %s\n",
              site->cluster, site->mark);
    for (size_t i = 0; i < site->nodes.n; i++) {
        const struct site_machine *m = &site->nodes.all[i];
        setup_put(&t, "nodes = %u=%s:%u:%u:%u\n", m->id, m->host,
                  m->ports[SITE_PEER], m->ports[SITE_CLIENT],
                  m->ports[SITE_HTTP]);
    }
    setup_replace(&site->s, site_authority(site, RECORD).text,
                  setup_text_end(&t));
    file_free(&t.all);
}

int site_take_days(struct site *site, uint64_t days)
{
    if (days > CERT_AUTHORITY_DAYS) {
        return cli_usage(site->c, "--days must be from 1 to %u",
                         CERT_AUTHORITY_DAYS);
    }
    site->issuer.days = days == 0 ? CERT_DAYS : (uint32_t)days;
    return CLI_DONE;
}
