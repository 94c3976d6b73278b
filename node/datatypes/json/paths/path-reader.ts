/** Reads the tokens of a JSON path. The source has one character for each byte. A method throws a PathFault for bad syntax. */

import { finishSteps } from "../../../base/steps.ts";
import { compactJson } from "../text/compact.ts";
import { JsonFault } from "../text/fault.ts";
import { PathFault, type Value } from "./path.ts";
import { makeValue } from "./values.ts";

/** The bytes of a name without quotes: all but white space, control characters and the syntax of paths. */
const IS_NAME_BYTE = Uint8Array.from({ length: 256 }, (_, byte) =>
  Number(byte > 0x20 && byte !== 0x7f && !".[](){},'\"\\*?=!<>&|~".includes(String.fromCharCode(byte))),
);
const TILDE = 0x7e;
/** Indexes are clamped to this value. It exceeds the length of any array, and is small enough for exact arithmetic. */
const MAX_INDEX = 2 ** 30 - 1;

const INTEGER = /-?\d+/y;
const NUMBER = /-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?/y;
const WORD = /\w+/y;
const KEYWORDS = ["true", "false", "null"];

export class PathReader {
  protected readonly source: string;
  protected at = 0;

  constructor(source: string) {
    this.source = source;
  }

  protected fault(problem: string, offset = this.at): PathFault {
    return new PathFault(problem, offset);
  }

  /** The next character, or "" at the end. */
  protected peek(): string {
    return this.source.charAt(this.at);
  }

  protected take(token: string): boolean {
    if (!this.source.startsWith(token, this.at)) return false;
    this.at += token.length;
    return true;
  }

  protected skipSpaces(): void {
    for (let next = this.peek(); next === " " || next === "\t" || next === "\n" || next === "\r"; next = this.peek())
      this.at++;
  }

  /** Skips white space, and then consumes `token` if it comes next. Returns whether it did. */
  protected takeToken(token: string): boolean {
    this.skipSpaces();
    return this.take(token);
  }

  /** Like `takeToken`, but does not match if another lower-case letter follows the word. */
  protected takeWord(word: string): boolean {
    this.skipSpaces();
    const following = this.source.charAt(this.at + word.length);
    return !(following >= "a" && following <= "z") && this.take(word);
  }

  protected expect(token: string): void {
    if (!this.takeToken(token)) throw this.fault(`expected '${token}'`);
  }

  protected isAtString(): boolean {
    return this.peek() === '"' || this.peek() === "'";
  }

  protected isAtNumber(): boolean {
    NUMBER.lastIndex = this.at;
    return NUMBER.test(this.source);
  }

  /** Reads an unquoted name, and returns it as a canonical JSON string. A trailing `~` is an operator, and not part of the name. */
  protected readName(): string {
    const { source } = this;
    const from = this.at;
    let end = from;
    let bits = 0;
    for (let at = from; at < source.length; at++) {
      const byte = source.charCodeAt(at);
      if (IS_NAME_BYTE[byte] === 1) end = at + 1;
      else if (byte !== TILDE) break;
      bits |= byte;
    }
    if (end === from) throw this.fault("expected a name, '*' or '['");
    this.at = end;
    const quoted = `"${source.slice(from, end)}"`;
    return bits < 0x80 ? quoted : this.#canonical(quoted, "name", from);
  }

  /**
   * Reads a string in single or double quotes, and returns it as a canonical JSON string. It accepts JSON's escapes and `\'`.
   * Any other backslash is kept, so that `\d` reaches a regular expression. With `isPattern`, `\b` is kept too.
   */
  protected readString(isPattern: boolean): string {
    const from = this.at;
    const quote = this.source[this.at++];
    let json = '"';
    let isPlain = true;
    for (let next = this.source[this.at++]; next !== quote; next = this.source[this.at++]) {
      if (next === undefined) throw this.fault("the string has no closing quote", from);
      if (next === "\\") json += this.#readEscape(isPattern);
      else if (next < " ") json += `\\u${next.charCodeAt(0).toString(16).padStart(4, "0")}`;
      else json += next === '"' ? '\\"' : next;
      isPlain &&= next !== "\\" && next >= " " && next <= "~";
    }
    return isPlain ? `${json}"` : this.#canonical(`${json}"`, "string", from);
  }

  #readEscape(isPattern: boolean): string {
    if (this.take("'")) return "'";
    const letter = this.peek();
    const isUnicode = letter === "u" && this.source[this.at + 1] !== "{";
    const isJson = isUnicode || (letter === "b" ? !isPattern : letter !== "" && '"\\/fnrt'.includes(letter));
    if (!isJson) return "\\\\";
    this.at++;
    return `\\${letter}`;
  }

  /** Reads a run of letters, digits and underscores. Returns "" if there is none. */
  protected readWord(): string {
    return this.#read(WORD) ?? "";
  }

  protected readInteger(): number | undefined {
    this.skipSpaces();
    const digits = this.#read(INTEGER);
    return digits === undefined ? undefined : Math.max(-MAX_INDEX, Math.min(MAX_INDEX, Number(digits))) | 0;
  }

  /** Reads a JSON value, whose strings may use single quotes. Returns undefined if no value begins here. */
  protected readLiteral(): Value | undefined {
    const from = this.at;
    if (this.isAtString()) return makeValue(this.readString(false));
    const isContainer = this.peek() === "[" || this.peek() === "{";
    const json = isContainer
      ? this.#readContainer()
      : (this.#read(NUMBER) ?? KEYWORDS.find((word) => this.takeWord(word)));
    return json === undefined ? undefined : makeValue(this.#canonical(json, "literal", from));
  }

  #readContainer(): string {
    const from = this.at;
    let json = "";
    let depth = 0;
    do {
      const next = this.peek();
      if (next === "") throw this.fault("the literal has no closing bracket", from);
      if (next === "[" || next === "{") depth++;
      else if (next === "]" || next === "}") depth--;
      json += this.isAtString() ? this.readString(false) : this.source[this.at++];
    } while (depth > 0);
    return json;
  }

  #read(token: RegExp): string | undefined {
    token.lastIndex = this.at;
    const found = token.exec(this.source)?.[0];
    if (found !== undefined) this.at = token.lastIndex;
    return found;
  }

  #canonical(json: string, what: string, offset: number): string {
    const compact = finishSteps(compactJson(Buffer.from(json, "latin1"), 0, json.length));
    if (compact instanceof JsonFault) throw this.fault(`the ${what} is not valid JSON in UTF-8`, offset);
    return compact.text.toString("latin1");
  }
}
