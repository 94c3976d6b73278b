/** The table `redis` that scripts and functions see. Source: Redis's Lua API reference. */

import { hash } from "node:crypto";
import { Argv } from "../base/argv.ts";
import { copyRange } from "../base/bytes/bytes.ts";
import { formatDouble, type Protocol, ReplyWriter } from "../resp/reply.ts";
import { formatShortestDouble } from "../resp/shortest-double.ts";
import { untilZero } from "./arguments.ts";
import { PAUSE_AND_REPEAT, RAISE } from "./interpreter-module.ts";
import { TYPE } from "./lua-api.ts";
import type { HostFunction, LuaMachine, Supervisor } from "./machine.ts";
import { pushErrorTable, pushReply } from "./reply-to-lua.ts";

const LOG_LEVELS = ["debug", "verbose", "notice", "warning"] as const;
export type ScriptLogLevel = (typeof LOG_LEVELS)[number];

/** What a running script reaches of the node. Whatever a method throws ends the script, and Lua cannot catch it. */
export interface ScriptWorld extends Supervisor {
  /**
   * Runs a command and writes one reply. `argv` stays valid, and may be changed. False, without a reply: the script must
   * pause and then make the same call again.
   */
  call(argv: Argv, reply: ReplyWriter): boolean | void;
  /** Whether the script's client may run the command; undefined where there is no such command. */
  mayCall(argv: Argv): boolean | undefined;
  log(level: ScriptLogLevel, message: string): void;
}

const ERROR_REPLY = 45;
const REPLICATE_ALL = 3;
const WRONG_ARGUMENTS = "ERR wrong number or type of arguments";
/** The arguments of commands are cut from pieces of this size, which are never written twice. */
const PIECE_BYTES = 16 * 1024;

/** Commands never run inside each other, so all scripts of a process share these. */
const scratch = { argv: new Argv(), piece: Buffer.alloc(0), usedBytes: 0, reply: undefined as ReplyWriter | undefined };

export class RedisLibrary {
  /** The environment of the script that runs. */
  world: ScriptWorld;
  /** In which the commands of that script answer. */
  protocol: Protocol = 2;
  /** Set by the table whose scripts these are. */
  isRedis74 = false;

  constructor(world: ScriptWorld) {
    this.world = world;
  }

  /** What a library may use while it is loaded, too. */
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

  /** Pushes the reply, and gives the host function's answer, which is `onError` if the reply is an error. */
  #call(lua: LuaMachine, onError: number): number {
    const argv = readCommand(lua, this.isRedis74);
    if (argv === undefined) return onError;
    // Asked before the command, so that a script whose one slow command is its last need not begin again.
    if (lua.supervisor.wantsPause()) lua.askSoon();
    scratch.reply ??= new ReplyWriter();
    const { reply } = scratch;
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

/** What only scripts of EVAL have. There is no debugger, and scripts are always replicated by their effects. */
export const EVAL_FIELDS: Readonly<Record<string, HostFunction>> = {
  breakpoint: (lua) => answer(lua, false),
  debug: () => 0,
  replicate_commands: (lua) => answer(lua, true),
};

/** The answer of a host function that raises an error reply. */
export function raise(lua: LuaMachine, message: string): number {
  pushErrorTable(lua, `ERR ${message}`);
  return RAISE;
}

function answer(lua: LuaMachine, value: boolean): number {
  lua.pushBoolean(value);
  return 1;
}

/** The arguments as a command. Where they are none, it pushes the error. */
function readCommand(lua: LuaMachine, isRedis74: boolean): Argv | undefined {
  const count = lua.top;
  if (count === 0) raise(lua, "Please specify at least one argument for this redis lib call");
  let sizeBytes = 0;
  for (let index = 1; index <= count; index++) {
    if (lua.type(index) === TYPE.number) {
      // Lua's own conversion keeps only 14 digits. Redis 7.4 passes −0 as 0.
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

/** Only checks its argument: the log is the data's durability too, so every write goes there. */
function setReplication(lua: LuaMachine, isRedis74: boolean): number {
  if (lua.top !== 1) return raise(lua, `redis.set_repl() requires ${isRedis74 ? "one argument" : "two arguments"}.`);
  if ((lua.number(1) & ~REPLICATE_ALL) === 0) return 0;
  return raise(lua, "Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
}
