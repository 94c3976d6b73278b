/**
 * Decides whether a stopped `pika import --follow` may go on with a source that may have lost writes. It only reads.
 * It may if the source's history proves that nothing was lost, if the source has all that the target has, or if the user accepts
 * the loss. A key that a client has changed since looks like a lost write, so under writes only the history proves anything.
 */

import { hash } from "node:crypto";
import { countOf } from "../../../node/base/text/count-of.ts";
import type { Printer } from "../../../operator/redis/patience.ts";
import { unlessRefused } from "../../../operator/redis/server.ts";
import { formatKeys } from "../../../operator/redis/writer/progress.ts";
import { compareFunctions } from "../../compare/function-comparison.ts";
import { START_OF_PASS } from "../journal.ts";
import type { ScanPosition } from "../key-pages.ts";
import { unfit } from "../preflight.ts";
import { describeName, type KeyName, toName } from "./core/key-name.ts";
import { findBreak, type SourceHistory } from "./core/source-history.ts";
import type { FollowState } from "./follow-state.ts";
import type { ServerKeyspaces } from "./server-keyspaces.ts";
import type { SharedPatience } from "./shared-patience.ts";

export interface LossCheck {
  /** The state of the stopped run. */
  readonly saved: FollowState;
  /** Why the source may have lost writes. */
  readonly doubt: string;
  /** The value of `--accept-source-loss`. */
  readonly acceptedLoss: string | undefined;
  readonly skipsFunctions: boolean;
  readonly deletesExtra: boolean;
}

export interface LossCheckDeps {
  readonly keyspaces: ServerKeyspaces;
  readonly patience: SharedPatience;
  readonly output: Printer;
  readonly signal: AbortSignal;
}

/** The comparison ends once it has found this many keys at stake. */
const MAX_COUNTED_KEYS = 10_000;
const NAMED_KEYS = 3;

/** Returns why the source may have lost writes since the stopped run, or undefined if it certainly has not. */
export function findDoubt(saved: FollowState, now: { history: SourceHistory; identity: string }): string | undefined {
  const { sourceHistory: history, isHistoryComplete: isComplete = false } = saved;
  if (saved.isSourceLost) return "the source seems to have lost data";
  if (history !== undefined) return findBreak({ history, isComplete }, now.history);
  const isSame = now.identity !== "" && now.identity === saved.sourceIdentity;
  return isSame ? undefined : "the source may have restarted or failed over";
}

/** @throws OperatingError `Unfit` if going on would delete or overwrite data in the target, and the user has not accepted that. */
export async function refuseLoss(check: LossCheck, deps: LossCheckDeps): Promise<void> {
  const { saved, doubt, acceptedLoss } = check;
  // Each run has its own id, so a flag that stays in a Job or a script accepts no later loss.
  const lossId = hash("sha256", `${saved.job} ${saved.runId}`).slice(0, 8);
  if (acceptedLoss === lossId) return deps.output.line(`${doubt}; --accept-source-loss accepts that`);
  deps.output.line(`${doubt}, so the target is compared with it before anything is changed`);
  const stakes = [...(await findKeysAtStake(deps)), ...(await findLibrariesAtStake(check, deps))];
  if (stakes.length === 0) return deps.output.line("the source has all data of the target");
  const finding = `${doubt}. The target may have the only copy of what the import would now ${stakes.join(", and ")}`;
  const remedy = "Switch to the target, or repair the source and run this command again (docs/operations/migrate.md)";
  const consent = `To make the target equal to the source as it is, add --accept-source-loss ${lossId}`;
  throw unfit(`${finding}. The target keeps its data. ${remedy}. ${consent}`);
}

/** Looks up every key of the target in the source. Returns phrases for what the import would do to those that differ. */
async function findKeysAtStake({ keyspaces, patience, signal }: LossCheckDeps): Promise<string[]> {
  const found = { delete: [] as KeyName[], overwrite: [] as KeyName[] };
  const isEnough = () => found.delete.length + found.overwrite.length >= MAX_COUNTED_KEYS;
  let gap: string | undefined;
  for (const database of keyspaces.numbers) {
    const keyspace = keyspaces.at(database);
    const judge = async (key: Buffer) => {
      if (await keyspace.isOnlyIn("target", key)) return "delete";
      return (await keyspace.hasOtherValue(key)) ? "overwrite" : "keep";
    };
    const visit = async (key: Buffer) => {
      const fate = (await unlessRefused(patience.insist(() => judge(key)))) ?? "overwrite";
      if (fate !== "keep") found[fate].push(toName(key, database));
    };
    for (let position: ScanPosition = START_OF_PASS; !isEnough();) {
      signal.throwIfAborted();
      const page = await patience.insist(() => keyspace.readPage("target", position));
      if (page === undefined) break;
      gap ??= page.gap;
      position = page.next;
      await Promise.all(page.keys.map(visit));
    }
  }
  const phrases = Object.entries(found).flatMap(([verb, names]) => {
    const some = `${names.slice(0, NAMED_KEYS).map(describeName).join(", ")}${names.length > NAMED_KEYS ? " and more" : ""}`;
    return names.length === 0 ? [] : `${verb}: ${isEnough() ? "at least " : ""}${formatKeys(names.length)} (${some})`;
  });
  return gap === undefined ? phrases : [...phrases, `overwrite unseen, because in the target ${gap}`];
}

async function findLibrariesAtStake(check: LossCheck, { keyspaces, patience }: LossCheckDeps): Promise<string[]> {
  if (check.skipsFunctions) return [];
  const { ends, plan } = keyspaces.at(0);
  const sides = {
    source: { server: ends.source, facts: plan.source },
    target: { server: ends.target, facts: plan.target },
  };
  const { findings } = await patience.insist(() => compareFunctions(sides));
  // A resumed import deletes a library that only the target has only with `--delete-extra`.
  const { length } = findings.filter(
    ({ status }) => status === "different" || (status === "extra" && check.deletesExtra),
  );
  return length === 0 ? [] : [`change: the code of ${countOf(length, "function library")}`];
}
