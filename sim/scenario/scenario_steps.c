#include <stdio.h>
#include <string.h>

#include "sim/relay/relay_words.h"
#include "sim/rules/cover.h"
#include "sim/scenario/scenario_words.h"
#include "sim/world/client.h"

static const char *const step_words[STEP_VERBS_N] = {
    "crash",    "stop",     "restart",   "wipe",    "image",   "restore",
    "pause",    "suspend",  "resume",    "cut",     "mend",    "clog",
    "flaky",    "isolate",  "mute",      "deaf",    "split",   "bridge",
    "ring",     "chain",    "star",      "swizzle", "hostile", "disk",
    "clock",    "throttle", "transfer",  "add",     "promote", "remove",
    "drop-log", "call",     "load",      "narrow",  "slow",    "heal",
    "election", "upgrade",  "downgrade", "reset",   "login",   "operator",
    "name",     "expect",
};

/* Names that other tools or shells use. */
static const struct synonym step_synonyms[] = {
    {"kill", "crash"},      {"partition", "split"}, {"start", "restart"},
    {"reboot", "restart"},  {"sleep", "suspend"},   {"freeze", "pause"},
    {"continue", "resume"}, {"wake", "resume"},     {"disconnect", "cut"},
    {"block", "cut"},       {"repair", "mend"},     {"reconnect", "mend"},
    {"delay", "clog"},      {"latency", "clog"},    {"bandwidth", "narrow"},
    {"drop", "flaky"},      {"join", "add"},        {"assert", "expect"},
    {"check", "expect"},
};

static bool parse_link(struct sentence *p, struct step *s)
{
    if (!words_target(p, &s->a)) {
        return false;
    }
    if (!words_accept(p, "->")) {
        if (!words_accept(p, "<->")) {
            return words_expected(p, "-> or <->");
        }
        s->both = true;
    }
    if (!words_target(p, &s->b)) {
        return false;
    }
    if (s->a.kind == TARGET_HOST && s->b.kind == TARGET_HOST &&
        s->a.index == s->b.index) {
        p->at--;
        return words_wrong(p, "\"%s\" has no link to itself", words_here(p));
    }
    return true;
}

/* Reads a rate of frames: 30%, or a number per mille. */
static bool parse_rate(struct sentence *p, uint32_t *out)
{
    int64_t ppm = 0;
    if (p->at == p->n || strchr(words_here(p), '%') == NULL) {
        return words_u32(p, 0, 1000, out);
    }
    if (!words_share(p, 1000000, &ppm)) {
        return false;
    }
    *out = (uint32_t)(ppm < 0 ? 0 : ppm / 1000);
    return true;
}

static bool parse_rates(struct sentence *p, struct step *s)
{
    static const char *const words[] = {"loss", "twice", "reorder", "damage",
                                        "dup"};
    uint32_t *const rates[] = {&s->rates.loss, &s->rates.twice,
                               &s->rates.overtaken, &s->rates.damaged,
                               &s->rates.twice};
    uint32_t which = 0;
    do {
        if (!words_word(p, "loss, twice, reorder or damage", words,
                        countof(words), &which) ||
            !parse_rate(p, rates[which])) {
            return false;
        }
    } while (p->at < p->n && strcmp(words_here(p), "for") != 0);
    return true;
}

static bool parse_flaky(struct sentence *p, struct step *s)
{
    if (!parse_link(p, s)) {
        return false;
    }
    if (words_means_client(&s->a) || words_means_client(&s->b)) {
        p->at--;
        return words_wrong(p, "a link to clients can't be flaky, because TCP "
                              "retransmits: use \"clog\"");
    }
    if (!parse_rates(p, s)) {
        return false;
    }
    s->v = SIM_RATES(s->rates.loss, s->rates.twice, s->rates.overtaken,
                     s->rates.damaged);
    return true;
}

/* Reads an optional word and sets *out to its index; otherwise *out is
 * unchanged. NULL entries never match. */
static void parse_which(struct sentence *p, const char *const *words,
                        uint32_t n, int64_t *out)
{
    for (uint32_t i = 0; i < n; i++) {
        if (words[i] != NULL && words_accept(p, words[i])) {
            *out = i;
            return;
        }
    }
}

static bool parse_crash(struct sentence *p, struct step *s)
{
    if (!words_target(p, &s->a)) {
        return false;
    }
    s->power = words_accept(p, "power");
    if (s->power) {
        parse_which(p, sim_power_words, SIM_POWERS_N, &s->v);
    }
    return true;
}

static bool parse_stop(struct sentence *p, struct step *s)
{
    if (!words_target(p, &s->a)) {
        return false;
    }
    s->v = words_means_client(&s->a) && words_accept(p, "detach");
    return true;
}

static bool parse_disk(struct sentence *p, struct step *s)
{
    static const char *const words[] = {"stall", "slow", "eio",
                                        "full",  "ok",   "rot"};
    static const enum sim_verb acts[] = {SIM_STALL, SIM_SLOW_DISK, SIM_EIO,
                                         SIM_FULL,  SIM_DISK_OK,   SIM_ROT};
    uint32_t which = 0;
    uint64_t factor = 0;
    if (!words_node(p, &s->a) ||
        !words_word(p, "a disk fault", words, countof(words), &which)) {
        return false;
    }
    s->act = acts[which];
    if (s->act == SIM_EIO) {
        parse_which(p, sim_eio_words, SIM_EIOS_N, &s->v);
    }
    if (s->act == SIM_SLOW_DISK || s->act == SIM_ROT) {
        if (!words_number(p, s->act == SIM_ROT ? 0 : 1, 100000, &factor)) {
            return false;
        }
        s->v = (int64_t)factor;
    }
    return true;
}

static bool parse_clock(struct sentence *p, struct step *s)
{
    if (!words_target(p, &s->a)) {
        return false;
    }
    if (words_accept(p, "drift")) {
        s->act = SIM_DRIFT;
        return words_share(p, 100000, &s->v);
    }
    if (words_accept(p, "jump")) {
        s->act = SIM_JUMP;
        if (!words_time(p, -(int64_t)(86400ull * SIM_S), &s->v)) {
            return false;
        }
        s->v /= SIM_MS;
        return true;
    }
    return words_expected(p, "drift or jump");
}

static bool parse_call(struct sentence *p, struct step *s)
{
    const char *words[SIM_OPS_N];
    for (uint32_t i = 0; i < SIM_OPS_N; i++) {
        words[i] = sim_op_name((enum sim_op_kind)i);
    }
    return words_client(p, &s->a) &&
           words_word(p, "a call", words, SIM_OPS_N, &s->call);
}

/* Reads g1 or g1/d0, limited by "set groups N devices N". */
static bool parse_scope(struct sentence *p, uint64_t *out)
{
    const struct sim_options *o = &p->s->options;
    for (uint32_t group = 0; group < o->groups_n; group++) {
        for (uint32_t device = 0; device <= o->devices_n; device++) {
            char name[24];
            (void)snprintf(name, sizeof name,
                           device == o->devices_n ? "g%u" : "g%u/d%u", group,
                           device);
            if (words_accept(p, name)) {
                *out = SIM_SCOPE(group, device == o->devices_n ? SIM_DEVICES_MAX
                                                               : device);
                return true;
            }
        }
    }
    return words_expected(p, "a scope, g0 to g%u, or g0/d0 to g%u/d%u",
                          o->groups_n - 1, o->groups_n - 1, o->devices_n - 1);
}

static bool parse_at_most(struct sentence *p, uint64_t *out)
{
    return words_want(p, "<=") && words_number(p, 0, 1000000, out);
}

static bool parse_in(struct sentence *p, struct step *s)
{
    static const char *const words[] = {"each", "half", "one"};
    uint32_t which = EXPECTED_IN_EACH;
    if (words_accept(p, "in") &&
        !words_word(p, "each, half or one, of the seeds", words, countof(words),
                    &which)) {
        return false;
    }
    s->in = (enum expected_in)which;
    return true;
}

static bool parse_expect(struct sentence *p, struct step *s)
{
    static const char *const words[EXPECTATIONS_N] = {
        "leader",         "no-leader",  "leads",   "leads-not", "up",
        "down",           "voter",      "learner", "no-member", "answers",
        "leader-changes", "converged",  "told",    "held-by",   "covered",
        "overlap",        "unavailable"};
    uint32_t which = 0;
    if (!words_word(p, "an expectation", words, countof(words), &which)) {
        return false;
    }
    s->expect = (enum expectation)which;
    switch (s->expect) {
    case EXPECT_LEADS:
    case EXPECT_LEADS_NOT:
    case EXPECT_UP:
    case EXPECT_DOWN:
    case EXPECT_VOTER:
    case EXPECT_LEARNER:
    case EXPECT_NO_MEMBER:
        return words_node(p, &s->a) && words_want(p, "within") &&
               words_span(p, 1, &s->within_us);
    case EXPECT_HELD_BY:
        return words_client(p, &s->a) && parse_scope(p, &s->number) &&
               words_want(p, "within") && words_span(p, 1, &s->within_us);
    case EXPECT_LEADER_CHANGES:
        return parse_at_most(p, &s->number) && words_want(p, "over") &&
               words_span(p, 1, &s->within_us);
    case EXPECT_COVERED:
        return words_word(p, "a counter", cover_names, COVER_N, &s->counter) &&
               words_want(p, ">=") &&
               words_number(p, 1, UINT64_MAX, &s->number) && parse_in(p, s);
    case EXPECT_OVERLAP:
    case EXPECT_UNAVAILABLE:
        return words_want(p, "<=") && words_span(p, 0, &s->within_us);
    default:
        return words_want(p, "within") && words_span(p, 1, &s->within_us);
    }
}

/* The timeout must fit the heartbeat. It can't exceed the other nodes' timeout,
 * which the time limits of rules are based on. */
static bool parse_election(struct sentence *p, struct step *s)
{
    const struct sim_options *o = &p->s->options;
    const uint64_t least_ms =
        max_u64(RAFT_ELECTION_MIN_MS, RAFT_HEARTBEATS_MIN * o->heartbeat_ms);
    if (!words_node(p, &s->a) ||
        !words_time_to(p, (int64_t)(least_ms * SIM_MS),
                       (int64_t)(o->election_ms * SIM_MS), &s->v)) {
        return false;
    }
    s->v /= SIM_MS;
    return true;
}

static bool parse_heal(struct sentence *p, struct step *s)
{
    const struct sim_options *o = &p->s->options;
    if (words_accept(p, "all")) {
        s->sides = (2ull << (o->nodes_n + o->spares_n)) - 2;
        return true;
    }
    return words_sides(p, false, &s->sides);
}

static bool parse_transfer(struct sentence *p, struct step *s)
{
    if (words_accept(p, "any")) {
        s->b = (struct target){TARGET_HOST, 0};
    } else if (!words_node(p, &s->b)) {
        return false;
    }
    s->a = (struct target){TARGET_HOST, SIM_HOST_OF_CLIENT(0)};
    return !words_accept(p, "by") || words_client(p, &s->a);
}

/* `b` is the node that the operator asks first. */
static bool parse_change(struct sentence *p, struct step *s)
{
    if (!words_node(p, &s->a)) {
        return false;
    }
    s->b = (struct target){TARGET_HOST, 0};
    return !words_accept(p, "via") || words_node(p, &s->b);
}

/* Reads a number that may be followed by a word for "times". */
static bool parse_times(struct sentence *p, uint64_t most, int64_t *out)
{
    uint64_t times = 0;
    if (!words_number(p, 0, most, &times)) {
        return false;
    }
    *out = (int64_t)times;
    return true;
}

static bool parse_load(struct sentence *p, struct step *s)
{
    bool on = false;
    if (!words_switch(p, &on)) {
        return false;
    }
    s->v = on;
    return true;
}

static bool parse_throttle(struct sentence *p, struct step *s)
{
    int64_t us = 0;
    if (!words_client(p, &s->a) || !words_time(p, 0, &us)) {
        return false;
    }
    s->v = us / SIM_MS;
    return true;
}

static bool parse_verb(struct sentence *p, struct step *s)
{
    switch (s->verb) {
    case STEP_CRASH:
        return parse_crash(p, s);
    case STEP_STOP:
        return parse_stop(p, s);
    case STEP_CUT:
    case STEP_MEND:
    case STEP_RESET:
        return parse_link(p, s);
    case STEP_CLOG:
        return parse_link(p, s) && words_want(p, "by") &&
               words_time(p, 0, &s->v);
    case STEP_NARROW:
        return parse_link(p, s) && words_want(p, "to") &&
               parse_times(p, UINT32_MAX, &s->v);
    case STEP_SLOW:
        return words_node(p, &s->a) && parse_times(p, 100000, &s->v);
    case STEP_SPLIT:
        return words_sides(p, true, &s->sides);
    case STEP_BRIDGE:
        return words_node(p, &s->a) && words_sides(p, true, &s->sides);
    case STEP_RING:
    case STEP_CHAIN:
    case STEP_SWIZZLE:
        return true;
    case STEP_HOSTILE:
        return parse_rates(p, s);
    case STEP_FLAKY:
        return parse_flaky(p, s);
    case STEP_DISK:
        return parse_disk(p, s);
    case STEP_CLOCK:
        return parse_clock(p, s);
    case STEP_THROTTLE:
        return parse_throttle(p, s);
    case STEP_TRANSFER:
        return parse_transfer(p, s);
    case STEP_ADD:
    case STEP_PROMOTE:
    case STEP_REMOVE:
        return parse_change(p, s);
    case STEP_CALL:
        return parse_call(p, s);
    case STEP_LOAD:
        return parse_load(p, s);
    case STEP_HEAL:
        return parse_heal(p, s);
    case STEP_ELECTION:
        return parse_election(p, s);
    case STEP_LOGIN:
        return relay_words_login(p, s);
    case STEP_OPERATOR:
        return relay_words_operator(p, s);
    case STEP_EXPECT:
        return parse_expect(p, s);
    case STEP_UPGRADE:
    case STEP_DOWNGRADE:
    case STEP_DROP_LOG:
    case STEP_WIPE:
    case STEP_IMAGE:
    case STEP_RESTORE:
    case STEP_STAR:
        return words_node(p, &s->a);
    default:
        return words_target(p, &s->a);
    }
}

/* True if the step can be undone. */
static bool lasts(enum step_verb verb)
{
    switch (verb) {
    case STEP_CRASH:
    case STEP_STOP:
    case STEP_PAUSE:
    case STEP_SUSPEND:
    case STEP_CUT:
    case STEP_CLOG:
    case STEP_FLAKY:
    case STEP_ISOLATE:
    case STEP_MUTE:
    case STEP_DEAF:
    case STEP_SPLIT:
    case STEP_BRIDGE:
    case STEP_RING:
    case STEP_CHAIN:
    case STEP_STAR:
    case STEP_SWIZZLE:
    case STEP_HOSTILE:
    case STEP_DISK:
    case STEP_CLOCK:
    case STEP_THROTTLE:
    case STEP_LOAD:
    case STEP_NARROW:
    case STEP_SLOW:
        return true;
    default:
        return false;
    }
}

bool words_step(struct sentence *p, struct step *s)
{
    uint32_t verb = 0;
    s->line = p->line;
    s->name = UINT32_MAX;
    words_meant(p, step_synonyms, countof(step_synonyms));
    if (!words_word(p, "a verb", step_words, STEP_VERBS_N, &verb)) {
        return false;
    }
    s->verb = (enum step_verb)verb;
    if (!parse_verb(p, s)) {
        return false;
    }
    if (s->verb == STEP_NAME && strcmp(words_here(p), "as") != 0) {
        return words_expected(p, "\"as\" and a name");
    }
    if (words_accept(p, "as") && !words_name(p, &s->name)) {
        return false;
    }
    if (p->at < p->n && strcmp(words_here(p), "for") == 0 && !lasts(s->verb)) {
        return words_wrong(p,
                           "\"%s\" has no duration, so it can't have \"for\"",
                           step_words[s->verb]);
    }
    if (words_accept(p, "for") && !words_span(p, 1, &s->for_us)) {
        return false;
    }
    if (p->at < p->n && strcmp(words_here(p), "as") == 0) {
        return words_wrong(p, "\"as\" must come before \"for\"");
    }
    return true;
}
