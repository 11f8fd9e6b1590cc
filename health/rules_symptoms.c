/* Rules about what a node's or relay's counters show (domain/symptoms.h), and
 * about its memory. Each finding comes shortly before the alert that
 * corresponds to it. */
#include <stdio.h>

#include "domain/symptoms.h"
#include "health/rules.h"
#include "util/text/span.h"

#define MINUTE_MS      60000u
#define MEMORY_PERCENT 80u

static const struct {
    enum finding_kind of_node;
    enum finding_kind of_relay;
    uint32_t lasts_ms;
    const char *cases; /* follows their number in a sentence */
} rules[SYMPTOM_KINDS] = {
    [SYMPTOM(COMMANDS_SLOW)] = {FINDING_COMMANDS_SLOW, FINDING_NONE,
                                9 * MINUTE_MS, "commands took over 256 ms"},
    [SYMPTOM(COMMANDS_TIME_OUT)] =
        {FINDING_COMMANDS_TIME_OUT, FINDING_NONE, 4 * MINUTE_MS,
         "commands reached their deadline without a result"},
    [SYMPTOM(WRITES_SLOW)] = {FINDING_WRITES_SLOW, FINDING_NONE, 9 * MINUTE_MS,
                              "writes to its disk took over 51 ms"},
    [SYMPTOM(STALLS)] = {FINDING_STALLS, FINDING_NONE, 0,
                         "pauses blocked it for half an election timeout"},
    [SYMPTOM(ERASURE_PENDING)] =
        {FINDING_ERASURE_PENDING, FINDING_NONE, 9 * MINUTE_MS,
         "forgotten groups waited to be erased from its history"},
    [SYMPTOM(TLS_REFUSED)] = {FINDING_TLS_REFUSED, FINDING_RELAY_TLS_REFUSED,
                              9 * MINUTE_MS, "TLS handshakes failed"},
    [SYMPTOM(STRANGER_REFUSED)] =
        {FINDING_STRANGER_REFUSED, FINDING_NONE, 9 * MINUTE_MS,
         "connections had a wrong secret or came from another cluster"},
    [SYMPTOM(ACCESS_REFUSED)] = {FINDING_ACCESS_REFUSED, FINDING_NONE,
                                 9 * MINUTE_MS,
                                 "requests were refused by access control"},
    [SYMPTOM(CALLS_FAIL)] = {FINDING_NONE, FINDING_RELAY_CALLS_FAIL,
                             9 * MINUTE_MS, "requests to the cluster failed"},
    [SYMPTOM(MESSAGES_LOST)] = {FINDING_NONE, FINDING_RELAY_MESSAGES_LOST,
                                14 * MINUTE_MS,
                                "messages were lost, or couldn't be stored"},
    [SYMPTOM(WEBHOOK_DROPS)] = {FINDING_NONE, FINDING_RELAY_WEBHOOK_DROPS, 0,
                                "webhook calls were given up"},
    [SYMPTOM(ALL_TOKENS_REFUSED)] =
        {FINDING_NONE, FINDING_RELAY_ALL_TOKENS, 20000,
         "connections were refused because of their token"},
    [SYMPTOM(
        TOKENS_REFUSED)] = {FINDING_NONE, FINDING_RELAY_TOKENS, 9 * MINUTE_MS,
                            "connections were refused because of their token"},
    [SYMPTOM(
        TOKEN_WITHOUT_KEY)] = {FINDING_NONE, FINDING_RELAY_TOKEN_WITHOUT_KEY, 0,
                               "valid tokens came without their device's key"},
    [SYMPTOM(PAGES_SLOW)] = {FINDING_NONE, FINDING_RELAY_PAGES_SLOW,
                             14 * MINUTE_MS, "pings of pages took over 1 s"},
    [SYMPTOM(ALL_ORIGINS_REFUSED)] =
        {FINDING_NONE, FINDING_RELAY_ORIGINS, 20000,
         "connections were refused because of their page's origin"},
};

static void add(const struct vitals *v, struct finding *like,
                struct findings *f)
{
    if (v->relay != NULL) {
        (void)snprintf(like->relay, sizeof like->relay, "%s", v->relay);
    }
    findings_put(f, like, v->node);
}

static void examine_symptom(const struct vitals *v, const Pb__Symptom *s,
                            struct findings *f)
{
    /* A later release may know more kinds. */
    if ((uint32_t)s->kind >= SYMPTOM_KINDS ||
        s->since_ms < rules[s->kind].lasts_ms) {
        return;
    }
    struct finding like = {.kind = v->relay != NULL ? rules[s->kind].of_relay
                                                    : rules[s->kind].of_node};
    char of_all[32] = "";
    if (like.kind == FINDING_NONE) {
        return;
    }
    /* A connection that is refused at its second token counts twice. */
    if (s->all > 0) {
        (void)snprintf(of_all, sizeof of_all, " of %u",
                       (uint32_t)max_u64(s->all, s->bad));
    }
    (void)snprintf(like.text, sizeof like.text, "In the last %s, %u%s %s.",
                   span_text(s->window_ms).text, s->bad, of_all,
                   rules[s->kind].cases);
    add(v, &like, f);
}

void rules_symptoms(const struct vitals *v, struct findings *f)
{
    for (size_t i = 0; i < v->symptoms_n; i++) {
        examine_symptom(v, v->symptoms[i], f);
    }
    if (v->memory_limit_bytes > 0 &&
        v->memory_bytes > v->memory_limit_bytes / 100 * MEMORY_PERCENT) {
        struct finding like = {.kind = v->relay != NULL ? FINDING_RELAY_MEMORY
                                                        : FINDING_MEMORY};
        (void)snprintf(like.text, sizeof like.text,
                       "It uses %llu of its %llu MiB of memory.",
                       (unsigned long long)(v->memory_bytes >> 20),
                       (unsigned long long)(v->memory_limit_bytes >> 20));
        add(v, &like, f);
    }
}
