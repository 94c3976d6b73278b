/** The commands of the connection and the node that a script may call. It runs at a leader, far from its client's connection. */

import type { SessionCommand } from "../commands/command.ts";
import type { CommandRegistry } from "../commands/registry.ts";
import type { TableId } from "../meta/ids.ts";
import type { CommandDirectory, NodeCommand } from "../scripts/script-context.ts";
import type { Announcer } from "../shard/announcer.ts";
import type { Session } from "./commands/session.ts";
import type { InfoText } from "./info.ts";

/** They answer at once, and their answer depends on no connection and no table. */
const OF_NO_CONNECTION =
  /^(ping|echo|time|lastsave|lolwut|command|command\|\w+|cluster\|(keyslot|myid)|(object|memory|xinfo|xgroup)\|help)$/;

interface NodeCommandDeps {
  readonly registry: CommandRegistry<Session>;
  readonly info: InfoText;
  readonly announcer: Announcer;
  /** A session that belongs to no client. */
  readonly newSession: () => Session;
}

export function createCommandDirectory({ registry, info, announcer, newSession }: NodeCommandDeps): CommandDirectory {
  let session: Session | undefined;
  const nodeCommands = new Map<string, NodeCommand>();
  for (const command of registry.all.filter(({ name }) => OF_NO_CONNECTION.test(name))) {
    nodeCommands.set(command.name, {
      execute: (_, argv, reply) => {
        session ??= newSession();
        void (command as SessionCommand<Session>).execute(session, argv, reply);
      },
    });
  }
  nodeCommands.set("info", {
    execute: (_, argv, reply) => {
      const sections = Array.from({ length: argv.count - 1 }, (_, i) => argv.text(i + 1).toLowerCase());
      reply.verbatim("txt", info.writeAtOnce(sections));
    },
  });
  nodeCommands.set("publish", publishing(announcer, false));
  nodeCommands.set("spublish", publishing(announcer, true));
  return { resolve: (argv) => registry.resolve(argv), nodeCommands };
}

function publishing(announcer: Announcer, isSharded: boolean): NodeCommand {
  return {
    hasEffect: true,
    execute: (script, argv, reply) => {
      const table = script.table as TableId;
      const publication = { isSharded, channel: argv.view(1), message: argv.view(2) };
      const count = announcer.countListeners(table, publication);
      if (typeof count === "string") return reply.error(count);
      script.afterCommit(() => announcer.announce(table, publication), argv.sizeBytes());
      return reply.integer(count);
    },
  };
}
