import { expect, test } from "vitest";
import { memoryLimitFor } from "../../../node/base/process/memory-limit.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { nodeMemoryBytes, withMemory } from "../../../operator/resources/node-memory.ts";

const MIB = 2 ** 20;

test("a node's memory is derived from its cache size, including the default size", () => {
  for (const [config, cacheMiB] of [
    [{}, 256],
    [{ cacheBytes: "1Gi" }, 1024],
    [{ cacheBytes: 64 * MIB }, 64],
  ] as const) {
    const bytes = nodeMemoryBytes(config, nodeOptions);
    expect(bytes).toBeGreaterThanOrEqual(memoryLimitFor(cacheMiB * MIB));
    expect(bytes).toBeLessThan(memoryLimitFor(cacheMiB * MIB) + MIB);
    expect(bytes % MIB).toBe(0);
  }
});

test.each([
  ["nothing", undefined, { requests: { memory: "768Mi" }, limits: { memory: "768Mi" } }],
  [
    "only a CPU request",
    { requests: { cpu: "1" } },
    { requests: { cpu: "1", memory: "768Mi" }, limits: { memory: "768Mi" } },
  ],
  ["a memory limit", { limits: { memory: "2Gi" } }, { limits: { memory: "2Gi" } }],
  ["a memory request", { requests: { memory: "1Gi" } }, { requests: { memory: "1Gi" } }],
])(
  "a node's default memory request and limit apply only if the user sets neither (the user sets %s)",
  (_, user, resources) => {
    expect(withMemory(user, 768 * MIB)).toEqual(resources);
  },
);

test("I/O threads add to a node's memory only if ioThreads is positive", () => {
  const sizes = [{}, { ioThreads: -1 }, { ioThreads: 0 }, { ioThreads: 2 }, { ioThreads: "4" }].map(
    (config) => nodeMemoryBytes(config, nodeOptions) / MIB,
  );
  expect(sizes).toEqual([640, 640, 640, 688, 736]);
});
