// Draws the proof of a violation, and links the steps of its explanation to its operations.

const percent = (share) => `${100 * share}%`;

function drawProof(panel, proof) {
  const bars = proof.bars.map(({ operation, ...rest }) => ({ ...toOperation(operation), ...rest }));
  if (bars.length === 0) return;
  const link = linker();
  const steps = panel.querySelector(".steps");
  if (proof.dependencies?.length) steps.before(dependencyGraph(proof, bars, link));
  steps.before(operationChart(proof, bars, link));
  steps.before(el("h3", {}, "Explanation"));
  const items = proof.steps.map((step, position) => ({ ...step, element: steps.children[position] }));
  linkSteps(items, bars, link);
  linkOrders(panel, items, bars);
}

/** Returns `link(element, bars)`. Pointing at an element highlights those about the same bars; a click keeps that. */
function linker() {
  const links = new Map();
  let pinned;
  const highlight = (source) => {
    const chosen = links.get(source) ?? [];
    const includes = (all, some) => some.length > 0 && some.every((bar) => all.includes(bar));
    for (const [element, bars] of links) {
      element.classList.toggle("linked", includes(bars, chosen) || includes(chosen, bars));
    }
  };
  return (element, bars) => {
    links.set(element, bars);
    element.tabIndex = 0;
    element.onmouseenter = element.onfocus = () => highlight(element);
    element.onmouseleave = element.onblur = () => highlight(pinned);
    element.onclick = () => highlight((pinned = pinned === element ? undefined : element));
    return element;
  };
}

function linkSteps(steps, bars, link) {
  for (const step of steps.filter((it) => it.bars.length > 0)) {
    const mentioned = step.bars.map((position) => bars[position]);
    // The drawing already introduces an operation, unless its label is abridged.
    step.element.hidden = step.is_introduction && !operationLabel(mentioned[0]).includes("…");
    link(step.element, mentioned);
  }
}

/** Each attempt to order the operations has a step. Pointing at it numbers the bars in that order. */
function linkOrders(panel, steps, bars) {
  const attempts = steps.filter((step) => step.order);
  if (attempts.length === 0) return;
  const number = (attempt) => {
    const { order, stuck } = attempt.order;
    panel.querySelectorAll(".call").forEach((row, position) => {
      const { index } = bars[position];
      row.dataset.turn = index === stuck ? "✗" : order.indexOf(index) + 1 || "";
    });
    for (const other of attempts) other.element.classList.toggle("numbered", other === attempt);
  };
  for (const attempt of attempts) {
    for (const event of ["mouseenter", "focus"])
      attempt.element.addEventListener(event, () => number(attempt));
  }
  panel.querySelector(".tools .lead").append(" The circles show an attempt to order them.");
  number(attempts[0]);
}

function client({ transaction, process, node, state, is_troubled: isTroubled }) {
  const who = node ? `client ${process} → ${node}` : `client ${process}`;
  const note = el(isTroubled ? "small.alarm" : "small", {}, state && ` (${state})`);
  return el("div.client", {}, el("b", {}, transaction ? `${transaction} ` : ""), who, note);
}

/** One row per operation, on an axis of either order or time. */
function operationChart(proof, bars, link) {
  const starts = bars.map((bar) => [bar.index, bar.start]);
  const ends = bars.filter((bar) => bar.outcome !== "info").map((bar) => [bar.completed, bar.end]);
  const events = [...starts, ...ends].sort(
    ([a, aTime], [b, bTime]) => (historyFile && aTime - bTime) || a - b,
  );
  const [first, last] = [events[0][1], events.at(-1)[1]];
  const scales = {
    order: (index) =>
      events.findIndex(([other]) => other === index) / Math.max(1, events.length - 1),
    "true time": (_, time) => (time - first) / (last - first || 1),
  };
  const rows = bars.map((bar) =>
    link(
      el(`div.call.${bar.outcome}.${bar.impossible ? "impossible" : ""}`, {
        title: operationDetails(bar),
      }),
      [bar],
    ),
  );
  const draw = (scale) =>
    bars.forEach((bar, row) => rows[row].replaceChildren(client(bar), beam(bar, scale)));
  draw(scales.order);
  const group = `scale-${run.proofs.indexOf(proof)}`;
  const choices = Object.entries(scales).map(([value, scale]) =>
    el(
      "label",
      {},
      el("input", {
        type: "radio",
        name: group,
        value,
        checked: value === "order",
        onchange: () => draw(scale),
      }),
      value,
    ),
  );
  const show = () => {
    const key = bars.every((bar) => bar.key === bars[0].key) ? bars[0].key : "";
    const report = document.getElementById("report");
    if (report) {
      location.href = `${report.href}#${new URLSearchParams({ ...around(first, last), key })}`;
      return;
    }
    updateView({ ...around(first, last), ...NO_FILTERS, key });
    document.getElementById("timeline").scrollIntoView();
  };
  const leftOut = proof.bars_left_out
    ? ` ${proof.bars_left_out} earlier ones are in results.json.`
    : "";
  const hint = el("span.lead", {}, `Each bar runs from request to answer.${leftOut}`);
  const showButton = el("button.show", { onclick: show }, "Show in timeline");
  return el(
    "div",
    {},
    el("div.tools", {}, hint, ...(hasClock ? choices : []), showButton),
    ...rows,
    el(
      "div.ends",
      {},
      el("span", {}, moment(first)),
      el("span", {}, hasClock ? `${duration(last - first)} later` : moment(last)),
    ),
  );
}

function beam(bar, scale) {
  const left = scale(bar.index, bar.start);
  // An operation of unknown outcome can take effect at any later time.
  const right = bar.outcome === "info" ? 1 : scale(bar.completed, bar.end);
  const label = operationLabel(bar);
  return el(
    "div.span",
    {},
    el("div.label", {}, el("i", { style: { width: percent(left) } }), el("span.mono", {}, label)),
    el("div.beam", { style: { marginLeft: percent(left), width: percent(right - left) } }),
  );
}

function dependencyLabel({ kind, key, value: before, next: after }, from, to) {
  const reasons = {
    wr: `${to} read ${from}'s write of ${before} to ${key}`,
    ww: `${to} wrote ${after} to ${key} after ${from}'s ${before}`,
    rw: `${from} did not see ${to}'s write of ${after} to ${key}`,
    process: "the same client ran them in this order",
    realtime: `${from} completed before ${to} began`,
  };
  return reasons[kind] ?? `${key}: ${before}, then ${after}`;
}

/** Transactions from top to bottom. Each dependency has a line of its own, so no label covers an arrow. */
function dependencyGraph({ transactions, dependencies }, bars, link) {
  const barsOf = (...positions) =>
    bars.filter((bar) => positions.some((it) => transactions[it].name === bar.transaction));
  const isDirect = ({ from, to }) => to === from + 1;
  const rows = [];
  const cardRows = transactions.map(({ name }, position) => {
    const [bar] = barsOf(position);
    const contents = bar ? [client(bar), el("div.mono", {}, operationLabel(bar))] : [name];
    const row = rows.push(link(el("div.transaction", {}, ...contents), barsOf(position)));
    for (const step of dependencies.filter((it) => it.from === position)) {
      const to = transactions[step.to].name;
      const words = [
        el("b", {}, `${name} → ${to} (${step.kind})`),
        ` ${dependencyLabel(step, name, to)}`,
      ];
      rows.push(
        link(
          el(`div.dependency.${isDirect(step) ? "direct" : ""}`, {}, ...words),
          barsOf(step.from, step.to),
        ),
      );
    }
    return row;
  });
  rows.forEach((row, position) => (row.style.gridRow = position + 1));
  const arcs = dependencies
    .filter((step) => !isDirect(step))
    .map(({ from, to }, position) => {
      const gridRow = `${cardRows[Math.min(from, to)]} / ${cardRows[Math.max(from, to)]}`;
      return el(`div.arc.${to < from ? "up" : "down"}`, {
        style: { gridRow, width: `${26 + 7 * (position % 10)}px` },
      });
    });
  const lead = el("p.lead", {}, "Each arrow points to a transaction that must come later.");
  return el("div", {}, lead, el("div.graph", {}, ...rows, ...arcs));
}

document
  .querySelectorAll(".proof")
  .forEach((panel, position) => drawProof(panel, run.proofs[position]));
