/** The components around the slot map's canvas: the node names, the axis with slot numbers, and the legend. */

import type { NodeView } from "../../api/views.ts";
import { capitalize, formatWhole } from "../core/format.ts";
import { CONDITION_LEVELS } from "../core/node-levels.ts";
import { SHADES, type SlotGrid, slotsOfColumn } from "../core/slot-grid.ts";
import { Badge } from "../parts/elements.tsx";
import { NodeLink } from "../parts/node-link.tsx";
import { MARKS, sizesOf } from "./paint-slots.ts";

export function LaneLabels({ grid, nodes }: { grid: SlotGrid; nodes: readonly NodeView[] }) {
  const sizes = sizesOf(grid);
  const byName = new Map(nodes.map((node) => [node.name, node]));
  const rows = `${sizes.leader - 2}px ${sizes.follower + 2}px`;
  return (
    <ul class="lanes" style={{ paddingTop: `${sizes.marks}px`, height: `${sizes.total}px` }}>
      {grid.lanes.map(({ node, leads, follows }) => {
        const { condition = "unknown", zone = null } = byName.get(node) ?? {};
        const isUnhealthy = condition === "down" || condition === "busy";
        return (
          <li key={node} style={{ height: `${sizes.lane}px`, gridTemplateRows: rows }}>
            <span class="strong">
              <NodeLink name={node} />
            </span>
            <span class="role">leads {formatWhole(leads)}</span>
            {isUnhealthy ? (
              <Badge level={CONDITION_LEVELS[condition]} text={condition} />
            ) : (
              <span class="muted">{zone !== null && `zone ${zone}`}</span>
            )}
            <span class="role muted">follows {formatWhole(follows)}</span>
          </li>
        );
      })}
    </ul>
  );
}

export function SlotAxis({ grid, width }: { grid: SlotGrid; width: number }) {
  const columns = grid.states.length;
  const labelWidth = 14 + 8 * `${grid.range.end}`.length;
  const every = 2 ** Math.max(0, Math.ceil(Math.log2((labelWidth * columns) / Math.max(1, width))));
  const step = grid.slotsPerColumn > 1 ? Math.max(every, 8) : every;
  // The last label is left out if too few columns remain for it.
  const hasRoom = (column: number) => ((columns - column) / columns) * width >= labelWidth - 8;
  const labelled = grid.states.map((_, column) => column).filter((column) => column % step === 0 && hasRoom(column));
  return (
    <div class={step === 1 ? "slot-axis centered" : "slot-axis"} aria-hidden="true">
      {labelled.map((column) => (
        <span key={column} style={{ width: `${(Math.min(step, columns - column) / columns) * 100}%` }}>
          {slotsOfColumn(grid, column).first}
        </span>
      ))}
    </div>
  );
}

export function SlotLegend({
  grid,
  measure,
  format,
}: {
  grid: SlotGrid;
  measure: string;
  format: (value: number) => string;
}) {
  const name = grid.slotsPerColumn > 1 ? `Highest ${measure} of a slot` : capitalize(measure);
  return (
    <div class="legend muted">
      <span>
        {name}: 0
        <span class="ramp" aria-hidden="true">
          {Array.from({ length: SHADES }, (_, shade) => (
            <i key={shade} style={{ background: `var(--shade-${shade})` }} />
          ))}
        </span>
        {format(grid.highest)}
      </span>
      <span>
        <i class="vacant" />
        Not on this node
      </span>
      {Object.entries(MARKS).map(([state, { path, color }]) => (
        <span key={state}>
          <svg viewBox="0 0 10 10" aria-hidden="true" style={{ fill: `var(--${color})` }}>
            <path d={path} />
          </svg>
          {capitalize(state)}
        </span>
      ))}
      <span class="keys wide-only">
        <kbd>←</kbd>
        <kbd>→</kbd> select
        {grid.slotsPerColumn > 1 && (
          <>
            <kbd>Enter</kbd> zoom in
          </>
        )}
      </span>
    </div>
  );
}
