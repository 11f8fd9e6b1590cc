// Follows the first steps of a page of the manual, with a `baton dev` of its own.
import { execFile, spawn } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import path from "node:path";
import { promisify } from "node:util";

/** The page's first block of code in that language. */
export const blockOf = (page, language) =>
  new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "ms").exec(
    readFileSync(page, "utf8"),
  )[1];

/** The data folder of the `baton dev` that has printed this. */
export const dataOf = (said) => /\. (\S+)\/env /.exec(said)[1];

/** Runs the page's first shell block against that `baton dev`, for its output. */
export async function runShell(lab, page, said) {
  const script = `. ${dataOf(said)}/env\n${blockOf(page, "sh")}`;
  const env = { PATH: path.resolve(lab.env.DEV_BIN) };
  return (await promisify(execFile)("/bin/sh", ["-ec", script], { env }))
    .stdout;
}

/**
 * Runs `baton dev` with free ports, and calls `act` with its output and the URL
 * of its relay.
 */
export async function withBatonDev(lab, options, act) {
  const server = spawn(
    path.resolve(lab.env.DEV_BIN, "baton"),
    ["dev", "--test", "--web", "build/web", ...options],
    { stdio: ["pipe", "pipe", "inherit"] },
  );
  const ended = new Promise((done) => server.on("exit", done));
  try {
    let said = "";
    for await (const text of server.stdout) {
      said += text;
      if (said.includes("</script>")) {
        return await act({ said, url: /http:[^/]*\/\/[^/]*/.exec(said)[0] });
      }
    }
    throw new Error("baton dev doesn't start");
  } finally {
    server.stdin.end();
    await ended;
  }
}

/**
 * Saves the page's first HTML as hello/index.html, and runs its first command.
 * `act` also gets that file's path and text, which has the actual ports.
 */
export async function followManual(lab, page, act) {
  const block = (language) => blockOf(page, language);
  const folder = path.join(lab.folder(), "hello");
  const file = path.join(folder, "index.html");
  const [, serves] = /^\$ baton dev( --demo hello)?$/m.exec(block("console"));
  const demo = ["--demo", serves ? folder : "examples/demo"];
  mkdirSync(folder);
  await withBatonDev(lab, demo, ({ said, url }) => {
    const offset = new URL(url).port - 7401;
    const html = block("html")
      .replace(/(?<=127\.0\.0\.1:)\d+/g, (port) => Number(port) + offset)
      .replace("eyJ...", /eyJ[^"]*/.exec(said)[0]);
    writeFileSync(file, html);
    return act({ said, url, file, html });
  });
}
