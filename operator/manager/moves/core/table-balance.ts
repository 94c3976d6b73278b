/**
 * Plans the moves of one table, on the planner's working copy of the placement. Pure.
 *
 * Every move for balance follows these rules, so planning terminates, and a balanced cluster is left alone:
 * - It improves the balance of this table, or of the whole cluster.
 * - It never worsens the balance of this table.
 * - It never spreads a slot's replicas worse over machines and zones (`colocationCost` in locations.ts).
 */

import type { NodeId, TableId } from "../../../../node/meta/ids.ts";
import { SHARED_MACHINE_COST } from "../../core/locations.ts";
import { at, type Fleet, NO_NODE, type TableLayout } from "./move-layout.ts";
import { compareHoldings, type Holdings, Ranking } from "./ranking.ts";

export interface PlannedMove {
  readonly table: TableId;
  /** The first of the `slotCount` slots that move. A move covers one slot, or all slots of a `Together` table. */
  readonly slot: number;
  readonly slotCount: number;
  readonly from: NodeId;
  /** The target node. Undefined if the replica is only removed. */
  readonly to: NodeId | undefined;
  readonly bytes: number;
  /** Whether the desired state requires the move. Other moves only improve the balance. */
  readonly isNeeded: boolean;
  /** Whether the move is needed only because the replica shares a machine or a zone with another replica. */
  readonly isSeparating?: boolean;
  /**
   * Whether the move's purpose is to balance the nodes' total load over all tables.
   * Such a move helps only if all earlier moves of the plan are made.
   */
  readonly isForTotals?: boolean;
}

/** The required changes that could not be planned for a table. */
export interface Shortfall {
  /** For each node, the number of replicas that must move off it but have no target. */
  readonly stuck: Map<number, number>;
  /** The nodes that were skipped as targets for lack of disk space, with the bytes that did not fit. */
  readonly full: Map<number, number>;
  /** The number of slots that lack a replica because no node has room for it. */
  lackingCount: number;
}

/** The tolerance on a node's total load, as a fraction. It keeps fluctuations from moving replicas back and forth. */
export const TOTAL_SLACK = 0.1;
/** How many of a failure domain's emptiest nodes are tried as targets before the whole domain is skipped. */
const MAX_TRIES = 8;

const ANY_COST = Number.POSITIVE_INFINITY;

type Scope = "table" | "all";

interface Limits {
  readonly from: number;
  readonly weight: number;
  readonly size: number;
}

interface Transfer {
  readonly cell: number;
  readonly to: number;
}

/**
 * For each node, a circular linked list of its replicas, as indexes into `TableLayout.cells`.
 * The lists let each search for a replica to move resume where the previous search stopped.
 */
interface Rings {
  /** For each node, the replica that was visited last, as an index into `TableLayout.cells`, or −1. */
  readonly last: Int32Array;
  /** Links each replica to the next replica on the same node. Replicas are identified by their index in `TableLayout.cells`. */
  readonly next: Int32Array;
}

export class TableBalance {
  readonly shortfall: Shortfall = { stuck: new Map(), full: new Map(), lackingCount: 0 };
  readonly #fleet: Fleet;
  readonly #layout: TableLayout;
  readonly #moves: PlannedMove[];
  readonly #allowed: readonly boolean[];
  readonly #loads: Float64Array;
  readonly #slacks: Float64Array;
  /** The nodes that may take replicas. */
  readonly #takers: readonly number[];
  /**
   * The mandatory moves that are already planned, as a map from a replica's index in `TableLayout.cells` to an index in `#moves`.
   * If balancing wants to move the same replica, it changes the target of that move instead of adding a second move.
   */
  readonly #needed = new Map<number, number>();
  readonly #holdings: Holdings;
  #ranked: (Ranking | undefined)[] | undefined;

  /** @param moves the list to which planned moves are appended. */
  constructor(fleet: Fleet, layout: TableLayout, moves: PlannedMove[]) {
    this.#fleet = fleet;
    this.#layout = layout;
    this.#moves = moves;
    this.#allowed = layout.listAllowed();
    this.#takers = fleet.nodes.map((_, node) => node).filter((node) => this.#allowed[node] && fleet.isUp[node]);
    this.#loads = new Float64Array(fleet.nodes.length);
    this.#holdings = { loads: this.#loads, totals: fleet.totals };
    this.#slacks = new Float64Array(fleet.nodes.length);
    for (let cell = 0; cell < layout.cells.length; cell++) this.#weigh(cell, 1);
  }

  /**
   * Plans the changes that the desired state requires. Surplus replicas are removed. A replica is moved if:
   * - its node is not allowed to hold the table,
   * - it shares a machine or zone with another replica of its slot, or
   * - it does not fit on its node's disk.
   */
  comply(): void {
    const { cells, width, unitCount, record } = this.#layout;
    const { ofNode } = this.#fleet.domains;
    const hasChoice = this.#takers.some((node) => ofNode[node] !== ofNode[this.#takers[0] as number]);
    const zones = this.#fleet.domains.onePerZone(this.#takers);
    const short: number[] = [];
    for (let unit = 0; unit < unitCount; unit++) {
      let count = 0;
      let isWrong = false;
      for (let cell = unit * width; cell < (unit + 1) * width; cell++) {
        if (cells[cell] === NO_NODE) continue;
        count++;
        isWrong ||= !this.#allowed[at(cells, cell)] || (hasChoice && this.#mayGetCheaper(cell, zones));
      }
      if (isWrong || count > record.table.replicas) this.#fixUnit(unit, count - record.table.replicas);
      if (count < record.table.replicas) short.push(unit);
    }
    const lacking = new Set(this.#moveOverflows());
    // If no node can take the first slot that lacks a replica, report all such slots as blocked.
    // One check is enough: placement.ts has already added every replica that fits somewhere, so the rest have the same blocker.
    const [first] = short;
    if (first !== undefined && !this.#takers.some((node) => this.#takes(node, first)))
      for (const unit of short) lacking.add(unit);
    this.shortfall.lackingCount = lacking.size * this.#layout.slotsPerUnit;
  }

  /**
   * Moves newly added replicas that do not fit on their node's disk.
   * Returns the numbers of the slots that fit on no other node either. A `Together` table counts as one slot.
   */
  #moveOverflows(): number[] {
    const { cells, width, moved, record, slotsPerUnit } = this.#layout;
    const left = new Set<number>();
    for (const { slot, node } of this.#fleet.view.overflowsOf(record.table.id)) {
      const unit = Math.floor(slot / slotsPerUnit);
      const from = this.#fleet.numbers.get(node) ?? NO_NODE;
      const cell = unit * width + cells.subarray(unit * width, (unit + 1) * width).indexOf(from);
      if (cell < unit * width || moved[cell] === 1 || left.has(unit)) continue;
      const to = this.#findTarget(cell, ANY_COST);
      if (to !== NO_NODE) this.#move(cell, to, "need");
      else {
        this.shortfall.full.set(from, this.#layout.diskBytesOf(unit));
        left.add(unit);
      }
    }
    return [...left];
  }

  /**
   * Moves replicas from the fullest node to the emptiest, for as long as that improves the balance.
   * @param within whether to even out the nodes' shares of this table, or their totals over all tables.
   */
  even(within: Scope): void {
    const loads = this.#loads;
    const leastGap = within === "table" ? 2 : 1;
    const least = this.#takers.reduce((load, node) => Math.min(load, at(loads, node)), Number.POSITIVE_INFINITY);
    const givers = this.#takers.filter((node) => at(loads, node) - least >= leastGap);
    if (givers.length === 0) return;
    const rings = this.#makeRings();
    const fullest = new Ranking(givers, this.#holdings, "fullest");
    const refused = new Map<number, Ranking[]>();
    for (let from = fullest.first; from !== undefined; from = fullest.first) {
      const domain = this.#emptiestDomain(refused.get(from));
      const isHopeless = domain === undefined || this.#limitsOf(from, domain.first as number, within) === undefined;
      if (isHopeless && !refused.has(from) && this.#slacks[from] === 0 && within === "table") return;
      const transfer = isHopeless ? undefined : this.#findTransfer(from, domain, { rings, within });
      if (transfer !== undefined) {
        fullest.remove(transfer.to);
        this.#move(transfer.cell, transfer.to, within);
        fullest.update(from);
      } else if (isHopeless) fullest.remove(from);
      else refused.set(from, [domain, ...(refused.get(from) ?? [])]);
    }
  }

  #compare(a: number, b: number): number {
    return compareHoldings(this.#holdings, a, b);
  }

  /** For each failure domain, the nodes that may take replicas, emptiest first. */
  get #domains(): readonly (Ranking | undefined)[] {
    if (this.#ranked === undefined) {
      const domains: number[][] = [];
      for (const node of this.#takers) {
        domains[at(this.#fleet.domains.ofNode, node)] ??= [];
        domains[at(this.#fleet.domains.ofNode, node)]?.push(node);
      }
      this.#ranked = Array.from(domains, (nodes) => nodes && new Ranking(nodes, this.#holdings, "emptiest"));
    }
    return this.#ranked;
  }

  #emptiestDomain(without: readonly Ranking[] | undefined): Ranking | undefined {
    let best: Ranking | undefined;
    for (const domain of this.#domains) {
      if (domain === undefined || without?.includes(domain)) continue;
      if (best === undefined || this.#compare(domain.first as number, best.first as number) < 0) best = domain;
    }
    return best;
  }

  /**
   * Builds a circular list of each node's replicas, from which balancing picks the replicas to move.
   * Replicas that already have a planned move come first, because redirecting that move costs no extra copy.
   */
  #makeRings(): Rings {
    const { cells, moved } = this.#layout;
    const last = new Int32Array(this.#loads.length).fill(-1);
    const next = new Int32Array(cells.length);
    for (let cell = 0; cell < cells.length; cell++) {
      const node = at(cells, cell);
      if (node === NO_NODE) continue;
      const end = at(last, node);
      next[cell] = end < 0 ? cell : at(next, end);
      if (end >= 0) next[end] = cell;
      if (end < 0 || moved[cell] === 0) last[node] = cell;
    }
    return { last, next };
  }

  #fixUnit(unit: number, surplusCount: number): void {
    const { stuck } = this.shortfall;
    for (let left = surplusCount; left > 0; left--)
      this.#move(this.#worstFirst(unit, true)[0] as number, NO_NODE, "need");
    for (const cell of this.#worstFirst(unit)) {
      const from = at(this.#layout.cells, cell);
      const to = this.#findTarget(cell, this.#allowed[from] ? this.#costOf(cell) - 1 : ANY_COST);
      if (to !== NO_NODE) this.#move(cell, to, this.#allowed[from] ? "separate" : "need");
      else if (!this.#allowed[from]) stuck.set(from, (stuck.get(from) ?? 0) + this.#layout.slotsPerUnit);
    }
  }

  /**
   * Ranks the replicas of a slot or `Together` table, starting with the best candidate for a move or removal.
   * Returns them as indexes into `cells`.
   */
  #worstFirst(unit: number, isRemoval = false): number[] {
    const { cells, width, slots } = this.#layout;
    const { replicas = [], leader } = slots[unit] ?? {};
    const own = replicas.map((_, i) => unit * width + i).filter((cell) => cells[cell] !== NO_NODE);
    const isWanted = (cell: number) => Number(this.#allowed[at(cells, cell)]);
    const isWhole = (cell: number) => Number(this.#fleet.isUp[at(cells, cell)] && !replicas[cell % width]?.isLearner);
    const isSetMember = (cell: number) => Number(replicas[cell % width]?.isSetMember === true);
    return own.sort(
      (a, b) =>
        isWanted(a) - isWanted(b) ||
        isWhole(a) - isWhole(b) ||
        (isRemoval ? isSetMember(a) - isSetMember(b) : 0) ||
        this.#costOf(b) - this.#costOf(a) ||
        Number(a % width === leader) - Number(b % width === leader) ||
        this.#compare(at(cells, b), at(cells, a)),
    );
  }

  #costOf(cell: number): number {
    return this.#layout.costIn(cell, at(this.#fleet.domains.ofNode, at(this.#layout.cells, cell)));
  }

  /**
   * A quick test of whether a move might spread the slot's replicas better. It saves most searches for a target.
   * It is true if the replica shares its machine with another replica of the slot.
   * It is also true if another zone has fewer of the slot's other replicas than this replica's zone.
   */
  #mayGetCheaper(cell: number, zones: readonly number[]): boolean {
    const cost = this.#costOf(cell);
    if (cost === 0 || cost >= SHARED_MACHINE_COST) return cost > 0;
    return zones.some((domain) => this.#layout.costIn(cell, domain) % SHARED_MACHINE_COST < cost);
  }

  /**
   * Finds a target for the replica: the emptiest node among those with the lowest colocation cost.
   * Returns NO_NODE if none is within `maxCost`.
   */
  #findTarget(cell: number, maxCost: number): number {
    let best = NO_NODE;
    let bestCost = maxCost;
    for (let domain = 0; domain < this.#domains.length && maxCost >= 0; domain++) {
      const cost = this.#layout.costIn(cell, domain);
      const to =
        cost > bestCost
          ? undefined
          : this.#domains[domain]?.find((node) => this.#takes(node, this.#layout.unitOf(cell)));
      if (to === undefined || (best !== NO_NODE && cost === bestCost && this.#compare(to, best) > 0)) continue;
      best = to;
      bestCost = cost;
    }
    return best;
  }

  /**
   * Returns how large a replica may be, so that moving it from node `from` to node `to` still improves the balance.
   * The result has one limit for `weightOf` and one for `sizeOf`. Returns undefined if the nodes' loads are already too close.
   */
  #limitsOf(from: number, to: number, within: Scope): Limits | undefined {
    const { totals } = this.#fleet;
    const gap = at(this.#loads, from) - at(this.#loads, to) - at(this.#slacks, from) - (within === "table" ? 1 : 0);
    const totalGap = at(totals, from) - at(totals, to) - Math.max(1, TOTAL_SLACK * at(totals, from));
    const size = within === "table" ? Number.POSITIVE_INFINITY : totalGap;
    return gap < 1 || size < 1 ? undefined : { from, weight: gap - at(this.#slacks, to), size };
  }

  #findTransfer(
    from: number,
    domain: Ranking,
    { rings, within }: { rings: Rings; within: Scope },
  ): Transfer | undefined {
    let transfer: Transfer | undefined;
    let tries = 0;
    domain.find((to) => {
      const limits = this.#limitsOf(from, to, within);
      if (limits === undefined || tries >= MAX_TRIES || (transfer && this.#compare(transfer.to, to) < 0)) return "stop";
      const cell = this.#findCell(rings, to, limits);
      if (cell !== undefined) transfer = { cell, to };
      else if (at(this.#fleet.rooms, to) > 0) tries++;
      return cell !== undefined;
    });
    return transfer;
  }

  /**
   * Picks a replica to move from node `most.from` to node `to`, within the limits in `most`. Returns its index in `cells`.
   * In a Hash table, the first suitable replica is taken.
   * In a Range table, it is the one that best evens out the two nodes, with a weight closest to half their load difference.
   */
  #findCell({ last, next }: Rings, to: number, most: Limits): number | undefined {
    const layout = this.#layout;
    const idealWeight = (at(this.#loads, most.from) - at(this.#loads, to)) / 2;
    let best: number | undefined;
    let leastMiss = Number.POSITIVE_INFINITY;
    for (let end = at(last, most.from), cell = -1; cell !== end;) {
      cell = at(next, at(last, most.from));
      last[most.from] = cell;
      const unit = layout.unitOf(cell);
      if (layout.moved[cell] === 1 && !this.#mayRedirect(cell, to)) continue;
      if (layout.weightOf(unit) > most.weight || layout.sizeOf(unit) > most.size) continue;
      const miss = Math.abs(layout.weightOf(unit) - idealWeight);
      if (miss >= leastMiss || layout.costIn(cell, at(this.#fleet.domains.ofNode, to)) > this.#costOf(cell)) continue;
      const isPinned = this.#fleet.view.isPinned(layout.record.table.id, unit, this.#fleet.node(most.from).id);
      if (isPinned || !this.#takes(to, unit)) continue;
      if (!layout.hasRanges) return cell;
      best = cell;
      leastMiss = miss;
    }
    return best;
  }

  #mayRedirect(cell: number, to: number): boolean {
    const { id } = this.#fleet.node(to);
    return (
      this.#needed.has(cell) && !this.#layout.slots[this.#layout.unitOf(cell)]?.replicas.some(({ node }) => node === id)
    );
  }

  #takes(node: number, unit: number): boolean {
    const fleet = this.#fleet;
    const layout = this.#layout;
    if (layout.holds(unit, node) || fleet.view.isExcludedTarget(layout.record.table.id, unit, fleet.node(node).id))
      return false;
    if (layout.diskBytesOf(unit) < at(fleet.rooms, node)) return true;
    this.shortfall.full.set(node, layout.diskBytesOf(unit));
    return false;
  }

  #move(cell: number, to: number, reason: Scope | "need" | "separate"): void {
    const isNeeded = reason === "need" || reason === "separate";
    const fleet = this.#fleet;
    const layout = this.#layout;
    const slot = layout.unitOf(cell);
    const from = fleet.node(at(layout.cells, cell)).id;
    const target = to === NO_NODE ? undefined : fleet.node(to).id;
    const bytes = to === NO_NODE ? 0 : layout.bytesOf(slot);
    const place = this.#needed.get(cell) ?? this.#moves.length;
    const earlier = this.#moves[place];
    const table = layout.record.table.id;
    this.#moves[place] = earlier
      ? { ...earlier, to: target }
      : {
          table,
          slot,
          slotCount: layout.slotsPerUnit,
          from,
          to: target,
          bytes,
          isNeeded,
          isSeparating: reason === "separate",
          isForTotals: reason === "all",
        };
    if (isNeeded) this.#needed.set(cell, place);
    else this.#needed.delete(cell);
    this.#count(cell, -1);
    layout.cells[cell] = to;
    layout.moved[cell] = 1;
    if (to === NO_NODE) return;
    this.#count(cell, 1);
    fleet.rooms[to] = at(fleet.rooms, to) - layout.diskBytesOf(slot);
  }

  #count(cell: number, sign: 1 | -1): void {
    const { domains, totals } = this.#fleet;
    const node = at(this.#layout.cells, cell);
    this.#weigh(cell, sign);
    totals[node] = at(totals, node) + sign * this.#layout.sizeOf(this.#layout.unitOf(cell));
    this.#ranked?.[at(domains.ofNode, node)]?.update(node);
  }

  #weigh(cell: number, sign: 1 | -1): void {
    const node = at(this.#layout.cells, cell);
    if (node === NO_NODE) return;
    const unit = this.#layout.unitOf(cell);
    this.#loads[node] = at(this.#loads, node) + sign * this.#layout.weightOf(unit);
    this.#slacks[node] = at(this.#slacks, node) + sign * this.#layout.slackOf(unit);
  }
}
