/**
 * Converts `spec.replicaOf` to the TableSpec that is sent to the managers. Used by the operator and by `pika up`. Pure.
 *
 * A standby inherits `slots`, `splitKeys`, `leaders` and `orderedKeys` from its source table.
 * - If the manifest omits one of these fields, the source's value applies, even after `replicaOf` has been removed.
 * - If the manifest sets `slots`, `splitKeys` or `leaders`, the value is checked against the source's.
 * - If the manifest sets `orderedKeys`, it overrides the source's value.
 * - `slots: 64` counts as omitted, because it is the CRD's default.
 */

import { dropAbsent, isSameData } from "../../../../node/base/plain-data.ts";
import type { TableReply, TableSpec } from "../../../../node/meta/api/manager-api.ts";
import type { StandbySpec } from "../../../../node/meta/api/standby-api.ts";
import { withKeptPassword } from "../../../../node/meta/tables/table-access.ts";
import { timeMsOfRestore } from "../backup.ts";
import type { PikaTable } from "../pika-table.ts";
import { DEFAULT_SLOTS, keyLayoutOf } from "./distribution.ts";

type Spec = Pick<PikaTable["spec"], "replicaOf" | "slots" | "splitKeys" | "leaders" | "orderedKeys">;
type StatedShape = NonNullable<StandbySpec["shape"]>;
type KnownTable = Pick<TableReply, "spec" | "standby">;

const EXPIRIES = { Keep: undefined, Shift: "shift", Drop: "drop" } as const;

/**
 * The settings in a table's manifest that matter for a standby. They are also built for a manifest without `replicaOf`, because a
 * former standby still inherits fields from its source.
 */
export interface StandbyPlan {
  readonly replicaOf?: StandbySpec | undefined;
  readonly shape: StatedShape;
  /** Set if the manifest explicitly says `orderedKeys: false`. The table then does not inherit ordered keys from its source. */
  readonly statesUnordered?: true | undefined;
}

export function standbyPlanOf(spec: Spec, tableName: string): StandbyPlan {
  const { replicaOf, slots, splitKeys, leaders } = spec;
  const order = spec.orderedKeys === false && { statesUnordered: true as const };
  const shape = dropAbsent({ slots: splitKeys || slots === DEFAULT_SLOTS ? undefined : slots, splitKeys, leaders });
  if (!replicaOf) return { shape, ...order };
  const { url, table = tableName, delaySeconds = 0, promote } = replicaOf;
  const promotion =
    promote &&
    dropAbsent({
      backup: promote.backup,
      timeMs: timeMsOfRestore(promote),
      expiries: EXPIRIES[promote.expiries ?? "Keep"],
      acceptsLoss: promote.acceptLoss || undefined,
    });
  const stated = Object.keys(shape).length > 0 ? shape : undefined;
  const optional = dropAbsent({ promote: promotion, shape: stated });
  return { shape, ...order, replicaOf: { url, table, delaySeconds, ...optional } };
}

/**
 * Returns the table spec to send to the managers, with the standby settings added.
 * For a table that never was a standby, returns `ordinary` unchanged.
 * A standby's spec has 0 slots and no split keys, because the managers take both from its source.
 * @param ordinary the spec without standby settings.
 */
export function declareStandby(ordinary: TableSpec, plan: StandbyPlan, known: KnownTable | undefined): TableSpec {
  const isOrdered = known?.standby?.isSourceOrdered && !plan.statesUnordered;
  const wanted: TableSpec = isOrdered ? { ...ordinary, orderedKeys: true } : ordinary;
  if (!plan.replicaOf) return known?.standby ? withAdoptedShape(wanted, plan.shape, known.spec) : wanted;
  const { splitKeys: _splitKeys, leaders: _leaders, ...rest } = wanted;
  const spec = { ...rest, slots: 0, replicaOf: plan.replicaOf };
  if (known?.standby?.state === "Promoted") return withStoredLoss(spec, known.spec);
  // The standby is not promoted yet, so leave out the settings that apply only afterwards: `quota.maxBytes`,
  // the eviction policy and `consistency`.
  const { maxBytes: _maxBytes, evictionPolicy: _policy, ...limits } = spec.quota ?? {};
  const quota = Object.keys(limits).length > 0 ? limits : undefined;
  return dropAbsent({ ...spec, consistency: "Asynchronous", quota }) as TableSpec;
}

/**
 * Returns the spec of a promoted table, with `promote.acceptsLoss` taken from the spec that the managers have stored.
 * The managers would refuse a change of that field, and it no longer has any effect.
 */
function withStoredLoss(spec: TableSpec, stored: TableSpec): TableSpec {
  const { replicaOf } = spec;
  if (!replicaOf?.promote || !stored.replicaOf?.promote) return spec;
  const promote = dropAbsent({ ...replicaOf.promote, acceptsLoss: stored.replicaOf.promote.acceptsLoss });
  return { ...spec, replicaOf: { ...replicaOf, promote } };
}

/**
 * Returns the spec for a former standby, which keeps the `slots` and `splitKeys` that it inherited from its source.
 * Those fields are taken from `stored`, the managers' spec, unless `shape` shows that the manifest sets them.
 */
export function withAdoptedShape(wanted: TableSpec, shape: StatedShape, stored: TableSpec): TableSpec {
  const isStated = shape.slots !== undefined || shape.splitKeys !== undefined;
  return isStated ? wanted : { ...wanted, ...keyLayoutOf({ ...stored, orderedKeys: wanted.orderedKeys }) };
}

/**
 * Whether the managers' `stored` spec matches `declared`. For a standby, `slots`, `splitKeys` and `leaders` are not compared,
 * because the managers fill them in from the source. Nor is the password if `declared` keeps it.
 */
export function isDeclared(stored: TableSpec, declared: TableSpec): boolean {
  const { slots, splitKeys, leaders } = stored;
  const shape = declared.replicaOf && { slots, splitKeys, leaders, ...(splitKeys && { orderedKeys: true }) };
  // A stored `Spread` means the same as an absent value.
  const spread = leaders === "Spread" && declared.leaders === undefined && { leaders };
  return isSameData<object>(stored, { ...withKeptPassword(declared, stored), ...spread, ...shape });
}
