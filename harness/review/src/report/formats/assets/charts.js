// Throughput and latency. Both come from summaries of the whole history.

const SERIES_COLOURS = 7;
/** With more operations in view, only errors and evidence get a point. */
const POINTS_MAX = 5000;
const bucketStarts = Array.from(
  { length: run.all.ok.length + 1 },
  (_, bucket) => bucket * run.bucket,
);
const column = (values, missing) => bucketStarts.map((_, bucket) => values[bucket] ?? missing);

/** The series to draw, and their sum. Summaries exist by node and by function, not by both. */
function chartGroups() {
  const filtered = [
    [view.node, run.byNode[view.node]],
    [view.f, run.byFunction[view.f]],
  ];
  const [name, total] = filtered.find(([, series]) => series) ?? ["", run.all];
  const split = name
    ? []
    : Object.entries({ node: run.byNode, function: run.byFunction }[view.by] ?? {});
  const groups = split.map(([name, series], position) => ({
    name,
    series,
    fill: `series-${position % SERIES_COLOURS}`,
  }));
  return { suffix: name && `: ${name}`, total, groups };
}

function describeBucket(time, lines) {
  const bucket = Math.floor(time / run.bucket);
  return [`${moment(bucket * run.bucket)} + ${duration(run.bucket)}`, ...lines(bucket)].join("\n");
}

function throughputTrack() {
  const { suffix, total, groups } = chartGroups();
  const answered = groups.length ? groups : [{ name: "answered", series: total, fill: "series-0" }];
  const layers = [
    ...answered.map((group) => ({ ...group, rates: group.series.ok })),
    { name: "unknown", fill: "info", rates: total.info },
    { name: "failed", fill: "fail", rates: total.fail },
  ];
  let below = column([], 0);
  const stacked = layers.map(
    ({ rates }) => (below = below.map((sum, bucket) => sum + (rates[bucket] ?? 0))),
  );
  const paths = uPlot.paths.stepped({ align: 1 });
  const top = () =>
    Math.max(
      1,
      ...below.filter((_, bucket) =>
        isInView({ start: bucket * run.bucket, end: (bucket + 1) * run.bucket }),
      ),
    );
  return {
    id: "throughput",
    title: `Operations per second${suffix}`,
    legend: layers.map(({ name, fill }) => [name, fill]),
    height: 120,
    // The highest layer is drawn first, and the lower ones over it.
    columns: [bucketStarts, ...stacked.reverse()],
    series: layers.map(({ fill }) => ({ paths, fill: colour(fill), width: 0 })).reverse(),
    scale: { range: () => [0, top() * 1.05] },
    labels: { values: (_, rates) => rates.map(compact) },
    describe: (time) =>
      describeBucket(time, (bucket) =>
        layers.map(({ name, rates }) => `${name}: ${count(rates[bucket] ?? 0)}/s`),
      ),
  };
}

function latencyTrack(selected) {
  const { suffix, total, groups } = chartGroups();
  const medians = groups.length ? groups : [{ name: "all", series: total, fill: "series-0" }];
  const values = [total.p99, total.p90, total.p50, ...medians.map(({ series }) => series.p50)];
  const completed = selected.filter((operation) => !operation.isOpen);
  const quantiles = ({ name, series }, bucket) =>
    `${name}: p50 ${duration(series.p50[bucket])}, p99 ${duration(series.p99[bucket])}`;
  return {
    id: "latency",
    title: `Latency${suffix}`,
    legend: [
      ...medians.map(({ name, fill }) => [`${name} p50`, fill, "━"]),
      ["p50–p90–p99", "band"],
      ["unknown", "info", "◆"],
      ["failed", "fail", "✕"],
    ],
    height: 140,
    columns: [
      bucketStarts.map((start) => start + run.bucket / 2),
      ...values.map((it) => column(it, null)),
    ],
    series: [
      { width: 0 },
      { width: 0 },
      { width: 0 },
      ...medians.map(({ fill }) => ({ stroke: colour(fill), width: 1.5 })),
    ],
    bands: [
      { series: [1, 2], fill: `${colour("band")}60` },
      { series: [2, 3], fill: `${colour("band")}b0` },
    ],
    scale: {
      distr: 3,
      range: decades([
        ...values.flat(),
        ...total.wait,
        ...completed.map((it) => it.end - it.start),
      ]),
    },
    labels: {
      splits: powersOfTen,
      filter: (_, all) => all,
      values: (_, latencies) => latencies.map(duration),
    },
    draw: (painter) => {
      drawWaits(painter, total.wait);
      drawPoints(painter, completed.filter(isInView));
    },
    describe: (time) =>
      describeBucket(time, (bucket) => medians.map((group) => quantiles(group, bucket))),
  };
}

/** A range for a logarithmic axis that includes all latencies. */
function decades(latencies) {
  const known = latencies.filter((latency) => latency > 0);
  const low = known.reduce((a, b) => Math.min(a, b), 0.001);
  const high = known.reduce((a, b) => Math.max(a, b), 0.01);
  return () => [10 ** Math.floor(Math.log10(low)), high * 1.6];
}

function powersOfTen(_plot, _axis, low, high) {
  return [1e-6, 1e-5, 1e-4, 1e-3, 0.01, 0.1, 1, 10, 100, 1000].filter(
    (power) => power >= low * 0.99 && power <= high,
  );
}

/** Where operations are left out, the slowest error of each bucket stands for all. */
function drawWaits(painter, waits) {
  const missing = gaps(run.operations);
  waits.forEach((wait, bucket) => {
    const time = (bucket + 0.5) * run.bucket;
    if (wait && missing.some((gap) => gap.start < time && time < gap.end)) {
      const box = {
        x: painter.x(time) - 3,
        y: painter.plot.valToPos(wait, "y"),
        width: 6,
        height: 2,
      };
      painter.bar(box, ["fail"], null, () => `slowest error: ${duration(wait)}`);
    }
  });
}

function drawPoints(painter, visible) {
  const taken = new Set();
  for (const operation of visible) {
    const isEvidence = evidence.has(operation.index);
    if (!isEvidence && !operation.isError && visible.length > POINTS_MAX) continue;
    const [x, y] = [
      painter.x(operation.start),
      painter.plot.valToPos(operation.end - operation.start, "y"),
    ];
    const cell = `${x >> 1} ${y >> 1} ${operation.outcome} ${isEvidence}`;
    if (taken.has(cell)) continue;
    taken.add(cell);
    const square = (size) => ({ x: x - size / 2, y: y - size / 2, width: size, height: size });
    if (isEvidence) painter.fill(square(7), colour("ink"));
    else if (!operation.isError) painter.fill(square(2), `${colour("ink")}60`);
    else if (operation.outcome === "fail") painter.cross([x, y], colour("fail"));
    else painter.line([x - 2, y - 2], [x + 2, y + 2], colour("info"), 5.5);
    painter.targets.push({ ...square(4), describe: () => operationDetails(operation) });
  }
}
