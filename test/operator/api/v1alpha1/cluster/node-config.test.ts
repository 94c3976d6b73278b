import { expect, test } from "vitest";
import { nodeOptions } from "../../../../../node/options/node-options.ts";
import {
  findConfigFault,
  liveConfigOf,
  startFlagsOf,
} from "../../../../../operator/api/v1alpha1/cluster/node-config.ts";

const faultOf = (config: Readonly<Record<string, string | number>>) => {
  const fault = findConfigFault(config, nodeOptions);
  return fault && `${fault.option} ${fault.message}`;
};

test("node options that need a restart become flags, and the other options become live config, sorted by name", () => {
  const config = { slowlogMicros: -1, cacheBytes: "64Mi", logLevel: "warn", maxClients: 7 };
  expect(startFlagsOf(config, nodeOptions)).toEqual({ "cache-bytes": "64Mi" });
  expect(Object.entries(liveConfigOf(config, nodeOptions))).toEqual([
    ["logLevel", "warn"],
    ["maxClients", "7"],
    ["slowlogMicros", "-1"],
  ]);
  expect([startFlagsOf({}, nodeOptions), liveConfigOf({}, nodeOptions)]).toEqual([{}, {}]);
});

test.each([
  [{ cacheBytes: "256Mi", maxClients: 500 }, undefined],
  [{ cashBytes: 1 }, "cashBytes is not an option; valid options are cacheBytes, "],
  [{ maxClients: 0 }, "maxClients is 0; allowed is a whole number from 1 to 1000000"],
  [{ fsync: "maybe" }, 'fsync is "maybe"; allowed are always, everysec, no'],
  [{ port: 5 }, "port is set by what starts the nodes; leave it out"],
])("a config error names the option and its allowed values: %j", (config, expected) => {
  const fault = faultOf(config as Readonly<Record<string, string | number>>);
  if (expected === undefined) expect(fault).toBeUndefined();
  else expect(fault).toContain(expected);
});

test("fractional sizes are converted to whole numbers, as in the input hashes of running pods", () => {
  const config = { cacheBytes: "1.5Gi", memoryBytes: "4096Mi", followerLogBytes: "0.5G" };
  expect(findConfigFault(config, nodeOptions)).toBeUndefined();
  expect(startFlagsOf(config, nodeOptions)).toEqual({ "cache-bytes": "1536Mi", "memory-bytes": "4096Mi" });
  expect(liveConfigOf(config, nodeOptions)).toEqual({ followerLogBytes: "500M" });
});
