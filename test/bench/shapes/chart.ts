/**
 * Updates the result tables of the benchmark `shapes` in docs/benchmarks.md, and draws their chart.
 * There is one table per disk type.
 * The chart is drawn from the tables, so a run that covers only some data shapes keeps the figures of the others.
 */

import { z } from "zod";

export const PAGE_FILE = new URL("../../../docs/benchmarks.md", import.meta.url);
export const CHART_FILE = new URL("../../../docs/images/shapes.svg", import.meta.url);

const WIDTH = 880;
const TOP = 84;
const ROW_HEIGHT = 46;
const PANEL = { left: 280, width: 260, gap: 40 };
const WRITE_COLOR = "#0b62c4";
const READ_COLOR = "#e08a1e";

const resultsSchema = z.object({
  volume: z.string().optional(),
  flags: z.object({ servers: z.string().startsWith("pika,") }),
  rows: z.array(
    z.object({
      shape: z.string(),
      phase: z.string(),
      server: z.string(),
      rate: z.number(),
      p99Ms: z.number(),
      diskOperations: z.number(),
      ratio: z.object({ median: z.number() }),
    }),
  ),
});

type Row = z.infer<typeof resultsSchema>["rows"][number];
/** Returns the rows of the node and of Kvrocks for a phase. */
type FindPhase = (phase: string) => readonly [Row, Row];

interface Disk {
  readonly title: string;
  /** The value of the environment variable `VOLUME` in runs on this disk. */
  readonly volume: string | undefined;
  /** The first header cell of this disk's Markdown table, by which the table is found. */
  readonly heading: string;
  /** The indexes of the columns that hold the write ratio and the read ratio. */
  readonly ratioColumns: readonly [number, number];
  /** Returns a table row's cells, except for the first, which is the shape's name. */
  readonly figuresOf: (find: FindPhase) => string[];
}

const GP3: Disk = {
  title: "Volume with the limits of gp3",
  volume: "gp3",
  heading: "on gp3",
  ratioColumns: [2, 6],
  figuresOf: (find) =>
    ["write", "read"]
      .map(find)
      .flatMap((pair) => [
        ...speedOf(pair),
        pair.map(({ diskOperations }) => diskOperations.toFixed(2)).join("; "),
        pair.map(({ p99Ms }) => p99Ms.toFixed(0)).join("; "),
      ]),
};
const LOCAL: Disk = {
  title: "Local disk",
  volume: undefined,
  heading: "on the local disk",
  ratioColumns: [2, 4],
  figuresOf: (find) => [...speedOf(find("write")), ...speedOf(find("read")), speedOf(find("fill"))[1]],
};
const DISKS = [GP3, LOCAL];

function speedOf([ours, theirs]: readonly [Row, Row]): [rate: string, ratio: string] {
  return [(ours.rate / 1000).toFixed(1), formatRatio(theirs.ratio.median)];
}

function formatRatio(ratio: number): string {
  return ratio.toFixed(ratio < 0.2 ? 2 : 1);
}

function rowsBelow(heading: string): RegExp {
  return new RegExp(String.raw`(?<=^\| ${heading} \|.*\n.*\n)(?:\|.*\n)+`, "m");
}

function readTable(page: string, heading: string): string[][] {
  const [rows] = rowsBelow(heading).exec(page) ?? [];
  if (rows === undefined) throw new Error(`The page has no table whose first column is "${heading}".`);
  return rows
    .trimEnd()
    .split("\n")
    .map((line) => line.slice(2, -2).split(" | "));
}

/**
 * Returns the page with new figures for the measured disk and shapes.
 * @param results the parsed contents of the benchmark's `--json` file.
 */
export function updateTable(page: string, results: unknown): string {
  const { rows, volume } = resultsSchema.parse(results);
  const disk = DISKS.find((one) => one.volume === volume);
  if (disk === undefined) throw new Error(`The page has no table for VOLUME=${volume}.`);
  const table = readTable(page, "shape").flatMap(([shape]) => {
    const measured = rows.filter((row) => row.shape === shape);
    if (measured.length === 0) return readTable(page, disk.heading).filter(([name]) => name === shape);
    const find = (phase: string, server: string): Row => {
      const row = measured.find((one) => one.phase === phase && one.server === server);
      if (row === undefined)
        throw new Error(`${shape} has no ${phase} of ${server}. Run it with the default --servers and --phases.`);
      return row;
    };
    return [[shape, ...disk.figuresOf((phase) => [find(phase, "pika"), find(phase, "Kvrocks")])]];
  });
  return page.replace(rowsBelow(disk.heading), () => table.map((cells) => `| ${cells.join(" | ")} |\n`).join(""));
}

function text([x, y]: readonly [number, number], content: string, style = ""): string {
  const escaped = content.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  return `<text x="${x}" y="${y}"${style && ` ${style}`}>${escaped}</text>`;
}

function bar([x, y]: readonly [number, number], width: number, color: string): string {
  return `<rect x="${x}" y="${y}" width="${width}" height="15" fill="${color}"/>`;
}

/** Draws the bars for one disk. `ratios` holds each shape's write and read ratio, and `most` is the maximum of the axis. */
function drawPanel(left: number, ratios: readonly (readonly number[])[], most: number): string[] {
  const xOf = (ratio: number): number => Math.round(left + (ratio / most) * PANEL.width);
  const bottom = TOP + ratios.length * ROW_HEIGHT;
  const grid = Array.from({ length: most + 1 }, (_, ratio) => [
    `<path d="M${xOf(ratio)} ${TOP - 10}V${bottom}" stroke="${ratio === 1 ? "#1f2328" : "#d8dee4"}"/>`,
    text([xOf(ratio), bottom + 18], `${ratio}×`, 'text-anchor="middle"'),
  ]);
  const labelledBar = (y: number, ratio: number, color: string): string[] => [
    bar([left, y], xOf(ratio) - left, color),
    text([xOf(ratio) + 5, y + 12], formatRatio(ratio), 'stroke="#fff" stroke-width="5" paint-order="stroke"'),
  ];
  const bars = ratios.flatMap(([write, read], index) => {
    const y = TOP + index * ROW_HEIGHT;
    if (write === undefined || read === undefined)
      return [text([xOf(1) + 5, y + 20], "not measured", 'fill="#59636e"')];
    return [...labelledBar(y, write, WRITE_COLOR), ...labelledBar(y + 17, read, READ_COLOR)];
  });
  return [...grid.flat(), ...bars];
}

/** Returns the SVG for the page's tables. It has its own background, so it is legible on light and dark pages. */
export function drawChart(page: string): string {
  const shapes = readTable(page, "shape");
  const disks = DISKS.map(({ title, heading, ratioColumns }) => {
    const table = readTable(page, heading);
    const rows = shapes.map(([shape]) => table.find(([name]) => name === shape));
    return { title, ratios: rows.map((cells) => (cells ? ratioColumns.map((column) => Number(cells[column])) : [])) };
  });
  const most = Math.ceil(Math.max(1, ...disks.flatMap(({ ratios }) => ratios.flat())));
  const labels = shapes.flatMap(([, data = "", write, read], index) => [
    text([20, TOP + index * ROW_HEIGHT + 12], data, 'font-weight="bold"'),
    text([20, TOP + index * ROW_HEIGHT + 29], `${write}; ${read}`, 'fill="#59636e"'),
  ]);
  const panels = disks.flatMap(({ title, ratios }, index) => {
    const left = PANEL.left + index * (PANEL.width + PANEL.gap);
    return [text([left, 62], title, 'font-weight="bold"'), ...drawPanel(left, ratios, most)];
  });
  const height = TOP + shapes.length * ROW_HEIGHT + 34;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" font-family="sans-serif" font-size="13" fill="#1f2328">`,
    '<rect width="100%" height="100%" rx="8" fill="#fff"/>',
    text(
      [20, 30],
      "Data larger than memory: a node's rate divided by that of Kvrocks",
      'font-size="16" font-weight="bold"',
    ),
    bar([20, 50], 15, WRITE_COLOR),
    text([41, 62], "writes"),
    bar([105, 50], 15, READ_COLOR),
    text([126, 62], "reads"),
    ...labels,
    ...panels,
    "</svg>\n",
  ].join("\n");
}
