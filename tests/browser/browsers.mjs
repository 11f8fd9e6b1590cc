// The browsers by name. driver.mjs describes what they have in common.
import { Chromium } from "./chromium.mjs";
import { Firefox } from "./firefox.mjs";
import { WebKit } from "./webkit.mjs";

export const BROWSERS = {
  chromium: Chromium,
  firefox: Firefox,
  webkit: WebKit,
};

/**
 * Starts a browser.
 * @param {string} name of BROWSERS
 * @param {string | undefined} mode of its `modes`
 * @param {string} parent where to create its profile
 */
export function startBrowser(name, mode, parent) {
  const Browser = BROWSERS[name];
  if (mode && !Browser.modes[mode]) {
    throw new Error(`${name} has no mode "${mode}"`);
  }
  return new Browser(Browser.modes[mode], parent);
}
