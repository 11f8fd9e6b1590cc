/* Writes actions in the words of a scenario. */
#include <stdio.h>

#include "sim/relay/relay_admin.h"
#include "sim/relay/relay_world.h"
#include "sim/scenario/action.h"
#include "sim/world/client.h"

struct sim_hostility sim_action_rates(const struct sim_action *x)
{
    const bool all = x->verb == SIM_HOSTILE;
    return (struct sim_hostility){
        .loss = all ? x->a : (uint32_t)(x->v >> 20 & 1023),
        .twice = all ? x->b : (uint32_t)(x->v >> 30 & 1023),
        .overtaken = (uint32_t)(x->v & 1023),
        .damaged = (uint32_t)(x->v >> 10 & 1023)};
}

struct host_name {
    char text[16];
};

void sim_host_text(uint32_t host, char *out, size_t out_bytes)
{
    static const struct {
        char letter;
        uint32_t first;
    } kinds[] = {{'w', SIM_HOST_OF_WORKER(0)}, {'s', SIM_HOST_OF_SERVER(0)},
                 {'p', SIM_HOST_OF_PAGE(0)},   {'r', SIM_HOST_OF_RELAY(0)},
                 {'c', SIM_HOST_OF_CLIENT(0)}, {'n', 0}};
    size_t i = 0;
    while (host < kinds[i].first) {
        i++;
    }
    (void)snprintf(out, out_bytes, "%c%u", kinds[i].letter,
                   host - kinds[i].first);
}

static struct host_name name_of(uint32_t host)
{
    struct host_name name;
    sim_host_text(host, name.text, sizeof name.text);
    return name;
}

static void heal_text(int64_t set, char *out, size_t out_bytes)
{
    size_t n = (size_t)snprintf(out, out_bytes, "heal {");
    for (raft_id id = 1; id <= SIM_NODES_MAX && n < out_bytes; id++) {
        if ((set & SIM_SET(id)) != 0) {
            n += (size_t)snprintf(out + n, out_bytes - n, " n%u", id);
        }
    }
    if (n < out_bytes) {
        (void)snprintf(out + n, out_bytes - n, " }");
    }
}

static void rates_text(const struct sim_action *x, char *out, size_t out_bytes)
{
    const struct sim_hostility h = sim_action_rates(x);
    size_t n = (size_t)snprintf(out, out_bytes, "loss %u twice %u reorder %u",
                                h.loss, h.twice, h.overtaken);
    if (h.damaged > 0) {
        (void)snprintf(out + n, out_bytes - n, " damage %u", h.damaged);
    }
}

/* Writes actions on the link from a to b. */
static void link_text(const struct sim_action *x, char *out, size_t out_bytes)
{
    const struct host_name a = name_of(x->a);
    const struct host_name b = name_of(x->b);
    char rates[64];
    rates_text(x, rates, sizeof rates);
    switch (x->verb) {
    case SIM_CUT:
        (void)snprintf(out, out_bytes, "cut %s -> %s", a.text, b.text);
        break;
    case SIM_MEND:
        (void)snprintf(out, out_bytes, "mend %s -> %s", a.text, b.text);
        break;
    case SIM_RESET:
        (void)snprintf(out, out_bytes, "reset %s -> %s", a.text, b.text);
        break;
    case SIM_CLOG:
        (void)snprintf(out, out_bytes, "clog %s -> %s by %lldus", a.text,
                       b.text, (long long)x->v);
        break;
    case SIM_NARROW:
        (void)snprintf(out, out_bytes, "narrow %s -> %s to %lld", a.text,
                       b.text, (long long)x->v);
        break;
    default:
        ASSERT(x->verb == SIM_FLAKY);
        (void)snprintf(out, out_bytes, "flaky %s -> %s %s", a.text, b.text,
                       rates);
        break;
    }
}

static void clock_text(const struct sim_action *x, char *out, size_t out_bytes)
{
    const struct host_name a = name_of(x->a);
    const bool drifts = x->verb == SIM_DRIFT;
    if (x->verb == SIM_THROTTLE) {
        (void)snprintf(out, out_bytes, "throttle %s %lldms", a.text,
                       (long long)x->v);
    } else {
        (void)snprintf(out, out_bytes, "clock %s %s %lld%s", a.text,
                       drifts ? "drift" : "jump", (long long)x->v,
                       drifts ? "ppm" : "ms");
    }
}

const char *const sim_power_words[SIM_POWERS_N] = {[SIM_POWER_LOST] = "lost",
                                                   [SIM_POWER_KEPT] = "kept",
                                                   [SIM_POWER_TORN] = "torn"};
const char *const sim_eio_words[SIM_EIOS_N] = {[SIM_EIO_WRITE] = "write",
                                               [SIM_EIO_SYNC] = "sync",
                                               [SIM_EIO_META] = "meta",
                                               [SIM_EIO_READ] = "read"};

/* Writes power losses and disk errors. */
static void which_text(const struct sim_action *x, char *out, size_t out_bytes)
{
    const struct host_name a = name_of(x->a);
    const bool power = x->verb == SIM_POWER;
    const char *which = power ? sim_power_words[x->v] : sim_eio_words[x->v];
    (void)snprintf(out, out_bytes, "%s %s %s%s%s", power ? "crash" : "disk",
                   a.text, power ? "power" : "eio", which == NULL ? "" : " ",
                   which == NULL ? "" : which);
}

static void member_text(const struct sim_action *x, char *out, size_t out_bytes)
{
    const struct host_name a = name_of(x->a);
    const struct host_name b = name_of(x->b);
    const char *verb = x->verb == SIM_ADD       ? "add"
                       : x->verb == SIM_PROMOTE ? "promote"
                                                : "remove";
    (void)snprintf(out, out_bytes, "%s %s%s%s", verb, a.text,
                   x->b == 0 ? "" : " via ", x->b == 0 ? "" : b.text);
}

/* Actions on one host without further arguments. */
static const struct {
    const char *verb;
    const char *rest;
} simple[SIM_VERBS_N] = {
    [SIM_CRASH] = {"crash", ""},       [SIM_STOP] = {"stop", ""},
    [SIM_START] = {"restart", ""},     [SIM_WIPE] = {"wipe", ""},
    [SIM_IMAGE] = {"image", ""},       [SIM_RESTORE] = {"restore", ""},
    [SIM_PAUSE] = {"pause", ""},       [SIM_RESUME] = {"resume", ""},
    [SIM_SUSPEND] = {"suspend", ""},   [SIM_STALL] = {"disk", " stall"},
    [SIM_FULL] = {"disk", " full"},    [SIM_DISK_OK] = {"disk", " ok"},
    [SIM_DROP_LOG] = {"drop-log", ""},
};

void sim_action_text(const struct sim_action *x, char *out, size_t out_bytes)
{
    struct host_name a = name_of(x->a);
    struct host_name b = name_of(x->b);
    long long v = (long long)x->v;
    size_t n = 0;
    switch (x->verb) {
    case SIM_CUT:
    case SIM_MEND:
    case SIM_CLOG:
    case SIM_FLAKY:
    case SIM_NARROW:
    case SIM_RESET:
        link_text(x, out, out_bytes);
        break;
    case SIM_HOSTILE:
        n = (size_t)snprintf(out, out_bytes, "hostile ");
        rates_text(x, out + n, out_bytes - n);
        break;
    case SIM_POWER:
    case SIM_EIO:
        which_text(x, out, out_bytes);
        break;
    case SIM_STOP:
        (void)snprintf(out, out_bytes, "stop %s%s", a.text,
                       v != 0 ? " detach" : "");
        break;
    case SIM_SLOW_DISK:
    case SIM_ROT:
        (void)snprintf(out, out_bytes, "disk %s %s %lld", a.text,
                       x->verb == SIM_ROT ? "rot" : "slow", v);
        break;
    case SIM_SLOW_NODE:
        (void)snprintf(out, out_bytes, "slow %s %lld", a.text, v);
        break;
    case SIM_UPGRADE:
        (void)snprintf(out, out_bytes, "%s %s",
                       v != 0 ? "upgrade" : "downgrade", a.text);
        break;
    case SIM_ELECTION:
        (void)snprintf(out, out_bytes, "election %s %lldms", a.text, v);
        break;
    case SIM_DRIFT:
    case SIM_JUMP:
    case SIM_THROTTLE:
        clock_text(x, out, out_bytes);
        break;
    case SIM_TRANSFER:
        (void)snprintf(out, out_bytes, "transfer %s by %s",
                       x->b == 0 ? "any" : b.text, a.text);
        break;
    case SIM_ADD:
    case SIM_PROMOTE:
    case SIM_REMOVE:
        member_text(x, out, out_bytes);
        break;
    case SIM_LOGIN:
        (void)snprintf(out, out_bytes, "login %s %s", a.text,
                       relay_user_name((uint32_t)v).word);
        break;
    case SIM_OPERATE:
        relay_admin_order_text(x->v, out, out_bytes);
        break;
    case SIM_HEAL:
        heal_text(x->v, out, out_bytes);
        break;
    default:
        (void)snprintf(out, out_bytes, "%s %s%s", simple[x->verb].verb, a.text,
                       simple[x->verb].rest);
        break;
    }
}
