import { chmodSync, chownSync, mkdirSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { DataDirectory } from "../../../../node/engine/data-directory.ts";
import { canRun } from "../../../support/not-run.ts";
import { ProcessCluster } from "../../../support/processes/process-cluster.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

const modeOf = (path: string) => (statSync(path).mode & 0o7777).toString(8);

test.each([
  ["022", ["660", "770"]],
  ["077", ["600", "700"]],
])("a node that is started with umask %s creates files with the modes %j", async (umask, modes) => {
  const cluster = new ProcessCluster();
  onTestFinished(() => cluster.remove());
  await cluster.startAlone({ setup: `umask ${umask}` });
  const directory = cluster.dataOf("alone");
  const paths = readdirSync(directory, { recursive: true, encoding: "utf8" }).map((name) => join(directory, name));
  // RocksDB creates its files without the group's right to write.
  const found = new Set([directory, ...paths].map((path) => modeOf(path).replace("640", "660").replace("750", "770")));
  expect([...found].sort()).toEqual(modes);
});

/** Opens an existing data directory, and returns the modes of its root, of a part of it, and of a foreign directory in it. */
function reopen(prepare: (path: string) => void): string[] {
  const path = makeFolder();
  DataDirectory.open({ path, cluster: undefined }).release();
  const parts = ["lost-writes", "foreign"].map((name) => join(path, name));
  for (const part of parts) {
    mkdirSync(part);
    chmodSync(part, 0o755);
  }
  prepare(path);
  DataDirectory.open({ path, cluster: undefined }).release();
  return [path, ...parts].map(modeOf);
}

test("an existing data directory loses only the rights of others, and a shared one keeps them", () => {
  expect(reopen((path) => chmodSync(path, 0o775))).toEqual(["770", "750", "755"]);
  expect(reopen((path) => chmodSync(path, 0o1777))).toEqual(["1777", "750", "755"]);
});

const lacks = process.getuid?.() === 0 ? "" : "it needs root";
test.runIf(canRun("a volume of another user", lacks))(
  "the root of a volume that another user owns stays as it is",
  () => {
    const modes = reopen((path) => {
      chmodSync(path, 0o777);
      chownSync(path, 12_345, 12_345);
    });
    expect(modes).toEqual(["777", "750", "755"]);
  },
);
