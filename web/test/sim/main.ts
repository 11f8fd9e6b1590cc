/* The command line. run.mjs builds and starts it. */
import { parseArgs } from "node:util";

import { FAULTS } from "./faults.js";
import type { History } from "./history.js";
import { Library } from "./library.js";
import { loggerFor } from "./log.js";
import { planOf } from "./plan.js";
import { shrink, simulate, type Run } from "./simulate.js";

const TOPICS = ["fault", "app", "frame", "storage", "ping", "lock", "channel"];
const SEEDS_SHOWN = 8;
const USAGE = `Usage: node web/test/sim/run.mjs [OPTION...] SEED|FIRST-LAST...

Runs the seeds, and groups their failures. A single seed prints its log.

  --library FILE   the library under test; default: web/src/client.ts
  --beside FILE    a released library, which tabs load until their browser's upgrade
  --roles          adds named roles, and clients without a URL
  --bursts         adds many writes and messages at once, contended updates, and cursors
  --slow-apps      with --roles: some local terms begin with a task that blocks for seconds
  --no-locks       the browsers have no Web Locks, as without HTTPS; add --without busy-disk
  --webkit         the browsers name WebKit, where a paused tab holds up storage;
                   add --without freeze-for-good
  --without A,B    skips these faults; a seed's other steps stay
  --only A,B       draws only these faults, or "none"
  --kind TEXT      counts only failures whose kind has this text
  --seconds N      begins no further seed after this time
  --shrink         first drops each step that the seed's first failure doesn't need
  --isolated       gives each tab its own classes: slower, with the same results
  --log A,B        "all", "none", or some of ${TOPICS}; default: the first four

Faults: ${Object.keys(FAULTS).join(" ")}`;

function refuse(why: string): never {
  console.error(`${why}\n\n${USAGE}`);
  process.exit(2);
}

function readArguments() {
  const text = { type: "string" } as const;
  const flag = { type: "boolean" } as const;
  try {
    return parseArgs({
      allowPositionals: true,
      options: {
        library: text,
        beside: text,
        without: text,
        only: text,
        kind: text,
        seconds: text,
        log: text,
        shrink: flag,
        webkit: flag,
        roles: flag,
        bursts: flag,
        "slow-apps": flag,
        "no-locks": flag,
        isolated: flag,
      },
    });
  } catch (error) {
    refuse((error as Error).message);
  }
}

function namesIn(list: string, known: string[]): string[] {
  const names = list == "all" ? known : list == "none" ? [] : list.split(",");
  return names.map((name) =>
    known.includes(name) ? name : refuse(`"${name}" is unknown.`),
  );
}

function seedsIn(range: string): number[] {
  const [, first, last = first] =
    /^(\d+)(?:-(\d+))?$/.exec(range) ?? refuse(`"${range}" is no seed.`);
  return Array.from({ length: +last - +first + 1 }, (_, i) => +first + i);
}

/** Totals, which show that the runs did something, and how often `gap` excused them. */
function countsOf({
  pages,
  calls,
  writes,
  appends,
  clients,
  terms,
  roleTerms,
  roleRequests,
  reportedVacancies,
  waitsForClaims,
  crashedHandOffs,
  repeatedLatest,
  reportedReorderings,
}: History): Record<string, number> {
  return {
    pages: pages.length,
    calls: calls.length,
    "saved writes": writes.filter(({ savedAt }) => savedAt < Infinity).length,
    deliveries: clients.flatMap(({ heard }) => heard).length,
    gaps: clients.flatMap(({ gaps }) => gaps).length,
    terms: terms.length,
    "reported reorderings": reportedReorderings.size,
    ...(options.bursts && {
      "repeats with latest": repeatedLatest.size,
      "confirmed appends": appends.filter(
        ({ call }) => call.outcome == "resolved",
      ).length,
    }),
    ...(options.roles && {
      "terms of roles": roleTerms.length,
      "passed states": roleTerms.filter(({ got }) => got).length,
      "states lost in a crash": crashedHandOffs.size,
      "finished tasks": roleTerms.filter(({ task }) => task == "done").length,
      "interrupted tasks": roleTerms.filter(({ task }) => task == "lost")
        .length,
      "longer leases": roleTerms.filter(({ leaseMs }) => leaseMs).length,
      "reported vacancies": reportedVacancies.size,
      "waits for longer claims": waitsForClaims.size,
      "handled requests": roleRequests.filter(({ handledBy }) => handledBy)
        .length,
    }),
  };
}

const { values: options, positionals } = readArguments();
const seeds = positionals.flatMap(seedsIn);
if (!seeds.length) {
  refuse("Name a seed.");
}
const drawn = namesIn(options.only ?? "all", Object.keys(FAULTS));
const skipped = namesIn(options.without ?? "none", Object.keys(FAULTS));
const topics = namesIn(
  options.log ?? (seeds.length == 1 ? TOPICS.slice(0, 4).join() : "none"),
  TOPICS,
);
const library = new Library(
  "library",
  options.library ?? "web/src/client.ts",
  options.isolated,
);
const released = options.beside
  ? new Library("released", options.beside, options.isolated)
  : undefined;
const counted = ({ failures }: History) =>
  failures.filter(({ kind }) => kind.includes(options.kind ?? ""));

async function runSeed(seed: number): Promise<History> {
  const plan = planOf(seed, drawn, options.roles, options.bursts).filter(
    ({ name }) => !skipped.includes(name),
  );
  let run: Run = {
    seed,
    plan,
    library,
    released,
    isWebKit: options.webkit,
    hasRoles: options.roles,
    hasSlowApps: options["slow-apps"],
    lacksLocks: options["no-locks"],
  };
  const [failure] = options.shrink ? counted(await simulate(run)) : [];
  if (failure) {
    run = await shrink(run, failure.kind);
    console.log(
      `Seed ${seed} (${failure.kind}) needs: ${run.plan.map(({ name }) => name).join(" ")}`,
    );
  }
  return simulate({
    ...run,
    logger: topics.length ? loggerFor(topics) : undefined,
  });
}

// The run has already recorded such a rejection as uncaught.
process.on("rejectionHandled", () => undefined);

const byKind = new Map<string, { seed: number; details: string }[]>();
const totals: Record<string, number> = {};
const began = process.cpuUsage();
let done = 0;
let failed = 0;
for (const seed of seeds) {
  if (done && process.uptime() > Number(options.seconds ?? Infinity)) {
    break;
  }
  const history = await runSeed(seed);
  done++;
  failed += Math.sign(counted(history).length);
  for (const { kind, details } of counted(history)) {
    byKind.set(kind, [...(byKind.get(kind) ?? []), { seed, details }]);
  }
  for (const [name, count] of Object.entries(countsOf(history))) {
    totals[name] = (totals[name] ?? 0) + count;
  }
}

for (const kind of [...byKind.keys()].sort()) {
  const cases = byKind.get(kind)!;
  console.log(
    `FAILED ${kind} (${cases.length}): ${cases
      .slice(0, SEEDS_SHOWN)
      .map(({ seed }) => seed)
      .join(" ")}`,
  );
  console.log(`    ${cases[0].details}`);
}
const { user, system } = process.cpuUsage(began);
console.log(
  `${failed} of ${done} seeds failed, at ${Math.round((user + system) / 1000 / done)} ms of processor time each.`,
);
console.log(
  `They had ${Object.entries(totals)
    .map(([name, count]) => `${count} ${name}`)
    .join(", ")}.`,
);
process.exitCode = failed ? 1 : 0;
