// Each device is another user, and the login lets all of them into all boards.
export const claims = ({ laptop, phone }, device) => ({
  sub: device == laptop ? "alice" : device == phone ? "bob" : "carol",
  baton_rooms: { "board-*": ["read", "write", "send", "lead"] },
});

export const panes = ({ laptop, phone }) => [
  { title: "Alice", url: laptop.url, device: laptop },
  { title: "Bob", url: phone.url, device: phone },
];
