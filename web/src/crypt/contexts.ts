/* The contexts that bind encrypted bytes to their use. Each begins with the
 * group: "namespace/user", or a room's. docs/reference/encryption.md lists them. */
import type { TabSend } from "../wire/wire.js";
import type { Context } from "./keyring.js";

/** A varint's value. */
const numberOf = (bytes: Uint8Array): string =>
  `${bytes.reduceRight((sum, byte) => sum * 128n + BigInt(byte & 127), 0n)}`;

export const valueAt = (group: string, key: string): Context => [
  group,
  "value",
  key,
];

export const termAt = (group: string, slot = ""): Context => [
  group,
  "term",
  slot,
];

/** A write in the device's own storage, whose user may still be a guess. */
export const storedAt = (key: string): Context => ["", "stored", key];

export function messageAt(
  group: string,
  message: Pick<TabSend, "id" | "request" | "answers" | "failed" | "kind">,
): Context {
  const { id = 0, request, answers, failed, kind = "" } = message;
  // In the order in which the receiver tells them apart.
  if (answers) {
    return [group, failed ? "thrown" : "result", numberOf(answers), kind];
  }
  return request
    ? [group, "request", numberOf(request), kind]
    : [group, "message", id, kind];
}
