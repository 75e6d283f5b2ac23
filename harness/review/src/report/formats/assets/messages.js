// The flight recorder: a line for each node, and an arrow for each message between them.

const ARROWS_MAX = 1500;
const LABELS_MAX = 90;
/** The steps of one election follow each other within this time. */
const CAMPAIGN_SECONDS = 0.4;
const MESSAGE_COLOURS = new Map([
  ["vote", "unknown"],
  ["append", "accent"],
  ["heartbeat", "band"],
  ["commit", "valid"],
]);
const messageColour = (kind) => MESSAGE_COLOURS.get(kind) ?? "soft";
const involvesSelectedNode = (it) =>
  !view.node || !it.node || it.node === view.node || it.to === view.node;
const isReadable = (visible) =>
  visible.length <= ARROWS_MAX &&
  visible.filter((it) => it.kind !== "heartbeat").length <= LABELS_MAX;

function messageLabel({ to, text, isLost, start, end }) {
  if (!to) return text;
  const fate = isLost ? " (not received)" : end > start ? ` (took ${duration(end - start)})` : "";
  return `to ${to}: ${text}${fate}`;
}

function messagesTrack() {
  const spacing = clamp(400 / nodes.length, 16, 110);
  const lanes = nodes.map((name, position) => ({ name, y: 36 + position * spacing }));
  const y = (node) => lanes[nodes.indexOf(node)].y;
  const kinds = unique(messages.filter((it) => it.to).map((it) => it.kind)).slice(0, 8);
  const footer = el("div");
  return {
    id: "messages",
    title: "Messages between nodes",
    legend: [
      ...kinds.map((kind) => [kind, messageColour(kind), "→"]),
      ["not received", "fail", "✕"],
    ],
    ...lanePlot(lanes.at(-1).y + 36, lanes),
    footer,
    draw: (painter) => {
      // A message that a partition held back would cross every view in between.
      const isVisible = (it) =>
        [it.start, it.end].some((time) => view.from <= time && time <= view.to);
      const visible = messages.filter((it) => isVisible(it) && involvesSelectedNode(it));
      painter.hatch(run.messages);
      for (const lane of lanes) painter.line([0, lane.y], [painter.width, lane.y], colour("line"));
      for (const role of roles.filter(isInView)) {
        const effects = faultEffects(role.node, view.from).filter((it) =>
          faultEffects(role.node, view.to).includes(it),
        );
        const labels = () => [[roleLabel(role), ...effects].join(", "), role.name];
        painter.bar(painter.box(role, y(role.node) - 7, 14), roleColours(role), labels, () =>
          roleLabel(role),
        );
      }
      drawMessages(painter, visible, y);
      footer.replaceChildren(el("p", {}, lesson(visible)), trafficTable(visible));
    },
  };
}

function drawMessages(painter, visible, y) {
  const isDetailed = isReadable(visible);
  const stride = Math.ceil(visible.length / ARROWS_MAX);
  const sent = visible.filter(
    (it, position) => it.to && (it.kind === "vote" || position % stride === 0),
  );
  const arrows = sent.map((message) => drawArrow(painter, message, y, isDetailed));
  if (!isDetailed) return;
  for (const event of visible.filter((it) => !it.to)) {
    const [x, middle] = [painter.x(event.start), y(event.node)];
    painter.bar(
      { x: x - 2, y: middle - 12, width: 4, height: 24 },
      [messageColour(event.kind)],
      null,
      () => event.text,
    );
    painter.label(
      event.text,
      [
        [x, middle - 18],
        [x, middle + 18],
      ],
      messageColour(event.kind),
    );
  }
  sent.forEach(({ kind, text }, position) => {
    if (kind !== "heartbeat")
      painter.label(text.split(";")[0], arrows[position], messageColour(kind));
  });
}

/** Returns points on the arrow for its label. A lost message ends on the way. */
function drawArrow(painter, message, y, isDetailed) {
  const edge = 7 * Math.sign(y(message.to) - y(message.node));
  const [x1, y1] = [painter.x(message.start), y(message.node) + edge];
  const [dx, dy] = [painter.x(message.end) - x1, y(message.to) - edge - y1];
  const isLate = message.end > view.to + (view.to - view.from);
  const isCut = message.isLost || isLate;
  const at = (share) =>
    isCut ? [x1 + 12 * share, y1 + 0.35 * dy * share] : [x1 + dx * share, y1 + dy * share];
  const stroke =
    colour(messageColour(message.kind)) + (isDetailed || message.kind === "vote" ? "" : "70");
  const tip = at(1);
  painter.line(at(0), tip, stroke, isDetailed ? 1.5 : 1, isCut ? [3, 2] : []);
  if (isCut) painter.cross(tip, colour("fail"));
  for (const turn of isDetailed && !isCut ? [-0.4, 0.4] : []) {
    const angle = Math.atan2(dy, dx) + turn;
    painter.line(tip, [tip[0] - 9 * Math.cos(angle), tip[1] - 9 * Math.sin(angle)], stroke, 1.5);
  }
  const points = [0.3, 0.7, 0.15, 0.85, 0.5].map(at);
  const describe = () => `${moment(message.start)}: ${message.node} ${messageLabel(message)}`;
  for (const [x, y] of points)
    painter.targets.push({ x: x - 6, y: y - 10, width: 12, height: 20, describe });
  return isCut ? [] : points;
}

/** Explains the part of the protocol that is in view. */
function lesson(visible) {
  const has = (kind) => visible.some((message) => message.kind === kind);
  if (!isReadable(visible)) return "Zoom in to read the messages.";
  if (has("vote")) {
    return (
      "An election. A follower that hears no leader first asks if it could win (pre-vote). " +
      "Then it starts a new term and requests votes. With a majority, itself included, it leads."
    );
  }
  if (has("commit")) {
    return (
      "A commit. The leader sends a new entry to its followers. When a majority has stored it, the " +
      "leader commits it and answers the client. Followers learn of the commit from a later message."
    );
  }
  return "";
}

/** Who talked to whom. */
function trafficTable(visible) {
  const row = (from) => {
    const sent = visible.filter((message) => message.node === from);
    const cells = nodes.map((to) => {
      const all = sent.filter((message) => message.to === to);
      const lost = all.filter((message) => message.isLost).length;
      return el(
        "td.n",
        {},
        (all.length ? count(all.length) : "–") + (lost ? ` (${count(lost)} lost)` : ""),
      );
    });
    return el("tr", {}, el("th", {}, `from ${from}`), ...cells);
  };
  const head = el(
    "tr",
    {},
    el("th", {}, "in view"),
    ...nodes.map((node) => el("th.n", {}, `to ${node}`)),
  );
  return el("div.scroll", {}, el("table.traffic", {}, head, ...nodes.map(row)));
}

/** The view of each election: from the winner's last campaign to its first commit, if they were recorded. */
function electionViews() {
  const wins = roles.filter(
    (role) => role.name === "leader" && role.start > run.roles[role.node][0].start,
  );
  return wins.map(({ node, start }) => {
    const own = messages.filter((it) => it.node === node);
    const requests = own.filter((it) => it.kind === "vote" && it.start < start);
    const campaign = requests.find((it) => it.start > requests.at(-1).start - CAMPAIGN_SECONDS);
    const commit = own.find(
      (it) => it.kind === "commit" && it.start > start && it.start < start + CAMPAIGN_SECONDS,
    );
    return campaign ? around(campaign.start, commit?.start ?? start, start) : around(start, start);
  });
}

/** The view of each write, from the client's request to the answer. */
function commitViews() {
  if (!messages.some((message) => message.kind === "commit")) return [];
  const isRecorded = ({ start, end }) =>
    run.messages.complete?.some(([from, to]) => from <= start && end <= to) ?? true;
  const writes = operations.filter((it) => it.outcome === "ok" && it.argument && isRecorded(it));
  return writes.map(({ start, end }) => around(start, end));
}
