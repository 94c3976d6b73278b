/** Checks a node's report of the load on the slots that it leads. The manager uses these reports to balance leaders. Pure. */

import type { ThreadReport } from "../../../node/meta/reports/thread-report.ts";

/** A node rounds each slot's percentage to this precision. */
const ROUNDING_PERCENT = 0.1;

/**
 * @param ledUnits the slots that the node has led for a whole reporting period, each as `<table id>/<slot>`. A `Together` table
 * is represented by slot 0 alone.
 */
export function findLoadProblems(name: string, led: ThreadReport["led"], ledUnits: ReadonlySet<string>): string[] {
  if (led === undefined) return [`${name} reports no load of its leaders`];
  const sum = led.slots.reduce((total, [, , percent]) => total + percent, 0);
  const foreign = led.slots.map(([table, slot]) => `${table}/${slot}`).filter((unit) => !ledUnits.has(unit));
  return [
    ...(led.percent <= 100 ? [] : ["that is more than a thread"]),
    ...(sum <= led.percent + ROUNDING_PERCENT * led.slots.length ? [] : ["its slots add up to more"]),
    ...foreign.map((unit) => `it does not lead ${unit}`),
  ].map((reason) => `${name} reports ${JSON.stringify(led)}, but ${reason}`);
}
