/* A page of an older release may start its SharedWorker after an upgrade, and so
 * from today's client.js. That worker then runs the page's own release, which
 * the build puts beside client.js (released/parts.mjs). */

interface WorkerScope {
  SharedWorkerGlobalScope?: unknown;
  name: string;
  onconnect: (event: MessageEvent) => unknown;
  close(): void;
}

/** A worker's name is [PROTOCOL, DEVICE, SCOPE, URL...] as JSON. */
function releaseOf(name: string): string {
  const [protocol, , scope] = JSON.parse(name) as unknown[];
  if (protocol == "baton-4") {
    return "0.1.0";
  }
  return Array.isArray(scope) ? "0.4.0" : "0.3.0";
}

/** Returns true if this is the SharedWorker of such a page. */
export function hostReleasedTabs(): boolean {
  const scope = globalThis as unknown as WorkerScope;
  if (!scope.SharedWorkerGlobalScope || !/^\["baton-[45]"/.test(scope.name)) {
    return false;
  }
  // Builds for bundlers and service workers have no URL, and so no import().
  // Their pages go on without a worker, once it hasn't answered in time.
  if (import.meta.url) {
    const early: MessageEvent[] = [];
    scope.onconnect = (event) => early.push(event);
    // With a path or new URL(), an app's bundler would include these files.
    const file = `worker-${releaseOf(scope.name)}.js`;
    const url = import.meta.url.replace(/[^/?]*(\?.*)?$/, file);
    import(/* webpackIgnore: true */ /* @vite-ignore */ url).then(
      // The release has replaced onconnect.
      () => early.splice(0).forEach((event) => scope.onconnect(event)),
      () => scope.close(),
    );
  }
  return true;
}
