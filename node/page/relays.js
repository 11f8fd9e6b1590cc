// The table of relays. The node has joined and judged them (health/relays.h).
import { h } from "./dom.js";
import { table } from "./panels.js";
import { count, name, span } from "./words.js";

const TONES = {
  ready: "good",
  stopping: "plain",
  no_report: "plain",
  vanished: "bad",
  refused: "bad",
};
const HEADS = [
  "Relay",
  "State",
  "Version",
  ">Connections",
  ">Sessions",
  ">Lag",
  ">Links to relays",
  ">Up",
  ">TLS ends",
];

const known = (value, show) => (value === undefined ? "–" : show(value));

function row(relay, nowMs) {
  return [
    h("span", { title: relay.host || undefined }, name(relay.name)),
    h(
      `span.pill.${TONES[relay.state] ?? "warn"}`,
      relay.state.replace("_", " "),
    ),
    relay.version || "–",
    known(relay.connections, count),
    known(relay.sessions, count),
    known(relay.lag_ms, span),
    known(relay.peers, (all) => `${relay.peers_connected} of ${all}`),
    known(relay.uptime_ms, span),
    known(relay.certificate_ends_ms || undefined, (ms) =>
      ms > nowMs ? `in ${span(ms - nowMs)}` : "ended",
    ),
  ];
}

export const relays = ({ verdict, status }) => [
  table(
    HEADS,
    (verdict.relays ?? []).map((one) => row(one, status.overview.wall_ms)),
  ),
  verdict.relays_incomplete &&
    h("p.empty", "The nodes have no space to list further relays."),
];
