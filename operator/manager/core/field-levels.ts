/**
 * Lists the feature level that each field of a table's spec needs, and builds the error for a level that is too low. Pure.
 * On that error, `pika up` holds the field back and applies it once the level has risen.
 * A new field that needs a feature level therefore only has to be added to the lists in this file.
 */

import { OperatingError } from "../../../node/base/errors.ts";
import { dropAbsent } from "../../../node/base/plain-data.ts";
import { LATER_COMMANDS, namesCommands } from "../../../node/meta/acl/rules.ts";
import { BACKUP_LEVEL } from "../../../node/meta/api/backup-api.ts";
import type { RequestedSpec } from "../../../node/meta/api/manager-api.ts";
import { MODULE_TYPES_LEVEL } from "../../../node/meta/module-types.ts";
import { FAILOVER_LEVEL } from "../../../node/meta/protocol-version.ts";
import { RETIMING_LEVEL } from "../../../node/meta/tables/expiry-modes.ts";
import { KEY_COUNT_LEVEL } from "../../../node/meta/tables/key-count.ts";
import { READ_ONLY_LEVEL } from "../../../node/meta/tables/read-only.ts";
import { ORDERED_KEYS_LEVEL } from "../../../node/meta/tables/split-keys.ts";
import { STANDBY_LEVEL } from "../../../node/meta/tables/standby.ts";
import { PRIORITY_LEVEL } from "../../../node/meta/tables/table-priority.ts";
import { CONNECTION_LIMIT_LEVEL, QUOTA_LEVEL } from "../../../node/meta/tables/table-quota.ts";
import { READ_FROM_LEVEL, USERS_LEVEL, withoutReadFrom } from "../../../node/meta/tables/table-users.ts";
import { CONSISTENT_LEVEL } from "../../api/v1alpha1/table/consistency.ts";
import type { ClusterState } from "./cluster-state.ts";

export interface FieldLevel {
  /** The path of a field below `spec`, such as `users` or `quota.maxConnections`. */
  readonly field: string;
  readonly level: number;
}

type FieldRow = FieldLevel & { readonly isUsed: (spec: Partial<RequestedSpec>) => boolean };

const SPEC_PATH = "spec.";
/** A pseudo field path. It stands for those ACL rules in `spec.users` that name a command which needs a higher feature level. */
const USER_RULES = "users.rules";
/** A pseudo field path that stands for the `readFrom` field of every entry in `spec.users`. */
const USER_READ_FROM = "users.readFrom";

/**
 * The feature level that `promote.expiries` needs. Below that level, the whole promotion is delayed, and not just this field.
 * A promotion cannot be undone, so the field could not be applied later.
 */
export const EXPIRIES_FIELD: FieldLevel = { field: "replicaOf.promote.expiries", level: RETIMING_LEVEL };

export const KEY_COUNT_FIELD: FieldLevel = { field: "keyCount", level: KEY_COUNT_LEVEL };

/** The feature level that introduced `redisVersion` and `clientRouting: Standalone`. */
const IDENTITY_LEVEL = 3;

/**
 * The spec fields that may be stored only once the cluster has reached a certain feature level, highest level first.
 * Older processes would erase such a field, or refuse the whole record and topology.
 * The rule also holds for a table that is not placed yet.
 */
const UNSTORABLE_FIELDS: readonly FieldRow[] = highestFirst([
  { ...KEY_COUNT_FIELD, isUsed: (spec) => spec.keyCount !== undefined },
  {
    field: USER_READ_FROM,
    level: READ_FROM_LEVEL,
    isUsed: (spec) => spec.users?.some(({ readFrom }) => readFrom !== undefined) === true,
  },
  { ...EXPIRIES_FIELD, isUsed: (spec) => spec.replicaOf?.promote?.expiries !== undefined },
  { field: "replicaOf", level: STANDBY_LEVEL, isUsed: (spec) => spec.replicaOf !== undefined },
  { field: "readOnly", level: READ_ONLY_LEVEL, isUsed: (spec) => spec.readOnly === true },
  { field: "modules", level: MODULE_TYPES_LEVEL, isUsed: (spec) => spec.modules !== undefined },
  { field: "priority", level: PRIORITY_LEVEL, isUsed: (spec) => spec.priority !== undefined },
  {
    field: "quota.maxConnections",
    level: CONNECTION_LIMIT_LEVEL,
    isUsed: (spec) => spec.quota?.maxConnections !== undefined,
  },
  ...LATER_COMMANDS.map(
    (later): FieldRow => ({
      field: USER_RULES,
      level: later.level,
      isUsed: (spec) => spec.users?.some(({ rules }) => namesCommands(rules, later)) === true,
    }),
  ),
  { field: "distribution", level: ORDERED_KEYS_LEVEL, isUsed: (spec) => spec.splitKeys !== undefined },
  { field: "orderedKeys", level: ORDERED_KEYS_LEVEL, isUsed: (spec) => spec.orderedKeys === true },
  { field: "users", level: USERS_LEVEL, isUsed: (spec) => spec.users !== undefined },
  { field: "quota", level: QUOTA_LEVEL, isUsed: (spec) => spec.quota !== undefined },
  { field: "redisVersion", level: IDENTITY_LEVEL, isUsed: (spec) => spec.redisVersion !== undefined },
  { field: "clientRouting", level: IDENTITY_LEVEL, isUsed: (spec) => spec.clientRouting === "Standalone" },
]);

const TABLE_FIELDS: readonly FieldRow[] = [
  { field: "restore", level: BACKUP_LEVEL, isUsed: (spec) => spec.restore === true },
  { field: "consistency", level: CONSISTENT_LEVEL, isUsed: (spec) => spec.consistency === "Consistent" },
  ...UNSTORABLE_FIELDS,
  { field: "minInSyncReplicas", level: FAILOVER_LEVEL, isUsed: (spec) => Boolean(spec.minInSyncReplicas) },
  { field: "leaders", level: FAILOVER_LEVEL, isUsed: (spec) => spec.leaders === "Together" },
  { field: "placement", level: FAILOVER_LEVEL, isUsed: (spec) => spec.placement !== undefined },
];
const TABLE_FIELDS_BY_LEVEL = highestFirst(TABLE_FIELDS);

function highestFirst(rows: readonly FieldRow[]): FieldRow[] {
  return rows.toSorted((a, b) => b.level - a.level);
}

/** The first field of the spec that needs a higher feature level than the cluster has. */
export function findLaterField({ settings }: ClusterState, spec: RequestedSpec): FieldLevel | undefined {
  return findFieldAbove(settings.featureLevel, spec);
}

/** The field of the spec that needs the highest level, if that is above `featureLevel`. */
export function findFieldAbove(featureLevel: number, spec: RequestedSpec): FieldLevel | undefined {
  return TABLE_FIELDS_BY_LEVEL.find(({ level, isUsed }) => featureLevel < level && isUsed(spec));
}

/** Returns the first field of the spec that cannot be stored at the cluster's feature level, or undefined if all can. */
export function findUnstorableField({ settings }: ClusterState, spec: RequestedSpec): FieldLevel | undefined {
  return UNSTORABLE_FIELDS.find(({ level, isUsed }) => settings.featureLevel < level && isUsed(spec));
}

/** Lists the fields of `spec` that can be stored only from a certain feature level on. It ignores the cluster's current level. */
export function listUnstorableFields(spec: Partial<RequestedSpec>): FieldLevel[] {
  return UNSTORABLE_FIELDS.filter(({ isUsed }) => isUsed(spec));
}

/**
 * A copy of `spec` with `field` reverted to its value in `stored`, or removed if `stored` lacks it.
 * A parent object that becomes empty is removed too.
 */
export function withStoredField<Spec extends object>(spec: Spec, stored: Spec | undefined, field: string): Spec {
  if (field === USER_RULES) return withStoredRules(spec, stored);
  if (field === USER_READ_FROM) return withLeaderReads(spec);
  if (field === EXPIRIES_FIELD.field) return withStoredField(spec, stored, "replicaOf.promote");
  const [name, ...rest] = field.split(".") as [keyof Spec & string, ...string[]];
  if (rest.length === 0) return dropAbsent({ ...spec, [name]: stored?.[name] }) as Spec;
  const inner = withStoredField((spec[name] ?? {}) as object, stored?.[name] as object | undefined, rest.join("."));
  return dropAbsent({ ...spec, [name]: Object.keys(inner).length > 0 ? inner : undefined }) as Spec;
}

/**
 * Holds back ACL rules that name commands which are too new for the cluster's feature level.
 * Each call handles only the rules that need the highest level.
 * An existing user with such rules keeps its stored rules, and a new user is left out.
 * All other changes in `spec` still apply, such as a removed user or a new password.
 */
function withStoredRules<Spec extends Pick<RequestedSpec, "users">>(spec: Spec, stored: Spec | undefined): Spec {
  const later = LATER_COMMANDS.find((one) => spec.users?.some(({ rules }) => namesCommands(rules, one)));
  const users = (spec.users ?? []).flatMap((user) => {
    if (later === undefined || !namesCommands(user.rules, later)) return [user];
    const rules = stored?.users?.find(({ name }) => name === user.name)?.rules;
    return rules === undefined ? [] : [{ ...user, rules }];
  });
  return dropAbsent({ ...spec, users: users.length > 0 ? users : undefined }) as Spec;
}

/**
 * Returns the spec with `readFrom` removed from every user. Used while the cluster's feature level is too low for that field.
 * The users still exist meanwhile, and their reads go to the leaders.
 */
function withLeaderReads<Spec extends Pick<RequestedSpec, "users">>(spec: Spec): Spec {
  return spec.users === undefined ? spec : { ...spec, users: withoutReadFrom(spec.users) };
}

/** Builds the details of the `NotSupported` error for a field that needs a higher feature level. */
export function describeLevelRefusal({ field, level }: FieldLevel): {
  message: string;
  path: string;
  neededLevel: number;
} {
  const message = `${field} needs feature level ${level}: wait until all processes are upgraded and the level has risen`;
  return { message, path: `${SPEC_PATH}${field}`, neededLevel: level };
}

/** Extracts the field and the needed level from a feature-level refusal thrown by `ManagerClient`. Undefined for any other error. */
export function readLevelRefusal(error: unknown): FieldLevel | undefined {
  if (!(error instanceof OperatingError) || error.code !== "NotSupported") return undefined;
  const { path, neededLevel } = error.data;
  if (typeof path !== "string" || typeof neededLevel !== "number") return undefined;
  return { field: path.slice(SPEC_PATH.length), level: neededLevel };
}
