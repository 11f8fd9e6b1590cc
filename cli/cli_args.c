#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cli/cli.h"
#include "cli/cli_roles.h"
#include "cli/cli_time.h"
#include "client/calls/calls.h"
#include "client/logic/logic_route.h"
#include "client/names/names.h"
#include "domain/canon.h"
#include "domain/room.h"
#include "util/text/digits.h"
#include "util/text/utf8.h"
#include "util/text/value.h"

#define SHOWN_BYTES 1024
#define DAY_MS      (24ull * 3600 * 1000)

int cli_usage(const struct cli *c, const char *format, ...)
{
    char shown[SHOWN_BYTES];
    char *text = NULL;
    va_list args;
    va_start(args, format);
    int n = vasprintf(&text, format, args);
    va_end(args);
    ASSERT(n >= 0);
    /* The text may quote arguments, which can hold anything. */
    utf8_show(codec_text(text), shown, sizeof shown);
    free(text);
    (void)fprintf(stderr, "baton: %s\n", shown);
    if (c->verb != NULL) {
        (void)fprintf(stderr, "usage: baton %s %s\n       baton help %s\n",
                      c->verb->name, c->verb->form, c->verb->name);
    } else {
        (void)fprintf(stderr, "usage: baton [--endpoints HOST:PORT,...] "
                              "[--json] [--timeout 5s] VERB ...\n"
                              "       baton help\n");
    }
    return CLI_USAGE;
}

bool cli_duration(const char *text, uint32_t *out_ms)
{
    uint64_t ms = 0;
    if (!cli_time_duration(text, DAY_MS, &ms)) {
        return false;
    }
    *out_ms = (uint32_t)ms;
    return true;
}

int cli_surplus(const struct cli *c, const char *arg)
{
    return cli_usage(c, "too many arguments, from \"%s\" on", arg);
}

/* Refuses only names that are always invalid. A node decides about the rest,
 * since it may have older names. */
static int check_name(const struct cli *c, const char *what, const char *name,
                      size_t n)
{
    uint8_t room[NAME_BYTES_MAX + 1];
    char has[CANON_FAULT_BYTES];
    struct canon_fault fault;
    const struct bytes given = {(const uint8_t *)name, n};
    if (canon_name(given, (struct canon_buffer){room, sizeof room}, &fault)
                .data != NULL ||
        utf8_is_name(given, NAME_BYTES_MAX)) {
        return CLI_DONE;
    }
    const bool known = canon_fault_text(fault, has, sizeof has) > 0;
    return cli_usage(c,
                     "the %s \"%.*s\" must be 1 to 128 bytes of UTF-8 "
                     "without control characters or /%s%s",
                     what, n > 200 ? 200 : (int)n, name,
                     known ? ": it has " : "", has);
}

static int take_text(const struct cli *c, const struct option_row *o,
                     const char *value)
{
    *(const char **)o->out = value;
    if (o->type == CLI_NAME) {
        return check_name(c, o->name + 2, value, strlen(value));
    }
    const char *fault =
        o->type == CLI_ADDRESS ? route_fault(value, strlen(value)) : NULL;
    return fault == NULL ? CLI_DONE
                         : cli_usage(c, "%s \"%.150s\" isn't HOST:PORT: %s",
                                     o->name, value, fault);
}

static int take_number(const struct cli *c, const struct option_row *o,
                       const char *value)
{
    uint64_t number = 0;
    if (!decimal_read(value, UINT64_MAX, &number) ||
        (o->type == CLI_ID && number == 0)) {
        return cli_usage(c, "%s must be a whole number%s, not \"%s\"", o->name,
                         o->type == CLI_ID ? " from 1" : "", value);
    }
    *(uint64_t *)o->out = number;
    return CLI_DONE;
}

static int take_duration(const struct cli *c, const struct option_row *o,
                         const char *value)
{
    uint32_t ms = 0;
    if (!cli_duration(value, &ms)) {
        return cli_usage(c,
                         "%s must be a duration such as 500ms, 10s or 1m, "
                         "up to 1d, not \"%s\"",
                         o->name, value);
    }
    if (o->type == CLI_TTL &&
        (ms < LEASE_TTL_MIN_MS || ms > LEASE_TTL_MAX_MS)) {
        return cli_usage(c, "%s must be from 1s to 10m, not \"%s\"", o->name,
                         value);
    }
    *(uint32_t *)o->out = ms;
    return CLI_DONE;
}

static int take_item(const struct cli *c, const struct option_row *o,
                     const char *value)
{
    struct cli_list *list = o->out;
    if (list->n == countof(list->values)) {
        return cli_usage(c, "%s is given more than %zu times", o->name,
                         list->n);
    }
    list->values[list->n++] = value;
    return CLI_DONE;
}

static int unquote(const struct cli *c, const char *what, char *value)
{
    const char *wrong = value_argument(value);
    return wrong == NULL ? CLI_DONE : cli_usage(c, "%s %s", what, wrong);
}

static int take_value(const struct cli *c, const struct option_row *o,
                      char *value)
{
    const int rc = unquote(c, o->name, value);
    if (rc != CLI_DONE) {
        return rc;
    }
    switch (o->type) {
    case CLI_U64:
    case CLI_ID:
        return take_number(c, o, value);
    case CLI_LIST:
        return take_item(c, o, value);
    case CLI_MS:
    case CLI_TTL:
        return take_duration(c, o, value);
    default:
        return take_text(c, o, value);
    }
}

/* `seen` has a bit for each row of the table that had a value. */
static int take_option(const struct cli *c, const struct option_reader *r,
                       uint64_t *seen)
{
    const struct option_row *o = r->option;
    ASSERT(o - r->table < 64);
    const uint64_t bit = 1ull << (o - r->table);
    /* Words after "--" belong to COMMAND and can't be an option's value. */
    const char *wrong =
        strcmp(r->argv[r->at - 1], "--") == 0 ? "needs a value" : r->wrong;
    if (wrong != NULL) {
        return cli_usage(c, "%s %s", o->name, wrong);
    }
    if ((*seen & bit) != 0 && o->type != CLI_LIST && o->type != OPTION_FLAG) {
        return cli_usage(c, "%s is given twice: expected it once", o->name);
    }
    *seen |= bit;
    /* Free text keeps its quotes; lists and paths have readers of their own. */
    return o->type < OPTION_OWN ? CLI_DONE : take_value(c, o, r->value);
}

int cli_parse(struct cli *c, const struct option_row *options, int most,
              const char *out[CLI_POSITIONAL_MAX], int *out_n)
{
    struct option_reader r = {.table = options,
                              .allowed = c->allowed,
                              .argc = c->argc,
                              .argv = c->argv};
    uint64_t seen = 0;
    int rc = CLI_DONE;
    *out_n = 0;
    while (rc == CLI_DONE && options_next(&r)) {
        const bool verbatim =
            c->verbatim_from != 0 && *out_n >= c->verbatim_from;
        if (r.option != NULL) {
            rc = take_option(c, &r, &seen);
        } else if (r.kind == OPTION_DASHES) {
            if (c->verbatim_from == 0) {
                break;
            }
            r.only_arguments = true;
        } else if (r.kind == OPTION_UNKNOWN &&
                   !(verbatim && r.word[1] >= '0' && r.word[1] <= '9')) {
            rc = cli_usage(c, "%s%s%s has no option %s", c->verb->name,
                           c->action == NULL ? "" : " ",
                           c->action == NULL ? "" : c->action, r.word);
        } else if (*out_n == CLI_POSITIONAL_MAX) {
            rc = cli_surplus(c, r.word);
        } else {
            rc = verbatim ? CLI_DONE : unquote(c, r.word, r.word);
            out[(*out_n)++] = r.word;
        }
    }
    rc = rc == CLI_DONE ? cli_roles_check(c) : rc;
    return rc == CLI_DONE && *out_n > most ? cli_surplus(c, out[most]) : rc;
}

int cli_parse_globals(struct cli *c, int *argc, char **argv, bool *out_help,
                      bool *out_version)
{
    const struct option_row globals[] = {
        {"--context", OPTION_TEXT, &c->context},
        {"--endpoints", OPTION_TEXT, &c->endpoints},
        {"--cluster-map", OPTION_TEXT, &c->cluster_map},
        {"--cluster-of", CLI_NAME, &c->cluster_of},
        {"--room", CLI_NAME, &c->room},
        {"--json", OPTION_FLAG, &c->json},
        {"--tls-ca", OPTION_TEXT, &c->tls_ca},
        {"--tls-cert-key", OPTION_TEXT, &c->tls_cert_key},
        {"--tls-cert", OPTION_TEXT, &c->tls_cert},
        {"--tls-key", OPTION_TEXT, &c->tls_key},
        {"--token-file", OPTION_TEXT, &c->token_file},
        {"--timeout", CLI_MS, &c->timeout_ms},
        {"--help", OPTION_FLAG, out_help},
        {"-h", OPTION_FLAG, out_help},
        {"--version", OPTION_FLAG, out_version},
        {NULL, OPTION_FLAG, NULL},
    };
    int kept = 1;
    uint64_t seen = 0;
    struct option_reader r = {
        .table = globals, .argc = *argc, .argv = argv, .at = 1};
    while (options_next(&r)) {
        if (r.option == NULL) {
            r.only_arguments = r.only_arguments || r.kind == OPTION_DASHES;
            argv[kept++] = r.word;
            continue;
        }
        const int rc = take_option(c, &r, &seen);
        if (rc != CLI_DONE) {
            return rc;
        }
    }
    *argc = kept;
    argv[kept] = NULL; /* elect passes the end of argv to exec */
    return c->timeout_ms == 0 ? cli_usage(c, "--timeout must not be 0")
                              : CLI_DONE;
}

static int take_name(struct cli *c, const char *what, const char *from,
                     size_t n, char out[NAME_BYTES_MAX + 1])
{
    int rc = check_name(c, what, from, n);
    char *given = rc == CLI_DONE ? strndup(from, n) : NULL;
    if (given != NULL) {
        const bool kept = names_keep(given, out);
        ASSERT(kept); /* parse checked it before */
        free(given);
    }
    return rc;
}

int cli_check_room(const struct cli *c)
{
    static const char *const verbs[] = {
        "sessions", "leader", "explain", "verify", "watch",  "events",
        "handoff",  "resign", "demote",  "state",  "forget", "why"};
    bool taken = c->room == NULL;
    for (size_t i = 0; i < countof(verbs); i++) {
        taken = taken || strcmp(c->verb->name, verbs[i]) == 0;
    }
    return taken ? CLI_DONE
                 : cli_usage(c, "%s has no option --room", c->verb->name);
}

static int take_room(struct cli *c, int parts, struct cli_scope *out)
{
    char room[NAME_BYTES_MAX + 1];
    if (parts != 1) {
        return cli_usage(
            c, "--room needs a NAMESPACE alone, such as: acme --room board-7");
    }
    names_form(c->room, room);
    return room_group(room, out->group)
               ? CLI_DONE
               : cli_usage(c, "--room must have at most %zu bytes",
                           ROOM_NAME_BYTES_MAX);
}

int cli_parse_scope(struct cli *c, const char *path, const char *device,
                    int parts_min, struct cli_scope *out)
{
    static const char *const what[] = {"namespace", "group", "device"};
    *out = (struct cli_scope){{0}, {0}, {0}};
    char *to[] = {out->namespace_name, out->group, out->device};
    int parts = 0;
    for (const char *at = path; at != NULL && parts < 3; parts++) {
        const char *slash = strchr(at, '/');
        size_t n = slash != NULL ? (size_t)(slash - at) : strlen(at);
        if (parts == 2) {
            n = strlen(at); /* another / gets refused as part of the name */
            slash = NULL;
        }
        int rc = take_name(c, what[parts], at, n, to[parts]);
        if (rc != CLI_DONE) {
            return rc;
        }
        at = slash != NULL ? slash + 1 : NULL;
    }
    if (c->room != NULL && take_room(c, parts++, out) != CLI_DONE) {
        return CLI_USAGE;
    }
    if (parts < parts_min) {
        return parts == 0
                   ? cli_usage(c, parts_min == 1 ? "a NAMESPACE is missing"
                                                 : "NAMESPACE/GROUP is missing")
                   : cli_usage(c,
                               "\"%s\" names a namespace alone: expected "
                               "NAMESPACE/GROUP",
                               out->namespace_name);
    }
    memcpy(c->namespace_name, out->namespace_name, sizeof c->namespace_name);
    if (device == NULL) {
        return CLI_DONE;
    }
    if (parts == 3) {
        return cli_usage(c, "the device is named twice: \"%s\" and \"%s\"",
                         out->device, device);
    }
    return take_name(c, what[2], device, strlen(device), out->device);
}

const char *cli_scope_text(const struct cli_scope *s)
{
    struct cli_scope forms;
    names_form(s->namespace_name, forms.namespace_name);
    names_form(s->group, forms.group);
    names_form(s->device, forms.device);
    const struct baton_scope view = cli_scope_view(&forms);
    const Pb__Path path = path_of(&view);
    return cli_path(&path);
}

struct baton_scope cli_scope_view(const struct cli_scope *s)
{
    return (struct baton_scope){s->namespace_name, s->group, s->device};
}

int cli_parse_group(struct cli *c, const char *path, int parts_min,
                    struct cli_scope *out)
{
    int rc = cli_parse_scope(c, path, NULL, parts_min, out);
    if (rc == CLI_DONE && out->device[0] != '\0') {
        return cli_usage(
            c, "%s takes %sNAMESPACE/GROUP, without the device: not \"%s\"",
            c->verb->name, parts_min < 2 ? "NAMESPACE or " : "", path);
    }
    return rc;
}

int cli_take_scope(struct cli *c, const struct option_row *options,
                   bool with_epoch, struct cli_target *out)
{
    const char *args[CLI_POSITIONAL_MAX] = {NULL};
    int n = 0;
    int extra = with_epoch ? 1 : 0;
    int rc = cli_parse(c, options, 2 + extra, args, &n);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (n < 1 + extra) {
        return cli_usage(c, "%s",
                         n == 0 ? "NAMESPACE/GROUP is missing"
                                : "EPOCH is missing");
    }
    rc = cli_parse_scope(c, args[0], n - extra == 2 ? args[1] : NULL, 2,
                         &out->scope);
    if (rc == CLI_DONE) {
        cli_roles_resolve(c, &out->scope);
    }
    out->epoch = 0;
    if (rc == CLI_DONE && with_epoch &&
        (!decimal_read(args[n - 1], UINT64_MAX, &out->epoch) ||
         out->epoch == 0)) {
        return cli_usage(c, "EPOCH must be a whole number from 1, not \"%s\"",
                         args[n - 1]);
    }
    return rc;
}

int cli_take_filter(struct cli *c, const struct option_row *options,
                    struct cli_scope *out)
{
    const char *args[CLI_POSITIONAL_MAX] = {NULL};
    int n = 0;
    int rc = cli_parse(c, options, 1, args, &n);
    return rc != CLI_DONE ? rc : cli_parse_group(c, args[0], 0, out);
}

/* --- capabilities --------------------------------------------------------- */

struct cap_key {
    const char *name;
    enum baton_capability_key key;
    int32_t min;
    int32_t max;
};

static const struct cap_key cap_keys[] = {
    {"battery", BATON_BATTERY, 0, 100},
    {"charging", BATON_CHARGING, 0, 1},
    {"kind", BATON_KIND, 0, 0},
    {"network", BATON_NETWORK, 0, 0},
    {"rtt_ms", BATON_RTT_MS, 0, 600000},
    {"visible", BATON_VISIBLE, 0, 1},
    {"cores", BATON_CORES, 1, 4096},
    {"memory_mb", BATON_MEMORY_MB, 1, 16777216},
    {"priority", BATON_PRIORITY, -100, 100},
};

static const char *const kinds[] = {"desktop", "laptop", "tablet", "phone",
                                    "server"};
static const char *const networks[] = {"ethernet", "wifi", "4g",
                                       "3g",       "slow", "none"};

/* Returns the index in the list from 1, or 0 if the word isn't there. */
static int32_t place_in(const char *const *list, size_t n, const char *word)
{
    for (size_t i = 0; i < n; i++) {
        if (strcasecmp(list[i], word) == 0) {
            return (int32_t)i + 1;
        }
    }
    return 0;
}

const char *cli_capability_word(const char *key, int32_t value)
{
    if (strcmp(key, "kind") == 0 && value > 0 &&
        value <= (int32_t)countof(kinds)) {
        return kinds[value - 1];
    }
    if (strcmp(key, "network") == 0 && value > 0 &&
        value <= (int32_t)countof(networks)) {
        return networks[value - 1];
    }
    return NULL;
}

static bool take_cap_value(const struct cap_key *k, const char *value,
                           int32_t *out, char *error, size_t error_bytes)
{
    if (k->key == BATON_KIND) {
        *out = place_in(kinds, countof(kinds), value);
        (void)snprintf(error, error_bytes,
                       "kind must be desktop, laptop, tablet, phone or server, "
                       "not \"%.64s\"",
                       value);
        return *out != 0;
    }
    if (k->key == BATON_NETWORK) {
        *out = place_in(networks, countof(networks), value);
        (void)snprintf(error, error_bytes,
                       "network must be ethernet, wifi, 4g, 3g, slow or none, "
                       "not \"%.64s\"",
                       value);
        return *out != 0;
    }
    char *end = NULL;
    errno = 0;
    long number = strtol(value, &end, 10);
    if (errno != 0 || value[0] == '\0' || *end != '\0' || number < k->min ||
        number > k->max) {
        (void)snprintf(error, error_bytes,
                       "%s must be from %d to %d, not \"%.64s\"", k->name,
                       k->min, k->max, value);
        return false;
    }
    *out = (int32_t)number;
    return true;
}

static bool take_cap(char *item, struct baton_capability *out, char *error,
                     size_t error_bytes)
{
    char *equals = strchr(item, '=');
    if (equals == NULL) {
        (void)snprintf(error, error_bytes,
                       "\"%.64s\" isn't KEY=VALUE, such as battery=80", item);
        return false;
    }
    *equals = '\0';
    for (size_t i = 0; i < countof(cap_keys); i++) {
        if (strcasecmp(cap_keys[i].name, item) == 0) {
            out->key = cap_keys[i].key;
            return take_cap_value(&cap_keys[i], equals + 1, &out->value, error,
                                  error_bytes);
        }
    }
    (void)snprintf(error, error_bytes,
                   "unknown capability \"%.64s\": expected battery, "
                   "charging, kind, network, rtt_ms, visible, cores, "
                   "memory_mb, priority",
                   item);
    return false;
}

bool cli_capabilities(const char *text, struct baton_capability *out,
                      size_t *out_n, char *error, size_t error_bytes)
{
    char copy[VALUE_BYTES_MAX + 1];
    size_t n = strlen(text);
    const char *wrong = n > VALUE_BYTES_MAX ? "is too long"
                                            : value_plain(codec_text(text),
                                                          VALUE_LIST, copy, &n);
    if (wrong != NULL) {
        (void)snprintf(error, error_bytes, "--cap %s", wrong);
        return false;
    }
    *out_n = 0;
    char *rest = copy;
    for (char *item = strsep(&rest, ","); item != NULL;
         item = strsep(&rest, ",")) {
        if (*out_n == 16) {
            (void)snprintf(error, error_bytes, "too many capabilities");
            return false;
        }
        if (!take_cap(item, &out[*out_n], error, error_bytes)) {
            return false;
        }
        for (size_t i = 0; i < *out_n; i++) {
            if (out[i].key == out[*out_n].key) {
                (void)snprintf(error, error_bytes, "%s is given twice", item);
                return false;
            }
        }
        (*out_n)++;
    }
    return true;
}
