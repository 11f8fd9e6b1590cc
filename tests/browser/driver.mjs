// What the scenarios need from a browser. chromium.mjs, firefox.mjs and
// webkit.mjs implement it, each with the browser's own protocol.
//
//   new Browser(settings, parent)  starts it, with a profile in `parent`
//     static modes                 settings by name, such as "private"
//     static lacks                 by name of an ability or a mode, why it's missing
//     version()
//     open(url, { context })       a Page in a new tab, which hides the last one
//     newContext()                 separate cookies, storage and workers
//     asleep(ms), close()
//     kill()                       kill -9; returns the setting `home`, with
//                                  which a new Browser has the same profile
//
//   Page
//     evaluate(expression)         its value as JSON has it; awaits a promise
//     until(expression)
//     activate()                   shows it, and hides the others of its window
//     navigate(url), reload(), back(), close()
//     kill()                       ends its process, as when memory runs out
//     freeze(), resume()           if the browser has the ability "freeze"
import { spawn } from "node:child_process";
import { accessSync, constants, mkdtempSync, rmSync } from "node:fs";
import path from "node:path";

import { eventually, pause } from "../../examples/kit/wait.mjs";

export { eventually, pause };

/** Returns the path in the variable, or that of the first name on PATH. */
export function program(variable, names) {
  if (process.env[variable]) {
    return process.env[variable];
  }
  for (const name of names) {
    for (const folder of process.env.PATH.split(path.delimiter)) {
      try {
        accessSync(path.join(folder, name), constants.X_OK);
        return path.join(folder, name);
      } catch {
        // Try the next place.
      }
    }
  }
  throw new Error(`no ${names[0]} on PATH; install it, or set ${variable}`);
}

/* For error messages: the state of a demo page, or the title of another
 * page. */
const STATE = `JSON.stringify([
  globalThis.demo?.state ?? document.title,
  globalThis.demo?.baton?.debug.snapshot().status,
  globalThis.demo?.baton?.debug.snapshot().log.slice(-5).map(({ text }) => text),
])`;

export class Page {
  /** Waits until the expression is true in the page. Polls every 20 ms. */
  async until(expression, ms = 60000) {
    const end = Date.now() + ms;
    const isTrue = () =>
      this.evaluate(`(async () => Boolean(await (${expression})))()`);
    while (!(await isTrue().catch(() => false))) {
      if (Date.now() > end) {
        const state = await this.evaluate(STATE).catch(String);
        throw new Error(`not within ${ms} ms: ${expression}; state: ${state}`);
      }
      await pause(20);
    }
  }
}

/* The commands of all browsers that wait for an answer. */
const pending = new Set();

/** Describes the commands that have had no answer for more than `ms`. */
export function unanswered(ms) {
  return [...pending]
    .filter(({ sent }) => Date.now() - sent > ms)
    .map(({ command }) => JSON.stringify(command).slice(0, 500));
}

/** Matches answers to numbered commands. */
export class Calls {
  #next = 1;
  #waiting = new Map();
  #ended = false;

  /**
   * @param {object} command
   * @param {(json: string) => void} write sends the command with its `id`
   */
  make(command, write) {
    return new Promise((resolve, reject) => {
      if (this.#ended) {
        throw new Error("the browser has ended");
      }
      const id = this.#next++;
      const call = { command, sent: Date.now(), resolve, reject };
      this.#waiting.set(id, call);
      pending.add(call);
      write(JSON.stringify({ id, ...command }));
    });
  }

  answer(id, result, error) {
    const waiting = this.#waiting.get(id);
    this.#waiting.delete(id);
    pending.delete(waiting);
    if (error) {
      waiting?.reject(new Error(error));
    } else {
      waiting?.resolve(result);
    }
  }

  /** Rejects the waiting commands for which `concerns` is true. */
  fail(error, concerns) {
    for (const [id, { command }] of this.#waiting) {
      if (concerns(command)) {
        this.answer(id, undefined, error);
      }
    }
  }

  end() {
    this.#ended = true;
    this.fail("the browser has ended", () => true);
  }
}

/* Ends the process group $1 when stdin closes, even if this process was
 * killed. */
const REAPER = 'cat >/dev/null; kill -KILL "-$1" 2>/dev/null';

/** The processes of a browser, and the folder that is their home. */
export class Processes {
  #groups = [];
  #ends = [];

  constructor(parent, name, home) {
    this.home = home ?? mkdtempSync(path.join(parent, `baton-${name}-`));
  }

  /** Starts a program in its own process group. */
  start(command, args, { env, stdio = "ignore" } = {}) {
    const own = Object.entries(process.env).filter(
      ([name]) => !/^(XDG_|DBUS_|WAYLAND_|DISPLAY$)|_proxy$/i.test(name),
    );
    const child = spawn(command, args, {
      detached: true,
      stdio,
      env: { ...Object.fromEntries(own), HOME: this.home, ...env },
    });
    const reaper = spawn("sh", ["-c", REAPER, "sh", String(child.pid)], {
      detached: true,
      stdio: ["pipe", "ignore", "ignore"],
    });
    this.#groups.push({ pid: child.pid, reaper });
    for (const one of [child, reaper]) {
      this.#ends.push(
        new Promise((done) => one.on("exit", done).on("error", done)),
      );
    }
    return child;
  }

  /** Stops all of them for a while, as when a machine sleeps. */
  async asleep(ms) {
    this.#groups.forEach(({ pid }) => process.kill(-pid, "SIGSTOP"));
    await pause(ms);
    this.#groups.forEach(({ pid }) => process.kill(-pid, "SIGCONT"));
  }

  /** @returns {Promise<string>} their home, which stays */
  async kill() {
    this.#groups.splice(0).forEach(({ reaper }) => reaper.stdin.end());
    await Promise.all(this.#ends);
    return this.home;
  }

  async close() {
    await this.kill();
    rmSync(this.home, { recursive: true, force: true, maxRetries: 5 });
  }
}
