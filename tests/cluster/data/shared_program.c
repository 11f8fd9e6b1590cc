/* shared_program.c - calls each function of baton.h for shared data.
 *
 *   shared_program ENDPOINTS */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/baton.h"

#define CHECK(condition) ((condition) ? (void)0 : fail(__LINE__, #condition))

static struct baton *b;
static struct baton_reply r;
static const struct baton_scope group = {"acme", "alice", NULL};

static void fail(int line, const char *what)
{
    (void)fprintf(stderr, "line %d: %s: %s\n", line, what, r.message);
    exit(1);
}

static struct baton_reply *fresh(void)
{
    baton_reply_free(&r);
    return &r;
}

/* Returns the revision of the key's second version. */
static uint64_t keys(void)
{
    struct baton_write w = {.scope = group,
                            .key = "a/1",
                            .value = "one",
                            .value_n = 3,
                            .writer = "me",
                            .write_id = 7};
    const struct baton_read read = {.scope = group, .key = "a/1"};
    CHECK(baton_key_get(b, NULL, &read, fresh()) == BATON_OK && r.id == 0);
    CHECK(baton_key_set(b, NULL, &w, fresh()) == BATON_OK && r.detail == 0);
    const uint64_t first = r.id;
    CHECK(baton_shared_of(&r)->versions_n == 0);
    CHECK(baton_key_set(b, NULL, &w, fresh()) == BATON_OK);
    CHECK(r.id == first && r.detail == 1);
    w.write_id = 8;
    w.conditional = true;
    CHECK(baton_key_set(b, NULL, &w, fresh()) == BATON_CONFLICT);
    CHECK((uint64_t)r.detail == first);
    w.expected = w.base = first;
    w.value = "two";
    CHECK(baton_key_set(b, NULL, &w, fresh()) == BATON_OK);
    const uint64_t second = r.id;
    CHECK(baton_key_get(b, NULL, &read, fresh()) == BATON_OK && r.id == second);
    CHECK(r.state_n == 3 && memcmp(r.state, "two", 3) == 0);
    CHECK(baton_key_versions(b, NULL, &read, fresh()) == BATON_OK);
    const struct baton_version *v = baton_shared_of(&r)->versions;
    CHECK(baton_shared_of(&r)->versions_n == 2 && v[0].replaced);
    CHECK(v[1].base == first && v[1].write_id == 8 && !v[1].replaced);
    CHECK(strcmp(v[1].writer, "me") == 0);
    return second;
}

static void changes(uint64_t since)
{
    const struct baton_post post = {group, "hello", 5, 9};
    const struct baton_write w = {.scope = group, .key = "a/1"};
    struct baton_read read = {.scope = group,
                              .with_messages = true,
                              .since = since,
                              .limit_bytes = 1};
    CHECK(baton_message_post(b, NULL, &post, fresh()) == BATON_OK);
    const uint64_t posted = r.id;
    CHECK(baton_key_delete(b, NULL, &w, fresh()) == BATON_OK);
    CHECK(baton_changes(b, NULL, &read, fresh()) == BATON_OK && r.next != 0);
    const struct baton_shared *page = baton_shared_of(&r);
    CHECK(page->versions_n == 0 && page->messages_n == 1 && !page->gap);
    CHECK(page->messages[0].revision == posted);
    read.cursor = r.next;
    read.seen = r.revision;
    CHECK(baton_changes(b, NULL, &read, fresh()) == BATON_OK && r.next == 0);
    page = baton_shared_of(&r);
    CHECK(page->versions_n == 1 && page->versions[0].deleted);
}

static void messages_by_tag(void)
{
    const struct baton_call call = {.tag = 5};
    const struct baton_read read = {.scope = group};
    struct baton_event e;
    CHECK(baton_messages(b, &call, &read, NULL) == BATON_OK);
    do {
        CHECK(baton_poll(b, 10000, &e));
    } while (e.type != BATON_DONE);
    const struct baton_shared *page = baton_shared_of(e.reply);
    CHECK(e.tag == 5 && page->versions_n == 0 && page->messages_n == 1);
    CHECK(page->messages[0].payload_n == 5 && page->messages[0].write_id == 9);
    CHECK(memcmp(page->messages[0].payload, "hello", 5) == 0);
}

int main(int argc, char **argv)
{
    CHECK(argc == 2);
    const struct baton_options options = {.endpoints = argv[1]};
    CHECK(baton_open(&options, &b, NULL, 0) == BATON_OK);
    const uint64_t since = keys();
    changes(since);
    messages_by_tag();
    const struct baton_read read = {
        .scope = group, .with_messages = true, .since = since};
    CHECK(baton_forget(b, NULL, &group, fresh()) == BATON_OK);
    CHECK(baton_changes(b, NULL, &read, fresh()) == BATON_OK);
    const struct baton_shared *page = baton_shared_of(&r);
    CHECK(page->prune && page->live_n == 0 && page->messages_n == 0);
    baton_reply_free(&r);
    return baton_close(b, BATON_LEAVE_CLOSE, 0) != BATON_OK;
}
