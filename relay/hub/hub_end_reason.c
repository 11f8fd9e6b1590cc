#include "relay/hub/hub_end_reason.h"

#include "relay/hub/hub_inner.h"

static const struct {
    Pb__CloseCode code;
    Pb__EndReason reason;
} reasons[] = {
    {PB__CLOSE_CODE__CLOSE_NONE, END_REASON(DISCONNECTED)},
    {PB__CLOSE_CODE__CLOSE_SLOW, END_REASON(SLOW)},
    {PB__CLOSE_CODE__CLOSE_SILENT, END_REASON(SILENT)},
    {PB__CLOSE_CODE__CLOSE_NO_HELLO, END_REASON(SILENT)},
    {PB__CLOSE_CODE__CLOSE_BUSY, END_REASON(RELAY_BUSY)},
    {PB__CLOSE_CODE__CLOSE_RATE, END_REASON(RATE_LIMITED)},
    {PB__CLOSE_CODE__CLOSE_REPLACED, END_REASON(REPLACED)},
    {PB__CLOSE_CODE__CLOSE_DRAINING, END_REASON(RELAY_STOPPED)},
    {PB__CLOSE_CODE__CLOSE_FORGOTTEN, END_REASON(FORGOTTEN)},
    {PB__CLOSE_CODE__CLOSE_REMOVED, END_REASON(REMOVED)},
};

void hub_conn_note_end(struct browser_conn *c, Pb__EndReason reason)
{
    if (conn_is_closing(c)) {
        return;
    }
    c->end_reason = (uint8_t)reason;
    for (struct membership *m = hub_first_member(c); m != NULL; m = m->next) {
        hub_conn_note_end(m->inner, reason);
    }
}

Pb__EndReason hub_conn_end_reason(const struct hub *h,
                                  const struct browser_conn *c)
{
    if (c->end_reason != END_REASON(NONE)) {
        return (Pb__EndReason)c->end_reason;
    }
    /* A relay that stops has asked its clients to disconnect. */
    if (!conn_is_closing(c) && h->drain_ms != 0) {
        return END_REASON(RELAY_STOPPED);
    }
    return hub_end_reason_of_close((Pb__CloseCode)c->closing);
}

Pb__EndReason hub_end_reason(const struct hub *h, hub_conn id)
{
    return hub_conn_end_reason(h, hub_conn_of(h, id));
}

char *hub_conn_why(const struct browser_conn *c, Pb__EndReason reason)
{
    return (char *)(conn_has_feature(c, PB__FEATURE__FEATURE_WHY)
                        ? end_reason_name(reason)
                        : "");
}

Pb__EndReason hub_end_reason_of_close(Pb__CloseCode code)
{
    for (size_t i = 0; i < countof(reasons); i++) {
        if (reasons[i].code == code) {
            return reasons[i].reason;
        }
    }
    return END_REASON(REFUSED);
}

void hub_note_end(struct hub *h, hub_conn id, Pb__EndReason reason)
{
    struct browser_conn *c = hub_conn_of(h, id);
    if (c != NULL) {
        hub_conn_note_end(c, reason);
    }
}
