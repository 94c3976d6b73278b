/** The table `redis` that scripts and functions see. Source: Redis's Lua API reference. */

import { hash } from "node:crypto";
import { Argv } from "../base/argv.ts";
import { copyRange } from "../base/bytes/bytes.ts";
import { formatDouble, type Protocol, ReplyWriter } from "../resp/reply.ts";
import { formatShortestDouble } from "../resp/shortest-double.ts";
import type { WorkingMemory } from "../resp/working-memory.ts";
import { untilZero } from "./arguments.ts";
import { PAUSE_AND_REPEAT, RAISE } from "./interpreter-module.ts";
import { TYPE } from "./lua-api.ts";
import type { HostFunction, LuaMachine, Supervisor } from "./machine.ts";
import { pushErrorTable, pushReply } from "./reply-to-lua.ts";

const LOG_LEVELS = ["debug", "verbose", "notice", "warning"] as const;
export type ScriptLogLevel = (typeof LOG_LEVELS)[number];

/** A running script's interface to the node. An exception from any method ends the script, and Lua cannot catch it. */
export interface ScriptWorld extends Supervisor {
  readonly memory: WorkingMemory;
  /**
   * Runs a command and writes one reply. The implementation may keep and modify `argv`.
   * Returns false, and writes no reply, if the script must pause and then repeat the call.
   */
  call(argv: Argv, reply: ReplyWriter): boolean | void;
  /** Returns whether the script's client may run the command, or undefined if there is no such command. */
  mayCall(argv: Argv): boolean | undefined;
  log(level: ScriptLogLevel, message: string): void;
}

const ERROR_REPLY = 45;
const REPLICATE_ALL = 3;
const WRONG_ARGUMENTS = "ERR wrong number or type of arguments";
/**
 * The arguments of `redis.call` are copied into shared buffers of this size.
 * A full buffer is replaced and never overwritten, so a command may keep references to its arguments.
 */
const PIECE_BYTES = 16 * 1024;

/** Scratch buffers for `redis.call`. All scripts of a process can share them, because these calls never nest. */
const scratch = { argv: new Argv(), piece: Buffer.alloc(0), usedBytes: 0, reply: undefined as ReplyWriter | undefined };

export class RedisLibrary {
  /** The environment of the script that runs. */
  world: ScriptWorld;
  /** The RESP version in which commands reply to the running script. `redis.setresp` sets it. */
  protocol: Protocol = 2;
  /** Whether scripts get the behaviour of Redis 7.4 instead of 7.0. This is a setting of the table that owns the scripts. */
  isRedis74 = false;

  constructor(world: ScriptWorld) {
    this.world = world;
  }

  /** Returns the fields of `redis` that are also available while a function library is loading. */
  commonFields(): Record<string, HostFunction | string | number> {
    const levels = Object.fromEntries(LOG_LEVELS.map((name, level) => [`LOG_${name.toUpperCase()}`, level]));
    return { log: (lua) => this.#log(lua), ...levels, ...this.versionFields() };
  }

  versionFields(): Record<string, string | number> {
    return this.isRedis74
      ? { REDIS_VERSION: "7.4.1", REDIS_VERSION_NUM: 0x070401 }
      : { REDIS_VERSION: "7.0.15", REDIS_VERSION_NUM: 0x07000f };
  }

  fields(): Record<string, HostFunction | string | number> {
    return {
      ...this.commonFields(),
      call: (lua) => this.#call(lua, RAISE),
      pcall: (lua) => this.#call(lua, 1),
      setresp: (lua) => this.#setProtocol(lua),
      acl_check_cmd: (lua) => this.#checkCommand(lua),
      sha1hex,
      error_reply: errorReply,
      status_reply: statusReply,
      set_repl: (lua) => setReplication(lua, this.isRedis74),
      REPL_NONE: 0,
      REPL_AOF: 1,
      REPL_SLAVE: 2,
      REPL_REPLICA: 2,
      REPL_ALL: REPLICATE_ALL,
    };
  }

  /**
   * Implements `redis.call` and `redis.pcall`: runs the command, and pushes its reply onto the Lua stack.
   * @param onError the code to return after an error reply: RAISE for `redis.call`, or 1 (one result) for `redis.pcall`.
   */
  #call(lua: LuaMachine, onError: number): number {
    const argv = readCommand(lua, this.isRedis74);
    if (argv === undefined) return onError;
    // Check the script's time limit before the command, and not after it.
    // A script that exceeds the limit is restarted in time slices.
    // That would be wasted work if the slow command was its last.
    if (lua.supervisor.wantsPause()) lua.askSoon();
    scratch.reply ??= new ReplyWriter(this.world.memory);
    const { reply } = scratch;
    reply.memory = this.world.memory;
    reply.protocol = this.protocol;
    reply.isRedis74 = this.isRedis74;
    reply.rewind(0);
    reply.begin();
    try {
      if (this.world.call(argv, reply) === false) return PAUSE_AND_REPEAT;
      pushReply(lua, reply.buf, 0);
      return reply.buf[0] === ERROR_REPLY ? onError : 1;
    } finally {
      reply.clear();
    }
  }

  #checkCommand(lua: LuaMachine): number {
    const argv = readCommand(lua, this.isRedis74);
    if (argv === undefined) return RAISE;
    const isAllowed = this.world.mayCall(argv);
    if (isAllowed === undefined) return raise(lua, "Invalid command passed to redis.acl_check_cmd()");
    lua.pushBoolean(isAllowed);
    return 1;
  }

  #setProtocol(lua: LuaMachine): number {
    if (lua.top !== 1) return raise(lua, "redis.setresp() requires one argument.");
    const version = Math.trunc(lua.number(1));
    if (version !== 2 && version !== 3) return raise(lua, "RESP version must be 2 or 3.");
    this.protocol = version;
    return 0;
  }

  #log(lua: LuaMachine): number {
    const count = lua.top;
    if (count < 2) return raise(lua, "redis.log() requires two arguments or more.");
    if (!lua.api.lua_isnumber(lua.state, 1)) return raise(lua, "First argument must be a number (log level).");
    const level = LOG_LEVELS[Math.trunc(lua.number(1))];
    if (level === undefined) return raise(lua, this.isRedis74 ? "Invalid log level." : "Invalid debug level.");
    const words: string[] = [];
    for (let index = 2; index <= count; index++) if (lua.isText(index)) words.push(logWord(lua, index));
    this.world.log(level, words.join(" ").slice(0, MAX_LOG_BYTES));
    return 0;
  }
}

const MAX_LOG_BYTES = 1024;

function logWord(lua: LuaMachine, index: number): string {
  const pointer = lua.pointerTo(index);
  return lua.heap.toString("utf8", pointer, pointer + Math.min(lua.length, MAX_LOG_BYTES));
}

/**
 * The fields of `redis` that only EVAL scripts have.
 * They are stubs: there is no debugger, and scripts are always replicated by their effects.
 */
export const EVAL_FIELDS: Readonly<Record<string, HostFunction>> = {
  breakpoint: (lua) => answer(lua, false),
  debug: () => 0,
  replicate_commands: (lua) => answer(lua, true),
};

/**
 * Raises a Lua error, when used as `return raise(lua, message)` in a host function.
 * It pushes the error, and returns the code RAISE.
 */
export function raise(lua: LuaMachine, message: string): number {
  pushErrorTable(lua, `ERR ${message}`);
  return RAISE;
}

function answer(lua: LuaMachine, value: boolean): number {
  lua.pushBoolean(value);
  return 1;
}

/** Returns the Lua arguments as a command. If they are missing or invalid, pushes an error and returns undefined. */
function readCommand(lua: LuaMachine, isRedis74: boolean): Argv | undefined {
  const count = lua.top;
  if (count === 0) raise(lua, "Please specify at least one argument for this redis lib call");
  let sizeBytes = 0;
  for (let index = 1; index <= count; index++) {
    if (lua.type(index) === TYPE.number) {
      // Format the number here, because Lua's own conversion keeps only 14 digits. Adding 0 turns −0 into 0, as in Redis 7.4.
      lua.pushText(isRedis74 ? formatShortestDouble(lua.number(index) + 0) : formatDouble(lua.number(index)));
      lua.api.lua_replace(lua.state, index);
    }
    if (lua.pointerTo(index) === 0) {
      raise(lua, "Lua redis lib command arguments must be strings or integers");
      return undefined;
    }
    sizeBytes += lua.length;
  }
  return count === 0 ? undefined : copyCommand(lua, count, sizeBytes);
}

function copyCommand(lua: LuaMachine, count: number, sizeBytes: number): Argv {
  if (sizeBytes > PIECE_BYTES) lua.supervisor.requireMemory(sizeBytes, sizeBytes);
  else if (scratch.usedBytes + sizeBytes > scratch.piece.length) {
    scratch.piece = Buffer.allocUnsafeSlow(PIECE_BYTES);
    scratch.usedBytes = 0;
  }
  const { argv, piece } = scratch;
  const buf = sizeBytes > PIECE_BYTES ? Buffer.allocUnsafeSlow(sizeBytes) : piece;
  let at = buf === piece ? scratch.usedBytes : 0;
  argv.reset(buf);
  for (let index = 1; index <= count; index++) {
    const pointer = lua.pointerTo(index);
    argv.push(at, at + lua.length);
    at = copyRange(lua.heap, pointer, pointer + lua.length, buf, at);
  }
  if (buf === piece) scratch.usedBytes = at;
  const command = argv.shared();
  argv.reset(piece);
  return command;
}

function sha1hex(lua: LuaMachine): number {
  if (lua.top !== 1) return raise(lua, "wrong number of arguments");
  const pointer = lua.pointerTo(1);
  lua.pushText(hash("sha1", lua.heap.subarray(pointer, pointer + lua.length)));
  return 1;
}

function errorReply(lua: LuaMachine): number {
  const isText = lua.top === 1 && lua.type(1) === TYPE.string;
  pushErrorTable(lua, isText ? untilZero(lua.text(1)).replace(/^-/, "") : WRONG_ARGUMENTS);
  return 1;
}

function statusReply(lua: LuaMachine): number {
  if (lua.top !== 1 || lua.type(1) !== TYPE.string) pushErrorTable(lua, WRONG_ARGUMENTS);
  else {
    lua.pushTable(0, 1);
    lua.api.lua_insert(lua.state, 1);
    lua.setField(1, "ok");
  }
  return 1;
}

/**
 * `redis.set_repl` validates its argument, and otherwise does nothing.
 * A script cannot opt out of replication, because the binlog that replicates a write also makes it durable.
 */
function setReplication(lua: LuaMachine, isRedis74: boolean): number {
  if (lua.top !== 1) return raise(lua, `redis.set_repl() requires ${isRedis74 ? "one argument" : "two arguments"}.`);
  if ((lua.number(1) & ~REPLICATE_ALL) === 0) return 0;
  return raise(lua, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
}
