/** The reply of a command as a Lua value. Source: "Data type conversion" in Redis's Lua API reference. */

import type { LuaMachine } from "./machine.ts";

const CR = 13;
const MINUS = 45;
const ZERO = 48;
/** An integer with at most this many digits can be parsed digit by digit without rounding errors. */
const EXACT_DIGITS = 15;
/** The length of a verbatim string's format prefix, such as `txt:`. */
const FORMAT_BYTES = 4;
const SPECIAL_DOUBLES: Readonly<Record<string, number>> = { inf: Infinity, "-inf": -Infinity };

/** Pushes the reply that begins at `start`. Returns the offset after it. */
export function pushReply(lua: LuaMachine, buf: Buffer, start: number): number {
  let lineEnd = start + 1;
  while (buf[lineEnd] !== CR) lineEnd++;
  const next = lineEnd + 2;
  const type = String.fromCharCode(buf[start] as number);
  if (type === "$" || type === "*" || type === ":") {
    const count = readInteger(buf, start + 1, lineEnd);
    if (type === ":") lua.pushNumber(count);
    else if (count < 0) lua.pushBoolean(false);
    else if (type === "*") return pushArray(lua, { buf, at: next }, count);
    else {
      lua.pushBytes(buf, next, next + count);
      return next + count + 2;
    }
  } else if (type === "+" || type === "(") {
    lua.pushTable(0, 1);
    lua.pushText(type === "+" ? "ok" : "big_number");
    lua.pushBytes(buf, start + 1, lineEnd);
    lua.api.lua_rawset(lua.state, -3);
  } else return pushRare(lua, { buf, at: next }, buf.toString("latin1", start, lineEnd));
  return next;
}

/** Pushes `{err = text}`, which is Lua's form of an error reply. If `text` is a single word, it gets the prefix `ERR`. */
export function pushErrorTable(lua: LuaMachine, text: string): void {
  const space = text.indexOf(" ");
  lua.pushTable(0, 1);
  lua.setFields({ err: `${space < 0 ? "ERR" : text.slice(0, space)} ${trimLineEnds(text.slice(space + 1))}` });
}

export function trimLineEnds(text: string): string {
  const isLineEnd = (at: number) => text[at] === "\r" || text[at] === "\n";
  let [start, end] = [0, text.length];
  while (isLineEnd(start)) start++;
  while (end > start && isLineEnd(end - 1)) end--;
  return text.slice(start, end);
}

/** A read position in the rest of a reply, after its first line. */
interface Rest {
  readonly buf: Buffer;
  at: number;
}

function pushArray(lua: LuaMachine, rest: Rest, count: number): number {
  lua.hasRoom(8);
  lua.pushTable(count);
  for (let i = 1; i <= count; i++) {
    rest.at = pushReply(lua, rest.buf, rest.at);
    lua.api.lua_rawseti(lua.state, -2, i);
  }
  return rest.at;
}

/** Pushes an error reply or a RESP3 type. Returns the offset after the reply. */
function pushRare(lua: LuaMachine, rest: Rest, line: string): number {
  const [type, text] = [line.charAt(0), line.slice(1)];
  if (type === "_") lua.pushNil();
  else if (type === "#") lua.pushBoolean(text === "t");
  else if (type === "-") {
    pushErrorTable(lua, text);
    lua.pushBoolean(true);
    lua.setField(-2, "ignore_error_stats_update");
  } else {
    lua.hasRoom(8);
    lua.pushTable(0, 1);
    if (type === ",") lua.setFields({ double: SPECIAL_DOUBLES[text] ?? Number(text) });
    else if (type === "=") setVerbatim(lua, rest, Number(text));
    else setMembers(lua, rest, { count: Number(text), isMap: type === "%" });
  }
  return rest.at;
}

function setVerbatim(lua: LuaMachine, rest: Rest, sizeBytes: number): void {
  const text = rest.buf.toString("latin1", rest.at, rest.at + sizeBytes);
  lua.pushTable();
  lua.setFields({ string: text.slice(FORMAT_BYTES), format: text.slice(0, FORMAT_BYTES - 1) });
  lua.setField(-2, "verbatim_string");
  rest.at += sizeBytes + 2;
}

function setMembers(lua: LuaMachine, rest: Rest, { count, isMap }: { count: number; isMap: boolean }): void {
  lua.pushTable();
  for (let i = 0; i < count; i++) {
    rest.at = pushReply(lua, rest.buf, rest.at);
    if (isMap) rest.at = pushReply(lua, rest.buf, rest.at);
    else lua.pushBoolean(true);
    lua.api.lua_rawset(lua.state, -3);
  }
  lua.setField(-2, isMap ? "map" : "set");
}

function readInteger(buf: Buffer, start: number, end: number): number {
  if (end - start > EXACT_DIGITS) return Number(buf.toString("latin1", start, end));
  if (buf[start] === MINUS) return -readInteger(buf, start + 1, end);
  let value = 0;
  for (let at = start; at < end; at++) value = 10 * value + (buf[at] as number) - ZERO;
  return value;
}
