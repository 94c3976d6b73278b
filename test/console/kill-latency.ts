/** `make bench PART=console` measures how long the console takes to show a killed node. ROUNDS=9 sets the number of kills. */

import { delay, SystemClock } from "../../node/base/clock.ts";
import { launchBrowser } from "./browser.ts";
import { ConsoleGround, cardOf, nodeRowOf } from "./console-ground.ts";

const ROUNDS = Number(process.env.ROUNDS ?? 9);
const NODES = 3;
/** The interval at which the page polls. The kills are spread evenly over this interval. */
const POLL_INTERVAL_MS = 1000;
const clock = new SystemClock();

// The cluster has the default failover settings, except for the long `detectionSeconds` that `writeManifest` adds.
const ground = await ConsoleGround.start({ nodes: NODES, spec: { failover: {} }, tables: { default: {} } });
try {
  await using browser = await launchBrowser();
  const page = await browser.newPage();
  await page.goto(await ground.nextLink());
  const timesMs: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    await ground.cluster.ready();
    await cardOf(page, "Nodes").getByText(`${NODES} of ${NODES} ready`).waitFor();
    await page.waitForResponse(/api\/overview/);
    await delay(clock, (round / ROUNDS) * POLL_INTERVAL_MS);
    const node = round % NODES;
    const row = nodeRowOf(page, `shop-nodes-${node}`, /Down/);
    const startMs = clock.monotonicMs();
    ground.kill(`node-${node}`);
    // Poll the row here, because Playwright's own waits check only twice a second.
    while ((await row.count()) === 0 && clock.monotonicMs() - startMs < 30_000) await delay(clock, 40);
    timesMs.push(Math.round(clock.monotonicMs() - startMs));
    await row.waitFor({ timeout: 1000 });
    ground.revive();
  }
  const sorted = timesMs.toSorted((a, b) => a - b);
  const summary = `least ${sorted[0]}, median ${sorted[ROUNDS >> 1]}, most ${sorted.at(-1)}`;
  process.stdout.write(`ms from SIGKILL to the page, in ${ROUNDS} kills: ${summary} (${timesMs.join(" ")})\n`);
} finally {
  await ground.stop();
}
