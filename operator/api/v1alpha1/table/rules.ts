/** The CEL validation rules of a PikaTable: constraints that types cannot express. See cluster/rules.ts for the conventions. */

import { MAX_SPLIT_KEY_BYTES, MAX_SPLIT_KEYS, SORT_REMEDY } from "../../../../node/meta/tables/split-keys.ts";
import { RESOURCE_NAME_RULE, type ValidationRule } from "../fields.ts";
import { OPEN_EXCLUDES_PASSWORD } from "./access.ts";
import { CONSISTENT_IS_NOT_ASYNCHRONOUS, MIN_IN_SYNC_IS_NOT_ASYNCHRONOUS, TWO_REPLICAS_FAULT } from "./consistency.ts";
import {
  KEYS_NEED_RANGE,
  NEEDS_NEW_TABLE,
  RANGE_CANNOT_REDIRECT,
  RANGE_IS_ORDERED,
  RANGE_NEEDS_KEYS,
} from "./distribution.ts";
import { APPROXIMATE_HAS_NO_ORDER, APPROXIMATE_HAS_NO_RANGES, APPROXIMATE_HAS_NO_SIZE_LIMIT } from "./key-count.ts";

/**
 * The CEL expression for the table's name in the cluster.
 * It reads `metadata.name`, so it works only in rules at the root of the CRD's schema.
 */
const TABLE_NAME = "has(self.spec.tableName) && self.spec.tableName != '' ? self.spec.tableName : self.metadata.name";

const IS_CONSISTENT = "(has(self.consistency) && self.consistency == 'Consistent')";
const IS_ASYNCHRONOUS = "(has(self.replication) && self.replication == 'Asynchronous')";
const IS_RANGE = "(has(self.distribution) && self.distribution == 'Range')";
const IS_APPROXIMATE = "(has(self.keyCount) && self.keyCount == 'Approximate')";

function ofOld(expression: string): string {
  return expression.replaceAll("self", "oldSelf");
}

function cannotChange(field: string, rule: string): ValidationRule {
  return { rule, message: `spec.${field} cannot be changed: create a new table and copy the data with pika import` };
}

export const EVICTION_NEEDS_LIMIT = "needs quota.maxBytes, the size at which keys are evicted";

export const QUOTA_RULES: readonly ValidationRule[] = [
  {
    rule: "!has(self.evictionPolicy) || self.evictionPolicy == 'noeviction' || has(self.maxBytes)",
    message: `spec.quota.evictionPolicy ${EVICTION_NEEDS_LIMIT}`,
  },
];

/**
 * The API server refuses a password in a user's ACL rules, so that it is never stored in the resource.
 * The operator validates the rest of the ACL rules.
 */
export const USER_RULES: readonly ValidationRule[] = [
  {
    rule: "!self.rules.matches('(^|[[:space:]])[<>#!]')",
    message:
      "rules may not contain a password or its hash (>, <, #, !): put the password into the Secret of passwordSecretRef",
    fieldPath: ".rules",
  },
];

/** Limits the length of a split key in bytes. The schema's `maxLength` cannot do that, because it counts characters. */
export const SPLIT_KEY_RULES: readonly ValidationRule[] = [
  {
    rule: `size(bytes(self)) <= ${MAX_SPLIT_KEY_BYTES}`,
    message: `a split key has at most ${MAX_SPLIT_KEY_BYTES} bytes in UTF-8: use a prefix of the key`,
  },
];

/**
 * Builds a CEL rule that refuses a split key if `isFault` holds for it and the key before it.
 * The error message gives the index of the first such key.
 * CEL in Kubernetes 1.31 has no loop over a list's indexes. So `a` and `b` each loop over the literal list [0, 1, … BLOCK - 1],
 * and the index is `BLOCK * a + b`.
 */
function ofNeighbours(isFault: (key: string, previous: string) => string, reason: string): ValidationRule {
  const digits = JSON.stringify(Array.from({ length: BLOCK }, (_, digit) => digit));
  const at = `${BLOCK} * a + b`;
  const isFaultAt = `${at} > 0 && ${at} < size(self) && ${isFault(`self[${at}]`, `self[${at} - 1]`)}`;
  const hasFault = `${digits}.exists(b, ${isFaultAt})`;
  const index = `${digits}.filter(a, ${hasFault}).map(a, ${BLOCK} * a + ${digits}.filter(b, ${isFaultAt})[0])[0]`;
  return {
    rule: `!${digits}.exists(a, ${hasFault})`,
    message: `a split key ${reason}`,
    messageExpression: `'spec.splitKeys[%d] ${reason}'.format([${index}])`,
  };
}

const BLOCK = Math.ceil(Math.sqrt(MAX_SPLIT_KEYS));

/**
 * The rules that split keys must be unique and sorted. They compare neighbouring keys with `in` and `isSorted`, instead of the
 * obvious `==` and `<`.
 * Those operators would exceed the CEL cost budget, because Kubernetes 1.31 estimates `self[i]` as a string of unlimited length.
 */
export const SPLIT_KEYS_RULES: readonly ValidationRule[] = [
  ofNeighbours((key, previous) => `${key} in [${previous}]`, "repeats the key before it: list each key once"),
  ofNeighbours((key, previous) => `![dyn(${previous}), dyn(${key})].isSorted()`, `is out of order: ${SORT_REMEDY}`),
];

const DISTRIBUTION_RULES: readonly ValidationRule[] = [
  { rule: `!${IS_RANGE} || has(self.splitKeys)`, message: `spec.splitKeys ${RANGE_NEEDS_KEYS}` },
  { rule: `${IS_RANGE} || !has(self.splitKeys)`, message: `spec.splitKeys ${KEYS_NEED_RANGE}` },
  {
    rule: `!${IS_RANGE} || !has(self.orderedKeys) || self.orderedKeys`,
    message: `spec.orderedKeys ${RANGE_IS_ORDERED}`,
  },
  {
    rule: `!${IS_RANGE} || !has(self.clientRouting) || self.clientRouting != 'Redirect'`,
    message: `spec.clientRouting ${RANGE_CANNOT_REDIRECT}`,
  },
  { rule: `${IS_RANGE} == ${ofOld(IS_RANGE)}`, message: `spec.distribution ${NEEDS_NEW_TABLE}` },
  {
    rule: "!has(self.splitKeys) || !has(oldSelf.splitKeys) || self.splitKeys == oldSelf.splitKeys",
    message: `spec.splitKeys ${NEEDS_NEW_TABLE}`,
  },
];

const KEY_COUNT_RULES: readonly ValidationRule[] = [
  { rule: `${IS_APPROXIMATE} == ${ofOld(IS_APPROXIMATE)}`, message: `spec.keyCount ${NEEDS_NEW_TABLE}` },
  { rule: `!${IS_APPROXIMATE} || !${IS_RANGE}`, message: `spec.distribution ${APPROXIMATE_HAS_NO_RANGES}` },
  {
    rule: `!${IS_APPROXIMATE} || !has(self.orderedKeys) || !self.orderedKeys`,
    message: `spec.orderedKeys ${APPROXIMATE_HAS_NO_ORDER}`,
  },
  {
    rule: `!${IS_APPROXIMATE} || !has(self.quota) || !has(self.quota.maxBytes)`,
    message: `spec.quota.maxBytes ${APPROXIMATE_HAS_NO_SIZE_LIMIT}`,
  },
];

export const TABLE_SPEC_RULES: readonly ValidationRule[] = [
  {
    rule: "self.clusterRef.name == oldSelf.clusterRef.name",
    // The message addresses the usual mistake: a user wants a table `default` in two clusters of one namespace, and gives both
    // PikaTables that name. Applying the second then tries to edit the first.
    message:
      "spec.clusterRef cannot be changed: this PikaTable belongs to another cluster. For a table of the same name in " +
      "each cluster, give this object another metadata.name and put the table's name in spec.tableName, such as tableName: default",
  },
  cannotChange(
    "slots",
    `${IS_RANGE} || (has(self.slots) ? self.slots : 64) == (has(oldSelf.slots) ? oldSelf.slots : 64)`,
  ),
  ...DISTRIBUTION_RULES,
  ...KEY_COUNT_RULES,
  { rule: "!has(self.access) || !has(self.passwordSecretRef)", message: `spec.access ${OPEN_EXCLUDES_PASSWORD}` },
  {
    rule: "!has(self.tableName) || self.tableName == '' || (self.tableName != 'admin' && self.tableName.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$'))",
    message:
      "spec.tableName must be at most 40 lower-case letters, digits and '-', starting with a letter, and not 'admin', which is the administrator",
  },
  {
    rule: `!has(self.minInSyncReplicas) || self.minInSyncReplicas < (has(self.replicas) ? self.replicas : ${IS_CONSISTENT} ? 3 : 2)`,
    message:
      "spec.minInSyncReplicas counts followers, so it must be below spec.replicas, which defaults to 2, or to 3 in a consistent table",
  },
  {
    rule: `!${IS_CONSISTENT} || !has(self.replicas) || self.replicas != 2`,
    message: `spec.replicas ${TWO_REPLICAS_FAULT}`,
  },
  { rule: `!${IS_ASYNCHRONOUS} || !${IS_CONSISTENT}`, message: `spec.replication ${CONSISTENT_IS_NOT_ASYNCHRONOUS}` },
  {
    rule: `!${IS_ASYNCHRONOUS} || !has(self.minInSyncReplicas) || self.minInSyncReplicas == 0`,
    message: `spec.replication ${MIN_IN_SYNC_IS_NOT_ASYNCHRONOUS}`,
  },
  {
    // An absent field leaves the table as it is. The managers refuse an added one that differs from the table's value.
    rule: `!${ofOld(IS_CONSISTENT)} || !has(self.leaders) || !has(oldSelf.leaders) || self.leaders == oldSelf.leaders`,
    message:
      "spec.leaders cannot be changed in a consistent table: remove spec.consistency, wait until the table is Ready, and then change it",
  },
];

/**
 * The fields of `spec.restore` that select the data to restore.
 * Its other fields only configure the restore, and can always be changed.
 */
const RESTORED_FIELDS = ["url", "table", "time", "clock", "backup", "expiries", "clusterID"];
const HAS_RESTORE_STATUS = "has(oldSelf.status) && has(oldSelf.status.restore)";
const KEEPS_SOURCE = keepsFields("restore", RESTORED_FIELDS);

/** Returns a CEL expression that is true if the optional `fields` of `spec.<parent>` are unchanged. */
function keepsFields(parent: string, fields: readonly string[]): string {
  return fields
    .map((field) => `self.spec.${parent}.${field}`)
    .map((path) => `(has(${path}) ? has(${ofOld(path)}) && ${path} == ${ofOld(path)} : !has(${ofOld(path)}))`)
    .join(" && ");
}

const RESTORE_RULES: readonly ValidationRule[] = [
  {
    rule: "!has(self.spec.restore) || has(oldSelf.spec.restore)",
    message: "spec.restore can be set only when the PikaTable is created: restore into a new table",
  },
  {
    rule: `has(self.spec.restore) || !has(oldSelf.spec.restore) || !(${HAS_RESTORE_STATUS}) || has(oldSelf.status.restore.completionTime)`,
    message:
      "spec.restore cannot be removed while the table is closed for the restore: to give it up, set spec.deletionPolicy to Delete and delete the PikaTable",
  },
  {
    rule: `!has(self.spec.restore) || !has(oldSelf.spec.restore) || !(${HAS_RESTORE_STATUS} && has(oldSelf.status.restore.time)) || (${KEEPS_SOURCE})`,
    message:
      "url, table, time, clock, backup, expiries and clusterID of spec.restore cannot be changed once status.restore.time is set: restore into a new table",
  },
];

const LACKS_REPLICA_OF = "!has(self.spec.replicaOf) || !has(oldSelf.spec.replicaOf)";
const HAS_STANDBY_STATUS = "has(oldSelf.status) && has(oldSelf.status.standby)";
const WAS_PROMOTED = `(${HAS_STANDBY_STATUS} && has(oldSelf.status.standby.promotedTime))`;
const HAS_SOURCE = `(${HAS_STANDBY_STATUS} && has(oldSelf.status.standby.phase) && oldSelf.status.standby.phase != 'Waiting')`;
const LACKS_PROMOTE = "!has(self.spec.replicaOf.promote) || !has(oldSelf.spec.replicaOf.promote)";
const START_AGAIN = "set spec.deletionPolicy to Delete, delete the PikaTable and create it again";

const STANDBY_RULES: readonly ValidationRule[] = [
  {
    rule: "!has(self.spec.replicaOf) || has(oldSelf.spec.replicaOf)",
    message: `spec.replicaOf can be set only when the PikaTable is created, because a standby starts empty: use a new table, or ${START_AGAIN}`,
  },
  {
    rule: `has(self.spec.replicaOf) || !has(oldSelf.spec.replicaOf) || ${WAS_PROMOTED}`,
    message:
      "spec.replicaOf can be removed only after a promotion has finished: set spec.replicaOf.promote and wait for status.standby.promotedTime, or delete the PikaTable",
  },
  {
    rule: `${LACKS_REPLICA_OF} || (${keepsFields("replicaOf", ["url", "table"])})`,
    message: `url and table of spec.replicaOf cannot be changed: for another source, ${START_AGAIN}`,
  },
  {
    rule: `${LACKS_REPLICA_OF} || !${HAS_SOURCE} || ${keepsFields("replicaOf", ["clusterID"])}`,
    message: `spec.replicaOf.clusterID cannot be changed once the source has been found: for another source, ${START_AGAIN}`,
  },
  {
    rule: `${LACKS_REPLICA_OF} || has(self.spec.replicaOf.promote) || !has(oldSelf.spec.replicaOf.promote)`,
    message:
      "spec.replicaOf.promote cannot be removed, because a promotion cannot be undone: add it to your manifest, or remove all of spec.replicaOf once the table is promoted",
  },
  {
    rule: `${LACKS_REPLICA_OF} || ${LACKS_PROMOTE} || !${WAS_PROMOTED} || (${keepsFields("replicaOf.promote", ["backup", "time", "expiries"])})`,
    message:
      "backup, time and expiries of spec.replicaOf.promote cannot be changed, because the table is promoted already: for another moment, restore into a new table",
  },
];

export const TABLE_ROOT_RULES: readonly ValidationRule[] = [
  RESOURCE_NAME_RULE,
  cannotChange("tableName", `(${TABLE_NAME}) == (${ofOld(TABLE_NAME)})`),
  {
    rule: "self.metadata.name != 'admin' || (has(self.spec.tableName) && self.spec.tableName != '')",
    message: "a table may not be called 'admin', which is the administrator: set another name or spec.tableName",
  },
  ...RESTORE_RULES,
  ...STANDBY_RULES,
];
