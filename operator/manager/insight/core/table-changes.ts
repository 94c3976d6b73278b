/**
 * Describes changes of a table's quota, priority, passwords and users, for the time line and for Kubernetes events. Pure.
 * A description never contains a password, a hash or a user's rules.
 */

import { isSameData } from "../../../../node/base/plain-data.ts";
import { pluralize } from "../../../../node/base/text/count-of.ts";
import { formatBytes } from "../../../../node/base/text/format-bytes.ts";
import { listSome } from "../../../../node/base/text/list-some.ts";
import type { TablePriority } from "../../../../node/meta/tables/table-priority.ts";
import type { TableQuota } from "../../../../node/meta/tables/table-quota.ts";
import type { TableUser } from "../../../../node/meta/tables/table-users.ts";

export interface Logins {
  /** The hashes of the table's own passwords. */
  readonly passwordHashes?: readonly string[];
  readonly users?: readonly TableUser[] | undefined;
}

const MAX_NAMES = 5;

/** Describes a quota change, such as `maxBytes changed from 1.0 GB to 2.0 GB`. Returns undefined if the limits are the same. */
export function describeQuotaChange(before: TableQuota = {}, after: TableQuota = {}): string | undefined {
  const formatsEqually = formatBytes(before.maxBytes ?? 0) === formatBytes(after.maxBytes ?? 0);
  const formatSize = formatsEqually ? (bytes: number): string => `${bytes} bytes` : formatBytes;
  const policyOf = ({ evictionPolicy }: TableQuota): string => evictionPolicy ?? "noeviction";
  return joinParts([
    describeLimit("maxBytes", [before.maxBytes, after.maxBytes], formatSize),
    describeLimit("maxOpsPerSecond", [before.maxOpsPerSecond, after.maxOpsPerSecond], String),
    describeLimit("evictionPolicy", [policyOf(before), policyOf(after)], String),
    describeLimit("maxConnections", [before.maxConnections, after.maxConnections], String),
  ]);
}

/** Describes a priority change, such as `priority changed from Normal to High`. Returns undefined if the priority is the same. */
export function describePriorityChange(
  before: TablePriority = "Normal",
  after: TablePriority = "Normal",
): string | undefined {
  return describeLimit("priority", [before, after], String);
}

function describeLimit<T>(
  field: string,
  [before, after]: readonly [T | undefined, T | undefined],
  format: (value: T) => string,
): string | undefined {
  if (before === after) return undefined;
  const show = (value: T | undefined): string => (value === undefined ? "unlimited" : format(value));
  return `${field} changed from ${show(before)} to ${show(after)}`;
}

/**
 * Describes changes of passwords and users, such as `added user reader; changed the rules of user writer`.
 * Returns undefined if nothing changed.
 */
export function describeLoginChange(before: Logins, after: Logins): string | undefined {
  const [old, current] = [mapByName(before), mapByName(after)];
  const listChanged = (field: "rules" | "passwordHashes" | "readFrom"): string[] =>
    [...current.keys()].filter(
      (name) => old.has(name) && !isSameData(old.get(name)?.[field], current.get(name)?.[field]),
    );
  return joinParts([
    describePassword(before.passwordHashes ?? [], after.passwordHashes ?? []),
    describeMembership([...old.keys()], [...current.keys()]),
    describeUsers("changed the rules of", listChanged("rules")),
    describeUsers("changed the passwords of", listChanged("passwordHashes")),
    describeUsers("changed readFrom of", listChanged("readFrom")),
  ]);
}

/** The users that were added and removed, from two lists of names. Undefined if there are none. */
export function describeMembership(before: readonly string[], after: readonly string[]): string | undefined {
  const [old, current] = [new Set(before), new Set(after)];
  return joinParts([
    describeUsers("added", [...current.difference(old)]),
    describeUsers("removed", [...old.difference(current)]),
  ]);
}

function mapByName({ users = [] }: Logins): Map<string, TableUser> {
  return new Map(users.map((user) => [user.name, user]));
}

function describePassword(before: readonly string[], after: readonly string[]): string | undefined {
  if (isSameData(before, after)) return undefined;
  if (after.length === 0) return "removed the table's password";
  return before.length === 0 ? "set a password for the table" : "changed the table's passwords";
}

function describeUsers(verb: string, names: readonly string[]): string | undefined {
  if (names.length === 0) return undefined;
  return `${verb} ${pluralize(names.length, "user")} ${listSome(names, { max: MAX_NAMES })}`;
}

function joinParts(parts: readonly (string | undefined)[]): string | undefined {
  return parts.filter((part) => part !== undefined).join("; ") || undefined;
}
