/**
 * One live chart. uPlot draws only the canvas.
 * The figures above the canvas show the sample under the pointer, or else the latest sample.
 */

import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { formatClock, NOT_REPORTED } from "../core/format.ts";
import { listTimeLabels } from "../core/time-axis.ts";
import { colorOf, scheme } from "../state/theme.ts";
import { useWidth } from "./width.ts";

const HEIGHT = 116;
const LEAST_SPAN_SECONDS = 60;
const VALUE_AXIS_PIXELS = 62;
const RIGHT_PIXELS = 4;
/** The allowed distances between grid lines, for each scale. Other distances could give two labels the same rounded text. */
const STEPS = {
  bytes: Array.from({ length: 60 }, (_, power) => 2 ** power),
  whole: Array.from({ length: 10 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat(),
  share: [0.5],
};

export interface Series {
  readonly label: string;
  readonly values: readonly (number | null)[];
  /** The name of a CSS color variable, without the leading `--`. */
  readonly color: string;
}

export interface ChartProps {
  readonly title: string;
  readonly timesMs: readonly number[];
  /** The first series is drawn solid and filled, and the second dashed. */
  readonly series: readonly [Series] | readonly [Series, Series];
  readonly format: (value: number | null) => string;
  /** The kind of value axis. The `share` axis goes from 0 to 1. */
  readonly scale?: keyof typeof STEPS;
  /** Returns the text to show when the sample at `index` is null. With undefined, the chart shows "Not reported". */
  readonly whenNull?: (index: number) => string | undefined;
}

function labelsOf({ scales: { x }, width }: uPlot) {
  const [fromMs, untilMs] = [1000 * (x?.min ?? 0), 1000 * (x?.max ?? 0)];
  return listTimeLabels({ fromMs, untilMs, widthPixels: width - VALUE_AXIS_PIXELS - RIGHT_PIXELS });
}

function optionsOf({ series, format, scale }: ChartProps, onPoint: (index: number | null) => void): uPlot.Options {
  const font = `11px ${getComputedStyle(document.body).fontFamily}`;
  const axis = { stroke: colorOf("muted"), font, ticks: { show: false } };
  const lines = series.map(({ color }, index): uPlot.Series => {
    const stroke = colorOf(color);
    const lineStyle = index === 0 ? { fill: stroke.replace("rgb(", "rgba(").replace(")", ", 0.1)") } : { dash: [4, 3] };
    return { stroke, width: 1.5, points: { show: false }, ...lineStyle };
  });
  return {
    width: 0,
    height: HEIGHT,
    padding: [8, RIGHT_PIXELS, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, sync: { key: "charts" }, points: { size: 6 } },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - LEAST_SPAN_SECONDS), max] },
      y: { range: (_, __, max) => [0, max > 0 && scale !== "share" ? max * 1.15 : 1] },
    },
    axes: [
      {
        ...axis,
        size: 22,
        grid: { show: false },
        splits: (plot) => labelsOf(plot).map(({ atMs }) => atMs / 1000),
        values: (plot) => labelsOf(plot).map(({ text }) => text),
      },
      {
        ...axis,
        size: VALUE_AXIS_PIXELS,
        gap: 6,
        space: 20,
        grid: { stroke: colorOf("line"), width: 1 },
        values: (_, ticks) => ticks.map((tick) => (tick === 0 ? "0" : format(tick))),
        ...(scale && { incrs: STEPS[scale] }),
      },
    ],
    series: [{}, ...lines],
    hooks: { setCursor: [(plot) => onPoint(plot.cursor.idx ?? null)] },
  };
}

export function Chart(props: ChartProps) {
  const { title, timesMs, series, format } = props;
  const [ref, width] = useWidth();
  const plot = useRef<uPlot>(null);
  const [pointed, setPointed] = useState<number | null>(null);
  const shownScheme = scheme.value;
  useEffect(() => {
    const created = new uPlot(optionsOf(props, setPointed), [[], ...series.map(() => [])], ref.current ?? undefined);
    plot.current = created;
    return () => created.destroy();
  }, [shownScheme]);
  useEffect(() => plot.current?.setSize({ width, height: HEIGHT }), [width, shownScheme]);
  useEffect(() => {
    plot.current?.setData([timesMs.map((timeMs) => timeMs / 1000), ...series.map(({ values }) => [...values])]);
  }, [timesMs, shownScheme]);

  const at = pointed ?? timesMs.length - 1;
  const known = series[0].values.filter((value) => value !== null);
  const peak = known.length === 0 ? null : Math.max(...known);
  const isAbsent = at >= 0 && series.every(({ values }) => values[at] === null);
  return (
    <section class="card chart" aria-label={title}>
      <header>
        <h2>{title}</h2>
        <span class="muted">
          {pointed === null ? peak !== null && `peak ${format(peak)}` : formatClock(timesMs[at] ?? 0)}
        </span>
      </header>
      <p class="readings">
        {isAbsent && <span class="reading absent">{props.whenNull?.(at) ?? NOT_REPORTED}</span>}
        {(isAbsent ? [] : series).map(({ label, values, color }, index) => (
          <span key={label} class={index === 0 ? "reading" : "reading second"}>
            <b>{format(values[at] ?? null)}</b>
            {series.length > 1 && <i style={{ color: `var(--${color})` }} />}
            {label}
          </span>
        ))}
      </p>
      <div class={peak === null ? "plot blank" : "plot"}>
        <div ref={ref} aria-hidden="true" />
        {peak === null && <p class="muted">{timesMs.length < 3 ? "Collecting samples…" : "No samples"}</p>}
      </div>
    </section>
  );
}
