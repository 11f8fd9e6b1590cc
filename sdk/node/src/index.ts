export { Baton, type Group, Room } from "./client.js";
export * from "./errors.js";
export * from "./sign.js";
export type * from "./types.js";
