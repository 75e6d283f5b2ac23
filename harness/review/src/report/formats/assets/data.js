// The run's data, the state of the timeline, and formatting. All times are seconds.
// Text from the system under test reaches the page only through `el`, never as markup.

const run = JSON.parse(document.getElementById("data").textContent);
/** `timed` or `untimed` for a history that is not part of a run. */
const historyFile = document.body.dataset.history;
/** Without a clock, the events of a history are drawn at equal distances: `STEP_NS` in `history_file.rs`. */
const hasClock = historyFile !== "untimed";
const STEPS_PER_SECOND = 1000;
const runEnd = (historyFile && run.end) || Math.max(run.end, run.bucket);

function toOperation(row) {
  const [start, end, index, process, node, f, key, argument, result, outcome, error, keys] = row;
  const isError =
    outcome === "info" || (outcome === "fail" && !run.conditionErrors.includes(error));
  const times = { start, end: end ?? runEnd, isOpen: end === null };
  return {
    ...times,
    index,
    process: String(process),
    node,
    f,
    key,
    keys,
    argument,
    result,
    outcome,
    error,
    isError,
  };
}

function toMessage([start, end, node, to, kind, text]) {
  // A capture cannot tell if a packet arrived, only that it was sent into a partition.
  const isDropped = () =>
    faultsAt(start).some((fault) => fault.verified <= start && fault.grudge[to]?.includes(node));
  const isLost = to !== null && (kind === "packet" ? isDropped() : end === null);
  return { start, end: end ?? start, node, to, kind, text, isLost };
}

const unique = (values) =>
  [...new Set(values)].sort(new Intl.Collator("en", { numeric: true }).compare);
const clamp = (value, low, high) => Math.max(low, Math.min(high, value));
const faults = run.faults.filter((fault) => fault.installed);
const faultsAt = (time) => faults.filter((fault) => fault.start <= time && time <= fault.end);
const isPartition = (fault) => Object.keys(fault.grudge).length > 0;
const operations = run.operations.rows.map(toOperation);
const messages = run.messages.rows.map(toMessage);
const withoutTimestamp = (line) => line.replace(/^\d{4}-\d\d-\d\d[T ]+[\d:.,]+Z? +/, "");
const logs = run.logs.rows.map(([start, node, text, isUnusual]) => ({
  isUnusual,
  start,
  end: start,
  node,
  text: withoutTimestamp(text),
}));
const commandRuns = run.commandRuns.rows.map(([start, end, node, outcome, text]) => ({
  start,
  end,
  node,
  outcome,
  text,
}));
/** In a run, the faults stand for these. */
const nemesisLines = historyFile ? run.nemesisLines : [];
const evidence = new Set(run.proofs[0]?.bars.map((bar) => toOperation(bar.operation).index));
const roles = Object.entries(run.roles).flatMap(([node, changes]) =>
  changes.map((role, position) => {
    const period = { ...role, node, end: changes[position + 1]?.start ?? runEnd };
    return role.name === "silent" ? { ...period, name: causeOfSilence(period) } : period;
  }),
);
const nodes = unique(
  [
    ...[...roles, ...operations, ...logs, ...commandRuns].map((it) => it.node),
    ...messages.flatMap((message) => [message.node, message.to]),
    ...faults.flatMap((fault) => fault.targets),
  ].filter(Boolean),
);

function causeOfSilence({ node, start, end }) {
  const causes = faults.filter(
    (it) => it.targets.includes(node) && it.start < end && it.end > start,
  );
  if (causes.some((fault) => ["down", "restart"].includes(fault.outage))) return "down";
  return causes.some((fault) => fault.outage === "paused") ? "paused" : "no answer";
}

/** What the faults do to a node, such as `cut off`. */
function faultEffects(node, time) {
  return faultsAt(time)
    .filter((fault) => (isPartition(fault) ? fault.cut_off : fault.targets).includes(node))
    .map((fault) => {
      if (time < fault.verified) return `${fault.kind} starting`;
      return isPartition(fault) ? "cut off" : fault.kind;
    });
}

// The state of the timeline. It is kept in the URL, so that a link shows the same view.

const FILTERS = ["node", "key", "process", "f", "outcome"];
const NO_FILTERS = Object.fromEntries(FILTERS.map((name) => [name, ""]));
const INITIAL_VIEW = {
  from: 0,
  to: runEnd,
  at: run.firstSymptom ?? run.marks[0]?.time ?? faults[0]?.verified ?? runEnd / 2,
  by: "node",
  // In a run, there are so many operations that they would crowd out the other events.
  events: historyFile ? "cluster logs messages operations" : "cluster logs messages",
  section: "",
  search: "",
  log: "",
  level: "",
  only: "",
  ...NO_FILTERS,
};
const SPAN_MIN = Math.min(0.0001, runEnd / 10);
const view = { ...INITIAL_VIEW };
const viewListeners = [];

function updateView(changes) {
  Object.assign(view, changes);
  const span = clamp(view.to - view.from, SPAN_MIN, runEnd);
  view.from = clamp(view.from, 0, runEnd - span);
  view.to = view.from + span;
  if (view.at < view.from || view.at > view.to) view.at = view.from + span / 2;
  for (const listener of viewListeners) listener();
}

function zoom(factor, centre = view.at) {
  updateView({
    from: centre - (centre - view.from) * factor,
    to: centre + (view.to - centre) * factor,
  });
}

function pan(share) {
  const shift = (view.to - view.from) * share;
  updateView({ from: view.from + shift, to: view.to + shift, at: view.at + shift });
}

/** The view of a period with a margin. */
function around(start, end, at = end) {
  const margin = (end - start) * 0.12 || 1;
  return { from: start - margin, to: end + margin, at };
}

const isInView = ({ start, end }) => start <= view.to && end >= view.from;
const isSelected = (operation) =>
  FILTERS.every((name) => !view[name] || valuesOf(operation, name).includes(view[name]));

/** The values that a filter compares with. A transaction has several keys. */
function valuesOf(operation, name) {
  return name === "key" && operation.keys ? operation.keys : [operation[name]];
}

/** The parts of the view in which an excerpt may lack rows. */
function gaps({ complete }) {
  if (!complete) return [];
  const starts = [0, ...complete.map(([, end]) => end)];
  const all = starts.map((start, position) => ({ start, end: complete[position]?.[0] ?? runEnd }));
  return all.filter((gap) => gap.start < gap.end && isInView(gap));
}

// Formatting.

const count = new Intl.NumberFormat("en", { maximumFractionDigits: 0 }).format;
const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 })
  .format;
const eventNumber = (time) => `event ${count(time * STEPS_PER_SECOND)}`;
const moment = (time) =>
  hasClock ? `${time.toFixed(view.to - view.from < 0.1 ? 5 : 3)} s` : eventNumber(time);
const roleLabel = ({ name, term }) => (term === null ? name : `${name}, term ${term}`);
const faultLabel = (fault) => `fault ${fault.number} (${fault.kind}: ${fault.description})`;

function duration(seconds) {
  if (seconds == null) return "–";
  const [unit, size] = seconds >= 1 ? ["s", 1] : seconds >= 1e-3 ? ["ms", 1e-3] : ["µs", 1e-6];
  return `${Number((seconds / size).toPrecision(3))} ${unit}`;
}

/** `k3: read → 17`. Values stay JSON text, because parsing would round large integers. */
function operationLabel({ f, key, keys, argument, result, outcome }) {
  let label = argument ? `${f} ${argument}` : f;
  if (keys) label = result || argument;
  else if (outcome === "ok" && (!argument || (result && result !== argument)))
    label += ` → ${result || "nothing"}`;
  // Of a long list, the last elements matter most.
  label = label.replace(/\[(\d+,\d+),(?:[\d…]+,){4,}(\d+,\d+,\d+)\]/g, "[$1,…,$2]");
  const suffix = { ok: "", fail: " (failed)", info: " (outcome unknown)" }[outcome];
  return (key ? `${key}: ` : "") + label + suffix;
}

function operationDetails(operation) {
  const { process, node, index, start, end, isOpen, error } = operation;
  const took = isOpen ? "never completed" : `took ${duration(end - start)}`;
  const lines = [
    operationLabel(operation),
    node ? `client ${process} → ${node}` : `client ${process}`,
    hasClock ? `op ${index} at ${moment(start)}, ${took}` : `op ${index}`,
    error,
  ];
  return lines.join("\n").trim();
}

/** Creates an element: `el("p.lead", { title }, "text")`. */
function el(selector, { style, ...properties } = {}, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = Object.assign(document.createElement(tag), properties);
  element.classList.add(...classes.filter(Boolean));
  Object.assign(element.style, style);
  element.append(...children);
  return element;
}
