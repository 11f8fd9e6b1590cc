// What npm and a bundler do for an app: makes the library and other packages
// available to an example's programs and pages.
import {
  existsSync,
  mkdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createRequire } from "node:module";
import path from "node:path";
import { fileURLToPath } from "node:url";

export const EXAMPLES = fileURLToPath(new URL("..", import.meta.url));
export const LIBRARY = path.join(EXAMPLES, "../build/web");

/** Lets programs in Node.js import "@baton/client" and "@baton/socket.io". */
export function linkLibrary() {
  const folder = path.join(EXAMPLES, "node_modules/@baton/client");
  mkdirSync(folder, { recursive: true });
  writeFileSync(
    path.join(folder, "package.json"),
    '{"type": "module", "exports": "./index.js"}\n',
  );
  writeFileSync(
    path.join(folder, "index.js"),
    'export * from "../../../../build/web/node.js";\n',
  );
  const link = path.join(folder, "../socket.io");
  if (!existsSync(link)) {
    symlinkSync("../../../sdk/socket.io", link);
  }
}

async function bundled(folder, name) {
  const tools = createRequire(path.join(EXAMPLES, "../web/package.json"));
  const { outputFiles } = await tools("esbuild").build({
    stdin: { contents: `export * from "${name}"`, resolveDir: folder },
    bundle: true,
    format: "esm",
    write: false,
  });
  return outputFiles[0].text;
}

/** Returns what the example in `folder` serves at a URL's path, if anything. */
export async function fileAt(folder, pathname) {
  const [, name] = /^\/npm\/([\w@/-]+)\.js$/.exec(pathname) ?? [];
  if (name) {
    return bundled(folder, name);
  }
  const file = [folder, path.join(EXAMPLES, "kit")]
    .map((one) => path.join(one, pathname))
    .find(existsSync);
  return file && readFileSync(file);
}
