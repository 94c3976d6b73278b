import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeEach, expect, test } from "vitest";
import { encodeTopology } from "../../../../node/meta/topology/codec.ts";
import type { Topology } from "../../../../node/meta/topology/topology.ts";
import { countLocalMembers } from "../../../../operator/cli/local/members.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";
import { CLUSTER, topologyNode } from "../../../support/topology-arbitrary.ts";

let path: string;
beforeEach(() => {
  path = makeFolder();
});

/** Writes the topology file of node `index`, with the given epoch and node names. A name that contains "gone" is retired. */
function keep(index: number, epoch: number, names: readonly string[]): void {
  const nodes = names.map((name, i) =>
    topologyNode(i + 1, { name, state: name.includes("gone") ? "retired" : "active" }),
  );
  const topology: Topology = {
    clusterId: CLUSTER,
    epoch,
    nodes: new Map(nodes.map((node) => [node.id, node])),
    tables: new Map(),
    assignments: new Map(),
    adminPasswordHashes: [],
    nodeConfig: {},
    featureLevel: 1,
    managers: [],
  };
  mkdirSync(join(path, `node-${index}`), { recursive: true });
  writeFileSync(join(path, `node-${index}`, "topology.json"), JSON.stringify(encodeTopology(topology)));
}

test("a topology file whose read never returns is skipped", () => {
  keep(1, 5, ["demo-nodes-0", "demo-nodes-1"]);
  mkdirSync(join(path, "node-0"));
  execFileSync("mkfifo", [join(path, "node-0/topology.json")]);
  expect(countLocalMembers(path)).toBe(2);
});

test("countLocalMembers returns the highest node ordinal in the newest topology plus one, ignoring retired nodes", () => {
  expect(countLocalMembers(join(path, "none"))).toBe(0);
  expect(countLocalMembers(path)).toBe(0);
  keep(0, 5, ["demo-nodes-0", "demo-nodes-1"]);
  expect(countLocalMembers(path)).toBe(2);
  keep(1, 9, ["demo-nodes-0", "demo-nodes-3", "gone-nodes-7"]);
  expect(countLocalMembers(path)).toBe(4);
  writeFileSync(join(path, "node-1", "topology.json"), "{");
  expect(countLocalMembers(path)).toBe(2);
});
