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
import { type ImportDeps, Patience } from "../../../operator/redis/patience.ts";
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
import { findMissingCount } from "./key-census.ts";
import { type Leaving, leaveTarget } from "./leave-target.ts";
import type { ChangeFeed } from "./ports.ts";
import { ServerKeyspaces } from "./server-keyspaces.ts";
import { SharedPatience } from "./shared-patience.ts";
import { checkStart, splitJob } from "./start-checks.ts";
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

/**
 * Runs `pika import --follow` until a `pika import finish` succeeds. Returns whether the target has all of the source's data.
 * @throws OperatingError if the import could not begin or continue, or the signal's reason.
 */
export function runFollow(options: FollowOptions, deps: FollowDeps): Promise<boolean> {
  return new FollowingImport(options, deps).run();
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
    this.#control.stop({ kind: "failed", text: `the import has stopped: ${messageOf(signal.reason)}` });
    if (this.#isComplete !== undefined) return this.#isComplete;
    const state = this.#following?.state;
    if (state === undefined) throw signal.reason;
    // Record in the state file that the source has lost data, so that the next run refuses to start.
    // Otherwise a Kubernetes Job would restart the import, which would delete the lost keys from the target too.
    if (codeOf(signal.reason) === "SourceLost") writeState(this.#stateFile, { ...state, isSourceLost: true });
    else if (codeOf(signal.reason) !== "TakenOver") output.line("not finished: run the same command again to continue");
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
    const canResume = this.#isComplete === undefined && codeOf(reason) !== "SourceLost";
    if (canResume && this.#leave !== undefined) {
      await this.#leave(reason).catch((error: unknown) => this.#deps.output.line(messageOf(error)));
    }
    for (const close of this.#closers) close(reason);
  }

  #closeAtEnd(close: (reason: unknown) => void): void {
    if (this.#signal.aborted) close(this.#signal.reason);
    else this.#closers.push(close);
  }

  async #start(addresses: Readonly<Record<Side, Address>>): Promise<void> {
    const { clock, output, random, createFeed } = this.#deps;
    const { patienceSeconds, deletesExtra, overwritten, skipsFunctions = false } = this.#options;
    const [signal, stateFile, runId] = [this.#signal, this.#stateFile, this.#runId];
    const saved = readState(stateFile);
    const patience = new SharedPatience(new Patience(patienceSeconds, { ...this.#deps, signal }));
    const keyspaces: ServerKeyspaces = new ServerKeyspaces(addresses, {
      clock,
      pace: new ScanPace(this.#options.maxKeysPerSecond, { clock, signal, isLifted: () => this.#finish !== undefined }),
      tally: this.#tally,
      onStream: (key, database) => steps.noteStream(key, database),
    });
    this.#closeAtEnd((reason) => keyspaces.close(reason));
    await keyspaces.start();
    const { ends, plan } = keyspaces.at(0);
    if (plan.source.product === "Kvrocks" || plan.source.product === "Pika") {
      const remedy = "stop the writes and import without --follow (docs/operations/migrate.md)";
      throw new OperatingError("Unfit", `${plan.source.product} does not announce its changes: ${remedy}`);
    }
    await introduce(ends.source, plan.source, output);
    await introduce(ends.target, plan.target, output);
    if (plan.whyByType !== undefined) output.line(`copying by type: ${plan.whyByType}`);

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
    const feed = createFeed?.(addresses.source) ?? createServerFeed(addresses.source, { clock, random });
    this.#atEnd(() => feed.stop());
    const parts = { clock, output, keyspaces, feed, steps, patience, signal, fail: this.#end };
    const follower = new Follower({ maxBacklogBytes: MAX_BACKLOG_BYTES }, parts);
    // Start the change feed before `checkStart`.
    // Otherwise the source could lose its data between the two, and neither would notice.
    await patience.insist(() => feed.start(follower));
    // Watch from before `checkStart`, because the first pass does not scan a target that it has found empty.
    await patience.insist(() => keyspaces.watchWriters());
    const job = `${addresses.source.label} to ${addresses.target.label}`;
    const request = { job, stateFile, saved, runId, markerSalt, deletesExtra, overwritten };
    const start = await patience.insist(() => checkStart(request, keyspaces, { clock, random, signal }));
    const { state, isTargetEmpty } = start;
    if (!isTargetEmpty || this.#options.isDryRun) for (const line of describePlan(start.plan)) output.line(line);
    if (this.#options.isDryRun) {
      output.line(DRY_RUN_END);
      this.#isComplete = true;
      return this.#end(new OperatingError("Stopped", "the dry run has ended"));
    }
    const saveState = () => {
      signal.throwIfAborted();
      writeState(stateFile, state);
      this.#leave = (reason) =>
        this.#saveStop(state, { runId, keyspaces, writers: [...keyspaces.targets, ...steps.targets], reason });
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

  async #saveStop(state: FollowState, leaving: Leaving): Promise<void> {
    const save = (more: Pick<FollowState, "isTakenOver" | "targetLogs">) => {
      if (this.#control.isOwned) writeState(this.#stateFile, { ...state, ...more });
    };
    const left = leaveTarget(leaving, this.#deps.clock);
    const isTakenOver = codeOf(leaving.reason) === "TakenOver";
    // Record that another import has taken over the target, so that the next run refuses to start.
    // Otherwise a Kubernetes Job would restart this import, which would delete the other import's keys.
    if (isTakenOver) save({ isTakenOver });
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
      this.#isComplete = isComplete(result.verdict);
      const { extraCount } = following.follower;
      output.status("");
      if (extraCount > 0) report(`the import has deleted ${formatKeys(extraCount)} that only the target had`);
      for (const line of describeVerdict(result.verdict)) report(line);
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
