/** Loads the page's files. A built program reads the output of `make build`. A source checkout bundles them at startup. */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { OperatingError } from "../../node/base/errors.ts";

/** The built program runs from dist/bin, and its page is in dist/console. */
const BUILT_PAGE = join(import.meta.dirname, "../console");
const IS_CHECKOUT = import.meta.filename.endsWith(".ts");

/** Returns the contents of the page's files, by file name. @throws OperatingError `PageMissing`. */
export async function loadPage(): Promise<ReadonlyMap<string, string>> {
  if (IS_CHECKOUT) return await (await import("./page-build.ts")).buildPage();
  if (!existsSync(BUILT_PAGE))
    throw new OperatingError("PageMissing", `the console's page is missing from ${BUILT_PAGE}: install pika again`);
  return new Map(readdirSync(BUILT_PAGE).map((name) => [name, readFileSync(join(BUILT_PAGE, name), "utf8")]));
}
