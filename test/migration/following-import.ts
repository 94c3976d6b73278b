/** `pika import --follow` as a child process, which can be killed and started again with the same state file. */

import { join } from "node:path";
import { PikaProcess, type ProcessOptions } from "../support/processes/pika-process.ts";
import { PIKA, run } from "../support/processes/program.ts";
import { waitFor } from "../support/wait-for.ts";

const PATIENCE_MS = 120_000;

export interface FollowingOptions extends ProcessOptions {
  /** The directory for the import's state file. */
  readonly folder: string;
}

export interface Ending {
  readonly finishCode: number;
  /** The exit code or signal of the import process. Undefined if it is still running. */
  readonly importCode: number | string | undefined;
  readonly output: string;
}

export class FollowingImport {
  readonly #options: FollowingOptions;
  readonly #stateFile: readonly string[];
  #arguments: readonly string[];
  #process: PikaProcess;

  /** @param args the source URL, the target URL, and any further flags. */
  constructor(args: readonly string[], options: FollowingOptions) {
    this.#options = options;
    this.#stateFile = ["--state-file", join(options.folder, "state.json")];
    this.#arguments = args;
    this.#process = this.#start();
  }

  /** The output of the current process, without that of processes before a restart. */
  get output(): string {
    return this.#process.output;
  }

  get hasEnded(): boolean {
    return this.#process.hasEnded;
  }

  /** How many full passes (copies of all keys) the current process has begun. */
  get passCount(): number {
    return this.output.match(/^full pass \d+: /gm)?.length ?? 0;
  }

  /** Resolves when the import has begun more than `passCount` full passes, and has printed "in sync" after the last one. */
  async inSync(passCount = 0): Promise<void> {
    const isInSync = () =>
      this.passCount > passCount && this.output.lastIndexOf("in sync:") > this.output.lastIndexOf("full pass ");
    await waitFor(() => isInSync() || this.hasEnded, { timeoutMs: PATIENCE_MS }).catch(() => undefined);
    if (this.hasEnded || !isInSync())
      throw new Error(`the import is not in sync; it said:\n${this.#process.lastOutput}`);
  }

  /** Kills the import with SIGKILL, and starts it again with the same state file. */
  async restart(args = this.#arguments): Promise<void> {
    await this.kill();
    this.#arguments = args;
    this.#process = this.#start();
  }

  /** Waits until the import has refused a source that has lost writes, and starts it again with the flag that the refusal names. */
  async acceptLoss(): Promise<void> {
    await waitFor(() => this.hasEnded, { timeoutMs: PATIENCE_MS, what: "the import to refuse its source" });
    await this.#process.ended();
    const flag = /--accept-source-loss \w+/.exec(this.output)?.[0];
    if (flag === undefined) throw new Error(`the import has failed; it said:\n${this.#process.lastOutput}`);
    await this.restart([...this.#arguments, ...flag.split(" ")]);
    await this.inSync();
  }

  async kill(): Promise<void> {
    await this.#process.stop("SIGKILL");
  }

  async finish(program = PIKA): Promise<Ending> {
    const { code, stdout, stderr } = await run(program, ["import", "finish", ...this.#stateFile]);
    const importCode = [0, 3].includes(code) || this.hasEnded ? await this.#process.ended() : undefined;
    return { finishCode: code, importCode, output: `finish said:\n${stdout}${stderr}the import said:\n${this.output}` };
  }

  #start(): PikaProcess {
    return new PikaProcess(["import", "--follow", ...this.#arguments, ...this.#stateFile], this.#options);
  }
}
