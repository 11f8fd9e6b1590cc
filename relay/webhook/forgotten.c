/* Drops the webhook's queued calls about users who were erased (`baton
 * forget`), so that no retry sends their names. outbound.h tells the story.
 *
 * A relay that only serves backends follows no events, and wouldn't hear of an
 * erasure. So while any call waits for a retry, this file watches each
 * namespace that has calls. Each call is about a kept message. A watch begins
 * at the revision of the oldest such message, and so also shows an erasure that
 * came before the watch. */
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "client/events.h"
#include "relay/api/backend_inner.h"

/* The time between two scans of the webhook's queue. It's less than the pause
 * before a first retry, so that the watch can begin in time. */
#define SCAN_MS 400

struct namespace_watch {
    struct list_node node;
    struct backend_client *client;
    /* libbaton's tag of the watch (0: it doesn't run), and its first
     * revision. */
    uint64_t tag;
    uint64_t from;
    /* The revision of the namespace's oldest call in the current scan;
     * UINT64_MAX: the scan has found no call. */
    uint64_t oldest;
    char name[NAME_BYTES_MAX + 1];
};

void forgotten_init(struct backend *b)
{
    list_init(&b->forgotten.watches);
}

/* --- users ---------------------------------------------------------------- */

/* Computes the digest by which the cluster's history names an erased group.
 * With an empty group, the digest stands for the whole namespace. */
static void digest_names(const char *namespace_name, const char *group,
                         uint8_t out[16])
{
    char path[2 * NAME_BYTES_MAX + 2];
    uint8_t digest[SHA256_DIGEST_LENGTH];
    (void)snprintf(path, sizeof path, "%s/%s", namespace_name, group);
    memcpy(out, SHA256((const uint8_t *)path, strlen(path), digest), 16);
}

void forgotten_post(struct backend *b, struct baton_scope user,
                    uint64_t revision, const char *body)
{
    struct webhook_subject subject = {.revision = revision};
    digest_names(user.namespace_name, user.group, subject.user);
    digest_names(user.namespace_name, "", subject.namespace_);
    for (size_t i = 0; i < countof(b->forgotten.latest); i++) {
        if (webhook_covers(b->forgotten.latest[i], subject)) {
            return;
        }
    }
    webhook_post(b->webhook,
                 (struct share_owner){user.namespace_name, user.group}, subject,
                 body);
}

/* Drops the calls that an erasure covers, and remembers it for later calls. */
static void take_erasure(struct backend *b, const Pb__Event *record)
{
    struct webhook_subject until = {.revision = record->revision};
    /* For an erased namespace, until.user holds the namespace's digest. */
    if (record->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
        digest_names(record->namespace_, "", until.user);
    }
    /* The history has no name of an erased group, only its digest in hex. */
    const size_t n = min_u64(strlen(record->text) / 2, sizeof until.user);
    for (size_t i = 0; i < n; i++) {
        const char pair[] = {record->text[2 * i], record->text[2 * i + 1], 0};
        until.user[i] = (uint8_t)strtoul(pair, NULL, 16);
    }
    b->forgotten.latest[b->forgotten.latest_n++ % FORGOTTEN_KEPT] = until;
    webhook_forget(b->webhook, until);
}

void forgotten_event(struct backend_client *c, const struct baton_event *e)
{
    struct backend *b = c->backend;
    if (e->type == BATON_WATCH_EVENT) {
        /* client_polled() returns the wire message behind `e`. */
        const Pb__Event *event = (const Pb__Event *)client_polled(c->baton);
        if (event->kind == PB__EVENT_KIND__GROUP_FORGOTTEN ||
            event->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
            take_erasure(b, event);
        }
        return;
    }
    /* A failed watch loses its tag, so that the next scan starts it again. */
    for (struct list_node *n = list_first(&b->forgotten.watches);
         n != NULL && e->type == BATON_WATCH_FAILED;
         n = list_after(&b->forgotten.watches, n)) {
        struct namespace_watch *w = LIST_OWNER(n, struct namespace_watch, node);
        w->tag = w->tag == e->tag ? 0 : w->tag;
    }
}

/* --- watches -------------------------------------------------------------- */

static uint64_t key_of(const char *name)
{
    return XXH3_64bits(name, strlen(name)) | 1;
}

/* Runs for each queued call during a scan. Finds or adds the entry of the
 * call's namespace, and tracks the oldest revision there. */
static void note_call(void *arg, const char *namespace_name, uint64_t revision)
{
    struct backend *b = arg;
    const uint64_t key = key_of(namespace_name);
    struct namespace_watch *w = map_get(&b->forgotten.by_name, key);
    while (w != NULL && strcmp(w->name, namespace_name) != 0) {
        w = map_next(&b->forgotten.by_name, key, w);
    }
    if (w == NULL) {
        w = calloc(1, sizeof *w);
        ASSERT(w != NULL);
        (void)snprintf(w->name, sizeof w->name, "%s", namespace_name);
        w->oldest = UINT64_MAX;
        list_append(&b->forgotten.watches, &w->node);
        map_put(&b->forgotten.by_name, key, w);
    }
    w->oldest = min_u64(w->oldest, revision);
}

/* After a scan, starts the watch, restarts it at an older revision, or frees
 * it. The next scan retries a start that has failed. */
static void adjust_watch(struct backend *b, struct namespace_watch *w)
{
    const bool needed = w->oldest != UINT64_MAX;
    if (w->tag != 0 && (!needed || w->oldest < w->from)) {
        (void)baton_unwatch(w->client->baton, w->tag);
        w->tag = 0;
    }
    if (!needed) {
        (void)map_take(&b->forgotten.by_name, key_of(w->name), w);
        list_remove(&w->node);
        free(w);
        return;
    }
    w->client = backend_client(b, w->name);
    if (w->tag == 0 && w->client != NULL) {
        const struct baton_watch watch = {.tag = ++b->forgotten.last_tag,
                                          .namespace_name = w->name,
                                          .from = w->oldest};
        w->from = watch.from;
        w->tag =
            baton_watch(w->client->baton, &watch) == BATON_OK ? watch.tag : 0;
    }
    w->oldest = UINT64_MAX;
}

uint64_t forgotten_tick(struct backend *b, uint64_t now_ms)
{
    struct list *watches = &b->forgotten.watches;
    if (now_ms < b->forgotten.next_scan_ms) {
        return b->forgotten.next_scan_ms;
    }
    const struct webhook_counts counts = webhook_count(b->webhook);
    if (counts.queued == 0 && list_first(watches) == NULL) {
        return UINT64_MAX;
    }
    /* Most calls succeed at once, so watches are worthwhile only while a queued
     * call has failed before. Without a scan, adjust_watch() frees every
     * watch. */
    if (counts.queued > counts.untried) {
        webhook_each(b->webhook, note_call, b);
    }
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(watches); n != NULL; n = next) {
        next = list_after(watches, n);
        adjust_watch(b, LIST_OWNER(n, struct namespace_watch, node));
    }
    b->forgotten.next_scan_ms = now_ms + SCAN_MS;
    return b->forgotten.next_scan_ms;
}
