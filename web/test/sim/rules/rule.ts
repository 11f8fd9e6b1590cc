/* The form of a rule. */
import type { World } from "../world.js";

/** Each has its kind ("rule: how it broke"), and the details of this case. */
export type Violations = Generator<[kind: string, details: string], void>;
export type Rule = (world: World) => Violations;

/** Returns the app's value in a key's version or in a message. */
export const valueOf = (json: Uint8Array): string =>
  String.fromCharCode(...json).slice(1, -1);
