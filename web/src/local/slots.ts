/* lead() with `slots`, without a relay. Each slot is an election, and the first is
 * the role of that name. A tab that holds a slot contends for no other. */
import type { Run } from "../lead/job.js";
import { checkSlots } from "../lead/names.js";
import type { LocalTabs } from "./tabs.js";

/* No role has a control character in its name. */
const SEPARATOR = "\n";

/** True for the elections of the later slots, which no event shows. */
export const isOfPool = (name: string): boolean => name.includes(SEPARATOR);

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
  const contend = (slot: number) =>
    tabs.lead(
      slot ? name + SEPARATOR + slot : name,
      async (term) => {
        await undefined; // fill() may still be running
        if (term.signal.aborted) {
          return;
        }
        const ended = () => (refill = setTimeout(fill));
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
