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
    const { code, map } = await minify(readFileSync(file, "utf8"), {
      module: true,
      ecma: 2020,
      compress: { ...COMPRESS },
      mangle: { ...names, properties: { ...names, regex, builtins: true } },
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
