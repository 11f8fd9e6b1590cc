// Text that is encrypted end to end. Relays and nodes see only a salt, and the
// time and size of each text. They could withhold a text or repeat an old one.
import { connect } from "/baton/client.js";

const $ = (selector) => document.querySelector(selector);
const say = (text) => ($("#note").textContent = text);
const random = (n) => crypto.getRandomValues(new Uint8Array(n));
const toText = (bytes) => btoa(String.fromCharCode(...new Uint8Array(bytes)));
const toBytes = (text) => Uint8Array.from(atob(text), (c) => c.charCodeAt(0));

async function token() {
  const answer = await fetch("/token");
  if (!answer.ok) throw new Error(`/token: ${answer.status}`);
  return answer.text();
}
const baton = await connect("/", { token });
const clipboard = baton.state("clipboard");
let key, unsubscribe;

async function keyOf(phrase) {
  // Compare-and-set: if two devices start at once, they get the same salt.
  const salt = await clipboard.update(
    "salt",
    (old) => old ?? toText(random(16)),
  );
  const bytes = new TextEncoder().encode(phrase.normalize());
  return crypto.subtle.deriveKey(
    {
      name: "PBKDF2",
      hash: "SHA-256",
      iterations: 600_000,
      salt: toBytes(salt),
    },
    await crypto.subtle.importKey("raw", bytes, "PBKDF2", false, ["deriveKey"]),
    { name: "AES-GCM", length: 256 },
    false,
    ["encrypt", "decrypt"],
  );
}

async function show(sealed) {
  if (!sealed) return ($("#text").value = "");
  try {
    const how = { name: "AES-GCM", iv: toBytes(sealed.iv) };
    const bytes = await crypto.subtle.decrypt(how, key, toBytes(sealed.data));
    $("#text").value = new TextDecoder().decode(bytes);
    say("");
  } catch {
    $("#unlock").hidden = false;
    say("The text was shared with another passphrase.");
  }
}

$("#unlock").onsubmit = async (event) => {
  event.preventDefault();
  key = await keyOf($("#phrase").value);
  $("#unlock").reset();
  [$("#unlock").hidden, $("#share").hidden] = [true, false];
  unsubscribe?.();
  unsubscribe = clipboard.subscribe("text", show);
};

$("#share").onsubmit = async (event) => {
  event.preventDefault();
  const iv = random(12);
  const bytes = new TextEncoder().encode($("#text").value);
  if (bytes.length > 48_000) return say("The text is too long.");
  const data = await crypto.subtle.encrypt({ name: "AES-GCM", iv }, key, bytes);
  await clipboard
    .set("text", { iv: toText(iv), data: toText(data) }, { ttl: 600_000 })
    .then(
      () => say("Shared"),
      (error) => say(error.message),
    );
};
$("#copy").onclick = () => navigator.clipboard.writeText($("#text").value);
