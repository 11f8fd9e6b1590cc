// Pages that are always visible and awake, because Playwright keeps them so.
// chromium.mjs has pages that can be hidden.
import { chromium } from "playwright-core";

import { chromiumPath, confinedTo } from "./chromium.mjs";
import { Page } from "./driver.mjs";

class AwakePage extends Page {
  #page;

  constructor(page) {
    super();
    this.#page = page;
  }

  evaluate(expression) {
    return this.#page.evaluate(expression);
  }

  close() {
    return this.#page.close();
  }
}

export class Awake {
  #browser = chromium.launch({
    executablePath: chromiumPath(),
    chromiumSandbox: process.getuid?.() !== 0,
    args: confinedTo(),
  });
  #usual = this.newContext();

  async version() {
    return `Chromium ${(await this.#browser).version()}`;
  }

  /** A separate profile: cookies, storage and workers. */
  async newContext() {
    return (await this.#browser).newContext();
  }

  async open(url, { context = this.#usual } = {}) {
    const page = await (await context).newPage();
    await page.goto(url);
    return new AwakePage(page);
  }

  async close() {
    await (await this.#browser).close();
  }
}
