#include "domain/older_texts.h"

#include <string.h>

static bool contains(const char *text, const char *words)
{
    const size_t text_n = strlen(text);
    const size_t words_n = strlen(words);
    for (size_t at = 0; at + words_n <= text_n; at++) {
        if (memcmp(text + at, words, words_n) == 0) {
            return true;
        }
    }
    return false;
}

static Pb__AlarmKind kind_of_text(const char *text)
{
    /* The first match counts: the alarm about an undecided state also says
     * that the state differs. */
    static const struct {
        const char *words;
        Pb__AlarmKind kind;
    } known[] = {
        {SAYS_QUOTA, PB__ALARM_KIND__ALARM_QUOTA},
        {SAYS_TWO_LEADERS, PB__ALARM_KIND__ALARM_TWO_LEADERS},
        {SAYS_STALE_LEADER, PB__ALARM_KIND__ALARM_STALE_LEADER},
        {SAYS_SETTINGS_DIFFER, PB__ALARM_KIND__ALARM_SETTINGS_DIFFER},
        {SAYS_NOT_FOUNDED, PB__ALARM_KIND__ALARM_NOT_FOUNDED},
        {SAYS_STATE_UNDECIDED, PB__ALARM_KIND__ALARM_STATE_UNDECIDED},
        {SAYS_STATE_DIFFERS, PB__ALARM_KIND__ALARM_QUARANTINED},
        {SAYS_QUARANTINED, PB__ALARM_KIND__ALARM_QUARANTINED},
    };
    for (size_t i = 0; i < countof(known); i++) {
        if (contains(text, known[i].words)) {
            return known[i].kind;
        }
    }
    return PB__ALARM_KIND__ALARM_OTHER;
}

Pb__AlarmKind alarm_kind_in_status(const Pb__StatusResult *status, size_t i)
{
    ASSERT(i < status->n_alarms);
    return i < status->n_alarm_kinds ? status->alarm_kinds[i]
                                     : kind_of_text(status->alarms[i]);
}

Pb__AlarmKind alarm_kind_in_outlook(const Pb__Outlook *outlook, size_t i)
{
    ASSERT(i < outlook->n_alarms);
    return i < outlook->n_alarm_kinds ? outlook->alarm_kinds[i]
                                      : kind_of_text(outlook->alarms[i]);
}

bool member_receives_snapshot(const Pb__MemberState *member)
{
    return member->receives_snapshot || contains(member->note, SAYS_SNAPSHOT);
}
