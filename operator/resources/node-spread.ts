/**
 * Decides how many nodes each zone has. Existing nodes stay in their zones. A new node goes to the zone with the fewest nodes,
 * with ties broken by name. Scale-in removes the highest ordinal of the largest zone.
 * The order of zones in the spec does not matter. Pure.
 */

/** The number of nodes by zone. A cluster without zones has the single zone "". */
export type NodeSpread = ReadonlyMap<string, number>;

/** Identifies a node's pod by its zone, and its ordinal in that zone's StatefulSet. */
export interface NodePlace {
  readonly zone: string;
  readonly ordinal: number;
}

export function totalOf(spread: NodeSpread): number {
  return [...spread.values()].reduce((sum, count) => sum + count, 0);
}

/**
 * Adds nodes until there are `total`. @param current the existing spread.
 * Zones that are not in `zones` keep their nodes until scale-in removes them.
 */
export function growSpread(current: NodeSpread, zones: readonly string[], total: number): NodeSpread {
  const names = (zones.length === 0 ? [""] : zones).toSorted();
  const next = new Map([...names.map((name) => [name, 0] as const), ...current]);
  for (let missing = total - totalOf(next); missing > 0; missing--) {
    const [first = ""] = names;
    const fewest = names.reduce((best, name) => ((next.get(name) ?? 0) < (next.get(best) ?? 0) ? name : best), first);
    next.set(fewest, (next.get(fewest) ?? 0) + 1);
  }
  return next;
}

/** The next node to remove, if there are more than `total` nodes. */
function nextToRemove(current: NodeSpread, zones: readonly string[], total: number): NodePlace | undefined {
  if (totalOf(current) <= total) return undefined;
  const wanted = new Set(zones.length === 0 ? [""] : zones);
  const filled = [...current].filter(([, count]) => count > 0);
  const [first] = filled.toSorted(([a, x], [b, y]) => {
    if (wanted.has(a) !== wanted.has(b)) return wanted.has(a) ? 1 : -1;
    return y - x || (a > b ? -1 : 1);
  });
  return first && { zone: first[0], ordinal: first[1] - 1 };
}

/** The nodes to remove in order to reach `total`, in the order of their removal. */
export function placesToRemove(spread: NodeSpread, zones: readonly string[], total: number): NodePlace[] {
  const places: NodePlace[] = [];
  const left = new Map(spread);
  for (;;) {
    const place = nextToRemove(left, zones, total);
    if (!place) return places;
    places.push(place);
    left.set(place.zone, place.ordinal);
  }
}

/**
 * Rebalances `total` nodes after zones were added. Nodes move from the largest zones to the `added` zones, until each added zone
 * has at most one node fewer than any other zone.
 */
export function shareOut(
  current: NodeSpread,
  desired: { readonly zones: readonly string[]; readonly added: readonly string[]; readonly total: number },
): NodeSpread {
  const { zones, added, total } = desired;
  const next = new Map(current);
  for (const { zone, ordinal } of placesToRemove(current, zones, total)) next.set(zone, ordinal);
  const countOf = (zone: string) => next.get(zone) ?? 0;
  for (;;) {
    const [taker] = added.toSorted((a, b) => countOf(a) - countOf(b) || (a < b ? -1 : 1));
    const giver = nextToRemove(next, zones, 0);
    if (taker === undefined || giver === undefined || giver.ordinal <= countOf(taker)) return next;
    next.set(giver.zone, giver.ordinal).set(taker, countOf(taker) + 1);
  }
}
