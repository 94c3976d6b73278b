/**
 * What a list of the surface (test/releases/surface.txt) promises to those who wrote programs against it: each line
 * stays, and nothing that was enough is too little.
 * Three kinds of lines may change: a command may take more arguments or fewer than before, as long as it takes what it
 * took; a format may have a newer version, since data of a release are opened by other tests; what had to be given
 * needn't be.
 */

/** Lines of `released` that are gone, and lines of `today` that newly say `needs`. */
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

/** Whether the same thing stands in `now` with a number that includes the one of `line`. */
function isWider(line: string, now: ReadonlySet<string>): boolean {
  const [, what = "", number = ""] = /^(command .+ arity|format \S+) (-?\d+)$/.exec(line) ?? [];
  if (what === "") return false;
  const old = Number(number);
  const found = [...now]
    .filter((other) => other.startsWith(`${what} `))
    .map((other) => Number(other.slice(what.length)));
  if (!what.startsWith("format")) return found.some((current) => current < 0 && -current <= Math.abs(old));
  // Two lines are the oldest and the newest version that a protocol speaks.
  return Math.max(...found) >= old && (found.length === 1 || Math.min(...found) <= old);
}

/** Whether the object that a needed field is in could be written before: without the field it was whole. */
function hadRoom(line: string, before: ReadonlySet<string>): boolean {
  const [, owner = "", path = ""] = /^(.+) needs (\S+)$/.exec(line) ?? [];
  const parent = path.includes(".") ? path.slice(0, path.lastIndexOf(".")) : "";
  return before.has(parent === "" ? owner : `${owner} takes ${parent} object`);
}
