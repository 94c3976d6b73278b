/** Compares function libraries by their source code. Each master of a Redis Cluster has its own, and all must agree. */

import { codeOf, messageOf } from "../../node/base/errors.ts";
import { findMasters } from "../../operator/redis/survey.ts";
import { quote } from "../../operator/redis/writer/progress.ts";
import { type Libraries, listLibraries } from "../import/functions.ts";
import type { OtherFinding } from "./findings.ts";
import { askBoth, type Both, type CompareEnd, SIDES } from "./sides.ts";

export interface FunctionsResult {
  readonly equalCount: number;
  readonly findings: readonly OtherFinding[];
}

export async function compareFunctions(ends: Both<CompareEnd>): Promise<FunctionsResult> {
  let masters: Both<readonly Libraries[]>;
  try {
    masters = await askBoth(async (side) => {
      const { server, facts } = ends[side];
      return await Promise.all(
        (await findMasters(server, facts)).map(({ node }) => listLibraries(server, facts, node)),
      );
    });
  } catch (error) {
    if (codeOf(error) !== "Refused" && codeOf(error) !== "TooLarge") throw error;
    const text = `function libraries: ${messageOf(error)}; --no-functions skips them`;
    return { equalCount: 0, findings: [{ status: "unreadable", subject: "function", text }] };
  }
  const names = new Set(SIDES.flatMap((side) => masters[side].flatMap((libraries) => [...libraries.keys()])));
  const findings = [...names].sort().flatMap((name) => compareLibrary(name, masters) ?? []);
  return { equalCount: names.size - findings.length, findings };
}

function compareLibrary(name: string, masters: Both<readonly Libraries[]>): OtherFinding | undefined {
  const find = (status: OtherFinding["status"], text: string): OtherFinding => ({
    status,
    subject: "function",
    text: `function library ${quote(Buffer.from(name))}: ${text}`,
  });
  const [source, target] = SIDES.map((side) => masters[side][0]?.get(name));
  const divided = SIDES.find((side) =>
    masters[side].some((libraries) => !isSameCode(libraries.get(name), masters[side][0]?.get(name))),
  );
  if (divided !== undefined) return find("different", `it is not the same on all masters of the ${divided}`);
  if (target === undefined) return find("missing", "it is only in the source");
  if (source === undefined) return find("extra", "it is only in the target");
  return source.equals(target) ? undefined : find("different", "its code differs");
}

function isSameCode(one: Buffer | undefined, other: Buffer | undefined): boolean {
  return one === undefined || other === undefined ? one === other : one.equals(other);
}
