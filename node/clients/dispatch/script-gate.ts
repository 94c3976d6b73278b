/** What the dispatcher must know of scripts: whom a busy one keeps out, and which ones CLIENT PAUSE WRITE lets through. */

import type { Argv } from "../../base/argv.ts";
import { codeOf } from "../../base/errors.ts";
import type { Scripting } from "../../calls/scripts/scripting.ts";
import type { TableView } from "../../calls/tables.ts";
import type { Command, SessionCommand } from "../../commands/table/command.ts";
import { createRecord } from "../../commands/table/command-rows.ts";
import { readScriptFlags } from "../../scripts/shebang.ts";
import type { Client } from "../client.ts";
import type { Session } from "../commands/session.ts";
import { answerOk } from "../commands/session-rows.ts";

/** FUNCTION FLUSH below the feature level of functions, where there are none to remove. */
export const FLUSH_OF_NOTHING: SessionCommand<Session> = createRecord(
  { name: "function|flush", arity: -2, flags: [], execute: answerOk, docs: "7.0.0 | O(1) | Answers OK." },
  { scope: "session", group: "scripting" },
);

export class ScriptGate {
  readonly #scripting: Scripting;

  constructor(scripting: Scripting) {
    this.#scripting = scripting;
  }

  /** The BUSY for a command, if it gets one. A transaction that is begun meanwhile is spoilt by its first command. */
  refusalWhileBusy(table: TableView, { flags, traits }: Command<Session>): string | undefined {
    if (flags.includes("allowBusy") || traits.includes("whileBusy")) return undefined;
    return this.#scripting.running.refusalFor(table);
  }

  /**
   * Whether a command with the flag `write` is a script that says `no-writes`. Where the table's functions must be fetched to
   * tell, it answers false and wakes the client later.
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

  /** EXEC runs SCRIPT LOAD after its data commands, so a script is kept as soon as it is queued: an EVALSHA may follow. */
  noteQueued(table: TableView, name: string, argv: Argv): void {
    if (name !== "script|load") return;
    try {
      this.#scripting.evals.add(table.id, argv.text(2), true);
    } catch (thrown) {
      // EXEC will meet the same limit, and answer with it.
      if (codeOf(thrown) !== "CommandRefused") throw thrown;
    }
  }
}
