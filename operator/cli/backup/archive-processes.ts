/** Runs local processes that use an archive. A process is restarted when its settings, credentials or CA change. */

import { isDeepStrictEqual } from "node:util";
import { makeDirectory } from "../../../node/base/files/directories.ts";
import type { StateDirectory } from "../local/state-directory.ts";
import type { Supervisor } from "../local/supervisor.ts";
import { type BackupProcess, caFileOf } from "./backup-processes.ts";

export class ArchiveProcesses {
  readonly #supervisor: Supervisor;
  readonly #state: StateDirectory;
  /** The spec with which each process was started, by process name. */
  readonly #started = new Map<string, BackupProcess>();

  constructor({ supervisor, state }: { readonly supervisor: Supervisor; readonly state: StateDirectory }) {
    this.#supervisor = supervisor;
    this.#state = state;
  }

  get names(): string[] {
    return [...this.#started.keys()];
  }

  async run(spec: BackupProcess): Promise<void> {
    if (isDeepStrictEqual(this.#started.get(spec.name), spec)) return;
    await this.stop(spec.name);
    makeDirectory(this.#state.dataOf(spec.name));
    if (spec.ca !== "") this.#state.replace(caFileOf(spec.name, this.#state), `${spec.ca}\n`);
    this.#started.set(spec.name, spec);
    this.#supervisor.ensure([spec]);
  }

  async stop(name: string): Promise<void> {
    if (this.#started.delete(name)) await this.#supervisor.remove(name);
  }

  /** Forgets a process that has exited and will not be restarted. */
  forget(name: string): void {
    this.#started.delete(name);
  }
}
