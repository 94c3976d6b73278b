/** Formats the measurements that `make sim PART=large` prints. */

import type { Figure } from "../world.ts";

export function describeFigure({ name, value, unit, floor, goal }: Figure): string {
  const text = `${name}: ${value.toFixed(2)} ${unit}`;
  if (floor === undefined || goal === undefined) return text;
  const verdict = value > floor ? "MISSES THE FLOOR" : value > goal ? "meets the floor" : "meets the goal";
  return `${text} (floor ${floor}, goal ${goal}: ${verdict})`;
}
