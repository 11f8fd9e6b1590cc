/* The messages between a page and its Socket.IO server. A tunnel stands for one
 * WebSocket to a relay:
 *
 *    page                    server                  relay
 *      |-- who --------------->|                       |   once
 *      |<------------- user ---|                       |
 *      |-- open -------------->|-- WebSocket --------->|
 *      |<------------- open ---|                       |
 *      |-- frame (hello) ----->|-- with a token ------>|
 *      |<======= frame =======>|<=====================>|
 *      |<------- close ------->|                       |
 *
 * Socket.IO may deliver a message on a later connection, or twice. So each
 * tunnel has a random id, and a page numbers its frames. Frames are base64,
 * because a binary event takes two requests with long polling, and a page that
 * closes may get only the first one out. */

export const EVENT = "baton:tunnel";

export type ToServer =
  | { op: "who" }
  /** `user` chooses nothing: the server refuses unless it's the socket's. */
  | { op: "open"; id: string; user: string }
  | { op: "frame"; id: string; n: number; data: string }
  | { op: "close"; id: string };

export type ToPage =
  /** Empty: the socket has no user. */
  | { op: "user"; id?: undefined; user: string }
  | { op: "open"; id: string }
  | { op: "frame"; id: string; data: string }
  | { op: "close"; id: string; code: number; reason: string };

/** The used values of enum CloseCode (relay.proto), and RFC 6455's. */
export const CLOSE = {
  lost: 1006,
  busy: 4003,
  rate: 4004,
  token: 4101,
  forbidden: 4201,
  protocol: 4202,
  large: 4204,
};
