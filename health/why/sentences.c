#include "health/why/sentences.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "util/text/span.h"

#define UNRECORDED "an older release recorded no reason"

__attribute__((format(printf, 2, 3))) static void say(struct why_sentence *s,
                                                      const char *format, ...)
{
    const size_t n = strlen(s->text);
    va_list args;
    va_start(args, format);
    (void)vsnprintf(s->text + n, sizeof s->text - n, format, args);
    va_end(args);
}

static const char *advantage(Pb__CapabilityKey key)
{
    static const char *const texts[] = {
        [PB__CAPABILITY_KEY__CAPABILITY_NONE] = "features",
        [PB__CAPABILITY_KEY__BATTERY] = "battery",
        [PB__CAPABILITY_KEY__CHARGING] = "power supply",
        [PB__CAPABILITY_KEY__KIND] = "kind of device",
        [PB__CAPABILITY_KEY__NETWORK] = "network",
        [PB__CAPABILITY_KEY__RTT_MS] = "latency",
        [PB__CAPABILITY_KEY__VISIBLE] = "visibility",
        [PB__CAPABILITY_KEY__CORES] = "cores",
        [PB__CAPABILITY_KEY__MEMORY_MB] = "memory",
        [PB__CAPABILITY_KEY__PRIORITY] = "priority",
    };
    return (size_t)key < countof(texts) ? texts[key] : "capabilities";
}

struct why_sentence sentence_why_won(const struct fact *grant)
{
    static const char *const texts[] = {
        [WIN_REASON(NONE)] = UNRECORDED,
        [WIN_REASON(ONLY_CANDIDATE)] = "it was the only candidate",
        [WIN_REASON(OLDER)] = "it was the oldest with the best score",
        [WIN_REASON(READY)] = "the others were idle or demoted",
        [WIN_REASON(HANDOFF)] = "the baton was handed to it",
        [WIN_REASON(ROTATION)] = "it was next in turn",
        [WIN_REASON(SAME_DEVICE)] = "it was next on the same device",
    };
    struct why_sentence s = {""};
    if (grant->level == FACT_OF_PARTITION) {
        say(&s, "it had less than its share");
    } else if (grant->announced) {
        say(&s, "its browser elected it");
    } else if (grant->win_reason == WIN_REASON(SCORE)) {
        say(&s, "its score was higher by %u, mostly for its %s",
            grant->win_points, advantage(grant->win_capability));
    } else {
        say(&s, "%s",
            (size_t)grant->win_reason < countof(texts)
                ? texts[grant->win_reason]
                : "the reason is unknown to this release");
    }
    return s;
}

static const char *why_ended(const struct fact *end)
{
    /* A role has a session of its own, which a tab also closes to withdraw. */
    if (end->level == FACT_OF_ROLE && end->end_reason == END_REASON(CLOSED)) {
        return end->announced ? "its browser ended the term"
                              : "it was closed, or withdrew";
    }
    /* A relay also closes the lease of a worker that has fallen silent. */
    if (end->level == FACT_OF_PARTITION &&
        end->cause == PB__CAUSE__CAUSE_GRACE &&
        end->end_reason == END_REASON(CLOSED)) {
        return "it didn't return in time";
    }
    if (end->end_reason != END_REASON(NONE)) {
        return end_reason_text(end->end_reason);
    }
    if (end->previous_session == end->session) {
        return "it went on under a new epoch";
    }
    if (end->cause == PB__CAUSE__CAUSE_EXPIRED ||
        end->cause == PB__CAUSE__CAUSE_GRACE) {
        return "its lease had ended";
    }
    return UNRECORDED;
}

struct why_sentence sentence_why_ended(const struct fact *end)
{
    struct why_sentence s = {""};
    say(&s, "%s%s", why_ended(end),
        end->follows_outage ? ", perhaps because of the cluster's outage" : "");
    return s;
}

struct why_sentence sentence_of_outage(const struct fact *f)
{
    struct why_sentence s = {""};
    say(&s, "%s",
        f->restored ? "The history ends here, because the cluster was later "
                      "restored to "
                      "this state. What happened until the restore is unknown."
                    : "The cluster was last known to work. In the outage that "
                      "followed, leaders stopped their work when their leases "
                      "ran out.");
    return s;
}

static void say_resumed(struct why_sentence *s, const struct fact *f)
{
    const struct span_text length = span_text(f->wall_ms - f->outage_from_ms);
    say(s,
        f->restored ? "The cluster was restored to its state of %s earlier."
                    : "The cluster worked again after an outage of up to %s.",
        length.text);
}

static void say_origin(struct why_sentence *s, const struct fact *f)
{
    static const char *const ways[] = {
        [PB__TRANSPORT__TRANSPORT_NONE] = "",
        [PB__TRANSPORT__TRANSPORT_WEBSOCKET] = " by WebSocket",
        [PB__TRANSPORT__TRANSPORT_HTTP] = " by the HTTP fallback",
        [PB__TRANSPORT__TRANSPORT_SOCKET_IO] = " by Socket.IO",
        [PB__TRANSPORT__TRANSPORT_HTTP_API] = " by the HTTP API",
        [PB__TRANSPORT__TRANSPORT_LIBBATON] = " by libbaton",
    };
    say(s, "%s",
        (size_t)f->transport < countof(ways) ? ways[f->transport] : "");
    if (f->text[0] != '\0') {
        say(s,
            session_transport_is_relayed(f->transport) ? " to the relay %s"
                                                       : " (%s)",
            f->text);
    }
    say(s, "%s.", f->observer ? ", as an observer" : "");
}

static void say_closed(struct why_sentence *s, const struct fact *f)
{
    say(s, " %s: %s.",
        f->cause == PB__CAUSE__CAUSE_GRACE ? "didn't return in time" : "left",
        sentence_why_ended(f).text);
    if (f->states_abandoned != 0) {
        say(s, " It stopped without passing on the state of %u partition%s.",
            f->states_abandoned, f->states_abandoned == 1 ? "" : "s");
    }
    if (f->states_lost != 0) {
        say(s, " The cluster couldn't keep the state of %u partition%s.",
            f->states_lost, f->states_lost == 1 ? "" : "s");
    }
}

static void say_detached(struct why_sentence *s, const struct fact *f)
{
    if (f->end_reason == END_REASON(CLOSED)) {
        say(s, " stopped, but kept its session for a restart.");
    } else {
        say(s, " was cut off: %s.", sentence_why_ended(f).text);
    }
}

static void say_discarded(struct why_sentence *s, const struct fact *f)
{
    if (f->cause == PB__CAUSE__CAUSE_REPLACED) {
        say(s, " closed after its term had ended, so its state was discarded.");
    } else {
        say(s,
            " was the last session of %s. With no successor, the state was "
            "discarded.",
            f->baton);
    }
}

static void say_grant(struct why_sentence *s, const struct fact *f)
{
    const bool as_backup = f->level != FACT_OF_PARTITION && !f->announced &&
                           (f->reason == PB__GRANT_REASON__GRANT_SUCCESSION ||
                            f->reason == PB__GRANT_REASON__GRANT_RESIGNED);
    say(s, "%s began to lead %s: %s.", as_backup ? ", the backup," : "",
        f->baton, sentence_why_won(f).text);
    if (f->waits) {
        say(s, " Its work had to wait for the former holder.");
    }
    if (f->states_lost != 0) {
        say(s, " The previous state was lost: it had expired, or didn't fit.");
    }
}

static const char *why_refused(Pb__Cause cause)
{
    if (cause == PB__CAUSE__CAUSE_DECLINED) {
        return "it declined";
    }
    if (cause == PB__CAUSE__CAUSE_LAPSED) {
        return "it didn't answer in time";
    }
    return cause == PB__CAUSE__CAUSE_GONE ? "it couldn't lead any more"
                                          : "another change came first";
}

struct why_sentence sentence_of_fact(const struct fact *f, const char *who)
{
    struct why_sentence s = {""};
    say(&s, "%s", who);
    switch (f->kind) {
    case FACT_OPENED:
    case FACT_ATTACHED:
        say(&s, f->kind == FACT_OPENED ? " connected" : " reconnected");
        say_origin(&s, f);
        break;
    case FACT_DETACHED:
        say_detached(&s, f);
        break;
    case FACT_CLOSED:
        say_closed(&s, f);
        break;
    case FACT_BATON:
        say_grant(&s, f);
        break;
    case FACT_FORMER_STOPPED:
        say(&s, " could begin its work for %s: the former holder%s.", f->baton,
            f->cause == PB__CAUSE__CAUSE_LAPSED ? "'s right had run out"
                                                : " had stopped");
        break;
    case FACT_HANDOFF_FAILED:
        say(&s, " was offered %s, but %s.", f->baton, why_refused(f->cause));
        break;
    case FACT_DEMOTED:
        say(&s, " was demoted%s%s%s%s", f->actor[0] != '\0' ? " by " : "",
            f->actor, f->text[0] != '\0' ? ": " : "", f->text);
        if (f->rtt_ms != 0) {
            say(&s, ", with a round-trip time (RTT) of about %u ms or more",
                f->rtt_ms);
        }
        say(&s, ".");
        break;
    case FACT_WORK_FAILED:
        say(&s, " reported that its work%s%s keeps failing, and paused it.",
            f->baton[0] != '\0' ? " for " : "", f->baton);
        break;
    case FACT_STATE_DISCARDED:
        say_discarded(&s, f);
        break;
    case FACT_FORGOTTEN:
        say(&s, "Everything before this was erased (baton forget).");
        break;
    case FACT_OUTAGE:
        say_resumed(&s, f);
        break;
    case FACT_RUN:
        say(&s, "%s", f->text);
        break;
    case FACT_IS_OPEN:
    case FACT_LEADS:
        break;
    }
    return s;
}

static bool is_goodbye(Pb__EndReason reason)
{
    return reason == END_REASON(CLOSED) || reason == END_REASON(FROZEN) ||
           reason == END_REASON(CRASHED);
}

struct why_sentence sentence_of_loss(const struct fact *f, const char *who,
                                     bool follows)
{
    struct why_sentence s = {""};
    say(&s, "%s%s stopped leading %s", follows ? "So " : "", who, f->baton);
    if (!follows) {
        say(&s, ": %s", sentence_why_ended(f).text);
    }
    if (f->cause == PB__CAUSE__CAUSE_LAPSED) {
        say(&s, ", and it didn't yield in time");
    }
    say(&s, ".");
    if (!f->announced) {
        say(&s, "%s", f->session == 0 ? " No candidate was left." : "");
    } else if (!is_goodbye(f->end_reason)) {
        say(&s, " It may have gone on offline.");
    }
    if (f->states_abandoned != 0) {
        say(&s, " It stopped without passing on the state that it was given.");
    }
    if (f->states_lost != 0 && f->session == 0) {
        say(&s, " The cluster couldn't keep the state for a later holder.");
    }
    return s;
}

uint32_t sentence_states_lost(const struct fact *f, bool is_loss)
{
    if (f->kind == FACT_STATE_DISCARDED) {
        return 1;
    }
    if (f->kind != FACT_BATON) {
        return f->states_lost + f->states_abandoned;
    }
    return is_loss
               ? f->states_abandoned + (f->session == 0 ? f->states_lost : 0)
               : f->states_lost;
}
