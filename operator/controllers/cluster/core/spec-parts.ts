/**
 * The parts of a PikaCluster's spec that are refused one by one. A refused part falls back to its value in
 * `status.acceptedSpec`, so the operator goes on managing the rest (docs/operator.md, "A refused part of a spec"). Pure.
 * Invariant: fields that are unsafe without each other fall back together.
 */

import { MAX_ACCEPTED_SPEC_LENGTH } from "../../../api/v1alpha1/cluster/status.ts";
import { readAcceptedSpec, valueAt, withValueAt } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import { canonicalJson } from "../../../kube/core/intent.ts";
import type { LiveCluster, RefusedPart } from "../../core/cluster-observation.ts";
import type { Blocker } from "../../core/task.ts";

export interface SpecFault {
  readonly blocker: Blocker;
  /** The fields whose edit can have caused it, the likeliest first, as paths below `spec` such as `nodes.config`. */
  readonly suspects: readonly string[];
}

/** An image must not run under another version's name, and an upgrade must not go ahead without the level that was to be held. */
const RELEASE = ["version", "image", "featureLevel"];
/** A Service must not become public without the TLS or the password that came with it. */
const WITH_SERVICE = ["tls", "auth"];
const SCHEDULE = "backup.schedule";
const NESTED_PARTS = [SCHEDULE, "service.announce"];

/** The field of the part that holds `path`. */
export function partOf(path: readonly PropertyKey[]): string {
  const nested = path.slice(0, 2).map(String).join(".");
  return path[0] === "nodes" || NESTED_PARTS.includes(nested) ? nested : String(path[0] ?? "");
}

function fieldsOf(field: string): readonly string[] {
  if (RELEASE.includes(field)) return RELEASE;
  return WITH_SERVICE.includes(field) ? [field, "service"] : [field];
}

export interface Fallback {
  /** The cluster with the spec to try next. */
  readonly live: LiveCluster;
  readonly refused: RefusedPart;
}

/**
 * Takes back the edit of the first suspect that was edited. Undefined if none was, or if no spec was accepted yet.
 * Each fallback brings the spec closer to the accepted one, so a series of them ends.
 */
export function fallBack(live: LiveCluster, { blocker, suspects }: SpecFault): Fallback | undefined {
  const accepted = readAcceptedSpec(live);
  const acceptedAt = (field: string) => valueAt(accepted, field.split("."));
  const isEdited = (field: string) =>
    canonicalJson([valueAt(live.spec, field.split("."))]) !== canonicalJson([acceptedAt(field)]);
  // Only the schedule has a default that is harmless whatever ran before.
  const candidates = accepted === undefined ? suspects.filter((field) => field === SCHEDULE) : suspects;
  const cause = candidates.find((field) => (field === "version" ? RELEASE.some(isEdited) : isEdited(field)));
  if (cause === undefined) return undefined;
  const fields = fieldsOf(cause).filter(isEdited);
  const spec = fields.reduce((spec, field) => withValueAt(spec, field.split("."), acceptedAt(field)), live.spec);
  return { live: { ...live, spec }, refused: { fields, blocker } };
}

/** What `Ready` says of the refused parts; undefined if there are none. A fault that only an edit cures gives the reason. */
export function describeRefused(refused: readonly RefusedPart[] = []): Blocker | undefined {
  const faults = refused.map(({ blocker }) => blocker);
  const decisive = faults.find(({ kind }) => kind === "Fail") ?? faults[0];
  if (!decisive) return undefined;
  const messages = new Set([decisive, ...faults].map(({ message }) => message));
  const fields = refused.flatMap((part) => part.fields).map((field) => `spec.${field}`);
  const rest = `the change of ${fields.join(", ")} is not applied, and the rest of the spec is`;
  return { ...decisive, message: [...messages, rest].join("; ") };
}

/** Why the edit of a top-level field, or of a part of it, is refused. */
export function findRefusalOf(refused: readonly RefusedPart[] | undefined, field: string): Blocker | undefined {
  return refused?.find(({ fields }) => fields.some((each) => each.split(".")[0] === field))?.blocker;
}

/** The value of `status.acceptedSpec` for a spec that is applied. Undefined for one that is too large to keep. */
export function recordSpec({ spec }: LiveCluster): string | undefined {
  const text = canonicalJson(spec);
  return text.length <= MAX_ACCEPTED_SPEC_LENGTH ? text : undefined;
}
