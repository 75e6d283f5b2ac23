// Tracks with a lane for each node: roles, faults and log lines; and the operations of its clients.

const ROW = 17;
const LANE_GAP = 7;

/** Gives each period the first free row. The periods are in order of time. Returns the number of rows. */
function assignRows(periods) {
  const ends = [];
  for (const period of periods) {
    const free = ends.findIndex((end) => end <= period.start);
    period.row = free < 0 ? ends.length : free;
    ends[period.row] = period.end;
  }
  return ends.length;
}

/** Puts lanes below each other. Returns the bottom of the last one. */
function stack(lanes, top) {
  for (const lane of lanes) {
    Object.assign(lane, { top, y: top + lane.height / 2 });
    top += lane.height + LANE_GAP;
  }
  return Math.max(top, ROW);
}

/** The colours of a role's bar and of its label. */
function roleColours({ name }) {
  if (name === "leader") return ["accent", "panel"];
  if (["down", "paused", "no answer"].includes(name)) return ["soft", "panel"];
  if (name.includes("candidate")) return ["info", "black"];
  return [
    { learner: "ok", "not a member": "paper" }[name] ?? "line",
    name === "learner" ? "ink" : "soft",
  ];
}

function nodeLane(name) {
  const own = faults.filter((fault) => fault.targets.length === 0 || fault.targets.includes(name));
  const bars = own.map((fault) => ({ ...fault }));
  const isOwn = (it) => it.node === name;
  return {
    name,
    // The axis has room for only a few letters.
    label: name.replace(/^command (.{1,7}).*/, "$1"),
    bars,
    roles: roles.filter(isOwn),
    logs: logs.filter(isOwn),
    commandRuns: commandRuns.filter(isOwn),
    height: 5 + ROW * (1 + assignRows(bars)),
  };
}

function nodesTrack() {
  const lanes = nodes.filter((node) => !view.node || node === view.node).map(nodeLane);
  const troubles = run.troubles.map((it) => ({ ...it }));
  const top = ROW * (1 + assignRows(troubles));
  return {
    id: "nodes",
    title: "Nodes",
    note: roles.length && !run.hasExactRoles ? "roles are polled 4 times a second" : "",
    legend: [
      ["leader", "accent"],
      ["follower", "line"],
      ["down or paused", "soft"],
      ["fault", "fault"],
      ["majority side", "fault-faint"],
      ["log line", "ink", "╵"],
      ...(troubles.length ? [["stall, or two leaders", "info"]] : []),
    ],
    ...lanePlot(stack(lanes, top), lanes),
    draw: (painter) => {
      for (const lane of lanes) drawNode(painter, lane);
      for (const trouble of troubles.filter(isInView)) {
        painter.bar(
          painter.box(trouble, ROW * (1 + trouble.row), ROW - 1),
          ["info", "black"],
          () => [trouble.text, trouble.kind],
          () => `${trouble.text}\n${moment(trouble.start)} to ${moment(trouble.end)}`,
        );
      }
      for (const { since, time, text } of run.marks) {
        const proof = { start: since, end: time };
        if (isInView(proof)) painter.fill(painter.box(proof, 6, 2), colour("invalid"));
        painter.label(text.split("\n")[0], [[painter.x(time), 7]], "invalid");
      }
      for (const change of run.memberships.slice(1)) {
        const x = painter.x(change.time / 1e9);
        painter.line([x, 0], [x, painter.height], colour("soft"));
        painter.label(
          `${change.voters.length} voters${change.learners.length ? ` + ${change.learners.length}` : ""}`,
          [[x, 7]],
          "ink",
        );
      }
    },
  };
}

function drawNode(painter, lane) {
  const period = ({ start, end }) => `${moment(start)} to ${moment(end)}`;
  for (const line of lane.logs.filter(isInView)) {
    painter.bar(painter.box(line, lane.top, 4), ["ink"], null, () => line.text);
  }
  const top = lane.top + 5;
  for (const role of lane.roles.filter(isInView)) {
    const describe = () => `${lane.name}: ${roleLabel(role)}\n${period(role)}`;
    painter.bar(
      painter.box(role, top, ROW - 1),
      roleColours(role),
      () => [roleLabel(role), role.name],
      describe,
    );
  }
  for (const turn of lane.commandRuns.filter(isInView)) {
    const colours = { passed: ["ok", "ink"], failed: ["invalid", "panel"] }[turn.outcome];
    painter.bar(
      painter.box(turn, top, ROW - 1),
      colours ?? ["info", "black"],
      () => [turn.outcome],
      () => `${lane.name}: ${turn.text}\n${period(turn)}`,
    );
  }
  for (const fault of lane.bars.filter(isInView)) {
    const isCutOff = fault.cut_off.includes(lane.name);
    const y = top + ROW * (1 + fault.row);
    // A fault takes effect somewhere along the thin line, while it is installed and verified.
    // One that ends right then, such as a change of members, is drawn in full.
    const start = fault.end - fault.verified < 0.05 ? fault.start : fault.verified;
    if (isCutOff || !isPartition(fault))
      painter.fill(painter.box(fault, y + 7, 2), colour("fault"));
    const box = painter.box({ start, end: fault.end }, y, ROW - 1);
    const describe = () => `${faultLabel(fault)}\n${period(fault)}`;
    if (isPartition(fault) && !isCutOff) {
      const unheard = fault.grudge[lane.name] ?? [];
      painter.bar(
        box,
        ["fault-faint", "fault"],
        () => (unheard.length ? [`without ${unheard.join(" ")}`] : []),
        describe,
      );
    } else {
      const effect = isCutOff ? "cut off" : fault.kind;
      painter.bar(
        box,
        ["fault", "panel"],
        () => [`fault ${fault.number}: ${effect}`, effect, `${fault.number}`],
        describe,
      );
    }
  }
}

/** A node's clients. One that replaces a retired client can take over its row. */
/** Without nodes, a few clients each have a lane of their own. */
const hasClientLanes = nodes.length === 0 && new Set(operations.map((it) => it.process)).size <= 20;
const laneOf = ({ process, node }) => (hasClientLanes ? process : node);

function clientLane(name, selected) {
  const own = selected.filter((operation) => laneOf(operation) === name);
  const clients = new Map();
  for (const { process, start, end } of own) {
    clients.set(process, { start: clients.get(process)?.start ?? start, end });
  }
  return { name, own, clients, rows: assignRows([...clients.values()]) };
}

function operationsTrack(selected) {
  const lanes = unique(selected.map(laneOf)).map((name) => clientLane(name, selected));
  const rowHeight = Math.min(ROW, 340 / lanes.reduce((sum, lane) => sum + lane.rows, 0));
  for (const lane of lanes) lane.height = Math.max(8, lane.rows * rowHeight);
  return {
    id: "operations",
    title: "Operations, one row per client",
    legend: [
      ["answered", "ok"],
      ["unknown", "info"],
      ["failed", "fail"],
      ...(evidence.size ? [["part of the proof", "ink"]] : []),
    ],
    ...lanePlot(stack(lanes, 0), lanes),
    draw: (painter) => {
      painter.hatch(run.operations);
      for (const lane of lanes) drawClients(painter, lane, rowHeight);
    },
  };
}

function drawClients(painter, lane, rowHeight) {
  const top = (operation) => lane.top + lane.clients.get(operation.process).row * rowHeight;
  const draw = (operation, colours, widthMin = 1) => {
    const box = painter.box(operation, top(operation), rowHeight * 0.9);
    box.width = Math.max(box.width, widthMin);
    painter.bar(
      box,
      colours,
      () => [operationLabel(operation), operation.f],
      () => operationDetails(operation),
    );
    return box;
  };
  const visible = lane.own.filter(isInView);
  const drawnUpTo = new Map();
  for (const operation of visible.filter((it) => !it.isError)) {
    // Many operations can share a pixel.
    if (painter.x(operation.end) <= drawnUpTo.get(operation.process)) continue;
    const box = draw(operation, ["ok", "ink"]);
    drawnUpTo.set(operation.process, box.x + box.width);
  }
  for (const operation of visible.filter((it) => it.isError)) {
    draw(operation, operation.outcome === "info" ? ["info", "black"] : ["fail", "panel"]);
  }
  for (const operation of visible.filter((it) => evidence.has(it.index))) {
    const { x, y, width, height } = draw(operation, ["ink", "panel"], 4);
    if (width < 110 && view.to - view.from < runEnd)
      painter.label(operationLabel(operation).slice(0, 40), [[x + width, y + height / 2]], "ink");
  }
}
