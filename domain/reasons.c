#include "domain/reasons.h"

#include <string.h>

static const struct {
    char name[16];
    char text[80];
} end_reasons[] = {
    [END_REASON(CLOSED)] = {"closed", "it was closed"},
    [END_REASON(DISCONNECTED)] =
        {"disconnected",
         "its connection broke without a goodbye (a crash, or a lost network)"},
    [END_REASON(SILENT)] =
        {"silent",
         "it stopped answering (a crash, a hang, sleep, or a dead network)"},
    [END_REASON(FROZEN)] = {"frozen", "the browser froze the page"},
    [END_REASON(TOKEN_REVOKED)] = {"token_revoked", "its token was revoked"},
    [END_REASON(
        TOKEN_EXPIRED)] = {"token_expired",
                           "its token expired, and no valid one followed"},
    [END_REASON(SLOW)] = {"slow",
                          "it read too slowly, so its relay disconnected it"},
    [END_REASON(
        RATE_LIMITED)] = {"rate_limited",
                          "it sent too much, so its relay disconnected it"},
    [END_REASON(REFUSED)] =
        {"refused",
         "its relay refused it (an invalid frame, or no permission)"},
    [END_REASON(REPLACED)] = {"replaced",
                              "a newer session or connection replaced it"},
    [END_REASON(REMOVED)] = {"removed", "its user was removed from the room"},
    [END_REASON(FORGOTTEN)] = {"forgotten", "its user or group was erased"},
    [END_REASON(RELAY_STOPPED)] = {"relay_stopped", "its relay was stopped"},
    [END_REASON(RELAY_LOST)] = {"relay_lost",
                                "its relay crashed, hung, or lost the cluster"},
    [END_REASON(RELAY_BUSY)] = {"relay_busy",
                                "its relay was too busy to serve it"},
    [END_REASON(LEASE_EXPIRED)] =
        {"lease_expired",
         "its lease expired (a crash, a hang, or no way to the cluster)"},
    [END_REASON(MOVED)] = {"moved", "its namespace moved to another cluster"},
    [END_REASON(FINISHED)] = {"finished", "its command finished"},
    [END_REASON(FAILED)] = {"failed", "its work failed"},
    [END_REASON(RESIGNED)] = {"resigned", "it resigned"},
    [END_REASON(HANDOFF)] = {"handoff", "it was asked to hand over"},
    [END_REASON(OUTRANKED)] = {"outranked", "a better candidate took over"},
    [END_REASON(ROTATION)] = {"rotation", "its turn was over"},
    [END_REASON(DEMOTED)] = {"demoted", "it was demoted"},
    [END_REASON(IDLE)] = {"idle", "it had no work that needs a leader"},
    [END_REASON(CRASHED)] = {"crashed", "it crashed, or was killed"},
    [END_REASON(RESTORED)] =
        {"restored",
         "the cluster was restored; the term may have ended long before"},
    [END_REASON(FORCED)] = {"forced",
                            "an operator or another program ended its term"},
};

const char *end_reason_name(Pb__EndReason reason)
{
    return (size_t)reason < countof(end_reasons) ? end_reasons[reason].name
                                                 : "unknown";
}

Pb__EndReason end_reason_find(const char *name)
{
    for (size_t i = 0; name != NULL && i < countof(end_reasons); i++) {
        const size_t n = strlen(end_reasons[i].name);
        if (strlen(name) == n && memcmp(end_reasons[i].name, name, n) == 0) {
            return (Pb__EndReason)i;
        }
    }
    return END_REASON(NONE);
}

Pb__EndReason end_reason_of_grant(Pb__GrantReason reason)
{
    static const Pb__EndReason ends[] = {
        [PB__GRANT_REASON__GRANT_RESIGNED] = END_REASON(RESIGNED),
        [PB__GRANT_REASON__GRANT_HANDOFF] = END_REASON(HANDOFF),
        [PB__GRANT_REASON__GRANT_BETTER] = END_REASON(OUTRANKED),
        [PB__GRANT_REASON__GRANT_ROTATION] = END_REASON(ROTATION),
        [PB__GRANT_REASON__GRANT_DEMOTION] = END_REASON(DEMOTED),
        [PB__GRANT_REASON__GRANT_IDLE] = END_REASON(IDLE),
    };
    return (size_t)reason < countof(ends) ? ends[reason] : END_REASON(NONE);
}

const char *end_reason_text(Pb__EndReason reason)
{
    return (size_t)reason < countof(end_reasons)
               ? end_reasons[reason].text
               : "the reason is unknown to this release";
}

const char *win_reason_name(Pb__WinReason reason)
{
    static const char names[][16] = {
        [WIN_REASON(ONLY_CANDIDATE)] = "only_candidate",
        [WIN_REASON(SCORE)] = "score",
        [WIN_REASON(OLDER)] = "older",
        [WIN_REASON(READY)] = "ready",
        [WIN_REASON(HANDOFF)] = "handoff",
        [WIN_REASON(ROTATION)] = "rotation",
        [WIN_REASON(SAME_DEVICE)] = "same_device",
    };
    return (size_t)reason < countof(names) ? names[reason] : "unknown";
}

const char *session_transport_name(Pb__Transport transport)
{
    static const char names[][16] = {
        [PB__TRANSPORT__TRANSPORT_WEBSOCKET] = "websocket",
        [PB__TRANSPORT__TRANSPORT_HTTP] = "http",
        [PB__TRANSPORT__TRANSPORT_SOCKET_IO] = "socket_io",
        [PB__TRANSPORT__TRANSPORT_HTTP_API] = "http_api",
        [PB__TRANSPORT__TRANSPORT_LIBBATON] = "libbaton",
    };
    return (size_t)transport < countof(names) ? names[transport] : "unknown";
}
