#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "node/node_state.h"

/* Returns the alarm that this one repeats or replaces, or NULL. */
static struct alarm *alarm_like(struct node *n, const struct alarm *alarm)
{
    for (uint32_t i = 0; i < n->alarms.n; i++) {
        struct alarm *a = &n->alarms.all[i];
        bool replaced = (a->about != 0 || a->until_ms != 0) &&
                        a->about == alarm->about && a->format == alarm->format;
        if (replaced || strcmp(a->text, alarm->text) == 0) {
            return a;
        }
    }
    return NULL;
}

/* Makes space by dropping the oldest alarm about a node. Alarms with about == 0
 * concern Raft itself, or us. */
static struct alarm *alarm_place(struct node *n)
{
    if (n->alarms.n < ALARMS_MAX) {
        return &n->alarms.all[n->alarms.n++];
    }
    uint32_t oldest = 0;
    while (oldest < ALARMS_MAX - 1 && n->alarms.all[oldest].about == 0) {
        oldest++;
    }
    memmove(&n->alarms.all[oldest], &n->alarms.all[oldest + 1],
            sizeof n->alarms.all[0] * (ALARMS_MAX - 1 - oldest));
    return &n->alarms.all[ALARMS_MAX - 1];
}

static void put(struct node *n, const struct alarm *alarm)
{
    struct alarm *known = alarm_like(n, alarm);
    if (known != NULL && strcmp(known->text, alarm->text) == 0) {
        known->until_ms = alarm->until_ms;
        return; /* already reported */
    }
    *(known != NULL ? known : alarm_place(n)) = *alarm;
    node_log(n, 0, "alarm text=\"%s\"", alarm->text);
}

void node_alarm(struct node *n, Pb__AlarmKind kind, raft_id about,
                const char *format, ...)
{
    struct alarm alarm = {.format = format, .kind = kind, .about = about};
    va_list args;
    va_start(args, format);
    (void)vsnprintf(alarm.text, sizeof alarm.text, format, args);
    va_end(args);
    put(n, &alarm);
}

void node_alarm_until(struct node *n, Pb__AlarmKind kind, raft_id about,
                      uint64_t until_ms, const char *format, ...)
{
    struct alarm alarm = {
        .format = format, .kind = kind, .about = about, .until_ms = until_ms};
    va_list args;
    va_start(args, format);
    (void)vsnprintf(alarm.text, sizeof alarm.text, format, args);
    va_end(args);
    put(n, &alarm);
}

void node_alarms_expire(struct node *n)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < n->alarms.n; i++) {
        const struct alarm *a = &n->alarms.all[i];
        if (a->until_ms != 0 && n->now_ms >= a->until_ms) {
            node_log(n, 1, "alarm_over text=\"%s\"", a->text);
        } else {
            n->alarms.all[kept++] = *a;
        }
    }
    n->alarms.n = kept;
}

/* Ends the alarms about a node; with 0, about all nodes that aren't members. */
static void end_alarms(struct node *n, raft_id about)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < n->alarms.n; i++) {
        const struct alarm *a = &n->alarms.all[i];
        bool over = about != 0 ? a->about == about
                               : a->about != 0 && !node_is_member(n, a->about);
        if (over) {
            node_log(n, 1, "alarm_over text=\"%s\"", a->text);
        } else {
            n->alarms.all[kept++] = n->alarms.all[i];
        }
    }
    n->alarms.n = kept;
}

void node_alarms_end(struct node *n, raft_id about)
{
    ASSERT(about != 0);
    end_alarms(n, about);
}

void node_alarms_end_of_strangers(struct node *n)
{
    end_alarms(n, 0);
}

uint32_t node_alarms_n(const struct node *n)
{
    return n->alarms.n;
}

const char *node_alarm_text(const struct node *n, uint32_t i)
{
    ASSERT(i < n->alarms.n);
    return n->alarms.all[i].text;
}

Pb__AlarmKind node_alarm_kind(const struct node *n, uint32_t i)
{
    ASSERT(i < n->alarms.n);
    return n->alarms.all[i].kind;
}
