// Short names for properties that no app sees; they save 4 % of client.js.
//
// A name's place in the list decides its short form. Pages of different
// versions share hosts, parts and storage, so only append to the list.
// test/short.test.ts checks that no name is public or used as a string.
import { readFileSync } from "node:fs";

export const LONG = `
leads post requests linkOptions owner ask greeted offer report hasWork held
lock welcome counted bye seq kin rests times grant cursor group delivery idle
holds late idle_device idle_group prepares many observer resumed roll will alarm
revoke lingers tired knowsIdle askToken echoes echo guests answerOffer hold
tellIdle right_ms pass set_activity set_observer set_late set_idle set_features
to_device rested renew leeway deadline_ms urls secret answers namespace
backup_device to_tab messages_per_second greet go_away token_ms next_ms
window_ms message_bytes lenient frame_bytes isFull guest askAgain refuses
needs_token yielded seen moved device_role group_role handle counts
correlation_id hello mask accept inner unlock claimed failed until tell answer
home receive lose ids kept won cluster dropped place settle isOver retry_ms
age_ms whole emit events version changed check drop stop wake raw view hear
flush release tools tables failure spawn shared stream number reset quietly
deposit frame told ttl_ms
`
  .trim()
  .split(/\s+/);

/* Without the letters that name a kind in the wire tables, and without the "t"
 * and "d" of the properties `at` and `id`. */
const LETTERS = "acefghjklmnpqvwxyz";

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
