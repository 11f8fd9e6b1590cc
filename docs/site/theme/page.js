// A page's controls. It's no module, because a browser loads none from a file.
"use strict";
{
  const $ = (selector) => document.querySelector(selector);
  const all = (selector) => [...document.querySelectorAll(selector)];
  const make = (tag, fields) =>
    Object.assign(document.createElement(tag), fields);
  const { style } = document.documentElement;

  let choices = {};
  try {
    choices = localStorage;
  } catch {
    // The browser forbids storage, so a choice lasts only for this page.
  }

  function switchScheme() {
    const isDark = style.colorScheme
      ? style.colorScheme == "dark"
      : matchMedia("(prefers-color-scheme: dark)").matches;
    choices.manualScheme = style.colorScheme = isDark ? "light" : "dark";
  }

  function showLanguage() {
    for (const tabs of all(".tabs")) {
      const [list, ...panels] = tabs.children;
      const chosen =
        panels.find(({ ariaLabel }) => ariaLabel == choices.manualLanguage) ??
        panels[0];
      panels.forEach((panel, at) => {
        panel.hidden = panel != chosen;
        list.children[at].ariaSelected = panel == chosen;
      });
    }
  }

  /** The examples above change their height, but this one must stay in place. */
  function chooseLanguage({ target }) {
    const { top } = target.getBoundingClientRect();
    choices.manualLanguage = target.textContent;
    showLanguage();
    scrollBy(0, target.getBoundingClientRect().top - top);
  }

  function addTabs(tabs) {
    const list = make("div", { role: "tablist" });
    for (const { ariaLabel: textContent } of tabs.children) {
      list.append(
        make("button", { role: "tab", textContent, onclick: chooseLanguage }),
      );
    }
    tabs.prepend(list);
  }

  /** Of a terminal's session, it copies only the commands. */
  function addCopy(block) {
    const code = block.textContent;
    const text = code.startsWith("$ ")
      ? code.match(/(?<=^\$ )(.*\\\n)*.*/gm).join("\n")
      : code;
    const button = make("button", { textContent: "Copy" });
    button.onclick = async () => {
      button.textContent = await navigator.clipboard.writeText(text).then(
        () => "Copied",
        () => "Not allowed",
      );
      setTimeout(() => (button.textContent = "Copy"), 1500);
    };
    block.append(button);
  }

  function markSection() {
    const links = all("#page-outline a");
    const current = links.findLast(({ hash }) => {
      const heading = document.getElementById(decodeURI(hash.slice(1)));
      return heading.getBoundingClientRect().top < innerHeight / 4;
    });
    links.forEach(
      (link) => (link.ariaCurrent = link == current ? "location" : null),
    );
  }

  // Before the first paint, so that the page doesn't flash.
  style.colorScheme = choices.manualScheme ?? "";

  addEventListener("DOMContentLoaded", () => {
    all(".tabs").forEach(addTabs);
    showLanguage();
    if (navigator.clipboard) all(".code").forEach(addCopy);
    $("#scheme-button").onclick = switchScheme;
    $("#menu-button").onclick = ({ currentTarget }) => {
      currentTarget.ariaExpanded = document.body.classList.toggle("menu");
    };
    const here = $("#page-menu [aria-current]");
    if (here) $("#page-menu").scrollTop = here.offsetTop - innerHeight / 2;
    addEventListener("scroll", markSection);
  });
}
