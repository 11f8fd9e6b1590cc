// The built browser libraries of all releases, for parts.mjs and the tests. The
// repository keeps them, because a source tarball has no history.
//
//   node archive.mjs unpack VERSION FOLDER    writes a release's files
//   node archive.mjs rebuild                  makes the archive from the history
import { execFileSync, spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { brotliCompressSync, brotliDecompressSync } from "node:zlib";

const script = fileURLToPath(import.meta.url);
const ARCHIVE = join(dirname(script), "libraries.json.br");
export const SOURCES = {
  "0.1.0": { commit: "d8ca49f", path: "relay/web" },
  "0.3.0": { commit: "def7b1d", path: "relay/web" },
  "0.4.0": { commit: "e231f8b7", path: "web" },
  // Its other files are for pages of the earlier releases.
  "0.5.0": { commit: "ac6df19c", path: "web", only: ["client.js", "panel.js"] },
};

/** @typedef {Record<string, string>} Files The code, by the file's name. */

/** @returns {Record<string, Files>} by version */
export const libraries = () =>
  JSON.parse(brotliDecompressSync(fs.readFileSync(ARCHIVE)).toString());

/** @type {(version: string, path: string) => string} */
export const releasedFile = (version, path) =>
  String(execFileSync("git", ["show", `${SOURCES[version].commit}:${path}`]));

/** Returns why releasedFile() can't work here, if it can't. */
export const lacksHistory = () =>
  spawnSync("git", ["cat-file", "-e", SOURCES["0.1.0"].commit]).status !== 0 &&
  "this copy lacks the releases' commits: git fetch --unshallow";

/**
 * @param {string} version
 * @param {string} folder
 */
export function unpack(version, folder) {
  fs.mkdirSync(folder, { recursive: true });
  for (const [name, code] of Object.entries(libraries()[version])) {
    fs.writeFileSync(join(folder, name), code);
  }
}

/**
 * Runs a release's own build, with the tools of its lock file.
 * @param {{commit: string, path: string, only?: string[]}} source
 * @returns {Files} those for browsers
 */
function build({ commit, path, only }) {
  const folder = fs.mkdtempSync(join(tmpdir(), "baton-"));
  const [tar, out] = [join(folder, "source.tar"), join(folder, "out")];
  /** @type {(cwd: string, program: string, ...args: string[]) => unknown} */
  const run = (cwd, program, ...args) =>
    execFileSync(program, args, { cwd, stdio: "inherit" });
  try {
    run(
      join(dirname(script), "../.."),
      "git",
      "archive",
      "-o",
      tar,
      commit,
      path,
      "LICENSE",
    );
    run(folder, "tar", "xf", tar);
    run(join(folder, path), "npm", "ci", "--prefer-offline", "--no-audit");
    run(join(folder, path), process.execPath, "build.mjs", out);
    return Object.fromEntries(
      fs
        .readdirSync(out)
        .filter((name) => name.endsWith(".js") && name != "node.js")
        .filter((name) => only?.includes(name) ?? true)
        .sort()
        .map((name) => [name, fs.readFileSync(join(out, name), "utf8")]),
    );
  } finally {
    fs.rmSync(folder, { recursive: true });
  }
}

function rebuild() {
  const built = Object.entries(SOURCES).map(([version, source]) => [
    version,
    build(source),
  ]);
  const text = JSON.stringify(Object.fromEntries(built));
  fs.writeFileSync(ARCHIVE, brotliCompressSync(text));
}

if (process.argv[1] && fs.realpathSync(process.argv[1]) == script) {
  const [command, version, folder] = process.argv.slice(2);
  if (command == "rebuild") {
    rebuild();
  } else if (command == "unpack" && version in SOURCES && folder) {
    unpack(version, folder);
  } else {
    console.error(
      `usage: archive.mjs rebuild | unpack ${Object.keys(SOURCES).join("|")} FOLDER`,
    );
    process.exitCode = 2;
  }
}
