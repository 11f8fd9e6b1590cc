// Numbers, times and names as people read them.
import { h } from "./dom.js";

const whole = new Intl.NumberFormat("en");
const compact = new Intl.NumberFormat("en", {
  notation: "compact",
  maximumSignificantDigits: 3,
});
const time = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const day = new Intl.DateTimeFormat("en-GB", {
  day: "numeric",
  month: "short",
});

/** 64-bit numbers arrive as strings. */
export const count = (n) => whole.format(BigInt(n));

export function figure(n) {
  if (n >= 100_000) {
    return compact.format(n);
  }
  return whole.format(n >= 10 ? Math.round(n) : Number(n.toPrecision(2)));
}

export function bytes(n) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.max(
    units.findLastIndex((_, i) => Number(n) >= 1024 ** i),
    0,
  );
  const value = Number(n) / 1024 ** power;
  return `${Number(value.toFixed(value < 100 ? 1 : 0))} ${units[power]}`;
}

export const plural = (n, word, words = `${word}s`) =>
  `${count(n)} ${Number(n) === 1 ? word : words}`;

export function span(ms) {
  if (ms < 1000) {
    return `${Math.round(ms)} ms`;
  }
  if (ms < 10_000) {
    return `${(ms / 1000).toFixed(1)} s`;
  }
  const [size, unit] = [
    [86_400_000, "days"],
    [3_600_000, "h"],
    [60_000, "min"],
    [1000, "s"],
  ].find(([size]) => ms >= 2 * size);
  return `${Math.floor(ms / size)} ${unit}`;
}

export const clock = (ms) => time.format(ms);

/** The time of day, or the date if that would mislead. */
export function when(ms, nowMs) {
  const text = nowMs - ms < 20 * 3_600_000 ? clock(ms) : day.format(ms);
  return h("time", { title: new Date(ms).toISOString() }, text);
}

/** A user's name, which can't change the direction of the text around it. */
export const name = (...parts) => h("bdi", parts.filter(Boolean).join("/"));

export const nodes = (ids) =>
  `${ids.length === 1 ? "node" : "nodes"} ${new Intl.ListFormat("en-GB").format(ids.map(String))}`;

/** A link to another node's page, or only the text if it has none. */
export function link(member, text) {
  const address = /^[\w.:[\]-]+$/.test(member?.http ?? "") && member.http;
  return address
    ? h("a", { href: `${location.protocol}//${address}/` }, text)
    : text;
}

/** Shows the parts of a sentence that are in `backticks` as code. Not for texts
 * that come from users. */
export const prose = (text) =>
  text.split("`").map((part, i) => (i % 2 ? h("code", part) : part));
