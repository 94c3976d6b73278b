import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { listLocalFindings } from "../../../../operator/cli/local/findings.ts";
import { type ClusterRecord, StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import { describeFinding } from "../../../../operator/diagnosis/finding.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

let folder: string;
beforeEach(() => {
  folder = makeFolder();
});

const node = { name: "demo-nodes-0", clientPort: 1, httpPort: 2 };
const record: ClusterRecord = {
  schema: "local-cluster",
  version: 1,
  cluster: "demo",
  supervisor: { pid: 4_000_000, startTime: "1" },
  portBase: 9200,
  managers: [],
  nodes: [node, { ...node, name: "demo-nodes-1" }],
  tables: [],
  children: [],
  startFlags: {},
  generation: 1,
  phase: "ready",
  message: "",
};

test("local findings report process exits, lost writes and quarantined data, and are empty for a healthy cluster", () => {
  const state = new StateDirectory(folder, "demo");
  state.prepare();
  state.writeRecord(record);
  expect(listLocalFindings(state)).toEqual([]);
  mkdirSync(join(state.dataOf("node-0"), "lost-writes"), { recursive: true });
  expect(listLocalFindings(state)).toEqual([]);
  writeFileSync(join(state.dataOf("node-0"), "lost-writes/orders-3-7-120.log"), "");
  mkdirSync(join(state.dataOf("node-1"), "retired-5f"), { recursive: true });
  state.writeRecord({ ...record, exits: [{ name: "node-1", how: "exit code 1", at: "2026-01-01T00:00:00.000Z" }] });
  expect(listLocalFindings(state).map(describeFinding)).toEqual([
    expect.stringContaining(
      `node-0 has writes that were lost in a failover: \`pika lost-writes ${folder}/demo/node-0/`,
    ),
    "node-1 exited at 2026-01-01T00:00:00.000Z and was restarted (exit code 1): `pika logs` shows why",
    expect.stringContaining(`node-1 quarantined data in ${folder}/demo/node-1/retired-5f`),
  ]);
});
