/* Tells server-side rendering (SSR) from a Node.js program that wants a client.
 *
 * SvelteKit and Next.js run a page's modules on the server, once for all
 * visitors. A working client there would show one visitor's writes to the next. */
import { isPlainNode } from "../engine.js";
import type { Options } from "../types.js";

/* As long as connect() waits for a relay. */
const TOKEN_MS = 5_000;

/** The token function has failed in a way that could also happen to server code. */
export interface Doubt {
  tokenError: string;
}

/** Anything but false asks for the inert client. */
type Verdict = boolean | Doubt;

function isNextServer(): boolean {
  try {
    // Next.js replaces exactly this expression in the code that it bundles.
    return !!process.env.NEXT_RUNTIME;
  } catch {
    return false; // a browser has no `process`
  }
}

/**
 * Hides Node.js' Web Storage until `token` first waits, so that a page's function
 * fails. It could otherwise build a token from an empty `sessionStorage`, and get
 * a working client.
 */
function callWithoutStorage(token: () => unknown): unknown {
  const hidden: PropertyDescriptorMap = {};
  for (const name of isPlainNode() ? ["localStorage", "sessionStorage"] : []) {
    const property = Object.getOwnPropertyDescriptor(globalThis, name);
    if (property?.get && Reflect.deleteProperty(globalThis, name)) {
      hidden[name] = property;
    }
  }
  try {
    return token();
  } finally {
    Object.defineProperties(globalThis, hidden);
  }
}

/**
 * A server has no page's globals, and no origin for a relative URL. After a
 * wait, the function finds Node.js' `localStorage`, which is undefined.
 */
const needsPage = (error: unknown): boolean =>
  error instanceof ReferenceError || /\bURL\b|'getItem'/.test(String(error));

/** A page's function fails on a server, which has neither its origin nor its login. */
async function judgeToken(token: () => unknown): Promise<Verdict> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise((_, fail) => {
    timer = setTimeout(fail, TOKEN_MS, "no answer within 5 s");
  });
  try {
    const text = await Promise.race([callWithoutStorage(token), late]);
    return !text || typeof text != "string";
  } catch (error) {
    return needsPage(error) || { tokenError: String(error) };
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Tells whether connect() must return an inert client. A framework's server may
 * also connect to a relay on purpose, such as in an API route. Such a call has an
 * identity of its own: a device, or a token that it can get on the server.
 */
export function wantsInertClient(
  { ssr, token, device }: Options,
  { hasUrl = false, isFrameworkServer = isNextServer() } = {},
): boolean | Promise<Verdict> {
  if (ssr != undefined || !isFrameworkServer || !hasUrl) {
    return ssr ?? isFrameworkServer;
  }
  if (!device && typeof token == "function") {
    return judgeToken(token as () => unknown);
  }
  return !device && !token;
}
