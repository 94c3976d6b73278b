/**
 * Tests a cluster that has restarted without node 0. No follower has been in sync with node 0 since the follower started.
 * Its table is asynchronous, so its slots have in-sync sets only where a test marks them.
 */

import { describe, expect, test } from "vitest";
import { REPLICA_CATCHING_UP, type TableSpec } from "../../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../../node/meta/ids.ts";
import { MIN_FEATURE_LEVEL } from "../../../../../node/meta/protocol-version.ts";
import type { StandbyState } from "../../../../../node/meta/tables/standby.ts";
import type { SlotAssignment } from "../../../../../node/meta/topology/topology.ts";
import { type ClusterState, toTopology } from "../../../../../operator/manager/core/cluster-state.ts";
import { withLevel } from "../../../../../operator/manager/core/feature-level.ts";
import { planState } from "../../../../../operator/manager/core/plan.ts";
import { raiseTerms, recordStart } from "../../../../../operator/manager/core/registration.ts";
import { changeSlots, findSlots } from "../../../../../operator/manager/core/slot-changes.ts";
import {
  findCompleteInSet,
  judgeCover,
  listHeirs,
} from "../../../../../operator/manager/failover/core/complete-followers.ts";
import { explainBlocker } from "../../../../../operator/manager/failover/core/failover.ts";
import { type NodeReport, planLeases } from "../../../../../operator/manager/failover/core/leases.ts";
import type { LossView } from "../../../../../operator/manager/failover/core/loss-window.ts";
import { markReplicas, withOnlyMember } from "../../../../../operator/manager/in-sync/core/set-marks.ts";
import { retireNode } from "../../../../../operator/manager/moves/core/node-steps.ts";
import { adoptTopology } from "../../../../../operator/manager/recovery/core/adopt-topology.ts";
import {
  ASYNCHRONOUS,
  clusterWith,
  planContext,
  registerRequest,
  withMinInSyncOnly,
  withTable,
} from "../../../../support/managers/cluster-states.ts";
import { nodeIdOf } from "../../../../support/topology-arbitrary.ts";

const ABSENT = nodeIdOf(0);
const MIN_IN_SYNC = { replicas: 3, minInSyncReplicas: 1 };
const NEXT_START = registerRequest(0, { startId: "6".repeat(32) });

interface Scene {
  readonly table?: Partial<TableSpec>;
  /** The evidence of completeness that the other nodes report for all their replicas: a stop record, or an intact log. */
  readonly evidence?: "record" | "intact";
  readonly suspect?: number;
  readonly down?: number;
  readonly isSettled?: boolean;
  readonly change?: (state: ClusterState) => ClusterState;
}

function setUp({ table, evidence, suspect, down, isSettled = true, change = (state) => state }: Scene) {
  const leased = planLeases(withLevel(clusterWith(["", "", ""]), MIN_FEATURE_LEVEL), {
    reportOf: () => undefined,
  } as never);
  const { minInSyncReplicas, ...spec } = { slots: 6, replicas: 2, ...ASYNCHRONOUS, ...table };
  const placed = planState(withTable(leased, "t", spec), planContext());
  const state = change(minInSyncReplicas ? withMinInSyncOnly(placed, minInSyncReplicas) : placed);
  const slots = findSlots(state, () => true).map(({ slot }) => slot);
  const isAlive = (node: NodeId) => node !== ABSENT && node !== nodeIdOf(down ?? 0);
  const reportOf = (node: NodeId): NodeReport | undefined => {
    const replicas = new Set(
      slots.flatMap((slot) => slot.replicas.flatMap((one) => (one.node === node ? one.id : []))),
    );
    const report = {
      lastHeardMs: 0,
      readySinceMs: 0,
      peers: [],
      keptEpoch: state.epoch,
      promises: new Map(),
      ...(evidence === "record" && { stopRecords: new Map([[ABSENT, { startId: "5".repeat(32), replicas }]]) }),
      ...(evidence === "intact" && { intactReplicas: replicas }),
      ...(node === nodeIdOf(suspect ?? 0) && { suspectReplicas: replicas }),
    };
    return isAlive(node) ? report : undefined;
  };
  const view: LossView = {
    nowMs: 0,
    isSettled,
    isAlive,
    reportOf,
    isSuspect: ({ id, node }) => reportOf(node)?.suspectReplicas?.has(id) === true,
    isAbsent: (node) => !isAlive(node),
    grantedUntilMs: () => 0,
    goneSinceMs: () => undefined,
    historyOf: () => undefined,
    positionOf: (id) => {
      const slot = slots.find(({ replicas }) => replicas.some((one) => one.id === id && isAlive(one.node)));
      const isLed = slot?.replicas[slot.leader]?.node !== ABSENT;
      return slot && { term: 1, index: 5, state: isLed ? 0 : REPLICA_CATCHING_UP };
    },
  };
  return { state, view };
}

/** Returns the reason why the manager refuses to retire the damaged node, or undefined if it agrees. */
function refusalOf(scene: Scene): string | undefined {
  const { state, view } = setUp(scene);
  const result = retireNode(state, ABSENT, {
    request: { expectedEpoch: state.epoch, isForced: true, damage: "EIO" },
    observed: { ...view, listComplete: (slot) => listHeirs(state, slot, view) },
    isCovered: judgeCover(state, { view, isPresent: view.isAlive }),
    mayBeAlive: () => false,
  });
  return result.ok ? undefined : result.fault.message;
}

function restoreFromBeforeRestart(state: ClusterState): ClusterState {
  const later = { ...recordStart(raiseTerms(state, NEXT_START), NEXT_START), epoch: state.epoch + 2 };
  const input = {
    nowMs: 0,
    isHeard: (node: NodeId) => node !== ABSENT,
    wasDeclared: () => false,
    positionOf: () => undefined,
  };
  return adoptTopology(state, toTopology(later, []), input);
}

test("a leader that is cut off from its peers is replaced by lagging followers that have every acknowledged write", () => {
  const { state, view } = setUp({ evidence: "intact", table: MIN_IN_SYNC });
  const explain = (isCutOff: boolean) =>
    explainBlocker(
      state,
      { node: ABSENT },
      { ...view, isAlive: () => true, isAbsent: (node) => isCutOff && node === ABSENT },
    );
  expect([explain(true), explain(false)?.text]).toEqual([undefined, expect.stringContaining("last writes")]);
});

describe("a leader that does not return", () => {
  test.each<[string, Scene]>([
    ["its followers have a stop record", { evidence: "record" }],
    [
      "the followers of its Together table have a stop record",
      { evidence: "record", table: { leaders: "Together", replicas: 3 } },
    ],
    [
      "enough followers of a table with minInSyncReplicas report intact logs",
      { evidence: "intact", table: MIN_IN_SYNC },
    ],
  ])("is replaced if %s", (_, scene) => {
    const { state, view } = setUp(scene);
    expect(findSlots(state, (slot) => slot.replicas[slot.leader]?.node === ABSENT)).not.toEqual([]);
    expect([explainBlocker(state, { node: ABSENT }, view), refusalOf(scene)]).toEqual([undefined, undefined]);
  });

  test.each<[string, Scene]>([
    ["it has left no stop record", {}],
    [
      "it has registered again since its stop record",
      { evidence: "record", change: (state) => recordStart(state, NEXT_START) },
    ],
    [
      "a node knows of a restart that the restored metadata lacks",
      { evidence: "record", change: restoreFromBeforeRestart },
    ],
    ["a node may still report a newer topology", { evidence: "record", isSettled: false }],
    [
      "the followers' logs are intact, but the table has no minInSyncReplicas",
      { evidence: "intact", table: { replicas: 3 } },
    ],
    ["a follower that reports an intact log is suspect", { evidence: "intact", table: MIN_IN_SYNC, suspect: 1 }],
    ["a follower with a stop record is suspect", { evidence: "record", table: MIN_IN_SYNC, suspect: 1 }],
    ["the followers do not report intact logs", { table: MIN_IN_SYNC }],
  ])("keeps its slots and its data if %s", (_, scene) => {
    const { state, view } = setUp(scene);
    const remedy = "pika failover demo-nodes-0 --accept-data-loss";
    expect(explainBlocker(state, { node: ABSENT }, view)?.remedy).toContain(remedy);
    expect(refusalOf(scene)).toContain(remedy);
  });
});

describe("followers of a standby that lag behind their leader's copy", () => {
  function blockerOf(standby: StandbyState, change = (view: LossView) => view) {
    const { state, view } = setUp({});
    const tables = new Map([...state.tables].map(([id, one]) => [id, { ...one, table: { ...one.table, standby } }]));
    return explainBlocker({ ...state, tables }, { node: ABSENT, isRestarted: true }, change(view));
  }

  test("may replace the leader while the standby's initial copy is still running", () => {
    expect(blockerOf("filling")).toBeUndefined();
  });

  test("need --accept-data-loss for a failover once the standby serves reads", () => {
    expect(blockerOf("following")?.remedy).toContain("--accept-data-loss");
  });

  test("do not replace a leader that has restarted and still has the copied data", () => {
    const restarted = (view: LossView): LossView => ({
      ...view,
      isAlive: () => true,
      positionOf: (id) => view.positionOf(id) ?? { term: 1, index: 6, state: REPLICA_CATCHING_UP },
    });
    expect(blockerOf("filling", restarted)?.text).toContain("have no follower");
  });
});

test.each<[Scene, string]>([
  [{ evidence: "record", down: 1 }, "start or repair demo-nodes-1, and then restart demo-nodes-0"],
  [{ table: { replicas: 1 } }, "restart it with an empty one, and run `pika accept-loss t`"],
])("the refusal to replace a damaged node includes the remedy: %j", (scene, remedy) => {
  expect(refusalOf(scene)).toContain(remedy);
});

describe("a follower outside the in-sync set", () => {
  const change = (state: ClusterState) =>
    changeSlots(
      state,
      findSlots(state, () => true),
      ({ slot }) => withOnlyMember(slot, slot.replicas[slot.leader]?.id),
    );

  test.each<[string, Scene, boolean]>([
    ["a stop record", { evidence: "record" }, true],
    ["a stop record and a suspect log", { evidence: "record", table: { leaders: "Together" }, suspect: 1 }, false],
    [
      "a stop record of an earlier process",
      { evidence: "record", change: (state) => recordStart(state, NEXT_START) },
      false,
    ],
    ["a log that it reports as intact", { evidence: "intact", table: MIN_IN_SYNC }, false],
  ])(
    "takes over, also from a damaged or retired leader, only by a valid stop record: it has %s",
    (_, scene, takesOver) => {
      const outside: Scene = { ...scene, change: (placed) => change(scene.change?.(placed) ?? placed) };
      const { state, view } = setUp(outside);
      expect(explainBlocker(state, { node: ABSENT }, view) === undefined).toBe(takesOver);
      expect(refusalOf(outside) === undefined).toBe(takesOver);
      const retired = recordStart(state, registerRequest(9, { name: "demo-nodes-0" }));
      const leaderless = planState(retired, planContext({ isFenced: () => false }));
      const listComplete = (slot: SlotAssignment) => findCompleteInSet(leaderless, slot, view);
      const slots = findSlots(planState(leaderless, planContext({ listComplete })), () => true);
      expect(slots.every(({ slot }) => slot.replicas[slot.leader]?.isSetMember)).toBe(takesOver);
    },
  );
});

test("a leader is not retired for a follower that would then need the stop record of another member", () => {
  const nonMember = nodeIdOf(2);
  const scene: Scene = {
    table: { replicas: 3 },
    evidence: "record",
    down: 1,
    change: (state) =>
      changeSlots(
        state,
        findSlots(state, () => true),
        ({ slot }) => markReplicas(slot, ({ node }) => (node === nonMember ? undefined : "member")),
      ),
  };
  const { state, view } = setUp(scene);
  const led = findSlots(state, (slot) => slot.replicas[slot.leader]?.node === ABSENT);
  expect(led.map(({ slot }) => findCompleteInSet(state, slot, view).some(({ node }) => node === nonMember))).toEqual([
    true,
    true,
  ]);
  expect(led.map(judgeCover(state, { view, isPresent: view.isAlive }))).toEqual([false, false]);
  expect(refusalOf(scene)).toContain("start or repair demo-nodes-1");
});

test("no set member takes over while a live node has a topology that the metadata lacks", () => {
  const { state, view } = setUp({
    change: (placed) =>
      changeSlots(
        placed,
        findSlots(placed, () => true),
        ({ slot }) => markReplicas(slot, () => "member"),
      ),
  });
  expect(explainBlocker(state, { node: ABSENT }, view)).toBeUndefined();
  const restored = { ...state, epoch: state.epoch - 1 };
  expect(explainBlocker(restored, { node: ABSENT }, { ...view })?.text).toContain("last writes");
});
