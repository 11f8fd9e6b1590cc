// The part of a demo tab that needs no leader: a colour in shared state,
// messages to the user's other devices, and a room with another user.

/**
 * Keeps `state` current, and calls `show` after each change. Returns the tab's
 * actions.
 */
export function share(baton, state, show) {
  const set = (changes) => {
    Object.assign(state, changes);
    show();
  };
  const prefs = baton.state("prefs");
  let room;

  baton.on("status", (status) =>
    set({ online: status.state === "online", relay: status.relay }),
  );
  prefs.on("status", ({ source }) => set({ live: source === "live" }));
  prefs.subscribe("colour", (colour) => set({ colour }));
  baton.on("message", ({ data }) => set({ message: data }));

  return {
    paint: (colour) => prefs.set("colour", colour),
    /** Resolves when a majority of the nodes has stored a write. */
    save: () => prefs.set("saved", Date.now()),
    send(message) {
      set({ message });
      return baton.send("all", message);
    },
    async join(name) {
      room = await baton.join(name);
      room.on("presence", ({ members }) =>
        set({ members: [...new Set(members.map(({ user }) => user))].sort() }),
      );
      // The relay has verified `user`, so no member can pose as another.
      room.on("message", ({ user, data }) =>
        set({ message: { ...data, user } }),
      );
    },
    greet(message) {
      set({ message });
      return room.send("all", message);
    },
  };
}
