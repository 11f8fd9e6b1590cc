/* lead() with `slots`, without a relay. Each slot is an election, and the first is
 * the role of that name. A call that holds a slot contends for no other. */
import type { Run } from "../lead/job.js";
import { checkSlots } from "../lead/names.js";
import type { Term } from "../types.js";
import type { Role } from "./role.js";
import type { LocalTabs } from "./tabs.js";

/* No role has a control character in its name. */
const SEPARATOR = "\n";

/** True for the elections of the later slots, which no event shows. */
export const isOfPool = (name: string): boolean => name.includes(SEPARATOR);

/** The tab wins an election for all its calls, but only one of them gets the slot. */
const users = new WeakMap<Role, Term>();

const endOf = ({ signal }: Term) =>
  new Promise((done) => signal.addEventListener("abort", done));

export function leadSlots(
  tabs: LocalTabs,
  name: string,
  run: Run,
  slots: number,
): () => void {
  checkSlots(name, slots);
  const offs = new Map<number, () => void>();
  let refill: ReturnType<typeof setTimeout> | undefined;
  const leave = (except?: number) => {
    offs.forEach((off, slot) => slot != except && offs.delete(slot) && off());
    clearTimeout(refill);
  };
  const electionOf = (slot: number) => (slot ? name + SEPARATOR + slot : name);
  const contend = (slot: number) =>
    tabs.lead(
      electionOf(slot),
      async (term) => {
        const role = tabs.roleOf(`user/${electionOf(slot)}`)!;
        await undefined; // fill() may still be running
        while (!term.signal.aborted && users.get(role)?.right()) {
          await Promise.race([endOf(term), endOf(users.get(role)!)]);
        }
        if (term.signal.aborted) {
          return;
        }
        const ended = () => (refill = setTimeout(fill));
        users.set(role, term);
        leave(slot);
        term.signal.addEventListener("abort", ended);
        try {
          await run(Object.assign(term, { scope: name, slot }));
        } catch (error) {
          // Winning another slot would cut the pause before the retry short.
          term.signal.removeEventListener("abort", ended);
          throw error;
        }
      },
      {},
    );
  const fill = () => {
    for (let slot = 0; slot < slots; slot++) {
      offs.set(slot, offs.get(slot) ?? contend(slot));
    }
  };
  fill();
  return () => leave();
}
