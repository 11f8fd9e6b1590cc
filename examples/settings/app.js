// The web page's side. Each profile is one key, so that changes of different
// profiles never conflict.
import { connect } from "/baton/client.js";

const $ = (selector) => document.querySelector(selector);
const say = (error) => ($("#note").textContent = error.message);

async function token() {
  const answer = await fetch("/token");
  if (!answer.ok) throw new Error(`/token: ${answer.status}`);
  return answer.text();
}
const baton = await connect("/", { token });
const profiles = baton.state("profiles");

function row([name, profile]) {
  const form = $("#item").content.firstElementChild.cloneNode(true);
  form.dataset.name = form.firstElementChild.textContent = name;
  form.theme.value = profile?.theme;
  form.fontSize.value = profile?.fontSize;
  form.onsubmit = (event) => event.preventDefault();
  form.onchange = ({ target }) => {
    const value = target.type === "number" ? +target.value : target.value;
    profiles
      .update(name, (old) => ({ ...old, [target.name]: value }))
      .catch(say);
  };
  form.lastElementChild.onclick = () => profiles.delete(name).catch(say);
  return form;
}
profiles.subscribe((all) =>
  $("#list").replaceChildren(...Object.entries(all).sort().map(row)),
);

$("#add").onsubmit = (event) => {
  event.preventDefault();
  profiles
    .update($("#named").value, (old) => old ?? { theme: "light", fontSize: 14 })
    .catch(say);
  $("#add").reset();
};
