/* long_right.h - rights to lead that outlast the lease.
 *
 * A relay's tabs share one short lease, and no ordinary right outlasts it. A
 * tab needs more if it is pinged seldom, or if its link is slow. Its session
 * then gets a *long right*, by OpenSession or UpdateSession:
 *
 *   the relay    gives rights of that length, but only while its lease's right
 *                lasts (relay/hub/sessions/hub_right.c)
 *   the cluster  adds that length to each wait for the session as a former
 *                holder (session/election/former.h)
 *
 * Either side may be too old for that. So the cluster confirms the long right
 * in its answer, and lets no client attach the session that doesn't name it. */
#ifndef DOMAIN_LONG_RIGHT_H
#define DOMAIN_LONG_RIGHT_H

/* Proxies commonly close a connection after a minute of silence. */
#define LONG_RIGHT_MAX_MS 60000u

/* The bits of Reply.epoch, for an OpenSession or AttachSession. The second also
 * confirms the long right of an UpdateSession. */
#define SESSION_IS_REOPENED    1u
#define SESSION_HAS_LONG_RIGHT 2u

#endif
