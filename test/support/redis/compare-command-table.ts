/**
 * Compares the arity, key positions and flags in our command table with COMMAND INFO of the local redis-server 7.0.
 * This is not a test, but a tool for adding commands: `node test/support/redis/compare-command-table.ts`.
 */

import { dataCommands } from "../../../node/commands/registry.ts";
import type { DataCommand } from "../../../node/commands/table/command.ts";
import { decodeReplies } from "../clients/reply-decoder.ts";
import { RedisServer } from "./redis-server.ts";

/** The command flags that have the same meaning in our table and in Redis. */
const FLAGS = ["write", "readonly", "denyoom", "admin", "blocking", "fast", "loading", "stale", "movablekeys"] as const;

interface TableEntry {
  readonly arity: number;
  readonly flags: readonly string[];
  readonly keys: readonly number[];
}

/**
 * Returns the command's first key, last key and step, as in COMMAND INFO.
 * Returns undefined if a function finds the keys, because Redis then reports only the keys at fixed positions, or 0 0 0.
 */
function keysOf({ keys }: DataCommand): readonly number[] | undefined {
  if (keys.kind === "find") return undefined;
  return keys.kind === "range" ? [keys.first, keys.last, keys.step] : [0, 0, 0];
}

function compare(command: DataCommand, redis: TableEntry): string[] {
  const found: string[] = [];
  if (command.arity !== redis.arity) found.push(`arity ${command.arity}, redis ${redis.arity}`);
  const keys = keysOf(command);
  if (keys !== undefined && keys.join() !== redis.keys.join()) found.push(`keys ${keys}, redis ${redis.keys}`);
  for (const flag of FLAGS) {
    const isOurs = flag === "movablekeys" ? command.keys.kind === "find" : command.flags.includes(flag);
    if (isOurs !== redis.flags.includes(flag)) found.push(isOurs ? `has ${flag}` : `lacks ${flag}`);
  }
  return found;
}

const server = await RedisServer.start();
try {
  const replies = await server.exchange(dataCommands.map(({ name }) => ["command", "info", name]));
  dataCommands.forEach((command, index) => {
    const [[info]] = decodeReplies(replies[index] as Buffer) as unknown as [[readonly unknown[] | null]];
    const entry = info && {
      arity: info[1] as number,
      flags: info[2] as string[],
      keys: info.slice(3, 6) as number[],
    };
    const found = entry ? compare(command, entry) : ["is not known to this redis-server"];
    if (found.length > 0) process.stdout.write(`${command.name}: ${found.join("; ")}\n`);
  });
} finally {
  await server.stop();
}
process.stdout.write(`${dataCommands.length} commands compared\n`);
