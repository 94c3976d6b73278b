import { expect, test } from "vitest";
import { addressFor, readdressFollowers } from "../../../../../node/clients/commands/cluster/announced-addresses.ts";
import type { ExternalAccess } from "../../../../../node/meta/topology/external-access.ts";
import type { Topology } from "../../../../../node/meta/topology/topology.ts";
import { nodeIdOf, topologyNode } from "../../../../support/topology-arbitrary.ts";

const nodeOf = (number: number) => topologyNode(number, { announceHost: "pod", announcePort: number });
const lb = (number: number) => ({ host: `lb-${number}`, port: 6379 });

/** Returns a fake connection to node 1 of three. The nodes listed in `announced` have an external address. */
function connection(isExternal: boolean, announced: readonly number[]) {
  const addresses = Object.fromEntries(announced.map((number) => [`demo-nodes-${number}`, lb(number)]));
  const external: ExternalAccess = { port: 9224, addresses };
  const nodes = new Map([1, 2, 3].map((number) => [nodeIdOf(number), nodeOf(number)]));
  return { isExternal, cluster: { self: nodeIdOf(1), current: () => ({ nodes, external }) as unknown as Topology } };
}

test.each([
  ["that node's external address", [1, 2, 3], lb(2)],
  ["the answering node's, if that node has none", [3, 1], lb(1)],
  ["a third node's, if the answering node has none either", [4, 3], lb(3)],
  ["its internal address, if no node has an external one", [4], { host: "pod", port: 2 }],
])("the address that an external client gets for a node is %s", (_what, announced, address) => {
  expect(addressFor(connection(true, announced), nodeOf(2))).toEqual(address);
});

test("a node named `constructor` does not get Object.prototype's property as its external address", () => {
  expect(addressFor(connection(true, [1]), topologyNode(2, { name: "constructor" }))).toEqual(lb(1));
});

test("INFO and ROLE show the followers' external addresses only to external clients", () => {
  const lines = { connected_slaves: 2, slave0: "ip=pod,port=2,state=online", slave1: "ip=?,port=0,state=online" };
  expect(readdressFollowers(connection(false, [2]), lines)).toEqual(lines);
  expect(readdressFollowers(connection(true, [2]), lines)).toEqual({
    ...lines,
    slave0: "ip=lb-2,port=6379,state=online",
  });
});
