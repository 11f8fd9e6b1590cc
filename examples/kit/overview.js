// The page of overview.mjs.
const POLL_MS = 250;

const $ = (selector, parent = document) => parent.querySelector(selector);

function paneOf({ title, url, online }, at) {
  const pane = $("#pane").content.firstElementChild.cloneNode(true);
  const frame = Object.assign($("iframe", pane), { title, src: url });
  Object.assign($("a", pane), { textContent: title, href: url });
  $("label", pane).hidden = online === undefined;
  $("input", pane).checked = online;
  $("input", pane).onchange = ({ target }) => {
    const verb = target.checked ? "online" : "offline";
    return fetch(`/panes/${at}/${verb}`, { method: "POST" });
  };
  $("button", pane).onclick = ({ target }) => {
    target.textContent = frame.isConnected ? "Open" : "Close";
    if (frame.isConnected) {
      frame.remove();
    } else {
      pane.append(frame);
    }
  };
  return pane;
}

function show({ name, panes, epoch }) {
  const list = $("#panes");
  if (list.children.length === 0) {
    document.title = `Baton: ${name}`;
    $("#folder").textContent = `examples/${name}`;
    list.append(...panes.map(paneOf));
  }
  panes.forEach(({ leads, online }, at) => {
    const pane = list.children[at];
    pane.classList.toggle("leads", leads);
    pane.classList.toggle("offline", online === false);
    // An offline device can't load the page.
    $("button", pane).disabled = online === false && !$("iframe", pane);
  });
  const leader = panes.find(({ leads }) => leads);
  return leader
    ? `${leader.title} leads, with epoch ${epoch}.`
    : "Each frame is another device.";
}

async function poll() {
  const text = await fetch("/status")
    .then((answer) => answer.json())
    .then(show, () => "The example has stopped.");
  if ($("#summary").textContent !== text) {
    $("#summary").textContent = text;
  }
  setTimeout(poll, POLL_MS);
}
await poll();
