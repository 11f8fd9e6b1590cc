/* The errors of rejected calls. */
import type { BatonError } from "./types.js";
import { INVALID, STATUS_NAMES } from "./wire/wire.js";

/** Why a call can't succeed. `status` is a value of enum Status. */
export interface Refusal {
  status: number;
  message: string;
}

export function failure(status: number, message: string): BatonError {
  const name = STATUS_NAMES[status] ?? `${status}`;
  return Object.assign(new Error(message || name), { status: name });
}

export const errorFrom = ({ status = 0, message = "" }: Partial<Refusal>) =>
  failure(status, message);

/** Throws if the value isn't in the list, with the allowed ones. */
export function oneOf(known: string[], what: string, value: unknown): void {
  if (!value || !known.includes(value as string)) {
    const names = known.filter(Boolean).join(", ");
    throw failure(INVALID, `"${String(value)}" isn't a ${what}: ${names}`);
  }
}
