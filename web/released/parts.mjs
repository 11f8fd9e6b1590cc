// Builds the files that open pages of releases up to 0.4.0 still ask for.
//
// Such a page imports each part at its first use, by a name without a version,
// from the folder of its client.js. So each name gets one file with the code of
// all releases. It needs no second request, which could reach an older relay.
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";

import { libraries } from "./archive.mjs";

// Unlike import, this also finds Debian's esbuild, which needs no npm.
const { build } = createRequire(import.meta.url)("esbuild");

/** @type {(version: string, ...names: string[]) => string} */
const only = (version, ...names) => `export { ${names} } from "${version}";`;

/**
 * Exports a function or class that calls that of one of two releases.
 * @param {string} name
 * @param {string} older the release other than 0.4.0
 * @param {string} isOlder an expression about `args`
 */
const either = (name, older, isOlder) => `
  import { ${name} as ${name}Older } from "${older}";
  import { ${name} as ${name}Newer } from "0.4.0";
  export function ${name}(...args) {
    const chosen = ${isOlder} ? ${name}Older : ${name}Newer;
    return new.target ? new chosen(...args) : chosen(...args);
  }`;

/**
 * Chooses by the argument that is the tab: signOut() came with 0.4.0.
 * @type {(name: string, position?: number) => string}
 */
const byTab = (name, position = 0) =>
  either(name, "0.3.0", `!args[${position}].signOut`);

/* Alarm, Neighbours and shelf's open() of 0.4.0 also do all that 0.3.0 needs. */
const PARTS = {
  "advice.js": [byTab("advise", 3)],
  "alarm.js": [only("0.4.0", "Alarm")],
  "background.js": [only("0.4.0", "equip", "signOut")],
  "beacon.js": [byTab("arm")],
  "calls.js": [byTab("request"), byTab("respond"), byTab("take")],
  "crypt.js": [only("0.4.0", "protect")],
  "local.js": [byTab("lead")],
  "messages.js": [byTab("Messages")],
  "neighbours.js": [
    either("Neighbours", "0.1.0", `args[0].name.startsWith('["baton-4"')`),
  ],
  "passing.js": [byTab("passOn")],
  "queue.js": [only("0.1.0", "put", "empty"), byTab("Queue")],
  "rooms.js": [only("0.4.0", "join", "Memberships")],
  "scout.js": [only("0.3.0", "Scout", "mourn"), only("0.4.0", "equip")],
  "shelf.js": [only("0.4.0", "open")],
  "slots.js": [byTab("lead")],
  "state.js": [byTab("open")],
  "trust.js": [only("0.4.0", "keyed")],
};

/* Pages of later releases speak today's PROTOCOL, so they use today's worker. */
const WORKERS = ["0.1.0", "0.3.0", "0.4.0"];

/** @type {(code: string) => string} */
const withoutMap = (code) => code.replace(/^\/\/# sourceMappingURL=.*/m, "");

/**
 * Resolves a version to that release's part. Imports of other parts remain.
 * @type {(codeOf: (version: string) => string) => import("esbuild").Plugin}
 */
const versions = (codeOf) => ({
  name: "versions",
  setup(bundler) {
    bundler.onResolve({ filter: /./ }, ({ path }) =>
      path.startsWith(".")
        ? { path, external: true }
        : { path, namespace: "release" },
    );
    bundler.onLoad({ filter: /./ }, ({ path }) => ({ contents: codeOf(path) }));
  },
});

/**
 * Writes the parts, and the workers that src/host/released.ts loads.
 * @param {string} out the folder of today's client.js
 * @returns {Promise<string[]>} the files' names
 */
export async function releasedParts(out) {
  const released = libraries();
  for (const [name, lines] of Object.entries(PARTS)) {
    await build({
      stdin: { contents: lines.join("\n") },
      outfile: join(out, name),
      bundle: true,
      format: "esm",
      target: "es2022",
      minify: true,
      plugins: [versions((version) => withoutMap(released[version][name]))],
      logLevel: "warning",
    });
  }
  const workers = WORKERS.map((version) => {
    const name = `worker-${version}.js`;
    writeFileSync(join(out, name), withoutMap(released[version]["client.js"]));
    return name;
  });
  return [...Object.keys(PARTS), ...workers];
}
