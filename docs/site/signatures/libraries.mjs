// Writes a page of signatures for each library. Each language's reader returns
// entries with a `name`, such as "Client.lead", its `code` and its `text`.
import { execFileSync } from "node:child_process";

import { fenced } from "../markdown.mjs";
import { readGo } from "./go.mjs";
import { readTypeScript } from "./typescript.mjs";

/** By the source that the manual links to. The site shows the page instead. */
export const LIBRARIES = {
  "web/src/types.ts": {
    url: "api/browser.html",
    title: "Browser API types",
    about: "[`@baton/client`](../../docs/reference/web-api.md)",
    language: "ts",
    first: ["connect", "Options", "Baton", "Term", "SharedState", "Room"],
    read: () =>
      readTypeScript({
        "web/src/client.ts": "",
        "web/src/react.ts": " (React)",
        "web/src/vue.ts": " (Vue)",
      }),
  },
  "sdk/node/src/types.ts": {
    url: "api/node.html",
    title: "Signatures for Node.js",
    about: "[`@baton/server`](../README.md)",
    language: "ts",
    first: ["Baton", "Term"],
    read: () =>
      readTypeScript({
        "sdk/node/src/index.ts": "",
        "sdk/node/src/testing.ts": " (testing)",
      }),
  },
  "sdk/python/baton/_asyncio.py": {
    url: "api/python.html",
    title: "Signatures for Python",
    about: "[`baton`](../README.md)",
    language: "python",
    first: ["Client", "AsyncClient", "Term"],
    read: () =>
      JSON.parse(
        execFileSync("python3", ["-B", "docs/site/signatures/python.py"], {
          env: { ...process.env, PYTHONPATH: "sdk/python" },
        }),
      ),
  },
  "sdk/go/client.go": {
    url: "api/go.html",
    title: "Signatures for Go",
    about: "[the package `baton`](README.md)",
    language: "go",
    first: ["New", "Options", "Client", "Term"],
    read: () => [
      ...readGo("sdk/go", ""),
      ...readGo("sdk/go/batontest", " (batontest)"),
    ],
  },
};

/** The names of `first` lead, and the others follow by the alphabet. */
export function signaturesOf({ title, about, language, first, read }) {
  const key = ({ name }) => {
    const owner = name.replace(/\.\w+/, "");
    return first.includes(owner) ? String(first.indexOf(owner)) : owner;
  };
  const entries = read().sort((a, b) => key(a).localeCompare(key(b), "en"));
  const parts = [`# ${title}`, `These come from the source of ${about}.`];
  entries.forEach(({ name, code, text }, at) => {
    const isOverload = name == entries[at - 1]?.name;
    if (!isOverload) parts.push(`${name.includes(".") ? "###" : "##"} ${name}`);
    parts.push(code && fenced(language, code), text);
  });
  return parts.join("\n\n");
}
