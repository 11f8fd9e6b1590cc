// An app's own web server, with a relay that admits it. It serves the demo's tab
// and the library, and passes /server/ on to `baton dev`.
import { existsSync, readFileSync } from "node:fs";
import http from "node:http";
import { createRequire } from "node:module";
import path from "node:path";

const FOLDERS = { baton: "build/web", demo: "examples/demo" };
const TYPES = {
  ".css": "text/css",
  ".html": "text/html",
  ".js": "text/javascript",
};

/** Returns the files of the demo's tab, with the library bundled into it. */
export async function bundledTab() {
  const { build } = createRequire(path.resolve("web/", "package.json"))(
    "esbuild",
  );
  const library = () => ({ path: path.resolve("build/web/client.js") });
  const { outputFiles } = await build({
    entryPoints: ["examples/demo/tab.js"],
    outdir: "/demo",
    write: false,
    bundle: true,
    splitting: true,
    format: "esm",
    plugins: [
      {
        name: "library",
        setup: (it) => it.onResolve({ filter: /^\/baton\/client/ }, library),
      },
    ],
  });
  return Object.fromEntries(outputFiles.map(({ path, text }) => [path, text]));
}

export class Site {
  /** For each answer. */
  headers = {};
  #lab;
  #files;
  #admits;
  #server = http.createServer((request, response) =>
    this.#answer(request, response).catch(() => response.destroy()),
  );

  /**
   * @param {{files?: object, admits?: string}} how `files`: by path, before all
   *   others, as text or a function of the query; `admits`: the relay's origins, if not the site's
   */
  constructor(lab, { files = {}, admits } = {}) {
    this.#lab = lab;
    this.#files = { "/empty.html": "<!doctype html><body>", ...files };
    this.#admits = admits;
  }

  async start() {
    await new Promise((done) => this.#server.listen(0, "127.0.0.1", done));
    const { port } = this.#server.address();
    this.origin = `http://127.0.0.1:${port}`;
    /** The same server, but another site for the browser. */
    this.otherOrigin = `http://localhost:${port}`;
    this.relay = await this.#lab.relay({ origin: this.#admits ?? this.origin });
  }

  stop() {
    this.#server.close();
    this.#server.closeAllConnections();
    this.relay?.kill("SIGKILL");
  }

  #file(name) {
    const [, folder, rest] = /^\/(baton|demo)\/([\w.-]+)$/.exec(name) ?? [];
    const file = folder && path.join(FOLDERS[folder], rest);
    return this.#files[name] ?? (existsSync(file ?? "") && readFileSync(file));
  }

  async #answer(request, response) {
    const { method, url } = request;
    // A sandboxed frame has no origin in common with its own server.
    const headers = { "Access-Control-Allow-Origin": "*", ...this.headers };
    if (url.startsWith("/server/")) {
      const answer = await fetch(url.replace("/server", this.#lab.server), {
        method,
        body:
          method === "POST"
            ? await request.toArray().then(Buffer.concat)
            : null,
      });
      response.writeHead(answer.status, headers).end(await answer.text());
      return;
    }
    const [name, query] = url.split("?");
    const file = this.#file(name);
    const body = file.call ? file(new URLSearchParams(query)) : file;
    const type = TYPES[path.extname(name)] ?? "text/plain";
    response
      .writeHead(body ? 200 : 404, { ...headers, "Content-Type": type })
      .end(body || "there is no such page\n");
  }
}
