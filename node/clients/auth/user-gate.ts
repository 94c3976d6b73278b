/**
 * Holds the connections of tables' users to their rules: for each command, again at EXEC, and whenever the rules change.
 *
 * Invariants
 * 1. A script or function leaves here with its user's rules, which hold for its commands at whichever node runs it.
 * 2. After a topology update, no connection is logged in as a deleted user, and none waits for, listens to or monitors
 *    what its rules no longer allow.
 */

import { Argv } from "../../base/argv.ts";
import { execAbortText } from "../../calls/replies/refusals.ts";
import type { Tables } from "../../calls/tables.ts";
import type { CommandRegistry } from "../../commands/registry.ts";
import type { Command } from "../../commands/table/command.ts";
import { createRecord } from "../../commands/table/command-rows.ts";
import { permit, permitsChannel } from "../../commands/table/permit.ts";
import { type DeniedCommand, denialText, execDenialText, objectOf } from "../../commands/table/permit-texts.ts";
import type { ClientList } from "../admin/client-list.ts";
import type { Client } from "../client.ts";
import type { AclContext } from "../commands/acl/acl-port.ts";
import type { Session } from "../commands/session.ts";
import { refuse } from "../commands/session-rows.ts";
import { CommandPlan } from "../dispatch/command-plan.ts";
import type { QueuedCommand } from "../state/exec-reply.ts";
import type { Trackers } from "../tracking/trackers.ts";
import type { UserLogin } from "./user-login.ts";

const MONITOR = Argv.of("monitor");

export interface UserGateDeps {
  readonly tables: Tables;
  readonly clients: ClientList;
  readonly registry: CommandRegistry<Session>;
  readonly trackers: Trackers;
}

/** A command of a user's connection. */
interface Request {
  readonly command: Command<Session>;
  readonly argv: Argv;
}

interface BlockingRequest extends Request {
  /** The client's `blocking` before the command was dispatched. It is another one once the command waits. */
  readonly before: Client["blocking"];
}

export class UserGate {
  readonly #deps: UserGateDeps;
  /** The requests of the connections whose last command may block. */
  readonly #blocking = new WeakMap<Client, BlockingRequest>();
  /** The plans that stand in for queued commands which EXEC denies, by command and error. */
  readonly #standIns = new Map<string, CommandPlan>();

  constructor(deps: UserGateDeps) {
    this.#deps = deps;
    deps.tables.onUsersChange(() => {
      for (const client of [...deps.clients.all()]) this.#follow(client);
    });
  }

  /** The error for a command of a user's connection, if it gets one. A refused EXEC has ended its transaction. */
  refusalOf(client: Client, user: UserLogin, request: Request): string | undefined {
    const { command, argv } = request;
    const { transaction, id } = client.session;
    // The connection's Argv is used again. AUTH and RESET pass here too, so no later login inherits the caller.
    argv.caller = command.traits.includes("script") ? user.asScriptCaller(id) : undefined;
    this.#blocking.delete(client);
    const denied = check(user, request);
    // As in Redis, a denied option is an error of the command's execution.
    if (denied !== undefined && !(denied.denial.reason === "option" && transaction.isOpen)) {
      this.#log(client, denied, transaction.isOpen ? "multi" : "toplevel");
      const text = denialText(denied, user.table.isRedis74);
      if (!command.isExec) return text;
      transaction.discard();
      return execAbortText(text);
    }
    if (command.isBlocking) this.#blocking.set(client, { command, argv: argv.own(), before: client.blocking });
    return command.isExec && transaction.isOpen ? this.#checkQueued(client, user) : undefined;
  }

  /** The rules may have changed since the commands were queued. One that they deny gets an error in its place. */
  #checkQueued(client: Client, user: UserLogin): string | undefined {
    const { transaction, id } = client.session;
    for (const [index, { plan, argv }] of transaction.queued.entries()) {
      const { command } = plan;
      if (argv.caller !== undefined) argv.caller = user.asScriptCaller(id);
      const denied = check(user, { command, argv });
      if (denied === undefined || this.#isStandIn(plan)) continue;
      this.#log(client, denied, "multi");
      const text = execDenialText(denied);
      // The commands behind a SELECT were queued for its database.
      if (command.name === "select") {
        transaction.discard();
        return execAbortText(text);
      }
      transaction.replace(index, this.#standIn({ plan, argv }, text));
    }
    return undefined;
  }

  #isStandIn({ command }: CommandPlan): boolean {
    return this.#deps.registry.named(command.name) !== command;
  }

  #standIn({ plan, argv }: QueuedCommand, text: string): QueuedCommand {
    const { name, arity, group } = plan.command;
    let standIn = this.#standIns.get(`${name} ${text}`);
    if (standIn === undefined) {
      const docs = "7.0.0 | O(1) | Answers with the denial.";
      // The category keeps it out of MONITOR, which shows only what was executed.
      const row = { name, arity, flags: [], execute: refuse(text), categories: ["admin"], docs } as const;
      standIn = new CommandPlan(createRecord(row, { scope: "session", group }));
      this.#standIns.set(`${name} ${text}`, standIn);
    }
    return { plan: standIn, argv };
  }

  #follow(client: Client): void {
    const { session } = client;
    const { user } = session.access;
    const change = user?.refresh() ?? "same";
    if (user === undefined || change === "same") return;
    const { registry, trackers } = this.#deps;
    const isHeard = (name: Buffer, isPattern: boolean) => permitsChannel(user, name, isPattern);
    if (change === "deleted") client.close("its user was deleted");
    else if (session.isSubscribed && !session.pubsub.hasOnly(isHeard)) client.close("its user lost a channel");
    else if (session.isMonitor && permit(user, registry.resolve(MONITOR) as Command<Session>, MONITOR) !== undefined) {
      client.close("its user lost MONITOR");
    } else {
      // It hears no more of keys that it may no longer read, so it must not keep them.
      queueMicrotask(() => trackers.of(session)?.invalidate("all"));
      this.#releaseBlocked(client, user);
    }
  }

  #releaseBlocked(client: Client, user: UserLogin): void {
    const request = this.#blocking.get(client);
    const { blocking, queue } = client;
    if (request === undefined || blocking === request.before || queue.isEmpty) return;
    const denied = check(user, request);
    if (denied === undefined) return;
    this.#log(client, denied, "toplevel");
    if (blocking?.isBlocked) blocking.unblock({ error: denialText(denied, user.table.isRedis74) });
    // The command may still be waiting for a leader or for the disk, and would block afterwards.
    else client.close("its user may no longer run its blocking command");
  }

  #log(client: Client, denied: DeniedCommand, context: AclContext): void {
    const { reason } = denied.denial;
    if (reason === "option") return;
    const { clients } = this.#deps;
    const entry = { reason, context, object: objectOf(denied), userName: denied.login };
    clients.aclLog.noteDenial(client.session.access.table.id, { ...entry, client: clients.describe(client) });
  }
}

function check(user: UserLogin, { command, argv }: Request): DeniedCommand | undefined {
  const denial = permit(user, command, argv);
  return denial && { denial, login: user.login, name: command.name, argv };
}
