/* The part behind baton.join(); loaded only if needed.
 *
 * A room is a group like a user's, so a second Tab and a second Host serve it,
 * with all their promises. Their link and their socket pass through the first
 * pair:
 *
 *    page                               host
 *    Room (room.ts)
 *      Tab <- link (page.ts) ->         Host (memberships.ts)
 *               |                         | socket (socket.ts)
 *    the page's Tab <-------------->    the device's Host <---> relay
 *
 * Both ends are in one file, so that a tab in a room can become the host while
 * the relay that serves the library is gone. */
export { Memberships } from "./memberships.js";
export { join } from "./page.js";
