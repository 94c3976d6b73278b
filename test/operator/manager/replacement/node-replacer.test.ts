import { describe, expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import type { Blocker } from "../../../../node/meta/api/moves-api.ts";
import { withSetMark } from "../../../../node/meta/topology/in-sync-set.ts";
import type { SlotAssignment } from "../../../../node/meta/topology/topology.ts";
import { failoverOf } from "../../../../operator/api/v1alpha1/cluster/failover.ts";
import { type ClusterState, withMoves } from "../../../../operator/manager/core/cluster-state.ts";
import { putCluster } from "../../../../operator/manager/core/desired-state.ts";
import { defaultReplicas, planState } from "../../../../operator/manager/core/plan.ts";
import { recordStart } from "../../../../operator/manager/core/registration.ts";
import type { FailoverView } from "../../../../operator/manager/failover/core/failover.ts";
import { findStateEvents } from "../../../../operator/manager/insight/core/state-events.ts";
import { drainNode } from "../../../../operator/manager/moves/core/node-steps.ts";
import { NodeReplacer } from "../../../../operator/manager/replacement/node-replacer.ts";
import { clusterWith, planContext, registerRequest, withTable } from "../../../support/managers/cluster-states.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

function requestOf(replaceAfterSeconds: number | undefined) {
  const failover = failoverOf({ failover: { mode: "Automatic", detectionSeconds: 2, replaceAfterSeconds } });
  return { owner: "o", generation: 1, spec: { nodes: 5, adminPasswordHashes: [], ...failover } };
}

/** Five nodes with a table, a clock, and scripted reports. */
class Scene {
  state: ClusterState;
  readonly silent = new Set<number>();
  readonly starting = new Set<number>();
  /** Nodes that their peers can reach, even if the manager cannot. */
  readonly heard = new Set<number>();
  obstacles: Blocker[] = [];
  nowMs = 0;
  readonly replacer = new NodeReplacer({
    viewOf: () => this.#view(),
    moves: () => ({ running: 0, pending: 0, bytes: 0, percent: 0, isBalanced: false, obstacles: this.obstacles }),
  });

  constructor(replicas = 3) {
    const cluster = clusterWith(["", "", "", "", ""]);
    this.state = planState(withTable(cluster, "t", { slots: 10, replicas }), planContext());
    this.declare(60);
  }

  declare(seconds: number | undefined): void {
    const put = putCluster(this.state, requestOf(seconds));
    if (!put.ok) throw new Error(put.fault.message);
    this.state = put.state;
  }

  /** Kills the nodes. Each of their slots fails over to a follower, if it has one, and they leave the in-sync sets. */
  fail(...nodes: number[]): this {
    for (const node of nodes) this.silent.add(node);
    const { isAlive } = this.#view();
    this.changeSlots((slot) => ({
      ...slot,
      replicas: slot.replicas.map((one, _, all) =>
        isAlive(one.node) || !all.some(({ node }) => isAlive(node)) ? one : withSetMark(one, "out"),
      ),
      leader: Math.max(
        0,
        slot.replicas.findIndex(({ node }) => isAlive(node)),
      ),
    }));
    return this;
  }

  empty(number: number): void {
    this.changeSlots((slot) => {
      const replicas = slot.replicas.filter(({ node }) => node !== nodeIdOf(number));
      return { ...slot, replicas, leader: 0 };
    });
  }

  changeSlots(change: (slot: SlotAssignment) => SlotAssignment): void {
    const assignments = new Map([...this.state.assignments].map(([id, slots]) => [id, slots.map(change)]));
    this.state = { ...this.state, assignments };
  }

  pass(seconds: number): this {
    for (let count = 0; count < seconds; count++) {
      this.nowMs += 1000;
      this.state = this.replacer.plan(this.state, true);
    }
    return this;
  }

  drain(node: number, isDraining: boolean): void {
    const result = drainNode(this.state, nodeIdOf(node), { expectedEpoch: this.state.epoch, isDraining, owner: "cli" });
    if (!result.ok) throw new Error(result.fault.message);
    this.state = result.state;
  }

  get draining(): string[] {
    const records = [...this.state.nodes.values()].filter(({ node }) => node.state === "draining");
    return records.map(({ node, drainedBy }) => `${node.name.at(-1)} by ${drainedBy}`);
  }

  get blockers(): string {
    return this.replacer
      .findings(this.state)
      .map(({ text }) => text)
      .join("\n");
  }

  isDispensable(node: number): boolean {
    return this.replacer.isDispensable(this.state, present(this.state.nodes.get(nodeIdOf(node)), "a node"));
  }

  #view(): FailoverView {
    const peers = [...this.heard].map((node) => ({ node: nodeIdOf(node), isReachable: true, silentMs: 0 }));
    const starting = [...this.starting].map(nodeIdOf);
    return {
      ...planContext({ dead: [...this.silent].map(nodeIdOf), nowMs: this.nowMs }),
      isAbsent: () => false,
      grantedUntilMs: () => 0,
      reportOf: (node) => {
        const readySinceMs = starting.includes(node) ? Number.POSITIVE_INFINITY : 0;
        return { lastHeardMs: 0, peers, readySinceMs, keptEpoch: 0, promises: new Map() };
      },
    };
  }
}

const REPLACED = "0 by failover.replaceAfterSeconds";

describe("a node that stays down", () => {
  test("is drained with an event after replaceAfterSeconds, and used again when it returns", () => {
    const scene = new Scene().fail(0).pass(60);
    const before = scene.state;
    expect(scene.draining).toEqual([]);
    expect(scene.pass(1).draining).toEqual([REPLACED]);
    expect(findStateEvents(before, scene.state).map(({ text }) => text)).toEqual([
      "demo-nodes-0 has been down for 60 s: rebuilding its 6 replicas on other nodes",
    ]);
    scene.silent.clear();
    expect(scene.pass(1).draining).toEqual([]);
    expect(scene.fail(0).pass(60).draining).toEqual([]);
  });

  test("is not drained with replaceAfterSeconds 0, which also cancels the drain", () => {
    const scene = new Scene().fail(0).pass(61);
    scene.declare(0);
    expect(scene.pass(2000).draining).toEqual([]);
  });

  test("is drained after 30 minutes by default", () => {
    const scene = new Scene().fail(0);
    scene.declare(undefined);
    expect(scene.pass(1800).draining).toEqual([]);
    expect(scene.pass(1).draining).toEqual([REPLACED]);
  });

  test("is not replaced while it is the only set member of its slots", () => {
    const scene = new Scene();
    scene.changeSlots((slot) => ({
      ...slot,
      replicas: slot.replicas.map((one, i) => withSetMark(one, i === slot.leader ? "member" : "out")),
    }));
    scene.silent.add(0);
    expect([scene.pass(100).draining, scene.blockers]).toEqual([[], expect.stringContaining("no other node leads")]);
  });

  test("keeps its disk until its leaders have had it dropped from the in-sync sets", () => {
    const scene = new Scene().fail(0).pass(61);
    scene.obstacles = [{ reason: "TooFewNodes", text: "", nodes: ["demo-nodes-0"] }];
    expect(scene.isDispensable(0)).toBe(true);
    scene.changeSlots((slot) => ({ ...slot, replicas: slot.replicas.map((one) => withSetMark(one, "member")) }));
    expect(scene.isDispensable(0)).toBe(false);
  });

  test("does not lower the default number of replicas in a cluster of two nodes without a declared size", () => {
    const { state } = new Scene().fail(0).pass(61);
    const two = { nodes: new Map([...state.nodes].slice(0, 2)), tables: new Map() };
    expect(defaultReplicas({ ...state, ...two, settings: { ...state.settings, desired: undefined } })).toBe(2);
  });

  test("is not replaced while its peers still reach it", () => {
    const scene = new Scene().fail(0);
    scene.heard.add(0);
    expect(scene.pass(100).draining).toEqual([]);
  });

  test("has its replacement timer paused, not reset, while it is starting", () => {
    const scene = new Scene().fail(0).pass(40);
    scene.silent.clear();
    scene.starting.add(0);
    expect(scene.pass(100).draining).toEqual([]);
    expect(scene.fail(0).pass(21).draining).toEqual([REPLACED]);
  });

  test("accrues no downtime while the manager is stalled", () => {
    const scene = new Scene().fail(0).pass(5);
    scene.nowMs += 3_600_000;
    expect(scene.pass(5).draining).toEqual([]);
  });

  test("is not replaced while a second node is down too, and its replacement timer restarts when that node returns", () => {
    const scene = new Scene().fail(0, 1).pass(200);
    expect([scene.draining, scene.blockers]).toEqual([[], expect.stringContaining("demo-nodes-1 is missing too")]);
    scene.silent.delete(1);
    expect(scene.pass(59).draining).toEqual([]);
    expect(scene.pass(1).draining).toEqual([REPLACED]);
  });

  test("is replaced together with the other nodes of its machine", () => {
    const scene = new Scene();
    const nodes = [...scene.state.nodes].map(([id, record], i) => [id, { ...record, machine: `m${i >> 1}` }] as const);
    scene.state = { ...scene.state, nodes: new Map(nodes) };
    expect(scene.fail(0, 1).pass(61).draining).toEqual([REPLACED, "1 by failover.replaceAfterSeconds"]);
  });

  test("blocks the replacement of another node until it is fully drained", () => {
    const scene = new Scene().fail(0).pass(61).fail(1).pass(100);
    expect(scene.draining).toEqual([REPLACED]);
    scene.empty(0);
    expect(scene.fail().pass(61).draining).toHaveLength(2);
  });

  test("is not replaced while it has the only replica of a slot", () => {
    const scene = new Scene(1).fail(0).pass(100);
    expect([scene.draining, scene.blockers]).toEqual([[], expect.stringContaining("leads 2 slots of table t")]);
  });

  test("is not replaced while a person has cancelled the moves", () => {
    const scene = new Scene().fail(0);
    scene.state = withMoves(scene.state, { wish: "cancel" });
    expect([scene.pass(100).draining, scene.blockers]).toEqual([[], expect.stringContaining("moves are cancelled")]);
  });

  test("is retired when a new node with an empty disk takes its name, and the new node is not drained", () => {
    const { state } = new Scene().fail(0).pass(61);
    const { nodes } = recordStart(state, registerRequest(9, { name: "demo-nodes-0" }));
    expect([0, 9].map((node) => nodes.get(nodeIdOf(node))?.node.state)).toEqual(["retired", "active"]);
  });

  test("has its disk marked dispensable only once its replicas are rebuilt elsewhere, or if too few nodes remain to rebuild them", () => {
    const scene = new Scene().fail(0).pass(61);
    expect(scene.isDispensable(0)).toBe(false);
    scene.obstacles = [{ reason: "TooFewNodes", text: "", nodes: ["demo-nodes-0"] }];
    expect(scene.isDispensable(0)).toBe(true);
    scene.silent.add(1);
    expect(scene.isDispensable(0)).toBe(false);
    scene.silent.delete(1);
    scene.obstacles = [];
    scene.empty(0);
    expect(scene.isDispensable(0)).toBe(true);
  });
});

describe("manual drains and automatic replacement", () => {
  test.each([0, 61])(
    "a manual drain stays in force when the node returns: drained after %i s of downtime",
    (seconds) => {
      const scene = new Scene().fail(0).pass(seconds);
      scene.drain(0, true);
      scene.pass(100).silent.clear();
      expect(scene.pass(1).draining).toEqual(["0 by cli"]);
    },
  );

  test("if a user cancels a dead node's drain, the node is not replaced automatically until it has recovered and failed again", () => {
    const scene = new Scene().fail(0).pass(61);
    scene.drain(0, false);
    scene.state = recordStart(scene.state, registerRequest(0, { startId: "6".repeat(32) }));
    expect([scene.pass(100).draining, scene.blockers]).toEqual([[], expect.stringContaining("a person cancelled")]);
    scene.silent.clear();
    expect(scene.pass(1).fail(0).pass(61).draining).toEqual([REPLACED]);
  });
});
