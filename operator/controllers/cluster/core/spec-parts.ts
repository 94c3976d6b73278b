/**
 * Divides a PikaCluster's spec into parts that can be refused separately. A refused part falls back to its value in
 * `status.acceptedSpec`, so the operator keeps managing the rest (docs/operator.md, "A refused part of a spec"). Pure.
 * Invariant: fields that are unsafe without each other fall back together.
 */

import { MAX_ACCEPTED_SPEC_LENGTH } from "../../../api/v1alpha1/cluster/status.ts";
import { readAcceptedSpec, valueAt, withValueAt } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import { canonicalJson } from "../../../kube/core/intent.ts";
import type { LiveCluster, RefusedPart } from "../../core/cluster-observation.ts";
import type { Blocker } from "../../core/task.ts";

export interface SpecFault {
  readonly blocker: Blocker;
  /** The fields whose edit may have caused the fault, the likeliest first. Each is a path below `spec`, such as `nodes.config`. */
  readonly suspects: readonly string[];
}

/**
 * These spec fields take effect only together. If an edit of one is refused, all three keep their last accepted values.
 * Otherwise an image could run under the wrong version, or an upgrade could proceed without its pinned feature level.
 */
const RELEASE = ["version", "image", "featureLevel"];
/**
 * If an edit of one of these fields is refused, `service` reverts to its accepted value too.
 * So a Service never becomes public without its TLS or password.
 */
const WITH_SERVICE = ["tls", "auth"];
const SCHEDULE = "backup.schedule";
const NESTED_PARTS = [SCHEDULE, "service.announce"];

/** Returns the part of the spec that is reverted as a whole if the field at `path` is invalid, such as `tls` or `nodes.config`. */
export function partOf(path: readonly PropertyKey[]): string {
  const nested = path.slice(0, 2).map(String).join(".");
  return path[0] === "nodes" || NESTED_PARTS.includes(nested) ? nested : String(path[0] ?? "");
}

function fieldsOf(field: string): readonly string[] {
  if (RELEASE.includes(field)) return RELEASE;
  return WITH_SERVICE.includes(field) ? [field, "service"] : [field];
}

export interface Fallback {
  /** A copy of the PikaCluster in which the refused edit is reverted. Its spec is validated next. */
  readonly live: LiveCluster;
  readonly refused: RefusedPart;
}

/**
 * Finds the first field in `suspects` that differs from the last accepted spec, and reverts it.
 * Returns undefined if no field can be reverted.
 * Each call removes a difference from the accepted spec, so a loop of calls terminates.
 */
export function fallBack(live: LiveCluster, { blocker, suspects }: SpecFault): Fallback | undefined {
  const accepted = readAcceptedSpec(live);
  const acceptedAt = (field: string) => valueAt(accepted, field.split("."));
  const isEdited = (field: string) =>
    canonicalJson([valueAt(live.spec, field.split("."))]) !== canonicalJson([acceptedAt(field)]);
  // A new cluster has no accepted spec, so reverting a field would reset it to its default.
  // Allow that only for the backup schedule, whose default is always harmless.
  const candidates = accepted === undefined ? suspects.filter((field) => field === SCHEDULE) : suspects;
  const cause = candidates.find((field) => (field === "version" ? RELEASE.some(isEdited) : isEdited(field)));
  if (cause === undefined) return undefined;
  const fields = fieldsOf(cause).filter(isEdited);
  const spec = fields.reduce((spec, field) => withValueAt(spec, field.split("."), acceptedAt(field)), live.spec);
  return { live: { ...live, spec }, refused: { fields, blocker } };
}

/**
 * Combines the refused parts of the spec into one blocker for `Ready`, or returns undefined if there are none.
 * The blocker takes its reason from the first `Fail`, or else from the first refusal.
 */
export function describeRefused(refused: readonly RefusedPart[] = []): Blocker | undefined {
  const faults = refused.map(({ blocker }) => blocker);
  const decisive = faults.find(({ kind }) => kind === "Fail") ?? faults[0];
  if (!decisive) return undefined;
  const messages = new Set([decisive, ...faults].map(({ message }) => message));
  const fields = refused.flatMap((part) => part.fields).map((field) => `spec.${field}`);
  const rest = `the change of ${fields.join(", ")} is not applied, and the rest of the spec is`;
  return { ...decisive, message: [...messages, rest].join("; ") };
}

/** Returns the reason why the edit of a top-level field, or of a part of it, is refused. */
export function findRefusalOf(refused: readonly RefusedPart[] | undefined, field: string): Blocker | undefined {
  return refused?.find(({ fields }) => fields.some((each) => each.split(".")[0] === field))?.blocker;
}

/** Serializes an applied spec for `status.acceptedSpec`. Returns undefined if the spec is too large to store there. */
export function recordSpec({ spec }: LiveCluster): string | undefined {
  const text = canonicalJson(spec);
  return text.length <= MAX_ACCEPTED_SPEC_LENGTH ? text : undefined;
}
