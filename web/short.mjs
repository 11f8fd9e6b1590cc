// Short names for properties that no app sees; they save 4 % of client.js.
//
// A name's place in the list decides its short form. Pages of different
// versions share hosts, parts and storage, so only append to the list.
// test/package/short.test.ts checks that no name is public or used as a string.
import { readFileSync } from "node:fs";

export const LONG = `
leads post lock number offer linkOptions until ask grant told set_idle ttl_ms
idle home check rests resumed group prepares inner stream ids backup_device
counts tables rested namespace whole mask echoes cursor kept echo held delivery
hello right_ms set_activity version greeted emit idle_device idle_group severed
receive answerOffer owner times wake isOver answers secret settle failed next_ms
shared report seen spawn pass frame led knowsIdle bye messages_per_second
correlation_id lenient observer renew requests set_late reset late answer
needs_token events revoke yielded set_features token_ms quietly message_bytes
flush go_away many view claimed won urls roll holds cluster lingers deadline_ms
isFull tell device_role release guest window_ms tellIdle set_observer stop tools
to_device will welcome hasWork tired accept alarm drop changed age_ms group_role
handle hold moved askAgain kin deposit seq askToken to_tab guests unlock
frame_bytes lose greet counted leeway retry_ms raw failure hear place refuses
flows restored alone ticket ring seek stay claims subject ended takeToken scout renewal
socketClass found move watch mourn deliver fronts activity_seen forget
mark rtt_ms waiting_bytes
`
  .trim()
  .split(/\s+/);

/* Frequent in minified code, so they compress well. Without those that name a
 * kind in the wire tables, and without the "a" of the property `at`. */
const LETTERS = "tehnlcdpgfmvkwy";

function short(name) {
  const at = LONG.indexOf(name);
  const first = LETTERS[Math.floor(at / LETTERS.length) - 1] ?? "";
  return at < 0 ? name : first + LETTERS[at % LETTERS.length];
}

/** Renames the fields in the wire tables, too. */
const wireTables = {
  name: "wire tables",
  setup: (bundler) =>
    bundler.onLoad({ filter: /wire\.ts$/ }, ({ path }) => ({
      loader: "ts",
      contents: readFileSync(path, "utf8").replace(
        /(?<=[( ]`\n)[^`]*/g,
        (text) => text.replace(/[A-Za-z_]+/g, short),
      ),
    })),
};

/** Options for esbuild. */
export const shortNames = () => ({
  mangleProps: new RegExp(`^(${LONG.join("|")})$`),
  mangleCache: Object.fromEntries(LONG.map((name) => [name, short(name)])),
  plugins: [wireTables],
});
