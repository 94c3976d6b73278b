/**
 * Lays out a table's slots as a grid of bounded size. Each node has a horizontal lane, and each column covers a range of slots.
 * A cell shows the highest figure of its slots, and a column shows their worst state. Averages would hide a single bad slot.
 */

import type { SlotMap, SlotState } from "../../api/views.ts";

export const SHADES = 6;
/** Marks an empty cell. In a node's leader row, the node leads none of that column's slots. In its follower row, it follows none. */
export const EMPTY = -1;

const BADNESS: Readonly<Record<SlotState, number>> = { ok: 0, moving: 1, degraded: 2, offline: 3 };

/** The slots from `first` up to, but not including, `end`. */
export interface SlotRange {
  readonly first: number;
  readonly end: number;
}

export interface Lane {
  readonly node: string;
  /**
   * The node's two rows of cells, indexed by column. A `leader` cell has the highest figure of that column's slots that the node
   * leads, or EMPTY. A `follower` cell has the same for the slots that it follows.
   */
  readonly leader: number[];
  readonly follower: number[];
  /** `leads` and `follows` count slots in the whole table, not only in the visible range. */
  leads: number;
  follows: number;
}

export interface SlotGrid {
  readonly range: SlotRange;
  readonly slotsPerColumn: number;
  readonly states: readonly SlotState[];
  /** The grid's horizontal bands, one for each node that has a replica of the table. */
  readonly lanes: readonly Lane[];
  /**
   * The figure at the top of the color scale.
   * It is the maximum over all slots, visible or not, so zooming does not change the scale.
   */
  readonly highest: number;
}

export interface Viewport {
  readonly slotCount: number;
  readonly maxColumns: number;
  /** How many times the user has zoomed in towards `slot`. */
  readonly zoom: number;
  readonly slot: number;
}

/**
 * Returns how many slots each column must cover, so that at most `maxColumns` are needed.
 * The result is a power of two, so that column boundaries line up across zoom levels.
 */
function slotsPerColumnOf(slotCount: number, maxColumns: number): number {
  return 2 ** Math.max(0, Math.ceil(Math.log2(slotCount / maxColumns)));
}

/**
 * Returns the range of slots that is visible at the given zoom level.
 * Each level narrows the view to a smaller block that contains `slot`.
 */
export function visibleRange({ slotCount, maxColumns, zoom, slot }: Viewport): SlotRange {
  let range = { first: 0, end: slotCount };
  for (let level = 0; level < zoom && range.end - range.first > maxColumns; level++) {
    const size = Math.max(slotsPerColumnOf(range.end - range.first, maxColumns), maxColumns / 2);
    const first = Math.floor(slot / size) * size;
    range = { first, end: Math.min(first + size, slotCount) };
  }
  return range;
}

/** @param figures the value that shades each slot, indexed by slot. */
export function buildGrid(map: SlotMap, figures: readonly number[], viewport: Viewport): SlotGrid {
  const range = visibleRange(viewport);
  const slotsPerColumn = slotsPerColumnOf(range.end - range.first, viewport.maxColumns);
  const columns = Math.ceil((range.end - range.first) / slotsPerColumn);
  const cells = () => new Array<number>(columns).fill(EMPTY);
  const lanes = map.nodes.map((node): Lane => ({ node, leader: cells(), follower: cells(), leads: 0, follows: 0 }));
  const states = new Array<SlotState>(columns).fill("ok");
  let highest = 0;
  for (const [slot, state] of map.state.entries()) {
    const figure = figures[slot] ?? 0;
    const column = slot >= range.first && slot < range.end ? Math.floor((slot - range.first) / slotsPerColumn) : -1;
    const raise = (row: number[]) => {
      if (column >= 0) row[column] = Math.max(row[column] ?? EMPTY, figure);
    };
    highest = Math.max(highest, figure);
    if (column >= 0 && BADNESS[state] > BADNESS[states[column] ?? "ok"]) states[column] = state;
    const leader = lanes[map.leader[slot] ?? -1];
    if (leader) {
      leader.leads++;
      raise(leader.leader);
    }
    for (const index of map.followers[slot] ?? []) {
      const follower = lanes[index];
      if (!follower) continue;
      follower.follows++;
      raise(follower.follower);
    }
  }
  return { range, slotsPerColumn, states, highest, lanes: lanes.filter((lane) => lane.leads + lane.follows > 0) };
}

export function columnOf(grid: SlotGrid, slot: number): number {
  return Math.floor((slot - grid.range.first) / grid.slotsPerColumn);
}

export function slotsOfColumn(grid: SlotGrid, column: number): SlotRange {
  const first = grid.range.first + column * grid.slotsPerColumn;
  return { first, end: Math.min(first + grid.slotsPerColumn, grid.range.end) };
}

/** Maps a figure linearly to a shade from 0 to SHADES - 1. */
export function shadeOf(figure: number, highest: number): number {
  return highest <= 0 ? 0 : Math.min(SHADES - 1, Math.floor((figure / highest) * SHADES));
}

export interface FigureSummary {
  readonly total: number;
  readonly highest: number;
  /** The first slot that has the highest figure. */
  readonly slot: number;
}

export function summarizeFigures(figures: readonly number[], { first, end }: SlotRange): FigureSummary {
  let [total, highest, slot] = [0, 0, first];
  for (let at = first; at < end; at++) {
    const figure = figures[at] ?? 0;
    total += figure;
    if (figure > highest) [highest, slot] = [figure, at];
  }
  return { total, highest, slot };
}

export function countStates(map: SlotMap, { first, end }: SlotRange): Record<SlotState, number> {
  const counts = { offline: 0, degraded: 0, moving: 0, ok: 0 };
  for (const state of map.state.slice(first, end)) counts[state]++;
  return counts;
}

/**
 * Returns the slot that a key press selects, starting from `slot`. That slot may be outside the view.
 * Returns null if `key` is not a navigation key.
 */
export function stepSlot(
  key: string,
  slot: number,
  scale: { slotCount: number; slotsPerColumn: number },
): number | null {
  const columns = { ArrowLeft: -1, ArrowDown: -1, ArrowRight: 1, ArrowUp: 1, PageDown: -8, PageUp: 8 }[key];
  if (key === "Home") return 0;
  if (key === "End") return scale.slotCount - 1;
  if (typeof columns !== "number") return null;
  return Math.min(Math.max(slot + columns * scale.slotsPerColumn, 0), scale.slotCount - 1);
}
