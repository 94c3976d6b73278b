/**
 * Runs kubectl for all of the plugin's requests, so that kubeconfigs, credential plugins and proxies work exactly as in the
 * user's other commands. No secret is ever passed as an argument, and no kubectl process outlives `close`.
 */

import { type ChildProcess, spawn } from "node:child_process";
import type { Readable } from "node:stream";
import type { Clock } from "../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { Stdio } from "../cli/cluster-finder.ts";
import { type KubeScope, listScopeFlags } from "./kube-scope.ts";
import { readFailure } from "./kubectl-failure.ts";

export interface KubectlDeps {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly stdio: Stdio;
  readonly environment: Readonly<Record<string, string | undefined>>;
}

export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
  readonly input?: string;
  /**
   * Set for the first kubectl call, which may need an interactive login. That call can use the terminal and has no timeout.
   * Messages from a credential plugin are shown.
   */
  readonly mayLogIn?: boolean;
}

export interface KubectlEnd {
  /** -1 if kubectl was killed. */
  readonly exitCode: number;
  readonly stderr: string;
}

export interface RunningKubectl {
  readonly stdout: Readable;
  /** Resolves when kubectl has exited. Rejects if it cannot be started, or if the call is aborted. */
  readonly ended: Promise<KubectlEnd>;
  kill(): void;
}

const CALL_MS = 40_000;
/**
 * If a kubectl call with `mayLogIn` is still running after this time, its stderr is shown to the user.
 * It may contain a login prompt.
 */
const QUIET_MS = 2000;
const MAX_STDERR_CHARS = 16 * 1024;
const MAX_OUTPUT_BYTES = 256 * 1024 * 1024;

export class Kubectl {
  scope: KubeScope;
  readonly #deps: KubectlDeps;
  #children = new Set<ChildProcess>();
  #isClosed = false;

  constructor(scope: KubeScope, deps: KubectlDeps) {
    this.scope = scope;
    this.#deps = deps;
  }

  /** Returns a Kubectl that still works after Ctrl-C, for cleaning up. `close` of this one kills its processes too. */
  withoutSignal(): Kubectl {
    const other = new Kubectl(this.scope, { ...this.#deps, signal: new AbortController().signal });
    other.#children = this.#children;
    return other;
  }

  start([verb = "", ...args]: readonly string[], options: CallOptions = {}): RunningKubectl {
    const { clock, stdio, environment } = this.#deps;
    if (this.#isClosed) throw new OperatingError("Stopped", "the command has ended");
    const signal = AbortSignal.any([this.#deps.signal, ...(options.signal ? [options.signal] : [])]);
    signal.throwIfAborted();
    const flags = listScopeFlags(this.scope).map(([flag, value]) => `${flag}=${value}`);
    const stdin = options.input === undefined ? (options.mayLogIn && stdio.stdin.isTTY ? "inherit" : "ignore") : "pipe";
    const child = spawn("kubectl", [verb, ...flags, ...args], { stdio: [stdin, "pipe", "pipe"], env: environment });
    this.#children.add(child);
    child.stdin?.on("error", () => {}).end(options.input);
    let stderr = "";
    let isShown = false;
    const show = (): void => {
      isShown = true;
      stdio.stderr.write(stderr);
    };
    const timer = options.mayLogIn ? clock.after(QUIET_MS, show) : undefined;
    child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      stderr = (stderr + text).slice(-MAX_STDERR_CHARS);
      if (isShown) stdio.stderr.write(text);
    });
    const kill = () => killChild(child);
    signal.addEventListener("abort", kill);
    const ended = new Promise<KubectlEnd>((resolve, reject) => {
      child.on("error", (error) => reject(explainStart(error)));
      child.on("close", (code) => (signal.aborted ? reject(signal.reason) : resolve({ exitCode: code ?? -1, stderr })));
    }).finally(() => {
      timer?.cancel();
      signal.removeEventListener("abort", kill);
      this.#children.delete(child);
    });
    ended.catch(() => {});
    return { stdout: child.stdout as Readable, ended, kill };
  }

  /** Streams kubectl's stdout, and kills kubectl if the caller stops reading early. @throws the error from `readFailure`. */
  async *stream(args: readonly string[], options: CallOptions = {}): AsyncGenerator<Buffer> {
    const running = this.start(args, options);
    try {
      yield* running.stdout;
    } catch {
      // Reading fails when kubectl is killed. `running.ended` below reports the cause.
    } finally {
      if (!running.stdout.readableEnded) running.kill();
    }
    const { exitCode, stderr } = await running.ended;
    if (exitCode !== 0) throw readFailure(args[0] ?? "", stderr);
  }

  /** Runs kubectl and returns its stdout. @throws the error from `readFailure`. */
  async run(args: readonly string[], options: CallOptions = {}): Promise<string> {
    const late = new AbortController();
    const fail = (why: string) => late.abort(new OperatingError("KubectlFailed", `kubectl ${args[0]}: ${why}`));
    const timer = options.mayLogIn
      ? undefined
      : this.#deps.clock.after(CALL_MS, () => fail(`no answer within ${CALL_MS / 1000} s`));
    const signal = AbortSignal.any([late.signal, ...(options.signal ? [options.signal] : [])]);
    const chunks: Buffer[] = [];
    let sizeBytes = 0;
    try {
      for await (const chunk of this.stream(args, { ...options, signal })) {
        sizeBytes += chunk.length;
        if (sizeBytes > MAX_OUTPUT_BYTES) fail("its output is too large");
        else chunks.push(chunk);
      }
      return Buffer.concat(chunks).toString("utf8");
    } finally {
      timer?.cancel();
    }
  }

  /** Gets one object. @throws OperatingError `NotFound`, or any error of `run`. */
  async get<T>(resource: string, name: string, options?: CallOptions): Promise<T> {
    return JSON.parse(await this.run(["get", "--output=json", "--", resource, name], options));
  }

  /** Lists objects with `kubectl get`. `query` is the resource type, followed by flags such as a selector. */
  async list<T>(query: readonly string[], options?: CallOptions): Promise<T[]> {
    return JSON.parse(await this.run(["get", ...query, "--output=json"], options)).items ?? [];
  }

  /** Kills all running kubectl processes. It is synchronous, so that it can be called from an "exit" handler. */
  close(): void {
    this.#isClosed = true;
    for (const child of this.#children) killChild(child);
  }
}

/** Kills kubectl and closes its pipes, which a credential plugin that it started might otherwise keep open. */
function killChild(child: ChildProcess): void {
  child.kill();
  child.stdout?.destroy();
  child.stderr?.destroy();
}

function explainStart(error: Error): OperatingError {
  const why = codeOf(error) === "ENOENT" ? "it is not on the PATH" : messageOf(error);
  return new OperatingError("NoKubectl", `cannot run kubectl: ${why}`, { cause: error });
}
