import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { beforeEach, expect, test } from "vitest";
import { createLocalFinder, type LocalFinderDeps } from "../../../../operator/cli/local/finder.ts";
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

test("local findings report process exits, lost writes and quarantined data, and are empty for a healthy cluster", async () => {
  const state = new StateDirectory(folder, "demo");
  state.prepare();
  state.writeRecord(record);
  expect(await listLocalFindings(state, 0)).toEqual([]);
  mkdirSync(join(state.dataOf("node-0"), "lost-writes"), { recursive: true });
  expect(await listLocalFindings(state, 0)).toEqual([]);
  writeFileSync(join(state.dataOf("node-0"), "lost-writes/orders-3-7-120.log"), "");
  mkdirSync(join(state.dataOf("node-1"), "retired-5f"), { recursive: true });
  state.writeRecord({ ...record, exits: [{ name: "node-1", how: "exit code 1", at: "2026-01-01T00:00:00.000Z" }] });
  expect((await listLocalFindings(state, 0)).map(describeFinding)).toEqual([
    expect.stringContaining(
      `demo-nodes-0 has writes that were lost in a failover: \`pika lost-writes ${folder}/demo/node-0/`,
    ),
    "node-1 exited at 2026-01-01T00:00:00.000Z and was restarted (exit code 1): `pika logs node-1` shows why",
    expect.stringContaining(`demo-nodes-1 quarantined data in ${folder}/demo/node-1/retired-5f`),
  ]);
});

test("a process that keeps crashing is a warning, until it has run for a minute", async () => {
  const state = new StateDirectory(folder, "demo");
  state.prepare();
  state.writeRecord({
    ...record,
    exits: [{ name: "node-1", how: "SIGKILL", at: new Date(0).toISOString(), count: 3 }],
  });
  expect(await listLocalFindings(state, 59_000)).toMatchObject([
    { severity: "warning", title: "demo-nodes-1 keeps crashing", nodes: ["demo-nodes-1"] },
  ]);
  expect(await listLocalFindings(state, 60_000)).toMatchObject([{ severity: "info" }]);
});

test("suggested commands name the cluster if its directory has several, and `pika status` accepts that", async () => {
  for (const cluster of ["demo", "other"]) {
    const state = new StateDirectory(folder, cluster);
    state.prepare();
    state.writeRecord({ ...record, cluster });
  }
  const finder = createLocalFinder({} as LocalFinderDeps);
  const describe = async (name: string | undefined, words: readonly string[]) => {
    const command = finder.addOptions(new Command("status").exitOverride(), "managers").parse(words, { from: "user" });
    return (await finder.find(name, command)).describe();
  };
  const { flags } = await describe("other", ["--data-dir", folder]);
  expect(await describe(undefined, flags)).toMatchObject({ name: "other" });
});
