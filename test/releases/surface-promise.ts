/**
 * The compatibility rules for test/releases/surface.txt, which lists the public interface. Every line of the previous release must remain,
 * and no new required field may make previously valid input invalid. There are two exceptions:
 * - A command's arity may change if the command still accepts every argument count that it accepted before.
 * - A required field may become optional.
 */

/** Returns the incompatible changes: lines of `released` that are gone, and lines of `today` that make a field newly required. */
export function brokenPromises(released: string, today: string): readonly string[] {
  const before = linesOf(released);
  const now = linesOf(today);
  const gone = [...before].filter((line) => !now.has(line) && !isNeed(line) && !isWider(line, now));
  const asked = [...now].filter((line) => !before.has(line) && isNeed(line) && hadRoom(line, before));
  return [...gone, ...asked];
}

function linesOf(text: string): ReadonlySet<string> {
  return new Set(text.split("\n").filter((line) => line !== ""));
}

function isNeed(line: string): boolean {
  return / needs \S+$/.test(line);
}

/** Whether `now` lists the same command as `line`, with an arity that is compatible with the old one. */
function isWider(line: string, now: ReadonlySet<string>): boolean {
  const [, what = "", number = ""] = /^(command .+ arity) (-?\d+)$/.exec(line) ?? [];
  if (what === "") return false;
  const old = Number(number);
  const found = [...now]
    .filter((other) => other.startsWith(`${what} `))
    .map((other) => Number(other.slice(what.length)));
  return found.some((current) => current < 0 && -current <= Math.abs(old));
}

/** Whether the old release already had the parent of a newly required field. Old manifests may then lack that field. */
function hadRoom(line: string, before: ReadonlySet<string>): boolean {
  const [, owner = "", path = ""] = /^(.+) needs (\S+)$/.exec(line) ?? [];
  const parent = path.includes(".") ? path.slice(0, path.lastIndexOf(".")) : "";
  return before.has(parent === "" ? owner : `${owner} takes ${parent} object`);
}
