// Makes a page that runs a snippet as it is printed, with its test around it.
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";

const AROUND = readFileSync(new URL("around.js", import.meta.url), "utf8");
const IMPORTS = {
  "@baton/client": "/baton/client.js",
  "@baton/client/local": "/baton/local-client.js",
  // As Vite resolves it.
  "@baton/client/client.js?url":
    "data:text/javascript,export default '/baton/client.js'",
};

/** @type {(element: string) => string} */
const rendering = (element) => `
  import { createRoot } from "react-dom/client";
  import { useBaton as useClient } from "@baton/client/react";
  function Root() {
    const { baton } = useClient(url, { token });
    return ${element};
  }
  createRoot(document.querySelector("main")).render(<Root />);`;

const requireTool = createRequire(path.resolve("web/package.json"));

/** Compiles a Vue component, and mounts it with the client as its prop. */
function mountingVue(component) {
  const { parse, compileScript } = requireTool("vue/compiler-sfc");
  const { content } = compileScript(parse(component).descriptor, {
    id: "snippet",
    inlineTemplate: true,
    genDefaultAs: "Component",
  });
  return `${content}
    import { createApp } from "vue";
    createApp(Component, { baton: globalThis.baton }).mount("main");`;
}

/** @type {(contents: string) => Promise<string>} */
async function withFramework(contents) {
  const { build } = requireTool("esbuild");
  const { outputFiles } = await build({
    stdin: { contents, loader: "jsx", resolveDir: "web" },
    alias: {
      "@baton/client/react": path.resolve("web/src/react.ts"),
      "@baton/client/local/react": path.resolve("web/src/local-react.ts"),
      "@baton/client/vue": path.resolve("web/src/vue.ts"),
    },
    define: { "process.env.NODE_ENV": '"production"' },
    jsx: "automatic",
    bundle: true,
    format: "esm",
    write: false,
  });
  return outputFiles[0].text;
}

/**
 * The page sets `outcome` to "ok" or to an error, and `step` on its way there.
 * @param {string} snippet
 * @param {import("./cases.mjs").Case} test
 * @param {{origin: string, namespace: string, token: string}} site
 * @returns {Promise<string>} HTML
 */
export async function pageOf(snippet, test, { origin, namespace, token }) {
  const { before = "", after = "", render, holds } = test;
  const needsClient = !render && !/\bconnect\(/.test(snippet);
  const isVue = snippet.includes("<script setup>");
  const script = isVue ? mountingVue(snippet) : snippet;
  const code = `${script.replace("wss://relay.example", origin).replace("THE TOKEN", token)}
    ${render ? rendering(render) : ""}
    globalThis.step = "after";
    ${after}
    globalThis.step = "holds";
    await until(() => ${holds});
    globalThis.outcome ??= "ok";`;
  const textContent = render || isVue ? await withFramework(code) : code;
  return `<!doctype html><meta charset="utf-8"><main></main>
    <script type="importmap">${JSON.stringify({ imports: IMPORTS })}</script>
    <script>
      Object.assign(globalThis, ${JSON.stringify({ namespace, token, needsClient, step: "before" })});
      onerror = (message) => void (globalThis.outcome ??= message);
      onunhandledrejection = ({ reason }) => onerror(String(reason));
    </script>
    <script type="module">
      ${AROUND}
      { ${before} }
      globalThis.step = "snippet";
      document.head.append(Object.assign(document.createElement("script"),
        ${JSON.stringify({ type: "module", textContent }).replaceAll("<", "\\u003c")}));
    </script>`;
}
