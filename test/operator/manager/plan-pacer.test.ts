import { expect, test } from "vitest";
import { PlanPacer } from "../../../operator/manager/plan-pacer.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

function setUp(nodes: number) {
  const clock = new VirtualClock();
  const plansMs: number[] = [];
  const plan = async () => void plansMs.push(clock.monotonicMs());
  return { clock, plansMs, pacer: new PlanPacer({ clock, countNodes: () => nodes, plan }) };
}

test.each([
  { nodes: 12, plans: 100 },
  { nodes: 24, plans: 29 },
  { nodes: 100, plans: 5 },
  { nodes: 256, plans: 5 },
])(
  "with $nodes nodes, 100 planning requests within one second run the planner $plans times",
  async ({ nodes, plans }) => {
    const { clock, plansMs, pacer } = setUp(nodes);
    let servedCount = 0;
    for (let count = 0; count < 100; count++) {
      const plansBefore = plansMs.length;
      void pacer.request().then(() => (servedCount += Number(plansMs.length > plansBefore)));
      await clock.advanceAsync(10);
    }
    await clock.advanceAsync(1000);
    expect([plansMs[0], plansMs.length, servedCount]).toEqual([0, plans, 100]);
  },
);

test("closing the pacer resolves the pending requests without running the planner", async () => {
  const { clock, plansMs, pacer } = setUp(100);
  await pacer.request();
  const waiting = pacer.request();
  pacer.close();
  await waiting;
  clock.advance(1000);
  expect(plansMs).toEqual([0]);
});
