// The logs of all nodes in one list, around the cursor of the timeline.

const LOG_LINES_SHOWN = 300;
const LOG_LEVELS = {
  "all levels": /^/,
  "warnings and errors": /\b(warn(ing)?|wrn|err(or)?|severe|fatal|ftl|crit(ical)?|panic\w*)\b|exception|^[WEF]\d{4} |\b[WEC] \| /i,
  errors: /\b(ERR|ERROR|SEVERE|FATAL|FTL|CRITICAL|PANIC|panic\w*)\b|[[=:]"?(error|fatal)\b|Exception|^[EF]\d{4} |\b[EC] \| /,
};

function logViewer() {
  const untimed = run.untimedLogs.map(([node, text, isUnusual]) => ({ start: null, node, text, isUnusual }));
  const all = [...untimed, ...logs];
  const choice = (ariaLabel, names) => el("select", { ariaLabel }, ...names.map((it) => el("option", {}, it)));
  const search = el("input", { type: "search", placeholder: "Search", ariaLabel: "Search the logs" });
  const node = choice("Node", ["all nodes", ...unique(all.map((it) => it.node))]);
  const level = choice("Level", Object.keys(LOG_LEVELS));
  const onlyUnusual = el("input", { type: "checkbox" });
  const [status, table] = [el("p.lead", { role: "status" }), el("table.mono")];
  const list = el("div.lines", { tabIndex: 0 }, table);
  const isWanted = (line) =>
    (node.selectedIndex === 0 || line.node === node.value) &&
    (line.isUnusual || !onlyUnusual.checked) &&
    LOG_LEVELS[level.value].test(line.text) &&
    line.text.toLowerCase().includes(search.value.toLowerCase());
  const row = ({ start, node, text, isUnusual }) =>
    el(
      `tr.${start > view.at ? "later" : "earlier"}.${isUnusual ? "unusual" : ""}`,
      { ondblclick: () => moveCursor(start ?? 0) },
      el("td.n", {}, start === null ? "" : moment(start)),
      el("td", {}, node),
      el("td", {}, isUnusual ? "●" : ""),
      el("td.words", {}, text),
    );
  let shownAt;
  const render = () => {
    shownAt = view.at;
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
  viewListeners.push(() => view.at === shownAt || render());
  const marked = run.comparedRuns ? el("label", {}, onlyUnusual, "only ●") : "";
  return el("div.panel", {}, el("div.tools", { oninput: render }, search, node, level, marked), status, list);
}
