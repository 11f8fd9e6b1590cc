#include "cli/setup/setup_site.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <ifaddrs.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "host/settings/settings.h"
#include "util/text/digits.h"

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

void site_add_list(struct setup *s, enum cert_kind kind, const char *list,
                   struct site_machines *taken)
{
    char copy[VALUE_BYTES_MAX + 1];
    uint32_t id = 0;
    if (strlen(list) >= sizeof copy) {
        setup_fail(s, "the list is too long");
        return;
    }
    memcpy(copy, list, strlen(list) + 1);
    char *rest = NULL;
    for (const char *item = strtok_r(copy, ", ", &rest);
         item != NULL && !s->failed; item = strtok_r(NULL, ", ", &rest)) {
        site_add_machine(s, kind, item, taken);
        if (!s->failed) {
            taken->all[taken->n - 1].id = ++id;
        }
    }
}

bool site_is_local(const struct site_machine *m)
{
    return strcasecmp(m->host, "localhost") == 0 ||
           strcmp(m->host, "[::1]") == 0 ||
           (!site_is_named(m) && strncmp(m->host, "127.", 4) == 0);
}

const struct site_machine *site_find_node(const struct site_machines *nodes,
                                          uint32_t id)
{
    for (size_t i = 0; i < nodes->n; i++) {
        if (nodes->all[i].id == id) {
            return &nodes->all[i];
        }
    }
    return NULL;
}

struct site_name site_node_text(const struct site_machine *m)
{
    struct site_name name;
    (void)snprintf(name.text, sizeof name.text, "%s:%u:%u:%u", m->host,
                   m->ports[SITE_PEER], m->ports[SITE_CLIENT],
                   m->ports[SITE_HTTP]);
    return name;
}

/* --- folders -------------------------------------------------------------- */

struct site_name site_node_name(uint32_t id)
{
    struct site_name name;
    (void)snprintf(name.text, sizeof name.text, "node%u", id);
    return name;
}

struct setup_path site_file(struct site *site, const char *folder,
                            const char *name)
{
    return setup_join(&site->s, setup_join(&site->s, site->dir, folder).text,
                      name);
}

bool site_has_folder(struct site *site, const char *folder)
{
    return setup_exists(setup_join(&site->s, site->dir, folder).text) &&
           !site->s.failed;
}

void site_each_folder(struct site *site, site_visitor *visit, void *arg)
{
    struct dirent **all = NULL;
    const int n = scandir(site->dir, &all, NULL, alphasort);
    if (n < 0) {
        setup_fail(&site->s, "%s: %s", site->dir, strerror(errno));
    }
    for (int i = 0; i < n; i++) {
        if (all[i]->d_name[0] != '.' && !site->s.failed) {
            visit(site, all[i]->d_name, arg);
        }
        free(all[i]);
    }
    free((void *)all);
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
    return site_file(site, SITE_AUTHORITY, name);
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
              "# baton cert and baton setup keep this list of the nodes.\n"
              "cluster = %s\nmark = %s\n",
              site->cluster, site->mark);
    for (size_t i = 0; i < site->nodes.n; i++) {
        const struct site_machine *m = &site->nodes.all[i];
        setup_put(&t, "nodes = %u=%s\n", m->id, site_node_text(m).text);
    }
    site->changed |= setup_update(&site->s, site_authority(site, RECORD).text,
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

/* --- advice --------------------------------------------------------------- */

bool site_advises(const struct site *site)
{
    return !site->s.failed && !site->c->json;
}

void site_say(const struct site *site, const char *format, ...)
{
    char text[2 * PATH_MAX];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(text, sizeof text, format, args);
    va_end(args);
    (void)fflush(stdout);
    cli_say(site->c, text);
}

void site_advise_copy(const struct site *site)
{
    site_say(site, "update your safe copy of %s", site->dir);
}

/* Knows only addresses: a name server might make us wait. */
static bool is_this_machine(const struct site_machine *m)
{
    struct ifaddrs *all = NULL;
    struct sockaddr_in own;
    struct in_addr wanted;
    bool found = site_is_local(m);
    if (inet_pton(AF_INET, m->host, &wanted) != 1 || getifaddrs(&all) != 0) {
        return found;
    }
    for (const struct ifaddrs *a = all; a != NULL; a = a->ifa_next) {
        if (a->ifa_addr != NULL && a->ifa_addr->sa_family == AF_INET) {
            memcpy(&own, a->ifa_addr, sizeof own);
            found |= own.sin_addr.s_addr == wanted.s_addr;
        }
    }
    freeifaddrs(all);
    return found;
}

void site_print_start(const struct site *site, const struct site_machine *m,
                      bool is_node)
{
    const char *kind = is_node ? "node" : "relay";
    const char *program = is_node ? "batond" : "baton-relay";
    const bool here = is_this_machine(m);
    const char *dir = here ? site->dir : ".";
    if (here) {
        (void)printf("  %s%u, on this machine\n", kind, m->id);
    } else {
        (void)printf("  scp -r %s/%s%u %s:\n", site->dir, kind, m->id, m->host);
    }
    (void)printf("    as a service:  sudo sh %s/%s%u/install.sh --start\n"
                 "    or by hand:    %s --config %s/%s%u/%s.conf\n",
                 dir, kind, m->id, program, dir, kind, m->id, program);
}
