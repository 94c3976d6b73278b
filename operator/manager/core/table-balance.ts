/**
 * The moves of one table, made on the planner's working copy. Pure.
 * Invariant: a move for evenness makes the table more even, or leaves it as even and makes the whole more so, and never crowds
 * a zone. So planning ends, and a cluster that is even is left alone.
 */

import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import { at, type Fleet, NO_NODE, type TableLayout } from "./move-layout.ts";
import { Ranking } from "./ranking.ts";

export interface PlannedMove {
  readonly table: TableId;
  /** So many slots from `slot` on: one, or all of a table that leads together. */
  readonly slot: number;
  readonly slotCount: number;
  readonly from: NodeId;
  /** Undefined: the replica is only removed. */
  readonly to: NodeId | undefined;
  readonly bytes: number;
  /** The declared state demands it. Other moves are for evenness. */
  readonly isNeeded: boolean;
}

/** What a table's plan had to leave out. */
export interface Shortfall {
  /** Replicas that must go and have no target, by their nodes. */
  readonly stuck: Map<number, number>;
  /** Nodes that were passed over, with the bytes that they had no room for. */
  readonly full: Map<number, number>;
}

/** Bytes and load are taken to be uncertain by these shares, so that their ups and downs move nothing back and forth. */
const HEAVY_SLACK = 0.25;
export const TOTAL_SLACK = 0.1;
/** A node that can give nothing to so many of a zone's emptiest nodes gives nothing to that zone. */
const MAX_TRIES = 8;

interface Giver {
  readonly cells: number[];
  /** Where the search for a replica goes on. */
  next: number;
  readonly zones: Ranking[];
}

export class TableBalance {
  readonly shortfall: Shortfall = { stuck: new Map(), full: new Map() };
  readonly #fleet: Fleet;
  readonly #layout: TableLayout;
  readonly #moves: PlannedMove[];
  readonly #allowed: readonly boolean[];
  readonly #loads: Float64Array;
  readonly #slacks: Float64Array;
  /** The nodes that may take replicas. */
  readonly #takers: readonly number[];
  /** For each cell that must move, where its move stands in the plan. Giving that another target costs no further move. */
  readonly #needed = new Map<number, number>();
  #ranked: Map<number, Ranking> | undefined;

  /** @param moves takes what is planned. */
  constructor(fleet: Fleet, layout: TableLayout, moves: PlannedMove[]) {
    this.#fleet = fleet;
    this.#layout = layout;
    this.#moves = moves;
    this.#allowed = layout.listAllowed();
    this.#takers = fleet.nodes.map((_, node) => node).filter((node) => this.#allowed[node] && fleet.isUp[node]);
    this.#loads = new Float64Array(fleet.nodes.length);
    this.#slacks = new Float64Array(fleet.nodes.length);
    for (let cell = 0; cell < layout.cells.length; cell++) this.#weigh(cell, 1);
  }

  /** Removes surplus replicas, and moves those that are on a wrong node or crowd a zone. */
  comply(): void {
    const { cells, width, unitCount, record } = this.#layout;
    const zoneCount = new Set(this.#takers.map((node) => this.#fleet.zones[node])).size;
    for (let unit = 0; unit < unitCount; unit++) {
      let count = 0;
      let isWrong = false;
      for (let cell = unit * width; cell < (unit + 1) * width; cell++) {
        if (cells[cell] === NO_NODE) continue;
        count++;
        isWrong ||= !this.#allowed[at(cells, cell)] || (zoneCount > 1 && this.#crowdOf(cell) > 0);
      }
      if (isWrong || count > record.table.replicas) this.#mend(unit, count - record.table.replicas);
    }
  }

  /** The fullest node gives to the emptiest, for as long as that gains something within the table, or over all tables. */
  even(within: "table" | "all"): void {
    const loads = this.#takers.map((node) => at(this.#loads, node));
    if (Math.max(...loads) - Math.min(...loads) < (within === "table" ? 2 : 1)) return;
    const givers: (Giver | undefined)[] = this.#fleet.nodes.map(() => undefined);
    const zones = [...this.#zones.values()];
    this.#layout.cells.forEach((node, cell) => {
      if (node === NO_NODE) return;
      givers[node] ??= { cells: [], next: 0, zones: [...zones] };
      givers[node].cells.push(cell);
    });
    if (this.#needed.size > 0)
      for (const giver of givers) giver?.cells.sort((a, b) => at(this.#layout.moved, b) - at(this.#layout.moved, a));
    const fullest = new Ranking(
      this.#takers.filter((node) => givers[node]),
      this.#compare,
    );
    for (let from = fullest.items.pop(); from !== undefined; from = fullest.items.pop()) {
      const found = this.#findGift(from, givers[from] as Giver, within);
      if (found === undefined) continue;
      if (givers[found.to]) fullest.remove(found.to);
      this.#move(found.cell, found.to, false);
      fullest.add(from);
    }
  }

  readonly #compare = (a: number, b: number): number => {
    const [loads, totals] = [this.#loads, this.#fleet.totals];
    return (loads[a] as number) - (loads[b] as number) || (totals[a] as number) - (totals[b] as number) || a - b;
  };

  /** The takers of each zone, the emptiest first. */
  get #zones(): ReadonlyMap<number, Ranking> {
    if (this.#ranked === undefined) {
      const zones = Map.groupBy(this.#takers, (node) => at(this.#fleet.zones, node));
      this.#ranked = new Map([...zones].map(([zone, nodes]) => [zone, new Ranking(nodes, this.#compare)]));
    }
    return this.#ranked;
  }

  #mend(unit: number, surplusCount: number): void {
    const { stuck } = this.shortfall;
    for (let left = surplusCount; left > 0; left--) this.#move(at(this.#worstFirst(unit), 0), NO_NODE, true);
    for (const cell of this.#worstFirst(unit)) {
      const from = at(this.#layout.cells, cell);
      const to = this.#findTarget(cell, this.#allowed[from] ? this.#crowdOf(cell) - 1 : this.#layout.width);
      if (to !== NO_NODE) this.#move(cell, to, true);
      else if (!this.#allowed[from]) stuck.set(from, (stuck.get(from) ?? 0) + this.#layout.slotsPerUnit);
    }
  }

  /** The unit's replicas, in the order in which they should go. */
  #worstFirst(unit: number): number[] {
    const { cells, width, slots } = this.#layout;
    const { replicas = [], leader } = slots[unit] ?? {};
    const own = replicas.map((_, i) => unit * width + i).filter((cell) => cells[cell] !== NO_NODE);
    const isWanted = (cell: number) => Number(this.#allowed[at(cells, cell)]);
    const isWhole = (cell: number) => Number(this.#fleet.isUp[at(cells, cell)] && !replicas[cell % width]?.isLearner);
    return own.sort(
      (a, b) =>
        isWanted(a) - isWanted(b) ||
        isWhole(a) - isWhole(b) ||
        this.#crowdOf(b) - this.#crowdOf(a) ||
        Number(a % width === leader) - Number(b % width === leader) ||
        this.#compare(at(cells, b), at(cells, a)),
    );
  }

  #crowdOf(cell: number): number {
    return this.#layout.countInZone(cell, at(this.#fleet.zones, at(this.#layout.cells, cell)));
  }

  /** The emptiest node of the zones that have fewest of the unit's other replicas, and no more than `maxCrowd`. */
  #findTarget(cell: number, maxCrowd: number): number {
    let best = NO_NODE;
    let bestCrowd = maxCrowd;
    for (const [zone, { items }] of this.#zones) {
      const crowd = this.#layout.countInZone(cell, zone);
      const to = crowd > bestCrowd ? undefined : items.find((node) => this.#takes(node, this.#layout.unitOf(cell)));
      if (to === undefined || (best !== NO_NODE && crowd === bestCrowd && this.#compare(to, best) > 0)) continue;
      best = to;
      bestCrowd = crowd;
    }
    return best;
  }

  #findGift(from: number, giver: Giver, within: "table" | "all"): { cell: number; to: number } | undefined {
    const { totals, rooms } = this.#fleet;
    giver.zones.sort((a, b) => this.#compare(at(b.items, 0), at(a.items, 0)));
    for (let zone = giver.zones.at(-1); zone !== undefined; giver.zones.pop(), zone = giver.zones.at(-1)) {
      let tries = 0;
      for (const to of zone.items) {
        const gap = at(this.#loads, from) - at(this.#loads, to) - at(this.#slacks, from) - (within === "table" ? 1 : 0);
        const totalGap = at(totals, from) - at(totals, to) - Math.max(1, TOTAL_SLACK * at(totals, from));
        const size = within === "table" ? Number.POSITIVE_INFINITY : totalGap;
        if (gap < 1 || size < 1 || tries === MAX_TRIES) break;
        const cell = this.#findCell(giver, to, { weight: gap - at(this.#slacks, to), size });
        if (cell !== undefined) return { cell, to };
        if (at(rooms, to) > 0) tries++;
      }
    }
    return undefined;
  }

  #findCell(giver: Giver, to: number, most: { readonly weight: number; readonly size: number }): number | undefined {
    const layout = this.#layout;
    for (let left = giver.cells.length; left > 0; left--) {
      const cell = at(giver.cells, giver.next++ % giver.cells.length);
      const unit = layout.unitOf(cell);
      if (layout.moved[cell] === 1 && !this.#mayRedirect(cell, to)) continue;
      if (layout.weightOf(unit) > most.weight || layout.sizeOf(unit) > most.size) continue;
      if (layout.countInZone(cell, at(this.#fleet.zones, to)) > this.#crowdOf(cell)) continue;
      if (!this.#fleet.view.isPinned(layout.record.table.id, unit) && this.#takes(to, unit)) return cell;
    }
    return undefined;
  }

  #mayRedirect(cell: number, to: number): boolean {
    const { id } = this.#fleet.node(to);
    return (
      this.#needed.has(cell) && !this.#layout.slots[this.#layout.unitOf(cell)]?.replicas.some(({ node }) => node === id)
    );
  }

  #takes(node: number, unit: number): boolean {
    const [fleet, layout] = [this.#fleet, this.#layout];
    if (layout.holds(unit, node) || fleet.view.isShunned(layout.record.table.id, unit, fleet.node(node).id))
      return false;
    if (layout.bytesOf(unit) < at(fleet.rooms, node)) return true;
    this.shortfall.full.set(node, layout.bytesOf(unit));
    return false;
  }

  #move(cell: number, to: number, isNeeded: boolean): void {
    const [fleet, layout] = [this.#fleet, this.#layout];
    const slot = layout.unitOf(cell);
    const from = fleet.node(at(layout.cells, cell)).id;
    const [target, bytes] = to === NO_NODE ? [undefined, 0] : [fleet.node(to).id, layout.bytesOf(slot)];
    const place = this.#needed.get(cell) ?? this.#moves.length;
    const earlier = this.#moves[place];
    const table = layout.record.table.id;
    this.#moves[place] = earlier
      ? { ...earlier, to: target }
      : { table, slot, slotCount: layout.slotsPerUnit, from, to: target, bytes, isNeeded };
    if (isNeeded) this.#needed.set(cell, place);
    else this.#needed.delete(cell);
    this.#count(cell, -1);
    layout.cells[cell] = to;
    layout.moved[cell] = 1;
    if (to === NO_NODE) return;
    this.#count(cell, 1);
    fleet.rooms[to] = at(fleet.rooms, to) - bytes;
  }

  #count(cell: number, sign: 1 | -1): void {
    const { zones, totals } = this.#fleet;
    const node = at(this.#layout.cells, cell);
    const zone = this.#zones.get(at(zones, node));
    const isRanked = zone?.remove(node);
    this.#weigh(cell, sign);
    totals[node] = at(totals, node) + sign * this.#layout.sizeOf(this.#layout.unitOf(cell));
    if (isRanked) zone?.add(node);
  }

  #weigh(cell: number, sign: 1 | -1): void {
    const node = at(this.#layout.cells, cell);
    if (node === NO_NODE) return;
    const weight = this.#layout.weightOf(this.#layout.unitOf(cell));
    this.#loads[node] = at(this.#loads, node) + sign * weight;
    this.#slacks[node] = at(this.#slacks, node) + sign * HEAVY_SLACK * (weight - 1);
  }
}
