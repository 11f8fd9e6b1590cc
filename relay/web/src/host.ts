/* The single connection of a device, in a SharedWorker or in a tab.
 *
 *   tab --open--> host --asks the first tab--> token --> WebSocket, and a hello
 *                  ^                                     with all open tabs
 *                  '--roll: who is alive? <-- pause (full jitter) <-- lost --'
 *
 * It decides nothing about leading. Only a tab whose own JavaScript responds
 * counts as alive: a frozen tab isn't in the next hello. */
import { Echoes } from "./echoes.js";
import { leaderSession, merge, type Group } from "./group.js";
import * as limits from "./limits.js";
import {
  CONNECTING,
  type HostPort,
  type Kin,
  type ToHost,
  type ToTab,
} from "./talk.js";
import type { Status, WebSocketClass, WebSocketLike } from "./types.js";
import {
  AWAY,
  BUSY,
  CLOSE_BUSY,
  CLOSE_FINAL,
  CLOSE_REPLACED,
  CLOSE_TOKENS,
  LOST,
  NOT_FOUND,
  TO_DEVICE,
  TO_LEADER,
  TO_TAB,
  NOT_ALLOWED,
  fromBytes,
  toBytes,
  type TabFrame,
  type TabOpen,
  type TabSend,
  type View,
} from "./wire.js";

/** A tab as its host sees it. */
interface HostTab {
  port: HostPort;
  number: number;
  open?: TabOpen;
  session: number;
  counted: number;
  lock?: string;
  alarm?: ReturnType<typeof setTimeout>;
}

export class Host {
  readonly #urls: string[];
  readonly #device: string;
  readonly #socketClass: WebSocketClass;
  /** Whether this host has every tab of the device. */
  readonly #shared: boolean;
  readonly #tabs = new Map<number, HostTab>();
  #numbers = 0;
  #leader = 0; // the tab with the latest grant
  readonly #met = new Set<string>(); // locks of all tabs so far
  readonly #over = new AbortController();

  #socket?: WebSocketLike;
  #next?: WebSocketLike; // to the relay that it moves to
  #greeted = false; // the hello was sent
  #busy = false; // connecting, connected, or about to
  #failures = 0;
  #refusals = 0; // of tokens, in a row
  #url: number;
  #teller?: HostTab; // was asked for a token
  #takeToken?: (token: string) => void;
  #retry?: ReturnType<typeof setTimeout>;
  #watch?: ReturnType<typeof setTimeout>;
  #renewal?: ReturnType<typeof setTimeout>;
  #token_ms = 0; // lifetime of the last token; 0: none was accepted
  #last = ""; // token
  #farewell?: ReturnType<typeof setTimeout>;
  #quiet_ms = limits.CONNECT_MS;

  #ids = 0;
  readonly #asked = new Map<number, [HostTab, number, number]>();
  #held: [HostTab, number, () => void][] = []; // until the relay accepts more
  #paid = 0; // when the relay's rate limit has room again
  #each_ms = 0;
  #features?: number;
  #pace?: ReturnType<typeof setTimeout>;
  readonly #echoes = new Echoes((echo) => this.#send({ echo }));

  #group: Group = { devices: {} };
  #stream?: Uint8Array;
  #revision = 0;
  #status = CONNECTING;

  constructor(
    urls: string[],
    device: string,
    socketClass: WebSocketClass,
    shared: boolean,
    at = Math.floor(Math.random() * urls.length),
  ) {
    this.#urls = urls;
    this.#device = device;
    this.#socketClass = socketClass;
    this.#shared = shared;
    this.#url = at;
  }

  add(port: HostPort): void {
    const number = ++this.#numbers;
    const tab: HostTab = { port, number, session: 0, counted: 0 };
    this.#tabs.set(number, tab);
    port.onmessage = ({ data }) => this.#hear(tab, data);
    // The refusal concerned other tabs' tokens: this tab tries again.
    const { state } = this.#status;
    port.postMessage({
      status: state == "closed" ? undefined : this.#status,
      // A new host knows no group yet, but the tab may still have the last one.
      group: this.#revision ? this.#group : undefined,
      kin: this.#kin,
    });
  }

  get isOver(): boolean {
    return this.#over.signal.aborted;
  }

  /** Ends the connection; tabs have to find another host. */
  stop(): void {
    this.#over.abort(); // else its lock requests would block the next host's
    this.#tabs.clear();
    this.#drop();
  }

  // --- tabs ---

  #hear(tab: HostTab, message: ToHost): void {
    const { open, lock, echo, ask, token, failed, alarm, wake, bye, kin } =
      message;
    if (!this.#tabs.has(tab.number)) {
      return;
    }
    if (lock && !tab.lock) {
      // The host gets the lock when the tab is closed or has crashed.
      tab.lock = lock;
      this.#met.add(lock);
      const { signal } = this.#over;
      void navigator.locks
        .request(lock, { signal }, async () => {
          // a round trip: the tab's goodbye may arrive after its lock
          await navigator.locks.query();
          this.#leave(tab);
        })
        .catch(() => undefined);
    }
    if (open) {
      this.#open(tab, open);
    }
    if (echo) {
      this.#echoes.answer(tab.number, echo, this.#tabs.size);
    }
    if (ask) {
      this.#ask(tab, ask);
    }
    if (token != undefined) {
      this.#takeToken?.(token);
    }
    if (failed && this.#takeToken && !this.#greeted) {
      this.#lost(0, failed); // a failed renewal changes nothing yet
    }
    if (alarm) {
      clearTimeout(tab.alarm); // each alarm sets the next
      tab.alarm = setTimeout(() => tab.port.postMessage({}), alarm);
    }
    if (wake) {
      this.#wake();
    }
    if (bye) {
      this.#leave(tab, bye);
    }
    if (kin) {
      this.#mourn(kin);
    }
    if (message.told) {
      this.#tabs.forEach(
        (to) => to != tab && to.port.postMessage({ told: message.told }),
      );
    }
  }

  /** Says goodbye for a tab that crashed together with the last host. */
  #mourn({ lock, open }: Kin): void {
    // The browser needs a moment to release a crashed page's locks.
    void navigator.locks
      ?.request(lock, { signal: AbortSignal.timeout(limits.PROBE_MS) }, () => {
        if (this.#met.has(lock)) {
          return;
        }
        this.#met.add(lock);
        const number = ++this.#numbers;
        const again = { ...open, tab: number };
        const postMessage = ({ roll, frame }: ToTab) => {
          if (roll) {
            ghost.open = again;
          }
          if (frame?.state) {
            this.#leave(ghost);
          }
        };
        const port = { postMessage, onmessage: null };
        const ghost = { port, number, open: again, session: 0, counted: 0 };
        this.#tabs.set(number, ghost);
        this.#send({ open: again });
      })
      .catch(() => undefined);
  }

  #tell(message: ToTab): void {
    this.#tabs.forEach((tab) =>
      tab.port.postMessage({ ...message, counted: tab.counted }),
    );
  }

  #say(status: Partial<Status>): void {
    this.#status = { ...this.#status, ...status };
    this.#tell({ status: this.#status });
  }

  #open(tab: HostTab, open: TabOpen): void {
    tab.open = { ...open, tab: tab.number };
    if (this.#greeted) {
      this.#send({ open: tab.open });
    } else if (this.#status.state == "closed") {
      // The other tabs may have frozen since then.
      this.#say({ state: "connecting" });
      this.#roll();
    } else if (!this.#busy) {
      this.#dial(tab);
    }
  }

  #leave(tab: HostTab, leave = { frozen: false }): void {
    if (this.#tabs.delete(tab.number)) {
      this.#held = this.#held.filter(([from]) => from != tab);
      const own = this.#group.devices[this.#device];
      if (own && tab.session) {
        own.tabs--; // offline, the relay can't report it
      }
      if (tab.open) {
        this.#send({ leave: { ...leave, tab: tab.number } });
      }
      if (tab.number == this.#leader) {
        this.#tell({ kin: null });
      }
      if (tab == this.#teller) {
        // Another tab has to provide the token.
        if (this.#greeted) {
          this.#renew();
        } else {
          this.#roll();
        }
      }
      if (!this.#tabs.size && !leave.frozen) {
        this.stop(); // the next tab may belong to another user
      }
    }
  }

  /** The relay has counted so many echoes: those tabs may lead from now on. */
  #count(echoes: number): void {
    for (const { seq, tabs } of this.#echoes.count(echoes)) {
      for (const number of tabs) {
        const tab = this.#tabs.get(number);
        if (tab) {
          tab.counted = seq;
        }
      }
    }
  }

  // --- requests ---

  #answer(tab: HostTab, re: number, status: number, message = ""): void {
    if (re) {
      tab.port.postMessage({ frame: { re, status, message } });
    }
  }

  #isMine = ({ device }: TabSend): boolean => !device || device == this.#device;

  #ask(tab: HostTab, frame: TabFrame): void {
    const re = frame.id ?? 0;
    const kind = Object.keys(frame).find((key) => key != "id") as "send";
    const op = { ...frame[kind]!, tab: tab.number };
    if (kind == "send" && this.#local(tab, op)) {
      this.#answer(tab, re, 0);
      return;
    }
    const { state, reason } = this.#status;
    if (this.#greeted && tab.open && state == "online") {
      const go = () => {
        const id = re && ++this.#ids;
        if (re) {
          // Without another tab, a message to the device isn't an error.
          const alone =
            frame.send?.target == TO_DEVICE && this.#isMine(frame.send);
          this.#asked.set(id, [tab, re, alone ? NOT_FOUND : 0]);
        }
        this.#send({ id, [kind]: op });
      };
      this.#hold(tab, re, kind, go);
    } else {
      this.#answer(tab, re, state == "closed" ? NOT_ALLOWED : AWAY, reason);
    }
  }

  /** Claims, updates and messages wait for the rate limit, messages last. */
  #hold(tab: HostTab, re: number, kind: string, go: () => void): void {
    const own = this.#held.filter(([from]) => from == tab);
    if (!/send|claim|update|part/.test(kind)) {
      go();
    } else if (own.length < limits.HELD_MAX || kind == "update") {
      this.#held[/send|part/.test(kind) ? "push" : "unshift"]([tab, re, go]);
      this.#flow();
    } else {
      const text = `${limits.HELD_MAX} requests wait for the relay already: await some`;
      this.#answer(tab, re, BUSY, text);
    }
  }

  #flow(): void {
    clearTimeout(this.#pace);
    while (this.#held.length) {
      if (
        this.#paid > performance.now() + limits.BURST_MS ||
        this.#socket!.bufferedAmount > limits.BUFFER_BYTES
      ) {
        this.#pace = setTimeout(() => this.#flow(), limits.PACE_MS);
        return;
      }
      this.#held.shift()![2]();
    }
  }

  /** Sends between tabs of one device; the relay checks leaders' messages. */
  #local(from: HostTab, send: TabSend): boolean {
    const { target, device, name, epoch, data } = send;
    const tabs = [...this.#tabs.values()];
    // A tab whose worker started too late has another host. Until the number of
    // tabs is known, the relay decides.
    const all =
      this.#group.devices[this.#device]?.tabs ?? (this.#greeted ? Infinity : 0);
    const here = tabs.filter(({ session }) => session).length;
    const some = target == TO_DEVICE && all > here;
    if (!this.#shared || epoch || !this.#isMine(send) || some) {
      return false;
    }
    const leading = leaderSession(this.#group, this.#device, device);
    const to = tabs.filter((tab) =>
      target == TO_DEVICE
        ? tab != from
        : target == TO_TAB
          ? tab.open?.name == name
          : target == TO_LEADER && leading && tab.session == leading,
    );
    const delivery = {
      tabs: [],
      device: this.#device,
      tab: from.open?.name ?? "",
      session: from.session,
      data,
      level: 0,
      epoch: 0,
    };
    for (const tab of to) {
      tab.port.postMessage({ frame: { delivery } });
    }
    return target == TO_DEVICE || to.length > 0;
  }

  // --- the connection ---

  #send(frame: TabFrame): boolean {
    const socket = this.#socket;
    const can = this.#greeted && !!socket;
    if (can) {
      this.#paid = Math.max(this.#paid, performance.now()) + this.#each_ms;
      socket.send(toBytes(frame).buffer);
    }
    return can;
  }

  #token(tab: HostTab, then: (token: string) => void): void {
    this.#teller = tab;
    this.#takeToken = (token) => {
      this.#teller = this.#takeToken = undefined;
      then(token);
    };
    tab.port.postMessage({ needs_token: true });
  }

  #dial(tab: HostTab): void {
    this.#busy = true;
    this.#say({ state: "connecting" });
    this.#expect(this.#failures % 3 ? limits.RECONNECT_MS : limits.CONNECT_MS);
    this.#token(tab, (token) => {
      const next = this.#next;
      let socket: WebSocketLike;
      try {
        socket = next ?? this.#connect();
      } catch (error) {
        this.#lost(CLOSE_FINAL, String(error));
        return;
      }
      this.#next = undefined;
      this.#socket = socket;
      socket.binaryType = "arraybuffer";
      socket.onopen = () => this.#greet(token);
      socket.onmessage = ({ data }: { data: ArrayBuffer }) => {
        try {
          this.#receive(new Uint8Array(data));
        } catch (error) {
          this.#lost(0, String(error));
        }
      };
      socket.onclose = ({ code, reason }: { code: number; reason: string }) =>
        this.#lost(code, reason);
      if (next) {
        this.#greet(token);
      }
    });
  }

  #connect(): WebSocketLike {
    const url = this.#urls[this.#url % this.#urls.length];
    return new this.#socketClass(url, ["baton.v1"]);
  }

  /** Stays until another relay accepts it: all relays may be restarting. */
  #move(until: number): void {
    this.#farewell = setTimeout(
      () => {
        this.#url++;
        let next: WebSocketLike;
        try {
          next = this.#next = this.#connect();
        } catch {
          return; // the next regular dial reports the error
        }
        next.onclose = () => {
          this.#next = undefined;
          if (until - Date.now() > limits.FIRST_MS) {
            this.#move(until);
          }
        };
        next.onopen = () => {
          this.#next = undefined;
          this.#drop();
          next.onclose = () => (this.#next = undefined);
          this.#next = next;
          this.#roll();
        };
      },
      Math.random() * (until - Date.now()),
    );
  }

  #greet(token: string): void {
    const tabs = [...this.#tabs.values()].flatMap(({ open }) => open ?? []);
    this.#greeted = true;
    this.#last = token;
    this.#send({
      hello: {
        version: 1,
        token,
        device: this.#device,
        tabs: tabs.slice(0, limits.HELLO_TABS),
        stream: this.#stream,
        revision: this.#revision,
      },
    });
    tabs.slice(limits.HELLO_TABS).forEach((open) => this.#send({ open }));
    const activity = this.#group.devices[this.#device]?.activity;
    if (activity && tabs.length) {
      // The new relay doesn't know the activity.
      const [{ tab }] = tabs;
      this.#send({ update: { tab, set_activity: true, activity } });
    }
  }

  /** Asks the relay after so many ms of silence. */
  #expect(ms: number): void {
    clearTimeout(this.#watch);
    this.#watch = setTimeout(() => this.#probe(), ms);
  }

  #probe(): void {
    clearTimeout(this.#watch);
    // After a sleep, messages may be there unread: an answer follows them.
    const asked = this.#send({ id: ++this.#ids, update: { tab: 1 } });
    this.#watch = setTimeout(
      () =>
        this.#lost(
          0,
          this.#takeToken && !asked
            ? "no tab gave a token"
            : "the relay doesn't answer",
        ),
      asked ? limits.PROBE_MS : 0,
    );
  }

  #wake(): void {
    if (this.#greeted) {
      this.#probe();
    } else if (this.#retry) {
      this.#roll();
    }
  }

  #drop(): void {
    for (const timer of [
      this.#watch,
      this.#retry,
      this.#renewal,
      this.#farewell,
    ]) {
      clearTimeout(timer);
    }
    for (const socket of [this.#socket, this.#next]) {
      if (socket) {
        socket.onopen = socket.onmessage = socket.onclose = null;
        socket.close();
      }
    }
    this.#socket = this.#next = this.#retry = undefined;
    this.#teller = this.#takeToken = undefined;
    this.#greeted = this.#busy = false;
    this.#asked.forEach(([tab, re]) => this.#answer(tab, re, LOST));
    this.#asked.clear();
    this.#held.splice(0).forEach(([tab, re]) => this.#answer(tab, re, AWAY));
    this.#paid = 0;
    this.#echoes.reset();
    this.#tabs.forEach((tab) => (tab.counted = 0));
  }

  #lost(code: number, reason: string): void {
    this.#drop();
    this.#url++;
    this.#refusals = code < CLOSE_TOKENS ? 0 : this.#refusals + 1;
    // A refused token may just have expired: ask for a new one first.
    const over =
      code >= CLOSE_FINAL ||
      this.#refusals > (this.#token_ms ? limits.REFUSALS : 1);
    if (over) {
      this.#token_ms = this.#refusals = 0;
    } else {
      this.#failures += code >= CLOSE_BUSY && code <= CLOSE_REPLACED ? 5 : 1;
      this.#later(
        Math.random() *
          Math.min(
            code >= CLOSE_BUSY ? limits.LONGEST_BUSY_MS : limits.LONGEST_MS,
            (limits.FIRST_MS / 2) * 2 ** this.#failures,
          ),
      );
    }
    this.#say({ state: over ? "closed" : "offline", code, reason });
  }

  #later(ms: number): void {
    this.#busy = true;
    this.#retry = setTimeout(() => this.#roll(), ms);
  }

  /** The first tab that answers is asked for a token. */
  #roll(): void {
    clearTimeout(this.#retry);
    this.#retry = undefined;
    this.#busy = false;
    this.#tabs.forEach((tab) => (tab.open = undefined));
    this.#tell({ roll: true });
  }

  // --- what the relay says ---

  #receive(raw: Uint8Array): void {
    const frame = fromBytes(raw);
    const {
      re,
      welcome,
      ping,
      state,
      view,
      delivery,
      go_away,
      cluster,
      grant,
    } = frame;
    const news = state ?? frame.offer ?? grant ?? frame.revoke;
    if (welcome) {
      this.#each_ms = 1000 / (welcome.messages_per_second || 100);
      this.#features = welcome.features;
      if (!re) {
        this.#say({
          ...CONNECTING,
          state: "online",
          relay: welcome.relay,
          user: `${welcome.namespace}/${welcome.group}`,
        });
      }
      this.#token_ms = welcome.token_ms;
      this.#renewIn(this.#token_ms);
    }
    this.#count((ping ?? grant)?.echoes ?? 0);
    if (ping) {
      this.#quiet_ms = ping.next_ms + limits.PROBE_MS;
      this.#echoes.ping(ping.seq);
      if (ping.echoes) {
        this.#failures = this.#refusals = 0; // the connection has proved stable
      }
      this.#tell({ frame, kin: this.#kin, at: this.#url });
    }
    if (state) {
      const tab = this.#tabs.get(state.tab);
      if (tab) {
        tab.session = state.session;
      }
    }
    const asked = this.#asked.get(re!);
    if (asked) {
      this.#asked.delete(re!);
      const [tab, id, fine] = asked;
      tab.port.postMessage({
        frame: {
          ...frame,
          raw,
          re: id,
          status: frame.status == fine ? 0 : frame.status,
        },
      });
    }
    for (const number of delivery?.tabs ?? (news ? [news.tab] : [])) {
      const tab = this.#tabs.get(number);
      tab?.port.postMessage({
        frame,
        counted: tab.counted,
        features: this.#features,
      });
    }
    this.#leader = grant?.tab ?? this.#leader;
    if (view) {
      this.#merge(view);
    }
    if (go_away) {
      this.#move(Date.now() + go_away.window_ms);
    }
    if (cluster) {
      this.#say({ stale: cluster.stale });
    }
    if (!re && !Object.values(frame).some((body) => typeof body == "object")) {
      this.#tell({ raw });
    }
    this.#expect(this.#quiet_ms);
  }

  get #kin(): Kin | undefined {
    const { lock, open, session = 0 } = this.#tabs.get(this.#leader) ?? {};
    return lock && open ? { lock, open: { ...open, session } } : undefined;
  }

  /** The token expires in so many ms; a failed renewal is retried in time. */
  #renewIn(left: number): void {
    clearTimeout(this.#renewal);
    const ms = left * 0.8;
    if (ms > limits.RENEWAL_MS && ms < limits.TIMER_MAX_MS) {
      this.#renewal = setTimeout(() => {
        this.#renewIn(left - ms);
        this.#renew();
      }, ms);
    }
  }

  #renew(): void {
    const tab = [...this.#tabs.values()].find(({ open }) => open);
    if (tab) {
      this.#token(tab, (token) => {
        // A cached token gains no time: the next try follows as planned.
        if (token != this.#last) {
          this.#last = token;
          this.#send({ id: ++this.#ids, token: { token } });
          this.#renewIn(this.#token_ms); // older relays don't report it
        }
      });
    }
  }

  #merge(view: View): void {
    const { whole, recovered, revision, stream } = view;
    const gap = whole && !recovered && this.#revision > 0;
    this.#group = merge(this.#group, view);
    if (revision) {
      this.#revision = revision;
      this.#stream = stream;
    }
    this.#tell({ group: this.#group, gap });
  }
}
