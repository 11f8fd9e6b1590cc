// Counts an example's own code: its JavaScript, also that inside pages, without
// blank lines and comments.
import { readdirSync, readFileSync } from "node:fs";
import path from "node:path";

export const LINES_MAX = 120;
const NOT_ITS_OWN = ["node_modules", "setup.mjs", "test.mjs"];

function codeOf(file) {
  if (/\.[cm]?[jt]s$/.test(file)) {
    return readFileSync(file, "utf8");
  }
  const page = file.endsWith(".html") ? readFileSync(file, "utf8") : "";
  const scripts = page.matchAll(/<script[^>]*>(.*?)<\/script>/gs);
  return [...scripts].map(([, code]) => code).join("\n");
}

export function linesOf(folder) {
  let lines = 0;
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const file = path.join(folder, entry.name);
    if (!NOT_ITS_OWN.includes(entry.name)) {
      lines += entry.isDirectory()
        ? linesOf(file)
        : codeOf(file)
            .split("\n")
            .filter((line) => !/^\s*($|\/\/|\/\*|\*)/.test(line)).length;
    }
  }
  return lines;
}
