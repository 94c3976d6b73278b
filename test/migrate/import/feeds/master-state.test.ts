import { expect, it } from "vitest";
import { findChange, findLoss, type MasterState } from "../../../../migrate/import/feeds/master-state.ts";
import { parseSlotMap } from "../../../../migrate/import/feeds/slot-map.ts";

function master(id: string, slots: string, more: Partial<MasterState> = {}): MasterState {
  const keyCount = more.keyCount ?? 1000;
  return {
    name: id,
    runId: id,
    replicationId: `history of ${id}`,
    keyCount,
    lastingCount: keyCount,
    calls: new Map([["set", 5]]),
    slotMap: parseSlotMap(`${id} :1@2 myself,master - 0 0 1 connected ${slots}`, { host: id, port: 1 }),
    ...more,
  };
}

const [A, B, C] = [master("a", "0-99"), master("b", "100-199"), master("c", "200-299")];
const calling = (command: string) => new Map([["set", 5]]).set(command, 1);

it.each([
  ["a reload has emptied a master", master("c", "200-299", { keyCount: 0, calls: calling("debug") }), true],
  ["a master was flushed", master("c", "200-299", { keyCount: 0, calls: calling("flushall") }), false],
  ["a replica was promoted", master("d", "200-299"), false],
  ["the slots have moved to a new master", master("d", "200-298"), false],
  ["the slots were given to a new master without their keys", master("d", "200-298", { keyCount: 9 }), true],
])("findLoss decides whether the source has lost data: %s", (_, third, isLost) => {
  expect(findLoss([A, B, C], [A, B, third]) !== undefined).toBe(isLost);
  expect(findChange([A, B, C], [A, B, third])).toBeDefined();
});

it("findLoss reports a removed master as a loss, unless its keys have moved to another master", () => {
  expect(findLoss([A, B, C], [A, master("b", "100-299")])).toMatchObject({ now: { keyCount: 2000 } });
  expect(findLoss([A, B, C], [A, master("b", "100-299", { keyCount: 1990 })])).toBeUndefined();
});

it("findLoss does not mistake deleted or expired keys for a loss of data", () => {
  const emptied = master("a", "0-99", { keyCount: 0 });
  expect([findLoss([A], [emptied]), findChange([A], [emptied])]).toEqual([undefined, undefined]);
});
