/**
 * Presents the entries of a table's `modules` setting (json, bloom) as Redis modules, for MODULE LIST,
 * HELLO, INFO and COMMAND LIST.
 */

import type { CommandGroup } from "../../commands/table/flags.ts";
import type { TableModule } from "../../meta/tables/table-modules.ts";
import type { ReplyWriter } from "../../resp/reply.ts";

/** The names that the modules have in Redis. */
const REDIS_NAMES: Readonly<Record<TableModule, string>> = { json: "ReJSON", bloom: "bf" };
const GROUPS: Readonly<Record<TableModule, CommandGroup>> = { json: "json", bloom: "bf" };
/** 8.0.0, in the form of module versions: major × 10,000 + minor × 100 + patch. */
const VERSION = 80_000;

/** The reply of MODULE LIST, which is also part of HELLO's. The path is empty, because no file was loaded. */
export function replyModules(reply: ReplyWriter, modules: readonly TableModule[]): void {
  reply.array(modules.length);
  for (const module of modules) {
    reply.map(4);
    reply.bulkText("name");
    reply.bulkText(REDIS_NAMES[module]);
    reply.bulkText("ver");
    reply.integer(VERSION);
    reply.bulkText("path");
    reply.bulkText("");
    reply.bulkText("args");
    reply.array(0);
  }
}

/** The value of one `module` line of INFO. */
export function describeModule(module: TableModule): string {
  return `name=${REDIS_NAMES[module]},ver=${VERSION},api=1,filters=0,usedby=[],using=[],options=[]`;
}

/** Returns the command group of the module that Redis calls `name`, or undefined if that module is not in `modules`. */
export function findModuleGroup(modules: readonly TableModule[], name: string): CommandGroup | undefined {
  const module = modules.find((one) => REDIS_NAMES[one] === name);
  return module && GROUPS[module];
}
