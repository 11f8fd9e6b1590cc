// Builds the manual's site with Eleventy. From the root: node docs/site/build.mjs FOLDER
//
//   pages.mjs       finds the pages, and gives each its address
//   signatures/     writes further pages from the libraries' types
//   markdown.mjs    renders them: anchors, links, tabs and colours
//   navigation.mjs  reads their order from docs/README.md
//   excerpts.mjs    cuts them up for the search
//   theme/          the layout, and all that runs in the browser
import { readFileSync } from "node:fs";

import Eleventy from "@11ty/eleventy";

import { excerptsOf } from "./excerpts.mjs";
import { render } from "./markdown.mjs";
import { navigationOf } from "./navigation.mjs";
import { findPages } from "./pages.mjs";

const [output] = process.argv.slice(2);
if (!output) {
  console.error("usage: node docs/site/build.mjs FOLDER");
  process.exit(2);
}

const { version } = JSON.parse(readFileSync("package.json", "utf8"));
const { pages, images } = findPages();
const { groups, order } = navigationOf(pages);
const excerpts = [...pages.values()].flatMap(excerptsOf);

function config(eleventy) {
  const add = (permalink, content, data) =>
    eleventy.addTemplate(`${permalink}.html`, content, {
      permalink,
      templateEngineOverride: false,
      ...data,
    });
  for (const page of pages.values()) {
    const { url, title, kind, headings } = page;
    const at = order.findIndex((entry) => entry.url == url);
    add(url, render(page), {
      layout: "page.njk",
      root: "../".repeat(url.split("/").length - 1),
      here: { url, title, kind, headings, group: order[at]?.group },
      previous: order[at - 1],
      next: at < 0 ? undefined : order[at + 1],
    });
  }
  // A script, because a page that is opened as a file can't fetch.
  add("theme/excerpts.js", `globalThis.excerpts = ${JSON.stringify(excerpts)}`);
  eleventy.setIncludesDirectory(".");
  eleventy.setTemplateFormats("html");
  eleventy.addGlobalData("site", { version, groups });
  eleventy.addPassthroughCopy({
    ...images,
    "docs/site/theme/*.{css,js,svg}": "theme",
    "docs/site/node_modules/minisearch/dist/umd/index.js":
      "theme/minisearch.js",
    "docs/site/node_modules/minisearch/LICENSE.txt":
      "theme/minisearch-license.txt",
  });
}

await new Eleventy("docs/site/theme", output, {
  config,
  quietMode: true,
}).write();
