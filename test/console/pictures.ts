/** Opens a view of the console and prepares it for a screenshot. */

import type { Page } from "playwright-core";
import type { Overview } from "../../console/api/views.ts";
import { cardOf } from "./console-ground.ts";

/** Opens the view with this URL fragment, and waits until the view shows the card. */
export async function visit(page: Page, fragment: string, card: string): Promise<void> {
  await page.goto(new URL(fragment, page.url()).href);
  await cardOf(page, card).waitFor();
}

/** Waits until the charts of the open view have this many samples with traffic. The console takes one sample a second. */
export async function waitForCharts(page: Page, sampleCount: number): Promise<void> {
  await page.waitForResponse(async (response) => {
    const { history } = (await response.json()) as Partial<Overview>;
    return (history?.opsPerSecond.filter(Boolean).length ?? 0) >= sampleCount;
  });
}

/** Sets the page's width and colour scheme, scrolls to the top, and waits until the charts are redrawn. */
export async function settle(page: Page, variant: { colorScheme: "light" | "dark"; width: number }): Promise<void> {
  await page.setViewportSize({ width: variant.width, height: 800 });
  await page.emulateMedia({ colorScheme: variant.colorScheme });
  await page.mouse.move(0, 0);
  await page.evaluate("scrollTo(0, 0)");
  // The page redraws its canvases within a few frames.
  for (let frame = 0; frame < 4; frame++) await page.evaluate("new Promise(requestAnimationFrame)");
}
