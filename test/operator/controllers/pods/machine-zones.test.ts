import { expect, test } from "vitest";
import { silentLogger } from "../../../../node/base/log.ts";
import type { ClusterObservation } from "../../../../operator/controllers/core/cluster-observation.ts";
import {
  type MachineZoneDeps,
  MachineZoneReader,
  REREAD_MS,
} from "../../../../operator/controllers/pods/machine-zones.ts";
import { ApiError } from "../../../../operator/kube/api-error.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

/** @param nodes maps each Kubernetes Node's name to its zone, or to the HTTP status with which reading that Node fails. */
function setUp(nodes: Record<string, string | number>) {
  const asked: string[] = [];
  const addresses = ["InternalIP", "ExternalIP", "Hostname"].map((type) => ({ type, address: `the ${type}` }));
  const get = async (_resource: unknown, { name }: { readonly name: string }) => {
    asked.push(name);
    const zone = nodes[name];
    if (typeof zone === "number") throw new ApiError("refused", { status: zone, reason: "" });
    return zone === undefined
      ? undefined
      : { metadata: { labels: zone ? { "topology.kubernetes.io/zone": zone } : {} }, status: { addresses } };
  };
  const clock = new VirtualClock();
  const reader = new MachineZoneReader({ client: { get }, clock, logger: silentLogger } as MachineZoneDeps);
  const observation = {
    pods: [{ metadata: { labels: { "app.kubernetes.io/component": "node" } }, spec: { nodeName: "new" } }],
    manager: {
      kind: "Leads",
      cluster: { spec: { machineZones: { old: "stored", unused: "x" } } },
      nodes: [{ state: "active", machine: "old" }, { state: "retired", machine: "unused" }, { state: "active" }],
    },
  } as unknown as ClusterObservation;
  return { asked, clock, reader, read: () => reader.read(observation, new AbortController().signal) };
}

test.each([
  ["both Nodes have a zone label", { old: "a", new: "b" }, { old: "a", new: "b" }],
  ["a label was removed", { old: "", new: "b" }, { new: "b" }],
  ["a Node is gone", { new: "b" }, { old: "stored", new: "b" }],
  ["the API server fails", { old: 500, new: 500 }, { old: "stored" }],
  ["the operator may not read Nodes", { old: 403, new: 403 }, undefined],
])("zones are read from the labels of Nodes: %s", async (_what, nodes, zones) => {
  expect(await setUp(nodes).read()).toEqual(zones);
});

test("the result of reading a Node, even a 403, is cached until REREAD_MS has passed", async () => {
  const nodes: Record<string, string | number> = { old: "a", new: 403 };
  const { asked, clock, read } = setUp(nodes);
  await read();
  nodes.new = "b";
  expect([await read(), asked]).toEqual([{ old: "a" }, ["new", "old"]]);
  clock.advance(REREAD_MS);
  expect(await read()).toEqual({ old: "a", new: "b" });
});

test.each([
  ["a", ["the ExternalIP"]],
  [403, []],
  [500, undefined],
])(
  "a Node's addresses are its ExternalIPs; they are empty if reading the Node fails with 403, and unknown with 500: %s",
  async (answer, addresses) => {
    const { reader, read } = setUp({ new: answer });
    await read();
    expect(reader.externalAddresses().get("new")).toEqual(addresses);
  },
);
