/** The leading manager's estimate of when a node's disk is full. Pure. */

import { z } from "zod";
import { countOf } from "../../base/text/count-of.ts";
import { countSchema } from "../schemas.ts";

export const DAY_SECONDS = 86_400;
/**
 * A disk that will be full within this time causes a finding. Three days cover a weekend.
 * The alert PikaDiskFillingUp uses the same threshold.
 */
export const NEAR_FULL_SECONDS = 3 * DAY_SECONDS;

export const diskForecastSchema = z.object({
  bytesPerDay: countSchema,
  /** The time until the node refuses writes, or 0 if it already does. */
  fullInSeconds: countSchema,
  /** The length of the period in which the rate was measured. */
  basisSeconds: countSchema,
});
export type DiskForecast = z.infer<typeof diskForecastSchema>;

/** Formats a duration in one rounded unit, such as `12 days`, `30 hours` or `1 minute`. */
export function formatTimeLeft(seconds: number): string {
  const [unit, unitSeconds] =
    seconds >= 2 * DAY_SECONDS ? ["day", DAY_SECONDS] : seconds >= 7200 ? ["hour", 3600] : ["minute", 60];
  const count = Math.max(1, Math.round(seconds / unitSeconds));
  return countOf(count, unit);
}

/** Returns a phrase such as `full in 12 days`. Returns undefined if there is no forecast, or if the disk is already full. */
export function describeForecast(forecast: DiskForecast | undefined): string | undefined {
  return forecast?.fullInSeconds ? `full in ${formatTimeLeft(forecast.fullInSeconds)}` : undefined;
}
