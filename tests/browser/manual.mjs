// Follows the first steps of a page of the manual.
import { spawn } from "node:child_process";
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import path from "node:path";

import { eventually } from "./lab.mjs";

/**
 * Saves the page's first HTML, runs its first commands, and calls `act` with the
 * URL of the relay that they start.
 */
export async function followManual(lab, page, act) {
  const block = (language) =>
    new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, "ms").exec(
      readFileSync(page, "utf8"),
    )[1];
  const folder = mkdtempSync(path.join(tmpdir(), "baton-readme-"));
  // The commands run as in the repository, but the cluster exists already.
  symlinkSync(path.resolve(lab.env.DEV_BIN, ".."), path.join(folder, "build"));
  symlinkSync(path.resolve(lab.env.DEV_DATA), path.join(folder, ".baton"));
  const [, printed] = /--listen \S+:(\d+)/.exec(block("console"));
  const port = Number(printed) + lab.offset;
  if (!block("console").includes("mkdir hello")) {
    mkdirSync(path.join(folder, "hello"));
  }
  const commands = block("console")
    .replaceAll(/^\$ /gm, "")
    .replace(/^.*dev up.*$/m, "")
    .replaceAll(printed, String(port));
  const nodes = [7201, 7202, 7203].map(
    (node) => `127.0.0.1:${node + lab.offset}`,
  );
  const shell = spawn("bash", ["-ec", `${commands}\nwait`], {
    cwd: folder,
    detached: true,
    stdio: "ignore",
    env: {
      ...lab.env,
      BATON_ENDPOINTS: nodes.join(),
      BATON_RELAY_WEB: path.resolve("build/web"),
    },
  });
  try {
    const url = `http://127.0.0.1:${port}`;
    await eventually("the relay is ready", () =>
      fetch(`${url}/readyz`).then(
        (answer) => answer.ok,
        () => false,
      ),
    );
    writeFileSync(path.join(folder, "hello/index.html"), block("html"));
    await act(url);
  } finally {
    process.kill(-shell.pid, "SIGKILL");
    rmSync(folder, { recursive: true });
  }
}
