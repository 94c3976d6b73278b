/**
 * Converts a script's return value to a reply, without calling metamethods.
 * Source: "Data type conversion" in Redis's Lua API reference.
 */

import type { Protocol, ReplyWriter } from "../resp/reply.ts";
import { lineAt, MAX_LINE_BYTES, toInt64 } from "./arguments.ts";
import { TYPE } from "./lua-api.ts";
import type { LuaMachine } from "./machine.ts";
import { trimLineEnds } from "./reply-to-lua.ts";

/** A table that is nested deeper than this becomes an error reply. That also breaks cycles. */
const MAX_REPLY_DEPTH = 1_000;
/** The reply is checked against the script's memory limit each time that it has grown by this much. */
const MEASURE_BYTES = 1024 * 1024;

export class ReplyFromLua {
  readonly #lua: LuaMachine;
  readonly #reply: ReplyWriter;
  /** The RESP version that the script chose with `redis.setresp`. */
  readonly #protocol: Protocol;
  readonly #start: number;
  #grantedBytes = MEASURE_BYTES;

  constructor(lua: LuaMachine, reply: ReplyWriter, protocol: Protocol) {
    this.#lua = lua;
    this.#reply = reply;
    this.#protocol = protocol;
    this.#start = reply.length;
  }

  /** Writes the Lua value at stack position `index`, which must be positive, to the reply. The stack stays unchanged. */
  write(index: number, depth = 0): void {
    const lua = this.#lua;
    const reply = this.#reply;
    const type = lua.type(index);
    if (type === TYPE.string) {
      const pointer = lua.pointerTo(index);
      reply.bulk(lua.heap, pointer, pointer + lua.length);
    } else if (type === TYPE.number) {
      const value = lua.number(index);
      reply.integer(Math.abs(value) < 2 ** 53 ? Math.trunc(value) : toInt64(value));
    } else if (type === TYPE.boolean) {
      const isTrue = lua.api.lua_toboolean(lua.state, index) !== 0;
      if (this.#protocol === 3) reply.boolean(isTrue);
      else if (isTrue) reply.integer(1);
      else reply.nil();
    } else if (type !== TYPE.table) reply.nil();
    else if (depth >= MAX_REPLY_DEPTH || !lua.hasRoom(6)) reply.error("ERR reached lua stack limit");
    else {
      const { top } = lua;
      if (!this.#writeMarked(index, depth + 1)) this.#writeArray(index, depth + 1);
      lua.api.lua_settop(lua.state, top);
    }
    if (reply.length - this.#start > this.#grantedBytes) {
      this.#grantedBytes = reply.length - this.#start + MEASURE_BYTES;
      lua.supervisor.requireMemory(this.#grantedBytes, MEASURE_BYTES);
      lua.spend(MEASURE_BYTES);
    }
  }

  /** Writes a table whose field selects a reply type, such as `err`, `ok` or `map`. Returns false for any other table. */
  #writeMarked(index: number, depth: number): boolean {
    const lua = this.#lua;
    const reply = this.#reply;
    if (this.#has(index, "err", TYPE.string)) reply.error(trimLineEnds(lineAt(lua, -1)));
    else if (this.#has(index, "ok", TYPE.string)) this.#writeLine("+", lineAt(lua, -1));
    else if (this.#has(index, "double", TYPE.number)) reply.double(lua.number(-1));
    else if (this.#has(index, "big_number", TYPE.string)) {
      if (reply.protocol === 3) this.#writeLine("(", lua.text(-1, MAX_LINE_BYTES));
      else reply.bulk(Buffer.from(oneLine(lua.text(-1, MAX_LINE_BYTES)), "latin1"));
    } else if (this.#has(index, "verbatim_string", TYPE.table) && this.#writeVerbatim(lua.top)) return true;
    else if (this.#has(index, "map", TYPE.table)) this.#writeMembers(true, depth);
    else if (this.#has(index, "set", TYPE.table)) this.#writeMembers(false, depth);
    else return false;
    return true;
  }

  /** Returns whether the table's field `name` has this type. If so, the field's value is left on the stack. */
  #has(index: number, name: string, type: number): boolean {
    if (this.#lua.getField(index, name) === type) return true;
    this.#lua.pop();
    return false;
  }

  #writeArray(index: number, depth: number): void {
    const lua = this.#lua;
    const { api, state } = lua;
    const above = lua.top + 1;
    let count = 0;
    for (api.lua_rawgeti(state, index, 1); lua.type(-1) !== TYPE.nil; api.lua_rawgeti(state, index, ++count + 1))
      lua.pop();
    lua.pop();
    this.#reply.array(count);
    for (let i = 1; i <= count; i++, lua.pop()) {
      api.lua_rawgeti(state, index, i);
      this.write(above, depth);
    }
  }

  /** Writes the members of the table on top of the stack. */
  #writeMembers(isMap: boolean, depth: number): void {
    const lua = this.#lua;
    const table = lua.top;
    let count = 0;
    for (lua.pushNil(); lua.next(table); lua.pop()) count++;
    if (isMap) this.#reply.map(count);
    else this.#reply.set(count);
    for (lua.pushNil(); lua.next(table); lua.pop()) {
      this.write(table + 1, depth);
      if (isMap) this.write(table + 2, depth);
    }
  }

  #writeVerbatim(index: number): boolean {
    const lua = this.#lua;
    if (!this.#has(index, "format", TYPE.string) || !this.#has(index, "string", TYPE.string)) return false;
    const text = `${lineAt(lua, -2).slice(0, 3).padEnd(3)}:${lua.text(-1)}`;
    if (this.#reply.protocol === 2) this.write(lua.top);
    else this.#reply.raw(Buffer.from(`=${text.length}\r\n${text}\r\n`, "latin1"));
    return true;
  }

  #writeLine(type: string, text: string): void {
    if (type === "+" && text === "OK") this.#reply.ok();
    else this.#reply.raw(Buffer.from(`${type}${oneLine(text)}\r\n`, "latin1"));
  }
}

function oneLine(text: string): string {
  return text.replaceAll(/[\r\n]/g, " ");
}
