/**
 * `pika import --follow`. It checks the source and the target, subscribes to the source's changes, and starts copying.
 * It then runs until `pika import finish` asks it to end.
 */

import { randomUUID } from "node:crypto";
import { setMaxListeners } from "node:events";
import { aborted, every } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { DRY_RUN_END, describePlan } from "../../../node/meta/safety/step-plan.ts";
import { describeVerdict, isComplete } from "../../../node/meta/safety/verdict.ts";
import type { FollowOptions } from "../../../operator/cli/import-verb.ts";
import { type Address, readAddress, type Side } from "../../../operator/redis/address.ts";
import { labelWithLogin } from "../../../operator/redis/login-label.ts";
import { type ImportDeps, Patience, type Printer } from "../../../operator/redis/patience.ts";
import { formatKeys } from "../../../operator/redis/writer/progress.ts";
import { createServerFeed } from "../feeds/server-feed.ts";
import { introduce } from "../import-steps.ts";
import { ScanPace } from "../scan-pace.ts";
import { createFinalSteps, type OwnedFinalSteps } from "../settle/final-steps.ts";
import { ControlSocket, type FinishRequest } from "./control-socket.ts";
import { Cutover } from "./cutover.ts";
import { DEFAULT_STATE_FILE, type FollowState, readState, writeState } from "./follow-state.ts";
import { FollowStatus } from "./follow-status.ts";
import { Follower, type FollowerDeps } from "./follower.ts";
import { HistoryGuard } from "./history-guard.ts";
import { findMissingCount } from "./key-census.ts";
import { type Leaving, leaveTarget } from "./leave-target.ts";
import { findDoubt, type LossCheckDeps, refuseLoss } from "./loss-check.ts";
import type { ChangeFeed, FeedListener } from "./ports.ts";
import type { ServerKeyspace } from "./server-keyspace.ts";
import { ServerKeyspaces } from "./server-keyspaces.ts";
import { SharedPatience } from "./shared-patience.ts";
import { checkStart, type Start, type StartRequest, splitJob } from "./start-checks.ts";
import { TargetClaim } from "./target-claim.ts";
import { WriteTally } from "./write-tally.ts";

export interface FollowDeps extends ImportDeps {
  /** Overrides how the import learns of changed keys. By default, it uses the source's CLIENT TRACKING or keyspace events. */
  readonly createFeed?: ((source: Address) => ChangeFeed) | undefined;
}

interface Following extends FollowerDeps {
  readonly steps: OwnedFinalSteps;
  readonly follower: Follower;
  readonly state: FollowState;
  readonly claim: TargetClaim;
}

const MAX_BACKLOG_BYTES = 64 * 1024 * 1024;
const STATUS_MS = 1000;
/** The codes of the errors that end a run because the source may have lost writes. */
const DOUBTS: readonly unknown[] = ["SourceChanged", "SourceLost"];
/** How often one process resumes after such an error. */
const MAX_RESUMPTIONS = 100;

/**
 * Runs `pika import --follow` until a `pika import finish` succeeds. Returns whether the target has all of the source's data.
 * @throws OperatingError if the import could not begin or continue, or the signal's reason.
 */
export async function runFollow(options: FollowOptions, deps: FollowDeps): Promise<boolean> {
  const run = () => new FollowingImport(options, deps).run();
  for (let count = 0; ; count++) {
    try {
      // The first start reports a wrong address at once. A later one waits, because a restarted source may not serve yet.
      return await (count === 0 ? run() : new Patience(options.patienceSeconds, deps).insist(run));
    } catch (error) {
      if (!DOUBTS.includes(codeOf(error)) || count === MAX_RESUMPTIONS) throw error;
      // Resume like a stopped import, whose checks find out whether the target has data that the source lacks.
      deps.output.line(`stopped copying: ${messageOf(error)}`);
    }
  }
}

/** Returns a listener that takes every missed change for a possible loss. That is all one can do if the source hides its history. */
function distrust(follower: Follower, isHidden: () => boolean): FeedListener {
  const doubt = (reason: string) => {
    if (isHidden()) follower.onFailure(new OperatingError("SourceChanged", reason));
  };
  return {
    onKeys: (keys, database) => follower.onKeys(keys, database),
    onRevertedKeys(keys, database) {
      doubt("a leader of the source has changed");
      follower.onRevertedKeys(keys, database);
    },
    onReset(reason) {
      doubt(reason);
      follower.onReset(reason);
    },
    onFailure: (error) => follower.onFailure(error),
  };
}

/** Prints what the two ends are. @throws OperatingError `Unfit` if the source cannot be followed. */
async function introduceEnds({ ends, plan }: ServerKeyspace, output: Printer): Promise<void> {
  if (plan.source.product === "Kvrocks" || plan.source.product === "Pika") {
    const remedy = "stop the writes and import without --follow (docs/operations/migrate.md)";
    throw new OperatingError("Unfit", `${plan.source.product} does not announce its changes: ${remedy}`);
  }
  await introduce(ends.source, plan.source, output);
  await introduce(ends.target, plan.target, output);
  if (plan.whyByType !== undefined) output.line(`copying by type: ${plan.whyByType}`);
}

class FollowingImport {
  readonly #options: FollowOptions;
  readonly #deps: FollowDeps;
  readonly #stateFile: string;
  readonly #ending = new AbortController();
  /** Aborts when the import ends, for whatever reason. */
  readonly #signal: AbortSignal;
  readonly #control: ControlSocket;
  readonly #runId = randomUUID();
  readonly #tally = new WriteTally();
  /** Callbacks that close the connections when the import ends. They run after the target has answered the last writes. */
  readonly #closers: ((reason: unknown) => void)[] = [];
  /**
   * The cleanup for an import that stops before it has finished.
   * It deletes the claim keys in the target, and saves the state file.
   * Undefined until the import may have written to the target.
   */
  #leave: ((reason: unknown) => Promise<void>) | undefined;
  #closed: Promise<void> | undefined;
  #following: Following | undefined;
  #finish: FinishRequest | undefined;
  #isComplete: boolean | undefined;

  constructor(options: FollowOptions, deps: FollowDeps) {
    this.#options = options;
    this.#deps = deps;
    this.#stateFile = options.stateFile ?? DEFAULT_STATE_FILE;
    this.#signal = AbortSignal.any([deps.signal, this.#ending.signal]);
    setMaxListeners(0, this.#signal);
    this.#control = new ControlSocket(this.#stateFile, (request) => void this.#serveFinish(request));
  }

  async run(): Promise<boolean> {
    const { output } = this.#deps;
    const signal = this.#signal;
    signal.throwIfAborted();
    const { source, target } = this.#options;
    const addresses = {
      source: await labelWithLogin(readAddress("source", source), this.#deps),
      target: { ...(await labelWithLogin(readAddress("target", target), this.#deps)), observer: this.#tally },
    };
    await this.#control.start();
    this.#atEnd((reason) => {
      this.#closed = this.#close(reason);
    });
    await this.#start(addresses).catch(this.#end);
    await aborted(signal);
    await this.#closed;
    output.status("");
    const isInDoubt = DOUBTS.includes(codeOf(signal.reason));
    const next = isInDoubt ? "; see its output, and finish again if it reports being in sync" : "";
    this.#control.stop({ kind: "failed", text: `the import has stopped: ${messageOf(signal.reason)}${next}` });
    if (this.#isComplete !== undefined) return this.#isComplete;
    if (this.#following !== undefined && !isInDoubt && codeOf(signal.reason) !== "TakenOver") {
      output.line("not finished: run the same command again to continue");
    }
    throw signal.reason;
  }

  readonly #end = (reason: unknown): void => this.#ending.abort(reason);

  /** Registers `stop` to run synchronously when the import ends, so that no further write reaches the target. */
  #atEnd(stop: (reason: unknown) => void): void {
    const signal = this.#signal;
    if (signal.aborted) stop(signal.reason);
    else signal.addEventListener("abort", () => stop(signal.reason));
  }

  async #close(reason: unknown): Promise<void> {
    if (this.#isComplete === undefined && this.#leave !== undefined) {
      await this.#leave(reason).catch((error: unknown) => this.#deps.output.line(messageOf(error)));
    }
    for (const close of this.#closers) close(reason);
  }

  #closeAtEnd(close: (reason: unknown) => void): void {
    if (this.#signal.aborted) close(this.#signal.reason);
    else this.#closers.push(close);
  }

  async #start(given: Readonly<Record<Side, Address>>): Promise<void> {
    const { clock, output, random, createFeed } = this.#deps;
    const { patienceSeconds, deletesExtra, overwritten, skipsFunctions = false } = this.#options;
    const [signal, stateFile, runId] = [this.#signal, this.#stateFile, this.#runId];
    const saved = readState(stateFile);
    const patience = new SharedPatience(new Patience(patienceSeconds, { ...this.#deps, signal }));
    const onChange = () => {
      if (this.#leave !== undefined) saveState();
    };
    const guard = new HistoryGuard(given.source, { clock, onChange, onBreak: this.#end });
    this.#closeAtEnd((reason) => guard.close(reason));
    const addresses = { ...given, source: { ...given.source, guard } };
    const keyspaces: ServerKeyspaces = new ServerKeyspaces(addresses, {
      clock,
      pace: new ScanPace(this.#options.maxKeysPerSecond, { clock, signal, isLifted: () => this.#finish !== undefined }),
      tally: this.#tally,
      onStream: (key, database) => steps.noteStream(key, database),
    });
    this.#closeAtEnd((reason) => keyspaces.close(reason));
    await keyspaces.start();
    const { ends, plan } = keyspaces.at(0);
    await introduceEnds(keyspaces.at(0), output);

    await patience.insist(() => keyspaces.discover());
    await patience.insist(() => keyspaces.addTargetDatabases());
    const isResumed = saved?.isFinished === false;
    const markerSalt = isResumed ? (saved.markerSalt ?? splitJob(saved.job).source) : addresses.source.label;
    const scope = {
      addresses,
      plan,
      databases: keyspaces.numbers,
      skipsFunctions,
      deletesExtra,
      isResumed,
      markerSalt,
    };
    const steps = createFinalSteps(scope, { clock });
    this.#closeAtEnd((reason) => steps.stop(reason));
    const feed = createFeed?.(given.source) ?? createServerFeed(given.source, { clock, random });
    this.#atEnd(() => feed.stop());
    const parts = { clock, output, keyspaces, feed, steps, patience, signal, fail: this.#end };
    const follower = new Follower({ maxBacklogBytes: MAX_BACKLOG_BYTES }, parts);
    // Start the feed and the guard before the checks. Otherwise the source could lose its data in between, unnoticed.
    await patience.insist(() => feed.start(distrust(follower, () => guard.isHidden)));
    const confirmHidden = () => feed.confirmSource?.() ?? feed.barrier();
    await patience.insist(() => guard.start({ server: ends.source, facts: plan.source, confirmHidden }));
    // Watch from before `checkStart`, because the first pass does not scan a target that it has found empty.
    await patience.insist(() => keyspaces.watchWriters());
    const job = `${addresses.source.label} to ${addresses.target.label}`;
    const request = { job, stateFile, saved, runId, markerSalt, deletesExtra, overwritten };
    const { state, isTargetEmpty, plan: stepPlan } = await this.#check(request, { ...parts, guard });
    if (!isTargetEmpty || this.#options.isDryRun) for (const line of describePlan(stepPlan)) output.line(line);
    if (this.#options.isDryRun) {
      output.line(DRY_RUN_END);
      this.#isComplete = true;
      return this.#end(new OperatingError("Stopped", "the dry run has ended"));
    }
    const saveState = () => {
      signal.throwIfAborted();
      writeState(stateFile, { ...state, sourceHistory: guard.history });
      this.#leave = (reason) =>
        this.#saveStop(
          { ...state, sourceHistory: guard.history, isHistoryComplete: true },
          { runId, keyspaces, writers: [...keyspaces.targets, ...steps.targets], reason },
        );
    };
    // When resuming, save the state first, which drops the log positions of the last stop (`targetLogs`).
    // `steps.start` writes to the target. After a crash, the old positions would make that write look like another client's.
    if (isResumed) saveState();
    await patience.insist(() => steps.start());
    if (!isResumed) saveState();
    const claim = new TargetClaim(runId, { clock, signal, keyspaces });
    await patience.insist(() => claim.start(this.#end));
    keyspaces.claim = (target) => claim.extend(target);
    const missingCount = await findMissingCount(parts);

    output.line(`following changes by ${feed.description}`);
    for (const loss of keyspaces.losses) output.line(`not copied: ${loss}`);
    follower.start({ reason: isResumed ? "the import was restarted" : "the first copy", skipsTarget: isTargetEmpty });
    this.#following = { ...parts, follower, state, claim };
    const countKeys = () => keyspaces.sourceKeyCount;
    this.#showStatus(
      new FollowStatus({ ...parts, follower, countKeys, missingCount, stateFile: this.#options.stateFile }),
    );
  }

  /** Checks that the import may start. A resumed one must not lose data that only the target has. */
  async #check(request: StartRequest, deps: LossCheckDeps & { readonly guard: HistoryGuard }): Promise<Start> {
    const { keyspaces, patience, guard, signal } = deps;
    const { clock, random } = this.#deps;
    const { acceptedLoss, deletesExtra, skipsFunctions = false } = this.#options;
    const check = () => patience.insist(() => checkStart(request, keyspaces, { clock, random, signal }));
    const start = await check();
    const { saved } = request;
    if (saved?.isFinished !== false || start.isTargetEmpty) return start;
    const doubt = findDoubt(saved, { history: guard.history, identity: start.state.sourceIdentity });
    if (doubt === undefined) return start;
    await refuseLoss({ saved, doubt, acceptedLoss, skipsFunctions, deletesExtra }, deps);
    // The comparison can take long, and the import has no claim on the target meanwhile.
    return await check();
  }

  async #saveStop(state: FollowState, leaving: Leaving): Promise<void> {
    const isTakenOver = codeOf(leaving.reason) === "TakenOver";
    // Record these two causes for the next run. Otherwise a Kubernetes Job would restart this import, which would delete the other
    // import's keys, or those that the source has lost.
    const cause = isTakenOver ? { isTakenOver } : codeOf(leaving.reason) === "SourceLost" ? { isSourceLost: true } : {};
    const save = (more: Pick<FollowState, "targetLogs">) => {
      if (this.#control.isOwned) writeState(this.#stateFile, { ...state, ...cause, ...more });
    };
    const left = leaveTarget(leaving, this.#deps.clock);
    save({});
    const targetLogs = await left;
    if (targetLogs !== undefined && !isTakenOver) save({ targetLogs });
  }

  #showStatus(status: FollowStatus): void {
    const ticker = every(this.#deps.clock, STATUS_MS, () => {
      try {
        this.#control.checkOwnership();
        const text = status.update();
        this.#deps.output.status(text);
        this.#finish?.reply({ kind: "status", text });
      } catch (error) {
        this.#end(error);
      }
    });
    this.#atEnd(() => ticker.cancel());
  }

  async #serveFinish(request: FinishRequest): Promise<void> {
    const { output } = this.#deps;
    const following = this.#following;
    if (following === undefined || this.#finish !== undefined) {
      const text = following ? "another finish is under way" : "the import has not begun to copy: see its output";
      return request.reply({ kind: "failed", text });
    }
    const report = (text: string) => {
      output.line(text);
      request.reply({ kind: "line", text });
    };
    this.#finish = request;
    try {
      const signal = AbortSignal.any([this.#signal, request.signal]);
      const result = await new Cutover({ ...following, signal, report }).run();
      signal.throwIfAborted();
      if (result.kind === "refused") {
        output.line(`not finished: ${result.reason}`);
        return request.reply({ kind: "failed", text: `${result.reason}; the import keeps following` });
      }
      following.follower.stop();
      await following.patience.insist(() => following.claim.end());
      await following.patience.insist(() => following.steps.end());
      this.#signal.throwIfAborted();
      writeState(this.#stateFile, { ...following.state, isFinished: true });
      const verdict = { ...result.verdict, durability: following.steps.syncs.check };
      this.#isComplete = isComplete(verdict);
      const { extraCount } = following.follower;
      output.status("");
      if (extraCount > 0) report(`the import has deleted ${formatKeys(extraCount)} that only the target had`);
      for (const line of [...following.steps.syncs.takeNotices(), ...describeVerdict(verdict)]) report(line);
      report(`finished: the target ${this.#isComplete ? "has all data of the source" : "lacks what is named above"}`);
      request.reply({ kind: "finished", isComplete: this.#isComplete });
      this.#end(new OperatingError("Stopped", "the import has finished"));
    } catch (error) {
      if (error === request.signal.reason) output.line("finish was cancelled; the import keeps following");
      else this.#end(error);
    } finally {
      this.#finish = undefined;
    }
  }
}
