export { Baton } from "./client.js";
export { BatonError, TermEnded } from "./errors.js";
export { checkWebhook, signToken } from "./sign.js";
export type { Claims, SigningKey } from "./sign.js";
export type * from "./types.js";
