/** Which arguments of a command are keys. */

import type { Argv } from "../../base/argv.ts";
import type { KeySpec } from "./command.ts";

/** Positions of the keys; undefined where the arguments make no sense: too few, or a key of MSET has no value. */
export function findKeyPositions(keys: KeySpec, argv: Argv): readonly number[] | undefined {
  if (keys.kind === "none") return [];
  if (keys.kind === "find") return keys.find(argv);
  const last = keys.last < 0 ? argv.count + keys.last : keys.last;
  const hasPartOfGroup = (last - keys.first + 1) % keys.step !== 0 && keys.last < 0;
  if (last >= argv.count || hasPartOfGroup) return undefined;
  const positions: number[] = [];
  for (let index = keys.first; index <= last; index += keys.step) positions.push(index);
  return positions;
}
