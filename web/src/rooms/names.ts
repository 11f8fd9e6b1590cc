/* The names that rooms have on the wire and in storage (domain/room.h). */
import type { Options } from "../types.js";

const DIGITS = 16;
const DEVICE = /@[0-9a-f]{16}$/;
const MEMBER = "baton-member";

/** The user of a member's device. Empty for a backend or another program. */
export const userOf = (device: string): string =>
  DEVICE.test(device) ? device.slice(0, -DIGITS - 1) : "";

/** Removes the namespace from "namespace/user". */
export const bareUser = (user: string): string =>
  user.slice(user.indexOf("/") + 1);

/** Stands for the own device until a relay has named it. */
export const unnamedDevice = (user: string): string =>
  `${bareUser(user)}@${"0".repeat(DIGITS)}`;

/**
 * Gives a room a partition of the store for each user, so that a browser's next user
 * neither reads its stored state nor sends its stored writes.
 */
export const scopeOf = (
  scope: Options["scope"],
  user: string,
  room: string,
): Record<string, string> => ({
  [MEMBER]: user,
  room,
  scope: JSON.stringify(scope ?? ""),
});

/** The user in a result of scopeOf(). Empty for any other scope. */
export const memberOf = (scope: unknown): string =>
  (scope as Record<string, string> | null)?.[MEMBER] ?? "";
