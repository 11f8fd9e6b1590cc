/* The part of useLeader() that React and Vue share. */
import type { Baton, RoleOptions, RoleTerm, Room } from "../types.js";

type Run = (term: RoleTerm) => unknown;

interface Wish {
  /** undefined: the room's own leader. */
  name?: string;
  run?: Run;
  options?: RoleOptions;
}

/** Reads the arguments that follow the client or room. */
export function wishOf(given: unknown[]): Wish {
  const [name, run, options] =
    typeof given[0] == "string" ? given : [undefined, ...given];
  return { name, run, options } as Wish;
}

/** For a hook without a function. It has nothing to prepare for `warm`. */
export const justLead: Run = (term) => term.ready();

/**
 * Calls lead(), and `show` whenever the tab may have begun or ceased to lead.
 * Returns a function that ends this.
 */
export function contend(
  source: Baton | Room,
  { name, run = justLead, options }: Wish,
  show: (leading: RoleTerm | undefined) => void,
): () => void {
  let newest: RoleTerm | undefined;
  const look = () =>
    show(newest?.epoch && !newest.signal.aborted ? newest : undefined);
  const watched: Run = (term) => {
    newest = term;
    term.signal.addEventListener("abort", look);
    look();
    return run(term);
  };
  const end =
    name == undefined && "leave" in source
      ? source.lead(watched, options)
      : (source as Baton).lead(name!, watched, options);
  // Warm code gets its term before the tab leads.
  const off = options?.warm
    ? source.stores.leader(name).subscribe(look)
    : undefined;
  return () => {
    off?.();
    end();
  };
}
