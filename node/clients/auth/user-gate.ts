/**
 * Enforces the ACL rules of table users: for each command, again at EXEC, and whenever the rules change.
 *
 * Invariants
 * 1. A call of a script or function carries its user's rules. They apply to its commands on whichever node runs it.
 * 2. After a topology update, no connection is logged in as a deleted user.
 *    No connection keeps a blocking command, subscription or MONITOR that its rules now forbid.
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
  /**
   * The value of `client.blocking` before this command was dispatched.
   * A different value means that this command has started to wait.
   */
  readonly before: Client["blocking"];
}

export class UserGate {
  readonly #deps: UserGateDeps;
  /** For each connection whose last command may block, that command. It is checked again when the user's ACL rules change. */
  readonly #blocking = new WeakMap<Client, BlockingRequest>();
  /**
   * If ACL rules deny a queued command at EXEC, it is replaced by a stub that replies with the error.
   * This map caches the stubs, by command name and error text.
   */
  readonly #replacements = new Map<string, CommandPlan>();

  constructor(deps: UserGateDeps) {
    this.#deps = deps;
    deps.tables.onUsersChange(() => {
      for (const client of [...deps.clients.all()]) this.#follow(client);
    });
  }

  /** Returns an error text if the user's rules deny the command. Refusing an EXEC also discards the transaction. */
  refusalOf(client: Client, user: UserLogin, request: Request): string | undefined {
    const { command, argv } = request;
    const { transaction, id } = client.session;
    // Attach the user's ACL rules to a script call, and clear them for any other command, because the connection reuses its Argv.
    // AUTH and RESET clear them here too, so the next login cannot inherit them.
    argv.caller = command.traits.includes("script") ? user.asScriptCaller(id) : undefined;
    this.#blocking.delete(client);
    const denied = check(user, request);
    // As in Redis, a command with a denied option is still queued by MULTI. It fails when EXEC runs it.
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

  /**
   * Rechecks the queued commands, because the rules may have changed. Each denied command is replaced by an error reply.
   * Returns an error text if the whole EXEC must abort.
   */
  #checkQueued(client: Client, user: UserLogin): string | undefined {
    const { transaction, id } = client.session;
    for (const [index, { plan, argv }] of transaction.queued.entries()) {
      const { command } = plan;
      if (argv.caller !== undefined) argv.caller = user.asScriptCaller(id);
      const denied = check(user, { command, argv });
      if (denied === undefined || this.#isReplacement(plan)) continue;
      this.#log(client, denied, "multi");
      const text = execDenialText(denied);
      // A denied SELECT aborts the transaction, because the later commands were queued for the database that it selects.
      if (command.name === "select") {
        transaction.discard();
        return execAbortText(text);
      }
      transaction.replace(index, this.#replacement({ plan, argv }, text));
    }
    return undefined;
  }

  #isReplacement({ command }: CommandPlan): boolean {
    return this.#deps.registry.named(command.name) !== command;
  }

  #replacement({ plan, argv }: QueuedCommand, text: string): QueuedCommand {
    const { name, arity, group } = plan.command;
    let replacement = this.#replacements.get(`${name} ${text}`);
    if (replacement === undefined) {
      const docs = "7.0.0 | O(1) | Answers with the denial.";
      // MONITOR must not show the denied command, because it is not executed. Giving the stub the category `admin` hides it.
      const row = { name, arity, flags: [], execute: refuse(text), categories: ["admin"], docs } as const;
      replacement = new CommandPlan(createRecord(row, { scope: "session", group }));
      this.#replacements.set(`${name} ${text}`, replacement);
    }
    return { plan: replacement, argv };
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
      // Invalidate the client's whole cache, because it gets no more invalidations for keys that it may no longer read.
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
    // The command is not blocked yet, so it cannot be unblocked: it may still be waiting for a leader or for the disk.
    // Close the connection, or the command would block later.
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
