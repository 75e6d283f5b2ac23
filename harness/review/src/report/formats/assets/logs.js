// The logs of all nodes in one list, around the cursor of the timeline.

const LOG_LINES_SHOWN = 300;
const LOG_LEVELS = {
  "warnings and errors": /\b(warn(ing)?|wrn|err(or)?|severe|fatal|ftl|crit(ical)?|panic\w*)\b|exception|^[WEF]\d{4} |\b[WEC] \| /i,
  errors: /\b(ERR|ERROR|SEVERE|FATAL|FTL|CRITICAL|PANIC|panic\w*)\b|[[=:]"?(error|fatal)\b|Exception|^[EF]\d{4} |\b[EC] \| /,
};

function logViewer() {
  const untimed = run.untimedLogs.map(([node, text, isUnusual]) => ({ start: null, node, text, isUnusual }));
  const all = [...untimed, ...logs];
  const field = (name, input, read = () => input.value) => {
    input.oninput = () => updateView({ [name]: read(), section: "logs" });
    viewListeners.push(() => Object.assign(input, { value: view[name], checked: view[name] !== "" }));
    return input;
  };
  const choice = (ariaLabel, anything, names) =>
    el("select", { ariaLabel }, el("option", { value: "" }, anything), ...names.map((it) => el("option", {}, it)));
  const search = field("search", el("input", { type: "search", placeholder: "Search", ariaLabel: "Search the logs" }));
  const node = field("log", choice("Node", "all nodes", unique(all.map((it) => it.node))));
  const level = field("level", choice("Level", "all levels", Object.keys(LOG_LEVELS)));
  const onlyUnusual = field("only", el("input", { type: "checkbox" }), () => (onlyUnusual.checked ? "unusual" : ""));
  const [status, table] = [el("p.lead", { role: "status" }), el("table.mono")];
  const list = el("div.lines", { tabIndex: 0 }, table);
  const isWanted = (line) =>
    (!view.log || line.node === view.log) &&
    (line.isUnusual || !view.only) &&
    (!Object.hasOwn(LOG_LEVELS, view.level) || LOG_LEVELS[view.level].test(line.text)) &&
    line.text.toLowerCase().includes(view.search.toLowerCase());
  const row = ({ start, node, text, isUnusual }) =>
    el(
      `tr.${start > view.at ? "later" : "earlier"}.${isUnusual ? "unusual" : ""}`,
      { ondblclick: () => moveCursor(start ?? 0) },
      el("td.n", {}, start === null ? "" : moment(start)),
      el("td", {}, node),
      el("td", {}, isUnusual ? "●" : ""),
      el("td.words", {}, text),
    );
  let shown;
  const render = () => {
    const wanted = JSON.stringify([view.at, view.search, view.log, view.level, view.only]);
    if (wanted === shown) return;
    shown = wanted;
    const lines = all.filter(isWanted);
    const next = lines.findLastIndex((it) => it.start <= view.at) + 1;
    const first = clamp(next - LOG_LINES_SHOWN / 2, 0, lines.length - LOG_LINES_SHOWN);
    table.replaceChildren(...lines.slice(first, first + LOG_LINES_SHOWN).map(row));
    list.scrollTop = (table.rows[next - first - 1]?.offsetTop ?? 0) - list.clientHeight * 0.7;
    status.textContent =
      `${count(lines.length)} of this page's ${count(all.length)} lines match. ` +
      `Those around ${moment(view.at)} are shown; double-click a line to go there.` +
      (run.comparedRuns ? ` ● marks a kind of line that is in none of ${run.comparedRuns} passing runs.` : "");
  };
  viewListeners.push(render);
  const marked = run.comparedRuns ? el("label", {}, onlyUnusual, "only ●") : "";
  return el("div.panel", {}, el("div.tools", {}, search, node, level, marked), status, list);
}
