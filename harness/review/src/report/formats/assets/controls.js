// Puts the timeline together: buttons, filters, and tracks.

const PRINT_WIDTH = 660;
const isServed = document.body.dataset.hosting === "server";

/** A button that goes to the next of some views, and starts over after the last. */
function jumpButton(id, label, views, track) {
  if (views.length === 0) return "";
  views.sort((a, b) => a.at - b.at);
  const onclick = () => {
    const isZoomed = view.to - view.from < runEnd;
    updateView((isZoomed && views.find((it) => it.at > view.at)) || views[0]);
    document.getElementById(`track-${track}`)?.scrollIntoView({ block: "nearest" });
  };
  return el("button", { id: `jump-${id}`, onclick }, label);
}

function navigation() {
  const marks = (kind) =>
    run.marks.filter((it) => it.kind === kind).map((it) => around(it.since, it.time));
  const troubles = (kind) =>
    run.troubles.filter((it) => it.kind === kind).map((it) => around(it.start, it.end, it.start));
  const errors = run.firstError === null ? [] : [around(run.firstError, run.firstError)];
  const button = (id, label, title, onclick) =>
    el("button", { id, title, ariaLabel: title, onclick }, label);
  return el(
    "div.tools",
    {},
    jumpButton("violation", "Violation", marks("violation")),
    jumpButton("crash", "Crash", marks("crash")),
    jumpButton("stall", "Stall", troubles("stall")),
    jumpButton("leaders", "Two leaders", troubles("leaders")),
    jumpButton("error", "First error", errors, "operations"),
    jumpButton(
      "fault",
      "Next fault",
      faults.map((it) => around(it.start, it.end, it.start)),
    ),
    jumpButton("election", "Election", electionViews(), "messages"),
    jumpButton("commit", "Commit", commitViews(), "messages"),
    el(
      "span.zoom",
      {},
      button("earlier", "←", "Earlier", () => pan(-0.3)),
      button("later", "→", "Later", () => pan(0.3)),
      button("zoom-out", "−", "Zoom out", () => zoom(3)),
      button("zoom-in", "+", "Zoom in", () => zoom(1 / 3)),
      button("reset", "Whole run", "Whole run", () => updateView({ from: 0, to: runEnd })),
    ),
  );
}

function scrubber() {
  const STEPS = 500;
  const oninput = () =>
    updateView({ at: view.from + ((view.to - view.from) * slider.value) / STEPS });
  const slider = el("input", {
    type: "range",
    max: STEPS,
    ariaLabel: "Time of the cursor",
    oninput,
  });
  viewListeners.push(() => {
    slider.value = (STEPS * (view.at - view.from)) / (view.to - view.from);
    slider.ariaValueText = moment(view.at);
  });
  return slider;
}

function filters() {
  const CHOICES_MAX = 200;
  const field = (name, label, choices) => {
    const properties = { name, onchange: () => updateView({ [name]: input.value }) };
    const options = () => choices.map((value) => el("option", { value }, value || "all"));
    const input =
      choices.length > CHOICES_MAX
        ? el("input", { ...properties, size: 6, placeholder: "all" })
        : el("select", properties, ...options());
    viewListeners.push(() => (input.value = view[name]));
    return el("label", {}, label, input);
  };
  const labels = { f: "function", process: "client" };
  const values = (name) =>
    name === "node"
      ? nodes
      : unique(operations.flatMap((it) => valuesOf(it, name)).filter(Boolean));
  const fields = FILTERS.map((name) => field(name, labels[name] ?? name, ["", ...values(name)]));
  return el("div.tools", {}, ...fields, field("by", "charts by", ["node", "function"]));
}

/** Says what is in view, and what the page left out. */
function statusLine() {
  const line = el("p.lead", { id: "status", role: "status" });
  viewListeners.push(() => {
    const shown = operations.filter((it) => isInView(it) && isSelected(it)).length;
    line.replaceChildren(
      `${moment(view.from)} to ${moment(view.to)}: ${count(shown)} operation${shown === 1 ? "" : "s"}. `,
    );
    if (run.isTruncated)
      line.append("There were too many faults or role changes; the last ones are not drawn. ");
    const excerpts = Object.entries({
      operations: run.operations,
      messages: run.messages,
      "log lines": run.logs,
      "command runs": run.commandRuns,
    });
    const partial = excerpts.filter(([, excerpt]) => gaps(excerpt).length > 0);
    if (partial.length === 0) return line.append("Drag to zoom, click to move the cursor.");
    const shares = partial.map(
      ([name, { rows, total }]) => `${count(rows.length)} of ${count(total)} ${name}`,
    );
    line.append(
      `This page holds ${shares.join(", ")}; dotted periods are incomplete. The charts count everything. `,
    );
    const at = view.at.toFixed(3);
    const href = `?at=${at}${viewAsFragment(["from", "to", "at"])}`;
    if (isServed) line.append(el("a", { href }, `Load everything around ${at} s`));
    else if (!historyFile) line.append("For the rest: ", el("code", {}, "ordeal serve"), ".");
  });
  return line;
}

function tracks() {
  const ariaLabel = "Timeline. Arrow keys move it, plus and minus zoom.";
  const parent = el("div", {
    id: "tracks",
    tabIndex: 0,
    role: "group",
    ariaLabel,
    onkeydown: handleKey,
  });
  let plots = [];
  let layout;
  const render = () => {
    colours.clear();
    // Within one bucket the charts say nothing.
    parent.classList.toggle("close-up", view.to - view.from < run.bucket);
    const wanted = JSON.stringify([
      parent.clientWidth,
      colour("panel"),
      view.by,
      FILTERS.map((name) => view[name]),
    ]);
    if (wanted === layout) return plots.forEach((plot) => plot.setData(plot.data));
    layout = wanted;
    // Keeps the scroll position while the tracks are replaced.
    parent.style.minHeight = `${parent.clientHeight}px`;
    plots.forEach((plot) => plot.destroy());
    parent.replaceChildren();
    const selected = operations.filter(isSelected);
    const all = historyFile ? [] : [nodesTrack()];
    if (!hasClock) all.push(operationsTrack(selected));
    else if (run.operations.total > 0 || commandRuns.length === 0)
      all.push(throughputTrack(), latencyTrack(selected), operationsTrack(selected));
    if (messages.length > 0) all.push(messagesTrack());
    plots = all.map((track) => addTrack(parent, track));
    queueMicrotask(() => (parent.style.minHeight = ""));
  };
  viewListeners.push(render);
  addEventListener("resize", render);
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", render);
  for (const [event, isPrinting] of [
    ["beforeprint", true],
    ["afterprint", false],
  ]) {
    addEventListener(event, () => {
      document.documentElement.classList.toggle("printing", isPrinting);
      parent.style.width = isPrinting ? `${PRINT_WIDTH}px` : "";
      render();
    });
  }
  return parent;
}

function handleKey(event) {
  const actions = {
    ArrowLeft: () => pan(-0.1),
    ArrowRight: () => pan(0.1),
    "+": () => zoom(0.5),
    "-": () => zoom(2),
  };
  if (!actions[event.key] || event.ctrlKey || event.metaKey || event.altKey) return;
  event.preventDefault();
  actions[event.key]();
}

function start() {
  const explorer = document.getElementById("explorer");
  explorer.replaceChildren(
    filters(),
    el("div.sticky", {}, navigation(), scrubber()),
    statusLine(),
    tracks(),
    eventList(),
  );
  document.getElementById("logs")?.append(logViewer());
  // A link shows the section in which the reader has last done something.
  for (const event of ["pointerdown", "keydown"])
    explorer.addEventListener(event, () => (view.section = ""));
  followAddress();
  if (isServed && document.querySelector("progress")) {
    reloadSoon(() => view.to - view.from < runEnd);
  }
}

start();
