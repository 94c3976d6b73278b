/** One live chart. uPlot draws only the canvas; the figures above it are those under the pointer, or the latest. */

import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { formatClock } from "../core/format.ts";
import { colorOf, scheme } from "../state/theme.ts";
import { useWidth } from "./width.ts";

const HEIGHT = 116;
const LEAST_SPAN_SECONDS = 60;
const TIME_STEPS_SECONDS = [15, 30, 60, 120, 300, 600, 1800, 3600, 6 * 3600, 24 * 3600];
const BYTE_STEPS = Array.from({ length: 60 }, (_, power) => 2 ** power);

export interface Series {
  readonly label: string;
  readonly values: readonly (number | null)[];
  /** A color of the style sheet. */
  readonly color: string;
}

export interface ChartProps {
  readonly title: string;
  readonly timesMs: readonly number[];
  /** The first is solid and filled, and the second is dashed. */
  readonly series: readonly [Series] | readonly [Series, Series];
  readonly format: (value: number | null) => string;
  readonly isBytes?: boolean;
}

function optionsOf({ series, format, isBytes }: ChartProps, onPoint: (index: number | null) => void): uPlot.Options {
  const font = `11px ${getComputedStyle(document.body).fontFamily}`;
  const axis = { stroke: colorOf("muted"), font, ticks: { show: false } };
  const lines = series.map(({ color }, index): uPlot.Series => {
    const stroke = colorOf(color);
    const look = index === 0 ? { fill: stroke.replace("rgb(", "rgba(").replace(")", ", 0.1)") } : { dash: [4, 3] };
    return { stroke, width: 1.5, points: { show: false }, ...look };
  });
  return {
    width: 0,
    height: HEIGHT,
    padding: [8, 4, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, sync: { key: "charts" }, points: { size: 6 } },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - LEAST_SPAN_SECONDS), max] },
      y: { range: (_, __, max) => [0, max > 0 ? max * 1.15 : 1] },
    },
    axes: [
      {
        ...axis,
        size: 22,
        space: ({ scales: { x } }) => ((x?.max ?? 0) - (x?.min ?? 0) < 150 ? 60 : 36),
        incrs: TIME_STEPS_SECONDS,
        grid: { show: false },
        values: (plot, ticks) => {
          const isInside = (tick: number) => plot.valToPos(tick, "x") < plot.bbox.width / uPlot.pxRatio - 22;
          const length = ticks.every((tick) => tick % 60 === 0) ? 5 : 8;
          return ticks.map((tick) => (isInside(tick) ? formatClock(tick * 1000).slice(0, length) : ""));
        },
      },
      {
        ...axis,
        size: 54,
        gap: 6,
        space: 20,
        grid: { stroke: colorOf("line"), width: 1 },
        values: (_, ticks) => ticks.map((tick) => (tick === 0 ? "0" : format(tick))),
        ...(isBytes ? { incrs: BYTE_STEPS } : {}),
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
  return (
    <section class="card chart" aria-label={title}>
      <header>
        <h2>{title}</h2>
        <span class="muted">
          {pointed === null ? peak !== null && `peak ${format(peak)}` : formatClock(timesMs[at] ?? 0)}
        </span>
      </header>
      <p class="readings">
        {series.map(({ label, values, color }, index) => (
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
