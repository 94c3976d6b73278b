/** Finds the Chromium that is installed on this machine, and starts it under Playwright. */

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { type Browser, chromium } from "playwright-core";

const NAMES = ["chromium", "chromium-browser", "google-chrome"];
/** Most of these flags keep Chromium from contacting the internet on its own. */
const FLAGS = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

const executablePath = NAMES.flatMap((name) =>
  (process.env.PATH ?? "").split(delimiter).map((folder) => join(folder, name)),
).find((path) => existsSync(path));

/** The second argument of `canRun`: a message if Chromium is missing, and otherwise "". */
export const LACKS_BROWSER =
  executablePath === undefined ? "no chromium on the PATH: run make test-tools, or install it" : "";

export async function launchBrowser(): Promise<Browser> {
  if (executablePath === undefined) throw new Error(LACKS_BROWSER);
  return await chromium.launch({ executablePath, headless: true, args: FLAGS });
}
