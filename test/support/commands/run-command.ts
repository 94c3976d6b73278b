/**
 * Runs data commands on a `MapTransaction`, and returns their replies as plain values.
 * For example, `new CommandRunner(stringCommands).call("SET", "a", "b")` returns "OK".
 * Each call runs twice: on a transaction where no read misses, and on one where every first read misses.
 * The replies and changes must be equal, which shows that the command can be restarted after a cache miss.
 * The runner also asserts that a command writes, blocks or uses randomness only if its flags say so.
 */

import { isDeepStrictEqual } from "node:util";
import { Argv } from "../../../node/base/argv.ts";
import { assert, present } from "../../../node/base/assert.ts";
import { BLOCK, type DataCommand } from "../../../node/commands/table/command.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { type Protocol, ReplyWriter } from "../../../node/resp/reply.ts";
import { type Decoded, decodeReplies } from "../clients/reply-decoder.ts";
import { testMemory } from "../limits/test-memory.ts";
import { MapTransaction } from "../storage/map-transaction.ts";

export interface CommandRunnerOptions {
  /** Whether each call runs again on a transaction where every first read misses, to compare the results. Defaults to true. */
  readonly compareMisses?: boolean;
  /** Called after each call with `CommandRunner.tx`, to check invariants of the stored data. */
  readonly check?: (tx: MapTransaction) => void;
}

/** The result of a call: the decoded reply, or BLOCK if a blocking command would have to wait. */
export type CallReply = Decoded | typeof BLOCK;

interface Run {
  readonly outcome: typeof BLOCK | void;
  readonly bytes: Buffer;
}

export class CommandRunner {
  /** The current time that commands see, in Unix milliseconds. */
  nowMs = 1_700_000_000_000;
  /** The random seed of the next call. Each call increments it. */
  seed = 1;
  protocol: Protocol = 2;
  /** Whether the table has `redisVersion: "7.4"`. */
  isRedis74 = false;
  /** The feature level at which commands run. */
  level = MAX_FEATURE_LEVEL;
  /** The transaction that holds the data, for tests to inspect. Its reads never miss. */
  readonly tx = new MapTransaction();
  readonly #missing: MapTransaction | undefined;
  readonly #commands = new Map<string, DataCommand>();
  readonly #reply = new ReplyWriter(testMemory);
  readonly #check: ((tx: MapTransaction) => void) | undefined;

  constructor(commands: readonly DataCommand[], options: CommandRunnerOptions = {}) {
    for (const command of commands) {
      assert(!this.#commands.has(command.name), `command ${command.name} is there once`);
      this.#commands.set(command.name, command);
    }
    if (options.compareMisses ?? true) this.#missing = new MapTransaction({ missEverything: true });
    this.#check = options.check;
  }

  /** Runs a command and returns its decoded reply. Strings are latin1. A wrong number of arguments returns Redis's error. */
  call(name: string, ...args: readonly (string | number | Buffer)[]): CallReply {
    const { outcome, bytes } = this.#callBoth(name, args);
    if (outcome === BLOCK) return BLOCK;
    const replies = decodeReplies(bytes);
    assert(replies.length === 1, `${name} gives one reply`);
    return replies[0] as Decoded;
  }

  /** Like `call`, but returns the raw RESP reply as latin1. A command that would block returns its timeout reply. */
  callRaw(name: string, ...args: readonly (string | number | Buffer)[]): string {
    const { outcome, bytes } = this.#callBoth(name, args);
    if (outcome !== BLOCK) return bytes.toString("latin1");
    this.#reply.rewind(0);
    present(this.command(name).replyTimeout, `the time-out's reply of ${name}`)(this.#reply);
    return this.#reply.buf.toString("latin1", 0, this.#reply.length);
  }

  /** Returns a command's definition, so that a test can check its `timeoutMs`, `replyTimeout` or `keys`. */
  command(name: string): DataCommand {
    return present(this.#commands.get(name.toLowerCase()), `command ${name}`);
  }

  #callBoth(name: string, args: readonly (string | number | Buffer)[]): Run {
    const command = this.command(name);
    const parts = [name, ...args].map((part) => (Buffer.isBuffer(part) ? part : Buffer.from(String(part), "latin1")));
    const isArityRight = command.arity > 0 ? parts.length === command.arity : parts.length >= -command.arity;
    if (!isArityRight) {
      const text = `-ERR wrong number of arguments for '${command.name}' command\r\n`;
      return { outcome: undefined, bytes: Buffer.from(text) };
    }
    // Place the arguments in the middle of a larger buffer, as they are in a socket's read buffer.
    const argv = Argv.of("\r\n$3\r\n", ...parts, "\r\n");
    argv.offsets.copyWithin(0, 2);
    argv.count = parts.length;
    const warm = this.#runOn(this.tx, command, argv);
    if (this.#missing) {
      const cold = this.#runOn(this.#missing, command, argv);
      assert(warm.outcome === cold.outcome, `${command.name} blocks or not whether or not reads miss`);
      assert(warm.bytes.equals(cold.bytes), `${command.name} replies the same when reads miss: ${cold.bytes}`);
      const isSame = isDeepStrictEqual(this.tx.lastChanges, this.#missing.lastChanges);
      assert(isSame, `${command.name} changes the same when reads miss`);
    }
    this.seed++;
    this.#check?.(this.tx);
    return warm;
  }

  #runOn(tx: MapTransaction, command: DataCommand, argv: Argv): Run {
    const reply = this.#reply;
    tx.nowMs = this.nowMs;
    tx.seed = this.seed;
    reply.protocol = this.protocol;
    reply.isRedis74 = this.isRedis74;
    const before = Buffer.from(argv.buf);
    const outcome = tx.runToEnd(() => {
      reply.rewind(0);
      const result = command.execute({ argv, reply, tx, stamp: { level: this.level } });
      if (!command.flags.includes("random")) assert(tx.random.drawCount === 0, `${command.name} draws: flag random`);
      if (!command.flags.includes("write")) assert(!tx.hasChanges(), `${command.name} changes data: flag write`);
      if (result === BLOCK) {
        assert(command.flags.includes("blocking"), `${command.name} blocks: flag blocking`);
        assert(!tx.hasChanges() && reply.length === 0, `${command.name} that blocks has done nothing`);
      }
      return result;
    });
    assert(before.equals(argv.buf), `${command.name} leaves its arguments alone`);
    return { outcome, bytes: Buffer.from(reply.buf.subarray(0, reply.length)) };
  }
}
