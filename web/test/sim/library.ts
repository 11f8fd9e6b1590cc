/* Compiles a build of the library once, as a function of its globals. Each tab
 * and worker calls that function, and so gets its own state of all modules. */
import { createHash } from "node:crypto";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { compileFunction, runInNewContext } from "node:vm";

import type { Connect } from "./api.js";
import type { Realm } from "./browser/realm.js";
import { isolateCode, shareCode, type SharedCode } from "./share-code.js";

export const ORIGIN = "https://app.example";

/* The globals that realms share with Node.js. All its others are hidden. */
const SHARED = [
  ...(runInNewContext("Object.getOwnPropertyNames(globalThis)") as string[]),
  ...["URL", "URLSearchParams", "TextEncoder", "TextDecoder", "atob", "btoa"],
  ...["Blob", "DOMException"],
];
const HIDDEN = Object.getOwnPropertyNames(globalThis).filter(
  (name) => !SHARED.includes(name),
);
const BUILT_INS: object = Object.fromEntries(
  SHARED.map((name) => [name, Reflect.get(globalThis, name)]),
);

export type Globals = Record<string, unknown>;
type Exports = { connect: Connect };

export class Library {
  /** Where pages find it as their SharedWorker. */
  readonly url: string;
  readonly #code: string;
  #compiled?: SharedCode<Exports>;
  /** Of the realm that has run last. */
  #variables: unknown[] = [];

  /** `entry`: a source or a built file. Its imports become part of the bundle. */
  constructor(
    readonly name: string,
    entry: string,
    readonly isolated = false,
  ) {
    const esbuild = createRequire(resolve("web/package.json"))(
      "esbuild",
    ) as typeof import("esbuild");
    this.url = `${ORIGIN}/${name}/client.js`;
    this.#code = esbuild.buildSync({
      entryPoints: [entry],
      bundle: true,
      write: false,
      format: "cjs",
      target: "es2022",
      define: { "import.meta.url": JSON.stringify(this.url) },
      logLevel: "error",
    }).outputFiles[0].text;
  }

  /** Each call must give the same names. Those that a realm lacks are undefined. */
  evaluate(realm: Realm, globals: Globals): Exports {
    const compiled = (this.#compiled ??= this.#compile(Object.keys(globals)));
    const variables: unknown[] = [];
    for (const name in globals) {
      if (globals[name] !== undefined) {
        realm.global[name] = globals[name];
      }
    }
    realm.enter = () => {
      if (this.#variables != variables) {
        compiled.swap(this.#variables, variables);
        this.#variables = variables;
      }
    };
    realm.enter();
    return compiled.evaluate(globals);
  }

  #compile(given: string[]): SharedCode<Exports> {
    const names = [...new Set([...given, ...HIDDEN])];
    const rewrite = this.isolated ? isolateCode : shareCode;
    const inputs = [
      this.#code,
      names,
      rewrite.name,
      readFileSync("web/test/sim/share-code.ts"),
    ];
    // Rewriting takes seconds, so the file is a cache. Stack traces name it, too.
    const filename = `build/web-sim/${createHash("sha256").update(inputs.join()).digest("hex").slice(0, 12)}.js`;
    if (!existsSync(filename)) {
      writeFileSync(`${filename}.${process.pid}`, rewrite(this.#code, names));
      renameSync(`${filename}.${process.pid}`, filename);
    }
    const body = readFileSync(filename, "utf8");
    return compileFunction(body, [], { filename })() as SharedCode<Exports>;
  }
}

/** Returns an object that can become a realm's `globalThis`. */
export const newGlobalObject = (): Globals =>
  Object.create(BUILT_INS) as Globals;
