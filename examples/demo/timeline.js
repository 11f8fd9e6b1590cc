// The visit so far, with a lane for each of Alice's devices and one for the
// nodes. A gold bar shows when a tab believed that it led.
import { $, calm, copy, element } from "./dom.js";
import { machineName } from "./world.js";

/* The axis grows by these spans, in s. After the last one, it slides. */
const SPANS = [30, 60, 90, 120, 180];
const TICKS = 6;
const DRAW_MS = 250;
const CALM_DRAW_MS = 2000;

const clock = (s) =>
  `${Math.floor(s / 60)}:${String(Math.floor(s % 60)).padStart(2, "0")}`;

export class Timeline {
  #root = $("#chart");
  #began = performance.now();
  #lanes = new Map();
  /** The bars that still grow, by lane, kind and label. */
  #growing = new Map();
  /** Finished bars and marks, with the time of their end. */
  #past = new Map();
  #axis = "";

  constructor(world) {
    for (const name of [...world.devices.map(({ name }) => name), "nodes"]) {
      const lane = copy("lane");
      $("b", lane).textContent = name;
      $("#lanes").append(lane);
      this.#lanes.set(name, $(".track", lane));
    }
    world.addEventListener("change", () => this.#follow(world));
    this.#draw();
  }

  /** In s. */
  get #now() {
    return (performance.now() - this.#began) / 1000;
  }

  /** Adds the sign of a step. */
  mark(sign) {
    const mark = element("div", "mark");
    mark.append(element("span", "sign", sign));
    mark.style.setProperty("--from", this.#now);
    $("#marks").append(mark);
    this.#past.set(mark, this.#now);
  }

  #follow({ devices, leadingNode }) {
    const bars = devices.flatMap(({ name, tabs, network }) => [
      ...(network === "online" ? [] : [`${name}/away/`]),
      ...tabs
        .filter(({ state }) => state.user)
        .map((tab) => `${name}/leads/${tab.name}`),
    ]);
    if (leadingNode) {
      bars.push(`nodes/node/${machineName(leadingNode.name)}`);
    }
    for (const [key, bar] of this.#growing) {
      if (!bars.includes(key)) {
        bar.style.setProperty("--to", this.#now);
        this.#growing.delete(key);
        this.#past.set(bar, this.#now);
      }
    }
    for (const key of bars.filter((one) => !this.#growing.has(one))) {
      const [lane, kind, label] = key.split("/");
      const bar = element("div", `bar ${kind}`);
      bar.append(element("span", "", label));
      bar.style.setProperty("--from", this.#now);
      this.#lanes.get(lane).append(bar);
      this.#growing.set(key, bar);
    }
  }

  /* The style sheet places all bars by --from, --to, --start, --span and --now. */
  #draw() {
    const now = this.#now;
    const span = SPANS.find((one) => one > now) ?? SPANS.at(-1);
    const step = span / TICKS;
    const start = Math.max(0, Math.ceil((now - span) / step) * step);
    for (const [name, value] of Object.entries({ now, span, start })) {
      this.#root.style.setProperty(`--${name}`, value);
    }
    if (this.#axis !== `${start} ${span}`) {
      this.#axis = `${start} ${span}`;
      const tick = (_, n) => element("span", "", clock(start + n * step));
      $("#axis").replaceChildren(...Array.from({ length: TICKS + 1 }, tick));
    }
    for (const [node, end] of this.#past) {
      if (end < start) {
        node.remove();
        this.#past.delete(node);
      }
    }
    setTimeout(() => this.#draw(), calm.matches ? CALM_DRAW_MS : DRAW_MS);
  }
}
