/* reasons.h - the public names of EndReason, WinReason and Transport
 * (types.proto), as JSON, logs and libraries show them.
 *
 * All results are static. The value 0 gives "", and a value of a later release
 * gives "unknown". docs/operate/why.md lists the names.
 *
 * A tab can see a more specific reason than the history records: removing a
 * `lead` callback aborts with `idle`, but is recorded as `closed` or
 * `resigned`. A tab with `per: "device"` may go on leading offline after its
 * term is recorded as `closed`. A partition's function that throws is restarted
 * within the same term, so the history doesn't show the failure. */
#ifndef DOMAIN_REASONS_H
#define DOMAIN_REASONS_H

#include "baton/v1/types.pb-c.h"
#include "util/base.h"

/* END_REASON(SILENT) */
#define END_REASON(name) PB__END_REASON__END_##name
#define WIN_REASON(name) PB__WIN_REASON__WIN_##name

/* The message of a grant that libbaton reports to a relay a second time. */
#define GRANT_REPEATED "repeated"

/* "token_revoked" */
const char *end_reason_name(Pb__EndReason reason);
/* The inverse; END_NONE for any other text, or NULL. */
Pb__EndReason end_reason_find(const char *name);
/* Why such a grant ends the term of a living holder; END_NONE: the grant alone
 * doesn't tell. */
Pb__EndReason end_reason_of_grant(Pb__GrantReason reason);
/* A clause about the session: "its token was revoked". */
const char *end_reason_text(Pb__EndReason reason);
/* "only_candidate" */
const char *win_reason_name(Pb__WinReason reason);
/* "websocket" */
const char *session_transport_name(Pb__Transport transport);

/* True if a relay holds such a session on its own lease. */
static inline bool session_transport_is_relayed(Pb__Transport transport)
{
    return transport >= PB__TRANSPORT__TRANSPORT_WEBSOCKET &&
           transport <= PB__TRANSPORT__TRANSPORT_HTTP_API;
}

/* The text of the event DEMOTED if the session's round trip was too long. */
#define DEMOTED_FOR_RTT "unresponsive"

#endif
