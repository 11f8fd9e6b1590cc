// Finds what may still do an app's work after its event loop has ended.
import type { ChildProcess } from "node:child_process";
import { subscribe } from "node:diagnostics_channel";
import { readFileSync } from "node:fs";
import type { Worker } from "node:worker_threads";

// Node's list of resources lacks the children and threads after an unref().
const children = new Set<ChildProcess>();
let endedThreads = 0;
let ownThreads = 0;

subscribe("child_process", (message) => {
  const child = (message as { process: ChildProcess }).process;
  const forget = () => children.delete(child);
  children.add(child.once("exit", forget).once("close", forget));
});
subscribe("worker_threads", (message) => {
  (message as { worker: Worker }).worker.once("exit", () => endedThreads++);
});

/** A thread of the library does none of the app's work. */
export function noteOwnThread(thread: Worker): void {
  ownThreads++;
  thread.once("exit", () => ownThreads--);
}

/**
 * Node counts its threads, so a new one gets this id only if all the app's
 * threads have ended. That also covers those that are older than this module.
 */
export const loneThreadId = () => endedThreads + ownThreads + 1;

/** Linux also knows the children that are older than this module. */
function hasChildren(): boolean {
  try {
    return readFileSync("/proc/thread-self/children").length > 0;
  } catch {
    return [...children].some((child) => child.pid);
  }
}

/** Names something other than a thread that may still act. */
export function findActor(): string | undefined {
  const resources = process.getActiveResourcesInfo();
  if (resources.includes("ProcessWrap") || hasChildren()) {
    return "a child process";
  }
  return resources.some((name) => name.startsWith("FSReq"))
    ? "a file operation"
    : undefined;
}
