/* How long a device waits, and how much it holds. */

/* Pauses between attempts to connect: the first one, the longest one, and the
 * longest one if the relay is busy or refuses the token. */
export const FIRST_MS = 300;
export const LONGEST_MS = 5_000;
export const LONGEST_BUSY_MS = 20_000;
/* While the prober reaches no relay, pauses are so much longer, so that the
 * browser doesn't delay the attempt that counts. */
export const DOWN_MS = 10_000;
/* Deadlines of an attempt to connect. Only slow networks need the longer one,
 * so the first retries end soon: an attempt that began while the network was
 * down may never succeed. */
export const CONNECT_MS = 10_000;
export const RECONNECT_MS = 4_000;
/* After so many failures, each attempt gets the longer one again, because any
 * relay may be the only one that works. */
export const HURRIED = 3;
/* The deadline once several attempts have timed out. TCP, TLS and HTTP
 * take a round trip each, so it allows for round trips of more than 5 s. */
export const SLOW_CONNECT_MS = 20_000;
/* Deadline for an answer on a connection that may be dead. A slow link gets two
 * round trips instead. */
export const PROBE_MS = 2_000;
/* The limit for those two round trips. A longer one more likely shows that the
 * page was frozen while it measured. */
export const SLOW_PROBE_MS = 8_000;
/* With more unsent bytes, the network is slow, so requests wait. */
export const BUFFER_BYTES = 262_144;
/* The relay accepts the messages of ten seconds at once. Half of that is kept
 * for messages that can't wait, and for a network that delays messages and then
 * delivers them together. */
export const BURST_MS = 5_000;
export const PACE_MS = 20;
/* The priority of most requests in the outbox. Lower ones don't wait for a slow
 * link. */
export const NORMAL = 2;
/* Waiting requests of one tab, in one lane of the outbox. */
export const HELD_MAX = 1_000;
/* Tabs in a hello. More might not fit into one frame. */
export const HELLO_TABS = 200;
/* A device whose token was accepted before stops after so many refused tokens
 * in a row, with growing pauses between them. While a login service replaces
 * its key, it may still issue tokens with the old one. */
export const REFUSALS = 8;
/* The same for its first connection, for which connect() waits. */
export const FIRST_REFUSALS = 3;
/* A goodbye that wasn't sent is void after this time: its session has ended. */
export const WILL_MS = 15_000;
/* A closed tab's goodbye may arrive so long after its lock. */
export const BYE_MS = 20;
/* If a tab has announced its end (tab/liveness.ts), the host waits up to so many
 * times as long for its state. */
export const CLOSING_WAITS = 10;
/* The relay closes a connection that sends two tokens within two seconds. */
export const TOKEN_GAP_MS = 2_100;
/* No renewal is planned for sooner than this. */
export const RENEWAL_MS = 3_000;
export const TIMER_MAX_MS = 2 ** 31 - 1;
/* The priority of a tab that is chosen only if there's no other candidate. It's
 * a weight and no exclusion, so that two reluctant devices don't pass the baton
 * back and forth. */
export const LAST_RESORT = -100;
