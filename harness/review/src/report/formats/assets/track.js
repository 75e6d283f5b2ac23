// A track is one row of the timeline. uPlot provides its axes, its cursor and the selection to zoom.

const GUTTER = 56;
const FONT = '12px system-ui, "Liberation Sans", sans-serif';
const tooltip = document.body.appendChild(el("div.tooltip", { hidden: true }));
const colours = new Map();

/** A colour of the style sheet, as `#rrggbb`. */
function colour(name) {
  if (!colours.has(name))
    colours.set(name, getComputedStyle(document.body).getPropertyValue(`--${name}`).trim());
  return colours.get(name);
}

/** Draws on a plot in CSS pixels, and remembers what is where for tooltips. */
class Painter {
  targets = [];
  labels = [];

  constructor(plot) {
    this.plot = plot;
    this.context = plot.ctx;
    this.width = plot.bbox.width / uPlot.pxRatio;
    this.height = plot.bbox.height / uPlot.pxRatio;
  }

  paint(draw) {
    const { context, plot } = this;
    context.save();
    context.translate(plot.bbox.left, plot.bbox.top);
    context.scale(uPlot.pxRatio, uPlot.pxRatio);
    context.beginPath();
    context.rect(0, 0, this.width, this.height);
    context.clip();
    Object.assign(context, { font: FONT, textAlign: "left", textBaseline: "middle" });
    draw(this);
    context.restore();
  }

  x(time) {
    return ((time - view.from) / (view.to - view.from)) * this.width;
  }

  /** The visible part of a period, at least a pixel wide. */
  box({ start, end }, y, height) {
    const x = Math.max(0, this.x(start));
    return { x, y, width: Math.max(1, Math.min(this.width, this.x(end)) - x - 1), height };
  }

  fill({ x, y, width, height }, fillStyle) {
    this.context.fillStyle = fillStyle;
    this.context.fillRect(x, y, width, height);
  }

  /** A box with the first of its labels that fits. */
  bar(box, [fill, ink], labels, describe) {
    this.fill(box, colour(fill));
    this.targets.push({ ...box, describe });
    if (box.height < 12 || box.width < 14) return;
    const label = labels().find((text) => this.context.measureText(text).width + 7 < box.width);
    this.context.fillStyle = colour(ink);
    if (label) this.context.fillText(label, box.x + 4, box.y + box.height / 2 + 1);
  }

  line([x1, y1], [x2, y2], strokeStyle, lineWidth = 1, dash = []) {
    const context = Object.assign(this.context, { strokeStyle, lineWidth });
    context.setLineDash(dash);
    context.beginPath();
    context.moveTo(x1, y1);
    context.lineTo(x2, y2);
    context.stroke();
  }

  cross([x, y], stroke) {
    this.line([x - 3, y - 3], [x + 3, y + 3], stroke, 1.5);
    this.line([x - 3, y + 3], [x + 3, y - 3], stroke, 1.5);
  }

  /** Writes a text beside the first of some points where it covers no other label. */
  label(text, points, ink) {
    const width = this.context.measureText(text).width + 6;
    const visible = points.filter(([x]) => x >= 0 && x <= this.width);
    const boxes = visible.map(([x, y]) => ({
      x: Math.min(x + 4, this.width - width),
      y: y - 7,
      width,
      height: 14,
    }));
    const box = boxes.find((box) => !this.labels.some((other) => overlap(box, other)));
    if (!box) return;
    this.labels.push(box);
    this.fill(box, `${colour("panel")}e0`);
    this.context.fillStyle = colour(ink);
    this.context.fillText(text, box.x + 3, box.y + 8);
  }

  /** Hatches the periods in which an excerpt lacks rows. */
  hatch(excerpt) {
    for (const gap of gaps(excerpt)) {
      const { x, width } = this.box(gap, 0, 0);
      for (let at = Math.ceil(x / 6) * 6; at < x + width; at += 6) {
        this.line([at, 0], [at, this.height], colour("line"), 2, [2, 4]);
      }
    }
  }
}

function overlap(a, b) {
  return a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height;
}

function shadeFaults(painter) {
  for (const fault of faults.filter(isInView)) {
    painter.fill(painter.box(fault, 0, painter.height), `${colour("fault")}16`);
  }
}

function drawMarks(painter) {
  const vertical = (time, ...style) =>
    painter.line([painter.x(time), 0], [painter.x(time), painter.height], ...style);
  vertical(view.at, colour("ink"), 1, [3, 3]);
  for (const line of nemesisLines) vertical(line.start, colour("fault"));
  for (const mark of run.marks) vertical(mark.time, colour("invalid"), 2);
}

function axis(options) {
  const grid = { stroke: `${colour("soft")}20`, width: 1 };
  return { font: FONT, stroke: colour("soft"), grid, ticks: { show: false }, ...options };
}

/** The plot of a track that has named lanes instead of values. `y` counts pixels from the top. */
function lanePlot(height, lanes) {
  return {
    height,
    columns: [
      [0, runEnd],
      [null, null],
    ],
    series: [{}],
    scale: { range: [0, height], dir: -1 },
    labels: {
      splits: () => lanes.map((lane) => lane.y),
      values: () => lanes.map((lane) => lane.label ?? lane.name),
      stroke: colour("ink"),
      grid: { show: false },
      space: 1,
    },
  };
}

/** Adds a track to the page. Returns its plot. */
function addTrack(parent, track) {
  const legend = track.legend.map(([name, fill, sign = "■"]) =>
    el("span", {}, el("i", { style: { color: `var(--${fill})` } }, sign), name),
  );
  const caption = el(
    "figcaption",
    {},
    el("b", {}, track.title, " ", el("small", {}, track.note ?? "")),
    ...legend,
  );
  const figure = parent.appendChild(el("figure", { id: `track-${track.id}` }, caption));
  let painter;
  const draw = (plot) => {
    painter = new Painter(plot);
    if (track.draw) painter.paint(track.draw);
    painter.paint(drawMarks);
  };
  const options = {
    width: parent.clientWidth,
    height: track.height + 32,
    padding: [8, 14, 0, 0],
    legend: { show: false },
    cursor: {
      y: false,
      points: { show: false },
      drag: { setScale: false, dist: 4 },
      bind: { dblclick: () => null },
    },
    scales: { x: { time: false, range: () => [view.from, view.to] }, y: track.scale },
    axes: [
      axis({
        size: 24,
        space: 80,
        values: (_, times) =>
          times.map((time) => (hasClock ? `${+time.toFixed(6)} s` : eventNumber(time))),
      }),
      axis({ size: GUTTER, ...track.labels }),
    ],
    series: [{}, ...track.series.map((series) => ({ points: { show: false }, ...series }))],
    bands: track.bands,
    hooks: {
      drawClear: [(plot) => new Painter(plot).paint(shadeFaults)],
      draw: [draw],
      setSelect: [zoomToSelection],
    },
  };
  const plot = new uPlot(options, track.columns, figure);
  handlePointer(plot, (x, y) => {
    const pointer = { x: x - 2, y: y - 1, width: 4, height: 2 };
    const target = painter.targets.findLast((box) => overlap(box, pointer));
    return target ? target.describe() : track.describe?.(plot.posToVal(x, "x"));
  });
  if (track.footer) figure.append(track.footer);
  return plot;
}

function zoomToSelection(plot) {
  const { left, width } = plot.select;
  plot.setSelect({ width: 0, height: 0 }, false);
  if (width > 0)
    updateView({ from: plot.posToVal(left, "x"), to: plot.posToVal(left + width, "x") });
}

function handlePointer(plot, describe) {
  const time = (event) => plot.posToVal(event.offsetX, "x");
  plot.over.onclick = (event) => updateView({ at: time(event) });
  plot.over.ondblclick = () => updateView({ from: 0, to: runEnd });
  plot.over.onmouseleave = () => (tooltip.hidden = true);
  plot.over.onmousemove = (event) => {
    tooltip.textContent = describe(event.offsetX, event.offsetY) ?? "";
    tooltip.hidden = !tooltip.textContent;
    tooltip.style.left = `${clamp(event.clientX + 14, 0, innerWidth - tooltip.offsetWidth - 20)}px`;
    tooltip.style.top = `${clamp(event.clientY + 16, 0, innerHeight - tooltip.offsetHeight - 4)}px`;
  };
  plot.over.onwheel = (event) => {
    if (!event.ctrlKey && !event.metaKey) return;
    event.preventDefault();
    zoom(Math.exp(clamp(event.deltaY / 100, -0.3, 0.3)), time(event));
  };
}
