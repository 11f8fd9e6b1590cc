/* The names of roles, and their slots on the wire. */
import { toUtf8 } from "../bytes.js";
import { failure } from "../errors.js";
import type { RoleTerm, SlotTerm } from "../types.js";
import { INVALID } from "../wire/wire.js";

const RESERVED = ["user", "device", "room", "leader", "backup"];
const NAME_BYTES = 124;

export const isRoleName = (name: unknown): boolean =>
  typeof name == "string" &&
  /^[^\p{Cc}\p{Cs}]+$/u.test(name) &&
  toUtf8(name).length <= NAME_BYTES &&
  !RESERVED.includes(name);

export function checkRoleName(name: unknown): void {
  if (!isRoleName(name)) {
    const text = `"${String(name)}" isn't a role's name: use 1 to ${NAME_BYTES} bytes of text, other than ${RESERVED.join(", ")}`;
    throw failure(INVALID, text);
  }
}

/** The term's slot, for `term_slot`; undefined for "user" and "device". */
export function slotOf(term: RoleTerm): string | undefined {
  const { scope, slot } = term as Partial<SlotTerm>;
  const isNamed = slot != undefined || isRoleName(scope);
  return isNamed ? `${scope}/${slot ?? 0}` : undefined;
}

/** The name that lead() got for this slot. */
export const poolOf = (slot: string): string => slot.replace(/\/\d+$/, "");
