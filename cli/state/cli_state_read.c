/* cli_state_read.c - baton state get, history and watch. */
#include <poll.h>
#include <string.h>

#include "cli/cli_signals.h"
#include "cli/state/cli_keys.h"

#define WATCH_TAG 1
#define RETRY_MS  200

/* Reads NS/G [KEY] [--prefix], and connects. *out refers to *args. */
static int take_read(struct cli *c, bool may_be_stale,
                     struct cli_key_arguments *args, struct baton_read *out)
{
    bool stale = false;
    *out = (struct baton_read){.prefix = false};
    const struct option_row options[] = {
        {"--prefix", OPTION_FLAG, &out->prefix},
        {may_be_stale ? "--stale" : NULL, OPTION_FLAG, &stale},
        {NULL, OPTION_FLAG, NULL}};
    const int rc =
        cli_take_key(c, options, (struct cli_key_form){false, NULL}, args);
    if (rc != CLI_DONE) {
        return rc;
    }
    if (out->prefix && args->key == NULL) {
        return cli_usage(c, "--prefix needs the beginning of the keys as KEY");
    }
    out->scope = cli_scope_view(&args->scope);
    out->key = args->key;
    out->consistency = stale ? BATON_STALE : BATON_LINEARIZABLE;
    return cli_connect(c, NULL);
}

/* Reads all pages: each kept version, or the present keys. */
static int read_pages(struct cli *c, struct baton_read read, bool versions,
                      struct cli_keys *out)
{
    do {
        struct baton_reply r = {0};
        const enum baton_status status =
            versions ? baton_key_versions(c->b, NULL, &read, &r)
                     : baton_changes(c->b, NULL, &read, &r);
        if (status != BATON_OK) {
            const int rc = cli_fail_shared(c, &r);
            baton_reply_free(&r);
            return rc;
        }
        const struct baton_shared *page = baton_shared_of(&r);
        for (size_t i = 0; i < page->versions_n; i++) {
            (versions ? cli_keys_add : cli_keys_apply)(out, &page->versions[i]);
        }
        const struct baton_version *gone = NULL;
        while (!versions && (gone = cli_keys_pruned(out, page)) != NULL) {
            cli_keys_apply(out, &(struct baton_version){.key = gone->key,
                                                        .deleted = true});
        }
        if (read.consistency == BATON_STALE && r.next == 0) {
            cli_one_view(c, cli_age(r.age_ms, r.age_unknown));
        }
        read.cursor = r.next;
        read.seen = r.revision;
        baton_reply_free(&r);
    } while (read.cursor != 0);
    return CLI_DONE;
}

int cli_read_keys(struct cli *c, struct baton_read read, struct cli_keys *out)
{
    return read_pages(c, read, false, out);
}

int cli_read_versions(struct cli *c, struct baton_read read,
                      struct cli_keys *out)
{
    return read_pages(c, read, true, out);
}

/* --- get, history --------------------------------------------------------- */

static void print_json(const struct cli_keys *keys)
{
    for (size_t i = 0; i < keys->n; i++) {
        cli_version_json(cli_json_begin(), &keys->all[i]);
        cli_json_end();
    }
}

static void print_table(const struct cli_keys *keys)
{
    static const char *const heads[] = {"KEY",    "REVISION", "WRITTEN",
                                        "WRITER", "EXPIRES",  "VALUE"};
    struct cli_table *t = cli_table_make(heads, (int)countof(heads));
    for (size_t i = 0; i < keys->n; i++) {
        const struct baton_version *v = &keys->all[i];
        const bool expires = v->ttl_ms != 0 && !v->replaced;
        cli_table_add(t, "%s%s", v->key, v->leader_only ? " (leader's)" : "");
        cli_table_add(t, "%llu", (unsigned long long)v->revision);
        cli_table_add_time(t, v->wall_ms);
        cli_table_add(t, "%s", v->writer[0] != '\0' ? v->writer : "-");
        cli_table_add(t, "%s%s", expires ? "in " : "-",
                      expires ? cli_span(v->ttl_ms) : "");
        cli_table_add(t, "%s", cli_version_text(v));
    }
    cli_table_print(t, stdout);
    cli_table_free(t);
}

static int show(struct cli *c, bool versions)
{
    struct cli_key_arguments args;
    struct baton_read read;
    struct cli_keys keys = {NULL, 0};
    int rc = take_read(c, true, &args, &read);
    if (rc != CLI_DONE) {
        return rc;
    }
    const bool one = read.key != NULL && !read.prefix;
    rc = read_pages(c, read, versions, &keys);
    if (rc == CLI_DONE && one && keys.n == 0) {
        char text[BATON_MESSAGE_BYTES + BATON_KEY_BYTES_MAX];
        (void)snprintf(text, sizeof text, "%s has no key \"%s\"",
                       cli_scope_text(&args.scope), read.key);
        rc = cli_fail(c, BATON_NOT_FOUND, text);
    } else if (rc == CLI_DONE && c->json) {
        print_json(&keys);
    } else if (rc == CLI_DONE && one && !versions) {
        cli_version_print(&keys.all[0]);
    } else if (rc == CLI_DONE) {
        print_table(&keys);
    }
    cli_keys_free(&keys);
    return rc;
}

int cli_state_get(struct cli *c)
{
    return show(c, false);
}

int cli_state_history(struct cli *c)
{
    return show(c, true);
}

/* --- watch ---------------------------------------------------------------- */

struct follower {
    struct baton_read read; /* of the next page */
    struct cli_keys keys;   /* as printed */
    bool behind;            /* there may be changes that weren't read */
};

static void print_change(const struct cli *c, const char *what,
                         const struct baton_version *v)
{
    if (c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, "event", what);
        cli_version_json(w, v);
        cli_json_end();
        return;
    }
    (void)printf("%-10llu %-8s %s%s%s\n", (unsigned long long)v->revision, what,
                 cli_shown(v->key), v->deleted ? "" : "  ",
                 v->deleted ? "" : cli_version_text(v));
}

static void print_state(const struct cli *c, const struct follower *f)
{
    for (size_t i = 0; i < f->keys.n; i++) {
        print_change(c, "state", &f->keys.all[i]);
    }
    if (c->json) {
        struct json_writer *w = cli_json_begin();
        json_put_text(w, "event", "synced");
        json_put_id(w, "revision", f->read.since);
        cli_json_end();
    } else {
        (void)printf("%-10llu synced\n", (unsigned long long)f->read.since);
    }
}

/* The first read is printed at its end, as one state. */
static void take_version(const struct cli *c, struct follower *f,
                         const struct baton_version *v)
{
    if (f->read.since != 0) {
        print_change(c,
                     v->expired   ? "expired"
                     : v->deleted ? "deleted"
                                  : "set",
                     v);
    }
    cli_keys_apply(&f->keys, v);
}

static void take_page(const struct cli *c, struct follower *f,
                      const struct baton_shared *page, uint64_t revision)
{
    for (size_t i = 0; i < page->versions_n; i++) {
        take_version(c, f, &page->versions[i]);
    }
    const struct baton_version *gone = NULL;
    while ((gone = cli_keys_pruned(&f->keys, page)) != NULL) {
        take_version(c, f,
                     &(struct baton_version){.key = gone->key,
                                             .revision = revision,
                                             .deleted = true,
                                             .writer = ""});
    }
}

/* Reads and prints one page. Later reads ask for all versions, so that quick
 * changes show, too. */
static enum baton_status read_page(struct cli *c, struct follower *f,
                                   struct baton_reply *r)
{
    const bool first = f->read.since == 0;
    const enum baton_status status =
        first ? baton_changes(c->b, NULL, &f->read, r)
              : baton_key_versions(c->b, NULL, &f->read, r);
    if (status == BATON_INVALID && r->reason == REASON_BEHIND) {
        /* Another cluster has replaced this one. */
        take_page(c, f, &(struct baton_shared){.prune = true}, r->revision);
        f->read.since = f->read.cursor = f->read.seen = 0;
        return BATON_OK;
    }
    if (status != BATON_OK) {
        return status;
    }
    take_page(c, f, baton_shared_of(r), r->revision);
    f->read.cursor = r->next;
    f->read.seen = r->revision;
    if (r->next == 0) {
        f->read.since = r->revision;
        f->behind = false;
    }
    if (r->next == 0 && first) {
        print_state(c, f);
    }
    return BATON_OK;
}

/* Once the state is printed, it waits for a majority without an end. */
static int catch_up(struct cli *c, struct follower *f)
{
    struct baton_reply r = {0};
    enum baton_status status = BATON_OK;
    while (f->behind && status == BATON_OK) {
        baton_reply_free(&r);
        status = read_page(c, f, &r);
    }
    const bool waits =
        cli_exit_of(status) == CLI_NO_QUORUM && f->read.since != 0;
    const int rc =
        status == BATON_OK || waits ? CLI_DONE : cli_fail_shared(c, &r);
    baton_reply_free(&r);
    return rc;
}

static int take_events(struct cli *c, struct follower *f)
{
    struct baton_event e;
    while (baton_poll(c->b, 0, &e)) {
        if (e.type == BATON_WATCH_FAILED) {
            return cli_fail(c, e.status, e.message);
        }
        const bool changes = strncmp(e.kind, "KEY_", 4) == 0 ||
                             strcmp(e.kind, "GROUP_FORGOTTEN") == 0;
        f->behind = f->behind || e.type == BATON_WATCH_SYNCED ||
                    (changes && e.revision > f->read.since);
    }
    return CLI_DONE;
}

int cli_state_watch(struct cli *c)
{
    struct cli_key_arguments args;
    struct follower f = {.behind = true};
    bool marked = false;
    cli_signals();
    int rc = take_read(c, false, &args, &f.read);
    if (rc != CLI_DONE) {
        return rc;
    }
    const struct baton_watch w = {.tag = WATCH_TAG,
                                  .namespace_name = args.scope.namespace_name,
                                  .group = args.scope.group};
    const enum baton_status status = baton_watch(c->b, &w);
    rc = status == BATON_OK ? catch_up(c, &f) : cli_fail(c, status, NULL);
    while (rc == CLI_DONE) {
        struct pollfd fds[] = {{.fd = baton_fd(c->b), .events = POLLIN},
                               {.fd = cli_signal_fd(), .events = POLLIN}};
        (void)fflush(stdout);
        if (poll(fds, countof(fds), f.behind ? RETRY_MS : CLI_WATCH_CHECK_MS) ==
            0) {
            cli_check_watch(c, &marked);
        }
        if (cli_signalled() != 0 || ferror(stdout)) {
            break;
        }
        rc = take_events(c, &f);
        rc = rc == CLI_DONE ? catch_up(c, &f) : rc;
    }
    cli_keys_free(&f.keys);
    return rc;
}
