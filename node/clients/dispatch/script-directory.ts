/** The session commands that a script may call. A script runs on a slot's leader, where its client's connection is not available. */

import { Argv } from "../../base/argv.ts";
import { present } from "../../base/assert.ts";
import type { Calls } from "../../calls/calls.ts";
import { render } from "../../calls/replies/replies.ts";
import type { TableView } from "../../calls/tables.ts";
import type { CommandRegistry } from "../../commands/registry.ts";
import type { SessionCommand } from "../../commands/table/command.ts";
import type { TableId } from "../../meta/ids.ts";
import { isErrorReply } from "../../resp/reply-scan.ts";
import { refusal } from "../../scripts/limits.ts";
import { readReplyValue } from "../../scripts/reply-values.ts";
import {
  type CallingScript,
  type CommandDirectory,
  NOT_ALLOWED,
  type NodeCommand,
} from "../../scripts/script-context.ts";
import type { Announcer } from "../../shard/changes/announcer.ts";
import { createClusterView } from "../admin/cluster-view.ts";
import type { InfoText } from "../admin/info.ts";
import type { ScriptDenials } from "../auth/script-denials.ts";
import { answerWaitInScript } from "../commands/connection/waits.ts";
import type { Session } from "../commands/session.ts";
import { refuseSentinelChannel } from "../sentinel/channels.ts";
import { ClientSession, type SessionServices } from "../state/session.ts";

interface NodeCommandDeps {
  readonly registry: CommandRegistry<Session>;
  readonly info: InfoText;
  readonly calls: Calls;
  readonly announcer: Announcer;
  readonly services: () => SessionServices;
  readonly denials: ScriptDenials;
}

export function createCommandDirectory(deps: NodeCommandDeps): CommandDirectory {
  const { registry, info, services } = deps;
  let shared: Session | undefined;
  const sharedSession = () => {
    shared ??= new ClientSession(0, services());
    return shared;
  };
  const nodeCommands = new Map<string, NodeCommand>();
  for (const { name, execute, traits } of registry.all.filter(
    (one): one is SessionCommand<Session> => one.scope === "session",
  )) {
    if (traits.includes("inScripts")) {
      nodeCommands.set(name, { execute: (_, argv, reply) => execute(sharedSession(), argv, reply) });
    } else if (traits.includes("inScriptsWithTable")) {
      nodeCommands.set(name, { execute: (script, argv, reply) => execute(sessionOf(script, deps), argv, reply) });
    }
  }
  nodeCommands.set("info", {
    execute: (script, argv, reply) => {
      const sections = Array.from({ length: argv.count - 1 }, (_, i) => argv.text(i + 1).toLowerCase());
      reply.verbatim("txt", info.writeAtOnce(sections, tableOf(script, deps)));
    },
  });
  nodeCommands.set("publish", publishing(deps, false));
  nodeCommands.set("spublish", publishing(deps, true));
  nodeCommands.set("waitaof", { execute: (_, argv, reply) => answerWaitInScript(argv, reply) });
  // Redis has allowed WAIT in scripts only since 7.2, so it is refused unless the table has `redisVersion: "7.4"`.
  nodeCommands.set("wait", {
    execute: (script, argv, reply) =>
      tableOf(script, deps).isRedis74 ? answerWaitInScript(argv, reply) : reply.error(NOT_ALLOWED),
  });
  return {
    resolve: (argv) => registry.resolve(argv),
    nodeCommands,
    onDenial: (table, denial) => deps.denials.note(table, denial),
  };
}

function sessionOf(script: CallingScript, { calls, services }: NodeCommandDeps): Session {
  const table = tableOf(script, { calls });
  // Run KEYS inside the script. A separate call would deadlock, because the script holds the table.
  const listKeys = () => {
    const keys = render(calls.memory, 2, (reply) => script.callData(Argv.of("keys", "*"), reply));
    if (isErrorReply(keys)) throw refusal(String(readReplyValue(keys)));
    return Promise.resolve(keys);
  };
  const clusterOf = () => createClusterView(calls, () => table, listKeys);
  // The script's client may be on another machine, and must not see protected tables in SLOWLOG.
  const isRemote = true;
  const session = new ClientSession(0, { ...services(), clusterOf }, isRemote);
  session.access.actFor(table, script.caller);
  return session;
}

function tableOf(script: CallingScript, { calls }: Pick<NodeCommandDeps, "calls">): TableView {
  return present(calls.tables.get(script.table as TableId), "the table of a script that runs");
}

function publishing({ announcer, calls }: NodeCommandDeps, isSharded: boolean): NodeCommand {
  return {
    hasEffect: true,
    execute: (script, argv, reply) => {
      const table = script.table as TableId;
      const publication = { isSharded, channel: argv.view(1), message: argv.view(2) };
      const reserved = isSharded ? undefined : refuseSentinelChannel(tableOf(script, { calls }), publication.channel);
      const count = reserved ?? announcer.countListeners(table, publication);
      if (typeof count === "string") return reply.error(count);
      script.afterCommit(() => {
        announcer.announce(table, publication);
        calls.tables.get(table)?.limits?.noteScriptCalls(1);
      }, argv.sizeBytes());
      return reply.integer(count);
    },
  };
}
