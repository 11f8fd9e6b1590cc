// A real Baton for an app's tests. docs/reference/dev.md has the rules.
import { spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";

import { Baton } from "./client.js";
import { type Claims, signToken } from "./sign.js";

export interface Server {
  /** The URL of the first relay. Pass it to `connect()` in the browser. */
  readonly url: string;
  /** The content of the relays' `secret-file`. */
  readonly secret: string;
  /**
   * Environment variables for your app: `BATON_RELAYS`, `BATON_BACKEND_TOKEN`,
   * `BATON_JOBS_TOKEN` and `BATON_ENDPOINTS`.
   */
  readonly env: Record<string, string>;
  /** Returns a browser token, by default for the namespace `acme`. */
  token(user: string, claims?: Omit<Claims, "user">): string;
  /** Returns a backend client for the namespace `acme`. */
  client(): Baton;
  /** Returns a client for jobs and locks, in the namespace `jobs`. */
  jobs(): Baton;
  /** Stops the server and deletes its data. */
  stop(): Promise<void>;
}

/** The line of `baton dev --json`. */
type Ready = Record<
  | "url"
  | "relays"
  | "endpoints"
  | "namespace"
  | "backend_token"
  | "secret_file",
  string
>;

/** The `baton` of @baton/cli in this folder or above, or else that in PATH. */
function findProgram(folder: string): string {
  const program = join(folder, "node_modules/.bin/baton");
  if (existsSync(program)) {
    return program;
  }
  return folder == dirname(folder) ? "baton" : findProgram(dirname(folder));
}

function serverOf(ready: Ready, stop: () => Promise<void>): Server {
  const { url, relays, namespace, backend_token: token } = ready;
  const secret = readFileSync(ready.secret_file, "utf8").trim();
  // Signed here, because a `baton` before 0.6.0 prints no such token.
  const jobsToken = signToken(secret, {
    namespace: "jobs",
    user: "backend",
    permissions: ["baton:backend"],
    ttlMs: 30 * 86_400_000,
  });
  return {
    url,
    secret,
    env: {
      BATON_RELAYS: relays,
      BATON_BACKEND_TOKEN: token,
      BATON_JOBS_TOKEN: jobsToken,
      BATON_ENDPOINTS: ready.endpoints,
    },
    token: (user, claims) => signToken(secret, { namespace, ...claims, user }),
    client: () => new Baton({ relays, token }),
    jobs: () => new Baton({ relays, token: jobsToken }),
    stop,
  };
}

/**
 * Starts `baton dev` on free ports with temporary data, and resolves when it is
 * ready. The server doesn't keep this process alive, and stops when this
 * process exits.
 */
export async function startServer(
  options: { nodes?: 1 | 3 } = {},
): Promise<Server> {
  const program = process.env.BATON_CLI || findProgram(process.cwd());
  const nodes = `--nodes=${options.nodes ?? 1}`;
  const child = spawn(program, ["dev", "--test", "--json", nodes]);
  const handles = [child, ...(child.stdio as unknown as Socket[])];
  const ended = new Promise((done) => child.on("close", done));
  let said = "";
  child.stderr.on("data", (text) => (said += text));
  child.on("error", ({ message }) => {
    said = `${message}; install @baton/cli, or set BATON_CLI to the program`;
  });
  for await (const line of createInterface(child.stdout)) {
    if (line.startsWith('{"url"')) {
      handles.forEach((handle) => handle.unref());
      return serverOf(JSON.parse(line) as Ready, async () => {
        handles.forEach((handle) => handle.ref());
        child.stdout.resume();
        child.kill();
        await ended;
      });
    }
    said += line;
  }
  await ended;
  throw new Error(`baton dev didn't start: ${said.trim()}`);
}
