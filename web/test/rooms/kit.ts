/* Rooms for the relay in memory: each membership is a line of a second relay. */
import { FEATURE_STATE, SCHEMA, type Requests } from "../../src/state/wire.js";
import { schema as rooms, type TabRoom } from "../../src/rooms/wire.js";
import { decode, encode, tables } from "../../src/wire/codec.js";
import { FEATURE_ROOMS, type TabFrame } from "../../src/wire/wire.js";
import { Line, Relay } from "../kit.js";
import { Cluster } from "../state/cluster.js";

const state = tables(`${SCHEMA}TabFrame id subscribe14 put history`);

export const deviceOf = (user: string, digit = "a"): string =>
  `${user}@${digit.repeat(16)}`;
export const OWN = deviceOf("alice");

export class Rooms extends Relay {
  readonly cluster = new Cluster();
  /** The code and reason with which it refuses each join. */
  refusal?: [number, string];
  readonly #numbered = new Map<number, Line>();

  constructor(outer: Relay) {
    super();
    outer.features |= FEATURE_ROOMS;
    outer.on = (line) => {
      const { room } = decode(rooms, "TabFrame", line.raw.at(-1)!);
      return !!room && (this.#take(line, room as Required<TabRoom>), true);
    };
    this.welcomes = false;
    this.on = (line, frame) => this.#answer(line, frame);
  }

  #take(outer: Line, { number, join, frame, leave }: Required<TabRoom>): void {
    const say = (room: object) =>
      outer.say(encode(rooms, "RelayFrame", { room: { ...room, number } }));
    if (join) {
      const line = new Line(this, join);
      line.onmessage = ({ data }: { data: ArrayBuffer }) =>
        say({ frame: new Uint8Array(data) });
      line.onclose = ({ code, reason }: { code: number; reason: string }) =>
        say({ closed: code, reason });
      this.#numbered.set(number, line);
    }
    const line = this.#numbered.get(number)!;
    if (frame.length) {
      line.send(frame.slice().buffer);
    }
    if (leave) {
      line.close();
    }
  }

  #answer(line: Line, { id: re, hello }: TabFrame): boolean {
    if (hello && this.refusal) {
      line.end(...this.refusal);
      return true;
    }
    if (hello) {
      line.say({
        welcome: {
          features: 511 | FEATURE_STATE | FEATURE_ROOMS,
          namespace: "acme",
          group: `baton-room:${line.url}`,
          device: OWN,
          token_ms: 0,
          relay: "r1",
        },
      });
    }
    const frame = decode(state, "TabFrame", line.raw.at(-1)!);
    const { subscribe, put, history } = frame as Partial<Requests>;
    if (!(subscribe ?? put ?? history)) {
      return false;
    }
    const { cluster } = this;
    const answers = history
      ? cluster.history(history.key)
      : [put ? cluster.put(put, OWN) : {}];
    const frames = [
      ...answers.map((answer) => ({ ...answer, re })),
      ...cluster.changes({ revision: 0 }).map((shared) => ({ shared })),
    ];
    line.say(...frames.map((one) => encode(state, "RelayFrame", one)));
    return true;
  }
}
