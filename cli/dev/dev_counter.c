#include "cli/dev/dev_counter.h"

#include <stdlib.h>
#include <string.h>

#define TERMS_MAX 10000

static void forget(struct dev_counter *c)
{
    free(c->user);
    json_decref(c->terms);
    *c = (struct dev_counter){0};
}

void dev_counters_fini(struct dev_counters *c)
{
    for (size_t i = 0; i < DEV_COUNTERS_MAX; i++) {
        forget(&c->all[i]);
    }
}

struct dev_counter *dev_counter_of(struct dev_counters *c, const char *user)
{
    for (size_t i = 0; i < DEV_COUNTERS_MAX && c->all[i].user != NULL; i++) {
        if (strcmp(c->all[i].user, user) == 0) {
            return &c->all[i];
        }
    }
    struct dev_counter *made = &c->all[c->next++ % DEV_COUNTERS_MAX];
    forget(made);
    made->user = strdup(user);
    made->terms = json_array();
    ASSERT(made->user != NULL && made->terms != NULL);
    return made;
}

const char *dev_counter_write(struct dev_counter *c, const struct dev_count *w)
{
    ASSERT(w->epoch >= 1);
    if (w->epoch > c->epoch) {
        c->epoch = w->epoch;
        const int rc = json_array_append_new(
            c->terms,
            json_pack("{s:I,s:s,s:I}", "epoch", (json_int_t)w->epoch, "writer",
                      w->writer, "since", (json_int_t)w->now_ms));
        ASSERT(rc == 0);
    }
    if (json_array_size(c->terms) > TERMS_MAX) {
        (void)json_array_remove(c->terms, 0);
    }
    const json_t *last =
        json_array_get(c->terms, json_array_size(c->terms) - 1);
    if (w->epoch < c->epoch) {
        const int64_t since_ms =
            json_integer_value(json_object_get(last, "since"));
        c->fenced++;
        c->overlaps += w->leading && w->sent_ms > since_ms;
        return "fenced: this epoch is over";
    }
    const char *first = json_string_value(json_object_get(last, "writer"));
    if (strcmp(w->writer, first) != 0) {
        c->overlaps++;
        return "two writers under one epoch";
    }
    c->accepted++;
    return NULL;
}

json_t *dev_counter_json(const struct dev_counter *c)
{
    return json_pack("{s:I,s:I,s:I,s:I}", "epoch", (json_int_t)c->epoch,
                     "accepted", (json_int_t)c->accepted, "fenced",
                     (json_int_t)c->fenced, "overlaps",
                     (json_int_t)c->overlaps);
}
