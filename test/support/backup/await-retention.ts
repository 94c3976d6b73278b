import { vi } from "vitest";
import type { ArchiverWorld } from "./archiver-world.ts";

const HOUR_MS = 3_600_000;

/** Calls `start`, and resolves when the archiver has finished a retention pass and set the timer for its next hourly pass. */
export async function awaitRetention(world: ArchiverWorld, start: () => unknown): Promise<void> {
  const after = vi.spyOn(world.clock, "after");
  await start();
  await world.until(() => after.mock.calls.some(([delayMs]) => delayMs === HOUR_MS));
  after.mockRestore();
}
