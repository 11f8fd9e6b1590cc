// Makes built files smaller, once gzipped, than esbuild alone.
import { readFileSync, writeFileSync } from "node:fs";
import { basename } from "node:path";

import { minify } from "terser";
import ts from "typescript";

import { innerNames } from "./inner-names.mjs";

/** The most frequent ones. A small alphabet makes longer names that compress better. */
const LETTERS = "setaorilnhcdupfmgybwvk";

const nthName = (n) =>
  n < 0
    ? ""
    : nthName(Math.floor(n / LETTERS.length) - 1) + LETTERS[n % LETTERS.length];

const COMPRESS = {
  passes: 2,
  pure_getters: true,
  keep_fargs: false,
  // These would shorten the text, but make it compress worse.
  if_return: false,
  sequences: false,
  lhs_constants: false,
};

/** Returns how often the code names each property. */
function countProperties(code) {
  const counts = new Map();
  function visit(node, parent) {
    const isProperty =
      ts.isPropertyAccessExpression(node) ||
      ts.isObjectLiteralElement(node) ||
      ts.isClassElement(node) ||
      (parent && ts.isObjectBindingPattern(parent) && !node.dotDotDotToken);
    const name = isProperty && (node.propertyName ?? node.name)?.text;
    if (name) counts.set(name, (counts.get(name) ?? 0) + 1);
    ts.forEachChild(node, (child) => visit(child, node));
  }
  visit(ts.createSourceFile("built.js", code, ts.ScriptTarget.Latest));
  return counts;
}

/**
 * Gives the free single letters to the most frequent inner properties. Terser
 * would give them to the first ones.
 */
function shortestNames(code, inner) {
  const counts = countProperties(code);
  const free = [...LETTERS].filter((letter) => !counts.has(letter));
  const frequent = [...counts.keys()]
    .filter((name) => inner.test(name))
    .sort((one, other) => counts.get(other) - counts.get(one))
    .slice(0, free.length);
  return new Map(frequent.map((name, at) => [name, free[at]]));
}

/** One kind of quotes compresses better. Nothing moves, so the map stays true. */
function withBackticks(code) {
  const file = ts.createSourceFile("built.js", code, ts.ScriptTarget.Latest);
  const chars = code.split("");
  function visit(node, parent) {
    const isKey = node == parent?.name || node == parent?.propertyName;
    if (ts.isStringLiteral(node) && !isKey && !/`|\$\{/.test(node.text)) {
      chars[node.getStart(file)] = chars[node.end - 1] = "`";
    }
    ts.forEachChild(node, (child) => visit(child, node));
  }
  visit(file);
  return chars.join("");
}

/** Rewrites the files and their maps. None may have an import statement. */
export async function squeeze(files) {
  const regex = RegExp(`^(${innerNames().join("|")})$`);
  const names = { nth_identifier: { get: nthName } };
  for (const file of files) {
    const source = readFileSync(file, "utf8");
    const cache = { props: shortestNames(source, regex) };
    const properties = { ...names, regex, cache, builtins: true };
    const { code, map } = await minify(source, {
      module: true,
      ecma: 2020,
      compress: { ...COMPRESS },
      mangle: { ...names, properties },
      format: { max_line_len: 16_000 },
      sourceMap: {
        content: readFileSync(`${file}.map`, "utf8"),
        url: `${basename(file)}.map`,
        includeSources: true,
      },
    });
    writeFileSync(file, withBackticks(code));
    writeFileSync(`${file}.map`, map);
  }
}
