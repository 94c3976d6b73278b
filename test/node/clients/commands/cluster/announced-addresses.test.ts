import { expect, test } from "vitest";
import { addressFor, readdressFollowers } from "../../../../../node/clients/commands/cluster/announced-addresses.ts";
import type { ExternalAccess } from "../../../../../node/meta/topology/external-access.ts";
import type { Topology } from "../../../../../node/meta/topology/topology.ts";
import { nodeIdOf, topologyNode } from "../../../../support/topology-arbitrary.ts";

const nodeOf = (number: number) => topologyNode(number, { announceHost: "pod", announcePort: number });
const lb = (number: number) => ({ host: `lb-${number}`, port: 6379 });

/** A connection to node 1 of three, of which these have an address. */
function connection(isExternal: boolean, announced: readonly number[]) {
  const addresses = Object.fromEntries(announced.map((number) => [`demo-nodes-${number}`, lb(number)]));
  const external: ExternalAccess = { port: 9224, addresses };
  const nodes = new Map([1, 2, 3].map((number) => [nodeIdOf(number), nodeOf(number)]));
  return { isExternal, cluster: { self: nodeIdOf(1), current: () => ({ nodes, external }) as unknown as Topology } };
}

test.each([
  ["its own", [1, 2, 3], lb(2)],
  ["that of the node that answers", [3, 1], lb(1)],
  ["that of another member", [4, 3], lb(3)],
  ["the internal one, for want of any other", [4], { host: "pod", port: 2 }],
])("a node's address for an external connection is %s", (_what, announced, address) => {
  expect(addressFor(connection(true, announced), nodeOf(2))).toEqual(address);
});

test("a node whose name is a property of every object has no address by that", () => {
  expect(addressFor(connection(true, [1]), topologyNode(2, { name: "constructor" }))).toEqual(lb(1));
});

test("the followers in INFO and ROLE have the addresses of the connection's side", () => {
  const lines = { connected_slaves: 2, slave0: "ip=pod,port=2,state=online", slave1: "ip=?,port=0,state=online" };
  expect(readdressFollowers(connection(false, [2]), lines)).toEqual(lines);
  expect(readdressFollowers(connection(true, [2]), lines)).toEqual({
    ...lines,
    slave0: "ip=lb-2,port=6379,state=online",
  });
});
