#include "cli/state/cli_keys.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/cli_time.h"
#include "client/client.h"
#include "domain/json_version.h"
#include "util/text/utf8.h"

#define SHOWN_BYTES 100

int cli_take_key(struct cli *c, const struct option_row *options,
                 struct cli_key_form form, struct cli_key_arguments *out)
{
    const char *args[CLI_POSITIONAL_MAX] = {NULL};
    const int most = form.last != NULL ? 3 : 2;
    int n = 0;
    c->verbatim_from = 1;
    int rc = cli_parse(c, options, most, args, &n);
    rc = rc == CLI_DONE ? cli_parse_group(c, args[0], 2, &out->scope) : rc;
    if (rc != CLI_DONE) {
        return rc;
    }
    out->key = args[1];
    out->last = args[2];
    if (out->key == NULL) {
        return form.needs_key ? cli_usage(c, "KEY is missing") : CLI_DONE;
    }
    if (out->key[0] == '\0' ||
        !utf8_is_text(codec_text(out->key), BATON_KEY_BYTES_MAX)) {
        return cli_usage(c,
                         "the key \"%.300s\" must be 1 to %d bytes of UTF-8 "
                         "without control characters",
                         out->key, BATON_KEY_BYTES_MAX);
    }
    return form.last != NULL && out->last == NULL
               ? cli_usage(c, "%s is missing", form.last)
               : CLI_DONE;
}

bool cli_long_duration(const char *text, uint64_t *out_ms)
{
    return cli_time_duration(text, KEY_TTL_MAX_MS, out_ms) && *out_ms > 0;
}

int cli_fail_shared(const struct cli *c, const struct baton_reply *r)
{
    /* An older node only says that it doesn't know the request. */
    if (r->reason == REASON_OP) {
        return cli_fail(c, BATON_UNSUPPORTED,
                        "the nodes are too old for this: upgrade all of them");
    }
    return cli_fail(c, r->status, r->message);
}

/* --- copies --------------------------------------------------------------- */

static void *copy_of(const void *data, size_t n)
{
    void *copy = client_alloc(n + 1);
    if (n > 0) {
        memcpy(copy, data, n);
    }
    return copy;
}

static void insert(struct cli_keys *keys, size_t at,
                   const struct baton_version *v)
{
    keys->all = realloc(keys->all, (keys->n + 1) * sizeof *v);
    ASSERT(keys->all != NULL);
    struct baton_version *to = &keys->all[at];
    memmove(to + 1, to, (keys->n++ - at) * sizeof *v);
    *to = *v;
    to->key = copy_of(v->key, strlen(v->key));
    to->writer = copy_of(v->writer, strlen(v->writer));
    to->value = copy_of(v->value, v->value_n);
}

static void drop(struct cli_keys *keys, size_t at)
{
    struct baton_version *v = &keys->all[at];
    free((void *)v->key);
    free((void *)v->writer);
    free((void *)v->value);
    memmove(v, v + 1, (--keys->n - at) * sizeof *v);
}

void cli_keys_add(struct cli_keys *keys, const struct baton_version *v)
{
    insert(keys, keys->n, v);
}

void cli_keys_apply(struct cli_keys *keys, const struct baton_version *v)
{
    size_t at = 0;
    while (at < keys->n && strcmp(keys->all[at].key, v->key) < 0) {
        at++;
    }
    if (at < keys->n && strcmp(keys->all[at].key, v->key) == 0) {
        drop(keys, at);
    }
    if (!v->deleted) {
        insert(keys, at, v);
    }
}

const struct baton_version *cli_keys_pruned(const struct cli_keys *keys,
                                            const struct baton_shared *page)
{
    for (size_t i = 0; page->prune && i < keys->n; i++) {
        size_t at = 0;
        while (at < page->live_n && page->live[at] != keys->all[i].revision) {
            at++;
        }
        if (at == page->live_n) {
            return &keys->all[i];
        }
    }
    return NULL;
}

void cli_keys_free(struct cli_keys *keys)
{
    while (keys->n > 0) {
        drop(keys, keys->n - 1);
    }
    free(keys->all);
    keys->all = NULL;
}

/* --- printing ------------------------------------------------------------- */

void cli_version_json(struct json_writer *w, const struct baton_version *v)
{
    const Pb__KeyVersion version = {
        .key = (char *)v->key,
        .revision = v->revision,
        .value = codec_binary((struct bytes){v->value, v->value_n}),
        .deleted = v->deleted,
        .expired = v->expired,
        .leader_only = v->leader_only,
        .writer = (char *)v->writer,
        .ttl_ms = v->ttl_ms,
        .wall_ms = v->wall_ms,
    };
    json_put_version(w, &version);
}

const char *cli_version_text(const struct baton_version *v)
{
    static char text[SHOWN_BYTES];
    if (v->deleted) {
        return v->expired ? "(expired)" : "(deleted)";
    }
    if (v->value_n == 0) {
        return "(empty)";
    }
    utf8_show((struct bytes){v->value, v->value_n}, text, sizeof text);
    return text;
}

void cli_version_print(const struct baton_version *v)
{
    if (!isatty(STDOUT_FILENO)) {
        (void)fwrite(v->value, 1, v->value_n, stdout);
        return;
    }
    /* Any page of the group may have written it, so the terminal gets no
     * control characters but line ends. */
    const size_t space = 4 * v->value_n + 64;
    char *shown = client_alloc(space);
    for (size_t at = 0; at < v->value_n;) {
        const uint8_t *from = v->value + at;
        const uint8_t *end = memchr(from, '\n', v->value_n - at);
        const size_t n = end != NULL ? (size_t)(end - from) : v->value_n - at;
        utf8_show((struct bytes){from, n}, shown, space);
        (void)puts(shown);
        at += n + 1;
    }
    free(shown);
}
