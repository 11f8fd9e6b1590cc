// The page of page.mjs. It draws nothing, so its time is the library's.
import { connect } from "/baton/client.js";

const messages = [];
let members = [];

globalThis.app = {
  /** Returns the milliseconds from connect() until it knows `size` members. */
  async join(token, name, size) {
    const began = performance.now();
    const baton = await connect(`wss://${location.host}`, { token });
    const room = await baton.join(name);
    room.on("message", ({ data }) => messages.push(data));
    await new Promise((done) =>
      room.on("presence", (event) => {
        members = event.members;
        if (members.length == size) {
          done();
        }
      }),
    );
    return performance.now() - began;
  },

  /** Returns the new messages, and the members' activities. */
  take: () => ({
    messages: messages.splice(0),
    activities: Object.fromEntries(
      members
        .map(({ user, devices }) => [user, devices[0].activity])
        .filter(([, activity]) => activity),
    ),
  }),
};
