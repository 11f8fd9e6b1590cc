// The steps that build.mjs and pack.mjs share.
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, posix, relative } from "node:path";
import { fileURLToPath } from "node:url";

// Unlike import, this also finds Debian's esbuild, which needs no npm.
const { build, version } = createRequire(import.meta.url)("esbuild");

const here = dirname(fileURLToPath(import.meta.url));
const src = join(here, "src");

/** Sources whose built files have another name, which apps may rely on. */
const BUILT_AS = { "state/types": "state-types" };

/** The built files lie side by side: "lead/slots" becomes "slots". */
const builtName = (source) => BUILT_AS[source] ?? posix.basename(source);

/** The source, such as "lead/slots", that `path` names in the source `from`. */
const imported = (from, path) =>
  posix.join(posix.dirname(from), path).replace(/\.js$/, "");

/**
 * For a file that others bundle or copy. It must not start itself as the
 * worker, and webpack would put a path of its machine there.
 */
export const NO_URL = { define: { "import.meta.url": '""' } };

/**
 * For Node.js, which prints the whole line of an uncaught error, and ignores
 * source maps by default.
 */
export const READABLE = { ...NO_URL, minify: false };

/**
 * Builds `source` as `file`. `external` gets each imported source or package.
 * It returns the path that stays an import, or nothing to include that module.
 */
export async function bundle(source, file, { external, ...more } = {}) {
  const plugin = {
    name: "external",
    setup: (bundler) =>
      bundler.onResolve({ filter: /./ }, ({ path, importer }) => {
        const from = relative(src, importer).replaceAll("\\", "/");
        const name = path.startsWith(".") ? imported(from, path) : path;
        const kept = external?.(name);
        return kept ? { path: kept, external: true } : undefined;
      }),
  };
  return build({
    absWorkingDir: here,
    entryPoints: source && [`src/${source}.ts`],
    outfile: file,
    bundle: true,
    format: "esm",
    target: "es2022",
    platform: source == "node" ? "node" : "browser",
    plugins: [plugin],
    minify: true,
    // Node.js may run the files for browsers, too. Debian 12's lacks the option.
    ...(!version.startsWith("0.17.") && { lineLimit: 200 }),
    loader: { ".css": "text" },
    sourcemap: true,
    logLevel: "warning",
    ...more,
  });
}

/** Builds the files for browsers that need no bundler, and returns their names. */
export async function library(out) {
  const file = (name) => join(out, name);
  await bundle("client", file("client.js"));
  // Pages of older releases load another local.js (released/parts.mjs).
  await bundle("local-client", file("local-client.js"));
  await bundle("panel", file("panel.js"));
  // The same library for a copy under any name: it starts no worker by itself.
  await bundle("client", file("whole.js"), NO_URL);
  return ["client.js", "local-client.js", "panel.js", "whole.js"];
}

/**
 * Writes the types of those sources, and of all that they name. Returns their
 * names. `flags` are the compiler's.
 */
export function declare(out, sources, flags = []) {
  const made = join(out, "types");
  const compiler = join(here, "node_modules/@typescript/native/bin/tsc");
  const only = ["--noEmit", "false", "--emitDeclarationOnly"];
  const folders = ["-p", here, "--outDir", made, "--rootDir", here];
  execFileSync(process.execPath, [compiler, ...only, ...folders, ...flags], {
    stdio: ["ignore", process.stderr, process.stderr],
  });
  const named = new Set(sources);
  for (const source of named) {
    const text = readFileSync(join(made, "src", `${source}.d.ts`), "utf8");
    const flat = text.replace(/"(\.[\w./-]+\.js)"/g, (_, path) => {
      const other = imported(source, path);
      named.add(other);
      return `"./${builtName(other)}.js"`;
    });
    writeFileSync(join(out, `${builtName(source)}.d.ts`), flat);
  }
  rmSync(made, { recursive: true });
  return [...named].map(builtName);
}
