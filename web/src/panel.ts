/* <baton-panel> shows what a tab knows, for developers of an app.
 *
 *    import "/baton/panel.js";
 *    const panel = document.createElement("baton-panel");
 *    document.body.append(Object.assign(panel, { baton }));
 *
 * The attribute `corner` keeps it in the window's corner; `open` unfolds it. */
import css from "./panel.css";
import type { Baton, Device, Leader, Snapshot, Status } from "./types.js";

const SHOW_MS = 500;
const PING_MS = 2_000;
const LOG_LINES = 30;
/* length of a full bar; rights are rarely longer */
const RIGHT_MS = 5_000;
const LOCAL_RIGHT_MS = 2_000;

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

/** Only a client without a URL is online without a user. */
const hasNoRelay = ({ state, user, relay }: Status): boolean =>
  state == "online" && !user && !relay;

function titleOf({ scope, role, per }: Leader): string {
  if (role) {
    return per == "device" ? `${role} · per device` : role;
  }
  return scope == "user" ? "User's leader" : "Device's leader";
}

/** The named roles come first, and displace the built-in ones that are vacant. */
function rolesToShow(leaders: Leader[]): Leader[] {
  const named = leaders.filter(({ role }) => role);
  const builtIn = leaders.filter(
    ({ role, holder }) => !role && (holder || !named.length),
  );
  named.sort((a, b) => a.scope.localeCompare(b.scope));
  return [...named, ...builtIn.reverse()];
}

function role(leader: Leader, own = "observer", right = 0): Node {
  const { holder, epoch, isMe } = leader;
  const isLocal = epoch < 1;
  // A local epoch has 13 digits, and only the last ones differ between terms.
  const term = isLocal
    ? `local epoch …${epoch.toFixed(13).slice(-6)}`
    : `epoch ${epoch}`;
  const bar = document.createElement("progress");
  bar.max = isLocal ? LOCAL_RIGHT_MS : RIGHT_MS;
  bar.value = Math.max(0, right);
  bar.title = bar.ariaLabel =
    "time until this tab must stop leading, unless its right is renewed";
  return make(
    "div",
    isMe ? "role mine" : "role",
    make("h3", "", titleOf(leader)),
    make("b", "", isMe ? "♛ this tab" : holder || "nobody"),
    make("span", "soft", epoch > 0 ? term : own),
    ...(isMe ? [bar] : []),
  );
}

function device(view: Device, leading: boolean, mine: boolean): Node {
  const { presence, tabs, activity, capabilities, roles = [] } = view;
  const { battery, charging, network } = capabilities;
  const facts = [
    typeof activity == "string" ? activity : JSON.stringify(activity),
    battery != undefined ? `${battery} %${charging ? " ⚡" : ""}` : "",
    network ?? "",
    roles.join(", "),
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

/**
 * The `<baton-panel>` element, a debug panel that shows the leaders, the user's
 * devices and the connection status. Assign your client to its `baton`
 * property. The `corner` attribute pins the panel to a corner of the window,
 * and the `open` attribute expands it.
 */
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

  /** The client that the panel shows, as returned by connect(). */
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
      !hasNoRelay(all.status) &&
      performance.now() - this.#pinged > PING_MS
    ) {
      this.#pinged = performance.now();
      // Between two updates, because drawing would add to the measured time.
      setTimeout(() => {
        baton.debug.ping().catch(() => undefined);
      }, SHOW_MS / 2);
    }
    this.#showBody(all);
    this.#showLog(all);
  }

  #showHead({ device, tab, status, roles }: Snapshot): void {
    const { state, stale } = status;
    const leads = Object.values(roles).includes("leader");
    const text = hasNoRelay(status) ? "this browser only" : state;
    this.#head.replaceChildren(
      dot(stale ? "stale" : state),
      make("span", "name", `${leads ? "♛ " : ""}${device} / ${tab}`),
      make("span", "soft", stale ? "cluster away" : text),
    );
  }

  #showBody(all: Snapshot): void {
    const { leaders, devices, roles, right, status } = all;
    const user = leaders.find(({ scope }) => scope == "user");
    this.#top.replaceChildren(
      make(
        "div",
        "roles",
        ...rolesToShow(leaders).map((each) =>
          role(each, roles[each.scope], right[each.scope]),
        ),
      ),
      make(
        "section",
        "",
        make("h3", "", "Devices"),
        ...devices.map((each) =>
          device(each, each.device == user?.device, each.device == all.device),
        ),
      ),
    );
    if (!hasNoRelay(status)) {
      this.#showConnection(all);
    }
  }

  #showConnection({ rtt, queue, status }: Snapshot): void {
    const { transport, relay, reason } = status;
    const by = {
      worker: "one connection for all tabs",
      tab: "one connection for all tabs, in one of them",
      own: "a connection of its own",
    };
    this.#top.append(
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
