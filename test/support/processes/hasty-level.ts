/**
 * Loaded into a manager by `--import`: the ten healthy minutes before the feature level rises pass in two seconds. A
 * HastyClock would shorten the manager's wait for grants too, which the nodes count in real time.
 */

import { LevelRaiser } from "../../../operator/manager/level-raiser.ts";

const FACTOR = 300;
const { raise } = LevelRaiser.prototype;

LevelRaiser.prototype.raise = function (state, nowMs) {
  return raise.call(this, state, nowMs * FACTOR);
};
