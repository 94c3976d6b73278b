/**
 * Plans for steps that delete, overwrite or promote, and the shared check that refuses evident mistakes
 * (docs/decisions/0068-imports.md#plans-and-verdicts). A promotion only prints its plan.
 * A plan holds only observed facts. A field that could not be observed stays undefined, and causes no refusal.
 */

import { OperatingError } from "../../base/errors.ts";
import { pluralize } from "../../base/text/count-of.ts";

/** The data that the step changes irreversibly. */
export interface Victim {
  /** The name that the user must pass to `--overwrite`. */
  readonly name: string;
  /** Identifies the data, whichever address or login reaches them. It is used to detect that source and target are the same. */
  readonly identity?: string | undefined;
  readonly clusterId?: string | undefined;
  readonly keyCount?: number | undefined;
  /** Marks an approximate or partial `keyCount`. See `countMarkOf`. */
  readonly countMark?: string;
  /** Evidence that other clients write to the victim, or false if it was watched and no writes were seen. */
  readonly writes?: string | false | undefined;
  /** Why watching the victim could not rule out writes by other clients. */
  readonly doubt?: string | undefined;
  /** Set if the target is no longer the one that an earlier run of this import filled. The text gives the evidence. */
  readonly replacement?: string | undefined;
}

/** Where the new data come from. */
export interface PlanSource {
  readonly name: string;
  readonly identity?: string | undefined;
  readonly clusterId?: string | undefined;
  /** The user chose the cluster, by its id or by the URL of its archive. */
  readonly isClusterChosen?: boolean | undefined;
  readonly moment?: string | undefined;
}

export interface StepPlan {
  /** `overwrite` changes only the keys that the source has. `mirror` also deletes the others. `recreate` deletes all first. */
  readonly step: "overwrite" | "mirror" | "recreate" | "promote";
  /** What the step does, as a phrase that begins with a verb. */
  readonly effect: string;
  readonly victim: Victim;
  readonly source: PlanSource;
  /** Set if this request was already carried out, so that repeating it would be a mistake. The text gives the evidence. */
  readonly spent?: string | undefined;
  /** Set if the step would destroy the existing data (`victim`) and then fail. The text gives the cause and the remedy. */
  readonly blocker?: string | undefined;
  /** Set if the archive is expected to have all of the victim's writes, but this could not be verified. */
  readonly unarchived?: Pick<Mistake, "evidence" | "remedy"> | undefined;
  /** Existing problems. They are printed with the plan, but cause no refusal. */
  readonly problems?: readonly string[] | undefined;
}

export interface Mistake {
  readonly evidence: string;
  /** Advice on what to do instead of the refused step. */
  readonly remedy: string;
  /** Whether `--overwrite` can force the step. False if the step could never be useful. */
  readonly canOverride: boolean;
}

/** Returns the evident mistake in the plan, if it has one. */
export function judgePlan({ step, victim, source, spent, blocker, unarchived }: StepPlan): Mistake | undefined {
  if (blocker !== undefined) return { evidence: blocker, remedy: "", canOverride: false };
  if (victim.identity !== undefined && victim.identity === source.identity) {
    return { evidence: "the source and the target are the same", remedy: "", canOverride: false };
  }
  if (step === "mirror" && victim.replacement !== undefined) {
    const evidence = `${victim.name} is no longer the target that this import filled (${victim.replacement})`;
    return { evidence, remedy: "If it is in use, the import is over. Otherwise empty it", canOverride: true };
  }
  if (step === "mirror" && victim.writes) {
    const evidence = `${victim.name} takes writes from other clients (${victim.writes})`;
    return { evidence, remedy: "Check that the URLs are not swapped, and stop those clients", canOverride: true };
  }
  if (step === "mirror" && victim.doubt !== undefined) {
    const evidence = `${victim.name} may take writes from other clients (${victim.doubt})`;
    return {
      evidence,
      remedy: "Check that the URLs are not swapped, stop its clients, and try again",
      canOverride: true,
    };
  }
  if (spent !== undefined) {
    return { evidence: spent, remedy: "Remove spec.replicaOf from the manifest", canOverride: true };
  }
  const isForeign = victim.clusterId && source.clusterId && victim.clusterId !== source.clusterId;
  if (step === "recreate" && isForeign && !source.isClusterChosen) {
    const evidence = `${source.name} belongs to cluster ${source.clusterId}, and this is cluster ${victim.clusterId}`;
    const remedy = "Choose a backup or time of this cluster, or name the other one with spec.restore.clusterID";
    return { evidence, remedy, canOverride: true };
  }
  return unarchived && { ...unarchived, canOverride: true };
}

/**
 * Refuses a plan in which `judgePlan` finds a mistake.
 * The user can override some mistakes by passing the target's name to `--overwrite`.
 * @param overwritten the value of `--overwrite`.
 * @throws OperatingError `Unfit` if the plan is refused, or if `--overwrite` names another target.
 */
export function refuseMistake(plan: StepPlan, overwritten?: string): void {
  const { name } = plan.victim;
  if (overwritten !== undefined && overwritten !== name) {
    throw new OperatingError("Unfit", `--overwrite names ${overwritten}, but this command would change ${name}`);
  }
  const mistake = judgePlan(plan);
  if (mistake === undefined || (mistake.canOverride && overwritten === name)) return;
  const advice = `. Nothing was changed. ${mistake.remedy}. (Only to destroy its data on purpose: --overwrite ${name})`;
  throw new OperatingError("Unfit", mistake.evidence + (mistake.canOverride ? advice : ""));
}

/** The lines that a command prints before its step. */
export function describePlan({ effect, victim, source, problems = [] }: StepPlan): string[] {
  const { keyCount, countMark = "", writes } = victim;
  const size =
    keyCount === undefined ? [] : `${countMark}${keyCount.toLocaleString("en-US")} ${pluralize(keyCount, "key")}`;
  const use = writes === undefined ? [] : writes === false ? "no writes seen" : `takes writes (${writes})`;
  const cluster = source.clusterId === undefined ? "" : ` of cluster ${source.clusterId}`;
  return [
    `plan: ${effect}`,
    `  changes: ${[victim.name, size, use].flat().join(", ")}`,
    `  from: ${[source.name + cluster, source.moment ?? []].flat().join(", ")}`,
    ...problems.map((problem) => `  problem: ${problem}`),
  ];
}

export const DRY_RUN_END = "dry run: nothing was changed";
