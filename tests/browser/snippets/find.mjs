// Finds the manual's snippets for pages.
import { readdirSync, readFileSync } from "node:fs";

const LANGUAGES = /^(html|vue|svelte|m?[jt]sx?|javascript|typescript)$/;
const FOR_SERVERS = /["'](node:|@baton\/server)|\bexpress\b/;
const HEADING_OR_BLOCK = /^#+ ([^\n]*)|^ *```(\w*)[^\n]*\n(.*?)^ *```/gms;

/**
 * A snippet's name is "PAGE: HEADING", with " (2)" for the second one there.
 * @param {string} page
 * @param {string} text its Markdown
 * @returns {Map<string, string>} the code by name
 */
export function snippetsOf(page, text) {
  const found = new Map();
  let section;
  for (const [, heading, language, code] of text.matchAll(HEADING_OR_BLOCK)) {
    if (heading) {
      section = `${page}: ${heading}`;
    } else if (LANGUAGES.test(language) && !FOR_SERVERS.test(code)) {
      let name = section;
      for (let n = 2; found.has(name); n++) {
        name = `${section} (${n})`;
      }
      found.set(name, code);
    }
  }
  return found;
}

/** @returns {Map<string, string>} the snippets of all pages, by name */
export function findSnippets() {
  const docs = readdirSync("docs", { recursive: true })
    .filter((name) => name.endsWith(".md") && !name.startsWith("site/"))
    .map((name) => `docs/${name}`);
  const pages = ["README.md", "web/README.md", ...docs.sort()];
  return new Map(
    pages.flatMap((page) => [...snippetsOf(page, readFileSync(page, "utf8"))]),
  );
}
