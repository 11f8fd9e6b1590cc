export { Baton, type Group, Room } from "./client.js";
export { BatonError, HeldError, TermEnded } from "./errors.js";
export {
  checkWebhook,
  type Claims,
  type SigningKey,
  signToken,
} from "./sign.js";
export type * from "./types.js";
