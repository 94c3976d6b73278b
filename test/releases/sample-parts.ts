/** Writes the two parts of the sample data, limited to the features that a given feature level supports. */

import type { Redis } from "ioredis";
import { writeFirst, writeSecond } from "./sample-data.ts";
import { writeFirstAtLevelFive, writeSecondAtLevelFive, writeStagedPages } from "./sample-level-five.ts";
import { writeFirstAtLevelFour, writeSecondAtLevelFour } from "./sample-level-four.ts";
import { writeFirstAtLevelSeven, writeSecondAtLevelSeven } from "./sample-level-seven.ts";
import { writeFirstAtLevelSix, writeSecondAtLevelSix } from "./sample-level-six.ts";
import { writeFirstAtLevelThree, writeSecondAtLevelThree } from "./sample-level-three.ts";
import { writeAcrossSlots, writeFirstAtLevelTwo, writeSecondAtLevelTwo } from "./sample-level-two.ts";

export async function writeFirstPart(redis: Redis, level: number): Promise<void> {
  await writeFirst(redis);
  if (level >= 2) await writeFirstAtLevelTwo(redis);
  if (level >= 3) await writeFirstAtLevelThree(redis);
  if (level >= 4) await writeFirstAtLevelFour(redis);
  if (level >= 5) await writeFirstAtLevelFive(redis);
  if (level >= 6) await writeFirstAtLevelSix(redis);
  if (level >= 7) await writeFirstAtLevelSeven(redis);
}

export async function writeSecondPart(redis: Redis, level: number, hasOneLeader: boolean): Promise<void> {
  await writeSecond(redis);
  if (level >= 2) await writeSecondAtLevelTwo(redis);
  if (level >= 2 && hasOneLeader) await writeAcrossSlots(redis);
  if (level >= 3) await writeSecondAtLevelThree(redis);
  if (level >= 5) await writeSecondAtLevelFive(redis);
  if (level >= 5 && hasOneLeader) await writeStagedPages(redis);
  if (level >= 6) await writeSecondAtLevelSix(redis);
  if (level >= 7) await writeSecondAtLevelSeven(redis);
  if (level >= 4) await writeSecondAtLevelFour(redis);
}
