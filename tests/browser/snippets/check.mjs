// Checks that each of the manual's snippets for pages has a test.
import { existsSync } from "node:fs";

import { CASES, ELSEWHERE } from "./cases.mjs";
import { findSnippets } from "./find.mjs";

const snippets = findSnippets();
const documentOf = (name) => name.split(": ")[0];
const documents = new Set([...snippets.keys()].map(documentOf));
const runnerOf = (name) => ELSEWHERE[name] ?? ELSEWHERE[documentOf(name)] ?? "";
const problems = [
  ...[...snippets.keys()]
    .filter((name) => !CASES[name] && !existsSync(runnerOf(name)))
    .map((name) => `"${name}" has no test in tests/browser/snippets/cases.mjs`),
  ...Object.keys({ ...CASES, ...ELSEWHERE })
    .filter((name) => !snippets.has(name) && !documents.has(name))
    .map((name) => `"${name}" has a test, but isn't in the manual`),
];
problems.forEach((text) => console.log(`not ok snippets: ${text}`));
if (problems.length > 0) {
  process.exit(1);
}
console.log(`ok snippets: ${snippets.size} have a test`);
