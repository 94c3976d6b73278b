/**
 * The move planner's working copy of the replica placement. It uses flat arrays, because there may be millions of replicas.
 * Running moves count as finished.
 * Nodes are identified by number. The planner moves units: a unit is a slot, or a whole `Together` table.
 */

import { present } from "../../../../node/base/assert.ts";
import type { NodeId, TableId } from "../../../../node/meta/ids.ts";
import type { SlotAssignment, TopologyNode } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, type TableRecord, usableNodes } from "../../core/cluster-state.ts";
import { Domains, type Location, locate } from "../../core/locations.ts";
import { diskBytesOf, type SlotSizes } from "../../core/room-ledger.ts";
import { chooseHome, isAllowed } from "../../core/table-nodes.ts";
import { haveSameNodes } from "../../core/together.ts";

/** The sizes and command rates of a table's slots, indexed by slot number. */
export interface SlotLoads extends SlotSizes {
  readonly opsPerSecond: Float64Array;
}

/** A replica that was added to a node whose disk has no room for it. */
export interface Overflow {
  readonly slot: number;
  readonly node: NodeId;
}

export interface MoveView {
  isUp(node: NodeId): boolean;
  /** How many more bytes may be copied to the node. Infinity if unknown. */
  roomOf(node: NodeId): number;
  overflowsOf(table: TableId): readonly Overflow[];
  loadsOf(table: TableId): SlotLoads | undefined;
  /** Whether a move of the slot to that node has failed. */
  isExcludedTarget(table: TableId, slot: number, to: NodeId): boolean;
  /**
   * Whether rebalancing must not move the slot's replica off `node`.
   * True if a user has moved the slot, or if a load-based hand-over has made `node` its leader.
   */
  isPinned(table: TableId, slot: number, node: NodeId): boolean;
}

export const NO_NODE = -1;
/**
 * Convert a slot's size and traffic into its weight for balancing. Every slot has a base weight of 1.
 * UNIT_BYTES of data are worth one more slot, and so are UNIT_OPS commands per second.
 * The units are large, because moving replicas over smaller differences would disturb clients for no gain.
 */
const UNIT_BYTES = 256 * 1024 * 1024;
const UNIT_OPS = 1000;
/** A slot gets extra weight once its size or load exceeds this multiple of its table's mean. */
const HEAVY_FROM = 1.5;
/**
 * The balancing tolerance for unusually large or busy slots, as a fraction of the extra weight that they get.
 * Nodes whose loads differ by less count as balanced, so that fluctuations do not move replicas back and forth.
 */
const HEAVY_SLACK = 0.25;
/**
 * The imbalance that is tolerated for a large slot of a Range table, as a fraction of the extra weight that its size gives it.
 * It is below HEAVY_SLACK, the usual tolerance, for two reasons:
 * - Size fluctuates less than command rate.
 * - A range is weighted by its whole size, and not by how far it exceeds the table's mean.
 */
const RANGE_BYTES_SLACK = 0.05;

export function at(values: Float64Array | Int32Array, index: number): number {
  return values[index] as number;
}

export class Fleet {
  readonly view: MoveView;
  /** All nodes. Active nodes come first, sorted by name. */
  readonly nodes: readonly TopologyNode[];
  readonly numbers: ReadonlyMap<NodeId, number>;
  readonly locations: readonly Location[];
  readonly domains: Domains;
  readonly isUp: readonly boolean[];
  readonly rooms: Float64Array;
  /** Each node's load from all tables, by node number. It is the sum of `TableLayout.sizeOf` over the node's replicas. */
  readonly totals: Float64Array;

  constructor(state: ClusterState, view: MoveView) {
    const others = [...state.nodes.values()].map(({ node }) => node).filter((node) => node.state !== "active");
    this.view = view;
    this.nodes = [...usableNodes(state), ...others];
    this.numbers = new Map(this.nodes.map(({ id }, number) => [id, number]));
    this.locations = this.nodes.map((node) => locate(state, node));
    this.domains = new Domains(this.locations);
    this.isUp = this.nodes.map(({ id }) => view.isUp(id));
    this.rooms = Float64Array.from(this.nodes, ({ id }) => view.roomOf(id));
    this.totals = new Float64Array(this.nodes.length);
  }

  node(number: number): TopologyNode {
    return present(this.nodes[number], "a node of the plan");
  }
}

export class TableLayout {
  readonly record: TableRecord;
  readonly slots: readonly SlotAssignment[];
  readonly unitCount: number;
  readonly slotsPerUnit: number;
  /**
   * Where the table's replicas are, as a flat matrix with one row for each unit (a slot, or a whole `Together` table).
   * `cells[unit * width + i]` is the number of the node that has the unit's replica i, or NO_NODE.
   */
  readonly cells: Int32Array;
  readonly width: number;
  /** For each entry of `cells`: 1 if that replica moves in this plan, or is already moving. */
  readonly moved: Uint8Array;
  readonly #fleet: Fleet;
  readonly #loads: SlotLoads | undefined;
  readonly #meanBytes: number;
  readonly #meanOps: number;

  /** Builds the table's layout, and adds its replicas to the per-node totals in `fleet`. */
  constructor(fleet: Fleet, record: TableRecord, slots: readonly SlotAssignment[]) {
    this.record = record;
    this.slots = slots;
    this.#fleet = fleet;
    this.unitCount = record.table.leaders === "Together" && haveSameNodes(slots) ? 1 : slots.length;
    this.slotsPerUnit = slots.length / this.unitCount;
    this.width = slots.reduce((most, { replicas }) => Math.max(most, replicas.length), 0);
    this.cells = new Int32Array(this.unitCount * this.width).fill(NO_NODE);
    this.moved = new Uint8Array(this.cells.length);
    this.#loads = fleet.view.loadsOf(record.table.id);
    this.#meanBytes = sumOf(this.#loads?.bytes) / this.unitCount;
    this.#meanOps = sumOf(this.#loads?.opsPerSecond) / this.unitCount;
    for (let unit = 0; unit < this.unitCount; unit++) this.#read(unit);
  }

  /** Whether each node may hold replicas of the table, indexed by node number. */
  listAllowed(): boolean[] {
    const { nodes, locations, totals, numbers } = this.#fleet;
    const { record } = this;
    const allowed = nodes.map((node) => isAllowed(record, node));
    if (!this.isGathering) return allowed;
    const loadOf = (node: NodeId) => at(totals, numbers.get(node) ?? 0);
    const candidates = locations.filter((_, i) => allowed[i]);
    const willing = candidates.filter(({ id }) => this.#mayGetAll(id));
    const count = record.table.replicas;
    const home = chooseHome(this.slots, count, { nodes: willing.length < count ? candidates : willing, loadOf });
    return locations.map((node) => home.includes(node));
  }

  /** Whether this is a `Together` table whose slots are not yet on the same nodes. */
  get isGathering(): boolean {
    return this.record.table.leaders === "Together" && this.unitCount > 1;
  }

  bytesOf(unit: number): number {
    return this.unitCount === 1 ? this.#meanBytes : (this.#loads?.bytes[unit] ?? 0);
  }

  diskBytesOf(unit: number): number {
    return diskBytesOf(this.#loads, unit, this.slotsPerUnit);
  }

  /**
   * Whether this is a Range table whose slots can move one by one, unlike those of a `Together` table.
   * Ranges differ widely in size and load, so `weightOf` uses their absolute figures.
   * For a Hash table, it compares each slot with the table's mean.
   */
  get hasRanges(): boolean {
    return this.record.table.firstKeys !== undefined && this.unitCount > 1;
  }

  /**
   * Returns the weight of a slot, or of a whole `Together` table, for balancing within the table.
   * The weight is 1 unless the slot is unusually large or busy.
   */
  weightOf(unit: number): number {
    const { hasRanges } = this;
    const byBytes = this.bytesOf(unit) / Math.max(hasRanges ? 0 : this.#meanBytes, UNIT_BYTES);
    const byOps = this.#opsOf(unit) / Math.max(hasRanges ? 0 : this.#meanOps, UNIT_OPS);
    return 1 + Math.max(0, Math.max(byBytes, byOps) - HEAVY_FROM);
  }

  /** Returns the tolerance on the slot's `weightOf`. It keeps small changes of size or load from causing moves. */
  slackOf(unit: number): number {
    const isByBytes = this.hasRanges && this.bytesOf(unit) / UNIT_BYTES >= this.#opsOf(unit) / UNIT_OPS;
    return (isByBytes ? RANGE_BYTES_SLACK : HEAVY_SLACK) * (this.weightOf(unit) - 1);
  }

  /** Returns the weight of a slot, or of a whole `Together` table, for balancing across all tables. */
  sizeOf(unit: number): number {
    return this.slotsPerUnit + Math.floor(this.bytesOf(unit) / UNIT_BYTES + this.#opsOf(unit) / UNIT_OPS);
  }

  unitOf(cell: number): number {
    return Math.floor(cell / this.width);
  }

  holds(unit: number, node: number): boolean {
    for (let i = 0; i < this.width; i++) if (this.cells[unit * this.width + i] === node) return true;
    return false;
  }

  /**
   * Returns the penalty for sharing machines or zones with the slot's other replicas, if this replica were in `domain`.
   * @param cell the replica's index in `cells`.
   */
  costIn(cell: number, domain: number): number {
    const first = cell - (cell % this.width);
    let cost = 0;
    for (let other = first; other < first + this.width; other++) {
      const node = this.cells[other] as number;
      if (other !== cell && node !== NO_NODE) cost += this.#fleet.domains.costOf(domain, node);
    }
    return cost;
  }

  #mayGetAll(node: NodeId): boolean {
    const { view } = this.#fleet;
    return this.slots.every(
      ({ replicas, move }, slot) =>
        replicas.some((one) => one.node === node && one.id !== move?.from) ||
        !view.isExcludedTarget(this.record.table.id, slot, node),
    );
  }

  #opsOf(unit: number): number {
    return this.unitCount === 1 ? this.#meanOps : (this.#loads?.opsPerSecond[unit] ?? 0);
  }

  #read(unit: number): void {
    const { numbers, totals } = this.#fleet;
    const { replicas, move } = this.slots[unit] as SlotAssignment;
    const size = this.sizeOf(unit);
    let cell = unit * this.width - 1;
    for (const { id, node } of replicas) {
      const number = numbers.get(node);
      cell++;
      if (id === move?.from || number === undefined) continue;
      this.cells[cell] = number;
      if (id === move?.to) this.moved[cell] = 1;
      totals[number] = at(totals, number) + size;
    }
  }
}

function sumOf(values: Float64Array | undefined): number {
  let sum = 0;
  for (let i = 0; values !== undefined && i < values.length; i++) sum += at(values, i);
  return sum;
}
