/* Gets the npm package as its users do: from a clean clone, into an empty
 * folder outside of the repository. */
import { execFile } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { promisify } from "node:util";

// Bundlers report real paths.
export const temporary = fs.realpathSync(
  fs.mkdtempSync(join(tmpdir(), "baton-package-")),
);
export const clone = join(temporary, "clone");
export const app = join(temporary, "app");
/** By `npm install git+file://...`. */
export const installed = join(app, "node_modules/@baton/client");
/** By `npm pack` in web/. */
export const packed = join(temporary, "package");

export const tool = (name: string): string => resolve("web/node_modules", name);

export const run = (cwd: string, program: string, ...given: string[]) =>
  promisify(execFile)(program, given, {
    cwd,
    encoding: "utf8",
    maxBuffer: 2 ** 24, // a bundle with React has over a MiB
  });

/** The paths of all files below a folder. */
export const filesIn = (folder: string): string[] =>
  (fs.readdirSync(folder, { recursive: true }) as string[])
    .filter((path) => fs.statSync(join(folder, path)).isFile())
    .sort();

/** Has the working tree's files, also those that aren't committed yet. */
async function makeClone(): Promise<void> {
  const wanted = [
    "-co",
    "--exclude-standard",
    "web",
    "docs",
    "*.md",
    "LICENSE",
    "package.json",
    ".gitignore",
  ];
  const { stdout } = await run(".", "git", "ls-files", ...wanted);
  for (const path of stdout.split("\n").filter(fs.existsSync)) {
    fs.cpSync(path, join(clone, path));
  }
  const author = ["-c", "user.name=test", "-c", "user.email=test@example.org"];
  await run(clone, "git", "init", "-q");
  await run(clone, "git", "add", ".");
  await run(clone, "git", ...author, "commit", "-qm", "clone", "--no-gpg-sign");
}

async function pack(): Promise<void> {
  const web = join(clone, "web");
  // The other way shows that the tools get installed.
  fs.symlinkSync(tool(""), join(web, "node_modules"));
  const flags = ["--silent", "--pack-destination", temporary];
  const { stdout } = await run(web, "npm", "pack", ...flags);
  fs.rmSync(join(web, "node_modules"));
  await run(temporary, "tar", "xzf", stdout.trim());
}

export async function install(): Promise<void> {
  await makeClone();
  fs.mkdirSync(app);
  fs.writeFileSync(join(app, "package.json"), '{"type":"module"}');
  await Promise.all([
    run(app, "npm", "install", "--prefer-offline", `git+file://${clone}`),
    pack(),
  ]);
}

/** Like install(), but takes only a second: it skips npm and the types. */
export async function installCode(): Promise<void> {
  fs.cpSync("web/package.json", join(installed, "package.json"));
  await run(installed, process.execPath, resolve("web/pack.mjs"), "quick");
}

/** As if the app had installed them. */
export function addPackages(...names: string[]): void {
  for (const name of names) {
    const link = join(app, "node_modules", name);
    fs.mkdirSync(dirname(link), { recursive: true });
    fs.symlinkSync(tool(name), link);
  }
}
