/**
 * The dispatcher's checks for scripts: which commands get BUSY while a script runs,
 * and which scripts may run during CLIENT PAUSE WRITE.
 */

import type { Argv } from "../../base/argv.ts";
import { codeOf } from "../../base/errors.ts";
import type { Scripting } from "../../calls/scripts/scripting.ts";
import type { TableView } from "../../calls/tables.ts";
import type { Command } from "../../commands/table/command.ts";
import { readScriptFlags } from "../../scripts/shebang.ts";
import type { Client } from "../client.ts";
import type { Session } from "../commands/session.ts";

export class ScriptGate {
  readonly #scripting: Scripting;

  constructor(scripting: Scripting) {
    this.#scripting = scripting;
  }

  /**
   * Returns the BUSY error if the command may not run while a script of the table is running. MULTI itself is accepted.
   * The first command after it gets BUSY, which makes EXEC fail.
   */
  refusalWhileBusy(table: TableView, { flags, traits }: Command<Session>): string | undefined {
    if (flags.includes("allowBusy") || traits.includes("whileBusy")) return undefined;
    return this.#scripting.running.refusalFor(table);
  }

  /**
   * Returns whether the command runs a script or function that has the flag `no-writes`. For FCALL, this node may not have the
   * table's functions yet. It then returns false, fetches them, and wakes the client to retry.
   */
  declaresNoWrites(client: Client, name: string, argv: Argv): boolean {
    const { evals, copies } = this.#scripting;
    const table = client.session.access.table.id;
    if (name === "eval") {
      const flags = readScriptFlags(argv.text(1));
      return typeof flags === "object" && flags.includes("no-writes");
    }
    if (name === "evalsha") return evals.cache.bySha(table, argv.text(1))?.flags?.includes("no-writes") ?? false;
    if (name !== "fcall") return false;
    const catalog = copies.find(table);
    if (catalog === undefined) void copies.refresh(table).then((error) => error === undefined && client.wake());
    return catalog?.find(argv.text(1))?.flags.includes("no-writes") ?? false;
  }

  /**
   * Caches the script of a SCRIPT LOAD as soon as MULTI queues it. EXEC runs data commands before SCRIPT LOAD, so a queued
   * EVALSHA would otherwise not find the script.
   */
  noteQueued(table: TableView, name: string, argv: Argv): void {
    if (name !== "script|load") return;
    try {
      this.#scripting.evals.add(table.id, argv.text(2), true);
    } catch (thrown) {
      // Ignore a refusal here. EXEC will hit the same limit and report it.
      if (codeOf(thrown) !== "CommandRefused") throw thrown;
    }
  }
}
