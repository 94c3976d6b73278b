import { describe, expect, test } from "vitest";
import { MAX_FEATURE_LEVEL } from "../../../../../node/meta/protocol-version.ts";
import { keepDisplaced } from "../../../../../node/meta/topology/displaced-tables.ts";
import type { SlotAssignment, Topology, TopologyTable } from "../../../../../node/meta/topology/topology.ts";
import { type ClusterState, findTable, toTopology } from "../../../../../operator/manager/core/cluster-state.ts";
import { deleteTable, putCluster, putTable } from "../../../../../operator/manager/core/desired-state.ts";
import { withLevel } from "../../../../../operator/manager/core/feature-level.ts";
import { planState } from "../../../../../operator/manager/core/plan.ts";
import { recordStart } from "../../../../../operator/manager/core/registration.ts";
import { withOnlyMember } from "../../../../../operator/manager/in-sync/core/set-marks.ts";
import {
  adoptTopology,
  isTooLarge,
  isUnknownEpoch,
  nameBeforeLoss,
} from "../../../../../operator/manager/recovery/core/adopt-topology.ts";
import { beginNumbers, NUMBERS_BEGIN_MS } from "../../../../../operator/manager/recovery/core/numbers.ts";
import { MetadataKeys } from "../../../../../operator/manager/store/keys.ts";
import { diffStates } from "../../../../../operator/manager/store/state-diff.ts";
import { relayChange } from "../../../../../operator/manager/tables/core/table-users.ts";
import { clusterWith, planContext, registerRequest, tableSpec } from "../../../../support/managers/cluster-states.ts";
import { nodeIdOf } from "../../../../support/topology-arbitrary.ts";

const HOUR_MS = 3600 * 1000;
const PASSWORDS = { old: ["1".repeat(64)], new: ["2".repeat(64)] };
let seeds = 0;

/** Applies the first write of a manager that is elected at `hour`, which raises the epoch and the ids from the clock. */
const elected = (state: ClusterState, hour: number) => beginNumbers(state, NUMBERS_BEGIN_MS + hour * HOUR_MS);
const plan = (state: ClusterState) => planState({ ...state, epoch: state.epoch + 1 }, planContext());

function put(state: ClusterState, name: string, over: Parameters<typeof tableSpec>[0] = {}): ClusterState {
  const request = { owner: "o", generation: 1, spec: tableSpec({ slots: 2, replicas: 1, ...over }) };
  const hashSeed = (++seeds).toString(16).padStart(16, "0");
  const result = putTable(state, { name, request, nowMs: 0, hashSeed });
  if (!result.ok) throw new Error(result.fault.message);
  return { ...result.state, epoch: state.epoch + 1 };
}

function remove(state: ClusterState, name: string): ClusterState {
  const result = deleteTable(state, name, { owner: "o", generation: 1 });
  if (!result.ok) throw new Error(result.fault.message);
  return { ...result.state, epoch: state.epoch + 1 };
}

function adopt(state: ClusterState, found: Topology, over: Partial<Parameters<typeof adoptTopology>[2]> = {}) {
  return adoptTopology(state, found, {
    nowMs: NUMBERS_BEGIN_MS + 9 * HOUR_MS,
    isHeard: () => false,
    wasDeclared: () => false,
    positionOf: () => undefined,
    ...over,
  });
}

const identityOf = (state: ClusterState, name: string) => findTable(state, name)?.table.hashSeed;

const withOtherLeader = (slot: SlotAssignment): SlotAssignment => ({ ...slot, leader: 1 - slot.leader });

/**
 * Simulates a metadata backup that has the table `old`, a later `change`, and a restore of the backup.
 * `lost` is the state after the change, `found` is its topology as the nodes have it, and `restored` is the restored state.
 */
function lose(change: (state: ClusterState) => ClusterState) {
  const copy = plan(put(elected(clusterWith(["", ""]), 1), "old", { passwordHashes: PASSWORDS.old }));
  const lost = plan(change(elected(copy, 2)));
  return { lost, found: toTopology(lost, []), restored: elected(copy, 3) };
}

describe("adopting a node's newer topology into restored metadata", () => {
  test("recovers missing tables with their replicas, in a new term", () => {
    const { lost, found, restored } = lose((state) => put(state, "alpha"));
    expect(isUnknownEpoch(restored, found.epoch)).toBe(true);
    const state = adopt(restored, found);
    expect(identityOf(state, "alpha")).toBe(identityOf(lost, "alpha"));
    const id = findTable(lost, "alpha")?.table.id as never;
    const before = lost.assignments.get(id) ?? [];
    expect(state.assignments.get(id)).toEqual(before.map((slot) => ({ ...slot, term: slot.term + 1 })));
    expect(isUnknownEpoch(state, found.epoch)).toBe(false);
    // The recovered table has no owner, so the first caller that declares it becomes its owner.
    expect(findTable(put(state, "alpha"), "alpha")).toMatchObject({ owner: "o" });
  });

  test("recovers a table that was declared again after the restore, and keeps the password of the new declaration", () => {
    const { lost, found, restored } = lose((state) => put(state, "alpha", { passwordHashes: PASSWORDS.old }));
    const declared = put(restored, "alpha", { passwordHashes: PASSWORDS.new });
    const state = adopt(declared, found, { wasDeclared: (name) => name === "alpha" });
    expect(state.tables.size).toBe(2);
    expect(findTable(state, "alpha")?.table).toMatchObject({
      hashSeed: identityOf(lost, "alpha"),
      passwordHashes: PASSWORDS.new,
    });
  });

  test("a Spread table stays Spread if it was declared again with the default of a new table", () => {
    const { found, restored } = lose((state) => put(state, "alpha"));
    const state = adopt(put(restored, "alpha", { leaders: "Together" }), found, { wasDeclared: () => true });
    expect(findTable(state, "alpha")).toMatchObject({ spec: { leaders: undefined }, table: { leaders: undefined } });
  });

  test.each(["old", "alpha"])(
    "recovers users created by ACL SETUSER, even if the table was declared again after the restore: %s",
    (name) => {
      const declared = (user: string) => ({ users: [{ name: user, rules: "", passwordHashes: [] }] });
      const { found, restored } = lose((state) => {
        const before = put(state, name, declared("removed"));
        const table = findTable(before, name)?.table.id as never;
        const change = { action: "set", name: "job", words: [] } as const;
        const result = relayChange(before, { id: "", table, knownEpoch: 0, change });
        return result.ok ? result.state : expect.unreachable(result.message);
      });
      const state = adopt(put(restored, name, declared("added")), found, { wasDeclared: () => true });
      expect(findTable(state, name)?.table.users?.map((user) => user.name)).toEqual(["added", "job"]);
    },
  );

  test.each([
    ["has replicas already", (state: ClusterState) => plan(put(state, "alpha"))],
    ["has another slot count", (state: ClusterState) => put(state, "alpha", { slots: 4 })],
  ])("renames a recovered table to <name>-lost-<id> if another table of that name %s", (_what, change) => {
    const { lost, found, restored } = lose((state) => put(state, "alpha"));
    const declared = change(restored);
    const state = adopt(declared, found);
    expect(identityOf(state, "alpha")).toBe(identityOf(declared, "alpha"));
    const { id, hashSeed } = findTable(lost, "alpha")?.table ?? {};
    expect(identityOf(state, `alpha-lost-${id}`)).toBe(hashSeed);
    expect(nameBeforeLoss(`alpha-lost-${id}`)).toBe("alpha");
  });

  test("recovers a table whose id was reused for another table after an earlier restore", () => {
    const { lost, found, restored } = lose((state) => put(state, "alpha"));
    const alpha = findTable(lost, "alpha")?.table;
    const id = alpha?.id as never;
    // Managers of 0.1.0 gave the same id to a new table after a restore.
    const other = { ...alpha, name: "beta", hashSeed: "f".repeat(16) } as TopologyTable;
    const doubled = { ...found, epoch: found.epoch + 1, tables: new Map(found.tables).set(id, other) };
    const holder = found.assignments.get(id)?.[0]?.replicas[0]?.node as never;
    const state = adopt(restored, keepDisplaced(found, doubled, holder));
    expect(findTable(state, "alpha")?.table).toEqual(alpha);
    const nodesOf = (topology: Pick<Topology, "assignments">) =>
      topology.assignments.get(id)?.map(({ replicas }) => replicas.map(({ node }) => node));
    expect(nodesOf(state)).toEqual(nodesOf(found));
    // The recovered slots get leaders again.
    expect(
      plan(state)
        .assignments.get(id)
        ?.map(({ leader }) => leader),
    ).toEqual([0, 0]);
  });

  test("does not bring back tables that were deleted before or after the restore", () => {
    const deletedBefore = lose((state) => remove(put(state, "alpha"), "old"));
    expect([...adopt(deletedBefore.restored, deletedBefore.found).tables.values()]).toMatchObject([
      { table: { name: "alpha" } },
    ]);
    const deletedAfter = lose((state) => put(state, "alpha"));
    const state = adopt(remove(deletedAfter.restored, "old"), deletedAfter.found);
    expect([...state.tables.values()].map(({ table }) => table.name)).toEqual(["alpha"]);
  });

  test("takes a table's passwords and replica count from the node, unless the table's spec was sent again after the restore", () => {
    const change = (state: ClusterState) => put(state, "old", { passwordHashes: PASSWORDS.new, replicas: 2 });
    const { lost, found, restored } = lose(change);
    const id = findTable(lost, "old")?.table.id as never;
    const state = adopt(restored, found);
    expect(findTable(state, "old")).toMatchObject({
      spec: { passwordHashes: PASSWORDS.new, replicas: 2 },
      table: { passwordHashes: PASSWORDS.new, replicas: 2 },
    });
    expect(state.assignments.get(id)).toEqual(lost.assignments.get(id));
    const declared = adopt(restored, found, { wasDeclared: (name) => name === "old" });
    expect(findTable(declared, "old")?.table.passwordHashes).toEqual(PASSWORDS.old);
  });

  test.each([
    ["had an older password", "old"],
    ["had no password yet", "bare"],
    ["lacked the table", "alpha"],
  ])("a table that is declared again without a password keeps the nodes' one, if the backup %s", (_what, name) => {
    const copy = plan(put(lose((state) => state).lost, "bare", { access: "Open" }));
    const found = toTopology(plan(put(elected(copy, 4), name, { passwordHashes: PASSWORDS.new })), []);
    const restored = elected(copy, 5);
    const kept = adopt(put(restored, name), found, { wasDeclared: () => true, wasAccessDeclared: () => false });
    expect(findTable(kept, name)?.spec.passwordHashes).toEqual(PASSWORDS.new);
    expect(findTable(kept, name)?.table.passwordHashes).toEqual(PASSWORDS.new);
    expect(findTable(kept, name)?.table.isProtected).toBeUndefined();
    expect(findTable(adopt(restored, found), name)?.spec.access).toBeUndefined();
    const opened = adopt(put(restored, name, { access: "Open" }), found, { wasDeclared: () => true });
    expect(findTable(opened, name)?.table.passwordHashes).toEqual([]);
  });

  test("a leader that is down keeps its drops, if it may have served under an earlier manager of the restored metadata", () => {
    const copy = plan(put(elected(withLevel(clusterWith(["", ""]), MAX_FEATURE_LEVEL), 1), "t", { replicas: 2 }));
    const found = toTopology(elected(copy, 2), []);
    const drop = (slot: SlotAssignment) => withOnlyMember(slot, slot.replicas[slot.leader]?.id);
    const assignments = new Map([...copy.assignments].map(([id, slots]) => [id, slots.map(drop)]));
    const restored = { ...elected(copy, 3), assignments };
    expect(adopt(elected(restored, 4), found).assignments).toEqual(assignments);
    // The first manager would have heard that leader. So the follower has joined since the backup.
    expect(adopt(restored, found).assignments).toEqual(found.assignments);
    expect(found.assignments).not.toEqual(assignments);
  });

  test("a table that is declared again with other users and without a password gets the nodes' latest password", () => {
    const { lost, found, restored } = lose((state) => put(state, "old", { passwordHashes: PASSWORDS.new }));
    const users = [{ name: "added", rules: "", passwordHashes: [] }];
    const input = { wasDeclared: () => true, wasAccessDeclared: () => false };
    const state = adopt(put(restored, "old", { users }), found, input);
    expect(findTable(state, "old")?.table).toMatchObject({ passwordHashes: PASSWORDS.new, users: [{ name: "added" }] });
    const passwordHashes = ["3".repeat(64)];
    const later = toTopology(put(lost, "old", { passwordHashes }), []);
    expect(findTable(adopt(state, later, input), "old")?.table.passwordHashes).toEqual(passwordHashes);
    // A password that an earlier manager has got since the restore is newer than the nodes' one.
    const declared = put(put(restored, "old", { passwordHashes }), "old", { users });
    expect(findTable(adopt(declared, found, input), "old")?.table.passwordHashes).toEqual(passwordHashes);
  });

  test("recovers whether a table without a password was declared open", () => {
    const { found, restored } = lose((state) => put(put(state, "old", { access: "Open" }), "bare"));
    const state = adopt(restored, found);
    expect(findTable(state, "old")?.spec).toMatchObject({ access: "Open", passwordHashes: [] });
    expect(["old", "bare"].map((name) => findTable(state, name)?.table.isProtected)).toEqual([undefined, true]);
  });

  test("keeps replicas that were placed after the restore if they have data", () => {
    const { lost, found, restored } = lose((state) => put(state, "old", { replicas: 2 }));
    const placed = plan(put(restored, "old", { replicas: 2 }));
    const id = findTable(lost, "old")?.table.id as never;
    const replicasOf = (state: ClusterState) => state.assignments.get(id)?.map(({ replicas }) => replicas);
    const all = () => ({ term: 2, index: 9, state: 0 });
    expect(replicasOf(adopt(placed, found, { positionOf: all }))).toEqual(replicasOf(placed));
    // Without any reported positions, the replicas of the node's topology win, because their nodes may not have reported yet.
    expect(replicasOf(adopt(placed, found))).toEqual(replicasOf(lost));
    // The replicas of the node's topology also win if only they have the data, and the newly placed ones are empty.
    const second = new Set(lost.assignments.get(id)?.map(({ replicas }) => replicas[1]?.id));
    const positionOf = (replica: never) => ({ term: 2, index: second.has(replica) ? 9 : 0, state: 0 });
    expect(replicasOf(adopt(placed, found, { positionOf }))).toEqual(replicasOf(lost));
  });

  test("retires the older of two nodes with the same name, unless the older node still sends heartbeats", () => {
    const twin = registerRequest(7, { name: "demo-nodes-0" });
    const { found, restored } = lose((state) => recordStart(state, twin));
    const stateOf = (state: ClusterState, number: number) => state.nodes.get(nodeIdOf(number))?.node.state;
    const state = adopt(restored, found);
    expect([stateOf(state, 0), stateOf(state, 7)]).toEqual(["retired", "active"]);
    const heard = adopt(restored, found, { isHeard: (id) => id === nodeIdOf(0) });
    expect([stateOf(heard, 0), stateOf(heard, 7)]).toEqual(["active", "retired"]);
  });

  test("recovers the admin password, even if the managers have not received the cluster's spec yet", () => {
    const spec = { nodes: 2, adminPasswordHashes: PASSWORDS.new, nodeConfig: { maxClients: "9" } };
    const { found, restored } = lose((state) => {
      const result = putCluster(state, { owner: "o", generation: 2, spec });
      return result.ok ? { ...result.state, epoch: state.epoch + 1 } : state;
    });
    const empty = { ...restored, settings: { featureLevel: 1, desired: undefined } };
    for (const state of [restored, empty]) expect(adopt(state, found).settings.desired?.spec).toEqual(spec);
  });

  test("records the topology as adopted only in the last transaction, so that an interrupted adoption is repeated", () => {
    const names = Array.from({ length: 130 }, (_, i) => `t-${i}`);
    const { found, restored } = lose((state) => names.reduce((all, name) => put(all, name), state));
    const adopted = adopt(restored, found);
    const drafts = diffStates(restored, adopted, new MetadataKeys("/p"));
    const isKnown = drafts.map(({ state }) => !isUnknownEpoch(state, found.epoch));
    expect(isKnown).toEqual([...drafts.slice(1).map(() => false), true]);
    expect(drafts.length).toBeGreaterThan(1);
    expect(drafts.at(-1)?.state.gaps).toEqual(adopted.gaps);
    // If the manager dies after the first transaction, the next manager receives the topology again and finishes the adoption.
    const again = adopt(drafts[0]?.state ?? restored, found);
    expect(new Set(again.tables.keys())).toEqual(new Set(adopted.tables.keys()));
    expect(again.assignments.size).toBe(adopted.assignments.size);
  });

  test("gives each slot a term above the highest term that the nodes reached while the managers were down", () => {
    const { found, restored } = lose((state) => plan(put(put(state, "alpha"), "old", { replicas: 2 })));
    const placed = plan(put(restored, "old", { replicas: 2 }));
    const moved = new Map([...placed.assignments].map(([id, slots]) => [id, slots.map(withOtherLeader)]));
    const positionOf = () => ({ term: 9, index: 5, state: 0 });
    const { assignments } = adopt({ ...placed, assignments: moved }, found, { positionOf });
    expect([...assignments.values()].map((slots) => slots.map(({ term }) => term))).toEqual([
      [10, 10],
      [10, 10],
    ]);
  });

  test("does not count retired nodes against the node limit", () => {
    const { found, restored } = lose((state) => put(state, "alpha"));
    const [record] = restored.nodes.values();
    if (record === undefined) throw new Error("it has nodes");
    const withMore = (state: "active" | "retired") => {
      const more = Array.from({ length: 1100 }, (_, i) => nodeIdOf(100 + i));
      const nodes = more.map((id) => [id, { ...record, node: { ...record.node, id, state } }] as const);
      return adopt({ ...restored, nodes: new Map([...restored.nodes, ...nodes]) }, found);
    };
    expect([isTooLarge(withMore("retired")), isTooLarge(withMore("active"))]).toEqual([false, true]);
  });

  test("changes nothing if the topology was already adopted, or if it came from the restored metadata itself", () => {
    const { found, restored } = lose((state) => put(state, "alpha"));
    const state = adopt(restored, found);
    expect(adopt(state, found)).toBe(state);
    expect(adopt(state, { ...found, epoch: found.epoch - 1 })).toBe(state);
    expect(adopt(state, toTopology(restored, []))).toBe(state);
  });
});

test("after a metadata restore, the manager recovers the nodes' external addresses from a node's topology", () => {
  const copy = plan(clusterWith([""]));
  const external = { port: 9224, addresses: { n: { host: "lb", port: 6379 } } };
  const found = { ...toTopology(copy, []), epoch: copy.epoch + 1, external };
  expect(toTopology(adopt(elected(copy, 1), found), []).external).toEqual(external);
});

test.each([
  ["the same ranges", { splitKeys: ["g"] }, "r"],
  ["other ranges", { splitKeys: ["h"] }, "r-lost"],
  ["a Hash table with the same slot count", { slots: 2 }, "r-lost"],
])("a recovered Range table merges with a newly declared table only if the ranges match: %s", (_what, spec, name) => {
  const { lost, found, restored } = lose((state) => put(state, "r", { splitKeys: ["g"] }));
  const state = adopt(put(restored, "r", spec), found);
  const record = [...state.tables.values()].find(({ table }) => table.hashSeed === identityOf(lost, "r"));
  expect(record?.table.name.replace(/-\d+$/, "")).toBe(name);
  expect(record).toMatchObject({ spec: { splitKeys: ["g"] }, table: { firstKeys: ["", "Zw=="], orderedKeys: true } });
});

test.each([
  ["no table", undefined, "a"],
  ["an approximate table", { keyCount: "Approximate" } as const, "a"],
  ["an exact table", {}, "a-lost"],
])("a recovered table stays approximate if its name was declared for %s", (_what, spec, name) => {
  const approximate = { keyCount: "Approximate" } as const;
  const { lost, found, restored } = lose((state) => put(state, "a", approximate));
  const state = adopt(spec ? put(restored, "a", spec) : restored, found);
  const record = [...state.tables.values()].find(({ table }) => table.hashSeed === identityOf(lost, "a"));
  expect(record?.table.name.replace(/-\d+$/, "")).toBe(name);
  expect(record).toMatchObject({ spec: approximate, table: approximate });
});
