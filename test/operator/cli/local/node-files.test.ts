import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { listNodeFiles, readNodeTopology } from "../../../../operator/cli/local/node-files.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

test.each(["with", "without"])("a node's files are read %s a shell, and a failed read is an error", async (shell) => {
  const directory = makeFolder();
  onTestFinished(() => void vi.unstubAllEnvs());
  if (shell === "without") vi.stubEnv("PATH", directory);
  const patterns = ["lost-writes/*.log", "retired-*"];
  const missing = join(directory, "missing");
  expect([await listNodeFiles(missing, patterns), readNodeTopology(missing)]).toEqual([[], ""]);
  mkdirSync(join(directory, "retired-1/topology.json"), { recursive: true });
  writeFileSync(join(directory, "topology.json"), "{}");
  expect([await listNodeFiles(directory, patterns), readNodeTopology(directory)]).toEqual([["retired-1"], "{}"]);
  expect(() => readNodeTopology(join(directory, "retired-1"))).toThrow("EISDIR");
});
