// The backend sends to all devices. Each shows the notification, and one rings.
import { connect } from "/baton/client.js";

const $ = (selector) => document.querySelector(selector);
const post = (path, body) =>
  fetch(path, { method: "POST", body: JSON.stringify(body) });

async function token() {
  const answer = await fetch("/token");
  if (!answer.ok) throw new Error(`/token: ${answer.status}`);
  return answer.text();
}
const baton = await connect("/", { token });
document.body.dataset.device = baton.device;

function ring(card) {
  card.firstElementChild.prepend("Ringing: ");
  const tone = new OscillatorNode(new AudioContext(), { frequency: 880 });
  tone.connect(tone.context.destination);
  tone.onended = () => tone.context.close();
  tone.start();
  tone.stop(0.2);
}

async function dismiss(id) {
  document.getElementById(id)?.remove();
  const worker = await navigator.serviceWorker.getRegistration();
  (await worker?.getNotifications({ tag: id }))?.forEach((one) => one.close());
}

// A device that was away gets both kinds later, in their order.
baton.on("message", async ({ kind, data, recovered }) => {
  if (kind === "dismiss") return dismiss(data.id);
  const card = $("#item").content.firstElementChild.cloneNode(true);
  card.id = data.id;
  card.firstElementChild.textContent = data.text;
  card.lastElementChild.onclick = () => {
    dismiss(data.id);
    baton.send("all", { id: data.id }, { kind: "dismiss" });
  };
  $("#list").prepend(card);
  // True in exactly one tab. A device that was away has had a push instead.
  const rings = !recovered && (await baton.claim(`ring:${data.id}`));
  if (rings) ring(card);
  card.dataset.rings = rings;
});

$("#call").onclick = () =>
  post("/api/notify", { text: "Your order is on its way" });
$("#push").onclick = async () => {
  await navigator.serviceWorker.register("worker.js");
  const { pushManager } = await navigator.serviceWorker.ready;
  const applicationServerKey = await (await fetch("/api/key")).text();
  const subscription = await pushManager.subscribe({
    userVisibleOnly: true,
    applicationServerKey,
  });
  await post("/api/subscribe", { device: baton.device, subscription });
};
