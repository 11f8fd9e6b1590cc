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

/**
 * npx and `npm run` pass a signal only to their shell, which ends without passing
 * it on. A script with "&" may want the program to outlive that shell.
 */
function endWithShell(child) {
  if (/^["']?baton\b[^&]*$/.test(process.env.npm_lifecycle_script ?? "")) {
    const shell = process.ppid;
    const timer = setInterval(() => {
      if (process.ppid != shell) {
        clearInterval(timer);
        child.kill();
      }
    }, 100);
  }
}

const words = process.argv.slice(2);
// `baton dev` ends with this process, and doesn't mind a second SIGINT.
const isDev = words[0] == "dev";
const env = isDev ? { ...process.env, BATON_LAUNCHED: "1" } : process.env;
const child = spawn(findProgram(), words, { stdio: "inherit", env });
endWithShell(child);
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) {
  process.on(signal, () => {
    if (signal != "SIGINT" || isDev || !ownsTerminal()) child.kill(signal);
  });
}
child.on("error", (error) => fail(error.message));
child.on("exit", (code, signal) => {
  process.exit(code ?? 128 + constants.signals[signal]);
});
