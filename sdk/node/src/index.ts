export { Baton } from "./client.js";
export { BatonError, HeldError, TermEnded } from "./errors.js";
export { type Group, Room } from "./group.js";
export {
  checkWebhook,
  type Claims,
  type SigningKey,
  signToken,
} from "./sign.js";
export type * from "./types.js";
