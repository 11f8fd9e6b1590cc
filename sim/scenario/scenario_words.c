#include "sim/scenario/scenario_words.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "domain/canon.h"
#include "proto/codec.h"
#include "sim/relay/relay_words.h"
#include "sim/world/client.h"
#include "util/text/digits.h"
#include "util/text/distance.h"

/* --- errors --------------------------------------------------------------- */

/* Keeps only the first error. */
__attribute__((format(printf, 3, 0))) static void
note_wrong(struct sentence *p, struct text_place at, const char *format,
           va_list args)
{
    if (p->failed) {
        return;
    }
    p->failed = true;
    int n = snprintf(p->error, p->error_bytes, "%s:%u:%u: ", p->path, at.line,
                     at.column);
    if (n > 0 && (size_t)n < p->error_bytes) {
        (void)vsnprintf(p->error + n, p->error_bytes - (size_t)n, format, args);
    }
}

struct text_place words_place(const struct sentence *p)
{
    return (struct text_place){p->line, p->at < p->n ? p->tokens[p->at].column
                                                     : p->end_column};
}

__attribute__((format(printf, 2, 3))) bool words_wrong(struct sentence *p,
                                                       const char *format, ...)
{
    va_list args;
    va_start(args, format);
    note_wrong(p, words_place(p), format, args);
    va_end(args);
    return false;
}

__attribute__((format(printf, 3, 4))) bool words_wrong_at(struct sentence *p,
                                                          struct text_place at,
                                                          const char *format,
                                                          ...)
{
    va_list args;
    va_start(args, format);
    note_wrong(p, at, format, args);
    va_end(args);
    return false;
}

static const char *meant_here(const struct sentence *p)
{
    return p->at < p->n && p->meant.at == p->at ? p->meant.word : NULL;
}

__attribute__((format(printf, 2, 3))) bool
words_expected(struct sentence *p, const char *format, ...)
{
    const char *quote = p->at < p->n ? "\"" : "";
    const char *meant = meant_here(p);
    char what[600];
    va_list args;
    va_start(args, format);
    (void)vsnprintf(what, sizeof what, format, args);
    va_end(args);
    return words_wrong(p, "expected %s, found %s%s%s%s%s%s", what, quote,
                       words_here(p), quote,
                       meant == NULL ? "" : ": did you mean \"",
                       meant == NULL ? "" : meant, meant == NULL ? "" : "\"?");
}

const char *words_here(const struct sentence *p)
{
    return p->at < p->n ? p->tokens[p->at].text : "the end of the line";
}

/* Reports that one of n words was expected; NULL entries don't count. */
static bool expected_one_of(struct sentence *p, const char *what,
                            const char *const *words, size_t n)
{
    char all[400] = "";
    size_t used = 0;
    for (size_t i = 0; i < n && used < sizeof all; i++) {
        if (words[i] != NULL) {
            used += (size_t)snprintf(all + used, sizeof all - used, "%s%s",
                                     used > 0 ? ", " : "", words[i]);
        }
    }
    /* `what` names up to three words itself */
    return n <= 3 || meant_here(p) != NULL
               ? words_expected(p, "%s", what)
               : words_expected(p, "%s (%s)", what, all);
}

/* --- tokens --------------------------------------------------------------- */

static bool alone(char c)
{
    return c == '{' || c == '}' || c == '|';
}

/* Normalizes accents, so that a name matches in any spelling. */
static void settle_word(struct token *t)
{
    uint8_t room[TOKEN_BYTES];
    struct canon_fault fault;
    const struct bytes form = canon_text(
        codec_text(t->text), (struct canon_buffer){room, sizeof room}, &fault);
    if (form.n > 0) {
        memmove(t->text, form.data, form.n);
        t->text[form.n] = 0;
    }
}

/* Splits a line at blanks. Braces and bars are words of their own, "..." is one
 * word, # starts a comment. */
bool words_split(struct sentence *p, const char *text, size_t bytes)
{
    size_t i = 0;
    p->n = 0;
    p->at = 0;
    p->meant.word = NULL;
    p->end_column = (uint32_t)bytes + 1;
    while (i < bytes) {
        if (text[i] == ' ' || text[i] == '\t' || text[i] == '\r') {
            i++;
            continue;
        }
        if (text[i] == '#') {
            p->end_column = (uint32_t)i + 1;
            return true;
        }
        size_t from = i;
        bool quoted = text[i] == '"';
        if (quoted) {
            from = ++i;
            while (i < bytes && text[i] != '"') {
                i++;
            }
            if (i == bytes) {
                p->end_column = (uint32_t)from;
                p->at = p->n;
                return words_wrong(p, "this quote has no end");
            }
        } else if (alone(text[i])) {
            i++;
        } else {
            while (i < bytes && strchr(" \t\r#{}|", text[i]) == NULL) {
                i++;
            }
        }
        if (p->n == LINE_TOKENS_MAX || i - from >= TOKEN_BYTES) {
            p->end_column = (uint32_t)from + 1;
            p->at = p->n;
            return words_wrong(p,
                               "the line has too many words, or a word is too "
                               "long; at most %u words of less than %u bytes",
                               LINE_TOKENS_MAX, TOKEN_BYTES);
        }
        struct token *t = &p->tokens[p->n++];
        memcpy(t->text, text + from, i - from);
        t->text[i - from] = 0;
        t->column = (uint32_t)from + 1;
        settle_word(t);
        i += quoted ? 1 : 0;
    }
    return true;
}

/* Notes `word` as a suggestion if it's similar enough. Words of one or two
 * letters match too easily, so they don't count. */
static void note_meant(struct sentence *p, const char *word)
{
    const size_t n = strlen(word);
    const uint32_t edits = distance_of(word, p->tokens[p->at].text);
    const uint32_t most = n < 3 ? 0 : n == 3 ? 1 : 2;
    const bool better =
        p->meant.word == NULL || p->meant.at != p->at || edits < p->meant.edits;
    if (edits <= most && better) {
        p->meant = (struct meant){word, p->at, edits};
    }
}

void words_meant(struct sentence *p, const struct synonym *synonyms, size_t n)
{
    for (size_t i = 0; i < n && p->at < p->n; i++) {
        if (strcmp(p->tokens[p->at].text, synonyms[i].said) == 0) {
            p->meant = (struct meant){synonyms[i].meant, p->at, 0};
        }
    }
}

bool words_accept(struct sentence *p, const char *word)
{
    if (p->at == p->n) {
        return false;
    }
    if (strcmp(p->tokens[p->at].text, word) == 0) {
        p->at++;
        return true;
    }
    note_meant(p, word);
    return false;
}

bool words_want(struct sentence *p, const char *word)
{
    return words_accept(p, word) || words_expected(p, "\"%s\"", word);
}

bool words_word(struct sentence *p, const char *what, const char *const *words,
                size_t n, uint32_t *out)
{
    for (size_t i = 0; i < n; i++) {
        if (words[i] != NULL && words_accept(p, words[i])) {
            *out = (uint32_t)i;
            return true;
        }
    }
    return expected_one_of(p, what, words, n);
}

bool words_number(struct sentence *p, uint64_t min, uint64_t max, uint64_t *out)
{
    if (p->at == p->n || !decimal_read(words_here(p), max, out) || *out < min) {
        return words_expected(p, "a number, %llu to %llu",
                              (unsigned long long)min, (unsigned long long)max);
    }
    p->at++;
    return true;
}

bool words_u32(struct sentence *p, uint64_t min, uint64_t max, uint32_t *out)
{
    uint64_t number = 0;
    if (!words_number(p, min, max, &number)) {
        return false;
    }
    *out = (uint32_t)number;
    return true;
}

/* Reads a number with a unit, in millionths of the first unit. False: not
 * one. */
struct unit {
    const char *name;
    uint64_t worth;
};

static bool measure(const char *text, size_t bytes, const struct unit *units,
                    size_t units_n, int64_t *out)
{
    bool negative = bytes > 0 && text[0] == '-';
    uint64_t whole = 0;
    uint64_t part = 0;
    uint64_t part_of = 1;
    size_t i = negative;
    size_t digits = 0;
    for (; i < bytes && text[i] >= '0' && text[i] <= '9'; i++, digits++) {
        whole = whole * 10 + (uint64_t)(text[i] - '0');
    }
    if (i < bytes && text[i] == '.') {
        for (i++; i < bytes && text[i] >= '0' && text[i] <= '9'; i++) {
            if (part_of < 1000000) {
                part = part * 10 + (uint64_t)(text[i] - '0');
                part_of *= 10;
            }
        }
    }
    if (digits == 0 || digits > 12) {
        return false;
    }
    for (size_t u = 0; u < units_n; u++) {
        if (strlen(units[u].name) == bytes - i &&
            memcmp(units[u].name, text + i, bytes - i) == 0) {
            uint64_t value =
                whole * units[u].worth + part * units[u].worth / part_of;
            *out = negative ? -(int64_t)value : (int64_t)value;
            return true;
        }
    }
    return false;
}

static const struct unit times[] = {{"us", 1},
                                    {"ms", SIM_MS},
                                    {"s", SIM_S},
                                    {"m", 60ull * SIM_S},
                                    {"h", 3600ull * SIM_S}};
static const struct unit shares[] = {{"ppm", 1}, {"%", 10000}};

bool words_time_to(struct sentence *p, int64_t min_us, int64_t max_us,
                   int64_t *out_us)
{
    if (p->at == p->n || !measure(words_here(p), strlen(words_here(p)), times,
                                  countof(times), out_us)) {
        return words_expected(p, "a time such as 250ms, 3s or 1.5m");
    }
    if (min_us == 1 && *out_us <= 0) {
        return words_wrong(p, "\"%s\" is too short", words_here(p));
    }
    if (*out_us < min_us) {
        return words_wrong(p, "\"%s\" is too short: at least %g s",
                           words_here(p), (double)min_us / SIM_S);
    }
    if (*out_us > max_us) {
        return words_wrong(p, "\"%s\" is too long: at most %g s", words_here(p),
                           (double)max_us / SIM_S);
    }
    p->at++;
    return true;
}

bool words_time(struct sentence *p, int64_t min_us, int64_t *out_us)
{
    return words_time_to(p, min_us, (int64_t)(86400ull * SIM_S), out_us);
}

bool words_span(struct sentence *p, int64_t min_us, uint64_t *out_us)
{
    int64_t us = 0;
    if (!words_time(p, min_us, &us)) {
        return false;
    }
    *out_us = (uint64_t)us;
    return true;
}

bool words_share(struct sentence *p, int64_t most_ppm, int64_t *out_ppm)
{
    if (p->at == p->n || !measure(words_here(p), strlen(words_here(p)), shares,
                                  countof(shares), out_ppm)) {
        return words_expected(p, "a share such as 5%% or 200ppm");
    }
    if (*out_ppm > most_ppm || *out_ppm < -most_ppm) {
        return words_wrong(p, "\"%s\" is more than %lld%%", words_here(p),
                           (long long)most_ppm / 10000);
    }
    p->at++;
    return true;
}

/* Reads 1ms..5ms, or one time for both. */
bool words_range(struct sentence *p, uint64_t *out_min, uint64_t *out_max)
{
    const char *text = words_here(p);
    const char *dots = strstr(text, "..");
    int64_t a = 0;
    int64_t b = 0;
    bool ok = p->at < p->n;
    if (ok && dots == NULL) {
        ok = measure(text, strlen(text), times, countof(times), &a);
        b = a;
    } else if (ok) {
        ok = measure(text, (size_t)(dots - text), times, countof(times), &a) &&
             measure(dots + 2, strlen(dots + 2), times, countof(times), &b);
    }
    if (!ok || a < 1 || b < a || b > (int64_t)(60ull * SIM_S)) {
        return words_expected(
            p, "a range of times such as 1ms..5ms, the smaller one first");
    }
    p->at++;
    *out_min = (uint64_t)a;
    *out_max = (uint64_t)b;
    return true;
}

bool words_switch(struct sentence *p, bool *out)
{
    static const char *const words[] = {"off", "on"};
    uint32_t which = 0;
    if (!words_word(p, "on or off", words, countof(words), &which)) {
        return false;
    }
    *out = which == 1;
    return true;
}

/* --- targets -------------------------------------------------------------- */

/* Reads a letter with a number below `end`, such as n1 or c0. */
static bool numbered(const char *text, char letter, uint32_t end, uint32_t *out)
{
    char *rest = NULL;
    if (text[0] != letter || text[1] < '0' || text[1] > '9') {
        return false;
    }
    unsigned long number = strtoul(text + 1, &rest, 10);
    *out = (uint32_t)number;
    return *rest == 0 && number < end;
}

static uint32_t nodes_n(const struct sentence *p)
{
    return p->s->options.nodes_n + p->s->options.spares_n;
}

static bool is_node(const struct sentence *p, uint32_t *out)
{
    return p->at < p->n && numbered(words_here(p), 'n', nodes_n(p) + 1, out) &&
           *out > 0;
}

/* Reads follower[N]. False: not one, or no node can have that index. */
static bool is_follower(struct sentence *p, uint32_t *out)
{
    const char *text = words_here(p);
    const uint32_t n = nodes_n(p) - 1;
    if (p->at == p->n || strncmp(text, "follower[", 9) != 0 || text[9] < '0' ||
        text[9] > '9' || strcmp(text + 10, "]") != 0) {
        return false;
    }
    *out = (uint32_t)(text[9] - '0');
    return *out < n || words_wrong(p,
                                   "\"%s\" doesn't exist: %u nodes have %u "
                                   "followers, from follower[0] on",
                                   text, n + 1, n);
}

bool words_target(struct sentence *p, struct target *out)
{
    static const char *const words[] = {"leader", "random", "nodes", "clients"};
    static const enum target_kind kinds[] = {TARGET_LEADER, TARGET_RANDOM,
                                             TARGET_NODES, TARGET_CLIENTS};
    const char *text = words_here(p);
    uint32_t i = 0;
    bool any = p->at < p->n;
    if (is_node(p, &i)) {
        *out = (struct target){TARGET_HOST, i};
    } else if (any && numbered(text, 'c', p->s->options.clients_n, &i)) {
        *out = (struct target){TARGET_HOST, SIM_HOST_OF_CLIENT(i)};
    } else if (relay_words_target(p, out)) {
        return true;
    } else if (is_follower(p, &i)) {
        *out = (struct target){TARGET_FOLLOWER, i};
    } else {
        for (i = 0; any && i < p->s->names_n; i++) {
            if (words_accept(p, p->s->names[i])) {
                *out = (struct target){TARGET_NAME, i};
                return true;
            }
        }
        for (i = 0; any && i < countof(words); i++) {
            if (words_accept(p, words[i])) {
                *out = (struct target){.kind = kinds[i]};
                return true;
            }
        }
        return words_expected(
            p,
            "a target (n1 to n%u, c0 to c%u, leader, follower[0], random, "
            "nodes, clients, %sor a name from \"as\")",
            nodes_n(p), p->s->options.clients_n - 1,
            p->s->options.relays_n > 0 ? "r0, p0, s0, relays, pages, " : "");
    }
    p->at++;
    return true;
}

bool words_means_client(const struct target *t)
{
    return t->kind >= TARGET_CLIENTS ||
           (t->kind == TARGET_HOST && t->index >= SIM_HOST_OF_CLIENT(0));
}

/* For a name, the kind of host is known only when the scenario runs. */
static bool one_of(struct sentence *p, struct target *out, bool client)
{
    const uint32_t at = p->at;
    if (!words_target(p, out)) {
        return false;
    }
    if (relay_words_means(out)) {
        p->at = at;
        return words_wrong(p, "this step isn't for relays, pages and servers");
    }
    if (words_means_client(out) == client || out->kind == TARGET_NAME) {
        return true;
    }
    p->at = at;
    return words_wrong(p, "expected a %s, found \"%s\", which is a %s",
                       client ? "client" : "node", words_here(p),
                       client ? "node" : "client");
}

bool words_node(struct sentence *p, struct target *out)
{
    return one_of(p, out, false);
}

bool words_client(struct sentence *p, struct target *out)
{
    return one_of(p, out, true);
}

/* True if the word already means a host. */
static bool is_taken(struct sentence *p)
{
    struct target target = {.kind = TARGET_NAME};
    struct sentence other = *p;
    char error[256];
    other.error = error;
    other.error_bytes = sizeof error;
    return words_target(&other, &target) && target.kind != TARGET_NAME;
}

bool words_name(struct sentence *p, uint32_t *out)
{
    const char *text = words_here(p);
    if (p->at == p->n || strlen(text) >= SCENARIO_NAME || text[0] < 'a' ||
        text[0] > 'z') {
        return words_expected(p,
                              "a name that begins with a small letter and is "
                              "shorter than %u characters",
                              SCENARIO_NAME);
    }
    for (uint32_t i = 0; i < p->s->names_n; i++) {
        if (words_accept(p, p->s->names[i])) {
            *out = i;
            return true;
        }
    }
    if (is_taken(p)) {
        return words_wrong(
            p, "\"%s\" has a meaning already: choose another name", text);
    }
    if (p->s->names_n == SCENARIO_NAMES_MAX) {
        return words_wrong(p, "a scenario has at most %u names", p->s->names_n);
    }
    (void)snprintf(p->s->names[p->s->names_n], SCENARIO_NAME, "%s", text);
    *out = p->s->names_n++;
    p->at++;
    return true;
}

/* Reads { n1 n2 | n3 } and returns the nodes before the bar; without `bar`, a
 * plain set. */
bool words_sides(struct sentence *p, bool bar, uint64_t *out)
{
    uint64_t side = 0;
    uint64_t all = 0;
    bool behind = false;
    uint32_t id = 0;
    *out = 0;
    if (!words_want(p, "{")) {
        return false;
    }
    while (!words_accept(p, "}")) {
        if (bar && !behind && words_accept(p, "|")) {
            *out = side;
            behind = true;
            continue;
        }
        if (!is_node(p, &id)) {
            return words_expected(p, "a node, n1 to n%u%s, or \"}\"",
                                  nodes_n(p), bar ? ", \"|\"" : "");
        }
        if ((all >> id & 1) != 0) {
            return words_wrong(p, "\"%s\" is listed twice", words_here(p));
        }
        all |= 1ull << id;
        side |= behind ? 0 : 1ull << id;
        p->at++;
    }
    if (bar && !behind) {
        p->at--;
        return words_wrong(p, "expected two sides with a \"|\" between them");
    }
    if (side == 0) {
        p->at--;
        return words_wrong(p, "expected a node, n1 to n%u%s", nodes_n(p),
                           bar ? ", on the first side" : "");
    }
    *out = side;
    return true;
}
