/* Types for the driver in tests/browser/. It is loaded at run time, so that
 * web/ compiles without the rest of the repository. */
import { pathToFileURL } from "node:url";

export interface Page {
  send(method: string, params?: object): Promise<unknown>;
  evaluate<T>(expression: string): Promise<T>;
  until(expression: string): Promise<void>;
  navigate(url: string): Promise<unknown>;
  activate(): Promise<unknown>;
  freeze(): Promise<unknown>;
  resume(): Promise<unknown>;
  kill(): void;
  close(): Promise<unknown>;
}

export interface Browser {
  open(url: string): Promise<Page>;
  close(): Promise<void>;
}

const driver = (await import(
  pathToFileURL("tests/browser/chromium.mjs").href
)) as {
  Chromium: new (settings?: {
    disabled?: string[];
    aliases?: string[];
  }) => Browser;
  chromiumPath(): string;
};

function findChromium(): string | undefined {
  try {
    return driver.chromiumPath();
  } catch {
    return undefined; // the tests that need it are skipped
  }
}

export const { Chromium } = driver;
export const chromium = findChromium();
