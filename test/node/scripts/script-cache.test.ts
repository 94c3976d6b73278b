import { afterEach, beforeEach, expect, it } from "vitest";
import { commandLimit } from "../../../node/resp/limits.ts";
import { createScript, type Script, ScriptCache } from "../../../node/scripts/script-cache.ts";

const LIMIT_BYTES = 10_000;
const { bytes } = commandLimit;
beforeEach(() => void Object.assign(commandLimit, { bytes: LIMIT_BYTES }));
afterEach(() => void Object.assign(commandLimit, { bytes }));

it("a table that floods the script cache evicts only its own unused scripts, and none from SCRIPT LOAD", () => {
  const cache = new ScriptCache();
  const add = (table: number, body: string, isLoaded = false) =>
    cache.add(table, createScript(body, isLoaded) as Script);
  const [others, loaded, used, unused] = [
    add(2, "return 2"),
    add(1, "return 1", true),
    add(1, "return 3"),
    add(1, "return 4"),
  ];
  for (let i = 0; i < 100; i++) {
    used.isUsed = true;
    add(1, `return 'new ${i}'`);
    expect(cache.sizeBytes).toBeLessThanOrEqual(LIMIT_BYTES);
  }
  expect([loaded, used, unused, others].map(({ sha }) => cache.bySha(1, sha))).toEqual([
    loaded,
    used,
    undefined,
    undefined,
  ]);
  expect(cache.byBody(2, "return 2")).toBe(others);
  cache.keepTables((table) => table === 2);
  expect(cache.count).toBe(1);
});
