"use strict";
// Draws /cluster.json. Whatever comes from there is written as text, never as markup.

const refreshMilliseconds = 2000;
const listedMax = 24;
const words = { failure: "Not served: ", warning: "To do: ", passing: "Under way: " };
const number = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const precise = new Intl.NumberFormat("en", { maximumSignificantDigits: 2 });

const element = (id) => document.getElementById(id);

function make(tag, attributes = {}, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value);
  made.append(...children);
  return made;
}

/** Changes only what differs, so that a screen reader is not told the same again, and a selection stays. */
function setText(target, text) {
  if (target.textContent !== text) target.textContent = text;
}

const shortNumber = (value) => (value < 100 ? precise : number).format(value);
const timeText = (milliseconds) => (milliseconds < 1000 ? `${shortNumber(milliseconds)} ms` : `${precise.format(milliseconds / 1000)} s`);

function rateLines(rate) {
  if (!rate) return [];
  const commands = `${shortNumber(rate.commandsPerSecond)} commands/s`;
  return rate.p99Milliseconds == null ? [commands] : [commands, `p99 ${timeText(rate.p99Milliseconds)}`];
}

/** A curve, below the words that say what it is and how high it goes. */
function curve(steps, value, name, text) {
  const space = "http://www.w3.org/2000/svg";
  const values = steps.map((step) => value(step) ?? 0);
  const most = Math.max(...values, Number.MIN_VALUE);
  const svg = document.createElementNS(space, "svg");
  for (const [key, setting] of Object.entries({ viewBox: "0 0 120 30", preserveAspectRatio: "none", "aria-hidden": "true" })) {
    svg.setAttribute(key, setting);
  }
  const line = document.createElementNS(space, "polyline");
  // The newest step is at the right edge, also while there are few.
  const place = (index) => 120 - (values.length - 1 - index);
  line.setAttribute("points", values.map((item, index) => `${place(index)},${(29 - 28 * item / most).toFixed(1)}`).join(" "));
  svg.append(line);
  return make("figure", {}, make("figcaption", {}, `${name}, up to ${text(Math.max(...values, 0))}`), svg);
}

// The table is built anew only when nodes or shards change; then its cells are filled.
let shape = "";

/** Many shards become one row that counts the states of each node's replicas, unless the reader asks for all. */
function shownShards(picture) {
  element("all-shards-label").hidden = picture.shards.length <= listedMax;
  if (picture.shards.length <= listedMax || element("all-shards").checked) return picture.shards;
  const replicas = picture.nodes.map((node, column) => {
    const counts = new Map();
    for (const shard of picture.shards) {
      const state = shard.replicas[column].state.replace(/ \d+ %/, "");
      counts.set(state, (counts.get(state) ?? 0) + 1);
    }
    const [state, ...more] = [...counts].sort((a, b) => (a[0] < b[0] ? 1 : -1)).map(([name, count]) => `${count} ${name}`);
    const lag = Math.max(...picture.shards.map((shard) => shard.replicas[column].lag));
    return counts.has("down") ? { state: "down" } : { state, more, lag };
  });
  return [{ name: `${picture.shards.length} shards`, replicas }];
}

function build(picture, shards) {
  const found = JSON.stringify([picture.nodes.map((node) => node.name), shards.map((shard) => shard.name)]);
  if (found === shape) return;
  shape = found;
  const cells = (tag, attributes) => picture.nodes.map((node) => make(tag, { ...attributes, "data-node": node.name }));
  const head = make("tr", { role: "row" }, make("td", { role: "cell" }), ...cells("th", { scope: "col", role: "columnheader" }));
  const rows = shards.map(() =>
    make("tr", { role: "row" }, make("th", { scope: "row", role: "rowheader" }), ...cells("td", { role: "cell" })));
  const foot = make("tr", { role: "row" }, make("th", { scope: "row", role: "rowheader" }), ...cells("td", { role: "cell" }));
  element("picture").replaceChildren(
    make("thead", { role: "rowgroup" }, head), make("tbody", { role: "rowgroup" }, ...rows), make("tfoot", { role: "rowgroup" }, foot));
}

/** The first line is bold. Empty ones are left out. */
function fill(cell, name, lines, ...more) {
  cell.className = name;
  const [first, ...rest] = lines.filter((line) => line);
  const text = JSON.stringify(lines);
  if (cell.dataset.text !== text) {
    cell.dataset.text = text;
    cell.replaceChildren(make("b", {}, first ?? ""), ...rest.map((line) => make("span", {}, line)));
  }
  cell.querySelectorAll("figure").forEach((old) => old.remove());
  cell.append(...more);
}

function draw(picture) {
  const shards = shownShards(picture);
  build(picture, shards);
  const table = element("picture");
  picture.nodes.forEach((node, place) => {
    const isDown = node.silentSince != null;
    const state = isDown ? `down since ${node.silentSince}` : node.error ? `not read: ${node.error}` : `decree ${node.version}`;
    fill(table.tHead.rows[0].cells[place + 1], isDown ? "down" : "", [node.datacenter, `${node.name}, ${node.client}`, state]);
  });
  shards.forEach((shard, row) => {
    const cells = table.tBodies[0].rows[row].cells;
    fill(cells[0], "", [shard.name, shard.keys && `keys: ${shard.keys}`, shard.reads, shard.size]);
    shard.replicas.forEach((replica, place) => {
      const name = replica.isLeader ? "leader" : replica.holdsReadLease ? "holder" : replica.state === "down" ? "down" : "";
      const lag = replica.lag > 0 ? `${number.format(replica.lag)} ${replica.lag === 1 ? "write" : "writes"} behind` : "";
      fill(cells[place + 1], name, [replica.state, ...(replica.more ?? []), lag, ...(replica.rate?.commandsPerSecond > 0 ? rateLines(replica.rate) : [])]);
    });
  });
  const foot = table.tFoot.rows[0].cells;
  fill(foot[0], "", ["clients", "each talks to its own datacenter"]);
  picture.nodes.forEach((node, place) => {
    if (!node.traffic) return fill(foot[place + 1], "quiet", ["unknown"]);
    const steps = node.traffic.steps;
    fill(
      foot[place + 1], "", [`${number.format(node.clients)} connected`, ...rateLines(node.traffic.recent)],
      curve(steps, (step) => step.commandsPerSecond, "commands/s", shortNumber),
      curve(steps, (step) => step.p99Milliseconds, "p99", timeText));
  });
  drawFindings(picture.findings);
  summarize(picture);
}

function drawFindings(findings) {
  const list = element("findings");
  const text = JSON.stringify(findings);
  if (list.dataset.text === text) return;
  list.dataset.text = text;
  element("findings-section").hidden = findings.length === 0;
  list.replaceChildren(...findings.map((finding) =>
    make("li", { class: finding.weight }, make("p", {}, make("b", {}, words[finding.weight] ?? ""), finding.text), make("p", {}, finding.advice))));
}

function summarize(picture) {
  const answering = picture.nodes.filter((node) => node.traffic);
  const total = answering.reduce((sum, node) => sum + node.traffic.recent.commandsPerSecond, 0);
  const slowest = Math.max(...answering.map((node) => node.traffic.recent.p99Milliseconds ?? 0));
  const failure = picture.shards.some((shard) => shard.leader) ? "Some commands are not served." : "No shard is served.";
  const state = picture.findings.some((finding) => finding.weight === "failure") ? failure
    : picture.findings.length > 0 ? "The cluster serves, and needs a look." : "Everything works.";
  setText(element("cluster"), `Cluster ${picture.cluster}`);
  setText(element("totals"), picture.totals.join("; "));
  setText(
    element("summary"),
    `${state} ${answering.length} of ${picture.nodes.length} nodes answer. `
      + rateLines({ commandsPerSecond: total, p99Milliseconds: slowest > 0 ? slowest : null }).join(", "));
  document.title = `${picture.findings.length > 0 ? "⚠ " : ""}${picture.cluster} · Decree`;
}

let lastAnswer = null;

async function refresh() {
  try {
    const response = await fetch("cluster.json", { cache: "no-store", signal: AbortSignal.timeout(10000) });
    if (!response.ok) throw new Error((await response.text()).trim());
    draw(await response.json());
    lastAnswer = new Date();
    document.body.classList.remove("stale");
  } catch (error) {
    const since = lastAnswer ? ` since ${lastAnswer.toLocaleTimeString()}; what you see is of then` : "";
    setText(element("summary"), `This node does not answer${since}. Open the page of another node.`);
    document.body.classList.add("stale");
  }
}

element("all-shards").addEventListener("change", refresh);

async function run() {
  for (;;) {
    if (!document.hidden) await refresh();
    await new Promise((resolve) => setTimeout(resolve, refreshMilliseconds));
  }
}

run();
