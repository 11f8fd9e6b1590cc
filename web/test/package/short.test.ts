/* The build shortens the property names that short.mjs lists. It can't see
 * where a name is public, or is written as a string. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";

import { long } from "./shortened.js";

const read = (path: string): string =>
  readFileSync(`web/${path}`, "utf8").replace(/\/\*[^]*?\*\/|\/\/ .*/g, "");
const sources = (
  readdirSync("web/src", { recursive: true }) as string[]
).filter((name) => /\.ts$/.test(name));

test("each shortened name is listed once", () => {
  assert.equal(new Set(long).size, long.length);
});

test("no shortened name is part of the API", () => {
  for (const file of sources.filter((name) => /types|react\.ts/.test(name))) {
    const declared = read(`src/${file}`).match(
      /(?<=^ +(readonly )?)\w+(?=\??[:(<])/gm,
    );
    assert.deepEqual(
      declared!.filter((name) => long.includes(name)),
      [],
      file,
    );
  }
});

test("no shortened name is used as a string", () => {
  for (const file of sources) {
    // Types leave no string behind, and an event's name or a key's format isn't
    // a property.
    const code = read(`src/${file}`).replace(
      /(Pick|Omit)<[^>]*>|[A-Z]\w+\["\w+"\]|(on|emit|importKey)\("\w+"/g,
      "",
    );
    const used = long.filter((name) => code.includes(`"${name}"`));
    assert.deepEqual(used, [], file);
  }
});

/* The build shortens the importer's property, but not the export. */
test("no shortened name is taken from a part", () => {
  for (const file of sources) {
    const taken = read(`src/${file}`).matchAll(
      /import\("[^"]*"\)\s*\.then\(\s*\(\{([^}]*)\}|\{([^{}]*)\} = await import/g,
    );
    const names = [...taken].flatMap(([, a, b]) => (a ?? b).match(/\w+/g)!);
    assert.deepEqual(
      names.filter((name) => long.includes(name)),
      [],
      file,
    );
  }
});
