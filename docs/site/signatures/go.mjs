// Reads a package's exported names from `go doc`, which indents code by tabs
// and its comment by four blanks.
import { execFileSync } from "node:child_process";

const METHOD = /^func \(\w+ \*?(\w+)\) (\w+)/;
const OTHER = /^\w+ (?:\((?:\s*\/\/.*)*\s*)?(\w+)/;

export function readGo(cwd, suffix) {
  const env = { ...process.env, GOPROXY: "off" };
  return execFileSync("go", ["doc", "-all"], { cwd, env, encoding: "utf8" })
    .replace(/^[A-Z]+$/gm, "")
    .split(/^(?=(?:func|type|var|const) )/m)
    .slice(1)
    .map((part) => {
      const [code, ...comment] = part.split(/^ {4}/m);
      const [, ...names] = METHOD.exec(code) ?? OTHER.exec(code);
      return { name: names.join(".") + suffix, code, text: comment.join("") };
    });
}
