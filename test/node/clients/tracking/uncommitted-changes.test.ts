import { expect, test } from "vitest";
import { nextTurn } from "../../../../node/base/clock.ts";
import type { Calls } from "../../../../node/calls/calls.ts";
import { type Settle, Turn } from "../../../../node/calls/scheduling/turn.ts";
import { UncommittedChanges } from "../../../../node/clients/tracking/uncommitted-changes.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { testMemory } from "../../../support/limits/test-memory.ts";

const TABLE = tableId(1);

function setUp() {
  const held: Settle[] = [];
  const hold = (_: unknown, settle: Settle) => void held.push(settle);
  const gate = { endTurn: () => false, findBlocker: () => "lease", hold, holdForCommit: hold };
  const turn = new Turn(() => undefined, expect.unreachable as (error: unknown) => void, { memory: testMemory, gate });
  const changes = new UncommittedChanges({ turn } as Calls);
  const sent: string[] = [];
  return {
    turn,
    reply: (name: string) => turn.whenSafe(2, () => sent.push(name)),
    invalidate: (name: string) => changes.add(TABLE, () => sent.push(name)),
    commit: () => {
      for (const settle of held.splice(0)) settle(undefined);
      return sent.splice(0);
    },
  };
}

test("invalidations are sent at the commit, after all replies of the same event-loop iteration", async () => {
  const { reply, invalidate, commit } = setUp();
  invalidate("a changed");
  reply("SET a");
  reply("GET b");
  invalidate("b changed");
  reply("SET b");
  await nextTurn();
  expect(commit()).toEqual(["SET a", "GET b", "SET b", "a changed", "b changed"]);
});

test("an invalidation that arises at the end of an event-loop iteration is sent after the replies of the next iteration", async () => {
  const { turn, reply, invalidate, commit } = setUp();
  turn.join({
    onTurnEnd() {
      reply("GET b");
      invalidate("b changed");
    },
  });
  invalidate("a changed");
  await nextTurn();
  await nextTurn();
  expect(commit()).toEqual(["a changed", "GET b", "b changed"]);
});
