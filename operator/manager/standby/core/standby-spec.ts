/**
 * Validates a standby's spec and changes to it (docs/formats/metadata.md, "Standby tables"). Pure.
 * Invariant: no spec change opens a standby for writes, or turns a writable table into a standby.
 * Only a replicator's report promotes a table.
 */

import { isSameData } from "../../../../node/base/plain-data.ts";
import { countOf } from "../../../../node/base/text/count-of.ts";
import type { RequestedSpec, TableSpec } from "../../../../node/meta/api/manager-api.ts";
import type { StandbySpec } from "../../../../node/meta/api/standby-api.ts";
import { isAwaitingSource, type TableRecord } from "../../core/cluster-state.ts";

export interface StandbyFault {
  readonly code: "Immutable" | "NotSupported";
  readonly message: string;
  readonly path: string;
}

type Layout = Pick<TableSpec, "slots" | "splitKeys">;

/** The placeholder slot count of a standby whose source is not known yet. It is never sent to a node. */
const UNKNOWN_SLOTS = 1;

/**
 * Completes a standby's requested spec with the slot count, split keys and `leaders` that are stored for the table.
 * A standby takes these from its source. A spec without `replicaOf` is returned unchanged.
 */
export function withStandbyShape(requested: RequestedSpec, stored: TableSpec | undefined): RequestedSpec {
  if (requested.replicaOf === undefined) return requested;
  const { splitKeys: _splitKeys, distribution: _distribution, leaders: _leaders, ...rest } = requested;
  const leaders = requested.replicaOf.shape?.leaders ?? stored?.leaders;
  return {
    ...rest,
    slots: stored?.slots ?? UNKNOWN_SLOTS,
    ...(stored?.splitKeys && { splitKeys: stored.splitKeys, orderedKeys: true }),
    ...(leaders === "Together" && { leaders }),
  };
}

/**
 * Checks the slot count or split keys that a standby's `replicaOf.shape` states against the `actual` layout.
 * Returns undefined if they agree. Otherwise returns the difference, such as `{ field: "slots", has: "16 slots, not 8" }`.
 */
export function findShapeMismatch(
  stated: StandbySpec["shape"],
  actual: Layout,
): { readonly field: "slots" | "splitKeys"; readonly has: string } | undefined {
  const { slots, splitKeys } = stated ?? {};
  if (splitKeys === undefined) {
    if (slots === undefined || slots === actual.slots) return undefined;
    return {
      field: "slots",
      has: `${countOf(actual.slots, "slot")}${actual.splitKeys ? " with distribution Range" : ""}, not ${slots}`,
    };
  }
  if (actual.splitKeys === undefined)
    return { field: "splitKeys", has: `distribution Hash with ${countOf(actual.slots, "slot")}, not Range` };
  if (actual.splitKeys.length !== splitKeys.length)
    return { field: "splitKeys", has: `${actual.splitKeys.length} split keys, not ${splitKeys.length}` };
  const index = actual.splitKeys.findIndex((key, at) => key !== splitKeys[at]);
  if (index < 0) return undefined;
  return { field: "splitKeys", has: `${JSON.stringify(actual.splitKeys[index])} at splitKeys[${index}]` };
}

/**
 * Returns the reason why `spec` breaks the rules for standbys, or undefined if it does not.
 * `current` is undefined for a new table.
 */
export function findStandbyFault(spec: TableSpec, current: TableRecord | undefined): StandbyFault | undefined {
  const change = current && findChangeFault(spec.replicaOf, current);
  if (change) return { code: "Immutable", ...change };
  const isStandby = current ? current.table.standby !== undefined : spec.replicaOf !== undefined;
  return isStandby ? findConflict(spec) : undefined;
}

/** Refuses the settings that would make a standby write its own log entries, or fill it from somewhere other than its source. */
function findConflict({ restore, consistency, quota }: TableSpec): StandbyFault | undefined {
  const refuse = (field: string, why: string): StandbyFault => ({
    code: "NotSupported",
    message: `${field} ${why}`,
    path: `spec.${field}`,
  });
  const remedy = "set it once the table is promoted";
  if (restore)
    return refuse(
      "restore",
      "cannot be used with replicaOf, because a standby is filled from its source: remove one of them",
    );
  if (consistency === "Consistent")
    return refuse(
      "consistency",
      `cannot be Consistent in a standby, whose keys would then expire ahead of its source: ${remedy}`,
    );
  if (quota?.maxBytes === undefined) return undefined;
  return refuse("quota.maxBytes", `cannot be set in a standby, which must keep every key of its source: ${remedy}`);
}

function findChangeFault(
  wanted: StandbySpec | undefined,
  current: TableRecord,
): Omit<StandbyFault, "code"> | undefined {
  const { name, standby, isPromoted } = current.table;
  const stored = current.spec.replicaOf;
  const refuse = (field: string, why: string) => ({ message: `table ${name} ${why}`, path: `spec.${field}` });
  if (wanted === undefined) {
    if (stored === undefined || standby === undefined) return undefined;
    return refuse(
      "replicaOf",
      "is a standby, and replicaOf can be removed only after its promotion: set replicaOf.promote, or delete the table",
    );
  }
  // Refuse to add `replicaOf` to an ordinary table. Allow it for a standby, or a promoted standby, whose stored spec lacks the
  // field. That happens when the metadata was rebuilt from the nodes, which do not know `replicaOf`.
  if (stored === undefined && standby === undefined && !(isPromoted && wanted.promote))
    return refuse(
      "replicaOf",
      "takes writes, and replicaOf can be set only when a table is created: create a new table",
    );
  const mismatch = isAwaitingSource(current) ? undefined : findShapeMismatch(wanted.shape, current.spec);
  if (mismatch) return refuse(mismatch.field, `has ${mismatch.has}, which cannot be changed`);
  if (stored === undefined) return undefined;
  const other =
    wanted.table !== stored.table ? "table" : placeOf(wanted.url) !== placeOf(stored.url) ? "url" : undefined;
  if (other) {
    const remedy = "to follow another source, delete the table and create it again";
    return refuse(`replicaOf.${other}`, `has replicaOf.${other} ${stored[other]}, which cannot be changed: ${remedy}`);
  }
  if (stored.promote === undefined || isSameData(stored.promote, wanted.promote)) return undefined;
  if (wanted.promote === undefined)
    return refuse(
      "replicaOf.promote",
      "has replicaOf.promote, which cannot be removed, because a promotion cannot be undone",
    );
  // Allow changes to `replicaOf.promote` until the metadata records the promotion as finished.
  // The table's owner needs that to correct a value that a metadata restore has made outdated.
  if (current.standby?.promoted === undefined) return undefined;
  return refuse(
    "replicaOf.promote",
    "is promoted already, so replicaOf.promote cannot be changed: keep it, or remove replicaOf",
  );
}

function placeOf(url: string): string {
  return url.replace(/\/+$/, "");
}
