/**
 * Converts a PikaTable's `users`, `quota`, `priority`, `readOnly`, `redisVersion`, `modules` and `keyCount` to fields of the
 * TableSpec that is sent to the managers. The operator and `pika up` share this code. Pure.
 * - A field that the table does not use is omitted, as in the specs that the managers have stored.
 * - If a field is invalid, the value that the managers already have is kept. A new user that is invalid is omitted.
 * - An invalid field does not block the others. For example, one user can be removed while another user's Secret is missing.
 */

import { dropAbsent } from "../../../../node/base/plain-data.ts";
import { declaredRules, findRulesFault } from "../../../../node/meta/acl/rules.ts";
import type { TableSpec } from "../../../../node/meta/api/manager-api.ts";
import { storedModules } from "../../../../node/meta/tables/table-modules.ts";
import { MAX_RULES_LENGTH, type TableUser } from "../../../../node/meta/tables/table-users.ts";
import { bytesOfQuantity } from "../fields.ts";
import { type Passwords, readPasswords, type SecretFault, type SecretLookup } from "../passwords.ts";
import type { PikaTable } from "../pika-table.ts";
import { storedKeyCount } from "./key-count.ts";

type Feature = "users" | "quota" | "priority" | "readOnly" | "redisVersion" | "modules" | "keyCount";
type Spec = Pick<PikaTable["spec"], Feature>;
type UserSpec = NonNullable<Spec["users"]>[number];

export type TableFeatures = Pick<TableSpec, Feature>;

export interface FieldFault {
  /** The path of the field, below `spec`. */
  readonly path: readonly (string | number)[];
  readonly reason: SecretFault["reason"] | "InvalidSpec";
  readonly message: string;
}

export interface FeatureSources {
  readonly lookup: SecretLookup;
  readonly hashPassword: (password: string) => string;
  /** The table's current users, quota and similar settings, as the managers have stored them. Absent for a new table. */
  readonly stored?: TableFeatures | undefined;
}

export interface ConvertedFeatures {
  readonly features: TableFeatures;
  readonly faults: readonly FieldFault[];
  /** Maps the name of each user in `features.users` to its passwords. A user whose Secret is invalid has no entry. */
  readonly passwords: ReadonlyMap<string, Passwords>;
}

export function convertFeatures(spec: Spec, sources: FeatureSources): ConvertedFeatures {
  const converted = (spec.users ?? []).map((user, index) => convertUser(user, index, sources));
  // Sort the users, so that reordering `spec.users` does not count as a change.
  const users = converted.flatMap(({ user }) => user ?? []).toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const { quota, fault } = convertQuota(spec.quota);
  return {
    features: {
      ...(users.length > 0 && { users }),
      ...dropAbsent({ quota: fault ? sources.stored?.quota : quota }),
      ...(spec.priority && spec.priority !== "Normal" && { priority: spec.priority }),
      ...(spec.readOnly && { readOnly: true }),
      ...(spec.redisVersion === "7.4" && { redisVersion: spec.redisVersion }),
      ...dropAbsent({ modules: storedModules(spec.modules), keyCount: storedKeyCount(spec) }),
    },
    faults: [...converted.flatMap(({ faults }) => faults), ...(fault ? [fault] : [])],
    passwords: new Map(converted.flatMap(({ user, passwords }) => (user && passwords ? [[user.name, passwords]] : []))),
  };
}

/** Formats a fault like `spec.users[2].rules: …`. */
export function describeFieldFault({ path, message }: FieldFault): string {
  return `spec${path.map((step) => (typeof step === "number" ? `[${step}]` : `.${step}`)).join("")}: ${message}`;
}

interface ConvertedUser {
  readonly user: TableUser | undefined;
  readonly passwords: Passwords | undefined;
  readonly faults: readonly FieldFault[];
}

function convertUser(spec: UserSpec, index: number, { lookup, hashPassword, stored }: FeatureSources): ConvertedUser {
  const { name } = spec;
  const before = stored?.users?.find((user) => user.name === name);
  const { passwords, fault: secretFault } = readPasswords(spec.passwordSecretRef, lookup);
  const rulesFault = findRulesFault(spec.rules) ?? findLengthFault(declaredRules(spec.rules));
  const faults: FieldFault[] = [];
  const report = (field: string, reason: FieldFault["reason"], message: string) =>
    faults.push({ path: ["users", index, field], reason, message: `user ${name}: ${message}` });
  if (rulesFault !== undefined) report("rules", "InvalidSpec", rulesFault);
  if (secretFault) report("passwordSecretRef", secretFault.reason, secretFault.message);
  const rules = rulesFault === undefined ? declaredRules(spec.rules) : before?.rules;
  const passwordHashes = passwords?.map((password) => hashPassword(password)) ?? before?.passwordHashes;
  const isComplete = rules !== undefined && passwordHashes !== undefined;
  const reads = spec.readFrom === "Local" && { readFrom: spec.readFrom };
  return {
    user: isComplete ? { name, rules, passwordHashes, ...reads, isDeclared: true } : undefined,
    passwords,
    faults,
  };
}

function findLengthFault({ length }: string): string | undefined {
  return length > MAX_RULES_LENGTH
    ? `the rules have ${length} characters when written in full, and the limit is ${MAX_RULES_LENGTH}`
    : undefined;
}

function convertQuota(spec: Spec["quota"]): { readonly quota?: TableSpec["quota"]; readonly fault?: FieldFault } {
  const { maxOpsPerSecond, maxConnections, evictionPolicy: policy } = spec ?? {};
  const maxBytes = spec?.maxBytes === undefined ? undefined : bytesOfQuantity(spec.maxBytes);
  if (maxBytes !== undefined && (maxBytes < 1 || !Number.isSafeInteger(maxBytes))) {
    const message = `is ${spec?.maxBytes}, and must be above 0 and below 8Pi; for no limit, leave it out`;
    return { fault: { path: ["quota", "maxBytes"], reason: "InvalidSpec", message } };
  }
  const evictionPolicy = policy === "noeviction" ? undefined : policy;
  const quota = dropAbsent({ maxBytes, maxOpsPerSecond, evictionPolicy, maxConnections });
  return Object.keys(quota).length === 0 ? {} : { quota };
}
