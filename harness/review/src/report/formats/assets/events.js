// Everything that happened around the cursor, as text.

const EVENTS_SHOWN = 14;

function clusterEvents() {
  const members = ({ voters, learners }) =>
    `voters: ${voters.join(" ")}; learners: ${learners.join(" ") || "none"}`;
  return [
    ...roles.map((role) => ({ ...role, text: roleLabel(role) })),
    ...faults.map((fault) => ({ start: fault.start, text: `${faultLabel(fault)} begins` })),
    ...faults
      .filter((it) => it.healed)
      .map((fault) => ({ start: fault.end, text: `fault ${fault.number} is healed` })),
    ...run.memberships.map((change) => ({ start: change.time / 1e9, text: members(change) })),
    ...run.troubles,
    ...nemesisLines,
    ...run.marks.map((mark) => ({ start: mark.time, text: mark.text })),
  ].sort((a, b) => a.start - b.start);
}

const eventSources = [
  { name: "cluster", rows: clusterEvents() },
  { name: "logs", rows: logs },
  { name: "messages", rows: messages, label: messageLabel },
  {
    name: "operations",
    rows: operations,
    filter: isSelected,
    label: (it) => {
      const took = hasClock ? `, ${duration(it.end - it.start)}` : "";
      return `client ${it.process}: ${operationLabel(it)}${took} ${it.error}`;
    },
  },
].filter((source) => source.rows.length > 0);

const isListed = (source) => view.events.split(" ").includes(source.name);

/** The rows just before and after the cursor. */
function nearCursor(rows) {
  const next = rows.findLastIndex((row) => row.start <= view.at) + 1;
  const first = clamp(next - EVENTS_SHOWN / 2, 0, rows.length - EVENTS_SHOWN);
  return rows.slice(first, first + EVENTS_SHOWN);
}

function eventRows() {
  const events = eventSources
    .filter(isListed)
    .flatMap((source) => {
      const rows = nearCursor(source.rows.filter(source.filter ?? involvesSelectedNode));
      return rows.map((row) => ({
        ...row,
        source: source.name,
        text: source.label?.(row) ?? row.text,
      }));
    });
  return nearCursor(events.sort((a, b) => a.start - b.start)).map(({ start, node, source, text }) =>
    el(
      `tr.${source}.${start > view.at ? "later" : "earlier"}`,
      { onclick: () => moveCursor(start) },
      el("td.n", {}, moment(start)),
      el("td", {}, node ?? ""),
      el("td.words", {}, text),
    ),
  );
}

function moveCursor(at) {
  const half = (view.to - view.from) / 2;
  updateView(isInView({ start: at, end: at }) ? { at } : { at, from: at - half, to: at + half });
}

function nodeState(node) {
  const role = roles.findLast((it) => it.node === node && it.start <= view.at);
  const effects = faultEffects(node, view.at);
  const state = [...(role ? [roleLabel(role)] : []), ...effects].join(", ");
  return el(effects.length ? "li.faulty" : "li", {}, el("b", {}, node), ` ${state}`);
}

function eventList() {
  const [title, states, table] = [el("b"), el("ul.states"), el("table.mono")];
  const render = () => {
    title.textContent = `At ${moment(view.at)}`;
    states.replaceChildren(...nodes.map(nodeState));
    table.replaceChildren(...eventRows());
  };
  viewListeners.push(render);
  const switches = eventSources.map((source) => {
    const onchange = () => {
      const chosen = eventSources.filter((it) => (it === source ? input.checked : isListed(it)));
      updateView({ events: chosen.map((it) => it.name).join(" ") });
    };
    const input = el("input", { type: "checkbox", name: source.name, onchange });
    viewListeners.push(() => (input.checked = isListed(source)));
    return el("label", {}, input, source.name);
  });
  return el("figure", { id: "events" }, el("figcaption", {}, title, ...switches), states, table);
}
