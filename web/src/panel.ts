/* <baton-panel> shows what a tab knows, for developers of an app.
 *
 *    import "/baton/panel.js";
 *    const panel = document.createElement("baton-panel");
 *    document.body.append(Object.assign(panel, { baton }));
 *
 * The attribute `corner` keeps it in the window's corner; `open` unfolds it. */
import css from "./panel.css";
import type { Baton, Device, Leader, Snapshot } from "./types.js";

const SHOW_MS = 500;
const PING_MS = 2_000;
const LOG_LINES = 30;
/* length of a full bar; rights are rarely longer */
const RIGHT_MS = 5_000;

type Child = Node | string;

function make(tag: string, className: string, ...children: Child[]) {
  const element = document.createElement(tag);
  element.className = className;
  element.append(...children);
  return element;
}

/** A coloured dot with its meaning as text. */
function dot(state: string): HTMLElement {
  const element = make("span", `dot ${state}`);
  element.title = element.ariaLabel = state;
  element.role = "img";
  return element;
}

const ms = (value: number): string =>
  value ? `${value < 10 ? value.toFixed(1) : Math.round(value)} ms` : "–";

function role(leader: Leader, own: string, right: number): Node {
  const { scope, holder, epoch, isMe } = leader;
  const bar = document.createElement("progress");
  bar.max = RIGHT_MS;
  bar.value = Math.max(0, right);
  bar.title = bar.ariaLabel =
    "time until this tab must stop leading, unless the relay extends it";
  return make(
    "div",
    isMe ? "role mine" : "role",
    make("h3", "", scope == "user" ? "User's leader" : "Device's leader"),
    make("b", "", isMe ? "♛ this tab" : holder || "nobody"),
    make("span", "soft", epoch ? `epoch ${epoch}` : own),
    ...(isMe ? [bar] : []),
  );
}

function device(view: Device, leading: boolean, mine: boolean): Node {
  const { presence, tabs, activity, capabilities } = view;
  const { battery, charging, network } = capabilities;
  const facts = [
    typeof activity == "string" ? activity : JSON.stringify(activity),
    battery != undefined ? `${battery} %${charging ? " ⚡" : ""}` : "",
    network ?? "",
    tabs ? `${tabs} ${tabs == 1 ? "tab" : "tabs"}` : "",
  ];
  return make(
    "div",
    "device",
    dot(presence),
    make("span", "name", `${leading ? "♛ " : ""}${view.device}`),
    make("span", "soft", mine ? "this one" : ""),
    make("span", "soft", facts.filter(Boolean).join(" · ")),
  );
}

function fact(name: string, value: string): Node {
  return make("div", "", make("h3", "", name), make("b", "", value));
}

/* A server may import this file, too. */
const Base = globalThis.HTMLElement ?? Object;

export class BatonPanel extends Base {
  #baton?: Baton;
  readonly #fold = document.createElement("details");
  readonly #head = make("summary", "");
  readonly #top = make("div", "body");
  readonly #log = document.createElement("ol");
  #timer?: ReturnType<typeof setInterval>;
  #pinged = -Infinity;
  #off: (() => void)[] = [];
  #logged = "";

  constructor() {
    super();
    // A strict content security policy would refuse a <style> element.
    const style = new CSSStyleSheet();
    style.replaceSync(css);
    const events = make("div", "body", make("section", "", this.#log));
    this.#fold.addEventListener("toggle", () => this.#show());
    this.#log.before(make("h3", "", "Events in this tab"));
    this.#fold.append(this.#head, this.#top, events);
    const root = this.attachShadow({ mode: "open" });
    root.adoptedStyleSheets = [style];
    root.append(this.#fold);
  }

  /** The result of connect(). */
  get baton(): Baton | undefined {
    return this.#baton;
  }
  set baton(given: Pick<Baton, "debug" | "close"> | undefined) {
    const baton = given as Baton | undefined; // with any type parameters
    this.#baton = baton;
    this.#follow();
  }

  connectedCallback(): void {
    this.#fold.open ||= this.hasAttribute("open");
    this.#follow();
  }

  disconnectedCallback(): void {
    clearInterval(this.#timer);
    this.#off.splice(0).forEach((off) => off());
  }

  #follow(): void {
    this.disconnectedCallback();
    const baton = this.#baton;
    if (baton && this.isConnected) {
      const show = () => this.#show();
      this.#off = (["leader", "presence", "status"] as const).map((name) =>
        baton.on(name, show),
      );
      this.#timer = setInterval(show, SHOW_MS);
    }
    this.#show();
  }

  #show(): void {
    const baton = this.#baton;
    if (!baton) {
      this.#head.replaceChildren(make("span", "soft", "not connected yet"));
      return;
    }
    const all = baton.debug.snapshot();
    this.#showHead(all);
    if (!this.#fold.open || document.hidden) {
      return;
    }
    if (
      all.status.state == "online" &&
      performance.now() - this.#pinged > PING_MS
    ) {
      this.#pinged = performance.now();
      // Between two updates, because drawing would add to the measured time.
      setTimeout(() => baton.debug.ping().catch(() => undefined), SHOW_MS / 2);
    }
    this.#showBody(all);
    this.#showLog(all);
  }

  #showHead({ device, tab, status, roles }: Snapshot): void {
    const { state, stale } = status;
    const leads = roles.user == "leader" || roles.device == "leader";
    this.#head.replaceChildren(
      dot(stale ? "stale" : state),
      make("span", "name", `${leads ? "♛ " : ""}${device} / ${tab}`),
      make("span", "soft", stale ? "cluster away" : state),
    );
  }

  #showBody(all: Snapshot): void {
    const { leaders, devices, roles, right, rtt, queue, status } = all;
    const user = leaders.find(({ scope }) => scope == "user");
    const { transport, relay, reason } = status;
    const by = {
      worker: "one connection for all tabs",
      tab: "one connection for all tabs, in one of them",
      own: "a connection of its own",
    };
    this.#top.replaceChildren(
      make(
        "div",
        "roles",
        ...[...leaders]
          .reverse()
          .map((each) => role(each, roles[each.scope], right[each.scope])),
      ),
      make(
        "section",
        "",
        make("h3", "", "Devices"),
        ...devices.map((each) =>
          device(each, each.device == user?.device, each.device == all.device),
        ),
      ),
      make(
        "div",
        "facts",
        fact("Round trip", ms(rtt.p50)),
        fact("95 % below", ms(rtt.p95)),
        fact("Waiting", String(queue)),
      ),
      make(
        "p",
        "soft",
        reason || `Connected to ${relay || "a relay"}: ${by[transport]}`,
      ),
    );
  }

  #showLog({ log }: Snapshot): void {
    const lines = log.slice(-LOG_LINES).reverse();
    const text = JSON.stringify(lines);
    if (text != this.#logged) {
      this.#logged = text;
      this.#log.replaceChildren(
        ...lines.map(({ time, text: what }) =>
          make(
            "li",
            "",
            make("time", "", new Date(time).toLocaleTimeString()),
            make("span", "", what),
          ),
        ),
      );
    }
  }
}

declare global {
  interface HTMLElementTagNameMap {
    "baton-panel": BatonPanel;
  }
}
if (globalThis.customElements && !customElements.get("baton-panel")) {
  customElements.define("baton-panel", BatonPanel);
}
