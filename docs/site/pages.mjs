// Finds the site's pages: those of docs/, and every file that a link reaches
// from there. So a reader needs no repository.
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import path from "node:path";

import { fenced, inlineOf, parse } from "./markdown.mjs";
import { LIBRARIES, signaturesOf } from "./signatures/libraries.mjs";

export const HOME = "docs/README.md";

function kindOf(file) {
  if (file == HOME) return "home";
  if (file in LIBRARIES) return "signatures";
  if (/\.(svg|png|webp)$/.test(file)) return "image";
  return file.endsWith(".md") ? "text" : "source";
}

/** The file's address from the site's root. */
function urlOf(file) {
  if (file == "README.md") return "about.html";
  if (file in LIBRARIES) return LIBRARIES[file].url;
  if (kindOf(file) == "source") {
    // Servers hide names that begin with a dot.
    return `source/${file}.html`.replaceAll("/.", "/dot-");
  }
  return file
    .replace(/^docs\//, "")
    .replace(/README\.md$/, "index.md")
    .replace(/\.md$/, ".html");
}

function listing(folder) {
  return readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ name }) => `- [\`${name}\`](${path.basename(folder)}/${name})`)
    .join("\n");
}

/** A library's README names paths, because links would be dead in its package. */
function withLinks(readme) {
  return readme.replace(/`((?:docs|sdk)\/[^`]+)`/g, "[$&](../../$1)");
}

function markdownOf(file) {
  if (file in LIBRARIES) return signaturesOf(LIBRARIES[file]);
  if (/^sdk\/[^/]+\/README\.md$/.test(file)) {
    return withLinks(readFileSync(file, "utf8"));
  }
  if (file.endsWith(".md")) return readFileSync(file, "utf8");
  const body = statSync(file).isDirectory()
    ? listing(file)
    : fenced(path.extname(file).slice(1), readFileSync(file, "utf8"));
  return `# \`${file}\`\n\n${body}`;
}

/** Points a link or image at the site. Returns the file that it named. */
function redirect(token, from) {
  const name = token.type == "image" ? "src" : "href";
  const link = token.attrGet(name);
  if (!link || /^([a-z]+:|#)/.test(link)) return undefined;
  const [target, anchor = ""] = link.split(/(?=#)/);
  const file = path.join(path.dirname(from), target).replace(/\/$/, "");
  if (file.startsWith("..") || !existsSync(file)) {
    // A draft still builds; test.mjs refuses it.
    console.warn(`${from} links to ${link}: no such file`);
    return undefined;
  }
  const url = path.relative(path.dirname(urlOf(from)), urlOf(file));
  token.attrSet(name, url + anchor);
  token.meta = { file };
  return file;
}

/** Returns the parsed pages and the images' addresses, both by file. */
export function findPages() {
  const files = new Set(
    readdirSync("docs", { recursive: true })
      .filter((name) => name.endsWith(".md") && !name.startsWith("site/"))
      .map((name) => `docs/${name}`)
      .sort(),
  );
  const pages = new Map();
  const images = {};
  for (const file of files) {
    const [kind, url] = [kindOf(file), urlOf(file)];
    if (kind == "image") {
      images[file] = url;
      continue;
    }
    const page = { kind, url, ...parse(markdownOf(file)) };
    pages.set(file, page);
    for (const token of inlineOf(page.tokens)) {
      const target = redirect(token, file);
      if (target) files.add(target);
    }
  }
  return { pages, images };
}
