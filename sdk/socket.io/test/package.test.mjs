// Installs the packed package outside the repository, and runs the manual's app.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { pathToFileURL } from "node:url";

import { Cluster, ROOT } from "../../../examples/kit/cluster.mjs";
import { freePort } from "../../../examples/kit/ports.mjs";
import { eventually, socketTo } from "./kit.mjs";

const lab = new Cluster();
await lab.start();

const folder = lab.folder();
const manual = fs.readFileSync(join(ROOT, "docs/build/socket-io.md"), "utf8");
const block = (kind) => manual.split(`\`\`\`${kind}\n`)[1].split("```")[0];

function run(program, ...given) {
  const { status, stdout, stderr } = spawnSync(program, given, { cwd: folder });
  assert.equal(status, 0, `${stdout}${stderr}`);
  return String(stdout).trim();
}

describe("the package", () => {
  after(() => lab.stop());

  it("installs from its tarball, also for require()", () => {
    const source = join(ROOT, "sdk/socket.io");
    const tarball = run("npm", "pack", "--silent", source);
    const flags = ["--prefer-offline", "--no-audit", "--no-fund"];
    fs.writeFileSync(join(folder, "package.json"), "{}");
    run("npm", "install", ...flags, "express", "socket.io", `./${tarball}`);
    const code = 'typeof require("@baton/socket.io").attach';
    assert.equal(run(process.execPath, "-p", code), "function");
  });

  it("keeps an app's events typed", () => {
    const name = "node_modules/socket.io-client";
    fs.symlinkSync(join(ROOT, "sdk/socket.io", name), join(folder, name));
    fs.cpSync(new URL("typed.mts", import.meta.url), join(folder, "typed.mts"));
    const tsc = join(ROOT, "web/node_modules/@typescript/native/bin/tsc");
    const flags = "--strict --noEmit --skipLibCheck --module nodenext";
    run(process.execPath, tsc, ...flags.split(" "), "typed.mts");
  });

  it("adds ten lines to the manual's server, and three to its page", () => {
    const added = (kind) => block(kind).match(/\/\/ \+$/gm).length;
    assert.deepEqual([added("js"), added("html")], [10, 3]);
  });

  it("rings the leader in the manual's server", async (t) => {
    const port = await freePort();
    const code = block("js")
      .replace("3000", port)
      .replace("127.0.0.1:7401", lab.settings("r1").listen);
    fs.writeFileSync(join(folder, "server.mjs"), code);
    fs.cpSync(join(lab.env.DEV_DATA, "secret"), join(folder, "secret"));
    const server = spawn(process.execPath, ["server.mjs"], { cwd: folder });
    t.after(() => server.kill("SIGKILL"));
    let said = "";
    server.stdout.on("data", (text) => (said += text));
    server.stderr.pipe(process.stderr);

    const served = await eventually("the page's library", () =>
      fetch(`http://127.0.0.1:${port}/baton/client.js`).catch(() => false),
    );
    const file = join(folder, "client.mjs");
    fs.writeFileSync(file, await served.text());
    const { connect } = await import(pathToFileURL(file));
    const socket = socketTo(t, { port });
    const client = await connect(socket);
    t.after(() => client.close());
    let term;
    client.lead("ring", (mine) => (term = mine));
    await eventually("it leads", () => term);
    socket.on("ring", () => socket.emit("rang", term.epoch));
    // No tab rings while the right has lapsed, as it may on a busy machine.
    await eventually("the ring", async () => {
      await new Promise((done) => socket.once("chat", done).emit("chat", "hi"));
      return said.includes(`epoch ${term.epoch}`);
    });
  });
});
