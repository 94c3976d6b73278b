/** Random choices that several steps share. Most choices are sensible, and some are an administrator's mistakes. */

import { present } from "../../../node/base/assert.ts";
import type { Dice } from "../../swarm/plan/dice.ts";
import type { Place } from "../place.ts";
import { Route } from "../route.ts";
import { RIGHTS, type User } from "../setup.ts";
import type { World } from "../world.ts";

/** Pairs of database numbers for the source URL and the target URL. A missing number means that the URL names no database. */
const NAMED_DATABASES: readonly (readonly (number | undefined)[])[] = [
  [0],
  [0],
  [0, 0],
  [0, 3],
  [3],
  [9],
  [undefined, 3],
];

export function drawPlace(dice: Dice, places: readonly Place[], weightOf: (place: Place) => number): Place {
  const byName = new Map(places.map((place) => [place.name, place]));
  const find = (name: string) => present(byName.get(name), "a place");
  return find(dice.pickWeighted([...byName.keys()], (name) => weightOf(find(name))));
}

export function drawUser(dice: Dice, place: Place): User {
  if (place.limit !== undefined && dice.chance(0.5)) return dice.pick(["no-info", "some-info"]);
  return dice.chance(0.85) ? "owner" : dice.pick(Object.keys(RIGHTS) as User[]);
}

export function drawSignal(dice: Dice): NodeJS.Signals {
  return dice.pick(["SIGINT", "SIGINT", "SIGTERM", "SIGKILL"]);
}

/**
 * Whether the place can be a new import's source or target. The model has no chained imports, so no place may be both at once.
 */
export function canBe(side: "source" | "target", world: World, place: Place): boolean {
  if (side === "target") return world.jobsAt("source", place).length === 0;
  return place.limit === undefined && world.jobsAt("target", place).length === 0;
}

/** Draws an import's source and target. Prefers a source with keys, and a target that is a table or is in use. */
export function drawRoute(world: World, dice: Dice): Route {
  const list = (side: "source" | "target") => world.places.filter((place) => canBe(side, world, place));
  const source = drawPlace(dice, list("source"), (place) => {
    if (place.keysIn().length === 0 || world.jobsAt("source", place).length > 0) return 0.15;
    return place.writer && world.running.length === 0 ? 1.5 : 1;
  });
  const target = drawPlace(dice, list("target"), (place) => {
    if (place === source) return 0.2;
    const isUsed = place.writer !== undefined || world.jobsAt("target", place).length > 0;
    return (place.isTable || place.limit ? 4 : 1) * (isUsed ? 3 : 1);
  });
  const [from, to] = dice.chance(0.7) ? [] : dice.pick(NAMED_DATABASES);
  return new Route(
    { place: source, user: drawUser(dice, source), database: from },
    { place: target, user: drawUser(dice, target), database: source === target ? from : to },
  );
}

/** Formats command-line flags. A value of true gives `--name`, false omits the flag, and any other value gives `--name value`. */
export function formatFlags(flags: Readonly<Record<string, string | number | boolean>>): string {
  const given = Object.entries(flags).filter(([, value]) => value !== false);
  return given.map(([name, value]) => (value === true ? `--${name}` : `--${name} ${value}`)).join(" ");
}
