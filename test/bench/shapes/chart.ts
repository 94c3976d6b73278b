/**
 * The table of shapes in docs/benchmarks.md, and its chart. The benchmark's results go into the table, and the chart is drawn
 * from the table, so a run of some shapes keeps the figures of the others.
 */

import { z } from "zod";

export const PAGE_FILE = new URL("../../../docs/benchmarks.md", import.meta.url);
export const CHART_FILE = new URL("../../../docs/images/shapes.svg", import.meta.url);

const TABLE_ROWS = /(?<=^\| shape \|.*\n.*\n)(?:\|.*\n)+/m;
const WIDTH = 800;
const TOP = 84;
const ROW_HEIGHT = 46;
const AXIS = { left: 290, right: 760 };
const WRITE_COLOR = "#0b62c4";
const READ_COLOR = "#e08a1e";

const resultsSchema = z.object({
  flags: z.object({ servers: z.string().startsWith("pika,") }),
  rows: z.array(
    z.object({
      shape: z.string(),
      phase: z.string(),
      server: z.string(),
      rate: z.number(),
      ratio: z.object({ median: z.number() }),
    }),
  ),
});

function readTable(page: string): string[][] {
  const [rows] = TABLE_ROWS.exec(page) ?? [];
  if (rows === undefined) throw new Error('The page has no table whose first column is "shape".');
  return rows
    .trimEnd()
    .split("\n")
    .map((line) => line.slice(2, -2).split(" | "));
}

/** Returns the page with new figures for the measured shapes of its table. @param results the benchmark's `--json` file, parsed. */
export function updateTable(page: string, results: unknown): string {
  const { rows } = resultsSchema.parse(results);
  const table = readTable(page).map((cells) => {
    const [shape, about] = cells;
    const measured = rows.filter((row) => row.shape === shape);
    if (measured.length === 0) return cells;
    const find = (phase: string, server: string): (typeof rows)[number] => {
      const row = measured.find((one) => one.phase === phase && one.server === server);
      if (row === undefined)
        throw new Error(`${shape} has no ${phase} of ${server}. Run it with the default --servers and --phases.`);
      return row;
    };
    const rate = (phase: string): string => (find(phase, "pika").rate / 1000).toFixed(1);
    const ratio = (phase: string): string => find(phase, "Kvrocks").ratio.median.toFixed(1);
    return [shape, about, rate("write"), ratio("write"), rate("read"), ratio("read"), ratio("fill")];
  });
  return page.replace(TABLE_ROWS, () => table.map((cells) => `| ${cells.join(" | ")} |\n`).join(""));
}

function text([x, y]: readonly [number, number], content: string, style = ""): string {
  const escaped = content.replaceAll("&", "&amp;").replaceAll("<", "&lt;");
  return `<text x="${x}" y="${y}"${style && ` ${style}`}>${escaped}</text>`;
}

function bar([x, y]: readonly [number, number], width: number, color: string): string {
  return `<rect x="${x}" y="${y}" width="${width}" height="15" fill="${color}"/>`;
}

/** Returns the SVG for the page's table. It has its own background, so it is legible on light and dark pages. */
export function drawChart(page: string): string {
  const shapes = readTable(page).map(([, about = "", , write, , read]) => ({
    about,
    write: Number(write),
    read: Number(read),
  }));
  const most = Math.ceil(Math.max(1, ...shapes.flatMap(({ write, read }) => [write, read])));
  const xOf = (ratio: number): number => Math.round(AXIS.left + (ratio / most) * (AXIS.right - AXIS.left));
  const bottom = TOP + shapes.length * ROW_HEIGHT;
  const grid = Array.from({ length: most + 1 }, (_, ratio) => [
    `<path d="M${xOf(ratio)} ${TOP - 10}V${bottom}" stroke="${ratio === 1 ? "#1f2328" : "#d8dee4"}"/>`,
    text([xOf(ratio), bottom + 18], ratio === 1 ? "1× = Kvrocks" : `${ratio}×`, 'text-anchor="middle"'),
  ]);
  const labelledBar = (y: number, ratio: number, color: string): string[] => [
    bar([AXIS.left, y], xOf(ratio) - AXIS.left, color),
    text([xOf(ratio) + 5, y + 12], ratio.toFixed(1), 'stroke="#fff" stroke-width="5" paint-order="stroke"'),
  ];
  const rows = shapes.flatMap(({ about, write, read }, index) => {
    const y = TOP + index * ROW_HEIGHT;
    const [data = "", commands = ""] = about.split(": ");
    return [
      text([20, y + 12], data, 'font-weight="bold"'),
      text([20, y + 29], commands, 'fill="#59636e"'),
      ...labelledBar(y, write, WRITE_COLOR),
      ...labelledBar(y + 17, read, READ_COLOR),
    ];
  });
  const height = bottom + 34;
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" font-family="sans-serif" font-size="13" fill="#1f2328">`,
    '<rect width="100%" height="100%" rx="8" fill="#fff"/>',
    text(
      [20, 30],
      "Data larger than memory: a node's rate divided by that of Kvrocks",
      'font-size="16" font-weight="bold"',
    ),
    text([20, 58], "Longer is faster", 'fill="#59636e"'),
    bar([AXIS.left, 46], 15, WRITE_COLOR),
    text([AXIS.left + 21, 58], "writes"),
    bar([AXIS.left + 85, 46], 15, READ_COLOR),
    text([AXIS.left + 106, 58], "reads"),
    ...grid.flat(),
    ...rows,
    "</svg>\n",
  ].join("\n");
}
