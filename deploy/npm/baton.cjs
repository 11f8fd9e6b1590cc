#!/usr/bin/env node
// The command of @baton/cli: runs `baton` from the package for this machine.
"use strict";
const { spawn } = require("node:child_process");
const { readFileSync } = require("node:fs");
const { constants } = require("node:os");

function fail(message) {
  console.error(`baton: ${message}`);
  process.exit(1);
}

function findProgram() {
  const { platform, arch } = process;
  const name = `@baton/cli-${platform}-${arch}`;
  if (!(name in require("./package.json").optionalDependencies)) {
    fail(
      `there are programs for Linux on x64 and arm64, not for ${platform} on ` +
        `${arch}; use Baton's container image`,
    );
  }
  try {
    return require.resolve(`${name}/bin/baton`);
  } catch {
    fail(`${name} is missing; install @baton/cli without --omit=optional`);
  }
}

/** True if Ctrl-C reaches this process, and so the program, too. */
function ownsTerminal() {
  const stat = readFileSync("/proc/self/stat", "utf8");
  const [, , group, , , foreground] = stat.split(") ").pop().split(" ");
  return group == foreground;
}

const child = spawn(findProgram(), process.argv.slice(2), { stdio: "inherit" });
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
  process.on(signal, () => {
    if (signal != "SIGINT" || !ownsTerminal()) child.kill(signal);
  });
}
child.on("error", (error) => fail(error.message));
child.on("exit", (code, signal) => {
  process.exit(code ?? 128 + constants.signals[signal]);
});
