/** When the managers confirm that a table is read-only. */

import { expect, test } from "vitest";
import { REPLICA_CATCHING_UP, REPLICA_IN_SYNC } from "../../../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../../../node/meta/ids.ts";
import { beginRestore } from "../../../../../operator/manager/backup/core/marks.ts";
import {
  type ClusterState,
  findTable,
  memberIds,
  type TableRecord,
  toTopology,
} from "../../../../../operator/manager/core/cluster-state.ts";
import { planState } from "../../../../../operator/manager/core/plan.ts";
import { adoptTopology } from "../../../../../operator/manager/recovery/core/adopt-topology.ts";
import { ReadOnlyWatch } from "../../../../../operator/manager/tables/core/read-only-watch.ts";
import { clusterWith, planContext, withTable } from "../../../../support/managers/cluster-states.ts";

const SPEC = { slots: 1, replicas: 2 };
const READ_ONLY = { ...SPEC, readOnly: true } as const;

interface Report {
  epoch: number;
  index: number;
  state: number;
  isAlive: boolean;
}

/** Three nodes, one of which has no replica of the table. */
class Scene {
  state: ClusterState;
  readonly leader: Report = { epoch: 0, index: 10, state: REPLICA_IN_SYNC, isAlive: true };
  readonly follower = { ...this.leader };
  readonly bystander = { ...this.leader };
  watch = this.newWatch();

  constructor() {
    this.state = planState(withTable(clusterWith(["", "", ""]), "orders", SPEC), planContext());
  }

  get record(): TableRecord {
    return findTable(this.state, "orders") as TableRecord;
  }

  newWatch(): ReadOnlyWatch {
    const slotOf = () => this.state.assignments.get(this.record.table.id)?.[0];
    const reportOf = (node: NodeId | undefined): Report => {
      const index = slotOf()?.replicas.findIndex((replica) => replica.node === node);
      return index === -1 ? this.bystander : index === slotOf()?.leader ? this.leader : this.follower;
    };
    return new ReadOnlyWatch({
      isAlive: (node) => reportOf(node).isAlive,
      positionOf: (id) => ({ term: 1, ...reportOf(slotOf()?.replicas.find((replica) => replica.id === id)?.node) }),
      epochsOf: (node) => ({ knownEpoch: reportOf(node).epoch, keptEpoch: reportOf(node).epoch }),
    });
  }

  put(spec: Parameters<typeof withTable>[2]): void {
    this.state = { ...withTable(this.state, "orders", spec), epoch: this.state.epoch + 1 };
  }

  store(...reports: readonly Report[]): void {
    for (const report of reports) report.epoch = this.state.epoch;
  }

  plan(): string {
    this.state = this.watch.plan(this.state, 1000);
    const status = this.watch.statusOf(this.state, this.record);
    return [status?.state ?? "writable", status?.waitsFor?.replace(/.* to /, "")].join(" ").trim();
  }

  enforce(): this {
    this.put(READ_ONLY);
    this.store(this.leader, this.follower);
    expect(this.plan()).toBe("Enforced");
    return this;
  }
}

test("readOnly is Enforced only once every node of the table has stored the setting and the followers have the last writes", () => {
  const scene = new Scene();
  const { leader, follower } = scene;
  expect(scene.plan()).toBe("writable");
  scene.put(READ_ONLY);
  scene.store(follower);
  leader.isAlive = false;
  expect(scene.plan()).toBe("Applying store the change");
  Object.assign(leader, { isAlive: true, index: 15 });
  scene.store(leader);
  expect(scene.plan()).toBe("Applying replicate the last writes");
  Object.assign(follower, { index: 15, state: REPLICA_CATCHING_UP });
  expect(scene.plan()).toBe("Applying replicate the last writes");
  // The leader's log keeps growing, because keys still expire in a read-only table.
  leader.index = 17;
  follower.state = REPLICA_IN_SYNC;
  expect(scene.plan()).toBe("Enforced");
});

test("readOnly stays enforced through node failures, a manager change and other edits", () => {
  const scene = new Scene().enforce();
  Object.assign(scene.leader, { isAlive: false, epoch: 0 });
  scene.watch = scene.newWatch();
  scene.put({ ...READ_ONLY, priority: "Low" });
  expect(scene.plan()).toBe("Enforced");
});

test("if readOnly is quickly turned off and on, it is not Enforced until the nodes have stored the setting again", () => {
  const scene = new Scene().enforce();
  scene.put(SPEC);
  scene.store(scene.leader, scene.follower);
  scene.put(READ_ONLY);
  expect(scene.plan()).toBe("Applying store the change");
});

test("the removal of readOnly shows as Lifting until every live node has applied it", () => {
  const scene = new Scene().enforce();
  scene.put(SPEC);
  scene.store(scene.leader);
  scene.follower.isAlive = false;
  expect(scene.plan()).toBe("Lifting apply the change");
  scene.store(scene.bystander);
  expect(scene.plan()).toBe("writable");
});

test("`readOnly` becomes Enforced even for a table that has never had a write", () => {
  const scene = new Scene();
  scene.leader.index = 0;
  scene.follower.index = 1;
  expect(scene.enforce().record.readOnlyConfirmed).toEqual({ epoch: scene.state.epoch, atMs: 1000 });
});

test("readOnly is not enforced until a running restore ends, and no restore can begin once it is enforced", () => {
  const scene = new Scene();
  const { id } = scene.record.table;
  scene.state = { ...scene.state, tables: new Map([[id, beginRestore(scene.record)]]) };
  scene.put(READ_ONLY);
  scene.store(scene.leader, scene.follower);
  expect(scene.plan()).toBe("Applying end");
  expect(beginRestore(new Scene().enforce().record).table.isRestoring).toBeUndefined();
});

test("readOnly is cleared from restored metadata if the nodes' newer topology shows the table as writable", () => {
  const scene = new Scene().enforce();
  const copy = scene.state;
  scene.put(SPEC);
  const isHeard = (node: NodeId) => memberIds(copy).includes(node);
  const input = { nowMs: 0, isHeard, wasDeclared: () => false, positionOf: () => undefined };
  scene.state = adoptTopology(copy, toTopology(scene.state, []), input);
  expect([scene.record.table.readOnly, scene.record.readOnlyConfirmed]).toEqual([undefined, undefined]);
});

test("after a metadata restore, `readOnly` is in the state Applying until the nodes have stored it again", () => {
  const scene = new Scene().enforce();
  const copy = scene.state;
  scene.put(SPEC);
  scene.store(scene.leader, scene.follower);
  const input = { nowMs: 0, isHeard: () => true, wasDeclared: () => true, positionOf: () => undefined };
  scene.state = adoptTopology(copy, toTopology(scene.state, []), input);
  expect(scene.plan()).toBe("Applying store the change");
});
