import { expect, it } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { requireCallMemory } from "../../../node/calls/call-memory.ts";
import { commandCall } from "../../../node/calls/slot-call.ts";
import type { TableView } from "../../../node/calls/tables.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import { UNMEASURED_MEMORY } from "../../../node/resp/working-memory.ts";

const KEYS = Array.from({ length: 20_000 }, (_, i) => `key:${i}`);
const memory = { ...UNMEASURED_MEMORY, tryMakeRoom: (sizeBytes: number) => sizeBytes <= 8 * 2 ** 20 };

function refusalOf(name: string, words: readonly string[]): string | undefined {
  const target = { table: {} as TableView, slot: 0, protocol: 2 } as const;
  return requireCallMemory(memory, commandCall(target, commandNamed(name), Argv.of(name, ...words)), false)?.error;
}

it.each([
  ["pfcount", KEYS],
  ["pfmerge", KEYS],
  ["lmpop", [`${KEYS.length}`, ...KEYS, "LEFT"]],
  ["zmpop", [`${KEYS.length}`, ...KEYS, "MIN"]],
])("%s visits 20,000 keys one by one, so 8 MiB are enough", (name, words) => {
  expect(refusalOf(name, words)).toBeUndefined();
});

it("SUNION holds 20,000 keys at once, so it is refused with 8 MiB", () => {
  expect(refusalOf("sunion", KEYS)).toMatch(/^OOM 'sunion' needs \d+ more bytes/);
});
