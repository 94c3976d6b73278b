import { expect, test } from "vitest";
import { Argv } from "../../../../../node/base/argv.ts";
import { memoryCommands } from "../../../../../node/clients/commands/server/memory-report.ts";
import { ReplyWriter } from "../../../../../node/resp/reply.ts";
import { testMemory } from "../../../../support/limits/test-memory.ts";

test("MEMORY DOCTOR explains unused memory without naming a storage engine", () => {
  const lines = { mem_fragmentation_ratio: "2.00", used_memory_rss_human: "200M", used_memory_human: "100M" };
  const reply = new ReplyWriter(testMemory);
  const doctor = memoryCommands.find(({ name }) => name === "memory|doctor");
  doctor?.execute({ node: { infoLines: () => lines } } as never, Argv.of("MEMORY", "DOCTOR"), reply);
  const text = reply.buf.toString("utf8", 0, reply.length);
  expect(text).toContain("holds 200M, of which 100M are in use");
  expect(text).not.toMatch(/LevelDB|RocksDB/);
});
