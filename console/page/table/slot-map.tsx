/**
 * The map that shows which node leads or follows each slot of a table. For a large table, each column covers a range of slots
 * until the user zooms in. The selected slot, the zoom and the coloring are stored in the URL.
 */

import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import type { NodeView, SlotMap } from "../../api/views.ts";
import { countOf, formatBytes, formatEntries, formatRate } from "../core/format.ts";
import { indexParam } from "../core/route.ts";
import { buildGrid, columnOf, type SlotGrid, slotsOfColumn, stepSlot, visibleRange } from "../core/slot-grid.ts";
import { Card, Segments } from "../parts/elements.tsx";
import { useWidth } from "../parts/width.ts";
import { route, setParams } from "../state/location.ts";
import { scheme } from "../state/theme.ts";
import { paintSlots, sizesOf } from "./paint-slots.ts";
import { describeRange, nameRange, SlotDetails } from "./slot-details.tsx";
import { LaneLabels, SlotAxis, SlotLegend } from "./slot-legend.tsx";

/** A zoom level that is high enough to show single slots in any table. */
const FULL_ZOOM = 9;
const WIDE_PIXELS = 860;
const NARROW_PIXELS = 380;

const MEASURES = {
  size: { label: "Size", field: "bytes", format: formatBytes },
  load: { label: "Load", field: "opsPerSecond", format: formatRate },
  lag: { label: "Lag", field: "lagEntries", format: formatEntries },
} as const;
const MEASURE_NAMES = ["size", "load", "lag"] as const;

/** Selects a slot, and brings the map into view. */
export function openSlot(slot: number): void {
  setParams({ slot: `${slot}`, zoom: `${FULL_ZOOM}` });
  document.querySelector<HTMLElement>(".slot-canvas")?.focus();
}

function countColumns(width: number): number {
  return width >= WIDE_PIXELS ? 128 : width >= NARROW_PIXELS ? 64 : 32;
}

export function SlotMapCard({ map, nodes }: { map: SlotMap; nodes: readonly NodeView[] }) {
  const { params } = route.value;
  const [ref, width] = useWidth();
  const [pointed, setPointed] = useState<number | null>(null);
  const slotCount = map.state.length;
  const measure = MEASURE_NAMES.find((name) => name === params.color) ?? "size";
  const { field, format } = MEASURES[measure];
  const slot = indexParam(params.slot, slotCount);
  const zoom = indexParam(params.zoom, FULL_ZOOM + 1) ?? 0;
  const viewport = { slotCount, maxColumns: countColumns(width), zoom, slot: slot ?? 0 };
  const { first, end } = visibleRange(viewport);
  const grid = useMemo(() => buildGrid(map, map[field], viewport), [map, field, first, end, viewport.maxColumns]);
  const selected = slot === null ? null : columnOf(grid, slot);
  const column = pointed !== null && pointed < grid.states.length ? pointed : selected;
  const isZoomed = end - first < slotCount;
  const scale = grid.slotsPerColumn > 1 ? `, ${grid.slotsPerColumn} in each column. Select a column to zoom in.` : "";
  const tools = (
    <>
      {isZoomed && (
        <button type="button" class="button small" onClick={() => setParams({ zoom: "" })}>
          Show all slots
        </button>
      )}
      {slotCount > 64 && <SlotFinder slotCount={slotCount} />}
      <Segments
        label="Color by"
        value={measure}
        options={MEASURE_NAMES.map((value) => ({ value, label: MEASURES[value].label }))}
        onChange={(color) => setParams({ color })}
      />
    </>
  );
  const note = (isZoomed ? `${first}–${end - 1} of ` : "") + countOf(slotCount, "slot") + scale;
  return (
    <Card title="Slots" note={note} tools={tools}>
      <div class="slot-map">
        <LaneLabels grid={grid} nodes={nodes} />
        <div ref={ref}>
          <SlotCanvas {...{ map, grid, width, slot, zoom, column }} onPoint={setPointed} />
          <SlotAxis grid={grid} width={width} />
        </div>
      </div>
      <SlotLegend grid={grid} measure={measure} format={format} />
      <SlotDetails map={map} range={column === null ? grid.range : slotsOfColumn(grid, column)} onOpen={openSlot} />
    </Card>
  );
}

function SlotFinder({ slotCount }: { slotCount: number }) {
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    openSlot(Number(new FormData(event.currentTarget as HTMLFormElement).get("slot")));
  };
  return (
    <form class="slot-finder" onSubmit={onSubmit}>
      <input
        type="number"
        name="slot"
        min={0}
        max={slotCount - 1}
        required
        aria-label="Go to slot"
        placeholder="Go to slot"
      />
    </form>
  );
}

interface CanvasProps {
  readonly map: SlotMap;
  readonly grid: SlotGrid;
  readonly width: number;
  readonly slot: number | null;
  readonly zoom: number;
  /** The highlighted column: the column under the pointer, or else the selected column. */
  readonly column: number | null;
  readonly onPoint: (column: number | null) => void;
}

/** The slot map's canvas. Screen readers see it as a slider over the slots, whose value describes the selected column. */
function SlotCanvas({ map, grid, width, slot, zoom, column, onPoint }: CanvasProps) {
  const canvas = useRef<HTMLCanvasElement>(null);
  useEffect(() => {
    if (canvas.current) paintSlots(canvas.current, grid, width);
  }, [grid, width, scheme.value]);
  const [columns, slotCount, current] = [grid.states.length, map.state.length, slot ?? grid.range.first];
  const choose = (chosen: number) => {
    onPoint(null);
    setParams({ slot: `${chosen}`, ...(grid.slotsPerColumn > 1 ? { zoom: `${zoom + 1}` } : {}) });
  };
  const columnAt = ({ clientX }: MouseEvent) => {
    const left = canvas.current?.getBoundingClientRect().left ?? 0;
    return Math.min(Math.max(Math.floor(((clientX - left) / width) * columns), 0), columns - 1);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.altKey || event.ctrlKey || event.metaKey) return;
    const next = stepSlot(event.key, current, { slotCount, slotsPerColumn: grid.slotsPerColumn });
    if (next !== null) setParams({ slot: `${slot === null && event.key.startsWith("Arrow") ? current : next}` });
    else if (event.key === "Enter" || event.key === " ") choose(current);
    else if (event.key === "Escape")
      setParams(grid.range.end - grid.range.first < slotCount ? { zoom: "" } : { slot: "", zoom: "" });
    else return;
    onPoint(null);
    event.preventDefault();
  };
  const range = slotsOfColumn(grid, columnOf(grid, current));
  const facts = describeRange(map, range).map(([name, value]) => `${name} ${[value].flat().join(", ")}`);
  const spoken = [nameRange(range), ...facts].join(". ");
  return (
    <div
      class={grid.slotsPerColumn > 1 ? "slot-canvas zoomable" : "slot-canvas"}
      role="slider"
      tabIndex={0}
      aria-label="Slot map. Arrow keys select, Enter zooms in, and Escape zooms out."
      aria-valuemin={0}
      aria-valuemax={slotCount - 1}
      aria-valuenow={current}
      aria-valuetext={spoken}
      onKeyDown={onKeyDown}
      onPointerMove={(event) => onPoint(columnAt(event))}
      onPointerLeave={() => onPoint(null)}
      onClick={(event) => choose(slotsOfColumn(grid, columnAt(event)).first)}
    >
      <canvas ref={canvas} style={{ height: `${sizesOf(grid).total}px` }} />
      {column !== null && (
        <span class="slot-cursor" style={{ left: `${(column / columns) * 100}%`, width: `${100 / columns}%` }} />
      )}
    </div>
  );
}
