/** The details panel for a slot or a range of slots: state, size, load, lag and nodes. */

import type { SlotMap } from "../../api/views.ts";
import { formatBytes, formatEntries, formatRate, formatWhole } from "../core/format.ts";
import { countStates, type SlotRange, summarizeFigures } from "../core/slot-grid.ts";
import { Fact } from "../parts/elements.tsx";
import { NodeLinks } from "../parts/node-link.tsx";

const NAMED_LEADERS = 3;

export function nameRange({ first, end }: SlotRange): string {
  return end - first === 1 ? `Slot ${first}` : `Slots ${first}–${end - 1}`;
}

/** One line of the details panel. If the value is an array, it holds node names. */
type RangeFact = [name: string, value: string | readonly string[]];

/** Returns the facts about a range of slots, for the details panel and for screen readers. */
export function describeRange(map: SlotMap, range: SlotRange): RangeFact[] {
  const isOne = range.end - range.first === 1;
  const states = Object.entries(countStates(map, range)).filter(([, count]) => count > 0);
  const lag = formatEntries(summarizeFigures(map.lagEntries, range).highest);
  const leaders = [...new Set(map.leader.slice(range.first, range.end))].flatMap((index) => map.nodes[index] ?? []);
  const followers = (map.followers[range.first] ?? []).flatMap((index) => map.nodes[index] ?? []);
  const orNone = (names: readonly string[]) => (names.length === 0 ? "none" : names);
  const facts: RangeFact[] = [
    ["State", states.map(([state, count]) => (isOne ? state : `${formatWhole(count)} ${state}`)).join(", ")],
    ["Size", formatBytes(summarizeFigures(map.bytes, range).total)],
    ["Load", formatRate(summarizeFigures(map.opsPerSecond, range).total)],
    [isOne ? "Lag" : "Highest lag", lag],
    [isOne ? "Leader" : "Leaders", leaders.length > NAMED_LEADERS ? `${leaders.length} nodes` : orNone(leaders.sort())],
  ];
  return isOne ? [...facts, ["Followers", orNone(followers)]] : facts;
}

export function SlotDetails({
  map,
  range,
  onOpen,
}: {
  map: SlotMap;
  range: SlotRange;
  onOpen: (slot: number) => void;
}) {
  const top = (name: string, figures: readonly number[]) => {
    const summary = range.end - range.first === 1 ? null : summarizeFigures(figures, range);
    if (summary === null || summary.highest === 0) return null;
    return (
      <Fact name={name}>
        <button type="button" class="link" onClick={() => onOpen(summary.slot)}>
          slot {summary.slot}
        </button>
      </Fact>
    );
  };
  return (
    <section class="slot-details" aria-label="Slot details">
      <h3>{nameRange(range)}</h3>
      <dl class="facts">
        {describeRange(map, range).map(([name, value]) => (
          <Fact key={name} name={name}>
            {typeof value === "string" ? value : <NodeLinks names={value} />}
          </Fact>
        ))}
        {top("Largest", map.bytes)}
        {top("Busiest", map.opsPerSecond)}
      </dl>
    </section>
  );
}
