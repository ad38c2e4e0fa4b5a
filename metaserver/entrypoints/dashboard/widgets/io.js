// Live I/O, as three plots or as three columns of a table.

import * as format from "../format.js";
import { html, uPlot, useLayoutEffect, useRef, useState } from "../libraries.js";
import { combined } from "../rates.js";
import { Card } from "./layout.js";

/** @typedef {import("../rates.js").Sample} Sample */
/** @typedef {{title: string, field: string, text: (n: number) => string, steps?: number[]}} Metric */

const HEIGHT = 150;
const SPAN_SECONDS_MIN = 60;
const DIRECTIONS = ["read", "write"];
// These suit both themes, so a canvas need not be painted again when the theme changes.
const COLOURS = { read: "#3b82f6", write: "#e8833a", axis: "#7b8698", grid: "#7b869826" };
const POWERS_OF_TWO = Array.from({ length: 50 }, (_, power) => 2 ** power);

/** @type {Metric[]} */
const METRICS = [
  { title: "IOPS", field: "iops", text: format.count },
  { title: "Throughput", field: "bytes_per_second", text: format.throughput, steps: POWERS_OF_TWO },
  { title: "Mean latency", field: "latency_us", text: format.latency },
];

/** @param {{samples: Sample[]}} props */
export function IoPlots({ samples }) {
  const plots = METRICS.map((metric) => html`<${Plot} metric=${metric} samples=${samples} />`);
  return html`<div class="columns three">${plots}</div>`;
}

/** @param {(row: any) => import("../rates.js").IoRates | undefined} ratesOf */
export function ioColumns(ratesOf) {
  const column = (title, field, text) => ({
    title,
    kind: "number",
    value: (row) => combined(ratesOf(row))[field],
    cell(row) {
      const rates = combined(ratesOf(row));
      return rates.iops ? text(rates[field]) : html`<span class="muted">–</span>`;
    },
  });
  return [
    column("IOPS", "iops", format.count),
    column("Throughput", "bytesPerSecond", format.throughput),
    column("Latency", "latencyUs", format.latency),
  ];
}

/** @param {{metric: Metric, samples: Sample[]}} props */
function Plot({ metric, samples }) {
  const element = useRef();
  const plot = useRef();
  const [pointedAt, setPointedAt] = useState(null);
  const lines = DIRECTIONS.map((way) => samples.map((sample) => reading(sample, metric, way)));

  useLayoutEffect(() => {
    plot.current = new uPlot(options(metric, setPointedAt), [[], [], []], element.current);
    const observer = new ResizeObserver(([{ contentRect }]) =>
      plot.current.setSize({ width: contentRect.width, height: HEIGHT }),
    );
    observer.observe(element.current);
    return () => {
      observer.disconnect();
      plot.current.destroy();
    };
  }, []);
  useLayoutEffect(() => {
    plot.current.setData([samples.map(({ atMs }) => atMs / 1000), ...lines]);
  }, [samples]);

  const legend = DIRECTIONS.map((way, index) => {
    const value = lines[index].at(pointedAt ?? -1) ?? null;
    return html`
      <div>
        <dt><i style=${{ background: COLOURS[way] }} />${way}</dt>
        <dd>${value === null ? "–" : metric.text(value)}</dd>
      </div>`;
  });
  const pointed = samples[pointedAt];
  return html`
    <${Card} title=${metric.title} aside=${pointed && format.clock(pointed.atMs)}>
      <dl class="figures">${legend}</dl>
      <div class="plot" ref=${element} aria-hidden="true" />
    <//>`;
}

/** @type {(sample: Sample, metric: Metric, way: string) => number | null} */
function reading({ rates }, { field }, way) {
  // Without requests there is no latency, rather than a latency of zero.
  if (!rates || (field === "latency_us" && !rates[`${way}_iops`])) return null;
  return rates[`${way}_${field}`];
}

/** @type {(metric: Metric, onPoint: (index: number | null) => void) => object} */
function options({ text, steps }, onPoint) {
  const axis = {
    stroke: COLOURS.axis,
    font: "11px Inter, system-ui, sans-serif",
    ticks: { show: false },
  };
  const times = (_, ticks) => ticks.map((seconds) => format.clock(seconds * 1000));
  const values = (_, ticks) => ticks.map(text);
  const line = (colour) => ({
    stroke: colour,
    fill: `${colour}18`,
    width: 2,
    points: { show: false },
  });
  function timeRange({ data: [seconds] }) {
    const last = seconds.at(-1) ?? Date.now() / 1000;
    return [Math.min(seconds[0] ?? last, last - SPAN_SECONDS_MIN), last];
  }
  return {
    width: 300,
    height: HEIGHT,
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, sync: { key: "io" } },
    hooks: { setCursor: [(plot) => onPoint(plot.cursor.idx)] },
    scales: {
      x: { range: timeRange },
      y: { range: (_plot, _min, max) => [0, Math.max(max * 1.15, 4)] },
    },
    axes: [
      { ...axis, size: 22, space: 75, values: times, grid: { show: false } },
      {
        ...axis,
        size: 74,
        space: 24,
        values,
        incrs: steps,
        grid: { stroke: COLOURS.grid, width: 1 },
      },
    ],
    series: [{}, ...DIRECTIONS.map((way) => line(COLOURS[way]))],
  };
}
