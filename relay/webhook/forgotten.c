/* Drops the webhook's calls about users who were forgotten.
 *
 * A relay that only serves backends follows no events. So while a call waits
 * for a retry, the backend watches each namespace that has calls, from its
 * oldest call's message on. The history thus also shows a Forget that came
 * before the watch. */
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "client/events.h"
#include "relay/api/backend_inner.h"

/* less than the wait before the first retry */
#define LOOK_MS 400

struct namespace_watch {
    struct list_node node;
    struct backend_client *client;
    uint64_t tag;    /* 0: it doesn't run */
    uint64_t from;   /* of the running watch */
    uint64_t oldest; /* revision of its oldest call; UINT64_MAX: none */
    char name[NAME_BYTES_MAX + 1];
};

void forgotten_init(struct backend *b)
{
    list_init(&b->forgotten.watches);
}

/* --- users ---------------------------------------------------------------- */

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

static void take_record(struct backend *b, const Pb__Event *record)
{
    struct webhook_subject until = {.revision = record->revision};
    if (record->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
        digest_names(record->namespace_, "", until.user);
    }
    /* Of a group, the history has only the digest. */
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
        const Pb__Event *event = (const Pb__Event *)client_polled(c->baton);
        if (event->kind == PB__EVENT_KIND__GROUP_FORGOTTEN ||
            event->kind == PB__EVENT_KIND__NAMESPACE_FORGOTTEN) {
            take_record(b, event);
        }
        return;
    }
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

/* Starts, moves back or ends the watch, as its calls need. The next look
 * retries a start that failed. */
static void adjust(struct backend *b, struct namespace_watch *w)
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
    if (counts.queued > counts.untried) {
        webhook_each(b->webhook, note_call, b);
    }
    struct list_node *next = NULL;
    for (struct list_node *n = list_first(watches); n != NULL; n = next) {
        next = list_after(watches, n);
        adjust(b, LIST_OWNER(n, struct namespace_watch, node));
    }
    b->forgotten.next_scan_ms = now_ms + LOOK_MS;
    return b->forgotten.next_scan_ms;
}
