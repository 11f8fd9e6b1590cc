/* count.c - adds one to a key of a group's shared state, by compare-and-set.
 *
 *   cc count.c $(pkg-config --cflags --libs baton) -o count
 *   ./count acme alice inbox/unread
 *
 * The value is JSON, so alice's pages read it as
 * baton.state("inbox").get("unread"). */
#include <baton.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define NUMBER_BYTES 24

/* A value has no NUL behind it. An absent key counts as 0. */
static long long number_in(const struct baton_reply *r)
{
    char text[NUMBER_BYTES] = "";
    if (r->state_n > 0 && r->state_n < sizeof text) {
        memcpy(text, r->state, r->state_n);
    }
    return strtoll(text, NULL, 10);
}

/* BATON_CONFLICT: another client wrote between the read and the write. */
static enum baton_status add_one(struct baton *b, const struct baton_read *key,
                                 struct baton_reply *r)
{
    if (baton_key_get(b, NULL, key, r) != BATON_OK) {
        return r->status;
    }
    char value[NUMBER_BYTES];
    (void)snprintf(value, sizeof value, "%lld", number_in(r) + 1);
    const struct baton_write write = {.scope = key->scope,
                                      .key = key->key,
                                      .value = value,
                                      .value_n = strlen(value),
                                      .conditional = true,
                                      .expected = r->id,
                                      .writer = "count.c"};
    baton_reply_free(r);
    const enum baton_status status = baton_key_set(b, NULL, &write, r);
    if (status == BATON_OK) {
        (void)printf("%s\n", value);
    }
    return status;
}

int main(int argc, char **argv)
{
    if (argc != 4) {
        (void)fprintf(stderr, "usage: count NAMESPACE GROUP KEY\n");
        return 1;
    }
    struct baton *b = NULL;
    char error[256];
    const struct baton_options options = {.label = "count.c"};
    if (baton_open(&options, &b, error, sizeof error) != BATON_OK) {
        (void)fprintf(stderr, "%s\n", error);
        return 1;
    }
    const struct baton_read key = {.scope = {argv[1], argv[2], NULL},
                                   .key = argv[3]};
    struct baton_reply r = {0};
    enum baton_status status;
    do {
        baton_reply_free(&r);
        status = add_one(b, &key, &r);
    } while (status == BATON_CONFLICT);
    if (status != BATON_OK) {
        (void)fprintf(stderr, "%s: %s\n", status_name(status), r.message);
    }
    baton_reply_free(&r);
    baton_close(b, BATON_LEAVE_CLOSE, 0);
    return status == BATON_OK ? 0 : 1;
}
