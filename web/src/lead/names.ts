/* The names of roles, and their slots on the wire. */
import { toUtf8 } from "../bytes.js";
import { failure, oneOf } from "../errors.js";
import type { RoleOptions, AnyTerm, SlotTerm } from "../types.js";
import { INVALID } from "../wire/wire.js";

const RESERVED = ["user", "device", "room", "leader", "backup"];
const NAME_BYTES = 124;
/* A relay takes so many contenders on one connection. */
const SLOTS_MAX = 256;
const PRIORITY_MAX = 100;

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

/** Checks the arguments of lead() for a named role. */
export function checkRole(name: string, options: RoleOptions): void {
  const { per = "user", feature, priority } = options;
  checkRoleName(name);
  oneOf(["user", "device"], "value of `per`", per);
  if (typeof (feature ?? "") != "string") {
    throw failure(INVALID, "`feature` is the name of one feature");
  }
  if (!(Math.abs(priority ?? 0) <= PRIORITY_MAX)) {
    const text = `a priority is from -${PRIORITY_MAX} to ${PRIORITY_MAX}, not ${priority}`;
    throw failure(INVALID, text);
  }
}

export function checkSlots(name: string, slots: number): void {
  if (!name || !Number.isInteger(slots) || slots < 1 || slots > SLOTS_MAX) {
    const text = `lead() needs a name and 1 to ${SLOTS_MAX} slots, not "${name}" and ${slots}`;
    throw failure(INVALID, text);
  }
}

/** The term's slot, for `term_slot`; undefined for "user" and "device". */
export function slotOf(term: AnyTerm): string | undefined {
  const { scope, slot } = term as Partial<SlotTerm>;
  const isNamed = slot != undefined || isRoleName(scope);
  return isNamed ? `${scope}/${slot ?? 0}` : undefined;
}

/** The name that lead() got for this slot. */
export const poolOf = (slot: string): string => slot.replace(/\/\d+$/, "");

/** A relay reports a name in its canonical spelling (docs/reference/names.md). */
export const canonicalName = (name: string): string => name.normalize().trim();

export const isSameName = (a: string, b: string): boolean =>
  a == b || canonicalName(a) == canonicalName(b);

/** A tab has one session in a slot, so it can't contend as a role and as a pool. */
export class NamesInUse {
  readonly #uses = new Set<{ name: string; kind: string }>();

  /** Calls `lead`, and returns a function that ends both that and the use. */
  add(name: string, kind: "role" | "pool", lead: () => () => void): () => void {
    const use = { name: `${name}`, kind };
    for (const other of this.#uses) {
      if (other.kind != kind && isSameName(other.name, use.name)) {
        const text = `this tab calls lead("${name}") with and without \`slots\`: choose one`;
        throw failure(INVALID, text);
      }
    }
    const off = lead();
    this.#uses.add(use);
    return () => {
      this.#uses.delete(use);
      off();
    };
  }
}
