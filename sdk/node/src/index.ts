export { Baton, type Group, Room } from "./client.js";
export { BatonError, TermEnded } from "./errors.js";
export * from "./sign.js";
export type * from "./types.js";
