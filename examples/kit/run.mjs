// Runs one example until Ctrl-C, or tests examples with one cluster and one
// browser. ../README.md describes an example's files.
//
//   node examples/kit/run.mjs NAME
//   node examples/kit/run.mjs --test [--full] [--shots FOLDER] [NAME...]
import { existsSync, readdirSync } from "node:fs";
import path from "node:path";
import { parseArgs } from "node:util";

import { Cluster } from "./cluster.mjs";
import { EXAMPLES, linkLibrary } from "./files.mjs";
import { LINES_MAX, linesOf } from "./lines.mjs";
import { Site } from "./site.mjs";

const { values: options, positionals: wanted } = parseArgs({
  options: {
    test: { type: "boolean", default: false },
    full: { type: "boolean", default: false },
    shots: { type: "string" },
  },
  allowPositionals: true,
});
const names = readdirSync(EXAMPLES).filter((name) =>
  existsSync(path.join(EXAMPLES, name, "test.mjs")),
);

async function show(lab, name) {
  const site = await new Site(lab, name, { user: "alice" }).start();
  const url = await site.overview();
  if (url) {
    console.log(`Open ${url} to see its devices side by side.`);
  }
  await site.setup.start?.(site);
  console.log("Ctrl-C ends the example, and removes its data.");
  await new Promise((done) => process.on("SIGINT", done).on("SIGTERM", done));
  await site.stop();
  return true;
}

/** Prints a line for tests/run.py. `run` may return figures as text. */
async function report(title, run) {
  try {
    const figures = await run();
    console.log(`ok ${title}${figures ? `: ${figures}` : ""}`);
    return true;
  } catch (error) {
    console.log(`not ok ${title}: ${error.message.split("\n")[0]}`);
    console.log(error.stack.replace(/^/gm, "    "));
    return false;
  }
}

function isShort(name) {
  const lines = linesOf(path.join(EXAMPLES, name));
  if (lines >= LINES_MAX) {
    throw new Error(`${lines} lines of code, but must stay under ${LINES_MAX}`);
  }
  return `${lines} lines`;
}

async function test(lab, chosen) {
  // Only tests need a browser, and the packages that drive it.
  const { startBrowser } = await import("../../tests/browser/browsers.mjs");
  const browser = startBrowser("chromium", "extension", lab.folder());
  const results = [];
  for (const name of chosen) {
    results.push(await report(`${name} is short`, () => isShort(name)));
    const { default: cases } = await import(`../${name}/test.mjs`);
    for (const [title, run] of Object.entries(cases)) {
      const user = `${name}-${results.length}`;
      const site = new Site(lab, name, { ...options, user, browser });
      const whole = async () => run(await site.start());
      results.push(await report(`${name}, ${title}`, whole));
      await site.stop();
    }
  }
  await browser.close();
  return results.every(Boolean);
}

if (
  wanted.some((name) => !names.includes(name)) ||
  (!options.test && wanted.length !== 1)
) {
  console.error(`usage: ./dev example NAME, one of: ${names.join(", ")}`);
  process.exit(2);
}
linkLibrary();
const lab = new Cluster();
await lab.start();
const good = options.test
  ? await test(lab, wanted.length > 0 ? wanted : names)
  : await show(lab, wanted[0]);
await lab.stop();
process.exit(good ? 0 : 1);
