/** Tests the expiry and eviction of tickets, which are the tokens of login links, sessions and confirmations. */

import { expect, test } from "vitest";
import { PREVIEW_LIFE_MS } from "../../../console/server/actions.ts";
import { Tickets } from "../../../console/server/tickets.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

test("a ticket expires after its lifetime, even if the wall clock is set back", () => {
  const clock = new VirtualClock();
  const tickets = new Tickets<string>({ limit: 2, lifeMs: PREVIEW_LIFE_MS }, clock);
  const secret = tickets.issue("a");
  clock.advance(PREVIEW_LIFE_MS - 1);
  expect(tickets.find(secret)).toBe("a");
  clock.jumpWall(-PREVIEW_LIFE_MS);
  clock.advance(1);
  expect(tickets.redeem(secret)).toBeUndefined();
});

test("above the limit, the least recently used ticket is dropped", () => {
  const tickets = new Tickets<string>({ limit: 2 }, new VirtualClock());
  const [a, b] = [tickets.issue("a"), tickets.issue("b")];
  tickets.find(a);
  const c = tickets.issue("c");
  expect([a, b, c, ""].map((secret) => tickets.find(secret))).toEqual(["a", undefined, "c", undefined]);
});
