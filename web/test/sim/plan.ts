/* Draws the steps of a run. Each step has its own random numbers, so a plan stays
 * much the same with another library, or without some of its steps. */
import {
  ACTIONS,
  BURST_ACTIONS,
  open,
  ROLE_ACTIONS,
  type Action,
} from "./actions.js";
import { FAULTS } from "./faults.js";
import { Random } from "./random.js";

export interface Step {
  name: string;
  act: Action;
  seed: number;
  /** These choose the browser and its page, modulo their numbers. */
  browser: number;
  page: number;
  /** The pause before it. A count of tasks aims it into the previous step's work. */
  wait: { ms: number } | { tasks: number };
}

/* Most losses need one of these beside another fault. */
const COMMON_FAULTS = ["reload", "block", "freeze", "offline", "cluster-away"];
/* A run with roles has one of each list. */
const ROLE_FAULTS = [
  ["offline", "silence", "cluster-away"],
  ["block", "freeze", "crash", "reload", "hide"],
];

/** `faults`: the kinds to choose from. A run has only a few, but has them often. */
export function planOf(
  seed: number,
  faults: string[],
  hasRoles = false,
  hasBursts = false,
): Step[] {
  const actions = {
    ...ACTIONS,
    ...(hasRoles && ROLE_ACTIONS),
    ...(hasBursts && BURST_ACTIONS),
  };
  const weighted = Object.entries(actions).flatMap(([name, [weight]]) =>
    Array<string>(weight).fill(name),
  );
  const random = new Random(~seed);
  const choices = faults.flatMap((name) =>
    COMMON_FAULTS.includes(name) ? [name, name, name] : name,
  );
  const kinds = choices.length
    ? Array.from({ length: 2 + random.below(4) }, () => random.pick(choices))
    : [];
  if (hasRoles) {
    const more = ROLE_FAULTS.map((names) => random.pick(names));
    kinds.push(...more.filter((name) => faults.includes(name)));
  }
  const steps: Step[] = [1, 0, random.pick([0, 0, 2])].map((browser) => ({
    name: "open",
    act: open,
    seed: random.uint32(),
    browser,
    page: 0,
    wait: { ms: random.scaled(0.1, 500) },
  }));
  const warmUpMs = random.pick([10, 4000, 4000]);
  const count = 15 + random.below(20);
  for (let i = 0; i < count; i++) {
    const isFault = random.chance(0.3) && kinds.length > 0;
    const name = random.pick(isFault ? kinds : weighted);
    const aimed = i > 0 && random.chance(isFault ? 0.6 : 0.2);
    const { browser, page } =
      aimed && random.chance(0.8)
        ? steps.at(-1)!
        : { browser: random.pick([0, 0, 1, 2]), page: random.below(12) };
    const wait = aimed
      ? { tasks: Math.floor(random.scaled(1, 60)) }
      : { ms: i ? random.scaled(30, 5000) : warmUpMs };
    steps.push({
      name,
      act: isFault ? FAULTS[name] : actions[name][1],
      seed: random.uint32(),
      browser,
      page,
      wait,
    });
  }
  return steps;
}
