/**
 * Parses, changes (ACL SETUSER) and prints one user's ACL rules. The stored form is that of ACL LIST, without passwords.
 * Invariants: a change is atomic; printing and then parsing gives the same rules; no error message contains a password.
 */

import { MAX_RULES_LENGTH, type TableUser } from "../tables/table-users.ts";
import { SYNTAX_FAULT } from "./rule-targets.ts";
import { applySelectorRule, createSelector, lowerAscii, printSelector, type Selector, splitWords } from "./selector.ts";

export const MAX_PASSWORDS_OF_USER = 16;
/** The maximum total length of the rules in one ACL SETUSER. */
export const MAX_CHANGE_LENGTH = 4 * MAX_RULES_LENGTH;
/** An error message quotes at most this many characters of a rule. */
const MAX_QUOTED_LENGTH = 128;

const BAD_HASH = "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters";
const NO_SUCH_PASSWORD = "The password you are trying to remove from the user does not exist";
const PLAIN_PASSWORD = "A password must be given as its SHA-256 hash";
const NO_PASSWORD_RULES = "rules cannot set passwords (>, <, #, !, nopass, resetpass): use passwordSecretRef";
const TOO_LONG = `the rules of a user may have at most ${MAX_RULES_LENGTH} characters, as ACL LIST shows them`;

export interface UserRules {
  isOn: boolean;
  /** Any password is accepted. */
  isNoPass: boolean;
  /** Redis's flag for validating RESTORE payloads. It is only displayed, as in ACL LIST, because RESTORE always validates here. */
  payload: "sanitize-payload" | "skip-sanitize-payload" | undefined;
  root: Selector;
  /** The selectors, which are written in parentheses. */
  selectors: Selector[];
}

interface Draft {
  readonly rules: UserRules;
  readonly hashes: Set<string>;
  readonly isStored: boolean;
}

/** An invalid rule (`word`) and its error text (`reason`). `reason` is undefined if the error is an unclosed parenthesis. */
interface Fault {
  readonly word: string;
  readonly reason: string | undefined;
}

/** Returns the error in a declared user's rules, or undefined if they are valid. Password rules are not allowed there. */
export function findRulesFault(rules: string): string | undefined {
  const parsed = parseDeclared(rules);
  return typeof parsed === "string" ? parsed : undefined;
}

/** Returns the stored form of a declared user's rules. The user is `on` unless the rules say `off`. Invalid rules allow nothing. */
export function declaredRules(rules: string): string {
  const parsed = parseDeclared(rules);
  return printRules(typeof parsed === "string" ? createRules() : parsed);
}

/**
 * Applies ACL SETUSER. Returns the changed user, or the error text without `ERR `.
 * Passwords are accepted only as `#hash` and `!hash`. Other fields of `user` are kept.
 */
export function applyUserRules(
  user: TableUser | undefined,
  name: string,
  words: readonly string[],
): TableUser | string {
  if (words.reduce((sum, word) => sum + word.length + 1, 0) > MAX_CHANGE_LENGTH) return TOO_LONG;
  const draft = { rules: parseStoredRules(user?.rules ?? ""), hashes: new Set(user?.passwordHashes), isStored: false };
  const fault = applyWords(draft, words);
  if (fault !== undefined) {
    if (fault.reason === undefined) return `Unmatched parenthesis in acl selector starting at '${quote(fault.word)}'.`;
    return `Error in ACL SETUSER modifier '${quote(fault.word)}': ${fault.reason}`;
  }
  const rules = printRules(draft.rules);
  if (rules.length > MAX_RULES_LENGTH) return TOO_LONG;
  if (draft.hashes.size > MAX_PASSWORDS_OF_USER) return `a user may have at most ${MAX_PASSWORDS_OF_USER} passwords`;
  return { ...user, name, rules, passwordHashes: [...draft.hashes] };
}

/** Reads the stored form. Rules that cannot be read allow nothing, not even a login. */
export function parseStoredRules(stored: string): UserRules {
  const draft = { rules: createRules(), hashes: new Set<string>(), isStored: true };
  return applyWords(draft, splitWords(stored)) === undefined ? draft.rules : createRules();
}

/** The flags, as ACL GETUSER lists them. */
export function listFlags({ isOn, isNoPass, payload }: UserRules): string[] {
  return [isOn ? "on" : "off", ...(isNoPass ? ["nopass"] : []), ...(payload === undefined ? [] : [payload])];
}

/** Formats the rules as ACL LIST shows them after the user's name. */
export function printRules(rules: UserRules, passwordHashes: readonly string[] = []): string {
  const selectors = rules.selectors.map((selector) => `(${printSelector(selector)})`);
  const passwords = passwordHashes.map((hash) => `#${hash}`);
  return [...listFlags(rules), ...passwords, printSelector(rules.root), ...selectors].join(" ");
}

function createRules(): UserRules {
  return { isOn: false, isNoPass: false, payload: undefined, root: createSelector(), selectors: [] };
}

function parseDeclared(text: string): UserRules | string {
  if (text.length > MAX_RULES_LENGTH) return TOO_LONG;
  const words = splitWords(text);
  if (words.some((word) => /^\(?[<>#!]|^(nopass|resetpass)$/i.test(word))) return NO_PASSWORD_RULES;
  const draft = { rules: createRules(), hashes: new Set<string>(), isStored: false };
  const fault = applyWords(draft, words);
  if (fault !== undefined) return `rule '${quote(fault.word)}': ${fault.reason ?? "Unmatched parenthesis"}`;
  // Only an explicit `off` disables a declared user.
  // `reset` would do so too, but a spec that begins with `reset` does not intend that.
  draft.rules.isOn = words.map(lowerAscii).findLast((word) => word === "on" || word === "off") !== "off";
  return printRules(draft.rules).length > MAX_RULES_LENGTH ? TOO_LONG : draft.rules;
}

function applyWords(draft: Draft, words: readonly string[]): Fault | undefined {
  const merged: string[] = [];
  let open: string[] | undefined;
  for (const word of words) {
    if (open === undefined && (!word.startsWith("(") || word.endsWith(")"))) merged.push(word);
    else {
      open ??= [];
      open.push(word);
      if (!word.endsWith(")")) continue;
      merged.push(open.join(" "));
      open = undefined;
    }
  }
  if (open !== undefined) return { word: open[0] ?? "", reason: undefined };
  for (const word of merged) {
    const reason = word.isWellFormed() ? applyWord(draft, word) : SYNTAX_FAULT;
    if (reason !== undefined) return { word, reason };
  }
  return undefined;
}

function applyWord(draft: Draft, word: string): string | undefined {
  const { rules, hashes } = draft;
  const lower = lowerAscii(word);
  if (word === "") return undefined;
  if (/^[<>#!]/.test(word)) return applyPassword(draft, word);
  if (word.startsWith("(")) return addSelector(draft, word);
  if (lower === "on" || lower === "off") rules.isOn = lower === "on";
  else if (lower === "sanitize-payload" || lower === "skip-sanitize-payload") rules.payload = lower;
  else if (lower === "nopass" || lower === "resetpass") {
    rules.isNoPass = lower === "nopass";
    hashes.clear();
  } else if (lower === "clearselectors") rules.selectors = [];
  else if (lower === "reset") {
    Object.assign(rules, createRules());
    hashes.clear();
  } else return applySelectorRule(rules.root, word, draft.isStored);
  return undefined;
}

function applyPassword({ rules, hashes }: Draft, word: string): string | undefined {
  if (/^[<>]/.test(word)) return PLAIN_PASSWORD;
  const hash = word.slice(1);
  if (!/^[0-9a-f]{64}$/.test(hash)) return BAD_HASH;
  if (word.startsWith("!")) return hashes.delete(hash) ? undefined : NO_SUCH_PASSWORD;
  hashes.add(hash);
  rules.isNoPass = false;
  return undefined;
}

function addSelector({ rules, isStored }: Draft, text: string): string | undefined {
  const selector = createSelector();
  for (const word of splitWords(text.slice(1, -1))) {
    // In the stored form, a word that ends with a parenthesis would end the selector.
    const reason = applySelectorRule(selector, word, isStored) ?? (word.endsWith(")") ? SYNTAX_FAULT : undefined);
    if (reason !== undefined) return reason;
  }
  rules.selectors.push(selector);
  return undefined;
}

/** Formats a rule for an error message, as one line of bounded length. A password after `>` or `<` is masked. */
function quote(word: string): string {
  const masked = word.replace(/(^|[ (])([<>]).*/s, "$1$2...");
  return masked
    .slice(0, MAX_QUOTED_LENGTH)
    .replace(/[\r\n\0]/g, " ")
    .toWellFormed();
}
