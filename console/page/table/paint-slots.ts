/** Paints a grid of slots on a canvas: a row of marks for the states, and two rows of cells for each node. */

import type { SlotState } from "../../api/views.ts";
import { EMPTY, SHADES, type SlotGrid, shadeOf } from "../core/slot-grid.ts";
import { colorOf } from "../state/theme.ts";

const COMPACT_FROM_LANES = 9;

/** The heights of the slot map's rows, in CSS pixels. The canvas and the labels beside it share them, so that they line up. */
export interface LaneSizes {
  readonly marks: number;
  readonly leader: number;
  readonly follower: number;
  readonly lane: number;
  readonly total: number;
}

export function sizesOf(grid: SlotGrid): LaneSizes {
  const [marks, leader, follower, gap] = grid.lanes.length < COMPACT_FROM_LANES ? [22, 26, 18, 12] : [22, 17, 15, 6];
  const lane = leader + follower + gap;
  return { marks, leader, follower, lane, total: marks + grid.lanes.length * lane - gap };
}

/** The mark of each slot state, as an SVG path in a box of 10 by 10. The legend draws the same shapes. */
export const MARKS: Readonly<Record<Exclude<SlotState, "ok">, { readonly path: string; readonly color: string }>> = {
  offline: { path: "M2 0l3 3 3-3 2 2-3 3 3 3-2 2-3-3-3 3-2-2 3-3-3-3z", color: "error" },
  degraded: { path: "M5 0l5 10H0z", color: "warning-fill" },
  moving: { path: "M5 0l5 5-5 5-5-5z", color: "violet" },
};

export function paintSlots(canvas: HTMLCanvasElement, grid: SlotGrid, width: number): void {
  const sizes = sizesOf(grid);
  const scaled = (length: number) => Math.round(length * devicePixelRatio);
  [canvas.width, canvas.height] = [scaled(width), scaled(sizes.total)];
  const context = canvas.getContext("2d");
  if (context === null || width === 0) return;
  const shades = Array.from({ length: SHADES }, (_, shade) => colorOf(`shade-${shade}`));
  const empty = colorOf("sunken");
  const pitch = width / grid.states.length;
  const gap = pitch > 14 ? 2 : 1;
  const paintRow = (figures: readonly number[], top: number, height: number) => {
    for (const [column, figure] of figures.entries()) {
      const left = scaled(column * pitch);
      context.fillStyle = figure === EMPTY ? empty : (shades[shadeOf(figure, grid.highest)] ?? empty);
      context.beginPath();
      context.roundRect(
        left,
        scaled(top),
        scaled((column + 1) * pitch) - left - scaled(gap),
        scaled(height - 2),
        scaled(gap * 1.5),
      );
      context.fill();
    }
  };
  for (const [index, lane] of grid.lanes.entries()) {
    const top = sizes.marks + index * sizes.lane;
    paintRow(lane.leader, top, sizes.leader);
    paintRow(lane.follower, top + sizes.leader, sizes.follower);
  }
  const size = Math.min(10, pitch - 0.5);
  for (const [state, { path, color }] of Object.entries(MARKS)) {
    const shape = new Path2D(path);
    context.fillStyle = colorOf(color);
    for (const [column, worst] of grid.states.entries()) {
      if (worst !== state) continue;
      const scale = (size / 10) * devicePixelRatio;
      context.setTransform(
        scale,
        0,
        0,
        scale,
        scaled((column + 0.5) * pitch - (size + gap) / 2),
        scaled((sizes.marks - size) / 2),
      );
      context.fill(shape);
    }
  }
}
