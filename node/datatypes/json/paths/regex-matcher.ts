/**
 * Matches a regular expression by Thompson's method: it follows all alternatives at once and never backtracks, so the work is at
 * most the length of the string times the size of the pattern.
 *
 * Case folding uses a fixed table and not the runtime's Unicode data, because all replicas must agree whatever their version.
 */

import { unreachable } from "../../../base/assert.ts";
import type { Steps } from "../../../base/steps.ts";
import type { Meter } from "./meter.ts";
import type { Value } from "./path.ts";
import type { Anchor, CharacterSet, RegexNode } from "./regex-syntax.ts";
import { CHARACTER_COST, Characters } from "./values.ts";

/** The work units (meter.ts) charged for running one regex instruction on one character. */
const INSTRUCTION_COST = 6;

/** A branch instruction of a compiled regex. `jump` goes to `target`. `fork` tries both `target` and the next instruction. */
interface Branch {
  readonly kind: "fork" | "jump";
  target: number;
}
type Instruction =
  CharacterSet | Branch | { readonly kind: "anchor"; readonly anchor: Anchor } | { readonly kind: "match" };

/**
 * Ranges of upper-case Latin, Greek and Cyrillic letters, each with the offset to its lower-case letters.
 * In a range with the offset 1, upper and lower case alternate.
 */
const CAPITALS: readonly (readonly [first: number, last: number, distance: number])[] = [
  [0xc0, 0xd6, 32],
  [0xd8, 0xde, 32],
  [0x100, 0x12e, 1],
  [0x132, 0x136, 1],
  [0x139, 0x147, 1],
  [0x14a, 0x176, 1],
  [0x179, 0x17d, 1],
  [0x391, 0x3a1, 32],
  [0x3a3, 0x3ab, 32],
  [0x400, 0x40f, 80],
  [0x410, 0x42f, 32],
];

function otherCaseOf(code: number): number {
  if (code < 0x80) return (code | 32) >= 0x61 && (code | 32) <= 0x7a ? code ^ 32 : code;
  if (code > 0x45f) return code;
  for (const [first, last, distance] of CAPITALS) {
    if (code < first || code > last + distance) continue;
    if (distance === 1) return (code - first) % 2 === 0 ? code + 1 : code - 1;
    if (code <= last) return code + distance;
    if (code >= first + distance) return code - distance;
  }
  return code;
}

function isInRanges({ ranges }: CharacterSet, code: number): boolean {
  let low = 0;
  let high = ranges.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const range = ranges[middle] as readonly [number, number];
    if (code < range[0]) high = middle;
    else if (code > range[1]) low = middle + 1;
    else return true;
  }
  return false;
}

function isWordCharacter(code: number): boolean {
  return code === 0x5f || (code >= 0x30 && code <= 0x39) || ((code | 32) >= 0x61 && (code | 32) <= 0x7a);
}

/**
 * Whether an anchor such as `^` or `\b` matches between the characters `before` and `after`.
 * The character -1 stands for the start or the end of the string.
 */
function holds(anchor: Anchor, before: number, after: number): boolean {
  switch (anchor) {
    case "textStart":
      return before < 0;
    case "textEnd":
      return after < 0;
    case "lineStart":
      return before < 0 || before === 10;
    case "lineEnd":
      return after < 0 || after === 10;
    case "boundary":
    case "noBoundary":
      return (isWordCharacter(before) !== isWordCharacter(after)) === (anchor === "boundary");
    default:
      return unreachable(anchor);
  }
}

function addBranch(program: Instruction[], kind: Branch["kind"], target = 0): Branch {
  const branch = { kind, target };
  program.push(branch);
  return branch;
}

function compile(node: RegexNode, program: Instruction[]): void {
  const exits: Branch[] = [];
  if (node.kind === "set" || node.kind === "anchor") program.push(node);
  else if (node.kind === "repeat") {
    for (let i = 0; i < node.min; i++) compile(node.body, program);
    const isEndless = !Number.isFinite(node.max);
    const loopStart = program.length;
    for (let left = isEndless ? 1 : node.max - node.min; left > 0; left--) {
      exits.push(addBranch(program, "fork"));
      compile(node.body, program);
    }
    if (isEndless) addBranch(program, "jump", loopStart);
  } else {
    for (const [index, part] of node.parts.entries()) {
      const fork = node.kind === "choice" && index < node.parts.length - 1 ? addBranch(program, "fork") : undefined;
      compile(part, program);
      if (fork === undefined) continue;
      exits.push(addBranch(program, "jump"));
      fork.target = program.length;
    }
  }
  for (const exit of exits) exit.target = program.length;
}

/** A compiled regular expression. It holds the state of the current match, so it can run only one match at a time. */
export class RegexMatcher {
  readonly #program: Instruction[] = [];
  /** For each instruction, the `#position` at which it last ran. This keeps it from running twice for the same character. */
  readonly #ranAt: number[];
  /** A character counter that keeps growing across calls of `matches`, so that `#ranAt` never needs clearing. */
  #position = 0;

  constructor(tree: RegexNode) {
    compile(tree, this.#program);
    this.#program.push({ kind: "match" });
    this.#ranAt = this.#program.map(() => 0);
  }

  /** Whether the pattern matches anywhere in the JSON string `subject`. With `isWhole`, it must match the entire string. */
  *matches(subject: Value, isWhole: boolean, meter: Meter): Steps<boolean> {
    const program = this.#program;
    const ranAt = this.#ranAt;
    const first = program[0] as Instruction;
    const isAnchored = isWhole || (first.kind === "anchor" && first.anchor === "textStart");
    const characters = new Characters(subject);
    let running = [0];
    let waiting: number[] = [];
    for (let before = -1; ;) {
      const code = characters.next();
      const otherCase = otherCaseOf(code);
      const position = ++this.#position;
      let work = CHARACTER_COST;
      let isMatch = false;
      while (running.length > 0) {
        const at = running.pop() as number;
        if (ranAt[at] === position) continue;
        ranAt[at] = position;
        work += INSTRUCTION_COST;
        const instruction = program[at] as Instruction;
        if (instruction.kind === "set") {
          const isListed =
            isInRanges(instruction, code) || (instruction.ignoresCase && isInRanges(instruction, otherCase));
          if (isListed !== instruction.isNegated) waiting.push(at + 1);
        } else if (instruction.kind === "anchor") {
          if (holds(instruction.anchor, before, code)) running.push(at + 1);
        } else if (instruction.kind === "match") isMatch = !isWhole || code < 0;
        else {
          running.push(instruction.target);
          if (instruction.kind === "fork") running.push(at + 1);
        }
      }
      if (meter.isDue(work)) yield;
      if (!isAnchored) waiting.push(0);
      if (isMatch || code < 0 || waiting.length === 0) return isMatch;
      const emptied = running;
      running = waiting;
      waiting = emptied;
      before = code;
    }
  }
}
