/* Vite's hot reload runs a changed module again, but nothing stops its former
 * version, whose function would keep leading. Vite calls a dispose() handler only in
 * the module that accepts the update, so most modules can't clean up by themselves.
 *
 * Vite loads each new version as "/module.js?t=TIME", and the call stack shows
 * that URL. So a call of lead() replaces the calls for the same role that came
 * from an older version of one of its calling modules. */

/** The time of each calling module, by its URL; 0: it was never reloaded. */
type Versions = Map<string, number>;

interface Call {
  role: string;
  versions: Versions;
  closed: AbortSignal;
  off: () => void;
}

const FRAME = /(https?:\/\/[^?\s]+)(\?\S*)?:\d+:\d+\)?$/gm;
const TIME = /[?&]t=(\d{13})\b/;

const calls = new Set<Call>();

function callingVersions(): Versions {
  const frames = String(new Error().stack).matchAll(FRAME);
  return new Map(
    [...frames].map(([, url, query = ""]) => [
      url,
      Number(TIME.exec(query)?.[1] ?? 0),
    ]),
  );
}

const isOlder = (former: Versions, versions: Versions): boolean =>
  [...former].some(([url, time]) => time < (versions.get(url) ?? 0));

/**
 * Ends the role's outdated calls, in any client of this page, and then calls
 * `lead`. `closed` is the client's signal.
 */
export function replaceOutdated(
  role: string,
  closed: AbortSignal,
  lead: () => () => void,
): () => void {
  if (!globalThis.document) {
    return lead();
  }
  const versions = callingVersions();
  for (const former of calls) {
    if (former.closed.aborted) {
      calls.delete(former);
    } else if (former.role == role && isOlder(former.versions, versions)) {
      end(former);
    }
  }
  const call = { role, versions, closed, off: lead() };
  calls.add(call);
  return () => end(call);
}

function end(call: Call): void {
  calls.delete(call);
  call.off();
}
