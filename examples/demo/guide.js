// The list of steps. One is open: it runs its action, and shows what happened
// and how long that took.
import { $, calm, copy, element } from "./dom.js";

const TICK_MS = 100;
/* Before a cause, the page finishes its drawing, which would delay the tabs. */
const LEAD_IN_MS = 300;

const duration = (ms) =>
  ms < 999.5 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(2)} s`;

/** One run of an action, with a stopwatch and a log. */
class Trial {
  #world;
  #item;
  #guide;
  #started;
  #ticker;

  constructor(world, item, guide) {
    this.#world = world;
    this.#item = item;
    this.#guide = guide;
    $(".log", item).replaceChildren();
    this.headline();
  }

  /** Starts the stopwatch. Await it right before the cause. */
  async start(text) {
    $(".log", this.#item).replaceChildren();
    this.#line(duration(0), text);
    await new Promise((done) => setTimeout(done, LEAD_IN_MS));
    this.#guide.onstart();
    this.#started = performance.now();
    if (!calm.matches) {
      const tick = () => this.headline(performance.now() - this.#started);
      this.#ticker = setInterval(tick, TICK_MS);
    }
  }

  /** Logs an event, and returns its time on the stopwatch. */
  note(text, at = performance.now()) {
    this.#line(duration(at - this.#started), text);
    return at - this.#started;
  }

  /** Logs `text()` when `isTrue()`, and returns the time. See World.until(). */
  async when(what, isTrue, text) {
    const at = await this.#world.until(what, isTrue);
    return this.note(text(), at);
  }

  /** Logs a finding without a time. */
  remark(text, className) {
    this.#line("", text, className);
  }

  /** Waits for a click. If another step opens instead, it never resolves. */
  ask(label) {
    this.stop();
    return new Promise((done) => this.#guide.ask(label, done));
  }

  stop() {
    clearInterval(this.#ticker);
    this.headline();
  }

  headline(ms, meaning = "") {
    $(".verdict", this.#item).hidden = ms === undefined;
    $(".verdict b", this.#item).textContent = duration(ms ?? 0);
    $(".verdict span", this.#item).textContent = meaning;
  }

  #line(time, text, className = "") {
    const line = element("li", className);
    line.append(element("b", "", time), element("span", "", text));
    $(".log", this.#item).append(line);
  }
}

export class Guide {
  #list = $("#steps");
  #world;
  #steps;
  #mark;
  /** The index of the open step. */
  #at = 0;
  #isBusy = false;

  /** `mark` gets a step's sign whenever its stopwatch starts. */
  constructor(world, steps, mark) {
    this.#world = world;
    this.#steps = steps;
    this.#mark = mark;
    this.#list.append(...steps.map((step, at) => this.#itemOf(step, at)));
    this.#open(0);
  }

  get #item() {
    return this.#list.children[this.#at];
  }

  #itemOf(step, at) {
    const item = copy("step");
    item.id = step.id;
    $(".sign", item).textContent = step.isExtra ? "+" : at + 1;
    $(".title", item).textContent = step.title;
    $(".text", item).textContent = step.text ?? "";
    $("code", item).textContent = step.code ?? "";
    $(".head", item).onclick = this.#click(() => this.#enter(at));
    $(".again", item).onclick = this.#click(() => this.#run(step.action));
    for (const choice of step.choices ?? []) {
      const { label, colour } = choice;
      const button = element("button", colour ? "swatch" : "quiet", label);
      button.style.setProperty("--colour", colour ?? "");
      button.onclick = this.#click(() => this.#run(choice));
      $(".choices", item).append(button);
    }
    return item;
  }

  /* Buttons aren't disabled during an action, because they would lose the
   * keyboard's focus. */
  #click(act) {
    return () => this.#isBusy || act();
  }

  #setBusy(isBusy) {
    this.#isBusy = isBusy;
    this.#list.classList.toggle("busy", isBusy);
    for (const button of this.#list.querySelectorAll("button")) {
      button.setAttribute("aria-disabled", isBusy);
    }
  }

  /** Sets the open step's main button. Without a label, it's hidden. */
  #offer(label, act) {
    const button = $(".go", this.#item);
    button.hidden = !label;
    button.textContent = label ?? "";
    button.onclick = this.#click(act);
  }

  #open(at) {
    const { action } = this.#steps[at];
    this.#at = at;
    [...this.#list.children].forEach((item, index) => {
      item.classList.toggle("open", index === at);
      $(".head", item).setAttribute("aria-expanded", index === at);
      $(".body", item).hidden = index !== at;
    });
    $(".again", this.#item).hidden = true;
    this.#offer(action?.label, () => this.#run(action));
  }

  #enter(at) {
    this.#open(at);
    $(".choices button, .go", this.#item).focus({ preventScroll: true });
    this.#item.scrollIntoView({ block: "nearest" });
    // The step's action repeats this, and reports a failure.
    this.#world.settle().catch(() => {});
  }

  #trial() {
    const item = this.#item;
    return new Trial(this.#world, item, {
      onstart: () => this.#mark($(".sign", item).textContent),
      ask: (label, done) => {
        this.#setBusy(false);
        this.#offer(label, () => {
          this.#setBusy(true);
          done();
        });
        $(".go", item).focus();
      },
    });
  }

  async #run(action) {
    const item = this.#item;
    const trial = this.#trial();
    let result;
    this.#setBusy(true);
    try {
      await this.#world.settle();
      result = await action.run(this.#world, trial);
    } catch (error) {
      trial.remark(error.message, "failed");
    }
    trial.stop();
    this.#setBusy(false);
    this.#finish(trial, result);
    item.scrollIntoView({ block: "nearest" });
  }

  #finish(trial, result) {
    const item = this.#item;
    const { action, isExtra } = this.#steps[this.#at];
    const hadFocus = document.activeElement === $(".go", item);
    if (result) {
      trial.headline(...result);
      item.classList.add("done");
      $(".took", item).textContent = isExtra ? "" : duration(result[0]);
    }
    const next = this.#steps[this.#at + 1];
    $(".again", item).hidden = !action;
    this.#offer(next && `Next: ${next.title}`, () => this.#enter(this.#at + 1));
    if (hadFocus && !next) {
      $(".head", item).focus();
    }
  }
}
