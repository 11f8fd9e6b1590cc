// Runs the browser's scenarios: real pages, with a cluster, two relays and the
// fenced counter.
//
//   node tests/browser/run.mjs [OPTION...] [NAME...]
//
//   --browser B  chromium (the default), firefox, webkit or all
//   --few        only those that every run of the tests needs in each browser
//   --full       repeats each scenario as often as tests/bench/README.md needs it
//   --docs       --full, and writes the figures to that page
//   --jobs N     so many browsers at once, at most
//   --list
//
// Each scenario writes build/browser/B/NAME.json (B/short/ without --full), in
// ms: {scenario, rows: [{title, bound, n, p50, p95, p99, max}], violations}.
//
// A violation fails the scenario. An exceeded bound fails it only with --full,
// because a few samples on a busy machine prove nothing.
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { parseArgs } from "node:util";

import { BROWSERS } from "./browsers.mjs";
import { unanswered } from "./driver.mjs";
import { eventually, Lab, quantile } from "./lab.mjs";
import { Stage } from "./stage.mjs";
import { writeTable } from "./table.mjs";

const { values: options, positionals: wanted } = parseArgs({
  options: {
    browser: { type: "string", default: "chromium" },
    few: { type: "boolean", default: false },
    docs: { type: "boolean", default: false },
    jobs: { type: "string", default: "3" },
    full: { type: "boolean", default: false },
    list: { type: "boolean", default: false },
  },
  allowPositionals: true,
});
options.full ||= options.docs;

const SERVERS_MS = 60000;
/* Several times as long as the slowest scenario takes on a busy machine. */
const SCENARIO_MS = options.full ? 60 * 60000 : 10 * 60000;

const folder = new URL("scenarios/", import.meta.url);
const scenarios = [];
for (const file of readdirSync(folder).sort()) {
  const { default: scenario } = await import(new URL(file, folder));
  scenarios.push({ name: file.replace(/\.mjs$/, ""), ...scenario });
}
const chosen = scenarios.filter(
  ({ name, everywhere }) =>
    (everywhere || !options.few) &&
    (wanted.length === 0 || wanted.some((word) => name.includes(word))),
);
const engines = Object.keys(BROWSERS).filter((name) =>
  [name, "all"].includes(options.browser),
);

/** Summarizes samples as a row of the table. */
function figures(title, samples, bound) {
  const all = { title, bound, n: samples.length };
  return samples.length === 0
    ? all
    : {
        ...all,
        p50: quantile(samples, 0.5),
        p95: quantile(samples, 0.95),
        p99: quantile(samples, 0.99),
        max: Math.max(...samples),
      };
}

/**
 * Combines the results of a scenario for tables and tests. `more`: additional
 * rows.
 */
function summary({ name, title, bound }, { samples = [], more = [] }) {
  const rows = [
    figures(title, samples, bound),
    ...more.map(({ title, samples, bound, note }) => ({
      ...figures(title, samples, bound),
      note,
    })),
  ];
  const late = rows.filter((row) => options.full && row.p99 > row.bound);
  return {
    scenario: name,
    rows,
    violations: late.map(
      (row) => `${row.title}: p99 of ${row.p99} ms is above ${row.bound} ms`,
    ),
  };
}

/** Rejects if `work` hangs, and names what the browsers haven't answered. */
function inTime(work) {
  let timer;
  const late = new Promise((_, fail) => {
    timer = setTimeout(() => {
      const commands = unanswered(SCENARIO_MS / 2).join(", ") || "none";
      const text = `no end within ${SCENARIO_MS} ms; unanswered: ${commands}`;
      fail(new Error(text));
    }, SCENARIO_MS);
  });
  return Promise.race([work, late]).finally(() => clearTimeout(timer));
}

async function runOne(lab, engine, scenario) {
  const stage = new Stage(lab, scenario.name, engine);
  const note = (error) => stage.violations.push(error.stack);
  let made = {};
  const play = async () => {
    // The previous scenario may have killed some.
    await eventually("all servers are up", () => lab.allUp(), SERVERS_MS);
    made = await scenario.run(stage, { full: options.full });
    const overlaps = await stage.overlaps();
    stage.expect(overlaps === 0, `${overlaps} writes by two leaders at once`);
  };
  await inTime(play()).catch(note);
  await inTime(stage.close()).catch(note);
  const all = summary(scenario, made);
  all.violations.push(...stage.violations);
  return all;
}

/** Prints the result as a line for tests/run.py, and its violations. */
function tell(name, { rows, violations }) {
  const times = rows
    .filter((row) => row.n > 0)
    .map((row) => `n ${row.n}, p50 ${row.p50} ms, p99 ${row.p99} ms`)
    .join("; ");
  const [why = times] = violations;
  const mark = violations.length === 0 ? "ok" : "not ok";
  console.log(`${mark} ${name}: ${why.split("\n")[0]}`);
  violations.forEach((text) => console.log(`    ${text}`));
}

/** Runs the chosen scenarios in one browser, and returns their results. */
async function runAll(lab, engine) {
  const folder = `build/browser/${engine}${options.full ? "" : "/short"}`;
  mkdirSync(folder, { recursive: true });
  const results = new Map();
  const run = async (scenario) => {
    const name = `${engines.length > 1 ? `${engine}/` : ""}${scenario.name}`;
    const lacks = scenario.lacks || BROWSERS[engine].lacks[scenario.needs];
    if (lacks) {
      console.log(`skip ${name}: ${lacks}`);
      results.set(scenario, { ...summary(scenario, {}), skipped: true });
      return;
    }
    const made = await runOne(lab, engine, scenario);
    const text = `${JSON.stringify(made, null, 2)}\n`;
    writeFileSync(`${folder}/${scenario.name}.json`, text);
    results.set(scenario, made);
    tell(name, made);
  };
  // Most scenarios wait most of the time, so they run together. Those that
  // break shared servers run last, alone. With --full, only scenarios that just
  // wait run together.
  const together = chosen.filter(({ breaks, waits }) =>
    options.full ? waits : !breaks,
  );
  // The long ones start first, so that none runs by itself at the end.
  together.sort((a, b) => !a.long - !b.long);
  const alone = chosen.filter((scenario) => !together.includes(scenario));
  const turns = Array.from({ length: Number(options.jobs) }, async () => {
    while (together.length > 0) {
      await run(together.shift());
    }
  });
  await Promise.all(turns);
  for (const scenario of alone) {
    await run(scenario);
  }
  return chosen.map((scenario) => results.get(scenario));
}

/** Writes the browser's column. A scenario that broke off has no figures. */
async function publish(lab, engine, results) {
  const version = await lab.browser(engine).version();
  const rows = results.flatMap(({ rows }) => rows);
  writeTable(engine, version.replace(/(\.\d+)\..*/, "$1"), rows);
}

if (engines.length === 0 || !(options.jobs >= 1)) {
  const names = Object.keys(BROWSERS).join(", ");
  console.error(`--browser takes ${names} or all, and --jobs 1 or more`);
  process.exit(2);
}
if (options.list) {
  chosen.forEach(({ name, title }) => console.log(`${name}  ${title}`));
  process.exit(0);
}
const all = [];
for (const engine of engines) {
  // A new cluster, which doesn't know the users of the last browser.
  const lab = new Lab();
  lab.measures = options.full;
  await lab.start();
  const results = await runAll(lab, engine);
  if (options.docs) {
    await publish(lab, engine, results);
  }
  await lab.stop();
  all.push(...results);
}
const failed = all.filter(({ violations }) => violations.length > 0).length;
const skipped = all.filter(({ skipped }) => skipped).length;
const passed = all.length - failed - skipped;
console.log(`${passed} passed, ${failed} failed, ${skipped} skipped`);
process.exit(failed > 0 ? 1 : 0);
