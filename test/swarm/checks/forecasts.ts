/** The rules for a node's disk forecast (docs/operations/automatic.md), in a run of less than six hours. Pure. */

import { DAY_SECONDS, type DiskForecast } from "../../../node/meta/reports/disk-forecast.ts";

/** A forecast may claim this many times the measured growth, because the test and the node measure at different moments. */
const GAIN_TOLERANCE = 2;
const REACH = 30;
/**
 * The longest that a silent node may keep its forecast. The manager uses a node's report for 10 s and samples every 2 s. The rest
 * is a margin for a busy machine.
 */
const STALE_MS = 20_000;

export interface ForecastFacts {
  readonly name: string;
  readonly forecast: DiskForecast;
  /** The time since the manager last heard from the node. */
  readonly silentMs: number;
  /** The time since the manager's process started. */
  readonly observedMs: number;
  /** The sum of all increases in the size of the node's files during this run, as the test measured them. */
  readonly gainedBytes: number;
}

export function findForecastProblems({ name, forecast, silentMs, observedMs, gainedBytes }: ForecastFacts): string[] {
  const { bytesPerDay, fullInSeconds, basisSeconds } = forecast;
  const basisMs = 1000 * basisSeconds;
  const claimedBytes = (bytesPerDay / DAY_SECONDS) * basisSeconds;
  return [
    ...(bytesPerDay > 0 && fullInSeconds >= 0 ? [] : ["it needs a positive rate and time"]),
    ...(fullInSeconds <= REACH * basisSeconds ? [] : ["it reaches too far for its basis"]),
    ...(basisMs <= observedMs ? [] : ["the manager has not run for that long"]),
    ...(silentMs <= STALE_MS ? [] : ["the node is down"]),
    ...(claimedBytes <= GAIN_TOLERANCE * gainedBytes ? [] : ["its files have not grown that much"]),
  ].map((reason) => `${name} has the forecast ${JSON.stringify(forecast)}, but ${reason}`);
}

/** Compares a forecast with what the test has measured on the disk itself. */
export function compareForecast(
  { bytesPerDay, fullInSeconds }: DiskForecast,
  { bytesPerSecond, roomBytes }: { readonly bytesPerSecond: number; readonly roomBytes: number },
): string[] {
  const isNear = (value: number, wanted: number, factor: number) =>
    value <= factor * wanted && wanted <= factor * value;
  const rate = bytesPerDay / DAY_SECONDS;
  return [
    ...(isNear(rate, bytesPerSecond, 3)
      ? []
      : [`${Math.round(rate)} bytes a second, not ${Math.round(bytesPerSecond)}`]),
    ...(isNear(fullInSeconds, roomBytes / rate, 1.5)
      ? []
      : [`full in ${fullInSeconds} s, with ${roomBytes} bytes left`]),
  ];
}
