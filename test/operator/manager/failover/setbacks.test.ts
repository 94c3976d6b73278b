import { expect, test } from "vitest";
import { describeFinding } from "../../../../operator/diagnosis/finding.ts";
import { emptyState } from "../../../../operator/manager/core/cluster-state.ts";
import { recordStart } from "../../../../operator/manager/core/registration.ts";
import { Setbacks } from "../../../../operator/manager/failover/setbacks.ts";
import { clusterWith, registerRequest } from "../../../support/managers/cluster-states.ts";
import { CLUSTER, nodeIdOf } from "../../../support/topology-arbitrary.ts";

const HOUR_MS = 3600 * 1000;

test("the finding for a node with damaged data says whether the node is being resynced, and expires after an hour", () => {
  const setbacks = new Setbacks();
  const node = { id: nodeIdOf(0), name: "n-0" };
  const notes = (nowMs: number) => setbacks.findings(emptyState(CLUSTER), nowMs).map(describeFinding);
  setbacks.noteDamage(node, { damage: "7.ldb: EIO", refusal: "it holds the last copy of 3 slots", nowMs: 0 });
  expect(notes(1)).toEqual([
    "n-0 has damaged data (7.ldb: EIO) and is not replaced: it holds the last copy of 3 slots. Check its disk",
  ]);
  setbacks.noteDamage(node, { damage: "7.ldb: EIO", nowMs: 10 });
  expect(notes(11)).toEqual([
    "n-0 has damaged data (7.ldb: EIO) and is resyncing from the other nodes. Check its disk",
  ]);
  expect(notes(HOUR_MS + 10)).toEqual([]);
});

test("the finding that a damaged node could not be replaced clears once the node rejoins with an empty disk", () => {
  const setbacks = new Setbacks();
  const state = clusterWith([""]);
  setbacks.noteDamage({ id: nodeIdOf(0), name: "demo-nodes-0" }, { damage: "EIO", refusal: "no replica", nowMs: 0 });
  expect(setbacks.findings(state, 1).map(describeFinding)).toHaveLength(1);
  expect(
    setbacks.findings(recordStart(state, registerRequest(9, { name: "demo-nodes-0" })), 1).map(describeFinding),
  ).toEqual([]);
});
