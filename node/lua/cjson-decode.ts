/**
 * `cjson.decode`: parses JSON into a Lua value.
 * By default it also accepts hexadecimal numbers, `inf` and `nan`, as C's `strtod` does.
 * Error messages are those of Lua CJSON, because scripts may match them.
 */

import { LuaError, type LuaMachine } from "./machine.ts";
import { Output } from "./output.ts";

export interface DecodeSettings {
  readonly maxDepth: number;
  readonly takesInvalidNumbers: boolean;
}

const PUNCTUATION: Readonly<Record<string, string>> = {
  "{": "T_OBJ_BEGIN",
  "}": "T_OBJ_END",
  "[": "T_ARR_BEGIN",
  "]": "T_ARR_END",
  ":": "T_COLON",
  ",": "T_COMMA",
};
const ESCAPED: Readonly<Record<string, string>> = {
  '"': '"',
  "\\": "\\",
  "/": "/",
  b: "\b",
  t: "\t",
  n: "\n",
  f: "\f",
  r: "\r",
};
const WORDS = ["true", "false", "null"];
const NUMBER =
  /([+-]?)(?:0x(?=\.?[\da-f])([\da-f]*)\.?([\da-f]*)(?:p([+-]?\d+))?|(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?|(inf)(?:inity)?|nan)/iy;
const NOT_JSON_NUMBER = /\+|-?(?:0[x\d]|inf|nan)/iy;
const UNICODE = /\\u(?:(d[89ab][\da-f]{2})\\u(d[c-f][\da-f]{2})|(?!d[89a-f])([\da-f]{4}))/iy;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;

/** Parses `text`, and pushes the value. `text` is latin1, with one character for each byte. */
export function decodeJson(lua: LuaMachine, text: string, settings: DecodeSettings): void {
  if (text.length >= 2 && (text[0] === "\0" || text[1] === "\0")) {
    throw new LuaError("JSON parser does not support UTF-16 or UTF-32");
  }
  new Decoder(lua, text, settings).document();
}

class Decoder {
  readonly #lua: LuaMachine;
  readonly #text: string;
  readonly #settings: DecodeSettings;
  #at = 0;
  /** The last token's name, or an error text if the token is invalid. `#tokenAt` is its offset. */
  #token = "";
  #tokenAt = 0;
  #value: string | number | boolean = 0;

  constructor(lua: LuaMachine, text: string, settings: DecodeSettings) {
    this.#lua = lua;
    this.#text = text;
    this.#settings = settings;
  }

  document(): void {
    this.#advance();
    this.#pushValue(0);
    if (this.#advance() !== "T_END") throw this.#unexpected("the end");
  }

  #pushValue(depth: number): void {
    const lua = this.#lua;
    const token = this.#token;
    if (token === "T_STRING") lua.pushText(this.#value as string);
    else if (token === "T_NUMBER") lua.pushNumber(this.#value as number);
    else if (token === "T_BOOLEAN") lua.pushBoolean(this.#value as boolean);
    else if (token === "T_NULL") lua.api.lua_pushlightuserdata(lua.state, 0);
    else if (token !== "T_OBJ_BEGIN" && token !== "T_ARR_BEGIN") throw this.#unexpected("value");
    else if (depth >= this.#settings.maxDepth || !lua.hasRoom(3)) {
      throw new LuaError(`Found too many nested data structures (${depth + 1}) at character ${this.#at}`);
    } else this.#pushTable(token === "T_OBJ_BEGIN", depth + 1);
  }

  #pushTable(isObject: boolean, depth: number): void {
    const lua = this.#lua;
    const end = isObject ? "T_OBJ_END" : "T_ARR_END";
    lua.pushTable();
    if (this.#advance() === end) return;
    for (let i = 1; ; i++) {
      if (isObject) this.#pushKey();
      this.#pushValue(depth);
      if (isObject) lua.api.lua_rawset(lua.state, -3);
      else lua.api.lua_rawseti(lua.state, -2, i);
      const token = this.#advance();
      if (token === end) return;
      if (token !== "T_COMMA") throw this.#unexpected(`comma or ${isObject ? "object" : "array"} end`);
      this.#advance();
    }
  }

  #pushKey(): void {
    if (this.#token !== "T_STRING") throw this.#unexpected("object key string");
    this.#lua.pushText(this.#value as string);
    if (this.#advance() !== "T_COLON") throw this.#unexpected("colon");
    this.#advance();
  }

  #advance(): string {
    const text = this.#text;
    let character = text.charAt(this.#at);
    while (character === " " || character === "\n" || character === "\t" || character === "\r") {
      character = text.charAt(++this.#at);
    }
    this.#tokenAt = this.#at;
    const punctuation = PUNCTUATION[character];
    if (punctuation !== undefined) this.#at++;
    if (character === "" || character === "\0") this.#token = "T_END";
    else this.#token = punctuation ?? (character === '"' ? this.#string() : this.#scalar(character));
    return this.#token;
  }

  #scalar(first: string): string {
    const isNumeric = first === "-" || (first >= "0" && first <= "9");
    const word = isNumeric ? undefined : WORDS.find((one) => this.#text.startsWith(one, this.#at));
    if (word !== undefined) {
      this.#at += word.length;
      this.#value = word === "true";
      return word === "null" ? "T_NULL" : "T_BOOLEAN";
    }
    const { takesInvalidNumbers } = this.#settings;
    if (!isNumeric && !(takesInvalidNumbers && this.#match(NOT_JSON_NUMBER))) return "invalid token";
    const found = takesInvalidNumbers || !this.#match(NOT_JSON_NUMBER) ? this.#match(NUMBER) : null;
    if (found === null) return "invalid number";
    const [all, sign, whole, fraction = "", power = 0, infinity] = found;
    const factor = sign === "-" ? -1 : 1;
    this.#at += all.length;
    if (whole !== undefined)
      this.#value = factor * Number(`0x${whole}${fraction}`) * 2 ** (Number(power) - 4 * fraction.length);
    else this.#value = infinity === undefined ? Number(all) : factor * Number.POSITIVE_INFINITY;
    return "T_NUMBER";
  }

  #string(): string {
    const text = this.#text;
    // Collect unescaped text in a buffer. Concatenating millions of short strings would take many times their size on the heap.
    let unescaped: Output | undefined;
    let plain = ++this.#at;
    for (let code = text.charCodeAt(plain); code !== QUOTE; code = text.charCodeAt(this.#at)) {
      if (!code) return this.#wrongHere("unexpected end of string");
      if (code !== BACKSLASH) {
        this.#at++;
        continue;
      }
      unescaped ??= new Output(this.#lua);
      unescaped.text(text.slice(plain, this.#at));
      const letter = text.charAt(this.#at + 1);
      const escaped = letter === "u" ? this.#unicode() : ESCAPED[letter];
      if (escaped === undefined) return this.#wrongHere(`invalid ${letter === "u" ? "unicode " : ""}escape code`);
      if (letter !== "u") this.#at += 2;
      unescaped.text(escaped);
      plain = this.#at;
    }
    const rest = text.slice(plain, this.#at++);
    unescaped?.text(rest);
    this.#value = unescaped?.buf.toString("latin1", 0, unescaped.length) ?? rest;
    return "T_STRING";
  }

  /** Decodes a Unicode escape or a surrogate pair. Returns its UTF-8 bytes as latin1, or undefined if it is invalid. */
  #unicode(): string | undefined {
    const found = this.#match(UNICODE);
    if (found === null || found[0].includes("U")) return undefined;
    this.#at += found[0].length;
    const units = found.slice(1).flatMap((digits) => (digits === undefined ? [] : [Number.parseInt(digits, 16)]));
    return Buffer.from(String.fromCharCode(...units)).toString("latin1");
  }

  #match(pattern: RegExp): RegExpExecArray | null {
    pattern.lastIndex = this.#at;
    return pattern.exec(this.#text);
  }

  #wrongHere(what: string): string {
    this.#tokenAt = this.#at;
    return what;
  }

  #unexpected(expected: string): LuaError {
    return new LuaError(`Expected ${expected} but found ${this.#token} at character ${this.#tokenAt + 1}`);
  }
}
