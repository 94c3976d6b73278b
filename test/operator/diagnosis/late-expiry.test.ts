import { expect, test } from "vitest";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import { diagnose } from "../../../operator/diagnosis/diagnose.ts";
import { makeFinding } from "../../../operator/diagnosis/finding.ts";
import { IDLE_LOAD, nodeReply, snapshotOf, tableReply } from "../../console/server/core/snapshots.ts";

const [LATE, OTHER] = [tableReply(1), tableReply(2)];
const FILLING = { diskForecast: { bytesPerDay: 1, fullInSeconds: 3600, basisSeconds: 600 } };

function lateNode(number: number, lagMs: number, state = "Ok"): NodeReply {
  const disk = { state, sizeBytes: 2 ** 32, availableBytes: 2 ** 31 };
  return nodeReply(number, { load: { ...IDLE_LOAD, disk, lateExpiry: [{ table: LATE.id, lagMs }] } });
}

function diagnoseNodes(members: NodeReply[], reported: Finding[] = []) {
  const { status, nodes } = snapshotOf({ nodes: members });
  const holdersOf = () => new Map(nodes.map(({ name }) => [name, 0]));
  return diagnose({ status, nodes, tables: [LATE, OTHER], backups: [], reported, previous: [], holdersOf });
}

const select = (findings: Finding[], wanted = "ExpiryBehind") => findings.filter(({ reason }) => reason === wanted);

test("ExpiryBehind names the table, and its lag on each node, in one finding whose text does not change with the lag", () => {
  const diagnosis = diagnoseNodes([lateNode(0, 300_000), nodeReply(1), lateNode(2, 9_000_000)]);
  const found = select(diagnosis.ofCluster());
  expect(found).toMatchObject([
    {
      text: expect.stringMatching(/^table t1: expiry is behind on demo-nodes-0 and demo-nodes-2/),
      tables: ["t1"],
      nodes: ["demo-nodes-0", "demo-nodes-2"],
      figures: ["demo-nodes-0: 5 min behind", "demo-nodes-2: 2.5 h behind"],
    },
  ]);
  expect([LATE, OTHER].map((table) => select(diagnosis.ofTable(table)).length)).toEqual([1, 0]);
  const later = diagnoseNodes([lateNode(0, 400_000), nodeReply(1), lateNode(2, 400_000)]);
  expect(select(later.ofCluster())[0]?.text).toBe(found[0]?.text);
});

test("ExpiryBehind is not raised for a node that is down, or whose replay backlog explains the lag", () => {
  const backlog = makeFinding("ReplayBacklog", { title: "", text: "", nodes: ["demo-nodes-0"], tables: ["t1"] });
  const down = { ...lateNode(1, 300_000), isAlive: false };
  const diagnosis = diagnoseNodes([lateNode(0, 300_000), down, nodeReply(2)], [backlog]);
  expect(select([...diagnosis.ofCluster(), ...diagnosis.ofTable(LATE)])).toEqual([]);
});

test.each([
  ["DiskFillingUp", "Ok"],
  ["DiskSpaceLow", "Low"],
])("%s names the expiry as its likely cause, if that is behind on the same node", (reason, state) => {
  const late = { ...lateNode(0, 300_000, state), ...FILLING };
  const [blamed] = select(diagnoseNodes([late, nodeReply(1)]).ofCluster(), reason);
  expect(blamed?.text).toMatch(/on demo-nodes-0, probably because the expiry of table t1 is behind$/);
  expect(blamed?.remedy).toMatch(/fewer keys that expire.*storage\.size/);
  const prompt = { ...late, load: { ...IDLE_LOAD, disk: late.load?.disk } };
  const [plain] = select(diagnoseNodes([prompt, lateNode(1, 300_000)]).ofCluster(), reason);
  expect(plain?.text).toMatch(/on demo-nodes-0$/);
});
