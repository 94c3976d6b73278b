/**
 * The checks that can refuse or delay a client's command before it is queued or run. To add a check, add a row to `findRefusal`
 * or `mustWait`. The rows form one expression and not an array of functions, so that V8 can inline them on this hot path.
 * calls/gates.ts has the later checks, which the slot's leader makes.
 */

import type { Argv } from "../../base/argv.ts";
import { FILLING, RESTORING } from "../../calls/replies/refusals.ts";
import type { RunningScripts } from "../../calls/scripts/running-scripts.ts";
import type { Command } from "../../commands/table/command.ts";
import { needsAdministrator } from "../../commands/table/permit.ts";
import { ERRORS, noPermissionText } from "../../resp/error-texts.ts";
import type { UserGate } from "../auth/user-gate.ts";
import type { Client } from "../client.ts";
import type { Session } from "../commands/session.ts";
import type { CommandPlan } from "./command-plan.ts";
import type { DepartureGate } from "./departure-gate.ts";
import type { ClientPause } from "./pause.ts";
import { isShutOut, usesData } from "./restore-gate.ts";
import type { ScriptGate } from "./script-gate.ts";

const ONLY_FOR_SUBSCRIBERS = "only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context";

export interface CommandRefusal {
  readonly error: string;
  /** Whether a refused EXEC discards its transaction, and gets the error inside an EXECABORT. */
  readonly abortsExec: boolean;
}

export interface CommandChecksDeps {
  readonly users: UserGate;
  readonly running: RunningScripts;
  readonly scripts: ScriptGate;
  readonly pause: ClientPause;
  readonly departures: DepartureGate;
}

export class CommandChecks {
  readonly #deps: CommandChecksDeps;

  constructor(deps: CommandChecksDeps) {
    this.#deps = deps;
  }

  /**
   * Runs the checks that also apply inside MULTI. Returns the result of the first one that stops the command, or undefined.
   * `whenEmpty` means that the command must be dispatched again once the client's earlier commands are answered.
   */
  findRefusal(client: Client, plan: CommandPlan, argv: Argv): CommandRefusal | "whenEmpty" | undefined {
    const { session } = client;
    const { access } = session;
    const { command } = plan;
    const { user, table } = access;
    return (
      // The client has not logged in.
      (!command.isNoAuth && !access.isAuthenticated && aborting(refusalBeforeLogin(access, command))) ||
      // The connection's first command finds the table at its `maxConnections`.
      aborting(access.noteCommand(command)) ||
      // The ACL rules of the client's user deny the command.
      (user !== undefined && plain(this.#deps.users.refusalOf(client, user, { command, argv }))) ||
      // A client without a user sends a command that is only for the administrator.
      (user === undefined && command.isAdmin && !access.mayAdminister && plain(refusalAsAdmin(command, argv))) ||
      // A subscriber on RESP2 may send only a few commands.
      (session.isSubscribed && session.protocol === 2 && plain(refusalOfSubscriber(command))) ||
      // The table is closed for a restore.
      (table.isRestoring && isShutOut(session, plan) && aborting(RESTORING)) ||
      // The table is a standby that has no complete copy yet.
      (table.standby === "filling" && usesData(session, plan) && aborting(FILLING)) ||
      // A script of the table has run for too long.
      (this.#deps.running.isAny && this.#refusalWhileBusy(client, command)) ||
      undefined
    );
  }

  /** Runs the checks that delay a command which is about to run. If one does, it returns true and wakes the client later. */
  mustWait(client: Client, plan: CommandPlan, argv: Argv): boolean {
    const { pause, departures } = this.#deps;
    return (
      // CLIENT PAUSE holds the command. It must not keep other clients from logging in.
      (pause.isActive && !plan.command.isNoAuth && this.isPaused(client, this.#isPausedAsWrite(client, plan, argv))) ||
      // The command may feed a blocked client, so the node first checks that this client is still connected.
      (plan.mayServeBlocked && departures.holds(client, plan))
    );
  }

  /** Returns whether CLIENT PAUSE delays the client's command. If so, the client is woken when the pause ends. */
  isPaused(client: Client, isWrite: boolean): boolean {
    const { pause } = this.#deps;
    const isHeld = pause.isActive && pause.holds(client.session.access.owner?.id, isWrite);
    if (isHeld) pause.wait(client);
    return isHeld;
  }

  #isPausedAsWrite(client: Client, plan: CommandPlan, argv: Argv): boolean {
    const commands = plan.command.isExec ? client.session.transaction.queued : [{ plan, argv }];
    return commands.some(
      ({ plan: { command }, argv }) =>
        command.isPausedAsWrite && !this.#deps.scripts.declaresNoWrites(client, command.name, argv),
    );
  }

  #refusalWhileBusy(client: Client, command: Command<Session>): CommandRefusal | "whenEmpty" | undefined {
    const busy = this.#deps.scripts.refusalWhileBusy(client.session.access.table, command);
    // The busy script may be this client's own pending command. Commands pipelined after it must wait instead of getting BUSY.
    return busy !== undefined && !client.queue.isEmpty ? "whenEmpty" : aborting(busy);
  }
}

function plain(error: string | undefined): CommandRefusal | undefined {
  return error === undefined ? undefined : { error, abortsExec: false };
}

function aborting(error: string | undefined): CommandRefusal | undefined {
  return error === undefined ? undefined : { error, abortsExec: true };
}

function refusalBeforeLogin(access: Client["session"]["access"], command: Command<Session>): string | undefined {
  const isAllowed = !access.table.exists && !access.isLockedOut && command.traits.includes("withoutTable");
  return isAllowed ? undefined : (access.refusalAsRemote(access.table) ?? ERRORS.noAuth);
}

function refusalAsAdmin(command: Command<Session>, argv: Argv): string | undefined {
  return needsAdministrator(command, argv) ? noPermissionText(command.name) : undefined;
}

function refusalOfSubscriber({ traits, isExec, name }: Command<Session>): string | undefined {
  if (traits.includes("forSubscribers")) return undefined;
  const code = isExec ? "EXECABORT Transaction discarded because of:" : "ERR";
  return `${code} Can't execute '${name}': ${ONLY_FOR_SUBSCRIBERS}`;
}
