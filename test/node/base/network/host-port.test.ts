import { expect, test } from "vitest";
import { hostPort, isWildcard, socketAddress } from "../../../../node/base/network/host-port.ts";
import { readOptions } from "../../../../node/base/options.ts";
import { describeSelf } from "../../../../node/member/node-description.ts";
import { nodeOptions } from "../../../../node/options/node-options.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

test("only an IPv6 address gets brackets, and only once", () => {
  expect(["db", "10.0.0.1", "::1", "[fd00::2]"].map((host) => hostPort(host, 1))).toEqual([
    "db:1",
    "10.0.0.1:1",
    "[::1]:1",
    "[fd00::2]:1",
  ]);
});

test("an IPv4 client of a dual-stack socket is shown as IPv4", () => {
  expect(["::ffff:10.0.0.1", "::ffff:1", undefined].map((address) => socketAddress(address, 5))).toEqual([
    "10.0.0.1:5",
    "[::ffff:1]:5",
    "?:5",
  ]);
});

test("isWildcard recognizes every spelling of the wildcard address", () => {
  const wildcards = ["", "0.0.0.0", "::", "[::]", "::0", "0:0:0:0:0:0:0:0"];
  expect([...wildcards, "::1", "10.0.0.0", "db"].filter(isWildcard)).toEqual(wildcards);
});

test.each([{ host: "[fd00::2]" }, { host: "[::]", announceHost: "[fd00::2]" }])(
  "a node announces its IPv6 address without brackets: %j",
  (values) => {
    const options = readOptions(nodeOptions, [{ describe: String, values }]);
    expect(describeSelf(options, nodeIdOf(0), 1)).toMatchObject({ host: "fd00::2", announceHost: "fd00::2" });
  },
);
