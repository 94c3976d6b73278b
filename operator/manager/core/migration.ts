/**
 * Raises metadata that an old release stored to MIN_FEATURE_LEVEL (docs/formats/metadata.md, "Migration"). Pure.
 *
 * Invariants
 * 1. The migration changes only the settings record, so it is one transaction however many tables there are.
 *    Whatever else a higher level brings, such as in-sync sets and stored machines, the regular planning adds.
 * 2. A topology with slots never has the new level without lease rules.
 * 3. The caller marks the protected tables first (protected-tables.ts), because nodes serve as soon as the level has risen.
 */

import { assert } from "../../../node/base/assert.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { introduceLeases } from "../failover/core/leases.ts";
import { type ClusterState, comingEpoch } from "./cluster-state.ts";

export function needsMigration({ featureLevel }: { readonly featureLevel: number }): boolean {
  return featureLevel < MIN_FEATURE_LEVEL;
}

/** Returns the migrated state, or the same state if it needs no migration. A held level rises with the cluster's level. */
export function migrate(state: ClusterState): ClusterState {
  const { settings } = state;
  if (!needsMigration(settings)) return state;
  const { desired } = settings;
  const isHeldLow = (desired?.spec.featureLevel ?? MIN_FEATURE_LEVEL) < MIN_FEATURE_LEVEL;
  const held = desired &&
    isHeldLow && { desired: { ...desired, spec: { ...desired.spec, featureLevel: MIN_FEATURE_LEVEL } } };
  const raised = { ...state, settings: { ...settings, ...held, featureLevel: MIN_FEATURE_LEVEL } };
  const lacksLeases = settings.leases === undefined && state.assignments.size > 0;
  const migrated = lacksLeases ? introduceLeases(raised, comingEpoch(state)) : raised;
  assert(migrated.assignments.size === 0 || migrated.settings.leases !== undefined, "migrated slots have lease rules");
  return migrated;
}

/** The error text if the stored spec holds the level too low for the migration, and otherwise undefined. */
export function findHeldLevelFault(heldLevel: number | undefined): string | undefined {
  if (heldLevel === undefined || heldLevel >= MIN_FEATURE_LEVEL) return undefined;
  return (
    `the stored spec holds the cluster at feature level ${heldLevel}, and this version needs level ${MIN_FEATURE_LEVEL}; ` +
    "nothing was changed, so the former version can still run the cluster. To upgrade with no way back, " +
    `remove spec.featureLevel or set it to ${MIN_FEATURE_LEVEL}, and start the managers with --raise-held-level true`
  );
}

/**
 * The error text if managers of an older release are registered, and otherwise undefined.
 * They show that the cluster is still running, and its nodes may not support the level that the migration sets.
 */
export function findOlderManagersFault(
  featureLevel: number,
  managers: readonly { readonly url: string; readonly maxFeatureLevel: number }[],
): string | undefined {
  const older = managers.filter(({ maxFeatureLevel }) => maxFeatureLevel < MAX_FEATURE_LEVEL).map(({ url }) => url);
  if (older.length === 0) return undefined;
  return (
    `the cluster is at feature level ${featureLevel}, a rolling upgrade needs level ${MIN_FEATURE_LEVEL}, and older managers ` +
    `are registered (${older.join(", ")}): stop all managers and nodes, and then start them with this version`
  );
}
