/* The used fields of proto/baton/v1/relay.proto, by message. */

export const TAB_FRAME = {
  id: 1,
  correlation: 2,
  hello: 3,
  echo: 4,
  open: 5,
  update: 6,
  leave: 7,
  yielded: 9,
  resign: 10,
  token: 13,
};
export const HELLO = { token: 3, tabs: 5 };
export const ECHO = { tabs: 2 };
export const OPEN = {
  observer: 4,
  session: 5,
  secret: 6,
  idle: 7,
  device: 9,
  user: 10,
  slot: 12,
  perDevice: 14,
};
export const UPDATE = {
  setObserver: 5,
  observer: 6,
  setIdle: 9,
  device: 10,
  user: 11,
};
export const RESIGN = { toDevice: 4 };
export const TOKEN = { token: 1 };

export const RELAY_FRAME = {
  re: 1,
  welcome: 6,
  ping: 7,
  state: 8,
  grant: 10,
  revoke: 11,
};
export const WELCOME = { device: 5 };
export const PING = { echoes: 2, right: 3 };
export const STATE = { session: 2 };
export const GRANT = { right: 4, echoes: 5, idle: 7 };
export const REVOKE = { deadline: 4 };

/** Messages about a tab begin with it; those about a baton have all three. */
export const ABOUT = { tab: 1, level: 2, epoch: 3 };
