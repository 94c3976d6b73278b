import { existsSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, describe, expect, test } from "vitest";
import { type ClusterRecord, listClusters, StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

let dataDir: string;
beforeEach(() => {
  dataDir = makeFolder();
});

const record: ClusterRecord = {
  schema: "local-cluster",
  version: 1,
  cluster: "demo",
  supervisor: { pid: 4_000_000, startTime: "1" },
  portBase: 9200,
  managers: ["http://127.0.0.1:9200"],
  nodes: [{ name: "demo-nodes-0", clientPort: 9221, httpPort: 9223 }],
  tables: [{ name: "default", hasPassword: false }],
  children: [],
  startFlags: {},
  generation: 3,
  phase: "ready",
  message: "",
};

describe("StateDirectory", () => {
  test("adds --data-dir to suggested commands unless the directory is the default", () => {
    expect(new StateDirectory(".pika", "demo").commandFor("down")).toBe("`pika down`");
    expect(new StateDirectory("/tmp/x", "demo").commandFor("down")).toBe("`pika down --data-dir /tmp/x`");
    expect(new StateDirectory("it's", "demo").commandFor("apply")).toBe("`pika apply --data-dir 'it'\\''s' -f FILE`");
  });

  test("creates the secret once, readable only by its owner", () => {
    const state = new StateDirectory(dataDir, "demo");
    state.prepare();
    const { mtimeMs, mode, size } = statSync(state.secretFile);
    expect([mode & 0o777, size]).toEqual([0o600, 65]);
    // Nodes create their logs and data with their own umask, so the state directory itself must be private.
    expect(statSync(state.path).mode & 0o777).toBe(0o700);
    state.prepare();
    expect(statSync(state.secretFile).mtimeMs).toBe(mtimeMs);
  });

  test("reads back the record that was written, or undefined if there is none", () => {
    const state = new StateDirectory(dataDir, "demo");
    expect(state.readRecord()).toBeUndefined();
    state.prepare();
    expect(listClusters(dataDir)).toEqual([]);
    state.writeRecord(record);
    expect(state.readRecord()).toEqual(record);
    expect(listClusters(dataDir)).toEqual(["demo"]);
    state.removeRecord();
    expect(existsSync(state.secretFile)).toBe(true);
    expect(listClusters(dataDir)).toEqual([]);
  });

  test.each(["", "{", '{"schema":"other"}'])(
    "reading a damaged cluster.json throws an error that names the file: %j",
    (text) => {
      const state = new StateDirectory(dataDir, "demo");
      state.prepare();
      writeFileSync(join(state.path, "cluster.json"), text);
      expect(() => state.readRecord()).toThrow(join(state.path, "cluster.json"));
    },
  );
});

test("listClusters of a directory that does not exist is empty", () => {
  expect(listClusters(join(dataDir, "none"))).toEqual([]);
});
