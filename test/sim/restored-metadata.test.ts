/**
 * Tests the recovery from restored metadata. Tables are created and deleted, disks are lost, and the leading manager changes.
 * At some point, the metadata store is restored from an older copy.
 * Meanwhile the nodes keep running, restart or are down for a while, and tables are declared again. Each seed is one run.
 */

import { describe, expect, test } from "vitest";
import { Prng } from "../../node/base/prng.ts";
import type { StatusReply } from "../../node/meta/api/manager-api.ts";
import type { TableId } from "../../node/meta/ids.ts";
import { hasSetMembers } from "../../node/meta/topology/in-sync-set.ts";
import type { Replica, Topology } from "../../node/meta/topology/topology.ts";
import { answerStatus } from "../../operator/manager/api/answers.ts";
import { findTable } from "../../operator/manager/core/cluster-state.ts";
import { tableSpec } from "../support/managers/cluster-states.ts";
import { notesOf } from "../support/managers/notes.ts";
import { type HistoryNode, RestoredHistory } from "../support/managers/restored-history.ts";
import { seeds } from "../support/random-budget.ts";

const NAMES = ["alpha", "beta", "gamma", "delta"];
const NODE_COUNT = 3;
const SLOTS = 4;

class Run {
  readonly world: RestoredHistory;
  #generation = 1;
  /** The hashSeeds of the tables that their owners deleted. */
  readonly deleted = new Set<string>();
  readonly #replication: "Asynchronous" | undefined;

  constructor(seed: number) {
    this.#replication = seed % 3 === 2 ? "Asynchronous" : undefined;
    this.world = new RestoredHistory(new Prng(seed), NODE_COUNT);
  }

  pick<T>(list: readonly T[]): T {
    return list[this.world.random.nextBelow(list.length)] as T;
  }

  async declareTable(name: string): Promise<void> {
    const spec = tableSpec({
      slots: SLOTS,
      replicas: 1 + this.world.random.nextBelow(2),
      replication: this.#replication,
    });
    const { status } = await this.world.session.putTable(name, { owner: "o", generation: this.#generation++, spec });
    expect(status).toBe(200);
  }

  async start(): Promise<void> {
    await this.world.elect();
    const spec = { nodes: NODE_COUNT, adminPasswordHashes: [] };
    await this.world.session.putCluster({ owner: "o", generation: 1, spec });
    await this.world.pass(1000);
  }

  /** Marks a random subset of the nodes as down. At least one node stays up. */
  takeDown(): void {
    const { nodes, random } = this.world;
    for (const node of nodes) node.isDown = random.nextBelow(4) === 0;
    this.pick(nodes).isDown = false;
  }

  async step(): Promise<void> {
    const { world } = this;
    if (world.random.nextBelow(3) === 0) this.takeDown();
    const action = world.random.nextBelow(10);
    if (action < 4) await this.declareTable(this.pick(NAMES));
    else if (action < 6) await this.delete(this.pick(NAMES));
    else if (action < 7) await world.elect();
    else if (action < 8) this.pick(world.nodes).restart();
    else await this.loseDisk(this.pick(world.nodes));
    await world.pass(200 * world.random.nextBelow(12));
  }

  async delete(name: string): Promise<void> {
    const record = findTable(this.state, name);
    if (record === undefined) return;
    this.deleted.add(record.table.hashSeed);
    await this.world.session.deleteTable(name, { owner: "o", generation: this.#generation++ });
  }

  /** Wipes the node's disk, unless it holds a slot's last complete replica or set member. No recovery could replace those. */
  async loseDisk(node: HistoryNode): Promise<void> {
    for (const [id, slots] of this.state.assignments) {
      for (const [index, { replicas }] of slots.entries()) {
        const others = replicas.filter((replica) => replica.node !== node.id);
        const mayLead = (one: Replica) =>
          this.isWhole(`${id}/${index}`, one) && (one.isSetMember || !hasSetMembers({ replicas }));
        if (others.length < replicas.length && !others.some(mayLead)) return;
      }
    }
    node.wipe();
    // The new node can take the old node's name only after the old one has been silent for long enough.
    // Wait for that, because until then the manager would place replicas on the old node.
    await this.world.pass(8000);
  }

  get state() {
    const { state } = this.world.session;
    if (state === undefined) throw new Error("it is loaded");
    return state;
  }

  get notes(): readonly string[] {
    const { session, clock } = this.world;
    const times = { nowMs: clock.monotonicMs(), wallMs: clock.wallMs() };
    return notesOf(answerStatus({ session, state: this.state, ...times }).body as StatusReply);
  }

  /** The newest topology that any node has. */
  get newest(): Topology | undefined {
    const known = this.world.nodes.flatMap(({ topology }) => (topology === undefined ? [] : [topology]));
    return known.toSorted((a, b) => b.epoch - a.epoch)[0];
  }

  isWhole(key: string, { id, node }: Replica): boolean {
    const held = this.world.nodes.find((one) => one.id === node)?.held.get(key);
    return held?.replica === id && held.isWhole;
  }

  /** Returns the slots that have a complete replica on a node that the topology assigns them to, as `<table id>/<slot>`. */
  listWhole({ assignments }: Topology): string[] {
    return [...assignments].flatMap(([id, slots]) =>
      slots.flatMap(({ replicas }, index) => {
        const key = `${id}/${index}`;
        return replicas.some((replica) => this.isWhole(key, replica)) ? [key] : [];
      }),
    );
  }

  /**
   * Checks that each table from before the restore has its old id again, and that the leaders of the `whole` slots have all data.
   */
  expectBack({ tables }: Topology, whole: readonly string[]): void {
    for (const key of whole) {
      const [id, index] = key.split("/").map(Number) as [TableId, number];
      const { name, hashSeed } = tables.get(id) ?? { name: "", hashSeed: "" };
      if (this.deleted.has(hashSeed)) continue;
      const table = this.state.tables.get(id)?.table;
      expect(table?.hashSeed, `table ${name}`).toBe(hashSeed);
      // A table is recovered as `<name>-lost-<id>` if all nodes that knew it were down while a new table took its name.
      expect([name, `${name}-lost-${id}`]).toContain(table?.name);
      const slot = this.state.assignments.get(id)?.[index];
      const leader = slot?.replicas[slot.leader];
      expect(leader && this.isWhole(key, leader), `slot ${index} of ${name}`).toBe(true);
    }
  }
}

describe("after the metadata store is restored from an older copy", () => {
  test.each(seeds({ first: 7000, count: 40 }))(
    "the managers recover the newer tables and slots from the nodes (seed %d)",
    async (seed) => {
      const run = new Run(seed);
      const { world } = run;
      await run.start();
      for (let round = 0; round < 2; round++) {
        for (let i = world.random.nextBelow(5); i > 0; i--) await run.step();
        world.copy();
        for (let i = 1 + world.random.nextBelow(8); i > 0; i--) await run.step();
        await world.pass(12_000);
        const before = run.newest;
        const whole = before ? run.listWhole(before) : [];
        await world.restore();
        run.takeDown();
        if (world.random.nextBelow(2) === 0) for (const node of world.nodes) node.restart();
        for (let i = world.random.nextBelow(4); i > 0; i--) await run.declareTable(run.pick(NAMES));
        await world.pass(12_000);
        for (const node of world.nodes) node.isDown = false;
        await world.pass(12_000);
        if (before) run.expectBack(before, whole);
        // Tables that were deleted after the metadata was copied must not reappear.
        for (const { table } of run.state.tables.values()) expect(run.deleted.has(table.hashSeed)).toBe(false);
        for (const node of world.nodes) expect(node.topology?.epoch).toBe(run.state.epoch);
      }
    },
  );
});

test("a table that only a late node has is recovered as NAME-lost-ID if a new table has taken its name", async () => {
  const run = new Run(1);
  const { world } = run;
  await run.start();
  world.copy();
  await run.declareTable("alpha");
  await world.pass(2000);
  const old = findTable(run.state, "alpha")?.table;
  await world.restore();
  const [late, ...others] = world.nodes;
  // Wipe the other nodes, so that only the late node, which does not contact the manager yet, knows the old table.
  for (const node of others) node.wipe();
  await run.declareTable("alpha");
  await world.pass(20_000, others);
  const renewed = findTable(run.state, "alpha")?.table;
  expect(renewed?.hashSeed).not.toBe(old?.hashSeed);
  await world.pass(2000);
  expect(findTable(run.state, "alpha")?.table).toEqual(renewed);
  expect(findTable(run.state, `alpha-lost-${old?.id}`)?.table).toMatchObject({ id: old?.id, hashSeed: old?.hashSeed });
  expect([...(late?.held.values() ?? [])].some(({ hashSeed }) => hashSeed === old?.hashSeed)).toBe(true);
  const note = `has the data that alpha had before the metadata was restored`;
  expect(run.notes.filter((text) => text.includes(note))).toHaveLength(1);
});

test("a password that is newer than the restored metadata survives a declaration without one", async () => {
  const run = new Run(1);
  const { world } = run;
  await run.start();
  await run.declareTable("alpha");
  await world.pass(2000);
  world.copy();
  const passwordHashes = ["a".repeat(64)];
  const declare = (over: object) =>
    world.session.putTable("alpha", { owner: "o", generation: 100, spec: tableSpec({ slots: SLOTS, ...over }) });
  await declare({ passwordHashes });
  await world.pass(2000);
  await world.restore();
  expect(await declare({})).toMatchObject({ status: 200 });
  await world.pass(12_000);
  const known = world.nodes.map(({ topology }) => [...(topology?.tables.values() ?? [])]);
  expect(known).toMatchObject(world.nodes.map(() => [{ passwordHashes }]));
  expect(world.nodes.map(({ topology }) => topology?.epoch)).toEqual(world.nodes.map(() => run.state.epoch));
});

test("nodes that cannot report their topology keep it, and do not block the creation of new tables", async () => {
  const run = new Run(2);
  const { world } = run;
  await run.start();
  world.copy();
  await run.declareTable("alpha");
  await world.pass(2000);
  for (const node of world.nodes) node.canReport = false;
  const known = world.nodes.map(({ topology }) => topology);
  await world.restore();
  await run.declareTable("beta");
  await world.pass(20_000);
  expect(world.nodes.map(({ topology }) => topology)).toEqual(known);
  expect(run.state.assignments.has(findTable(run.state, "beta")?.table.id as never)).toBe(true);
  expect(run.notes.filter((text) => text.includes("has not reported it"))).toHaveLength(1);
  // One node is enough: it reports the newer topology, and then all nodes catch up.
  for (const node of world.nodes.slice(0, 1)) node.canReport = true;
  await world.pass(2000);
  for (const { topology } of world.nodes) expect(topology?.epoch).toBe(run.state.epoch);
  expect(findTable(run.state, "alpha")).toBeDefined();
  expect(run.notes.filter((text) => text.includes("has not reported it"))).toEqual([]);
});

test("30 tables that are declared again at once regain their original ids, even if their temporary ids collide with them", async () => {
  const run = new Run(3);
  const { world } = run;
  await run.start();
  world.copy();
  // A new manager's table ids start from the clock, at one id per second.
  // Create tables faster than that, so that the ids collide.
  const names = Array.from({ length: 30 }, (_, i) => `t${i}`);
  for (const name of names) await run.declareTable(name);
  await world.pass(2000);
  const before = names.map((name) => findTable(run.state, name)?.table);
  await world.restore();
  for (const name of names.toReversed()) await run.declareTable(name);
  const ids = new Set(before.map((table) => table?.id));
  expect([...run.state.tables.keys()].some((id) => ids.has(id))).toBe(true);
  await world.pass(12_000);
  const identityOf = (table: (typeof before)[number]) => [table?.name, table?.id, table?.hashSeed];
  expect(names.map((name) => identityOf(findTable(run.state, name)?.table))).toEqual(before.map(identityOf));
  expect(run.state.tables.size).toBe(names.length);
  expect(run.notes.filter((text) => text.includes("keeps data"))).toEqual([]);
});

test("reused table ids never expose another table's data, and restoring the copy again recovers the tables", async () => {
  const run = new Run(4);
  const { world } = run;
  // Set the clock before NUMBERS_BEGIN_MS. Epochs and ids then simply count up, as in release 0.1.0, so a restore reuses them.
  world.clock.jumpWall(-3 * 365 * 24 * 3600 * 1000);
  await run.start();
  world.copy();
  for (const name of ["alpha", "beta"]) await run.declareTable(name);
  await world.pass(9000);
  const before = run.newest as Topology;
  const whole = run.listWhole(before);
  expect(whole).toHaveLength(2 * SLOTS);
  await world.restore();
  for (const name of ["beta", "alpha"]) await run.declareTable(name);
  await world.pass(9000, []);
  expect([...run.state.assignments.keys()].toSorted()).toEqual([...before.assignments.keys()].toSorted());
  expect(findTable(run.state, "beta")?.table.id).toBe(
    [...before.tables.values()].find(({ name }) => name === "alpha")?.id,
  );
  // Set up the worst case: the manager passes the nodes' epoch, and so takes their topology for an earlier one of its own.
  for (let i = 0; run.state.epoch <= before.epoch; i++) {
    const spec = { nodes: NODE_COUNT, adminPasswordHashes: [String(i % 10).repeat(64)] };
    await world.session.putCluster({ owner: "o", generation: 2 + i, spec });
  }
  expect(run.state.epoch).toBeGreaterThan(before.epoch);
  // Set the clock back to the present, and elect a manager that derives epochs and ids from it.
  world.clock.jumpWall(3 * 365 * 24 * 3600 * 1000);
  await world.elect();
  await world.pass(12_000);
  expect(run.notes.filter((text) => text.includes("keeps data of tables"))).not.toEqual([]);
  await world.restore();
  await world.pass(12_000);
  run.expectBack(before, whole);
  expect(run.notes.filter((text) => text.includes("keeps data of tables"))).toEqual([]);
});
