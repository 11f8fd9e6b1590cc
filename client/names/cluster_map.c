#include "client/names/cluster_map.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "client/names/names.h"
#include "domain/canon.h"
#include "proto/codec.h"
#include "util/text/value.h"

#define DEFAULT_ENDPOINTS "127.0.0.1:7201,127.0.0.1:7202,127.0.0.1:7203"

/* --- sources -------------------------------------------------------------- */

struct cluster_setting cluster_map_endpoints(struct cluster_setting given)
{
    if (given.text != NULL) {
        return given;
    }
    const char *text = getenv("BATON_ENDPOINTS");
    /* Files for Compose pass an unset variable as an empty string. */
    if (text == NULL || text[0] == '\0') {
        return (struct cluster_setting){DEFAULT_ENDPOINTS,
                                        "the default endpoints"};
    }
    return (struct cluster_setting){text,
                                    "BATON_ENDPOINTS, in the environment"};
}

struct cluster_setting cluster_map_setting(struct cluster_setting given)
{
    if (given.text != NULL) {
        return given;
    }
    const char *text = getenv("BATON_CLUSTER_MAP");
    return (struct cluster_setting){text == NULL ? "" : text,
                                    "BATON_CLUSTER_MAP, in the environment"};
}

/* --- reading -------------------------------------------------------------- */

struct map_reading {
    struct cluster_map *map;
    const struct cluster_settings *from;
    struct route fallback; /* the default cluster's addresses */
    char *error;
    size_t error_bytes;
};

__attribute__((format(printf, 2, 3))) static bool
complain(const struct map_reading *r, const char *format, ...)
{
    char what[768];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(what, sizeof what, format, args);
    va_end(args);
    (void)snprintf(r->error, r->error_bytes, "%s: %s", r->from->map.source,
                   what);
    return false;
}

static const char *star_of(const struct cluster_pattern *p)
{
    return p->prefix ? "*" : "";
}

/* Names may contain these characters, but here each one is more likely a
 * mistake, which would silently leave a namespace in the default cluster. */
static bool check_pattern(const struct map_reading *r,
                          const struct cluster_pattern *p)
{
    const char *remedy = NULL;
    if (strchr(p->name, '*') != NULL) {
        remedy = "a * before its end: only a prefix works, such as team-*";
    } else if (strchr(p->name, ' ') != NULL) {
        remedy = "a blank: put | between namespaces, or name a prefix that "
                 "ends before the blank";
    } else if (strpbrk(p->name, "\"'\\?[]{}") != NULL) {
        remedy = "a quote, bracket, \\ or ?: write the namespace alone, or a "
                 "prefix such as team-*";
    }
    return remedy == NULL ||
           complain(r, "\"%s%s\" has %s", p->name, star_of(p), remedy);
}

static bool read_pattern(const struct map_reading *r, const char *text,
                         struct cluster_pattern *out)
{
    uint8_t buffer[NAME_BYTES_MAX + 1];
    char has[CANON_FAULT_BYTES];
    struct canon_fault fault;
    struct bytes name = codec_text(text + strspn(text, " \t"));
    while (name.n > 0 && strchr(" \t", name.data[name.n - 1]) != NULL) {
        name.n--;
    }
    *out = (struct cluster_pattern){.prefix = name.n > 0 &&
                                              name.data[name.n - 1] == '*'};
    name.n -= out->prefix;
    if (name.n == 0) {
        return complain(r, out->prefix ? "* alone would be every namespace: "
                                         "put that cluster into endpoints"
                                       : "a namespace is missing before an = "
                                         "or beside a |");
    }
    name =
        canon_name(name, (struct canon_buffer){buffer, sizeof buffer}, &fault);
    if (name.data == NULL) {
        const bool known = canon_fault_text(fault, has, sizeof has) > 0;
        return complain(r,
                        "\"%.200s\" isn't a namespace: expected 1 to 128 bytes "
                        "without /%s%s",
                        text, known ? ": it has " : "", known ? has : "");
    }
    memcpy(out->name, name.data, name.n);
    return check_pattern(r, out);
}

static bool add_pattern(const struct map_reading *r, const char *text)
{
    struct cluster_map *map = r->map;
    struct cluster_pattern p;
    if (!read_pattern(r, text, &p)) {
        return false;
    }
    for (uint32_t i = 0; i < map->patterns_n; i++) {
        if (map->patterns[i].prefix == p.prefix &&
            strcmp(map->patterns[i].name, p.name) == 0) {
            return complain(r,
                            "\"%s%s\" is given twice: keep it once, with all "
                            "addresses of its cluster behind one =",
                            p.name, star_of(&p));
        }
    }
    if (map->patterns_n == CLUSTER_MAP_PATTERNS_MAX) {
        return complain(r,
                        "has more than %d namespaces: use a prefix, such as "
                        "team-*",
                        CLUSTER_MAP_PATTERNS_MAX);
    }
    map->patterns[map->patterns_n++] = p;
    return true;
}

/* Returns the first address of `a` that `b` has too, or else lacks. NULL:
 * none. */
static const char *first_address(const struct route *a, const struct route *b,
                                 bool in_both)
{
    for (uint32_t i = 0; i < a->endpoints_n; i++) {
        bool found = false;
        for (uint32_t j = 0; j < b->endpoints_n; j++) {
            found = found || strcasecmp(a->endpoints[i].address,
                                        b->endpoints[j].address) == 0;
        }
        if (found == in_both) {
            return a->endpoints[i].address;
        }
    }
    return NULL;
}

static struct route route_of(const struct map_reading *r, uint32_t cluster)
{
    struct route route = r->fallback;
    if (cluster != CLUSTER_MAP_DEFAULT) {
        const uint32_t wrong = route_init(
            &route, r->map->clusters[cluster].endpoints, "", NULL, 0);
        ASSERT(wrong == 0);
    }
    return route;
}

static bool add_cluster(const struct map_reading *r,
                        const struct cluster_pattern *first,
                        const struct route *route)
{
    if (r->map->clusters_n == CLUSTER_MAP_CLUSTERS_MAX) {
        return complain(r,
                        "has more than %d clusters: give further ones relays "
                        "and programs of their own",
                        CLUSTER_MAP_CLUSTERS_MAX - 1);
    }
    struct mapped_cluster *c = &r->map->clusters[r->map->clusters_n++];
    (void)snprintf(c->name, sizeof c->name, "%s%s", first->name,
                   star_of(first));
    cluster_map_addresses(route, c->endpoints);
    return true;
}

/* Finds the cluster with these addresses, or adds it. Lists that share only
 * some addresses may be one cluster or a typing error, so they are refused. */
static bool place_cluster(const struct map_reading *r,
                          const struct cluster_pattern *first,
                          const struct route *route, uint32_t *out)
{
    for (uint32_t i = 0; i < r->map->clusters_n; i++) {
        const struct route other = route_of(r, i);
        const char *shared = first_address(route, &other, true);
        if (shared == NULL) {
            continue;
        }
        if (first_address(route, &other, false) == NULL &&
            first_address(&other, route, false) == NULL) {
            *out = i;
            return true;
        }
        return complain(r,
                        "\"%s%s\" shares %s with %s, but not all addresses: "
                        "list the same ones for one cluster, and different "
                        "ones for two",
                        first->name, star_of(first), shared,
                        i == CLUSTER_MAP_DEFAULT ? r->from->endpoints.source
                                                 : r->map->clusters[i].name);
    }
    *out = r->map->clusters_n;
    return add_cluster(r, first, route);
}

/* Reads PATTERN|...=HOST:PORT,... and destroys the text. */
static bool read_entry(const struct map_reading *r, char *text)
{
    struct cluster_map *map = r->map;
    const uint32_t from = map->patterns_n;
    char *patterns = strsep(&text, "=");
    ASSERT(text != NULL);
    while (patterns != NULL) {
        if (!add_pattern(r, strsep(&patterns, "|"))) {
            return false;
        }
    }
    const struct cluster_pattern *first = &map->patterns[from];
    if (strpbrk(text, "=|") != NULL) {
        return complain(r,
                        "\"%s%s\" has an = or | among its addresses: put a "
                        "comma between addresses, and between entries",
                        first->name, star_of(first));
    }
    char whose[NAME_BYTES_MAX + 32];
    char wrong[512];
    struct route route;
    (void)snprintf(whose, sizeof whose, "the addresses of \"%s%s\"",
                   first->name, star_of(first));
    if (route_init(&route, text, whose, wrong, sizeof wrong) != 0) {
        return complain(r, "%s", wrong);
    }
    uint32_t cluster = 0;
    if (!place_cluster(r, first, &route, &cluster)) {
        return false;
    }
    for (uint32_t i = from; i < map->patterns_n; i++) {
        map->patterns[i].cluster = (uint8_t)cluster;
    }
    return true;
}

static bool begins_entry(const char *items)
{
    return items[strcspn(items, ",=")] == '=';
}

/* Cuts the text behind its first entry. Returns the next one; NULL: none. */
static char *cut_entry(char *text)
{
    for (char *at = strchr(text, ','); at != NULL; at = strchr(at + 1, ',')) {
        if (begins_entry(at + 1)) {
            *at = '\0';
            return at + 1;
        }
    }
    return NULL;
}

bool cluster_map_read(struct cluster_map *out,
                      const struct cluster_settings *from, char *error,
                      size_t error_bytes)
{
    struct map_reading r = {
        .map = out, .from = from, .error = error, .error_bytes = error_bytes};
    char text[VALUE_BYTES_MAX + 1];
    size_t n = 0;
    out->patterns_n = 0;
    out->clusters_n = 1;
    out->clusters[CLUSTER_MAP_DEFAULT] = (struct mapped_cluster){.name = "*"};
    const struct bytes written = codec_text(from->map.text);
    const char *wrong = written.n > VALUE_BYTES_MAX
                            ? "is longer than 4096 bytes: use a prefix, such "
                              "as team-*"
                            : value_plain(written, VALUE_LIST, text, &n);
    if (wrong != NULL) {
        return complain(&r, "%s", wrong);
    }
    if (n == 0) {
        return true;
    }
    if (!begins_entry(text)) {
        return complain(&r,
                        "expected NAMESPACE=HOST:PORT,... with | between "
                        "namespaces of one cluster, got \"%.200s\"",
                        text);
    }
    if (from->endpoints.text != NULL &&
        route_init(&r.fallback, from->endpoints.text, from->endpoints.source,
                   error, error_bytes) != 0) {
        return false;
    }
    for (char *entry = text; entry != NULL;) {
        char *next = cut_entry(entry);
        if (!read_entry(&r, entry)) {
            return false;
        }
        entry = next;
    }
    return true;
}

/* --- writing -------------------------------------------------------------- */

void cluster_map_addresses(const struct route *route,
                           char out[CLUSTER_MAP_ENDPOINTS_BYTES])
{
    size_t n = 0;
    for (uint32_t i = 0; i < route->endpoints_n; i++) {
        n += (size_t)snprintf(out + n, CLUSTER_MAP_ENDPOINTS_BYTES - n, "%s%s",
                              i == 0 ? "" : ",", route->endpoints[i].address);
        ASSERT(n < CLUSTER_MAP_ENDPOINTS_BYTES);
    }
}

size_t cluster_map_patterns(const struct cluster_map *map, uint32_t cluster,
                            char *out, size_t out_bytes)
{
    size_t n = 0;
    out[0] = '\0';
    for (uint32_t i = 0; i < map->patterns_n && n < out_bytes; i++) {
        const struct cluster_pattern *p = &map->patterns[i];
        if (p->cluster == cluster) {
            n += (size_t)snprintf(out + n, out_bytes - n, "%s%s%s",
                                  n == 0 ? "" : "|", p->name, star_of(p));
        }
    }
    return n;
}

bool cluster_map_write(const struct cluster_map *map, const char *home,
                       char *out, size_t out_bytes)
{
    size_t n = 0;
    /* The default cluster comes last, so an entry's number is its index. */
    for (uint32_t i = 1; i <= map->clusters_n && n < out_bytes; i++) {
        const uint32_t at = i % map->clusters_n;
        const size_t patterns_n =
            cluster_map_patterns(map, at, out + n, out_bytes - n);
        n += patterns_n;
        if (patterns_n > 0 && n < out_bytes) {
            n += (size_t)snprintf(
                out + n, out_bytes - n, "=%s,",
                at == CLUSTER_MAP_DEFAULT ? home : map->clusters[at].endpoints);
        }
    }
    if (n > 0 && n < out_bytes) {
        out[n - 1] = '\0';
    }
    return n < out_bytes;
}

/* --- looking up ----------------------------------------------------------- */

uint32_t cluster_map_find(const struct cluster_map *map,
                          const char *namespace_name)
{
    char name[NAME_BYTES_MAX + 1];
    uint32_t cluster = CLUSTER_MAP_DEFAULT;
    size_t longest = 0;
    ASSERT(map->clusters_n > 0);
    if (map->patterns_n == 0 || namespace_name == NULL) {
        return cluster;
    }
    names_form(namespace_name, name);
    for (uint32_t i = 0; i < map->patterns_n; i++) {
        const struct cluster_pattern *p = &map->patterns[i];
        const size_t n = strlen(p->name);
        if (!p->prefix && strcmp(p->name, name) == 0) {
            return p->cluster;
        }
        if (p->prefix && n > longest && strncmp(p->name, name, n) == 0) {
            longest = n;
            cluster = p->cluster;
        }
    }
    return cluster;
}

bool cluster_map_overlap(const char *endpoints, const char *others)
{
    struct route a;
    struct route b;
    return route_init(&a, endpoints, "", NULL, 0) == 0 &&
           route_init(&b, others, "", NULL, 0) == 0 &&
           first_address(&a, &b, true) != NULL;
}
